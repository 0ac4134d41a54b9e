//! Rediscovers copied records after the cluster metadata was recovered from an older copy.
//!
//! The recovered metadata can lack a partition's latest pointers. The local log cannot fill the
//! gap, because leaders delete local records after copying them.
//!
//! The store can also have unpublished and replaced manifests. They list only committed records,
//! but these may have been deleted since. Two rules keep them deleted:
//!
//! - A tier without objects deletes records without using the store. Its first manifest is
//!   provisional, and cannot be adopted until it is marked as published.
//! - A tier with objects writes a manifest before each deletion. A recovery applies all of them.
//!   If the store or the manifest is lost, the recovered pointer has the start that brokers stored.

use std::{collections::BTreeSet, ops::Range};

use common::{CollectTree, LeaderEpoch, Offset, TierPointer, TierRecovery};
use object_storage::StorageError;
use uuid::Uuid;

use crate::{
    LocalLog, PointerStore, TierError, TierPartition, TierReader, TierWriter, manifest::TierManifest,
    names::ObjectName,
};

/// A manifest that a search has found.
struct StoredManifest {
    id: Uuid,
    epoch: LeaderEpoch,
    content: TierManifest,
    /// A former leader may have deleted an object that it could not publish.
    has_all_objects: bool,
}

impl StoredManifest {
    /// Returns `None` unless the manifest has objects, and all of them exist.
    fn pointer(&self) -> Option<TierPointer> {
        let last = self.content.objects.last().filter(|_| self.has_all_objects)?;
        Some(TierPointer {
            manifest: self.id,
            manifest_epoch: self.epoch,
            start: self.content.first_offset(),
            end: last.end,
            end_epoch: last.last_epoch,
        })
    }

    /// Returns the offset up to which `notice` has deleted the objects of this manifest.
    fn deleted_end(&self, notice: &Self) -> Option<Offset> {
        let objects = &self.content.objects;
        let deleted = objects.iter().rfind(|object| notice.content.deleted.contains(&object.id))?;
        // A later leader knew all published objects. The same leader may have been refused, and
        // may then have published more.
        let last = if notice.epoch > self.epoch { objects.last()? } else { deleted };
        (notice.epoch >= self.epoch).then_some(last.end)
    }
}

/// Returns the best manifest that the local log continues, and the pointer that remains of it after
/// all later deletions.
fn choose_manifest<'a>(
    stored: &'a [StoredManifest],
    known: Option<TierPointer>,
    log: &Range<Offset>,
) -> Option<(&'a StoredManifest, TierPointer)> {
    let is_known = |id: Uuid| known.is_some_and(|known| known.manifest == id);
    let ends = known.map_or(log.start, |known| known.end.max(log.start))..=log.end;
    let published = stored.iter().filter(|it| !it.content.provisional || is_known(it.id));
    let candidates = published.filter_map(|it| {
        let pointer = it.pointer().filter(|pointer| ends.contains(&pointer.end))?;
        Some((it, pointer, stored.iter().filter_map(|notice| it.deleted_end(notice)).max()))
    });
    let (chosen, pointer, deleted_end) = candidates.max_by_key(|(it, pointer, deleted_end)| {
        (deleted_end.is_none(), is_known(it.id), it.epoch, pointer.end, pointer.start)
    })?;
    // The chosen manifest already reflects the published deletions of earlier epochs.
    let trims = stored.iter().filter(|it| it.epoch >= chosen.epoch).map(|it| it.content.first_offset());
    let start = trims.chain(known.map(|known| known.start)).fold(pointer.start, Offset::max).min(log.end);
    let next = match deleted_end {
        // Disabling a tier deletes no local records.
        Some(end) if end >= log.start => TierPointer::empty(start.max(log.start)),
        _ if start >= pointer.end => TierPointer::empty(start),
        _ => TierPointer { start: deleted_end.map_or(start, |end| end.max(start)), ..pointer },
    };
    let is_needed = known.map_or(next.start < log.start, |known| known != next);
    is_needed.then_some((chosen, next))
}

impl<L: LocalLog, P: PointerStore> TierWriter<L, P> {
    /// Publishes copies and deletions of former leaders that the metadata has lost. `log` is the
    /// range of the local log.
    ///
    /// A tier without objects adopts only a manifest that `recovery` covers. All others are
    /// unpublished or obsolete, and can have records that were deleted or compacted since.
    ///
    /// Call this before [`remove_orphans`](Self::remove_orphans), which would delete the objects.
    pub async fn recover_pointer(
        &mut self,
        log: &Range<Offset>,
        recovery: Option<TierRecovery>,
    ) -> Result<(), TierError> {
        let epochs = match (self.pointer.filter(TierPointer::has_objects), recovery) {
            (Some(known), _) => known.manifest_epoch..recovery.map_or(self.leader_epoch, |it| it.end_epoch),
            // Without objects, the log start advances only if all earlier records are deleted.
            (None, Some(it)) if it.log_start.is_none_or(|start| log.start <= start) => {
                it.first_epoch..it.end_epoch
            }
            _ => return Ok(()),
        };
        // Without a gap, the local log has all records that were copied later. After a recovery,
        // however, the records before it may have been trimmed.
        let trusted_end = self.pointer.map(|known| if recovery.is_some() { known.start } else { known.end });
        match self.manifest().await {
            Ok(_) if trusted_end.is_some_and(|end| log.start <= end) => return Ok(()),
            Ok(_) | Err(TierError::Storage(StorageError::NotFound { .. })) => {}
            Err(error) => return Err(error),
        }
        let stored = self.stored_manifests(epochs).await?;
        let Some((chosen, next)) = choose_manifest(&stored, self.pointer, log) else { return Ok(()) };
        self.pointers.publish(self.pointer, next).await?;
        self.pointer = Some(next);
        tracing::warn!(
            event = "tier.recovered", topic = %self.topic, partition = %self.partition.partition,
            start = %next.start, end = %next.end,
            "found changes in object storage that the metadata does not list",
        );
        if next.has_objects() && next.start > chosen.content.first_offset() {
            // The manifest with the trim is now an orphan, and another recovery would miss it.
            self.delete_before(next.start).await?;
        }
        Ok(())
    }

    /// Reads the valid manifests of these leader epochs.
    async fn stored_manifests(&self, epochs: Range<LeaderEpoch>) -> Result<Vec<StoredManifest>, TierError> {
        let listed = self.storage().list(&self.partition.directory()).await?;
        let names: BTreeSet<String> = listed.into_iter().map(|object| object.name).collect_tree();
        let mut stored = Vec::new();
        for name in &names {
            let earlier = ObjectName::parse(name).filter(|name| epochs.contains(&name.leader_epoch));
            let Some(ObjectName { start: None, leader_epoch: epoch, id, .. }) = earlier else { continue };
            let Ok(content) = TierManifest::parse_with_id(&self.storage().get(name).await?, id) else {
                continue;
            };
            let has_all_objects =
                content.objects.iter().all(|it| names.contains(&self.partition.log_object(it)));
            stored.push(StoredManifest { id, epoch, content, has_all_objects });
        }
        Ok(stored)
    }
}

impl TierReader {
    /// Allows a recovery to adopt the manifest of a published pointer. This must succeed before its
    /// records leave a disk. All brokers write the same bytes.
    pub(crate) async fn mark_published(
        &self,
        partition: TierPartition,
        pointer: &TierPointer,
        manifest: &TierManifest,
    ) -> Result<(), TierError> {
        if !manifest.provisional {
            return Ok(());
        }
        let mut published = manifest.clone();
        published.provisional = false;
        self.storage().put_in_existing_directory(&partition.manifest(pointer), published.encode()).await?;
        self.download_manifest(partition, pointer).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use common::{PartitionId, TopicId};
    use object_storage::ObjectStorage;
    use runtime::Tasks;

    use super::*;

    /// The mount has disappeared since the provisional manifest was read.
    #[tokio::test]
    async fn a_manifest_is_not_marked_as_published_in_an_empty_mount_point() {
        let mount_point = tempfile::tempdir().unwrap();
        let storage = ObjectStorage::open(mount_point.path().to_str().unwrap(), []).unwrap();
        let reader = TierReader::new(storage, &Tasks::new(), 1 << 20);
        let partition = TierPartition { topic_id: TopicId(Uuid::from_u128(7)), partition: PartitionId(0) };
        let mut manifest = TierManifest::new(Vec::new());
        manifest.provisional = true;
        let marked = reader.mark_published(partition, &TierPointer::empty(Offset(0)), &manifest).await;
        assert_eq!(mount_point.path().read_dir().unwrap().count(), 0);
        assert!(matches!(marked, Err(TierError::Storage(StorageError::NotFound { .. }))), "{marked:?}");
    }
}
