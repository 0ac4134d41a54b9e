//! Copies the new records of a partition to log objects.

use std::time::Duration;

use bytes::Bytes;
use commit_log::tier::{LogObjectBuilder, LogObjectFooter, ObjectTransaction, TRAILER_BYTES, Trailer};
use common::{LeaderEpoch, Offset, PartitionId};
use futures_util::future::try_join;
use http_api::backups::IMPORT_BYTES_MAX;
use kafka_client::{
    Cluster, ConsumeError, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, OffsetSpec, StartAt,
    TopicPartition,
};
use object_storage::{ObjectStorage, ObjectWriter};
use record_batch::{Batch, BatchSelection};
use tokio::time::timeout;
use uuid::Uuid;

use crate::{
    BackupError,
    manifest::{MissingRange, ObjectRef, PartitionBackup},
    names,
};

/// The size at which a new object is started. Verification holds a whole object in memory.
const OBJECT_BYTES: u64 = 64 << 20;

/// If the last object is smaller than this, it is rewritten together with the new records, so that
/// frequent backups do not create many small objects.
const SMALL_BYTES: u64 = 8 << 20;

/// How long to wait for a response before a partition is considered unavailable.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A partition to copy.
#[derive(Debug)]
pub(crate) struct PartitionCopy<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) storage: &'a ObjectStorage,
    pub(crate) topic_id: Uuid,
    pub(crate) partition: TopicPartition,
    /// The start and end offsets of the backup.
    pub(crate) range: (Offset, Offset),
    /// The partition's previous backup, whose objects can be reused.
    pub(crate) previous: Option<&'a PartitionBackup>,
    pub(crate) now_ms: u64,
}

/// The result of a copy.
#[derive(Debug)]
pub(crate) struct CopiedPartition {
    pub(crate) backup: PartitionBackup,
    /// The size of the new objects.
    pub(crate) new_bytes: u64,
    /// Whether the leader skipped any offsets. If not, compaction has not removed any of the new
    /// records.
    pub(crate) has_gaps: bool,
}

impl PartitionCopy<'_> {
    /// Copies the records that are not in an earlier backup.
    pub(crate) async fn run(self) -> Result<CopiedPartition, BackupError> {
        let mut objects = self.reusable_objects().await?;
        loop {
            if let Some(copied) = self.copy_after(std::mem::take(&mut objects)).await? {
                return Ok(copied);
            }
        }
    }

    /// Copies the records that follow `objects`. Returns `None` if they cannot be continued, which
    /// never happens without objects.
    async fn copy_after(&self, objects: Vec<ObjectRef>) -> Result<Option<CopiedPartition>, BackupError> {
        let (start, end) = self.range;
        let mut copied_since_ms = match self.previous {
            Some(previous) if !objects.is_empty() => previous.copied_since_ms,
            _ => self.now_ms,
        };
        let mut writer = match LogWriter::new(self, objects).await {
            // Copy the partition from scratch; the log still has the damaged objects' records.
            Err(error) if error.is_damage() => {
                copied_since_ms = self.now_ms;
                LogWriter::new(self, Vec::new()).await?
            }
            writer => writer?,
        };
        let missing = match self.copy_records(&mut writer).await {
            Ok(missing) if !writer.may_revive_keys() => missing,
            result => {
                if let Some(current) = writer.current.take() {
                    current.writer.abort().await;
                }
                return result.map(|_| None);
            }
        };
        let has_gaps = writer.has_gaps;
        let (objects, new_bytes) = writer.finish().await?;
        let partition = self.partition.partition;
        let backup = PartitionBackup { partition, start, end, copied_since_ms, objects, missing };
        Ok(Some(CopiedPartition { backup, new_bytes, has_gaps }))
    }

    /// Adds the records that `writer` does not have yet. Returns the ranges that could not be read.
    async fn copy_records(&self, writer: &mut LogWriter<'_>) -> Result<Vec<MissingRange>, BackupError> {
        let (start, end) = self.range;
        let mut missing = Vec::new();
        let mut position = writer.end().unwrap_or(start);
        if position < end {
            let options =
                ConsumerOptions { partition_fetch_max_bytes: 8 << 20, ..ConsumerOptions::default() };
            let mut consumer = Consumer::new(self.cluster.clone(), options);
            consumer.assign([(self.partition.clone(), StartAt::Offset(position))]).await?;
            let mut read_ahead = None;
            while position < end && !writer.may_revive_keys() {
                let fetched = match read_ahead.take() {
                    Some(fetched) => fetched,
                    None => timeout(STALL_TIMEOUT, consumer.next()).await,
                };
                self.check_topic_id()?;
                let next = match fetched {
                    Ok(Ok(records)) => {
                        // The consumer sends its next request only while it is polled.
                        let has_more = records.next < end;
                        let fetch = async {
                            let fetch = timeout(STALL_TIMEOUT, consumer.next());
                            Ok::<_, BackupError>(if has_more { Some(fetch.await) } else { None })
                        };
                        let write = writer.push_all(&records, position, end);
                        let (fetched, next) = Box::pin(try_join(fetch, write)).await?;
                        read_ahead = fetched;
                        next
                    }
                    Ok(Err(ConsumeError::OffsetOutOfRange { .. })) => {
                        let next = self.earliest().await?.min(end);
                        missing.push(gap(position, next, "the records were deleted during the backup"));
                        // Start a new object, since an object must not span such a gap.
                        writer.finish_object().await?;
                        consumer.seek(&self.partition.topic, self.partition.partition, next);
                        next
                    }
                    Ok(Err(error)) => return Err(error.into()),
                    Err(_) => {
                        missing.push(gap(position, end, "the partition leader returned no records"));
                        end
                    }
                };
                position = next.max(position);
            }
        }
        Ok(missing)
    }

    /// A consumer follows the name of a topic. The records of a later topic with that name must not
    /// be stored under this id, where each following backup would reuse them.
    fn check_topic_id(&self) -> Result<(), BackupError> {
        match self.cluster.known_topic(&self.partition.topic) {
            Some(topic) if topic.id != self.topic_id && !self.topic_id.is_nil() => {
                Err(BackupError::TopicReplaced)
            }
            _ => Ok(()),
        }
    }

    async fn earliest(&self) -> Result<Offset, BackupError> {
        let specs = [(self.partition.clone(), OffsetSpec::Earliest)];
        let found = self.cluster.offsets_as(IsolationLevel::ReadUncommitted, specs).await?;
        Ok(found.into_values().flatten().next().unwrap_or(self.range.1))
    }

    /// Returns the objects of the last backup that are still part of the log. After an unclean
    /// election, the log can contain different records at the same offsets.
    async fn reusable_objects(&self) -> Result<Vec<ObjectRef>, BackupError> {
        let objects = self.previous.map(|previous| objects_within(previous, self.range)).unwrap_or_default();
        let Some(last) = objects.last() else { return Ok(objects) };
        let epoch_end = self.cluster.end_of_epoch(&self.partition, last.leader_epoch).await?;
        let is_same = epoch_end.is_some_and(|epoch_end| epoch_end >= last.end_offset)
            && last.end_offset <= self.range.1;
        Ok(if is_same { objects } else { Vec::new() })
    }
}

/// Returns the objects that contain records in a range, stopping at the first missing record that
/// may still be in the log.
fn objects_within(previous: &PartitionBackup, (start, end): (Offset, Offset)) -> Vec<ObjectRef> {
    // The start can move back, for example after an unclean election.
    if start < previous.start {
        return Vec::new();
    }
    let missing = previous.missing.iter().filter(|missing| missing.end > start);
    let limit = missing.map(|missing| missing.start).min().unwrap_or(Offset(i64::MAX));
    let is_needed = |object: &&ObjectRef| {
        object.end_offset > start && object.first_offset < end && object.end_offset <= limit
    };
    previous.objects.iter().filter(is_needed).cloned().collect()
}

fn gap(start: Offset, end: Offset, reason: &str) -> MissingRange {
    MissingRange { start, end, reason: reason.to_owned() }
}

/// Writes the log objects of a partition.
struct LogWriter<'a> {
    storage: &'a ObjectStorage,
    /// The part of each object's name that precedes the offset.
    directory: String,
    partition: String,
    finished: Vec<ObjectRef>,
    current: Option<CurrentObject>,
    /// The transactions that are open at the end of the last object.
    open: Vec<ObjectTransaction>,
    new_bytes: u64,
    /// Whether the fetched records have offset gaps.
    has_gaps: bool,
    /// Whether the first records come from an earlier backup.
    is_continued: bool,
}

struct CurrentObject {
    name: String,
    builder: LogObjectBuilder,
    writer: ObjectWriter,
}

impl<'a> LogWriter<'a> {
    /// Creates a writer that appends after `objects`.
    async fn new(copy: &PartitionCopy<'a>, mut objects: Vec<ObjectRef>) -> Result<Self, BackupError> {
        let TopicPartition { topic, partition } = &copy.partition;
        let id = copy.topic_id;
        let topic_directory = if id.is_nil() { topic.clone() } else { id.to_string() };
        let is_continued = !objects.is_empty();
        let last = objects.pop_if(|last| last.bytes < SMALL_BYTES && last.end_offset < copy.range.1);
        let mut writer = Self {
            storage: copy.storage,
            directory: names::log_directory(&topic_directory, *partition),
            partition: name_of(topic, *partition),
            finished: objects,
            current: None,
            open: Vec::new(),
            new_bytes: 0,
            has_gaps: false,
            is_continued,
        };
        if let Some(before) = writer.finished.last() {
            writer.open = read_footer(copy.storage, before).await?.open;
        }
        if let Some(last) = last {
            writer.push(last.read_batches(copy.storage).await?).await?;
        }
        Ok(writer)
    }

    /// Whether a record that no backup has copied is gone. It may have been the tombstone of a key
    /// in the earlier objects. The settings cannot rule this out, because they may have changed.
    fn may_revive_keys(&self) -> bool {
        self.is_continued && self.has_gaps
    }

    /// The offset after the last record.
    fn end(&self) -> Option<Offset> {
        let current = self.current.as_ref().map(|current| current.builder.end_offset());
        current.or_else(|| self.finished.last().map(|object| object.end_offset))
    }

    /// Adds the batches from `position` to `end`. Returns the next position.
    async fn push_all(
        &mut self,
        records: &FetchedRecords,
        position: Offset,
        end: Offset,
    ) -> Result<Offset, BackupError> {
        let selected =
            BatchSelection::of(records.batches(), position..end, IMPORT_BYTES_MAX).map_err(|batch| {
                BackupError::BatchTooLarge { offset: batch.header().base_offset, bytes: batch.bytes().len() }
            })?;
        self.has_gaps |= selected.has_gaps || selected.end < records.next.min(end);
        self.push(records.batches().slice(selected.bytes)).await?;
        Ok(records.next)
    }

    /// Appends consecutive batches to one object without copying their bytes.
    async fn push(&mut self, batches: Bytes) -> Result<(), BackupError> {
        let Some(batch) = Batch::all(&batches).flatten().next() else { return Ok(()) };
        if self.current.as_ref().is_some_and(|current| current.builder.data_bytes() >= OBJECT_BYTES) {
            self.finish_object().await?;
        }
        let current = self.current.get_or_insert_with(|| {
            let first = batch.header().base_offset;
            let epoch = batch.header().leader_epoch;
            let name = names::log_object(&self.directory, first, epoch, Uuid::new_v4());
            let builder = LogObjectBuilder::new(first, &self.open);
            CurrentObject { writer: self.storage.writer(&name), builder, name }
        });
        let partition = &self.partition;
        let invalid = |source| BackupError::Records { partition: partition.clone(), source };
        current.builder.push_all(&batches).map_err(invalid)?;
        Ok(current.writer.write_shared(batches).await?)
    }

    async fn finish_object(&mut self) -> Result<(), BackupError> {
        let Some(CurrentObject { name, builder, mut writer }) = self.current.take() else { return Ok(()) };
        let footer = builder.finish();
        let encoded = footer.encode();
        writer.write(&encoded).await?;
        writer.finish().await?;
        let bytes = footer.data_bytes + encoded.len() as u64;
        let trailer = Trailer::parse(&encoded, bytes);
        let trailer = trailer.map_err(|source| BackupError::Damaged { object: name.clone(), source })?;
        self.new_bytes += bytes;
        self.finished.push(ObjectRef {
            name,
            bytes,
            first_offset: footer.first_offset,
            end_offset: footer.end_offset,
            leader_epoch: footer.epochs.last().map_or(LeaderEpoch(0), |last| last.leader_epoch),
            footer_crc32c: Some(trailer.crc32c),
        });
        self.open = footer.open;
        Ok(())
    }

    async fn finish(mut self) -> Result<(Vec<ObjectRef>, u64), BackupError> {
        self.finish_object().await?;
        Ok((self.finished, self.new_bytes))
    }
}

pub(crate) fn name_of(topic: &str, partition: PartitionId) -> String {
    format!("partition {topic}-{partition}")
}

/// Reads only the footer of an object.
pub(crate) async fn read_footer(
    storage: &ObjectStorage,
    object: &ObjectRef,
) -> Result<LogObjectFooter, BackupError> {
    let damaged = |source| BackupError::Damaged { object: object.name.clone(), source };
    let end = object.bytes.saturating_sub(TRAILER_BYTES as u64);
    let trailer = storage.get_range(&object.name, end..object.bytes).await?;
    let trailer = Trailer::parse(&trailer, object.bytes).map_err(damaged)?;
    let start = end.saturating_sub(trailer.footer_bytes.into());
    let footer = storage.get_range(&object.name, start..end).await?;
    let footer = LogObjectFooter::parse(&footer, trailer).map_err(damaged)?;
    object.check_footer(&footer, trailer).map_err(damaged)?;
    Ok(footer)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use kafka_client::ClusterOptions;
    use object_storage::Fault;
    use record_batch::BatchBuilder;

    use super::*;

    fn batches(offsets: Range<i64>) -> Vec<Vec<u8>> {
        let batch = |offset| {
            let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(1));
            builder.record(offset, None, Some(b"value")).build(Offset(offset)).unwrap()
        };
        offsets.map(batch).collect()
    }

    /// Copies batches after those in `objects`, as the next backup does.
    async fn add(
        storage: &ObjectStorage,
        objects: &[ObjectRef],
        offsets: Range<i64>,
    ) -> Result<Vec<ObjectRef>, BackupError> {
        let cluster = Cluster::new([], ClusterOptions::default());
        let copy = PartitionCopy {
            cluster: &cluster,
            storage,
            topic_id: Uuid::nil(),
            partition: TopicPartition::new("orders".to_owned(), PartitionId(0)),
            range: (Offset(0), Offset(offsets.end)),
            previous: None,
            now_ms: 0,
        };
        let mut writer = LogWriter::new(&copy, objects.to_vec()).await?;
        for bytes in batches(offsets) {
            writer.push(bytes.into()).await?;
        }
        Ok(writer.finish().await?.0)
    }

    /// Returns the batches in all objects.
    async fn read(storage: &ObjectStorage, objects: &[ObjectRef]) -> Vec<u8> {
        let mut all = Vec::new();
        for object in objects {
            let bytes = storage.get(&object.name).await.unwrap();
            let (footer, batches) = LogObjectFooter::split(&bytes).unwrap();
            footer.check(batches).unwrap();
            assert_eq!((footer.end_offset, bytes.len() as u64), (object.end_offset, object.bytes));
            all.extend_from_slice(batches);
        }
        all
    }

    #[tokio::test]
    async fn another_object_with_the_same_size_and_offsets_is_refused() {
        let storage = ObjectStorage::from(testkit::simulated_storage());
        let objects = add(&storage, &[], 0..1).await.unwrap();
        let other = |byte| {
            let mut batch = BatchBuilder::default().leader_epoch(LeaderEpoch(1));
            let batch = batch.record(0, None, Some(&[byte; 5])).build(Offset(0)).unwrap();
            let mut builder = LogObjectBuilder::new(Offset(0), &[]);
            builder.push(&Batch::split_first(&batch).unwrap().0).unwrap();
            [batch, builder.finish().encode()].concat()
        };
        let other = (0..u8::MAX).map(other).find(|other| other.len() as u64 == objects[0].bytes).unwrap();
        storage.delete(&objects[0].name).await.unwrap();
        storage.put(&objects[0].name, other.into()).await.unwrap();
        assert!(objects[0].read_batches(&storage).await.unwrap_err().is_damage());
        assert!(read_footer(&storage, &objects[0]).await.unwrap_err().is_damage());
        assert!(add(&storage, &objects, 1..2).await.unwrap_err().is_damage());
    }

    #[tokio::test]
    async fn a_log_that_starts_earlier_than_before_is_copied_again() {
        let storage = ObjectStorage::from(testkit::simulated_storage());
        let previous = PartitionBackup {
            partition: PartitionId(0),
            start: Offset(5),
            end: Offset(8),
            copied_since_ms: 0,
            objects: add(&storage, &[], 5..8).await.unwrap(),
            missing: Vec::new(),
        };
        assert_eq!(objects_within(&previous, (Offset(5), Offset(9))).len(), 1);
        assert!(objects_within(&previous, (Offset(4), Offset(9))).is_empty());
    }

    #[test]
    fn missing_records_do_not_cause_another_copy_of_the_others() {
        let object = |first, end| ObjectRef {
            name: String::new(),
            bytes: 1,
            first_offset: Offset(first),
            end_offset: Offset(end),
            leader_epoch: LeaderEpoch(0),
            footer_crc32c: None,
        };
        let previous = PartitionBackup {
            partition: PartitionId(0),
            start: Offset(0),
            end: Offset(40),
            copied_since_ms: 0,
            objects: vec![object(0, 10), object(20, 30), object(30, 40)],
            missing: vec![gap(Offset(10), Offset(20), "deleted")],
        };
        let firsts = |start, end| -> Vec<i64> {
            let objects = objects_within(&previous, (Offset(start), Offset(end)));
            objects.iter().map(|object| object.first_offset.0).collect()
        };
        assert_eq!(firsts(20, 50), [20, 30], "the log does not have the missing records either");
        assert_eq!(firsts(5, 50), [0], "the log can have them");
        assert!(firsts(40, 50).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn interrupted_copies_change_no_earlier_backup() {
        let simulated = testkit::simulated_storage();
        let storage = ObjectStorage::from(simulated.clone());
        let first = add(&storage, &[], 0..3).await.unwrap();
        let before = simulated.requests();
        let second = add(&storage, &first, 3..5).await.unwrap();
        let requests = simulated.requests() - before;
        assert_eq!(second.len(), 1, "a small object is written again together with new records");
        assert_eq!(read(&storage, &second).await, batches(0..5).concat());
        for stop in 0..requests {
            simulated.fail_at(simulated.requests() + stop, Fault::FromHere);
            assert!(add(&storage, &first, 3..5).await.is_err(), "request {stop} fails");
            simulated.recover();
            assert_eq!(read(&storage, &first).await, batches(0..3).concat(), "stopped at request {stop}");
            let again = add(&storage, &first, 3..5).await.unwrap();
            assert_eq!(read(&storage, &again).await, batches(0..5).concat());
        }
        simulated.damage(&first[0].name, |bytes| bytes[70] ^= 1);
        assert!(add(&storage, &first, 3..5).await.unwrap_err().is_damage(), "it is not used again");
    }
}
