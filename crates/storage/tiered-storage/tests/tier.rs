//! Copies records to a simulated storage, and stops at each request. The published records must
//! always be complete and equal to those of the log.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic here is a failed test")]

use std::{
    fs,
    ops::Range,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use commit_log::AbortedTransaction;
use common::{LeaderEpoch, Offset, PartitionId, TierPointer, TierRecovery, TopicId, TopicName};
use object_storage::{Fault, ObjectStorage, SimulatedStorage};
use record_batch::{BatchBuilder, ProducerId};
use runtime::Tasks;
use tiered_storage::{
    LocalLog, PointerStore, PublishError, TierError, TierManifest, TierPartition, TierPosition, TierReader,
    TierRetention, TierWriter, purge_topic, stored_topics,
};
use tokio::{sync::Notify, time::sleep};
use uuid::Uuid;

const TOPIC: TopicId = TopicId(Uuid::from_u128(7));
const PARTITION: TierPartition = TierPartition { topic_id: TOPIC, partition: PartitionId(3) };

/// The offset up to which the tests copy records.
const END: i64 = 30;

/// The number of records in the log.
const LOG_END: i64 = 40;

/// A recovery that has lost the pointers of the first leader.
const RECOVERY: TierRecovery =
    TierRecovery { first_epoch: LeaderEpoch(1), end_epoch: LeaderEpoch(2), log_start: Some(Offset(15)) };

fn batch(offset: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(1));
    builder.record(1_000 + offset * 10, None, Some(format!("value {offset}").as_bytes()));
    builder.build(Offset(offset)).unwrap()
}

fn position(pointer: TierPointer, offset: i64) -> TierPosition {
    TierPosition { partition: PARTITION, pointer, leader_epoch: LeaderEpoch(1), offset: Offset(offset) }
}

/// A log with one record per batch.
struct TestLog;

impl LocalLog for TestLog {
    async fn read(&self, from: Offset, limit: Offset) -> Result<Vec<Bytes>, TierError> {
        // Several reads are needed for an object.
        Ok((from.0..limit.0.min(LOG_END)).take(3).map(|offset| batch(offset).into()).collect())
    }

    fn aborted(&self, range: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError> {
        let aborted = AbortedTransaction { producer: ProducerId(5), first: Offset(8), last: Offset(12) };
        Ok([aborted].into_iter().filter(|it| it.first < range.end && it.last >= range.start).collect())
    }
}

/// The controllers: they know the leader epoch and the pointer.
#[derive(Debug, Clone, Default)]
struct Quorum(Arc<Mutex<(LeaderEpoch, Option<TierPointer>)>>);

/// The connection of a leader to the controllers.
struct Link(Quorum, LeaderEpoch);

impl PointerStore for Link {
    async fn publish(&self, previous: Option<TierPointer>, next: TierPointer) -> Result<(), PublishError> {
        let mut state = self.0.0.lock().unwrap();
        if state.0 != self.1 || state.1 != previous {
            return Err(PublishError::Refused("outdated".to_owned()));
        }
        state.1 = Some(next);
        Ok(())
    }
}

struct Fixture {
    storage: SimulatedStorage,
    quorum: Quorum,
    tasks: Tasks,
}

type Writer = TierWriter<TestLog, Link>;

impl Fixture {
    fn new() -> Self {
        Self { storage: testkit::simulated_storage(), quorum: Quorum::default(), tasks: Tasks::new() }
    }

    fn pointer(&self) -> Option<TierPointer> {
        self.quorum.0.lock().unwrap().1
    }

    /// A reader without cached data.
    fn reader(&self) -> TierReader {
        TierReader::new(self.storage.clone().into(), &self.tasks, 1 << 20)
    }

    /// Elects a leader, which begins with the published pointer.
    fn elect(&self) -> Writer {
        let mut state = self.quorum.0.lock().unwrap();
        state.0 = state.0.next();
        TierWriter {
            topic: TopicName::new("orders").unwrap(),
            partition: PARTITION,
            leader_epoch: state.0,
            pointer: state.1,
            reader: self.reader(),
            log: TestLog,
            pointers: Link(self.quorum.clone(), state.0),
        }
    }

    /// Elects a leader, which copies 20 records and then checks its manifest.
    async fn elect_and_copy(&self) -> Writer {
        let mut writer = self.elect();
        writer.copy(Offset(0), Offset(20), 5_000).await.unwrap();
        writer.check_manifest().await.unwrap();
        writer
    }

    /// Recovers metadata with the pointer `known`. Returns the first offset that clients can read.
    async fn recover(&self, known: Option<TierPointer>, local_start: i64) -> i64 {
        self.quorum.0.lock().unwrap().1 = known;
        let mut next = self.elect();
        let recovery = TierRecovery { end_epoch: next.leader_epoch, log_start: None, ..RECOVERY };
        next.recover_pointer(&(Offset(local_start)..Offset(LOG_END)), Some(recovery)).await.unwrap();
        next.remove_orphans().await.unwrap();
        self.check().await;
        self.pointer().map_or(local_start, |pointer| pointer.start.0)
    }

    /// Reads the batches at an offset, and waits until they are loaded.
    async fn read(&self, reader: &TierReader, offset: i64) -> Result<Bytes, TierError> {
        let position = position(self.pointer().unwrap(), offset);
        loop {
            let loaded = Arc::new(Notify::new());
            let notify = Arc::clone(&loaded);
            if let Some(records) = reader.read(&position, move || notify.notify_one())? {
                return Ok(records.copy(Offset(offset), 1).batches);
            }
            loaded.notified().await;
        }
    }

    /// Checks that all published records are equal to those of the log.
    async fn check(&self) {
        let Some(pointer) = self.pointer() else { return };
        let reader = self.reader();
        for offset in pointer.start.0..pointer.end.0 {
            assert_eq!(self.read(&reader, offset).await.unwrap(), batch(offset), "offset {offset}");
        }
    }
}

/// Copies, deletes and expires records.
async fn work(writer: &mut Writer) -> Result<(), TierError> {
    writer.remove_orphans().await?;
    for limit in [10, 20] {
        writer.copy(Offset(2), Offset(limit), 5_000).await?;
    }
    writer.delete_before(Offset(5)).await?;
    let retention = TierRetention { max_age_ms: None, max_bytes: Some(1), local_bytes: 0 };
    writer.expire(&retention, 5_000).await?;
    while writer.copy(Offset(2), Offset(END), 5_000).await? {}
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn records_are_complete_after_a_crash_at_any_request() {
    for fault in [Fault::Before, Fault::After, Fault::FromHere] {
        for request in 0.. {
            let fixture = Fixture::new();
            fixture.storage.fail_at(request, fault);
            let mut first = fixture.elect();
            let result = work(&mut first).await;
            let is_complete = fixture.storage.requests() <= request;
            fixture.storage.recover();
            fixture.check().await;
            if fault != Fault::FromHere {
                assert_eq!(result, Ok(()), "single failures are repeated");
            }

            let mut next = fixture.elect();
            work(&mut next).await.unwrap();
            fixture.check().await;
            assert_eq!(fixture.pointer().unwrap().end, Offset(END));
            next.remove_orphans().await.unwrap();
            // The former leader can write an object, but not publish it. The next one removes it.
            let before = fixture.storage.names();
            first.pointer = fixture.pointer();
            let late = first.copy(Offset(0), Offset(LOG_END), 5_000).await;
            assert!(matches!(late, Err(TierError::Refused(_))), "{late:?}");
            assert_eq!(next.remove_orphans().await, Ok(2));
            assert_eq!(fixture.storage.names(), before, "{fault:?} at request {request}");
            if is_complete {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_unpublished_object_remains() {
    let fixture = Fixture::new();
    let count = {
        work(&mut fixture.elect()).await.unwrap();
        fixture.storage.requests()
    };
    for request in 0..count {
        let fixture = Fixture::new();
        fixture.storage.fail_at(request, Fault::FromHere);
        let _interrupted = work(&mut fixture.elect()).await;
        fixture.storage.recover();
        let mut next = fixture.elect();
        next.remove_orphans().await.unwrap();
        next.delete_before(Offset(END)).await.unwrap();
        let left = fixture.storage.names();
        let is_marker = |name: &String| name.starts_with("tier-topics/");
        assert!(left.iter().all(is_marker), "request {request}: {left:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_and_missing_objects_are_never_served() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(END), 5_000).await.unwrap();
    let names = fixture.storage.names();
    for name in names.iter().filter(|name| name.starts_with("tier/")) {
        for tenth in 0..10 {
            let flip = |bytes: &mut Vec<u8>| {
                let position = bytes.len() * tenth / 10;
                bytes[position] ^= 1;
            };
            assert!(fixture.storage.damage(name, flip));
            let error = fixture.read(&fixture.reader(), 0).await.unwrap_err().to_string();
            assert!(error.contains("is damaged"), "{name}: {error}");
            assert!(fixture.storage.damage(name, flip));
        }
    }
    fixture.check().await;
    for name in names.iter().filter(|name| name.starts_with("tier/")) {
        assert!(fixture.storage.lose(name));
        let error = fixture.read(&fixture.reader(), 0).await.unwrap_err().to_string();
        assert!(error.contains("does not exist"), "{name}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_range_starts_in_the_middle_of_an_object() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
    writer.delete_before(Offset(4)).await.unwrap();
    let range = |pointer: TierPointer| (pointer.start.0, pointer.end.0);
    assert_eq!(fixture.pointer().map(range), Some((4, 10)));
    fixture.check().await;
    writer.clear(Offset(2)..Offset(LOG_END)).await.unwrap();
    assert_eq!(fixture.pointer().map(range), Some((4, 4)));
    writer.copy(Offset(2), Offset(END), 5_000).await.unwrap();
    assert_eq!(fixture.pointer().map(range), Some((4, END)));
    fixture.check().await;
}

#[tokio::test(start_paused = true)]
async fn deleted_records_stay_deleted() {
    // The objects begin at 0 and 10.
    for start in [9, 10, 11, 19, 20] {
        let fixture = Fixture::new();
        let mut writer = fixture.elect();
        for limit in [10, 20] {
            writer.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
        }
        writer.delete_before(Offset(start)).await.unwrap();
        let mut next = fixture.elect();
        next.delete_before(Offset(3)).await.unwrap();
        next.copy(Offset(0), Offset(END), 5_000).await.unwrap();
        let range = fixture.pointer().map(|pointer| (pointer.start.0, pointer.end.0));
        assert_eq!(range, Some((start, END)));
        fixture.check().await;
    }
}

/// A connection to the controllers that loses their responses.
struct LostResponses(Link);

impl PointerStore for LostResponses {
    async fn publish(&self, previous: Option<TierPointer>, next: TierPointer) -> Result<(), PublishError> {
        self.0.publish(previous, next).await?;
        Err(PublishError::NotLeader)
    }
}

/// The leader does not know whether its objects are published, so it must not delete them.
#[tokio::test(start_paused = true)]
async fn objects_remain_if_the_outcome_of_their_publication_is_unknown() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(10), 5_000).await.unwrap();
    let Writer { topic, partition, leader_epoch, pointer, reader, log, pointers } = fixture.elect();
    let pointers = LostResponses(pointers);
    let mut writer = TierWriter { topic, partition, leader_epoch, pointer, reader, log, pointers };
    assert_eq!(writer.copy(Offset(0), Offset(20), 5_000).await, Err(TierError::NotLeader));
    assert_eq!(writer.remove_orphans().await, Ok(0));
    assert_eq!(fixture.pointer().map(|pointer| pointer.end), Some(Offset(20)));
    fixture.check().await;

    let mut next = fixture.elect();
    assert_eq!(next.remove_orphans().await, Ok(1), "the first manifest");
    next.copy(Offset(0), Offset(END), 5_000).await.unwrap();
    fixture.check().await;
}

/// Objects are deleted only after the controllers have accepted the new start.
#[tokio::test(start_paused = true)]
async fn a_former_leader_deletes_no_published_records() {
    let fixture = Fixture::new();
    let mut former = fixture.elect();
    for limit in [10, 20] {
        former.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
    }
    let mut next = fixture.elect();
    let deleted = former.delete_before(Offset(10)).await;
    assert!(matches!(deleted, Err(TierError::Refused(_))), "{deleted:?}");
    let cleared = former.clear(Offset(0)..Offset(LOG_END)).await;
    assert!(matches!(cleared, Err(TierError::Refused(_))), "{cleared:?}");
    fixture.check().await;

    // Only objects of earlier leader epochs can be orphans.
    next.copy(Offset(0), Offset(END), 5_000).await.unwrap();
    former.pointer = None;
    assert_eq!(former.remove_orphans().await, Ok(0));
    assert_eq!(fixture.pointer().map(|pointer| (pointer.start.0, pointer.end.0)), Some((0, END)));
    fixture.check().await;
}

/// `retention.bytes` limits the size of the published records.
#[tokio::test(start_paused = true)]
async fn failed_uploads_do_not_expire_records() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
    let copied_bytes = writer.copied_bytes().await.unwrap();
    for _ in 0..100 {
        // The object is written and read again, but neither published nor deleted.
        fixture.storage.fail_at(fixture.storage.requests() + 3, Fault::FromHere);
        assert!(writer.copy(Offset(0), Offset(20), 5_000).await.is_err());
        fixture.storage.recover();
    }
    assert!(fixture.storage.names().len() > 100);
    let retention = TierRetention { max_age_ms: None, max_bytes: Some(copied_bytes), local_bytes: 0 };
    assert_eq!(writer.expire(&retention, 5_000).await, Ok(false));
    fixture.check().await;
}

#[tokio::test(start_paused = true)]
async fn records_are_downloaded_once() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    for limit in [10, 20] {
        writer.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
    }
    let reader = fixture.reader();
    let before = fixture.storage.requests();
    for offset in 0..20 {
        fixture.read(&reader, offset).await.unwrap();
    }
    // The manifest, and the footer and the batches of each object.
    assert_eq!(fixture.storage.requests() - before, 5);
}

/// aiven#538: many consumers request the same records at the same time.
#[tokio::test(start_paused = true)]
async fn concurrent_readers_share_one_download() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(END), 5_000).await.unwrap();
    let reader = fixture.reader();
    let before = fixture.storage.requests();
    let read = |offset| reader.read(&position(fixture.pointer().unwrap(), offset), || {}).unwrap();
    fixture.storage.set_read_latency(Duration::from_secs(1));
    assert!((0..END).all(|offset| read(offset).is_none()));
    sleep(Duration::from_secs(5)).await;
    assert!((0..END).all(|offset| read(offset).is_some()));
    assert_eq!(fixture.storage.requests() - before, 3, "the manifest, the footer and the batches");
}

/// KAFKA-15511: a damaged manifest, footer or batch does not stay in the cache.
#[tokio::test(start_paused = true)]
async fn damaged_downloads_are_repeated() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(END), 5_000).await.unwrap();
    for name in fixture.storage.names().iter().filter(|name| name.starts_with("tier/")) {
        for is_first in [true, false] {
            let flip = |bytes: &mut Vec<u8>| {
                let position = if is_first { 0 } else { bytes.len() - 1 };
                bytes[position] ^= 1;
            };
            let reader = fixture.reader();
            assert!(fixture.storage.damage(name, flip));
            assert!(fixture.read(&reader, 0).await.is_err(), "{name}");
            assert!(fixture.storage.damage(name, flip));
            // The pause after a failure.
            sleep(Duration::from_secs(2)).await;
            assert_eq!(fixture.read(&reader, 0).await.unwrap(), batch(0), "{name}");
        }
    }
}

/// KAFKA-15352: a read at the new start begins before the deletion, and ends after it.
#[tokio::test(start_paused = true)]
async fn a_read_during_a_deletion_continues_with_the_new_manifest() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    for limit in [10, 20] {
        writer.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
    }
    let reader = fixture.reader();
    let outdated = position(fixture.pointer().unwrap(), 10);
    writer.delete_before(Offset(10)).await.unwrap();
    let loaded = Arc::new(Notify::new());
    let notify = Arc::clone(&loaded);
    assert!(reader.read(&outdated, move || notify.notify_one()).unwrap().is_none());
    loaded.notified().await;
    assert!(reader.read(&outdated, || {}).is_err(), "its manifest is deleted");
    assert_eq!(fixture.read(&reader, 10).await.unwrap(), batch(10));
}

/// KAFKA-19763: one fetch requests records of 500 partitions, none of which are in memory.
#[tokio::test(start_paused = true)]
async fn reads_of_many_partitions_use_limited_memory() {
    const CACHED_MAX: usize = 20;
    let fixture = Fixture::new();
    let mut unread = Vec::new();
    for index in 0..500 {
        fixture.quorum.0.lock().unwrap().1 = None;
        let mut writer = fixture.elect();
        writer.partition.partition = PartitionId(index);
        writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
        unread.push(TierPosition { partition: writer.partition, ..position(fixture.pointer().unwrap(), 0) });
    }
    let written: Vec<u8> = (0..10).flat_map(batch).collect();
    let reader = TierReader::new(fixture.storage.clone().into(), &fixture.tasks, CACHED_MAX * written.len());
    // Returns the number of partitions with records in the response.
    let fetch = |unread: &mut Vec<TierPosition>| {
        let requested = unread.len();
        unread.retain(|position| {
            let Some(records) = reader.read(position, || {}).unwrap() else { return true };
            assert_eq!(records.copy(Offset(0), written.len()).batches, written);
            false
        });
        requested - unread.len()
    };

    fixture.storage.set_read_latency(Duration::from_secs(1));
    let before = fixture.storage.requests();
    assert_eq!(fetch(&mut unread), 0);
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(fixture.storage.requests() - before, 32, "the number of manifests in memory");
    for _ in 0..200 {
        sleep(Duration::from_secs(5)).await;
        let cached = fetch(&mut unread);
        assert!(cached <= CACHED_MAX, "the records of {cached} partitions are in memory");
    }
    assert_eq!(unread.len(), 0, "each partition gets its turn");
}

/// A log with one batch, whose records have these timestamps.
struct TimestampLog([i64; 3]);

impl LocalLog for TimestampLog {
    async fn read(&self, _: Offset, _: Offset) -> Result<Vec<Bytes>, TierError> {
        let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(1));
        for timestamp_ms in self.0 {
            builder.record(timestamp_ms, None, Some(b"value"));
        }
        Ok(vec![builder.build(Offset(0)).unwrap().into()])
    }

    fn aborted(&self, _: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError> {
        Ok(Vec::new())
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_record_does_not_expire_those_without_a_timestamp() {
    let retention = TierRetention { max_age_ms: Some(2_000), max_bytes: None, local_bytes: 0 };
    for (timestamp_ms, is_old) in [(900, true), (0, false), (-1, false)] {
        let fixture = Fixture::new();
        let Writer { topic, partition, leader_epoch, pointer, reader, pointers, .. } = fixture.elect();
        let log = TimestampLog([1_000, timestamp_ms, 1_000]);
        let mut writer = TierWriter { topic, partition, leader_epoch, pointer, reader, log, pointers };
        writer.copy(Offset(0), Offset(3), 5_000).await.unwrap();
        assert_eq!(writer.expire(&retention, 6_000).await, Ok(is_old), "{timestamp_ms}");
        assert_eq!(writer.expire(&retention, 7_001).await, Ok(!is_old), "{timestamp_ms}");
    }
}

/// A log that has only these offsets, with one record per batch.
struct SparseLog(&'static [i64]);

impl LocalLog for SparseLog {
    async fn read(&self, from: Offset, limit: Offset) -> Result<Vec<Bytes>, TierError> {
        let offsets = self.0.iter().filter(|offset| (from.0..limit.0).contains(*offset));
        Ok(offsets.take(3).map(|offset| batch(*offset).into()).collect())
    }

    fn aborted(&self, _: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError> {
        Ok(Vec::new())
    }
}

/// Compaction leaves gaps, and offsets can exceed 32 bits and the integers of JavaScript.
#[tokio::test(start_paused = true)]
async fn gaps_and_large_offsets_are_copied() {
    const LARGE: i64 = 1 << 53;
    const OFFSETS: &[i64] = &[2, 3, 7, 13, 14, (1 << 31) - 1, 1 << 31, LARGE, LARGE + 1];
    let fixture = Fixture::new();
    let Writer { topic, partition, leader_epoch, pointer, reader, pointers, .. } = fixture.elect();
    let log = SparseLog(OFFSETS);
    let mut writer = TierWriter { topic, partition, leader_epoch, pointer, reader, log, pointers };
    for limit in [10, 20, LARGE + 1, LARGE + 2] {
        writer.copy(Offset(2), Offset(limit), 5_000).await.unwrap();
    }
    assert_eq!(fixture.pointer().map(|pointer| pointer.end), Some(Offset(LARGE + 2)));
    let reader = fixture.reader();
    for (offset, found) in [(2, 2), (4, 7), (8, 13), (12, 13), (15, (1 << 31) - 1), (1 << 31, 1 << 31)] {
        assert_eq!(fixture.read(&reader, offset).await.unwrap(), batch(found), "offset {offset}");
    }
    for offset in [LARGE - 1, LARGE, LARGE + 1] {
        let found = batch(offset.max(LARGE));
        assert_eq!(fixture.read(&reader, offset).await.unwrap(), found, "offset {offset}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_log_that_lost_its_records_starts_again() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    writer.copy(Offset(10), Offset(20), 5_000).await.unwrap();
    writer.clear(Offset(0)..Offset(5)).await.unwrap();
    assert_eq!(fixture.pointer().map(|pointer| pointer.start), Some(Offset(0)));

    // The tier can also be deleted without its manifest.
    writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
    let manifest = fixture.storage.names().into_iter().find(|name| name.contains("manifest")).unwrap();
    assert!(fixture.storage.lose(&manifest));
    let mut next = fixture.elect();
    assert!(next.copy(Offset(0), Offset(20), 5_000).await.is_err());
    next.clear(Offset(0)..Offset(20)).await.unwrap();
    assert_eq!(next.remove_orphans().await, Ok(1));
}

/// The metadata can be recovered from a copy that is older than the last published manifest.
#[tokio::test(start_paused = true)]
async fn records_that_the_metadata_does_not_mention_are_found_again() {
    for copies_in_metadata in 0..3 {
        let fixture = Fixture::new();
        let mut writer = fixture.elect();
        let mut known = None;
        for copy in 1..=2 {
            writer.copy(Offset(0), Offset(copy * 10), 5_000).await.unwrap();
            known = if copy == copies_in_metadata { fixture.pointer() } else { known };
        }
        fixture.quorum.0.lock().unwrap().1 = known;

        let mut next = fixture.elect();
        next.recover_pointer(&(Offset(15)..Offset(LOG_END)), Some(RECOVERY)).await.unwrap();
        assert_eq!(next.remove_orphans().await, Ok(0));
        assert_eq!(fixture.pointer().map(|pointer| (pointer.start.0, pointer.end.0)), Some((0, 20)));
        fixture.check().await;
    }
}

/// Tiered storage was disabled, the log was trimmed, and tiered storage is enabled again.
#[tokio::test(start_paused = true)]
async fn an_unpublished_manifest_does_not_revive_deleted_records() {
    let before_the_upload =
        TierRecovery { first_epoch: LeaderEpoch(0), end_epoch: LeaderEpoch(1), ..RECOVERY };
    let before_the_trim = TierRecovery { log_start: Some(Offset(5)), ..RECOVERY };
    let from_a_later_copy =
        TierRecovery { first_epoch: LeaderEpoch(2), end_epoch: LeaderEpoch(3), ..RECOVERY };
    for recovery in
        [None, Some(RECOVERY), Some(before_the_upload), Some(before_the_trim), Some(from_a_later_copy)]
    {
        for known in [None, Some(TierPointer::empty(Offset(5)))] {
            let fixture = Fixture::new();
            fixture.quorum.0.lock().unwrap().1 = known;
            let mut former = fixture.elect();
            fixture.elect();
            assert!(former.copy(Offset(5), Offset(20), 5_000).await.is_err());
            if recovery != Some(RECOVERY) {
                // These recoveries must also ignore a manifest that is not provisional.
                former.pointers = Link(Quorum(Arc::new(Mutex::new((LeaderEpoch(1), known)))), LeaderEpoch(1));
                former.copy(Offset(5), Offset(20), 5_000).await.unwrap();
                former.check_manifest().await.unwrap();
            }
            let mut next = fixture.elect();
            next.recover_pointer(&(Offset(15)..Offset(LOG_END)), recovery).await.unwrap();
            assert_eq!(fixture.pointer(), known, "{recovery:?}");
            next.remove_orphans().await.unwrap();
            assert_eq!(fixture.storage.names(), [format!("tier-topics/{TOPIC}")]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn records_that_were_trimmed_after_the_recovered_copy_stay_deleted() {
    for has_pointer in [false, true] {
        let fixture = Fixture::new();
        let mut writer = fixture.elect();
        writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
        let known = fixture.pointer().filter(|_| has_pointer);
        writer.delete_before(Offset(7)).await.unwrap();
        writer.copy(Offset(7), Offset(20), 5_000).await.unwrap();
        fixture.quorum.0.lock().unwrap().1 = known;
        fixture.elect().recover_pointer(&(Offset(15)..Offset(LOG_END)), Some(RECOVERY)).await.unwrap();
        assert_eq!(fixture.pointer(), writer.pointer);
    }
}

/// The leader stops right after the publication.
#[tokio::test(start_paused = true)]
async fn a_first_manifest_is_recovered_once_a_replica_has_confirmed_it() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(20), 5_000).await.unwrap();
    let pointer = fixture.pointer().unwrap();
    fixture.reader().confirm_objects(PARTITION, &pointer, Offset(0)..Offset(15)).await.unwrap();
    assert_eq!(fixture.recover(None, 15).await, 0);
}

#[tokio::test(start_paused = true)]
async fn manifests_that_were_never_deleted_do_not_undo_a_deletion() {
    // Without a trim, the tier is disabled, and the local log is trimmed later.
    for (trim, local_start) in [(Some(7), 15), (Some(20), 20), (None, 15), (None, 25)] {
        for has_pointer in [false, true] {
            let fixture = Fixture::new();
            let mut former = fixture.elect_and_copy().await;
            let known = fixture.pointer().filter(|_| has_pointer);
            let mut writer = fixture.elect();
            assert!(former.copy(Offset(0), Offset(END), 5_000).await.is_err());
            // The manifest is read, and the next one is written and verified. All deletions fail.
            fixture.storage.fail_at(fixture.storage.requests() + 3, Fault::FromHere);
            match trim {
                Some(start) => writer.delete_before(Offset(start)).await.unwrap(),
                None => writer.clear(Offset(5)..Offset(LOG_END)).await.unwrap(),
            }
            fixture.storage.recover();
            let start = trim.unwrap_or(local_start);
            assert_eq!(fixture.recover(known, local_start).await, start, "{trim:?}, {known:?}");
            assert_eq!(fixture.recover(None, local_start).await, start, "a second recovery");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_notice_of_a_deletion_does_not_hide_later_copies() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect_and_copy().await;
    fixture.storage.fail_at(fixture.storage.requests() + 3, Fault::FromHere);
    writer.clear(Offset(5)..Offset(LOG_END)).await.unwrap();
    fixture.storage.recover();
    writer.copy(Offset(5), Offset(15), 5_000).await.unwrap();
    writer.check_manifest().await.unwrap();
    assert_eq!(fixture.recover(None, 15).await, 5);

    let fixture = Fixture::new();
    let mut former = fixture.elect_and_copy().await;
    let mut writer = fixture.elect();
    assert!(former.clear(Offset(5)..Offset(LOG_END)).await.is_err());
    writer.copy(Offset(5), Offset(END), 5_000).await.unwrap();
    assert_eq!(fixture.recover(None, 15).await, 0);
}

/// At the time of the recovered metadata, all copies had expired.
#[tokio::test(start_paused = true)]
async fn records_are_found_again_if_the_metadata_only_has_their_start() {
    let fixture = Fixture::new();
    fixture.elect_and_copy().await;
    fixture.quorum.0.lock().unwrap().1 = Some(TierPointer::empty(Offset(5)));
    let mut next = fixture.elect();
    next.recover_pointer(&(Offset(15)..Offset(LOG_END)), Some(RECOVERY)).await.unwrap();
    assert_eq!(next.remove_orphans().await, Ok(0));
    assert_eq!(fixture.pointer().map(|pointer| (pointer.start.0, pointer.end.0)), Some((5, 20)));
    fixture.check().await;
}

/// A leader deletes an object if its manifest was not written, as far as the leader knows.
#[tokio::test(start_paused = true)]
async fn incomplete_manifests_are_not_recovered() {
    let fixture = Fixture::new();
    fixture.elect_and_copy().await;
    fixture.quorum.0.lock().unwrap().1 = None;
    let is_log_object = |name: &String| name.starts_with("tier/") && !name.contains("manifest");
    let object = fixture.storage.names().into_iter().find(is_log_object).unwrap();
    assert!(fixture.storage.lose(&object));
    let mut next = fixture.elect();
    next.recover_pointer(&(Offset(15)..Offset(LOG_END)), Some(RECOVERY)).await.unwrap();
    assert_eq!(fixture.pointer(), None);
}

#[tokio::test(start_paused = true)]
async fn failed_deletions_are_repeated() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    writer.copy(Offset(0), Offset(20), 5_000).await.unwrap();
    // The manifest can still be read, and the next one can be written and verified.
    fixture.storage.fail_at(fixture.storage.requests() + 3, Fault::FromHere);
    writer.delete_before(Offset(20)).await.unwrap();
    assert!(writer.reader.delete_leftovers().await.is_err());
    fixture.storage.recover();
    assert_eq!(writer.reader.delete_leftovers().await, Ok(()));
    let left = fixture.storage.names();
    assert!(left.iter().all(|name| name.starts_with("tier-topics/")), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn unpublished_records_that_the_log_still_has_are_not_recovered() {
    let fixture = Fixture::new();
    fixture.elect_and_copy().await;
    fixture.quorum.0.lock().unwrap().1 = None;
    let mut next = fixture.elect();
    next.recover_pointer(&(Offset(0)..Offset(LOG_END)), Some(RECOVERY)).await.unwrap();
    assert_eq!(fixture.pointer(), None);
    assert_eq!(next.remove_orphans().await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn records_are_found_by_timestamp() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    for limit in [10, 20] {
        writer.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
    }
    let reader = fixture.reader();
    let pointer = fixture.pointer().unwrap();
    let find = async |range: Range<i64>, timestamp_ms| {
        let range = Offset(range.start)..Offset(range.end);
        let found = reader.find_timestamp(PARTITION, &pointer, range, timestamp_ms).await.unwrap();
        found.map(|found| (found.offset.0, found.timestamp_ms))
    };
    assert_eq!(find(0..20, 0).await, Some((0, 1_000)));
    assert_eq!(find(0..20, 1_101).await, Some((11, 1_110)));
    assert_eq!(find(5..20, 1_000).await, Some((5, 1_050)));
    assert_eq!(find(0..11, 1_101).await, None);
    assert_eq!(find(0..20, 1_191).await, None);
}

#[tokio::test(start_paused = true)]
async fn aborted_transactions_belong_to_all_objects_with_their_records() {
    let fixture = Fixture::new();
    let mut writer = fixture.elect();
    for limit in [10, 20] {
        writer.copy(Offset(0), Offset(limit), 5_000).await.unwrap();
    }
    let reader = fixture.reader();
    let mut aborted = Vec::new();
    for offset in [7, 8, 10, 12, 13] {
        fixture.read(&reader, offset).await.unwrap();
        let position = position(fixture.pointer().unwrap(), offset);
        let records = reader.read(&position, || {}).unwrap().expect("the records are cached");
        aborted.push(records.copy(Offset(offset), 1).aborted.len());
    }
    assert_eq!(aborted, [0, 1, 1, 1, 0]);
}

/// Never change the files. `DMQ_REWRITE=1` creates them only if their directory is missing. A new
/// format gets its own directory and test.
#[tokio::test]
async fn a_tier_of_format_1_can_be_read() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/format-1");
    let open = || ObjectStorage::open(directory.to_str().unwrap(), []).unwrap();
    let fixture = Fixture::new();
    if std::env::var_os("DMQ_REWRITE").is_some() && !directory.exists() {
        let mut writer = fixture.elect();
        writer.reader = TierReader::new(open(), &fixture.tasks, 1 << 20);
        for limit in [10, 15] {
            writer.copy(Offset(2), Offset(limit), 5_000).await.unwrap();
        }
        fs::write(directory.join("pointer.json"), serde_json::to_vec(&writer.pointer).unwrap()).unwrap();
    }
    let pointer = fs::read(directory.join("pointer.json")).unwrap();
    let pointer: TierPointer = serde_json::from_slice(&pointer).unwrap();
    fixture.quorum.0.lock().unwrap().1 = Some(pointer);
    let storage = open();
    let reader = TierReader::new(storage.clone(), &fixture.tasks, 1 << 20);
    for offset in 2..15 {
        assert_eq!(fixture.read(&reader, offset).await.unwrap(), batch(offset), "offset {offset}");
    }
    for (offset, aborted) in [(7, 0), (8, 1), (12, 1), (13, 0)] {
        fixture.read(&reader, offset).await.unwrap();
        let records = reader.read(&position(pointer, offset), || {}).unwrap().unwrap();
        assert_eq!(records.copy(Offset(offset), 1).aborted.len(), aborted, "offset {offset}");
    }
    let manifest = storage.get(&format!("tier/{TOPIC}/3/manifest-1-{}", pointer.manifest.simple())).await;
    let manifest = TierManifest::parse(&manifest.unwrap()).unwrap();
    let last = manifest.object_at(Offset(14)).unwrap();
    assert_eq!((last.start, last.end, last.last_epoch), (Offset(10), Offset(15), LeaderEpoch(1)));
    assert_eq!((last.max_timestamp_ms, last.written_ms), (1_140, 5_000));
    let name = TopicName::new("orders").unwrap();
    assert_eq!(stored_topics(&storage, |_| true).await, Ok(vec![(name, TOPIC)]));
}

#[tokio::test(start_paused = true)]
async fn objects_of_deleted_topics_are_found_and_deleted() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(END), 5_000).await.unwrap();
    let storage: ObjectStorage = fixture.storage.clone().into();
    let name = TopicName::new("orders").unwrap();
    assert_eq!(stored_topics(&storage, |_| true).await, Ok(vec![(name, TOPIC)]));
    assert_eq!(stored_topics(&storage, |id| id != TOPIC).await, Ok(Vec::new()));
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(2));
    assert_eq!(fixture.storage.names().len(), 1, "an upload may still be running");
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(0));
    assert_eq!(fixture.storage.names(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn objects_that_no_broker_has_written_are_never_deleted() {
    let fixture = Fixture::new();
    fixture.elect().copy(Offset(0), Offset(END), 5_000).await.unwrap();
    let storage: ObjectStorage = fixture.storage.clone().into();
    let copies: Vec<String> = fixture.storage.names().iter().map(|name| format!("{name}.bak")).collect();
    for name in &copies {
        storage.put(name, Bytes::from_static(b"an operator's copy")).await.unwrap();
    }
    assert_eq!(fixture.elect().remove_orphans().await, Ok(0));
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(2));
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(0));
    assert_eq!(fixture.storage.names(), copies);
}

/// redpanda#7547: the upload ends after the first objects of the topic were deleted.
#[tokio::test(start_paused = true)]
async fn an_upload_to_a_deleted_topic_leaves_no_objects() {
    let fixture = Fixture::new();
    let storage: ObjectStorage = fixture.storage.clone().into();
    let mut writer = fixture.elect();
    writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
    // An upload begins by reading the manifest.
    writer.copied_bytes().await.unwrap();
    // The controllers accept no more pointers from this leader.
    fixture.elect();
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(2));
    let late = writer.copy(Offset(0), Offset(20), 5_000).await;
    assert!(matches!(late, Err(TierError::Refused(_))), "{late:?}");

    assert_eq!(stored_topics(&storage, |_| true).await.unwrap().len(), 1);
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(2));
    assert_eq!(purge_topic(&storage, TOPIC).await, Ok(0));
    assert_eq!(fixture.storage.names(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn an_upload_that_ends_after_the_last_purge_is_purged_too() {
    let fixture = Fixture::new();
    let storage: ObjectStorage = fixture.storage.clone().into();
    let mut writer = fixture.elect();
    writer.copy(Offset(0), Offset(10), 5_000).await.unwrap();
    // An upload begins by reading the manifest.
    writer.copied_bytes().await.unwrap();
    // The controllers accept no more pointers from this leader.
    fixture.elect();
    let purge_all = async || {
        while let Some((_, topic_id)) = stored_topics(&storage, |_| true).await.unwrap().pop() {
            purge_topic(&storage, topic_id).await.unwrap();
        }
        assert_eq!(fixture.storage.names(), Vec::<String>::new());
    };
    purge_all().await;
    let late = writer.copy(Offset(0), Offset(20), 5_000).await;
    assert!(matches!(late, Err(TierError::Refused(_))), "{late:?}");
    purge_all().await;
}
