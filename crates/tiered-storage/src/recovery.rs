//! Rediscovers copied records after the cluster metadata was recovered from an older copy.
//!
//! The recovered metadata can lack a partition's latest pointers. The local log cannot fill the
//! gap, because leaders delete local records after copying them.

use std::{collections::BTreeSet, ops::Range};

use common::{LeaderEpoch, Offset, TierPointer, TierRecovery};
use object_storage::StorageError;

use crate::{LocalLog, PointerStore, TierError, TierWriter, manifest::TierManifest, names::ObjectName};

impl<L: LocalLog, P: PointerStore> TierWriter<L, P> {
    /// Publishes the newest complete manifest written by a former leader, if needed. It is needed
    /// if the metadata points to a manifest that was replaced, or if it has records that are in
    /// neither the published manifest nor the local log. `log` is the range of the local log.
    ///
    /// A tier without objects adopts only a manifest that `recovery` covers. All others are
    /// unpublished or obsolete, and can have records that were deleted or compacted since.
    ///
    /// Call this before [`remove_orphans`](Self::remove_orphans), which would delete the objects.
    ///
    /// # Errors
    /// Returns [`TierError`].
    pub async fn recover_pointer(
        &mut self,
        log: &Range<Offset>,
        recovery: Option<TierRecovery>,
    ) -> Result<(), TierError> {
        let epochs = match recovery {
            _ if self.pointer.is_some_and(|known| known.has_objects()) => LeaderEpoch(0)..self.leader_epoch,
            // Without objects, the log start advances only if all earlier records are deleted.
            Some(it) if it.log_start.is_none_or(|start| log.start <= start) => it.first_epoch..it.end_epoch,
            _ => return Ok(()),
        };
        match self.manifest().await {
            // Without a gap, the local log has all records that were copied later.
            Ok(_) if self.pointer.is_some_and(|known| log.start <= known.end) => return Ok(()),
            Ok(_) | Err(TierError::Storage(StorageError::NotFound { .. })) => {}
            Err(error) => return Err(error),
        }
        let mut newest: Option<TierPointer> = None;
        let listed = self.storage().list(&self.partition.directory()).await?;
        let names: BTreeSet<String> = listed.into_iter().map(|object| object.name).collect();
        for name in &names {
            let earlier = ObjectName::parse(name).filter(|name| epochs.contains(&name.leader_epoch));
            let Some(ObjectName { start: None, leader_epoch: manifest_epoch, id: manifest, .. }) = earlier
            else {
                continue;
            };
            let Ok(found) = TierManifest::parse_with_id(&self.storage().get(name).await?, manifest) else {
                continue;
            };
            // A former leader may have deleted an object that it could not publish.
            if !found.objects.iter().all(|object| names.contains(&self.partition.log_object(object))) {
                continue;
            }
            let (Some(first), Some(last)) = (found.objects.first(), found.objects.last()) else { continue };
            let (end, end_epoch) = (last.end, last.last_epoch);
            let start = found.start.unwrap_or(first.start);
            let (is_needed, start) = match self.pointer {
                Some(known) => (known.end <= end, known.start.max(start)),
                None => (start < log.start, start),
            };
            // Of two manifests with the same end, the later one has fewer records.
            let is_newest = newest.is_none_or(|newest| (newest.end, newest.start) < (end, start));
            // The local log must be contiguous with the copied records.
            if is_needed && is_newest && (log.start..=log.end).contains(&end) {
                newest = Some(TierPointer { manifest, manifest_epoch, start, end, end_epoch });
            }
        }
        let Some(next) = newest else { return Ok(()) };
        self.pointers.publish(self.pointer, next).await?;
        self.pointer = Some(next);
        tracing::warn!(
            event = "tier.recovered", topic = %self.topic, partition = %self.partition.partition,
            start = %next.start, end = %next.end,
            "found records in object storage that the metadata does not list",
        );
        Ok(())
    }
}
