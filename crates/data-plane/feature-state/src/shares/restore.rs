//! Restores the offsets of share groups, and then their finished and unfinished records.

use std::collections::BTreeSet;

use backup::{
    BackupError, BackupTask,
    group_offsets::GroupOffset,
    restore::{PlannedTopic, Restore, RestoreOptions, RestoredBackup, StateImport, groups::positions},
};
use common::Offset;
use http_api::{
    Problem,
    group_reading::{FinishedRecords, UnfinishedRange},
};
use kafka_client::{Cluster, ClusterError, CommittedOffsets};
use metadata_client::CallError;

use super::{
    lines::{GroupLine, is_of_share_group},
    offsets::finish,
};

#[derive(Debug)]
pub(super) struct ShareImport;

impl StateImport for ShareImport {
    fn owns(&self, line: &GroupOffset) -> bool {
        is_of_share_group(line)
    }

    fn after_topics<'a>(
        &'a self,
        restore: Restore<'a>,
        topics: &'a [PlannedTopic],
        restored: &'a mut RestoredBackup,
    ) -> BackupTask<'a, ()> {
        Box::pin(restore_groups(restore, topics, restored))
    }
}

async fn restore_groups(
    restore: Restore<'_>,
    topics: &[PlannedTopic],
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    let Restore { cluster, controllers, storage, manifest, options } = restore;
    let lines = manifest.groups.read::<GroupLine>(storage, None).await?;
    let (offsets, mut finished): (Vec<_>, Vec<_>) = lines.into_iter().partition(GroupLine::sets_offset);
    let mut offsets: Vec<_> = offsets.into_iter().map(|line| line.position).collect();
    if !restore.sets_offsets(topics) {
        // Lines without an offset mark the dead letters that were redriven, and cause no lag.
        let readers: BTreeSet<_> = offsets.drain(..).map(|line| (line.group, line.topic)).collect();
        finished
            .retain(|line| !readers.contains(&(line.position.group.clone(), line.position.topic.clone())));
    }
    let (shares, consumers) = offsets.into_iter().partition(is_of_share_group);
    // The marks of redriven dead letters outlive their group, so a consumer group can have its id.
    let mut unchanged: BTreeSet<String> = positions(topics, consumers).into_keys().collect();
    for group in &restored.groups {
        unchanged.remove(group);
    }
    for (group, offsets) in positions(topics, shares) {
        let written = set_share_offsets(cluster, &group, offsets, options).await;
        if written.is_err() {
            unchanged.insert(group.clone());
        }
        restored.add_group(group, written)?;
    }
    finished.retain(|line| !unchanged.contains(&line.position.group));
    for line in finished {
        let Some(records) = finished_records(topics, options, &line) else { continue };
        let group = &line.position.group;
        match finish(controllers, group, records).await {
            Ok(()) => {}
            Err(CallError::Problem(problem)) if !is_resumable(&problem) => {
                restored.skipped_metadata.push(format!(
                    "group `{group}` can receive finished records of topic `{}` again: {problem}",
                    line.position.topic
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

/// Returns the restored records that a line marks as finished, under the new name of their topic.
fn finished_records(
    topics: &[PlannedTopic],
    options: &RestoreOptions,
    line: &GroupLine,
) -> Option<FinishedRecords> {
    let topic = PlannedTopic::find_incomplete(topics, &line.position.topic)?;
    let end = topic.partitions.iter().find(|backup| backup.partition == line.position.partition)?.end;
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
        partition: line.position.partition,
        ranges: ranges.collect(),
        unfinished: unfinished.collect(),
    })
}

#[cfg(test)]
mod tests {
    use http_api::ErrorCode;

    use super::*;

    #[test]
    fn a_lack_of_memory_for_finished_records_stops_the_restore() {
        let overloaded = Problem::new(ErrorCode::Overloaded, "no memory");
        assert!(is_resumable(&overloaded));
        assert!(!is_resumable(&overloaded.with(FinishedRecords::HELD_RECORDS, 1)));
        assert!(!is_resumable(&Problem::new(ErrorCode::PermissionDenied, "denied")));
    }
}
