//! Tests that each topic setting has an effect. A table has two values for every setting and a
//! probe that must differ between them. The probe creates its own partition, so only the tested
//! setting can make the difference. Settings with one valid value are not in the table.

use std::{fmt::Write as _, path::Path, sync::Arc};

use bytes::Bytes;
use commit_log::disk::{Disk as _, sim::SimDisk};
use common::{BrokerId, IncarnationId, MetadataVersion, Offset, TierPointer, TopicId, TopicName};
use metadata_core::{Command, Proposal, State};
use object_storage::SimulatedStorage;
use record_batch::{Batch, BatchBuilder, Compression};
use replica::{Acks, Isolation};
use runtime::{StopSignal, Tasks, clock::unix_ms};
use settings::{Configs, topic_config};
use tiered_storage::TierReader;
use uuid::Uuid;

use crate::{
    Cleaner,
    partition::{Partition, PartitionError, state::DesiredState},
    serve::{fetch::Reader, prepare::ClientBatch, schemas::SchemaCheck},
    testing::{ME, SyncNow as _, leader, partition},
    tier::{Tiers, tiers::TierProgress},
};

/// A setting, two of its values, further settings, and the probe.
struct Effect {
    setting: &'static str,
    values: [&'static str; 2],
    others: &'static [(&'static str, &'static str)],
    probe: fn(&Configs) -> String,
}

const fn effect(setting: &'static str, values: [&'static str; 2], probe: fn(&Configs) -> String) -> Effect {
    Effect { setting, values, others: &[], probe }
}

const FOR_EVER: &str = "9223372036854775807";

const EFFECTS: &[Effect] = &[
    Effect { others: COMPACTED, ..effect("cleanup.policy", ["delete", "compact"], after_compaction) },
    Effect {
        others: &[("compression.type", "gzip")],
        ..effect("compression.gzip.level", ["1", "9"], stored_format)
    },
    effect("compression.type", ["producer", "lz4"], stored_format),
    Effect {
        others: &[("compression.type", "zstd")],
        ..effect("compression.zstd.level", ["-50", "19"], stored_format)
    },
    effect("confluent.key.schema.validation", ["false", "true"], schema_checks),
    Effect { others: VALIDATED, ..effect("confluent.key.subject.name.strategy", STRATEGIES, schema_checks) },
    effect("confluent.value.schema.validation", ["false", "true"], schema_checks),
    Effect {
        others: VALIDATED,
        ..effect("confluent.value.subject.name.strategy", STRATEGIES, schema_checks)
    },
    Effect { others: COMPACTED, ..effect("delete.retention.ms", ["0", FOR_EVER], after_compaction) },
    effect("deletion.protection", ["false", "true"], deletes_records),
    effect("deletion.retention.ms", ["0", "60000"], restorable_topics),
    effect("errors.deadletterqueue.group.enable", ["false", "true"], accepts_dead_letters),
    Effect { others: SMALL, ..effect("file.delete.delay.ms", ["0", "60000"], files_after_deletion) },
    Effect { others: INTERVAL, ..effect("flush.messages", ["1", "100"], is_sync_due) },
    Effect { others: INTERVAL, ..effect("flush.ms", ["0", "1000000000"], is_sync_due) },
    effect("flush.policy", ["ack", "os"], waits_for_disk),
    effect("follower.replication.throttled.replicas", ["", "0:1"], transfers_when_throttled),
    effect("leader.replication.throttled.replicas", ["", "0:1"], transfers_when_throttled),
    Effect { others: COPIED, ..effect("local.retention.bytes", ["2000", "-1"], after_local_retention) },
    Effect { others: COPIED, ..effect("local.retention.ms", ["1000", "-1"], after_local_retention) },
    Effect { others: COMPACTED, ..effect("max.compaction.lag.ms", ["100", "1000000"], segments_by_time) },
    effect("max.decompressed.message.bytes", ["800", "2147483639"], accepts_compressed_record),
    effect("max.message.bytes", ["100", "100000"], accepted_batches),
    effect("message.timestamp.after.max.ms", ["0", "86400000"], accepted_batches),
    effect("message.timestamp.before.max.ms", ["1000", FOR_EVER], accepted_batches),
    effect("message.timestamp.type", ["CreateTime", "LogAppendTime"], stored_format),
    Effect { others: COMPACTED, ..effect("min.cleanable.dirty.ratio", ["0.01", "0.99"], after_compaction) },
    Effect { others: COMPACTED, ..effect("min.compaction.lag.ms", ["0", "4000000000000"], after_compaction) },
    effect("min.insync.replicas", ["1", "2"], accepted_with_one_replica),
    effect("read.only", ["false", "true"], accepted_batches),
    effect("record.validation.enable", ["false", "true"], accepts_undecodable_batch),
    Effect { others: COPIED, ..effect("remote.copy.lag.bytes", ["0", "-1"], copies_records) },
    Effect { others: UNLIMITED_LAG, ..effect("remote.copy.lag.ms", ["1000", "-1"], copies_records) },
    Effect { others: EXPIRED, ..effect("remote.log.copy.disable", ["false", "true"], after_retention) },
    effect("remote.log.delete.on.disable", ["false", "true"], can_disable_tier),
    Effect { others: EXPIRED, ..effect("remote.storage.enable", ["false", "true"], after_retention) },
    Effect { others: SMALL, ..effect("retention.bytes", ["2000", "-1"], after_retention) },
    Effect { others: SMALL, ..effect("retention.ms", ["1000", "-1"], after_retention) },
    Effect { others: VALIDATED, ..effect("schema.validation.mode", ["id", "payload"], schema_checks) },
    effect("segment.bytes", ["300", "100000"], segments_by_time),
    effect("segment.index.bytes", ["128", "10485760"], segments_by_time),
    Effect {
        others: &[("segment.ms", "1000")],
        ..effect("segment.jitter.ms", ["0", "999"], segments_by_time)
    },
    effect("segment.ms", ["100", "100000"], segments_by_time),
    effect("unclean.leader.election.enable", ["false", "true"], elected_leader),
];

const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "1000")];
const VALIDATED: &[(&str, &str)] =
    &[("confluent.key.schema.validation", "true"), ("confluent.value.schema.validation", "true")];
const STRATEGIES: [&str; 2] = ["TopicNameStrategy", "RecordNameStrategy"];
const INTERVAL: &[(&str, &str)] = &[("flush.policy", "interval")];
const SMALL: &[(&str, &str)] = &[("segment.bytes", "1000")];
const COPIED: &[(&str, &str)] = &[("remote.storage.enable", "true"), ("segment.bytes", "1000")];
const UNLIMITED_LAG: &[(&str, &str)] =
    &[("remote.storage.enable", "true"), ("remote.copy.lag.bytes", "-1"), ("segment.bytes", "1000")];
const EXPIRED: &[(&str, &str)] =
    &[("remote.storage.enable", "true"), ("retention.ms", "1000"), ("segment.bytes", "1000")];

#[test]
fn every_setting_has_an_effect() {
    let shown: Vec<_> = EFFECTS.iter().map(|effect| effect.setting).collect();
    let open = topic_config::SETTINGS.iter().filter(|setting| !setting.is_fixed());
    assert_eq!(shown, open.map(|setting| setting.name).collect::<Vec<_>>());
    for Effect { setting, values, others, probe } in EFFECTS {
        let settings = |value: &str| -> Configs {
            let context = others.iter().filter(|(name, _)| name != setting);
            context
                .chain([&(*setting, value)])
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect()
        };
        let [one, other] = values.map(|value| {
            let settings = settings(value);
            assert_eq!(topic_config::validate(&settings), Ok(()), "{setting}");
            probe(&settings)
        });
        assert_ne!(one, other, "{setting} has the same effect with {values:?}");
        assert_eq!(one, probe(&settings(values[0])), "{setting}={} has the same effect each time", values[0]);
    }
}

#[test]
fn records_of_a_compacted_topic_can_be_deleted_only_with_both_policies() {
    for (policy, error, start) in
        [("compact", Some(PartitionError::OnlyCompacted), 0), ("compact,delete", None, 1)]
    {
        let partition = leader_with_configs(&[("cleanup.policy".into(), policy.into())].into());
        partition.produce(record(1_000, b"key", Some(b"value")), Acks::All).unwrap();
        sync(&partition);
        assert_eq!(partition.delete_records(None).err(), error);
        assert_eq!(log_start(&partition), Offset(start));
    }
}

/// As in Kafka since KIP-1161. Deletions by clients still work.
#[test]
fn a_topic_without_a_cleanup_policy_keeps_everything() {
    let settings = |policy: &str| -> Configs {
        let settings = [("cleanup.policy", policy), ("retention.ms", "1000"), ("segment.bytes", "1000")];
        settings.map(|(name, value)| (name.into(), value.into())).into()
    };
    assert_eq!(after_compaction(&settings("")), after_compaction(&settings("delete")));
    assert_eq!(after_retention(&settings("")), "0");
    assert_ne!(after_retention(&settings("delete")), "0");
    let partition = leader_with_configs(&settings(""));
    partition.produce(record(1_000, b"key", Some(b"value")), Acks::All).unwrap();
    sync(&partition);
    partition.delete_records(None).unwrap();
    assert_eq!(log_start(&partition), Offset(1));
}

fn leader_with_configs(settings: &Configs) -> Arc<Partition> {
    partition(&SimDisk::new(), settings, &[], &[ME], &[ME])
}

/// Returns what the validator is asked to check. The tests of `schemas` cover its verdicts.
fn schema_checks(settings: &Configs) -> String {
    format!("{:?}", SchemaCheck::required_by(&leader_with_configs(settings)))
}

/// A batch with one record.
fn record(timestamp_ms: i64, key: &[u8], value: Option<&[u8]>) -> Bytes {
    BatchBuilder::default().record(timestamp_ms, Some(key), value).build(Offset(0)).unwrap().into()
}

fn value() -> Vec<u8> {
    (0..200_u32).flat_map(|n| (n * n % 97).to_be_bytes()).collect()
}

fn log_start(partition: &Arc<Partition>) -> Offset {
    partition.lock().running().unwrap().log.log_start()
}

fn sync(partition: &Arc<Partition>) {
    while partition.flush() {}
    while partition.checkpoint() {}
}

/// Reads everything that a consumer can read.
fn read(partition: &Arc<Partition>) -> Bytes {
    let isolation = Isolation::ReadUncommitted;
    let leader_epoch = None;
    let last_fetched_epoch = None;
    let reader = Reader { isolation, leader_epoch, last_fetched_epoch, from_follower: false };
    let planned = partition.plan_read(reader, log_start(partition), 1 << 20).unwrap();
    planned.read().unwrap().pieces.concat().into()
}

fn stored_format(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    partition.produce(record(1_000, b"key", Some(&value())), Acks::All).unwrap();
    sync(&partition);
    let bytes = read(&partition);
    let (batch, _) = Batch::split_first(&bytes).unwrap();
    let attributes = batch.header().attributes;
    let records = batch.payload(1 << 20).unwrap().records().count();
    format!(
        "{:?} {:?} {} bytes, {records}",
        attributes.compression(),
        attributes.timestamp_type(),
        bytes.len()
    )
}

fn accepted_batches(settings: &Configs) -> String {
    let now = i64::try_from(unix_ms()).unwrap();
    let mut results = String::new();
    let partition = leader_with_configs(settings);
    for timestamp_ms in [1_000, now, now + 60_000] {
        let result = partition.produce(record(timestamp_ms, b"key", Some(&value())), Acks::All);
        write!(results, "{} ", result.is_ok()).unwrap();
    }
    results
}

fn accepts_compressed_record(settings: &Configs) -> String {
    let batch = BatchBuilder::new(Compression::Gzip).record(1_000, None, Some(&value())).build(Offset(0));
    leader_with_configs(settings).produce(batch.unwrap().into(), Acks::All).is_ok().to_string()
}

fn accepts_undecodable_batch(settings: &Configs) -> String {
    let mut bytes = record(1_000, b"not gzip", None).to_vec();
    bytes[22] |= 1;
    // This updates the CRC.
    let bytes = Batch::split_first(&bytes).unwrap().0.with_max_timestamp(1_000);
    leader_with_configs(settings).produce(bytes.into(), Acks::All).is_ok().to_string()
}

/// Returns whether share groups can write dead letters to the topic.
fn accepts_dead_letters(settings: &Configs) -> String {
    topic_config::TopicConfig::new(settings).accepts_dead_letters.to_string()
}

/// Returns whether `acks=all` works while one of two replicas is in sync.
fn accepted_with_one_replica(settings: &Configs) -> String {
    let partition = partition(&SimDisk::new(), settings, &[], &[ME, BrokerId(2)], &[ME]);
    partition.produce(record(1_000, b"key", Some(b"value")), Acks::All).is_ok().to_string()
}

/// Returns the number of segments after records with increasing timestamps.
fn segments_by_time(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    for n in 0..40 {
        partition.produce(record(n * 60, b"key", Some(b"value")), Acks::All).unwrap();
    }
    let segments = partition.lock().running().unwrap().log.segment_count();
    segments.to_string()
}

/// Returns the remaining records, some of them tombstones, after two rounds of compaction with few
/// records between them.
fn after_compaction(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    let produce = |key: &[u8], value: Option<&[u8]>| {
        partition.produce(record(1_000, key, value), Acks::All).unwrap();
    };
    produce(b"gone", None);
    (0..40).for_each(|_| produce(b"key", Some(&[7; 100])));
    sync(&partition);
    Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
    (0..20).for_each(|n: u8| produce(&[n], Some(&[7; 100])));
    (0..12).for_each(|_| produce(b"key", Some(&[7; 100])));
    sync(&partition);
    Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
    let bytes = read(&partition);
    let mut keys = String::new();
    for batch in Batch::all(&bytes) {
        for record in batch.unwrap().payload(1 << 20).unwrap().records() {
            let record = record.unwrap();
            write!(keys, "{}:{} ", record.offset, record.value.is_some()).unwrap();
        }
    }
    keys
}

/// Returns the start of the log after retention.
fn after_retention(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    let reader = TierReader::new(SimulatedStorage::new().into(), &Tasks::new(), 0);
    partition.services.tier.reader.set(reader).unwrap();
    let a_minute_ago = i64::try_from(unix_ms()).unwrap() - 60_000;
    for _ in 0..40 {
        partition.produce(record(a_minute_ago, b"key", Some(&[7; 100])), Acks::All).unwrap();
    }
    sync(&partition);
    while Cleaner::default().apply_retention(&partition) {}
    log_start(&partition).to_string()
}

/// Returns the start of the local log after retention, when all records are in object storage.
fn after_local_retention(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    let a_minute_ago = i64::try_from(unix_ms()).unwrap() - 60_000;
    for _ in 0..40 {
        partition.produce(record(a_minute_ago, b"key", Some(&[7; 100])), Acks::All).unwrap();
    }
    sync(&partition);
    let DesiredState { mut metadata, config } = partition.lock().desired.clone();
    let manifest = Uuid::from_u128(1);
    let end = Offset(40);
    let pointer = TierPointer { manifest, end, ..TierPointer::empty(Offset(0)) };
    metadata.partition.tier = Some(Box::new(pointer));
    partition.assign(DesiredState { metadata, config });
    let cleaner = Cleaner::default();
    cleaner.tiers.guard.record(&partition, pointer, Some(end), Ok(()));
    while cleaner.apply_retention(&partition) {}
    log_start(&partition).to_string()
}

/// Returns whether a few records that are a minute old are copied to object storage.
fn copies_records(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    let a_minute_ago = i64::try_from(unix_ms()).unwrap() - 60_000;
    for _ in 0..40 {
        partition.produce(record(a_minute_ago, b"key", Some(&[7; 100])), Acks::All).unwrap();
    }
    sync(&partition);
    partition.load_write_times();
    let plan = Tiers::default().plan(&partition, &TierProgress::default()).unwrap();
    plan.needs_copy().unwrap().to_string()
}

/// Returns whether tiered storage can be disabled with these settings.
fn can_disable_tier(settings: &Configs) -> String {
    let enabled = [("remote.storage.enable".to_owned(), "true".to_owned())].into();
    topic_config::validate_change(&enabled, settings).is_ok().to_string()
}

/// Returns the number of files after all records were deleted.
fn files_after_deletion(settings: &Configs) -> String {
    let disk = SimDisk::new();
    let partition = partition(&disk, settings, &[], &[ME], &[ME]);
    for _ in 0..40 {
        partition.produce(record(1_000, b"key", Some(&[7; 100])), Acks::All).unwrap();
    }
    sync(&partition);
    partition.delete_records(None).unwrap();
    partition.run_periodic(0);
    disk.list(Path::new("orders-0")).unwrap().len().to_string()
}

fn deletes_records(settings: &Configs) -> String {
    leader_with_configs(settings).delete_records(None).is_ok().to_string()
}

/// Returns the number of topics that can be restored after the topic was deleted.
fn restorable_topics(settings: &Configs) -> String {
    let mut state = State::new(common::ClusterId("test".into()));
    let topic_name = TopicName::new("orders").unwrap();
    let commands = [
        register(1),
        Command::CreateTopic {
            topic_name: topic_name.clone(),
            topic_id: TopicId(Uuid::from_u128(1)),
            num_partitions: 1,
            replication_factor: 1,
            configs: settings.clone(),
            assignments: None,
            placement_seed: 0,
            internal: false,
        },
        Command::DeleteTopic { topic_name, topic_id: None, time_ms: Some(1) },
    ];
    for (index, command) in (1..).zip(commands) {
        let proposal = Proposal {
            time_ms: 0,
            author: "test".into(),
            principal: None,
            sender: None,
            request_id: None,
            command,
        };
        state.apply(MetadataVersion(index), &proposal).result.unwrap();
    }
    state.deleted_topics().len().to_string()
}

fn register(id: i32) -> Command {
    Command::RegisterBroker {
        broker_id: BrokerId(id),
        incarnation_id: IncarnationId(Uuid::from_u128(7)),
        host: "localhost".into(),
        port: 1,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        public_key: None,
        directory_id: None,
        directory_stamps: Vec::new(),
        previous_is_gone: true,
    }
}

/// Returns whether a sync is due after a few records.
fn is_sync_due(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    for _ in 0..3 {
        partition.produce(record(1_000, b"key", Some(b"value")), Acks::Leader).unwrap();
    }
    partition.lock().flush_queued.to_string()
}

/// Returns whether a producer with `acks=1` waits for a sync.
fn waits_for_disk(settings: &Configs) -> String {
    let partition = leader_with_configs(settings);
    let produced = partition.produce(record(1_000, b"key", Some(b"value")), Acks::Leader);
    partition.write();
    produced.unwrap().ack.unwrap().try_recv().is_err().to_string()
}

/// Returns how many messages a replica outside of the ISR receives if both limits are low.
fn transfers_when_throttled(settings: &Configs) -> String {
    let started = ["follower.replication.throttled.rate=1", "leader.replication.throttled.rate=1"];
    crate::replication::tests::transfers_while_catching_up(settings, &started).to_string()
}

/// Returns the leader that the controllers elect after the only in-sync replica went offline.
fn elected_leader(settings: &Configs) -> String {
    let mut state = State::new(common::ClusterId("test".into()));
    let mut index = 0;
    let mut apply = |command: Command| {
        index += 1;
        let proposal = Proposal {
            time_ms: 0,
            author: "test".into(),
            principal: None,
            sender: None,
            request_id: None,
            command,
        };
        state.apply(MetadataVersion(index), &proposal).result.unwrap();
        state.clone()
    };
    for id in [1, 2] {
        apply(register(id));
    }
    let mut configs = settings.clone();
    configs.insert("min.insync.replicas".into(), "1".into());
    let mut state = apply(Command::CreateTopic {
        topic_name: TopicName::new("orders").unwrap(),
        topic_id: TopicId(Uuid::from_u128(1)),
        num_partitions: 1,
        replication_factor: 2,
        configs,
        assignments: Some(vec![vec![BrokerId(1), BrokerId(2)]]),
        placement_seed: 0,
        internal: false,
    });
    for id in [2, 1] {
        let epoch = state.broker(BrokerId(id)).unwrap().broker_epoch;
        apply(Command::FenceBrokers { brokers: vec![(BrokerId(id), epoch)] });
    }
    let broker_epoch = state.broker(BrokerId(2)).unwrap().broker_epoch;
    state = apply(Command::UnfenceBroker { broker_id: BrokerId(2), broker_epoch });
    format!("{:?}", state.topic("orders").unwrap().partitions[0].leader)
}

#[test]
fn converted_batches_are_validated() {
    let partition = leader(&SimDisk::new(), &[("compression.type", "gzip"), ("max.message.bytes", "500")]);
    // The batch fits as it was sent, but not as it would be stored.
    let noise: Vec<u8> =
        (0..600_u32).map(|n| u8::try_from(n.wrapping_mul(2_654_435_761) >> 24).unwrap()).collect();
    let mut sent = BatchBuilder::new(Compression::Zstd);
    sent.record(1_000, Some(b"key"), Some(&noise));
    let sent: Bytes = sent.build(Offset(0)).unwrap().into();
    assert!(
        ClientBatch::new(&partition, &sent).prepare_if_quick().unwrap().is_none(),
        "the batch is converted on another thread"
    );
    assert!(partition.produce(sent, Acks::All).is_err());
    let mut altered = record(1_000, b"key", Some(b"value")).to_vec();
    *altered.last_mut().unwrap() ^= 1;
    let error = partition.produce(altered.into(), Acks::All).unwrap_err();
    assert!(error.to_string().contains("CRC"), "{error}");
    let fits = record(1_000, b"key", Some(b"value"));
    assert_eq!(partition.produce(fits, Acks::All).unwrap().appended.base_offset, Offset(0));
}
