//! Tests of transactions in one partition: guards, epochs, markers, lost markers, and the view of
//! `read_committed` consumers on all replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use proptest::prelude::*;
use record_batch::{
    AbortedFilter, Batch, BatchBuilder, Compression, ProducerId, ProducerStamp, TransactionResult,
};

use super::{
    repair::{damage_batch, fill_missing},
    support::{Model, check, check_recovered, open, options, read_all},
};
use crate::{
    CompactionOptions, Log, LogError, Origin, ProducerError, RejectedBatch, TransactionGuard,
    TransactionMarker,
    TransactionVersion::{self, V1, V2},
    disk::sim::{Fault, SimDisk},
};

const EPOCH: LeaderEpoch = LeaderEpoch(0);

fn stamp(id: i64, epoch: i16, base_sequence: i32) -> ProducerStamp {
    ProducerStamp { id: ProducerId(id), epoch, base_sequence }
}

fn records(producer: ProducerStamp, value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None).producer(producer).transactional();
    let key = producer.base_sequence.to_be_bytes();
    builder.record(1_000, Some(&key), Some(&vec![7; value_bytes]));
    builder.build(Offset(0)).unwrap().into()
}

fn marker(
    id: i64,
    producer_epoch: i16,
    result: TransactionResult,
    version: TransactionVersion,
) -> TransactionMarker {
    TransactionMarker { producer: ProducerId(id), producer_epoch, result, coordinator_epoch: 4, version }
}

fn new_log() -> Log {
    open(&SimDisk::new(), options()).unwrap().0
}

/// Appends one record as a client. Returns its offset.
fn send(
    log: &mut Log,
    producer: ProducerStamp,
    guard: Option<&TransactionGuard>,
) -> Result<Offset, ProducerError> {
    let appended = log.append_guarded(&records(producer, 10), EPOCH, Origin::Client, guard, 1_000).unwrap();
    match appended {
        Ok(appended) => Ok(appended.base_offset),
        Err(RejectedBatch::Producer(error)) => Err(error),
        Err(error) => panic!("{error}"),
    }
}

/// Begins a transaction, which the coordinator confirms.
fn begin(log: &mut Log, producer: ProducerStamp, version: TransactionVersion) -> Offset {
    let guard = log.transaction_guard(producer, version);
    send(log, producer, Some(&guard)).unwrap()
}

fn end(log: &mut Log, marker: &TransactionMarker) -> Result<Option<Offset>, ProducerError> {
    match log.append_marker(marker, EPOCH, 1_000).unwrap() {
        Ok(appended) => Ok(appended.map(|appended| appended.base_offset)),
        Err(RejectedBatch::Producer(error)) => Err(error),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn a_transaction_begins_only_with_a_valid_guard() {
    for version in [V1, V2] {
        let mut log = new_log();
        let unverified = Err(ProducerError::Unverified { id: ProducerId(1) });
        assert_eq!(send(&mut log, stamp(1, 0, 0), None), unverified);
        let guard = log.transaction_guard(stamp(1, 0, 0), version);
        assert_eq!(send(&mut log, stamp(1, 0, 0), None), unverified);
        // The transaction ends before the response from the coordinator arrives.
        let next_epoch = i16::from(version == V2);
        end(&mut log, &marker(1, next_epoch, TransactionResult::Abort, version)).unwrap();
        assert!(send(&mut log, stamp(1, 0, 0), Some(&guard)).is_err(), "the guard is outdated");
        let guard = log.transaction_guard(stamp(1, next_epoch, 0), version);
        log.clear_transaction_guards();
        assert_eq!(send(&mut log, stamp(1, next_epoch, 0), Some(&guard)), unverified, "another leader");
        begin(&mut log, stamp(1, next_epoch, 0), version);
        assert!(send(&mut log, stamp(1, next_epoch, 1), None).is_ok(), "the transaction is open");
        end(&mut log, &marker(1, 2 * next_epoch, TransactionResult::Commit, version)).unwrap();
        let next = stamp(1, 2 * next_epoch, if version == V1 { 2 } else { 0 });
        assert_eq!(send(&mut log, next, None), unverified, "each transaction needs a guard");
    }
}

#[test]
fn a_log_that_starts_inside_a_transaction_hides_its_records_and_knows_its_retries() {
    for version in [V1, V2] {
        let mut leader = new_log();
        begin(&mut leader, stamp(1, 0, 0), version);
        begin(&mut leader, stamp(2, 0, 0), version);
        let start = send(&mut leader, stamp(1, 0, 1), None).unwrap();
        let mut log = new_log();
        log.reset_with_producers(start, &leader.producer_snapshot(start)).unwrap();
        log.append_replicated(&read_all(&leader, start, usize::MAX).unwrap().into()).unwrap();
        assert_eq!(log.last_stable(log.log_end()), start);
        assert_eq!(send(&mut log, stamp(1, 0, 0), None), Ok(Offset(0)));
        let guard = log.transaction_guard(stamp(2, 0, 0), version);
        assert_eq!(send(&mut log, stamp(2, 0, 0), Some(&guard)), Ok(Offset(1)));
        let next = begin(&mut log, stamp(2, 0, 1), version);
        for id in [1, 2] {
            end(&mut log, &marker(id, i16::from(version == V2), TransactionResult::Abort, version)).unwrap();
        }
        let aborted = log.aborted_transactions(&(start..log.log_end()));
        assert_eq!(aborted.iter().map(|it| it.first).collect::<Vec<_>>(), [start, next]);
    }
}

/// The responses from the coordinator can arrive in any order.
#[test]
fn the_lowest_sequence_number_is_appended_first() {
    let mut log = new_log();
    let [first, second] = [40, 41].map(|sequence| stamp(1, 0, sequence));
    let guards = [first, second].map(|producer| log.transaction_guard(producer, V1));
    let refused = ProducerError::EarlierBatchRefused { id: ProducerId(1), sequence: 41, expected: 40 };
    assert_eq!(send(&mut log, second, Some(&guards[1])), Err(refused));
    assert!(send(&mut log, first, Some(&guards[0])).is_ok());
    assert!(send(&mut log, second, Some(&guards[1])).is_ok());
    let missing = ProducerError::OutOfOrder { id: ProducerId(2), sequence: 7, last: -1 };
    let guard = log.transaction_guard(stamp(2, 0, 7), V2);
    assert_eq!(send(&mut log, stamp(2, 0, 7), Some(&guard)), Err(missing), "version 2 begins at 0");
}

/// A new replica copies a log whose first record is the marker of a deleted transaction.
#[test]
fn a_producer_continues_after_its_batches_were_deleted() {
    let mut log = new_log();
    end(&mut log, &marker(1, 0, TransactionResult::Commit, V1)).unwrap();
    begin(&mut log, stamp(1, 0, 40), V1);
    assert!(send(&mut log, stamp(1, 0, 41), None).is_ok());
    assert!(matches!(send(&mut log, stamp(1, 0, 43), None), Err(ProducerError::OutOfOrder { .. })));
    // With version 2, the marker has the epoch of the next transaction, which begins at 0.
    end(&mut log, &marker(2, 1, TransactionResult::Commit, V2)).unwrap();
    let guard = log.transaction_guard(stamp(2, 1, 7), V2);
    let missing = ProducerError::OutOfOrder { id: ProducerId(2), sequence: 7, last: -1 };
    assert_eq!(send(&mut log, stamp(2, 1, 7), Some(&guard)), Err(missing));
}

#[test]
fn batches_after_a_refused_one_can_be_retried() {
    let mut log = new_log();
    begin(&mut log, stamp(1, 0, 0), V1);
    log.note_refused(stamp(1, 0, 1));
    for sequence in 2..5 {
        let refused = ProducerError::EarlierBatchRefused { id: ProducerId(1), sequence, expected: 1 };
        assert_eq!(send(&mut log, stamp(1, 0, sequence), None), Err(refused));
    }
    for sequence in 1..5 {
        assert!(send(&mut log, stamp(1, 0, sequence), None).is_ok());
    }
    assert!(matches!(send(&mut log, stamp(1, 0, 9), None), Err(ProducerError::OutOfOrder { .. })));
}

/// The first batch of a transaction was refused, because the marker of the last one was missing.
#[test]
fn a_marker_does_not_let_later_batches_overtake_a_refused_one() {
    let mut log = new_log();
    begin(&mut log, stamp(1, 0, 0), V2);
    log.note_refused(stamp(1, 1, 0));
    end(&mut log, &marker(1, 1, TransactionResult::Commit, V2)).unwrap();
    let refused = ProducerError::EarlierBatchRefused { id: ProducerId(1), sequence: 1, expected: 0 };
    assert_eq!(send(&mut log, stamp(1, 1, 1), None), Err(refused));
    begin(&mut log, stamp(1, 1, 0), V2);
    assert!(send(&mut log, stamp(1, 1, 1), None).is_ok());
}

#[test]
fn a_new_epoch_waits_for_the_marker_of_the_last_transaction() {
    let mut log = new_log();
    begin(&mut log, stamp(1, 0, 0), V2);
    let guard = log.transaction_guard(stamp(1, 1, 0), V2);
    let ending = ProducerError::TransactionEnding { id: ProducerId(1), epoch: 1, open: 0 };
    assert_eq!(send(&mut log, stamp(1, 1, 0), Some(&guard)), Err(ending));
    end(&mut log, &marker(1, 1, TransactionResult::Commit, V2)).unwrap();
    begin(&mut log, stamp(1, 1, 0), V2);
    let fenced = ProducerError::Fenced { id: ProducerId(1), epoch: 0, current: 1 };
    assert_eq!(send(&mut log, stamp(1, 0, 1), None), Err(fenced));
    for origin in [Origin::Coordinator, Origin::Internal] {
        let old = log.append(&[records(stamp(1, 0, 0), 10)], EPOCH, origin, 0).unwrap().remove(0);
        assert_eq!(old, Err(RejectedBatch::Producer(fenced)), "{origin:?}");
    }
}

#[test]
fn repeated_and_late_markers_do_not_end_the_next_transaction() {
    let mut log = new_log();
    begin(&mut log, stamp(1, 0, 0), V2);
    let abort = marker(1, 1, TransactionResult::Abort, V2);
    assert_eq!(end(&mut log, &abort), Ok(Some(Offset(1))));
    assert_eq!(end(&mut log, &abort), Ok(None), "the marker is already written");
    begin(&mut log, stamp(1, 1, 0), V2);
    assert_eq!(end(&mut log, &abort), Err(ProducerError::LateMarker { id: ProducerId(1), epoch: 1 }));
    assert!(log.is_in_transaction(ProducerId(1)));
    let replaced = TransactionMarker { coordinator_epoch: 3, producer_epoch: 2, ..abort };
    assert_eq!(end(&mut log, &replaced), Err(ProducerError::CoordinatorFenced { epoch: 3, current: 4 }));
    // A marker without records fences the old epoch, but is not an aborted transaction.
    end(&mut log, &marker(2, 5, TransactionResult::Abort, V2)).unwrap();
    assert!(matches!(send(&mut log, stamp(2, 4, 0), None), Err(ProducerError::Fenced { .. })));
    assert_eq!(log.aborted_transactions(&(Offset(0)..log.log_end())).len(), 1);
}

/// The partition belongs to a transaction, but has none of its records yet.
#[test]
fn a_batch_with_a_forged_epoch_does_not_block_the_marker() {
    for version in [V1, V2] {
        let mut log = new_log();
        let mut builder = BatchBuilder::new(Compression::None).producer(stamp(1, 9, 0));
        let forged: Bytes = builder.record(1_000, Some(b"key"), None).build(Offset(0)).unwrap().into();
        assert!(log.append(&[forged], EPOCH, Origin::Client, 1_000).unwrap()[0].is_ok());
        let commit = marker(1, 1, TransactionResult::Commit, version);
        assert_eq!(end(&mut log, &commit), Ok(None));
        assert_eq!(log.producers()[0].epoch, 9, "the epoch never decreases");
        // The marker must not end a transaction of a later epoch.
        begin(&mut log, stamp(1, 10, 0), version);
        let fenced = ProducerError::Fenced { id: ProducerId(1), epoch: 1, current: 10 };
        assert_eq!(end(&mut log, &commit), Err(fenced));
    }
}

/// The leader can forget a producer earlier than its followers (KAFKA-9144).
#[test]
fn followers_accept_a_marker_with_a_lower_coordinator_epoch() {
    let mut leader = new_log();
    let mut follower = new_log();
    let replicate = |leader: &Log, follower: &mut Log| {
        let read = leader.plan_read(follower.log_end(), leader.log_end(), 1 << 20).unwrap().read().unwrap();
        follower.append_replicated(&read.pieces.concat().into()).unwrap();
    };
    begin(&mut leader, stamp(1, 0, 0), V2);
    let abort = marker(1, 1, TransactionResult::Abort, V2);
    end(&mut leader, &abort).unwrap();
    replicate(&leader, &mut follower);
    for now_ms in [0, 2_000] {
        leader.expire_producers(now_ms, 1_000);
    }
    let lower = TransactionMarker { coordinator_epoch: 3, producer_epoch: 2, ..abort };
    assert_eq!(end(&mut leader, &lower), Ok(Some(Offset(2))));
    replicate(&leader, &mut follower);
    assert_eq!(follower.log_end(), Offset(3));
    assert_eq!(follower.producers()[0].coordinator_epoch, 3);
}

#[test]
fn batches_of_coordinators_all_begin_at_sequence_zero() {
    let mut log = new_log();
    let producer = stamp(1, 2, 0);
    let guard = log.transaction_guard(producer, V1);
    for sent in 0..3 {
        let guard = (sent == 0).then_some(&guard);
        assert_eq!(log.check_transaction(producer, guard), Ok(()));
        let appended =
            log.append_guarded(&records(producer, 10), EPOCH, Origin::Coordinator, guard, 0).unwrap();
        assert_eq!(appended.unwrap().base_offset, Offset(sent));
    }
    assert!(matches!(log.check_transaction(stamp(1, 1, 0), None), Err(ProducerError::Fenced { .. })));
}

/// Returns the values of the records that a `read_committed` consumer receives: producer, epoch and
/// sequence number.
fn committed(log: &Log, high_watermark: Offset, max_bytes: usize) -> Vec<(i64, i16, i32)> {
    let mut next = log.log_start();
    let limit = log.last_stable(high_watermark);
    let mut found = Vec::new();
    while next < limit {
        let plan = log.plan_read(next, limit, max_bytes).unwrap();
        let aborted = log.aborted_in_plan(&(next..plan.end_max()));
        let read = plan.read().unwrap();
        let aborted = aborted.overlapping(&(next..read.next));
        let mut filter = AbortedFilter::new(aborted.iter().map(|it| (it.producer, it.first)));
        let bytes = read.pieces.concat();
        for batch in Batch::all(&bytes) {
            let batch = batch.unwrap();
            if !filter.hides(&batch, 1 << 20).unwrap() && batch.header().record_count > 0 {
                let producer = batch.header().producer().unwrap();
                found.push((producer.id.0, producer.epoch, producer.base_sequence));
            }
        }
        assert!(read.next > next);
        next = read.next;
    }
    found
}

/// If the abort marker is lost, the next commit of the producer would make the aborted records
/// readable.
#[test]
fn a_lost_marker_does_not_expose_aborted_records() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    let (mut log, _) = open(&disk, options()).unwrap();
    let write =
        |log: &mut Log, model: &mut Model, id: i64, sequence: i32, marker: Option<TransactionResult>| {
            let before = log.log_end();
            match marker {
                Some(result) => assert!(end(log, &self::marker(id, 0, result, V1)).unwrap().is_some()),
                None => {
                    let guard = log.transaction_guard(stamp(id, 0, sequence), V1);
                    let batch = records(stamp(id, 0, sequence), 900);
                    let sent = log.append_guarded(&batch, EPOCH, Origin::Client, Some(&guard), 0).unwrap();
                    assert!(sent.is_ok());
                }
            }
            let stored = log.plan_read(before, log.log_end(), 1).unwrap().read().unwrap().pieces.concat();
            model.append(&stored.into(), EPOCH);
            let job = log.start_flush().unwrap().unwrap();
            log.complete_flush(job.run()).unwrap();
        };
    write(&mut log, &mut model, 1, 0, None);
    log.flush().unwrap();
    write(&mut log, &mut model, 1, 0, Some(TransactionResult::Abort));
    // Fill the segment. Its frames show that the marker was durable.
    for sequence in 0..5 {
        write(&mut log, &mut model, 2, sequence, None);
    }
    damage_batch(&disk, &log, &(Offset(1)..Offset(2)));
    drop(log);
    let (mut log, recovered) = open(&disk, options()).unwrap();
    assert!(!recovered.damage.is_empty() && log.awaits_restore());
    let next = stamp(1, 0, 1);
    let guard = log.transaction_guard(next, V1);
    let batch = records(next, 10);
    model.append(&batch, EPOCH);
    assert!(log.append_guarded(&batch, EPOCH, Origin::Client, Some(&guard), 0).unwrap().is_ok());
    let end_offset = log.log_end();
    end(&mut log, &marker(1, 0, TransactionResult::Commit, V1)).unwrap();
    let stored = log.plan_read(end_offset, log.log_end(), 1).unwrap().read().unwrap().pieces.concat();
    model.append(&stored.into(), EPOCH);
    assert_eq!(log.last_stable(log.log_end()), Offset(0), "readers wait for the lost marker");
    let mut accepted = open(&disk.fork(), options()).unwrap().0;
    accepted.accept_loss();
    assert!(!accepted.awaits_restore());
    fill_missing(&mut log, &model).unwrap();
    check(&log, &model);
    assert!(!log.awaits_restore());
    assert_eq!(log.last_stable(log.log_end()), Offset(2), "producer 2 is still in its transaction");
    end(&mut log, &marker(2, 0, TransactionResult::Commit, V1)).unwrap();
    let mut expected: Vec<_> = (0..5).map(|sequence| (2, 0, sequence)).collect();
    expected.push((1, 0, 1));
    assert_eq!(committed(&log, log.log_end(), 1), expected);
}

/// A stored state can be older than a compaction. Without the record of its marker, an aborted
/// transaction would hide all later records of the producer.
#[test]
fn an_aborted_transaction_is_forgotten_with_the_record_of_its_marker() {
    let mut log = new_log();
    begin(&mut log, stamp(1, 0, 0), V2);
    end(&mut log, &marker(1, 1, TransactionResult::Abort, V2)).unwrap();
    let stored = log.derived.clone();
    let all = Offset(0)..Offset(i64::MAX);
    assert_eq!(stored.transactions.aborted(&all).len(), 1);
    let settings =
        CompactionOptions { min_dirty_ratio: 0.0, delete_retention_ms: 0, ..CompactionOptions::default() };
    // The passes remove the records, mark the marker as obsolete, and remove its record.
    for pass in 0..3_u8 {
        for number in 0..5_u8 {
            let mut builder = BatchBuilder::new(Compression::None);
            builder.record(1_000, Some(&[pass, number]), Some(&[7; 900]));
            let batch: Bytes = builder.build(Offset(0)).unwrap().into();
            assert!(log.append(&[batch], EPOCH, Origin::Client, 1_000).unwrap()[0].is_ok());
        }
        log.flush().unwrap();
        let end = log.log_end();
        let mut job = log.plan_compaction(&settings, 1_000, end).unwrap().unwrap();
        while let Some(step) = job.next_step() {
            assert!(log.install_compacted(step.unwrap()).unwrap());
        }
    }
    let end = log.log_end();
    let first = log.plan_read(Offset(0), end, 1).unwrap().read().unwrap().pieces.concat();
    let first = *Batch::split_first(&first).unwrap().0.header();
    assert!(first.attributes.is_control() && first.record_count == 0, "the epoch remains");
    let derived = log.derived_since(end, stored, end).unwrap();
    assert_eq!(derived.transactions.aborted(&all), []);
}

/// A tombstone and its marker disappear only after several compactions. If they counted as clean
/// until then, each compaction would wait for a larger log than the one before.
#[test]
fn a_log_whose_keys_come_and_go_stays_small_also_across_restarts() {
    const TRANSACTIONS_PER_DAY: i16 = 30;
    let disk = SimDisk::new();
    let settings = CompactionOptions::default();
    let mut sizes = Vec::new();
    for day in 0..100 {
        let mut log = open(&disk, options()).unwrap().0;
        for epoch in (day * TRANSACTIONS_PER_DAY..).take(TRANSACTIONS_PER_DAY as usize) {
            let producer = stamp(1, epoch, 0);
            let mut builder = BatchBuilder::new(Compression::None).producer(producer).transactional();
            builder.record(1_000, Some(&epoch.to_be_bytes()), None);
            let batch: Bytes = builder.build(Offset(0)).unwrap().into();
            let guard = log.transaction_guard(producer, V2);
            log.append_guarded(&batch, EPOCH, Origin::Client, Some(&guard), 1_000).unwrap().unwrap();
            end(&mut log, &marker(1, epoch + 1, TransactionResult::Commit, V2)).unwrap();
        }
        log.flush().unwrap();
        let now_ms = i64::from(day) * settings.delete_retention_ms;
        if let Some(mut job) = log.plan_compaction(&settings, now_ms, log.log_end()).unwrap() {
            while let Some(step) = job.next_step() {
                assert!(log.install_compacted(step.unwrap()).unwrap());
            }
        }
        sizes.push(log.size_bytes());
    }
    assert!(sizes.iter().all(|size| *size <= 5 * sizes[0]), "{sizes:?}");
}

/// Simulates a power failure at each system call while a transaction is written and aborted.
#[test]
fn an_acknowledged_marker_survives_a_power_cut() {
    for call in 0.. {
        let disk = SimDisk::new();
        let (mut log, _) = open(&disk, options()).unwrap();
        let mut model = Model::default();
        model.append(&records(stamp(1, 0, 0), 3_000), EPOCH);
        model.append(&marker_batch(), EPOCH);
        disk.fail_after(call, Fault::PowerCut);
        let mut durable = Offset(0);
        let write = |log: &mut Log, durable: &mut Offset| -> Result<(), LogError> {
            let producer = stamp(1, 0, 0);
            let guard = log.transaction_guard(producer, V2);
            let _ = log.append_guarded(&records(producer, 3_000), EPOCH, Origin::Client, Some(&guard), 0)?;
            *durable = log.flush()?.offset();
            let _ = log.append_marker(&marker(1, 1, TransactionResult::Abort, V2), EPOCH, 1_000)?;
            *durable = log.flush()?.offset();
            Ok(())
        };
        let completed = write(&mut log, &mut durable).is_ok();
        drop(log);
        disk.reboot(call);
        let (log, recovered) = open(&disk, options()).unwrap();
        check_recovered(&log, &recovered, &mut model, durable);
        let high_watermark = log.log_end();
        let is_aborted = high_watermark == Offset(2);
        assert_eq!(log.last_stable(high_watermark), if is_aborted { Offset(2) } else { Offset(0) });
        assert_eq!(committed(&log, high_watermark, 1 << 20), [], "call {call}");
        if completed {
            assert!(is_aborted && call > 8, "{call} calls");
            break;
        }
    }
}

fn marker_batch() -> Bytes {
    let control = record_batch::ControlRecord { result: TransactionResult::Abort, coordinator_epoch: 4 };
    BatchBuilder::end_transaction(stamp(1, 1, -1), control, 1_000).build(Offset(0)).unwrap().into()
}

#[derive(Debug, Clone)]
enum Action {
    Send {
        producer: i64,
    },
    End {
        producer: i64,
        result: TransactionResult,
    },
    /// A batch or a marker of an earlier epoch.
    SendLate {
        producer: i64,
        epochs_back: i16,
    },
    RepeatMarker {
        producer: i64,
    },
    /// The follower fetches at most this number of bytes.
    Fetch {
        max_bytes: usize,
    },
    RestartFollower,
    CompactFollower,
}

fn action() -> impl Strategy<Value = Action> {
    let producer = || 0..4_i64;
    let result = prop_oneof![Just(TransactionResult::Abort), Just(TransactionResult::Commit)];
    prop_oneof![
        8 => producer().prop_map(|producer| Action::Send { producer }),
        4 => (producer(), result).prop_map(|(producer, result)| Action::End { producer, result }),
        1 => (producer(), 1..3_i16)
            .prop_map(|(producer, epochs_back)| Action::SendLate { producer, epochs_back }),
        1 => producer().prop_map(|producer| Action::RepeatMarker { producer }),
        4 => (1..4_000_usize).prop_map(|max_bytes| Action::Fetch { max_bytes }),
        1 => Just(Action::RestartFollower),
        1 => Just(Action::CompactFollower),
    ]
}

/// A producer with version 2 of the protocol.
#[derive(Debug, Clone, Default)]
struct Client {
    epoch: i16,
    next_sequence: i32,
    /// The records of the open transaction, with their offsets.
    open: Vec<(Offset, (i64, i16, i32))>,
    last_result: Option<TransactionResult>,
}

struct Replicas {
    leader: Log,
    follower: Log,
    follower_disk: SimDisk,
    clients: BTreeMap<i64, Client>,
    /// The records of committed transactions.
    committed: BTreeMap<Offset, (i64, i16, i32)>,
}

impl Replicas {
    fn new() -> Self {
        let follower_disk = SimDisk::new();
        let follower = open(&follower_disk, options()).unwrap().0;
        let clients = BTreeMap::new();
        Self { leader: new_log(), follower, follower_disk, clients, committed: BTreeMap::new() }
    }

    fn run(&mut self, action: &Action) {
        match action {
            Action::Send { producer } => self.send(*producer),
            Action::End { producer, result } => self.end(*producer, *result),
            Action::SendLate { producer, epochs_back } => {
                let client = self.clients.entry(*producer).or_default();
                let late = stamp(*producer, client.epoch - epochs_back, 0);
                if late.epoch >= 0 {
                    let guard = self.leader.transaction_guard(late, V2);
                    send(&mut self.leader, late, Some(&guard)).unwrap_err();
                }
            }
            Action::RepeatMarker { producer } => {
                let client = self.clients.entry(*producer).or_default();
                if let Some(result) = client.last_result {
                    let repeated = end(&mut self.leader, &marker(*producer, client.epoch, result, V2));
                    assert_eq!(repeated.is_ok(), client.open.is_empty());
                    assert!(repeated.is_err() || repeated == Ok(None));
                }
            }
            Action::Fetch { max_bytes } => self.fetch(*max_bytes),
            Action::RestartFollower => {
                self.follower.flush().unwrap();
                let (log, _) = open(&self.follower_disk, options()).unwrap();
                self.follower = log;
            }
            Action::CompactFollower => {
                self.follower.flush().unwrap();
                let end = self.follower.log_end();
                let settings = CompactionOptions { min_dirty_ratio: 0.0, ..CompactionOptions::default() };
                if let Some(mut job) = self.follower.plan_compaction(&settings, 1_000, end).unwrap() {
                    while let Some(step) = job.next_step() {
                        assert!(self.follower.install_compacted(step.unwrap()).unwrap());
                    }
                }
            }
        }
    }

    fn send(&mut self, id: i64) {
        let client = self.clients.entry(id).or_default();
        let producer = stamp(id, client.epoch, client.next_sequence);
        let guard = client.open.is_empty().then(|| self.leader.transaction_guard(producer, V2));
        let batch = records(producer, 200);
        let sent = self.leader.append_guarded(&batch, EPOCH, Origin::Client, guard.as_ref(), 0).unwrap();
        let offset = sent.as_ref().unwrap().base_offset;
        client.open.push((offset, (id, client.epoch, client.next_sequence)));
        client.next_sequence += 1;
    }

    fn end(&mut self, id: i64, result: TransactionResult) {
        let client = self.clients.entry(id).or_default();
        (client.epoch, client.next_sequence, client.last_result) = (client.epoch + 1, 0, Some(result));
        assert!(end(&mut self.leader, &marker(id, client.epoch, result, V2)).unwrap().is_some());
        let records = std::mem::take(&mut client.open);
        if result == TransactionResult::Commit {
            self.committed.extend(records);
        }
    }

    fn fetch(&mut self, max_bytes: usize) {
        let from = self.follower.log_end();
        let read = self.leader.plan_read(from, self.leader.log_end(), max_bytes).unwrap().read().unwrap();
        if !read.pieces.is_empty() {
            self.follower.append_replicated(&read.pieces.concat().into()).unwrap();
        }
        self.follower.note_replicated(self.follower.log_end());
    }

    /// Compares both replicas with the results of the transactions.
    fn check(&mut self) {
        while self.follower.log_end() < self.leader.log_end() {
            self.fetch(3_000);
        }
        let end = self.leader.log_end();
        let last_stable = self.leader.last_stable(end);
        let first_open = self.clients.values().filter_map(|client| Some(client.open.first()?.0)).min();
        assert_eq!(last_stable, first_open.unwrap_or(end));
        assert_eq!(self.leader.oldest_transaction().map(|oldest| oldest.first), first_open);
        assert_eq!(self.follower.last_stable(end), last_stable);
        assert_eq!(self.follower.open_transactions(), self.leader.open_transactions());
        let readable: Vec<_> = self.committed.range(..last_stable).map(|(_, record)| *record).collect();
        for max_bytes in [1, 2_000, 1 << 20] {
            assert_eq!(committed(&self.leader, end, max_bytes), readable);
        }
        // Compaction may have removed older records with the same key, but never exposes others.
        let of_follower = committed(&self.follower, end, 2_000);
        if self.follower.compacted_until() == Offset(0) {
            assert_eq!(of_follower, readable);
            assert_eq!(self.follower.producers(), self.leader.producers());
            let all = Offset(0)..end;
            assert_eq!(self.follower.aborted_transactions(&all), self.leader.aborted_transactions(&all));
        }
        let latest: BTreeMap<i32, _> = readable.iter().map(|record| (record.2, *record)).collect();
        assert!(latest.values().all(|record| of_follower.contains(record)), "a committed record is missing");
        assert!(of_follower.iter().all(|record| readable.contains(record)), "an aborted record is visible");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_replicas_show_the_same_transactions(actions in prop::collection::vec(action(), 1..150)) {
        let mut replicas = Replicas::new();
        for action in &actions {
            replicas.run(action);
        }
        replicas.check();
    }
}
