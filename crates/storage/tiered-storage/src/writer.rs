//! Copies records to object storage and deletes them there, on behalf of the leader of a
//! partition.
//!
//! Every change follows the same steps: write the new objects, read them back, write a new
//! manifest, publish it in the cluster metadata, and only then delete what it no longer lists.
//! After a crash at any point, the published manifest and its objects are complete. The next leader
//! deletes the other objects, see [`TierWriter::remove_orphans`].

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{
    AbortedTransaction,
    tier::{LogObjectBuilder, LogObjectFooter, ObjectTransaction, Trailer},
};
use common::{CollectTree, LeaderEpoch, Offset, TierPointer, TopicName};
use object_storage::{ObjectStorage, StorageError};
use uuid::Uuid;

use crate::{
    TierError, TierPartition, TierReader, TierRetention,
    manifest::{TierManifest, TierObject},
    names::{ObjectName, topic_marker},
    parts::{ObjectPart, parse_footer},
    upload::{ObjectUpload, abort, finish},
};

/// The size at which an object is complete.
pub const OBJECT_BYTES: u64 = 256 << 20;

/// The number of bytes to read at a time when an object is verified.
const CHECKED_BYTES: u64 = 8 << 20;

/// The local log of the partition.
pub trait LocalLog: Send + Sync {
    /// Reads some batches, starting with the one that contains `from`. All of them end at or before
    /// `limit`. Returns nothing if no such records exist.
    fn read(&self, from: Offset, limit: Offset)
    -> impl Future<Output = Result<Vec<Bytes>, TierError>> + Send;

    /// Returns the aborted transactions with records in the range.
    fn aborted(&self, range: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError>;
}

/// The pointer of the partition in the cluster metadata.
pub trait PointerStore: Send + Sync {
    /// Replaces the pointer if it equals `previous`. Returns when the outcome is known, or when
    /// this broker no longer leads the partition.
    fn publish(
        &self,
        previous: Option<TierPointer>,
        next: TierPointer,
    ) -> impl Future<Output = Result<(), PublishError>> + Send;
}

/// A pointer was not published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PublishError {
    /// The controllers refused it. Nothing has changed.
    Refused(String),
    /// This broker no longer leads the partition. The pointer may have been published.
    NotLeader,
}

impl From<PublishError> for TierError {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::Refused(reason) => Self::Refused(reason),
            PublishError::NotLeader => Self::NotLeader,
        }
    }
}

/// Copies and deletes the records of one partition during one leader epoch. A leader uses one
/// writer at a time.
#[derive(Debug)]
pub struct TierWriter<L, P> {
    pub topic: TopicName,
    pub partition: TierPartition,
    /// The leader epoch of this broker.
    pub leader_epoch: LeaderEpoch,
    /// The pointer in the cluster metadata.
    pub pointer: Option<TierPointer>,
    /// Reads manifests.
    pub reader: TierReader,
    /// The local log.
    pub log: L,
    /// Publishes changes.
    pub pointers: P,
}

impl<L: LocalLog, P: PointerStore> TierWriter<L, P> {
    /// Copies the records from the end of the tier up to `limit`, but at most one object. The first
    /// object begins at `log_start`, the start of the local log. Returns whether any records were
    /// copied.
    ///
    /// # Errors
    /// Returns [`TierError`]. The published records are unchanged.
    pub async fn copy(&mut self, log_start: Offset, limit: Offset, now_ms: i64) -> Result<bool, TierError> {
        let manifest = self.manifest().await?;
        let start = match self.pointer {
            Some(pointer) if pointer.has_objects() => pointer.end,
            pointer => pointer.map_or(log_start, |pointer| pointer.start.max(log_start)),
        };
        if start >= limit {
            return Ok(false);
        }
        if manifest.objects.is_empty() {
            self.mark_topic().await?;
        }
        let Some(object) = self.write_object(start, limit, now_ms).await? else { return Ok(false) };
        let mut objects = manifest.objects.clone();
        objects.push(object);
        let first = self.pointer.filter(TierPointer::has_objects).map_or(start, |pointer| pointer.start);
        let published = self.replace(objects, first).await;
        // If the manifest was written, only the next leader can be sure that the object is unused.
        if let Err(TierError::Storage(_) | TierError::Damaged { .. }) = &published {
            self.discard([self.partition.log_object(&object)]).await;
        }
        published.map(|()| true)
    }

    /// Deletes all records below `start`. They can no longer be read when this returns.
    pub async fn delete_before(&mut self, start: Offset) -> Result<(), TierError> {
        let manifest = self.manifest().await?;
        let start = self.pointer.map_or(start, |pointer| pointer.start.max(start));
        let (deleted, kept): (Vec<_>, Vec<_>) =
            manifest.objects.iter().copied().partition(|object| object.end <= start);
        if kept.is_empty() {
            let notice = self.announce_deletion(&deleted, start).await?;
            return self.delete_all(&deleted, start, notice).await;
        }
        self.replace(kept, start).await?;
        let deleted = deleted.iter().map(|object| self.partition.log_object(object));
        self.discard(deleted.collect::<Vec<_>>()).await;
        Ok(())
    }

    /// Deletes all records below `start` although the manifest is lost. If copied records remain,
    /// the pointer keeps the name of the manifest, so that it can still be restored. The objects
    /// are deleted later.
    pub async fn delete_without_manifest(&mut self, start: Offset) -> Result<(), TierError> {
        let next = match self.pointer {
            Some(pointer) if start < pointer.end => {
                TierPointer { start: pointer.start.max(start), ..pointer }
            }
            _ => TierPointer::empty(start),
        };
        self.pointers.publish(self.pointer, next).await?;
        self.pointer = Some(next);
        Ok(())
    }

    /// Checks that the store still has the published manifest. A missing one is written again if
    /// it is in the cache, and if this store has all of its objects.
    pub async fn check_manifest(&self) -> Result<(), TierError> {
        let Some(pointer) = self.pointer.filter(TierPointer::has_objects) else { return Ok(()) };
        let missing = match self.reader.download_manifest(self.partition, &pointer).await {
            Err(error @ TierError::Storage(StorageError::NotFound { .. })) => error,
            Err(error) => return Err(error),
            Ok((manifest, _)) => {
                return self.reader.mark_published(self.partition, &pointer, &manifest).await;
            }
        };
        let cached = self.manifest().await?;
        let listed = self.storage().list(&self.partition.directory()).await?;
        let names: BTreeSet<String> = listed.into_iter().map(|object| object.name).collect_tree();
        if !cached.objects.iter().all(|object| names.contains(&self.partition.log_object(object))) {
            return Err(missing);
        }
        tracing::warn!(event = "tier.manifest_restored", topic = %self.topic, "{missing}; writing it again");
        self.write_manifest(&pointer, TierManifest::new(cached.objects.clone())).await
    }

    /// Deletes all copied records, even if the manifest is lost. `log` is the range of the local
    /// log. It may end before the copied records begin, after an unclean election.
    pub async fn clear(&mut self, log: Range<Offset>) -> Result<(), TierError> {
        let deleted: Vec<_> = match self.manifest().await {
            Ok(manifest) => manifest.objects.clone(),
            // The next leader deletes the objects as orphans.
            Err(error) if error.is_loss() => Vec::new(),
            Err(error) => return Err(error),
        };
        let start = self.pointer.map(|pointer| pointer.start).filter(|start| *start <= log.end);
        let start = start.map_or(log.start, |start| start.max(log.start));
        // Disabling the tier is the way out if the store is lost, so it must work without one.
        let notice = self.announce_deletion(&deleted, start).await.ok().flatten();
        self.delete_all(&deleted, start, notice).await?;
        self.reader.forget(self.partition);
        Ok(())
    }

    /// Writes a manifest that lists `objects` as deleted. Returns its name. An empty pointer has
    /// no manifest, so a recovery would otherwise adopt the objects if their deletion fails.
    async fn announce_deletion(
        &self,
        objects: &[TierObject],
        start: Offset,
    ) -> Result<Option<String>, TierError> {
        if objects.is_empty() {
            return Ok(None);
        }
        let pointer = TierPointer {
            manifest: Uuid::new_v4(),
            manifest_epoch: self.leader_epoch,
            ..TierPointer::empty(start)
        };
        let mut manifest = TierManifest::new(Vec::new());
        manifest.deleted = objects.iter().map(|object| object.id).collect_tree();
        self.write_manifest(&pointer, manifest).await?;
        Ok(Some(self.partition.manifest(&pointer)))
    }

    /// Publishes an empty pointer. Then deletes the objects, and last the notice of their deletion.
    async fn delete_all(
        &mut self,
        objects: &[TierObject],
        start: Offset,
        notice: Option<String>,
    ) -> Result<(), TierError> {
        if let Err(error) = self.replace(Vec::new(), start).await {
            if let Some(notice) = &notice {
                self.keep_purgeable(notice).await;
            }
            return Err(error);
        }
        let names: Vec<_> = objects.iter().map(|object| self.partition.log_object(object)).collect();
        self.discard(names).await;
        let Some(notice) = notice else { return Ok(()) };
        // Leftovers are deleted in the order of their names, so log objects precede the notice.
        self.reader.add_leftover(notice);
        if let Err(error) = self.reader.delete_leftovers().await {
            tracing::warn!(event = "tier.not_deleted", "cannot delete an object: {error}");
        }
        Ok(())
    }

    /// Deletes the oldest objects that exceed the topic's retention limits. Returns whether there
    /// were any.
    pub async fn expire(&mut self, retention: &TierRetention, now_ms: i64) -> Result<bool, TierError> {
        let Some(end) = self.expired_end(retention, now_ms).await? else { return Ok(false) };
        self.delete_before(end).await?;
        Ok(true)
    }

    /// Returns the end of the objects that [`expire`](Self::expire) would delete, if there are any.
    pub async fn expired_end(
        &self,
        retention: &TierRetention,
        now_ms: i64,
    ) -> Result<Option<Offset>, TierError> {
        Ok(self.manifest().await?.expired_end(retention, now_ms))
    }

    /// Returns the size of all copied batches in bytes.
    pub async fn copied_bytes(&self) -> Result<u64, TierError> {
        let manifest = self.manifest().await?;
        Ok(manifest.objects.iter().fold(0, |sum, object| sum.saturating_add(object.data_bytes)))
    }

    /// Deletes the objects that former leaders wrote but never published. Returns how many were
    /// deleted.
    ///
    /// The pointer must come from metadata that contains the current leader epoch. This guarantees
    /// that no object from an earlier epoch can still be published.
    pub async fn remove_orphans(&self) -> Result<usize, TierError> {
        let manifest = self.manifest().await?;
        let mut published: BTreeSet<String> =
            manifest.objects.iter().map(|object| self.partition.log_object(object)).collect_tree();
        published.extend(self.pointer.map(|pointer| self.partition.manifest(&pointer)));
        let listed = self.storage().list(&self.partition.directory()).await?;
        let is_orphan = |name: &String| {
            !published.contains(name)
                && ObjectName::parse(name).is_some_and(|name| name.leader_epoch < self.leader_epoch)
        };
        // In this order, the notice of a deletion outlasts its log objects.
        let orphans: BTreeSet<_> =
            listed.into_iter().map(|object| object.name).filter(is_orphan).collect_tree();
        for name in &orphans {
            self.storage().delete(name).await?;
        }
        Ok(orphans.len())
    }

    pub(crate) fn storage(&self) -> &ObjectStorage {
        self.reader.storage()
    }

    pub(crate) async fn manifest(&self) -> Result<Arc<TierManifest>, TierError> {
        let pointer = self.pointer.unwrap_or_else(|| TierPointer::empty(Offset(0)));
        self.reader.manifest(self.partition, &pointer).await
    }

    /// Records the topic, so that its objects can be found after it is deleted.
    async fn mark_topic(&self) -> Result<(), StorageError> {
        let name = self.topic.as_str().to_owned();
        self.storage().put(&topic_marker(self.partition.topic_id), name.into()).await
    }

    /// Records the topic again after a failed publication. It may have been purged during the
    /// upload. Then it has no next leader, and only another purge can delete the new objects.
    async fn keep_purgeable(&self, manifest: &str) {
        if let Err(error) = self.mark_topic().await {
            tracing::warn!(
                event = "tier.not_deleted", object = %manifest,
                "unpublished objects remain if their topic was deleted: {error}",
            );
        }
    }

    /// Publishes a new list of objects, and deletes the previous manifest. On failure, the new
    /// manifest remains until the next leader removes it.
    async fn replace(&mut self, objects: Vec<TierObject>, start: Offset) -> Result<(), TierError> {
        let previous = self.pointer;
        let mut next = TierPointer::empty(start);
        if let Some(last) = objects.last() {
            next = TierPointer {
                manifest: Uuid::new_v4(),
                manifest_epoch: self.leader_epoch,
                start,
                end: last.end,
                end_epoch: last.last_epoch,
            };
            let mut manifest = TierManifest::new(objects);
            manifest.provisional = !previous.as_ref().is_some_and(TierPointer::has_objects);
            self.write_manifest(&next, manifest).await?;
        }
        if let Err(error) = self.pointers.publish(previous, next).await {
            if next.has_objects() {
                self.keep_purgeable(&self.partition.manifest(&next)).await;
            }
            return Err(error.into());
        }
        self.pointer = Some(next);
        let previous = previous.filter(TierPointer::has_objects);
        self.discard(previous.map(|previous| self.partition.manifest(&previous))).await;
        Ok(())
    }

    async fn write_manifest(&self, pointer: &TierPointer, manifest: TierManifest) -> Result<(), TierError> {
        let name = self.partition.manifest(pointer);
        let bytes = manifest.with_pointer(pointer).encode();
        self.storage().put_in_existing_directory(&name, bytes.clone()).await?;
        if self.storage().get(&name).await? != bytes {
            self.discard([name.clone()]).await;
            return Err(TierError::damaged(
                &name,
                "the bytes read back from object storage differ from those written",
            ));
        }
        Ok(())
    }

    /// Writes an object and reads it back to verify it. Returns `None` if it would be empty.
    async fn write_object(
        &self,
        start: Offset,
        limit: Offset,
        now_ms: i64,
    ) -> Result<Option<TierObject>, TierError> {
        let mut object = TierObject {
            id: Uuid::new_v4(),
            leader_epoch: self.leader_epoch,
            start,
            end: start,
            last_epoch: LeaderEpoch(0),
            data_bytes: 0,
            bytes: 0,
            max_timestamp_ms: -1,
            written_ms: now_ms,
            footer_crc32c: None,
        };
        let name = self.partition.log_object(&object);
        let written = match self.write_batches(&name, &mut object, limit).await {
            Ok(Some(footer)) => self.check_object(&name, &object, &footer).await.map(|()| Some(object)),
            Ok(None) => return Ok(None),
            Err(error) => Err(error),
        };
        if written.is_err() {
            self.discard([name]).await;
        }
        written
    }

    /// Writes the content of `object`, completes its description, and returns its footer.
    async fn write_batches(
        &self,
        name: &str,
        object: &mut TierObject,
        limit: Offset,
    ) -> Result<Option<LogObjectFooter>, TierError> {
        let start = object.start;
        let builder = LogObjectBuilder::new(start, &[]);
        let writer = self.storage().writer(name);
        let mut upload = ObjectUpload { builder, writer, has_timestamps: true };
        let mut next = start;
        while next < limit && upload.builder.data_bytes() < OBJECT_BYTES {
            let pieces = match self.log.read(next, limit).await {
                Ok(pieces) => pieces,
                Err(error) => return abort(upload.writer, error).await,
            };
            upload = upload.append(pieces).await?;
            if upload.builder.end_offset() <= next {
                break;
            }
            next = upload.builder.end_offset();
        }
        let ObjectUpload { builder, writer, has_timestamps } = upload;
        if builder.data_bytes() == 0 {
            return Ok(None);
        }
        let mut footer = builder.finish();
        // The markers of some transactions can lie beyond the end of the object, so the log has to
        // provide them.
        let aborted = match self.log.aborted(&(start..footer.end_offset)) {
            Ok(aborted) => aborted,
            Err(error) => return abort(writer, error).await,
        };
        let transaction = |aborted: AbortedTransaction| ObjectTransaction {
            producer_id: aborted.producer.0,
            first_offset: aborted.first,
            marker_offset: Some(aborted.last),
        };
        footer.aborted = aborted.into_iter().map(transaction).collect();
        let encoded = footer.encode();
        let bytes = footer.data_bytes + encoded.len() as u64;
        let trailer = Trailer::parse(&encoded, bytes).map_err(|error| TierError::damaged(name, error));
        finish(writer, encoded.into()).await?;
        object.footer_crc32c = Some(trailer?.crc32c);
        object.end = footer.end_offset;
        object.last_epoch = footer.epochs.last().map_or(object.last_epoch, |last| last.leader_epoch);
        (object.data_bytes, object.bytes) = (footer.data_bytes, bytes);
        let timestamps = footer.index.iter().map(|it| it.max_timestamp_ms);
        let substitute = (!has_timestamps).then_some(object.written_ms);
        object.max_timestamp_ms = timestamps.chain(substitute).max().unwrap_or(-1);
        Ok(Some(footer))
    }

    /// Reads the whole object, and compares it with the checksums of what was written.
    async fn check_object(
        &self,
        name: &str,
        object: &TierObject,
        footer: &LogObjectFooter,
    ) -> Result<(), TierError> {
        let end = self.storage().get_range(name, object.data_bytes..object.bytes).await?;
        if parse_footer(name, object, &end)? != *footer {
            return Err(TierError::damaged(
                name,
                "the footer read back from object storage differs from the one written",
            ));
        }
        let mut index = 0;
        while let Some(part) = ObjectPart::at(footer, index, CHECKED_BYTES) {
            part.download(self.storage(), name).await?;
            index += part.entry_count();
        }
        Ok(())
    }

    /// Deletes objects that no manifest lists. If this fails, it is
    /// [retried](TierReader::delete_leftovers) later.
    async fn discard(&self, names: impl IntoIterator<Item = String, IntoIter: Send> + Send) {
        for name in names {
            if let Err(error) = self.storage().delete(&name).await {
                tracing::warn!(
                    event = "tier.not_deleted", object = %name, "cannot delete an object: {error}",
                );
                self.reader.add_leftover(name);
            }
        }
    }
}
