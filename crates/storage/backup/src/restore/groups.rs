//! Restores the committed offsets of groups.

use std::collections::BTreeMap;

use kafka_client::{Cluster, ClusterError, CommittedOffset, CommittedOffsets, TopicPartition};

use super::{
    plan::RestorePlan,
    planned_topic::PlannedTopic,
    state_import::{Restore, RestoredBackup},
};
use crate::{BackupError, group_offsets::GroupOffset};

/// Sets the committed offsets of consumer groups in the restored topics. Groups that have members
/// are left unchanged.
pub(super) async fn restore(
    restore: Restore<'_>,
    plan: &RestorePlan,
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    if !restore.sets_offsets(&plan.topics) {
        return Ok(());
    }
    let mut offsets = restore.manifest.groups.read::<GroupOffset>(restore.storage, None).await?;
    offsets.retain(|line| !plan.imports.iter().any(|import| import.owns(line)));
    for (group, offsets) in positions(&plan.topics, offsets) {
        let written = commit(restore.cluster, &group, offsets, restored).await;
        restored.add_group(group, written)?;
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

/// Returns the committed offsets under the restored topics' new names, clamped to the range of
/// restored records. The map is keyed by group id.
pub fn positions(topics: &[PlannedTopic], offsets: Vec<GroupOffset>) -> BTreeMap<String, CommittedOffsets> {
    let mut groups: BTreeMap<String, CommittedOffsets> = BTreeMap::new();
    for GroupOffset { group, topic, partition, offset, metadata, .. } in offsets {
        let planned = PlannedTopic::find_incomplete(topics, &topic);
        let found = planned.and_then(|planned| {
            let backup = planned.partitions.iter().find(|backup| backup.partition == partition)?;
            Some((TopicPartition::new(planned.name.clone(), partition), backup))
        });
        let Some((partition, backup)) = found else { continue };
        let offset = offset.clamp(backup.start, backup.end.max(backup.start));
        groups.entry(group).or_default().insert(partition, CommittedOffset { offset, metadata });
    }
    groups
}

#[cfg(test)]
mod tests {
    use common::{Offset, PartitionId};

    use super::*;
    use crate::manifest::PartitionBackup;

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
        let offset = |group: &str, topic: &str, partition, offset| GroupOffset {
            group: group.to_owned(),
            topic: topic.to_owned(),
            partition: PartitionId(partition),
            offset: Offset(offset),
            metadata: String::new(),
            feature_fields: serde_json::Map::new(),
        };
        let offsets = vec![
            offset("a", "orders", 0, 15),
            offset("b", "orders", 0, 5),
            offset("c", "orders", 0, 25),
            offset("d", "orders", 1, 15),
            offset("e", "other", 0, 15),
        ];
        let found = positions(&[topic], offsets).into_iter().map(|(group, offsets)| {
            let (partition, committed) = offsets.into_iter().next().unwrap();
            (group, partition.topic, committed.offset.0)
        });
        let expected = [("a", 15), ("b", 10), ("c", 20)];
        let expected = expected.map(|(group, offset)| (group.to_owned(), "orders-old".to_owned(), offset));
        assert!(found.eq(expected));
    }
}
