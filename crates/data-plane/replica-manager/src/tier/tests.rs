//! A leader with a simulated disk and a simulated object storage.

use std::{future::ready, sync::Arc, time::Duration};

use bytes::Bytes;
use commit_log::disk::sim::SimDisk;
use common::{BrokerId, LeaderEpoch, Offset, TierPointer, TierRecovery};
use object_storage::{Fault, SimulatedStorage};
use record_batch::{Batch, BatchBuilder};
use replica::{Acks, Isolation, LeaderResponse};
use runtime::{StopSignal, Tasks, clock::unix_ms};
use settings::topic_config::{CleanupPolicy, TopicConfig};
use tiered_storage::{PointerStore, PublishError, TierError, TierReader, TierWriter};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    source::{LocalSource, TierPlan, plan_waiting, planned_bytes},
    tiers::{TierProgress, Tiers},
};
use crate::{
    Cleaner,
    partition::{Partition, PartitionError, state::DesiredState},
    replication::follow::NextFetch,
    serve::{
        fetch::Reader,
        offsets::{OffsetLookup, OffsetSpec},
    },
    testing::{self, ME, SyncNow as _, leader},
};

const TIERED: &[(&str, &str)] =
    &[("remote.storage.enable", "true"), ("local.retention.ms", "1000"), ("segment.bytes", "1000")];

/// The number of records in the log.
const END: i64 = 40;

/// Publishes like the controllers: the partition receives metadata with the new pointer.
struct Metadata(Arc<Partition>);

impl PointerStore for Metadata {
    async fn publish(&self, _previous: Option<TierPointer>, next: TierPointer) -> Result<(), PublishError> {
        publish(&self.0, next);
        Ok(())
    }
}

fn publish(partition: &Arc<Partition>, next: TierPointer) {
    let DesiredState { mut metadata, config } = partition.lock().desired.clone();
    metadata.partition.tier = Some(Box::new(next));
    metadata.partition.partition_epoch = metadata.partition.partition_epoch.next();
    partition.assign(DesiredState { metadata, config });
}

/// Appends a record that is a minute old.
fn produce_old(partition: &Arc<Partition>) {
    let a_minute_ago = i64::try_from(unix_ms()).unwrap() - 60_000;
    let batch = BatchBuilder::default().record(a_minute_ago, None, Some(&[7; 100])).build(Offset(0));
    partition.produce(batch.unwrap().into(), Acks::All).unwrap();
}

/// Creates a leader with records that are a minute old.
fn leader_with_old_records(settings: &[(&str, &str)]) -> Arc<Partition> {
    let partition = leader(&SimDisk::new(), settings);
    for _ in 0..END {
        produce_old(&partition);
    }
    while partition.flush() {}
    while partition.checkpoint() {}
    partition
}

/// Creates a leader with old records, and its access to object storage.
fn tiered_leader() -> (Arc<Partition>, TierWriter<LocalSource, Metadata>) {
    let partition = leader_with_old_records(TIERED);
    let writer = tier_writer(&partition, testkit::simulated_storage());
    (partition, writer)
}

fn tier_writer(partition: &Arc<Partition>, storage: SimulatedStorage) -> TierWriter<LocalSource, Metadata> {
    let reader = TierReader::new(storage.into(), &Tasks::new(), 1 << 20);
    partition.services.tier.reader.set(reader.clone()).unwrap();
    TierWriter {
        topic: partition.name().topic.clone(),
        partition: partition.name().in_tier(),
        leader_epoch: LeaderEpoch(0),
        pointer: None,
        reader,
        log: LocalSource(Arc::clone(partition)),
        pointers: Metadata(Arc::clone(partition)),
    }
}

fn next_plan(partition: &Arc<Partition>) -> Option<TierPlan> {
    partition.load_write_times();
    Tiers::default().plan(partition, &TierProgress::default())
}

async fn retain(partition: &Arc<Partition>) {
    retain_with(&Cleaner::default(), partition).await;
}

/// Applies retention, with the confirmation that it needs.
async fn retain_with(cleaner: &Cleaner, partition: &Arc<Partition>) {
    while cleaner.apply_retention(partition) {}
    let pointer = partition.lock().desired.tier().pointer;
    cleaner.tiers.guard.confirm(partition, &Ok(()), || ready(pointer)).await;
    while cleaner.apply_retention(partition) {}
}

fn offset(partition: &Arc<Partition>, spec: OffsetSpec) -> i64 {
    match partition.offset(spec, Isolation::ReadUncommitted, None).unwrap() {
        OffsetLookup::Known(offset, _) => offset.0,
        OffsetLookup::Search(_) => panic!("the offset is known"),
    }
}

/// Reads from an offset on, and waits until the records are loaded.
async fn read(partition: &Arc<Partition>, from: i64) -> Result<Vec<u8>, PartitionError> {
    let reader = Reader {
        isolation: Isolation::ReadCommitted,
        leader_epoch: None,
        last_fetched_epoch: None,
        from_follower: false,
    };
    let planned = partition.plan_loaded_read(reader, Offset(from), 1 << 20).await?;
    Ok(planned.read()?.pieces.concat())
}

#[tokio::test]
async fn clients_read_records_that_are_no_longer_on_the_disk() {
    let (partition, mut writer) = tiered_leader();
    let before = read(&partition, 0).await.unwrap();
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), 0, "nothing is copied yet");

    let plan = next_plan(&partition).expect("there is work");
    assert!(plan.is_overdue);
    while writer.copy(plan.log.start, plan.limit, plan.now_ms).await.unwrap() {}
    retain(&partition).await;
    let offsets =
        [OffsetSpec::Earliest, OffsetSpec::EarliestLocal, OffsetSpec::LatestTiered, OffsetSpec::Latest];
    assert_eq!(offsets.map(|spec| offset(&partition, spec)), [0, END, END - 1, END]);
    assert_eq!(read(&partition, 0).await.unwrap(), before);
    assert!(before.ends_with(&read(&partition, 17).await.unwrap()));
    assert_eq!(partition.find_copied(1).await.unwrap().map(|found| found.offset), Some(Offset(0)));
}

#[tokio::test]
async fn deleted_records_wait_for_the_controllers() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    assert_eq!(partition.lock().desired.tier().pointer, writer.pointer);
    assert_eq!(partition.delete_records(Some(Offset(10))), Ok((Offset(10), Offset(0))));
    assert_eq!(offset(&partition, OffsetSpec::Earliest), 0);
    let plan = next_plan(&partition).unwrap();
    writer.delete_before(plan.delete_before.unwrap()).await.unwrap();
    assert_eq!(offset(&partition, OffsetSpec::Earliest), 10);
    let refused = read(&partition, 9).await;
    assert!(matches!(refused, Err(PartitionError::OffsetOutOfRange { .. })), "{refused:?}");
    assert_eq!(partition.delete_records(Some(Offset(10))), Ok((Offset(10), Offset(10))));
}

#[tokio::test]
async fn a_log_with_other_records_deletes_and_copies_nothing() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    let copied = writer.pointer.unwrap();
    publish(&partition, TierPointer { end_epoch: LeaderEpoch(9), ..copied });
    assert!(!next_plan(&partition).unwrap().is_continued);
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), 0);
    publish(&partition, copied);
    assert!(next_plan(&partition).unwrap().is_continued);
}

/// Elects the leader again, with this pointer in the metadata.
fn elect(partition: &Arc<Partition>, pointer: Option<TierPointer>) {
    let DesiredState { mut metadata, config } = partition.lock().desired.clone();
    metadata.partition.tier = pointer.map(Box::new);
    metadata.partition.leader_epoch = metadata.partition.leader_epoch.next();
    metadata.partition.partition_epoch = metadata.partition.partition_epoch.next();
    partition.assign(DesiredState { metadata, config });
    partition.continue_after_copied();
}

fn produce_one(partition: &Arc<Partition>) {
    let batch = BatchBuilder::default().record(1, None, Some(b"new")).build(Offset(0)).unwrap();
    partition.produce(batch.into(), Acks::All).unwrap();
    while partition.flush() {}
}

#[tokio::test]
async fn a_leader_without_the_copied_records_continues_after_them() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    let written = read(&partition, 0).await.unwrap();

    // The next leader has an empty disk.
    let elected = leader(&SimDisk::new(), TIERED);
    elected.services.tier.reader.set(writer.reader.clone()).unwrap();
    elect(&elected, writer.pointer);
    produce_one(&elected);
    let offsets = [OffsetSpec::Earliest, OffsetSpec::EarliestLocal, OffsetSpec::Latest];
    assert_eq!(offsets.map(|spec| offset(&elected, spec)), [0, END, END + 1]);
    assert_eq!(read(&elected, 0).await.unwrap(), written);
    assert!(next_plan(&elected).unwrap().is_continued);
}

/// After an unclean election, the log can have records that a later leader has replaced.
#[tokio::test]
async fn a_leader_with_replaced_records_continues_after_the_copied_ones() {
    let (partition, mut writer) = tiered_leader();
    let written = read(&partition, 0).await.unwrap();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    let copied = writer.pointer.map(|pointer| TierPointer { end_epoch: LeaderEpoch(1), ..pointer });
    elect(&partition, copied);
    produce_one(&partition);
    let offsets = [OffsetSpec::Earliest, OffsetSpec::EarliestLocal, OffsetSpec::Latest];
    assert_eq!(offsets.map(|spec| offset(&partition, spec)), [0, 30, 31]);
    let kept = read(&partition, 0).await.unwrap();
    assert!(!kept.is_empty() && written.starts_with(&kept));
}

/// If it ended earlier, consumers of copied records would assume that the log was truncated, and
/// read everything again.
#[tokio::test]
async fn an_old_leader_epoch_ends_after_the_copied_records() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), END);
    elect(&partition, writer.pointer);
    let end = || partition.end_of_epoch(LeaderEpoch(0), None).unwrap().map(|found| found.end);
    assert_eq!(end(), Some(Offset(END)));
    produce_one(&partition);
    assert_eq!(end(), Some(Offset(END)));
}

#[test]
fn a_new_leader_keeps_records_that_were_never_copied() {
    let partition = leader(&SimDisk::new(), TIERED);
    elect(&partition, None);
    produce_one(&partition);
    let end = Offset(END);
    let copied = TierPointer { manifest: Uuid::from_u128(1), end, ..TierPointer::empty(Offset(0)) };
    elect(&partition, Some(copied));
    assert_eq!(offset(&partition, OffsetSpec::Latest), 1);
}

#[tokio::test]
async fn records_expire_without_an_object_storage() {
    let settings = [("remote.storage.enable", "true"), ("retention.ms", "1000"), ("segment.bytes", "1000")];
    let partition = leader_with_old_records(&settings);
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::Earliest), END);
}

#[tokio::test]
async fn expired_records_are_deleted_without_a_copy() {
    let (partition, mut writer) = tiered_leader();
    let DesiredState { metadata, config } = partition.lock().desired.clone();
    let config = Arc::new(TopicConfig { retention_ms: Some(1_000), ..TopicConfig::clone(&config) });
    partition.assign(DesiredState { metadata, config });
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::Earliest), 0, "the metadata has the start of the log");
    let plan = next_plan(&partition).unwrap();
    assert_eq!(plan.delete_before, Some(Offset(END)));
    writer.delete_before(Offset(END)).await.unwrap();
    assert!(!writer.pointer.unwrap().has_objects());
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), END);
}

#[test]
fn an_object_is_full_although_batches_do_not_fill_it_exactly() {
    let partition = leader_with_old_records(TIERED);
    let (plan, object_bytes) = {
        let mut state = partition.lock();
        let log = &state.running().unwrap().log;
        let object_bytes = log.size_bytes() / 2 + 1;
        (plan_waiting(log, Offset(0)..Offset(END), object_bytes).unwrap(), object_bytes)
    };
    assert!(planned_bytes(plan).unwrap() >= object_bytes);
}

/// The default of `cleanup.policy` can change for all topics at once.
#[tokio::test]
async fn copied_records_are_kept_if_the_topic_becomes_compacted() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    let DesiredState { metadata, config } = partition.lock().desired.clone();
    let cleanup_policy = CleanupPolicy { delete: false, compact: true };
    let config = Arc::new(TopicConfig { cleanup_policy, ..TopicConfig::clone(&config) });
    partition.assign(DesiredState { metadata, config });
    let plan = next_plan(&partition).unwrap();
    assert!(!plan.tier.is_disabled && !plan.tier.copies);
}

/// The default of `remote.storage.enable` can change for all topics at once.
#[tokio::test]
async fn copied_records_are_deleted_only_with_the_setting_that_allows_it() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    let is_deleted = |remote_log_delete_on_disable| {
        let DesiredState { metadata, config } = partition.lock().desired.clone();
        let config = TopicConfig {
            remote_storage_enable: false,
            remote_log_delete_on_disable,
            ..TopicConfig::clone(&config)
        };
        partition.assign(DesiredState { metadata, config: Arc::new(config) });
        let tier = next_plan(&partition).unwrap().tier;
        assert!(!tier.copies);
        tier.is_disabled
    };
    assert!(!is_deleted(false));
    assert!(is_deleted(true));
}

#[tokio::test]
async fn searches_by_timestamp_have_the_same_results_after_a_copy() {
    let partition = leader(&SimDisk::new(), TIERED);
    let first_ms = i64::try_from(unix_ms()).unwrap() - 60_000;
    for number in 0..END {
        // The timestamps are not in order.
        let timestamp_ms = first_ms + number * 7 % END;
        let batch = BatchBuilder::default().record(timestamp_ms, None, Some(&[7; 100])).build(Offset(0));
        partition.produce(batch.unwrap().into(), Acks::All).unwrap();
    }
    while partition.flush() {}
    while partition.checkpoint() {}
    let search = async || {
        let mut found = Vec::new();
        for timestamp_ms in first_ms..=first_ms + END {
            found.push(partition.find_since(timestamp_ms, Isolation::ReadUncommitted, None).await.unwrap());
        }
        found
    };
    let before = search().await;
    tier_writer(&partition, testkit::simulated_storage()).copy(Offset(0), Offset(END / 2), 0).await.unwrap();
    retain(&partition).await;
    let local_start = offset(&partition, OffsetSpec::EarliestLocal);
    assert!((1..END).contains(&local_start), "{local_start}");
    assert_eq!(search().await, before);
}

#[tokio::test(start_paused = true)]
async fn searches_in_a_slow_object_storage_end() {
    let partition = leader_with_old_records(TIERED);
    let storage = testkit::simulated_storage();
    tier_writer(&partition, storage.clone()).copy(Offset(0), Offset(END), 0).await.unwrap();
    retain(&partition).await;
    storage.set_read_latency(Duration::from_secs(3_600));
    let begun = Instant::now();
    let found = partition.find_copied(1).await;
    assert!(matches!(found, Err(PartitionError::Storage(_))), "{found:?}");
    assert!(begun.elapsed() < Duration::from_secs(30), "clients wait for 30 s");
}

/// Checks that clients can read each offset from 0 on.
async fn check_records(partition: &Arc<Partition>) {
    let mut next = Offset(0);
    let end = Offset(offset(partition, OffsetSpec::Latest));
    while next < end {
        let batches = read(partition, next.0).await.unwrap();
        for batch in Batch::all(&batches) {
            let header = *batch.unwrap().header();
            assert_eq!(header.base_offset, next);
            next = header.next_offset();
        }
    }
}

/// redpanda#26052: the outage lasts longer than `local.retention.ms`.
#[tokio::test]
async fn an_outage_of_the_object_storage_leaves_no_gap() {
    let partition = leader_with_old_records(TIERED);
    let storage = testkit::simulated_storage();
    let mut writer = tier_writer(&partition, storage.clone());
    writer.copy(Offset(0), Offset(END / 2), 0).await.unwrap();
    retain(&partition).await;
    storage.fail_at(storage.requests(), Fault::FromHere);
    assert!(writer.copy(Offset(0), Offset(END), 0).await.is_err());
    retain(&partition).await;
    let local_start = offset(&partition, OffsetSpec::EarliestLocal);
    assert!((1..=END / 2).contains(&local_start), "{local_start}");

    storage.recover();
    let plan = next_plan(&partition).unwrap();
    assert!(plan.is_continued && plan.is_overdue);
    while writer.copy(plan.log.start, plan.limit, plan.now_ms).await.unwrap() {}
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), END);
    check_records(&partition).await;
}

/// KAFKA-19795: a read returns as many batches as fit, but at least one.
#[tokio::test]
async fn reads_of_copied_records_respect_the_size_limit() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), END);
    let batch_bytes = read(&partition, END - 1).await.unwrap().len();
    let reader = Reader {
        isolation: Isolation::ReadUncommitted,
        leader_epoch: None,
        last_fetched_epoch: None,
        from_follower: false,
    };
    for (max_bytes, batches) in [(0, 1), (3 * batch_bytes - 1, 2), (3 * batch_bytes, 3)] {
        let planned = partition.plan_loaded_read(reader, Offset(5), max_bytes).await.unwrap();
        assert_eq!(planned.read().unwrap().size_bytes(), batches * batch_bytes, "limit {max_bytes}");
    }
}

#[tokio::test]
async fn no_record_is_lost_while_settings_and_leaders_change() {
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (partition, mut writer) = tiered_leader();
        for _ in 0..40 {
            match random.u8(..5) {
                0 => {
                    produce_old(&partition);
                    while partition.flush() {}
                }
                1 => elect(&partition, writer.pointer),
                2 => {
                    let DesiredState { metadata, config } = partition.lock().desired.clone();
                    let config = TopicConfig {
                        remote_storage_enable: random.bool(),
                        remote_log_copy_disable: random.bool(),
                        local_retention_ms: random.bool().then_some(1_000),
                        ..TopicConfig::clone(&config)
                    };
                    partition.assign(DesiredState { metadata, config: Arc::new(config) });
                }
                3 => {
                    let plan = next_plan(&partition);
                    if let Some(plan) = plan.filter(|plan| plan.tier.copies) {
                        assert!(plan.is_continued, "seed {seed}");
                        writer.copy(plan.log.start, plan.limit, plan.now_ms).await.unwrap();
                    }
                }
                _ => retain(&partition).await,
            }
            check_records(&partition).await;
        }
    }
}

/// The local log follows the object store a moment later.
#[tokio::test]
async fn searches_do_not_find_deleted_records() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    writer.delete_before(Offset(10)).await.unwrap();
    assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), 10);
    let find = async || partition.find_since(1, Isolation::ReadUncommitted, None).await;
    assert_eq!(find().await, Err(PartitionError::OffsetNotAvailable));
    assert!(partition.lock().has_deleted_records());
    retain(&partition).await;
    assert!(!partition.lock().has_deleted_records());
    assert_eq!(find().await.unwrap().map(|found| found.offset), Some(Offset(10)));
}

/// Otherwise, searches by timestamp would fail until the topic is writable again.
#[tokio::test]
async fn deleted_records_leave_the_disk_of_a_read_only_topic() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(30), 0).await.unwrap();
    writer.delete_before(Offset(10)).await.unwrap();
    let DesiredState { metadata, config } = partition.lock().desired.clone();
    let config = Arc::new(TopicConfig { read_only: true, ..TopicConfig::clone(&config) });
    partition.assign(DesiredState { metadata, config });
    assert!(partition.lock().has_deleted_records());
    retain(&partition).await;
    assert!(!partition.lock().has_deleted_records());
}

#[tokio::test]
async fn a_log_with_copied_records_is_not_compacted() {
    let partition = leader(&SimDisk::new(), &[("cleanup.policy", "compact"), ("segment.bytes", "1000")]);
    for _ in 0..END {
        let batch = BatchBuilder::default().record(0, Some(b"key"), Some(&[7; 100])).build(Offset(0));
        partition.produce(batch.unwrap().into(), Acks::All).unwrap();
    }
    while partition.flush() {}
    while partition.checkpoint() {}
    let size = || partition.lock().running().unwrap().log.size_bytes();
    let before = size();
    let mut writer = tier_writer(&partition, testkit::simulated_storage());
    writer.copy(Offset(0), Offset(10), 0).await.unwrap();
    Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
    assert_eq!(size(), before);
    writer.clear(Offset(0)..Offset(END)).await.unwrap();
    Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
    assert!(size() < before);
}

#[tokio::test]
async fn a_leader_keeps_records_whose_objects_have_disappeared() {
    for lost in ["/manifest-", "/00000000000000000000-"] {
        let storage = testkit::simulated_storage();
        let partition = leader_with_old_records(TIERED);
        let mut writer = tier_writer(&partition, storage.clone());
        writer.copy(Offset(0), Offset(END), 0).await.unwrap();
        // This puts the manifest into the cache.
        writer.copied_bytes().await.unwrap();
        let name = storage.names().into_iter().find(|name| name.contains(lost)).unwrap();
        let content = writer.reader.storage().get(&name).await.unwrap();
        let cleaner = Cleaner::default();
        assert!(storage.lose(&name));
        retain_with(&cleaner, &partition).await;
        assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), 0);
        assert!(cleaner.tiers.problem_of(&partition).unwrap().contains(&name));

        writer.reader.storage().put(&name, content).await.unwrap();
        retain_with(&cleaner, &partition).await;
        assert_eq!(offset(&partition, OffsetSpec::EarliestLocal), END);
        assert_eq!(cleaner.tiers.problem_of(&partition), None);
    }
}

/// The followers have not received the pointer yet.
#[tokio::test]
async fn followers_and_new_replicas_skip_only_records_that_are_in_their_store() {
    let (leader, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    let log_start = Offset(END);
    let records = Bytes::from(read(&leader, 0).await.unwrap());
    let other_store = TierReader::new(SimulatedStorage::new().into(), &Tasks::new(), 0);
    let configs = [("remote.storage.enable".to_owned(), "true".to_owned())].into();
    let deleted = LeaderResponse::Records { high_watermark: log_start, log_start };
    for (response, records) in [(deleted, records), (LeaderResponse::OutOfRange { log_start }, Bytes::new())]
    {
        for (reader, expected) in [(&writer.reader, END), (&other_store, 0)] {
            let replicas = [BrokerId(2), ME];
            let follower = testing::partition(&SimDisk::new(), &configs, &[], &replicas, &replicas);
            follower.services.tier.reader.set(reader.clone()).unwrap();
            let start = || follower.lock().running().unwrap().log.log_start().0;
            let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("it follows") };
            let cleaner = Cleaner::default();
            if response == deleted {
                follower.apply_fetch(&position, &response, &records).unwrap();
            } else {
                assert!(!cleaner.permits_skip(&follower, log_start));
            }
            while follower.flush() {}
            cleaner.run_retention_passes(&follower);
            assert_eq!(start(), 0);
            cleaner.tiers.guard.confirm(&follower, &Ok(()), || ready(writer.pointer)).await;
            if response == deleted {
                cleaner.run_retention_passes(&follower);
            } else if cleaner.permits_skip(&follower, log_start) {
                follower.apply_fetch(&position, &response, &records).unwrap();
            }
            assert_eq!(start(), expected, "{response:?}");
        }
    }
}

#[tokio::test]
async fn the_start_of_a_recovered_log_is_unknown_until_the_store_is_searched() {
    let partition = leader_with_old_records(&[("retention.ms", "1000"), ("segment.bytes", "1000")]);
    partition.delete_records(Some(Offset(10))).unwrap();
    let _writer = tier_writer(&partition, testkit::simulated_storage());
    let mut desired = partition.lock().desired.clone();
    let epoch = LeaderEpoch(0);
    let log_start = Some(Offset(10));
    let recovery = TierRecovery { first_epoch: epoch, end_epoch: epoch, log_start };
    desired.metadata.partition.tier_recovery = Some(Box::new(recovery));
    partition.assign(desired);

    for spec in [OffsetSpec::Earliest, OffsetSpec::Since(1), OffsetSpec::MaxTimestamp] {
        let found = partition.offset(spec, Isolation::ReadUncommitted, None);
        assert_eq!(found.err(), Some(PartitionError::OffsetNotAvailable));
    }
    assert_eq!(read(&partition, 0).await, Err(PartitionError::OffsetNotAvailable));
    assert_eq!(partition.delete_records(Some(Offset(5))), Ok((Offset(5), Offset(0))), "not confirmed");
    retain(&partition).await;
    assert!(next_plan(&partition).is_some());

    Tiers::default().record(&partition, LeaderEpoch(0), |check| check.copied_bytes = Some(0));
    assert_eq!(offset(&partition, OffsetSpec::Earliest), 10);
    retain(&partition).await;
    assert_eq!(offset(&partition, OffsetSpec::Earliest), END);
}

#[tokio::test]
async fn recovered_copies_are_not_read_until_the_store_is_searched_for_trims() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    retain(&partition).await;
    let mut desired = partition.lock().desired.clone();
    let recovery = TierRecovery { first_epoch: LeaderEpoch(0), end_epoch: LeaderEpoch(0), log_start: None };
    desired.metadata.partition.tier_recovery = Some(Box::new(recovery));
    partition.assign(desired);
    assert_eq!(read(&partition, 0).await, Err(PartitionError::OffsetNotAvailable));
    Tiers::default().record(&partition, LeaderEpoch(0), |check| check.copied_bytes = Some(1));
    read(&partition, 0).await.unwrap();
}

#[tokio::test]
async fn consumers_stop_waiting_for_a_search_that_finds_no_manifest() {
    let (partition, mut writer) = tiered_leader();
    writer.copy(Offset(0), Offset(END), 0).await.unwrap();
    retain(&partition).await;
    publish(&partition, TierPointer { end: Offset(1), ..writer.pointer.unwrap() });
    let mut desired = partition.lock().desired.clone();
    let recovery = TierRecovery { first_epoch: LeaderEpoch(0), end_epoch: LeaderEpoch(0), log_start: None };
    desired.metadata.partition.tier_recovery = Some(Box::new(recovery));
    partition.assign(desired);
    assert_eq!(read(&partition, 0).await, Err(PartitionError::OffsetNotAvailable));

    let loss = TierError::Damaged { name: "manifest".to_owned(), reason: "it is empty".to_owned() };
    Tiers::default().record(&partition, LeaderEpoch(0), |check| check.set_error(Some(&loss)));
    let result = read(&partition, 0).await;
    assert!(matches!(result, Err(PartitionError::OffsetOutOfRange { .. })), "{result:?}");
}
