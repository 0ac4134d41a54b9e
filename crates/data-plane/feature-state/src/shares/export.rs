//! Adds the offsets and the progress of share groups to a backup.
//!
//! They can be read before the hold, since acknowledgements are never transactional.

use std::collections::BTreeMap;

use backup::{
    BackupError, Controllers,
    feature::{ExportSource, PartitionRanges, StateExport},
    group_offsets::{GroupOffset, MissingGroups},
};
use futures_util::future::LocalBoxFuture;
use kafka_client::{CommittedOffset, CommittedOffsets, TopicPartition};

use super::{lines::offset_line, offsets::first_unfinished, progress::ShareProgress};

#[derive(Default)]
struct ShareExport {
    /// `None` for other brokers than DistributedMQ, which report no progress beyond the offsets.
    controllers: Option<Controllers>,
    groups: BTreeMap<String, CommittedOffsets>,
    progress: ShareProgress,
}

/// Reads all share groups.
pub(super) async fn read(
    source: ExportSource<'_>,
    missing: &mut MissingGroups,
) -> Result<Option<Box<dyn StateExport>>, BackupError> {
    let ExportSource { cluster, controllers, metadata } = source;
    let mut ids = missing.tolerate(cluster.share_group_ids().await)?;
    if missing.has_failed() {
        ids = missing.tolerate(cluster.available_group_ids(true).await)?;
    }
    let groups = missing.tolerate(first_unfinished(cluster, controllers, ids).await)?;
    let progress = missing.tolerate(ShareProgress::read(controllers, metadata).await)?;
    Ok(Some(Box::new(ShareExport { controllers: controllers.cloned(), groups, progress })))
}

impl ShareExport {
    /// Returns the groups that may have finished records after their stored offsets.
    fn inexact_groups(&self, ranges: &PartitionRanges) -> Vec<&str> {
        let is_behind = |(partition, start): (&TopicPartition, &CommittedOffset)| {
            ranges.get(partition).is_some_and(|&(first, end)| start.offset.max(first) < end)
        };
        let groups = self.groups.iter().filter(|_| self.controllers.is_none());
        groups.filter(|(_, offsets)| offsets.iter().any(is_behind)).map(|(id, _)| id.as_str()).collect()
    }
}

impl StateExport for ShareExport {
    fn refresh(&mut self) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.progress.refresh_redrives(self.controllers.as_ref()))
    }

    fn warnings(&self, ranges: &PartitionRanges) -> Vec<String> {
        let risk = "after a restore, it can also receive some that it has finished";
        let groups = self.inexact_groups(ranges).into_iter();
        groups.map(|group| format!("share group `{group}` has unfinished records; {risk}")).collect()
    }

    fn into_lines(self: Box<Self>) -> Vec<GroupOffset> {
        let mut lines = self.progress.into_lines(&self.groups);
        for (group, offsets) in self.groups {
            lines.extend(offsets.into_iter().map(|(partition, start)| offset_line(&group, partition, start)));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use common::{Offset, PartitionId};
    use metadata_client::{HttpClient, HttpOptions, MetadataClient, MetadataClientOptions};

    use super::*;

    #[tokio::test]
    async fn share_groups_of_other_brokers_are_exact_only_at_the_end() {
        let ranges = [(TopicPartition::new("a", PartitionId(0)), (Offset(0), Offset(10)))].into();
        let mut export = ShareExport::default();
        for (group, topic, offset) in [("behind", "a", 5), ("finished", "a", 10), ("other", "b", 5)] {
            let start = CommittedOffset { offset: Offset(offset), metadata: String::new() };
            let offsets = [(TopicPartition::new(topic, PartitionId(0)), start)];
            export.groups.insert(group.to_owned(), offsets.into());
        }
        assert_eq!(export.inexact_groups(&ranges), ["behind"]);
        let http = HttpClient::new(HttpOptions::default());
        let nodes = vec!["http://127.0.0.1:9091".to_owned()];
        let metadata = MetadataClient::new(http.clone(), nodes, MetadataClientOptions::default());
        export.controllers = Some(Controllers { metadata, http });
        assert!(export.inexact_groups(&ranges).is_empty());
    }
}
