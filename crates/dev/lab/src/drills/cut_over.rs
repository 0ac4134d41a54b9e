//! A drill that moves the workload topic to another cluster and back. Each time, the copy must have
//! the same records as the original.

use std::time::{Duration, Instant};

use common::PartitionId;
use drill::{
    DEADLINE, DrillCluster, DrillError, DrillRun, connect,
    drills::partition_leaders,
    kafka_addresses, patient_client, progress,
    topics::{self, log_ends},
};
use feature_state::MIRROR_FEATURES;
use kafka_client::{Address, NewRecord, Producer, ProducerOptions};
use local_cluster::{Observer, wait_for};
use mirror::{
    Controllers, Mirror, definition::MirrorDefinition, plan::create, promote::Promotion,
    status::MirrorStatus, switch_back::SwitchBack,
};
use runtime::clock;

use crate::{
    steps::topics::check_copied_topic,
    topic_content::{CopiedOffsets, TopicContent},
};

const MIRROR: &str = "drill";

/// The maximum lag of the mirror while clients write, in offsets.
const LAG_MAX: i64 = 1_000;

/// The time limit for starting and promoting the mirror. A broker looks for new mirrors every few
/// seconds.
const MIRROR_DEADLINE: Duration = Duration::from_secs(90);

/// How long the source must have been idle before the promotion.
const QUIET: Duration = Duration::from_secs(1);

/// Number of records that clients write to each partition in the other cluster.
const NEW_RECORDS: usize = 20;

/// A topic that exists in two clusters.
struct MovedTopic {
    name: String,
    partitions: Vec<PartitionId>,
}

/// Mirrors the topic to a new cluster while a broker is killed, and stops the topic's producers.
/// Then writes to the new cluster, and copies these records back.
pub(crate) async fn move_and_return(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let violations = run.observations.count_violations();
    let program = run.cluster.program()?.to_owned();
    let name = run.record_topic().await?.topic_name.to_string();
    let topic = MovedTopic { name, partitions: run.record_partitions() };
    let old = kafka_addresses(&run.observer).await?;
    progress!("starting another cluster");
    let profile = run.cluster.profile();
    let other = DrillCluster::temporary(|spec| {
        (spec.program, spec.profile) = (program, profile);
        (spec.nodes, spec.brokers) = (1, 1);
    });
    let other = Box::pin(other).await?;
    let observer = other.observer()?;
    let new = kafka_addresses(&observer).await?;
    let mirror = start_mirror(&observer, &old, &topic.name).await?;
    wait_until_copied(&mirror).await?;
    partition_leaders::kill(run).await?;
    wait_until_copied(&mirror).await?;

    run.stop_records().await?;
    let stopped = Instant::now();
    promote(&mirror).await?;
    run.add_timing("the other cluster is complete after", stopped.elapsed());
    let moved = topic.compare(run, &old, &new, CopiedOffsets::Equal).await?;
    let written = topic.write(&new).await?;
    let back = SwitchBack::new(MIRROR_FEATURES, &mirror, &[], &[]).await.map_err(DrillError::failed)?;
    let returned = Box::pin(back.run(false, |_| ())).await.map_err(DrillError::failed)?;
    progress!("{} of {written} new records were copied back", returned.records);
    let stored = topic.compare(run, &new, &old, CopiedOffsets::InOrder).await?;
    run.check("the other cluster has all records that it acknowledged", stored == moved + written, || {
        format!("it has {stored} records instead of {moved} mirrored and {written} new ones")
    });
    if run.observations.count_violations() == violations {
        topics::delete(&patient_client(&run.observer), &topic.name).await?;
    }
    Ok(())
}

/// Starts to mirror a topic of the cluster `old`. The brokers of the other cluster copy it.
async fn start_mirror(other: &Observer, old: &[Address], topic: &str) -> Result<Mirror, DrillError> {
    let controllers = Controllers { metadata: patient_client(other), http: other.http().clone() };
    let definition = MirrorDefinition {
        source: old.iter().map(Address::to_string).collect(),
        topics: vec![topic.to_owned()],
        without_acls: true,
        ..MirrorDefinition::default()
    };
    let mirror = Mirror::connect(MIRROR.to_owned(), definition, controllers).await;
    let mirror = mirror.map_err(DrillError::failed)?;
    create(&mirror).await.map_err(DrillError::failed)?;
    Ok(mirror)
}

/// Waits until the mirror has nearly caught up while clients keep writing.
async fn wait_until_copied(mirror: &Mirror) -> Result<(), DrillError> {
    let copied = wait_for("the mirror has almost all records", MIRROR_DEADLINE, async || {
        let status = MirrorStatus::read(mirror).await.map_err(|error| error.to_string())?;
        let is_near = |lag: Option<i64>| lag.is_some_and(|lag| lag <= LAG_MAX);
        let is_copied = !status.topics.is_empty() && status.topics.iter().all(|topic| is_near(topic.lag));
        if is_copied { Ok(()) } else { Err(format!("{status:?}")) }
    });
    copied.await.map_err(DrillError::failed)
}

/// Makes the mirrored topic writable when all conditions are met.
async fn promote(mirror: &Mirror) -> Result<(), DrillError> {
    let promoted = wait_for("the topic is promoted", MIRROR_DEADLINE, async || {
        let promotion =
            Promotion::new(MIRROR_FEATURES, mirror, &[]).await.map_err(|error| error.to_string())?;
        let unmet = promotion.check(QUIET, false).await.into_iter().filter(|check| !check.is_met);
        let unmet: Vec<String> = unmet.map(|check| format!("{}: {}", check.subject, check.detail)).collect();
        if !unmet.is_empty() {
            return Err(unmet.join("; "));
        }
        Box::pin(promotion.run(false)).await.map(drop).map_err(|error| error.to_string())
    });
    promoted.await.map_err(DrillError::failed)
}

impl MovedTopic {
    /// Compares the topic in two clusters. Returns the number of records in the first cluster.
    async fn compare(
        &self,
        run: &mut DrillRun<'_>,
        original: &[Address],
        copy: &[Address],
        offsets: CopiedOffsets,
    ) -> Result<usize, DrillError> {
        let original = self.read(original).await?;
        let copy = self.read(copy).await?;
        check_copied_topic(run, &original.compare(&copy, offsets));
        Ok(original.count())
    }

    async fn read(&self, bootstrap: &[Address]) -> Result<TopicContent, DrillError> {
        let cluster = connect(bootstrap);
        let ends = log_ends(&cluster, &self.name, &self.partitions).await?.into_iter();
        let ends = ends.map(|(partition, end)| (partition.partition, end)).collect();
        TopicContent::read(cluster, &self.name, &ends, DEADLINE).await
    }

    /// Writes new records one after the other. Returns their number.
    async fn write(&self, bootstrap: &[Address]) -> Result<usize, DrillError> {
        let producer = Producer::new(connect(bootstrap), ProducerOptions::default());
        for number in 0..NEW_RECORDS {
            for partition in &self.partitions {
                let value = format!("new record {number} in partition {partition}");
                let record = NewRecord {
                    timestamp_ms: clock::timestamp_ms(),
                    value: Some(value.as_bytes()),
                    ..NewRecord::default()
                };
                // Brokers refuse records until they learn that the topic has been promoted.
                let written = wait_for("the other cluster accepts a record", DEADLINE, async || {
                    producer.send(&self.name, Some(*partition), &record).await?.acked().await
                });
                written.await.map_err(DrillError::failed)?;
            }
        }
        Ok(NEW_RECORDS * self.partitions.len())
    }
}
