//! Restores the committed offsets of groups.

use std::collections::{BTreeMap, BTreeSet};

use common::Offset;
use http_api::{
    Problem,
    group_reading::{FinishedRecords, UnfinishedRange},
};
use kafka_client::{Cluster, ClusterError, CommittedOffset, CommittedOffsets, TopicPartition};
use metadata_client::{CallError, api};
use object_storage::ObjectStorage;
use tokio::time::{Instant, sleep};

use super::{RestoreOptions, RestoredBackup, plan::RestorePlan};
use crate::{
    BackupError,
    controllers::Controllers,
    cut::GroupOffset,
    import::{BACK_OFF, LEADER_TIMEOUT, is_temporary},
    manifest::Manifest,
};

/// Sets all groups' committed offsets in the restored topics. Groups that have members are left
/// unchanged. A copy under a new name gets offsets only on request.
pub(super) async fn restore(
    cluster: &Cluster,
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    plan: &RestorePlan,
    options: &RestoreOptions,
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    let offsets = manifest.groups.read::<GroupOffset>(storage, None).await?;
    let (mut offsets, mut finished): (Vec<_>, Vec<_>) =
        offsets.into_iter().partition(GroupOffset::sets_offset);
    if !options.with_offsets && plan.topics.iter().any(|topic| topic.name != topic.original_name) {
        // Lines without an offset mark the dead letters that were redriven, and cause no lag.
        let readers: BTreeSet<_> = offsets.drain(..).map(|line| (line.group, line.topic)).collect();
        finished.retain(|line| !readers.contains(&(line.group.clone(), line.topic.clone())));
    }
    for ((group, is_share_group), offsets) in positions(plan, offsets) {
        let written = if is_share_group {
            set_share_offsets(cluster, &group, offsets, options).await
        } else {
            commit(cluster, &group, offsets, restored).await
        };
        if written.is_err() {
            finished.retain(|line| line.group != group);
        }
        match written {
            Ok(()) => restored.groups.push(group),
            Err(error) if error.is_group_in_use() => restored.skipped_groups.push(group),
            // The topics are still read-only, so `resume` sets these offsets.
            Err(error) if error.is_retriable() || error.is_lack_of_memory() => return Err(error.into()),
            // Skip the group: a retry would be refused too, so failing would leave the topics
            // read-only.
            Err(error) => restored.failures.push(format!("committed offsets of group `{group}`: {error}")),
        }
    }
    for line in finished {
        let Some(records) = finished_records(plan, options, &line) else { continue };
        let group = &line.group;
        match finish(controllers, group, records).await {
            Ok(()) => {}
            Err(CallError::Problem(problem)) if !is_resumable(&problem) => {
                restored.skipped_metadata.push(format!(
                    "group `{group}` can receive finished records of topic `{}` again: {problem}",
                    line.topic
                ))
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Whether finished records were refused for lack of memory or of a leader. A resumed restore can
/// then mark them. It cannot if consumers already use the group.
fn is_resumable(problem: &Problem) -> bool {
    problem.status >= 500 && !problem.fields.contains_key(FinishedRecords::HELD_RECORDS)
}

/// Sets the start offsets of a share group. An interrupted restore can have left pending dead
/// letters, which prevent a reset with the same error code as members do.
async fn set_share_offsets(
    cluster: &Cluster,
    group: &str,
    offsets: CommittedOffsets,
    options: &RestoreOptions,
) -> Result<(), ClusterError> {
    let result = cluster.set_share_offsets(group, &offsets).await;
    let is_refused = result.as_ref().is_err_and(ClusterError::is_group_in_use);
    if !options.resume || !is_refused || !cluster.share_subscriptions(group).await?.is_empty() {
        return result;
    }
    let starts = cluster.share_offsets(group).await?;
    for (partition, committed) in offsets {
        let start = starts.get(&partition).map(|start| start.offset);
        if start == Some(committed.offset) {
            continue;
        }
        let is_ahead = start > Some(committed.offset);
        match cluster.set_share_offsets(group, &[(partition, committed)].into()).await {
            // Restored finished records have moved the start offset.
            Err(error) if is_ahead && error.is_group_in_use() => {}
            result => result?,
        }
    }
    Ok(())
}

/// Commits offsets. Their metadata is omitted if the original cluster had a higher limit for it.
async fn commit(
    cluster: &Cluster,
    group: &str,
    mut offsets: CommittedOffsets,
    restored: &mut RestoredBackup,
) -> Result<(), ClusterError> {
    match cluster.set_committed_offsets(group, &offsets).await {
        Err(ClusterError::Refused { code: kafka_client::ErrorCode::OFFSET_METADATA_TOO_LARGE, .. }) => {}
        result => return result,
    }
    let reason = "it exceeds `offset.metadata.max.bytes`";
    restored.skipped_metadata.push(format!("the metadata of the offsets of group `{group}`: {reason}"));
    for committed in offsets.values_mut() {
        committed.metadata.clear();
    }
    cluster.set_committed_offsets(group, &offsets).await
}

/// Returns the restored records that a line marks as finished, under the new name of their topic.
fn finished_records(
    plan: &RestorePlan,
    options: &RestoreOptions,
    line: &GroupOffset,
) -> Option<FinishedRecords> {
    let topic = plan.incomplete_topic(&line.topic)?;
    let end = topic.partitions.iter().find(|backup| backup.partition == line.partition)?.end;
    let restored = line.finished.iter().filter(|[first, _]| *first < end);
    let last_max = Offset(end.0.saturating_sub(1));
    let ranges = restored.map(|&[first, last]| [first, last.min(last_max)]);
    let unfinished = line.unfinished.iter().filter(|range| range.first < end).map(|range| {
        let range = UnfinishedRange { last: range.last.min(last_max), ..*range };
        // A dead letter could create its topic, whose backup could then no longer be restored.
        let is_redelivered = range.rejected && !options.topics.is_empty();
        if is_redelivered { UnfinishedRange { rejected: false, delivery_count: 1, ..range } } else { range }
    });
    Some(FinishedRecords {
        topic: topic.name.clone(),
        partition: line.partition,
        ranges: ranges.collect(),
        unfinished: unfinished.collect(),
    })
}

/// Marks records as finished. Retries while their leader changes or loads the state of the group.
///
/// # Errors
/// Returns an error if the leader refuses the request, or does not respond in time.
pub async fn finish(
    controllers: &Controllers,
    group: &str,
    records: FinishedRecords,
) -> Result<(), CallError> {
    let find_leader = api::partition_leader(&records.topic, records.partition);
    let call = api::finish_records(group, records);
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let mut failures = 0;
    loop {
        let sent = async {
            let leader = controllers.metadata.call(&find_leader).await?;
            call.send(&controllers.http, &leader.url).await
        };
        match sent.await {
            Err(error) if is_temporary(&error) && Instant::now() < deadline => failures += 1,
            result => return result.map(drop),
        }
        sleep(BACK_OFF.pause(failures)).await;
    }
}

/// Returns the committed offsets under the restored topics' new names, clamped to the range of
/// restored records. The map is keyed by group id and by whether the group is a share group.
fn positions(plan: &RestorePlan, offsets: Vec<GroupOffset>) -> BTreeMap<(String, bool), CommittedOffsets> {
    let mut groups: BTreeMap<(String, bool), CommittedOffsets> = BTreeMap::new();
    for GroupOffset { group, topic, partition, offset, metadata, share, .. } in offsets {
        let planned = plan.incomplete_topic(&topic);
        let found = planned.and_then(|planned| {
            let backup = planned.partitions.iter().find(|backup| backup.partition == partition)?;
            Some((TopicPartition::new(planned.name.clone(), partition), backup))
        });
        let Some((partition, backup)) = found else { continue };
        let offset = offset.clamp(backup.start, backup.end.max(backup.start));
        groups.entry((group, share)).or_default().insert(partition, CommittedOffset { offset, metadata });
    }
    groups
}

#[cfg(test)]
mod tests {
    use common::{Offset, PartitionId};

    use http_api::ErrorCode;

    use super::*;
    use crate::{manifest::PartitionBackup, restore::plan::PlannedTopic};

    #[test]
    fn a_lack_of_memory_for_finished_records_stops_the_restore() {
        let overloaded = Problem::new(ErrorCode::Overloaded, "no memory");
        assert!(is_resumable(&overloaded));
        assert!(!is_resumable(&overloaded.with(FinishedRecords::HELD_RECORDS, 1)));
        assert!(!is_resumable(&Problem::new(ErrorCode::PermissionDenied, "denied")));
    }

    #[test]
    fn positions_get_the_new_topic_name_and_stay_within_the_records() {
        let partition = PartitionBackup {
            partition: PartitionId(0),
            start: Offset(10),
            end: Offset(20),
            copied_since_ms: 0,
            objects: Vec::new(),
            missing: Vec::new(),
        };
        let topic = PlannedTopic {
            original_name: "orders".to_owned(),
            name: "orders-old".to_owned(),
            replication_factor: 1,
            configs: BTreeMap::new(),
            bytes: 0,
            exists: false,
            is_complete: false,
            partitions: vec![partition],
        };
        let plan = RestorePlan { topics: vec![topic], ..RestorePlan::default() };
        let offset = |group: &str, topic: &str, partition, offset| GroupOffset {
            group: group.to_owned(),
            topic: topic.to_owned(),
            partition: PartitionId(partition),
            offset: Offset(offset),
            metadata: String::new(),
            share: false,
            finished: Vec::new(),
            unfinished: Vec::new(),
        };
        let offsets = vec![
            offset("a", "orders", 0, 15),
            offset("b", "orders", 0, 5),
            offset("c", "orders", 0, 25),
            offset("d", "orders", 1, 15),
            offset("e", "other", 0, 15),
        ];
        let found = positions(&plan, offsets).into_iter().map(|((group, _), offsets)| {
            let (partition, committed) = offsets.into_iter().next().unwrap();
            (group, partition.topic, committed.offset.0)
        });
        let expected = [("a", 15), ("b", 10), ("c", 20)];
        let expected = expected.map(|(group, offset)| (group.to_owned(), "orders-old".to_owned(), offset));
        assert!(found.eq(expected));
    }
}
