//! DescribeLogDirs (35), versions 1 to 5: returns the size of this broker's replicas on each disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{CollectTree, PartitionId};
use kafka_wire::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse,
    describe_log_dirs::{DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic},
};
use replica_manager::{directories::LogDir, disk_space::DiskSpace};

use super::prelude::*;
use crate::cost::{LONG_WORK_BYTES, repeats::merge_topics};

/// First version that returns the size of the disk.
const DISK_SINCE: i16 = 4;

/// The partitions of each topic.
type Topics = BTreeMap<String, Vec<DescribeLogDirsPartition>>;

impl Api for DescribeLogDirsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::Describe), "Describe on the cluster");
    const COST: Cost<Self> = Cost { merge_repeats, state_bytes: |_, _| LONG_WORK_BYTES, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let requested: Option<BTreeMap<String, BTreeSet<i32>>> = request.topics.map(|topics| {
        let topics = topics.into_iter();
        topics.map(|topic| (topic.topic, topic.partitions.into_iter().collect_tree())).collect_tree()
    });
    let is_requested = |topic: &str, partition: PartitionId| {
        requested
            .as_ref()
            .is_none_or(|requested| requested.get(topic).is_some_and(|ids| ids.contains(&partition.0)))
    };
    let dirs = context.server.partitions.log_dirs().all();
    let mut disks = Vec::with_capacity(dirs.len());
    for dir in &dirs {
        let disk = DiskSpace::query(&dir.path).await.ok();
        disks.push(disk.filter(|_| context.version() >= DISK_SINCE && dir.error.is_none()));
    }
    let broker_id = context.server.settings.broker_id;
    let is_cordoned = context.server.image.read(|state| state.broker_configs().is_cordoned(broker_id));
    let results = dirs.iter().zip(&disks).map(|(dir, disk)| {
        let share = disk.map(|disk| disk.share_among(disks.iter().flatten().copied()));
        DescribeLogDirsResult { is_cordoned, ..describe(dir, share, topics_in(&context, dir, is_requested)) }
    });
    DescribeLogDirsResponse { results: results.collect(), ..DescribeLogDirsResponse::default() }
}

/// Returns the replicas in a directory, and those that are being moved to it.
fn topics_in(
    context: &RequestContext,
    dir: &LogDir,
    is_requested: impl Fn(&str, PartitionId) -> bool,
) -> Topics {
    let partitions = &context.server.partitions;
    let moves = partitions.log_dirs().moves();
    let mut topics = Topics::new();
    for partition in partitions.all() {
        let name = partition.name();
        let topic = name.topic.as_str();
        let Some(stats) = partition.log_stats().filter(|_| is_requested(topic, name.partition)) else {
            continue;
        };
        let mut add = |size_bytes: u64, offset_lag, is_future_key| {
            topics.entry(topic.to_owned()).or_default().push(DescribeLogDirsPartition {
                partition_index: name.partition.0,
                partition_size: i64::try_from(size_bytes).unwrap_or(i64::MAX),
                offset_lag,
                is_future_key,
            });
        };
        if partition.log_dir().is_some_and(|log| log.parent() == Some(dir.path.as_path())) {
            add(stats.size_bytes, stats.lag, false);
        }
        let replica = (name.topic_id, name.partition);
        if let Some(copy) = moves.iter().find(|it| it.replica == replica && it.target == dir.path) {
            add(copy.copied_bytes, stats.lag, true);
        }
    }
    topics
}

/// Describes a directory. A client can infer which replicas are on a failed disk, because no other
/// directory lists them.
fn describe(dir: &LogDir, disk: Option<DiskSpace>, topics: Topics) -> DescribeLogDirsResult {
    let or_unknown = |bytes: Option<u64>| bytes.map_or(-1, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    let topics = topics.into_iter().map(|(name, partitions)| DescribeLogDirsTopic { name, partitions });
    DescribeLogDirsResult {
        error_code: if dir.error.is_some() { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
        log_dir: dir.path.display().to_string(),
        topics: topics.collect(),
        total_bytes: or_unknown(disk.map(|disk| disk.total_bytes)),
        usable_bytes: or_unknown(disk.map(|disk| disk.free_bytes)),
        ..DescribeLogDirsResult::default()
    }
}

fn authorize(request: DescribeLogDirsRequest, guard: &Guard<'_>) -> Verdict<DescribeLogDirsRequest> {
    if guard.cluster(Operation::Describe) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(DescribeLogDirsResponse { error_code, ..Default::default() })
}

fn merge_repeats(request: &mut DescribeLogDirsRequest) {
    if let Some(topics) = &mut request.topics {
        merge_topics(topics, |topic| topic.topic.clone(), |topic| &mut topic.partitions);
    }
}
