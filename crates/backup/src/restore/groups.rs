//! Restores the committed offsets of groups.

use std::collections::BTreeMap;

use kafka_client::{Cluster, CommittedOffset, CommittedOffsets, TopicPartition};
use object_storage::ObjectStorage;

use super::{RestoredBackup, plan::RestorePlan};
use crate::{BackupError, create::GroupOffset, manifest::Manifest};

/// Sets all groups' committed offsets in the restored topics. Groups that have members are left
/// unchanged.
pub(super) async fn restore(
    cluster: &Cluster,
    storage: &ObjectStorage,
    manifest: &Manifest,
    plan: &RestorePlan,
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    let offsets = manifest.groups.read::<GroupOffset>(storage, None).await?;
    for ((group, is_share_group), offsets) in positions(plan, offsets) {
        let written = if is_share_group {
            cluster.set_share_offsets(&group, &offsets).await
        } else {
            cluster.set_committed_offsets(&group, &offsets).await
        };
        match written {
            Ok(()) => restored.groups.push(group),
            Err(error) if error.is_group_in_use() => restored.skipped_groups.push(group),
            Err(error) if error.is_retriable() => return Err(error.into()),
            // Skip the group: a retry would be refused too, so failing would leave the topics
            // read-only.
            Err(error) => restored.failures.push(format!("committed offsets of group `{group}`: {error}")),
        }
    }
    Ok(())
}

/// Returns the committed offsets under the restored topics' new names, clamped to the range of
/// restored records. The map is keyed by group id and by whether the group is a share group.
fn positions(plan: &RestorePlan, offsets: Vec<GroupOffset>) -> BTreeMap<(String, bool), CommittedOffsets> {
    let mut groups: BTreeMap<(String, bool), CommittedOffsets> = BTreeMap::new();
    for GroupOffset { group, topic, partition, offset, metadata, share } in offsets {
        let planned = plan.topics.iter().find(|planned| planned.original_name == topic);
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

    use super::*;
    use crate::{manifest::PartitionBackup, restore::plan::PlannedTopic};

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
