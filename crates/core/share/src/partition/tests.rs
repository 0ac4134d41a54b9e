//! Random consumers, failed writes and failovers, and one test for each typical error of share
//! groups.

use std::collections::{BTreeMap, BTreeSet};

use common::Offset;
use proptest::prelude::*;

use super::{runs::Status, *};
use crate::{DeliveryState, StateBatch};

const CONFIG: ShareConfig = ShareConfig {
    delivery_count_limit: 5,
    record_lock_duration_ms: 100,
    record_locks_max: 40,
    runs_max: 60,
    stored_ranges_max: 1_000,
    has_dead_letters: false,
};

const WITH_DEAD_LETTERS: ShareConfig = ShareConfig { has_dead_letters: true, ..CONFIG };

fn read(first: i64, last: i64) -> ReadBatch {
    ReadBatch { first: Offset(first), last: Offset(last), is_visible: true }
}

fn fetch(owner: &Owner) -> Acquisition<'_> {
    Acquisition {
        owner,
        from: Offset(0),
        records_max: 500,
        is_strict: false,
        lock_duration_ms: CONFIG.record_lock_duration_ms,
    }
}

fn range(first: i64, last: i64, kind: AcknowledgeKind) -> AcknowledgedRange {
    AcknowledgedRange { first: Offset(first), last: Offset(last), kind }
}

fn offsets(acquired: &[AcquiredRange]) -> Vec<i64> {
    acquired.iter().flat_map(|it| it.first.0..=it.last.0).collect()
}

/// Stores all decisions.
fn store(partition: &mut SharePartition, now_ms: i64) -> Option<StateWrite> {
    let write = partition.take_write();
    partition.finish_write(true, &CONFIG, now_ms);
    check(partition);
    write
}

/// Runs are disjoint, ascending and cover the window.
fn check(partition: &SharePartition) {
    let mut next = partition.start;
    let mut held = 0;
    for (first, run) in partition.runs.iter() {
        assert_eq!(first, next, "{partition:?}");
        assert!(run.last >= first);
        let is_free = matches!(run.status, Status::Settled(state) if state != DeliveryState::Archiving);
        held += if is_free { 0 } else { run.last - first + 1 };
        next = run.last + 1;
    }
    assert_eq!((next, held), (partition.end, partition.runs.held()), "{partition:?}");
    assert!(partition.runs.first().is_none_or(|(_, run)| !run.is_finished()));
}

#[test]
fn a_read_ends_when_it_has_enough_available_records() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(10), &[]);
    assert_eq!(partition.last_to_read(5), Offset(14));
    partition.acquire(fetch(&owner), &[read(10, 29)], &CONFIG, 0);
    let released = [range(12, 13, AcknowledgeKind::Release), range(20, 20, AcknowledgeKind::Release)];
    partition.acknowledge(&owner, &released, &CONFIG, 0).unwrap();
    store(&mut partition, 0);
    let last = [0, 1, 2, 3, 4, 10, i64::MAX].map(|records| partition.last_to_read(records).0);
    assert_eq!(last, [12, 12, 13, 20, 30, 36, i64::MAX]);
}

#[test]
fn an_acknowledgement_takes_effect_when_it_is_stored() {
    let one = Owner::from("1");
    let other = Owner::from("2");
    let mut partition = SharePartition::new(Offset(0), &[]);
    assert_eq!(offsets(&partition.acquire(fetch(&one), &[read(0, 4)], &CONFIG, 0)), [0, 1, 2, 3, 4]);
    let id = partition.acknowledge(&one, &[range(0, 2, AcknowledgeKind::Accept)], &CONFIG, 0).unwrap();
    assert_eq!(partition.start(), Offset(0));
    let write = partition.take_write().unwrap();
    assert_eq!((Some(write.id), write.start), (id, Offset(3)));
    assert_eq!(partition.take_write(), None, "there is one write at a time");
    partition.finish_write(true, &CONFIG, 0);
    assert_eq!(partition.start(), Offset(3));
    let error = partition.acknowledge(&other, &[range(3, 3, AcknowledgeKind::Accept)], &CONFIG, 0);
    assert_eq!(error, Err(AcknowledgeError::NotHeld(Offset(3))));
    let finished = partition.acknowledge(&other, &[range(0, 2, AcknowledgeKind::Accept)], &CONFIG, 0);
    assert_eq!(finished, Ok(None), "records before the start offset are finished");
}

#[test]
fn after_a_failed_write_the_consumer_holds_its_records_again() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 4)], &CONFIG, 0);
    let accept = [range(0, 4, AcknowledgeKind::Accept)];
    partition.acknowledge(&owner, &accept, &CONFIG, 0).unwrap();
    partition.take_write().unwrap();
    partition.finish_write(false, &CONFIG, 50);
    assert!(partition.acknowledge(&owner, &accept, &CONFIG, 50).is_ok());
    store(&mut partition, 50);
    assert_eq!(partition.start(), Offset(5));
}

#[test]
fn acknowledgements_are_applied_together_or_not_at_all() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 4)], &CONFIG, 0);
    let accept = |first, last| range(first, last, AcknowledgeKind::Accept);
    let beyond = partition.acknowledge(&owner, &[accept(0, 1), accept(2, 5)], &CONFIG, 0);
    assert_eq!(beyond, Err(AcknowledgeError::BeyondWindow { offset: Offset(5), end: Offset(5) }));
    let unordered = partition.acknowledge(&owner, &[accept(2, 3), accept(0, 1)], &CONFIG, 0);
    assert_eq!(unordered, Err(AcknowledgeError::Order));
    assert_eq!(partition.take_write(), None);
}

/// KAFKA-17541: one bad record must not archive the others.
#[test]
fn one_bad_record_is_archived_alone() {
    let config = ShareConfig { record_locks_max: 1_000, ..CONFIG };
    let mut partition = SharePartition::new(Offset(0), &[]);
    let mut now_ms = 0;
    let mut fetches = 0;
    while partition.start() < Offset(500) {
        // Each consumer crashes if it receives record 321.
        let owner = Owner::from(fetches.to_string().as_str());
        let acquired = partition.acquire(fetch(&owner), &[read(0, 499)], &config, now_ms);
        let batches = acquired.iter().map(|it| range(it.first.0, it.last.0, AcknowledgeKind::Accept));
        if !offsets(&acquired).contains(&321) {
            partition.acknowledge(&owner, &batches.collect::<Vec<_>>(), &config, now_ms).unwrap();
        }
        partition.release_owner(&owner, &config);
        let write = partition.take_write().unwrap();
        let mut archived = write.batches.iter().filter(|batch| batch.state == DeliveryState::Archived);
        assert!(archived.all(|batch| (batch.first, batch.last) == (Offset(321), Offset(321))));
        partition.finish_write(true, &config, now_ms);
        check(&partition);
        (now_ms, fetches) = (now_ms + 1, fetches + 1);
        assert!(fetches < 500, "{partition:?}");
    }
}

/// Many producers write one record in each batch. The limit applied to each batch, so that a fetch
/// contained a single record.
#[test]
fn a_limited_delivery_contains_records_of_many_batches() {
    let stored = |first, last, state| StateBatch {
        first: Offset(first),
        last: Offset(last),
        state,
        delivery_count: 2,
    };
    let stored = [
        stored(0, 3, DeliveryState::Available),
        stored(4, 4, DeliveryState::Acknowledged),
        stored(5, 19, DeliveryState::Available),
    ];
    let log: Vec<ReadBatch> = (0..20).map(|offset| read(offset, offset)).collect();
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &stored);
    let deliveries: [(i16, &[i64]); 3] =
        [(3, &[0, 1, 2, 3, 5, 6, 7, 8, 9, 10]), (4, &[0, 1, 2, 3, 5]), (5, &[0])];
    for (delivery_count, expected) in deliveries {
        let acquired = partition.acquire(fetch(&owner), &log, &CONFIG, 0);
        assert_eq!(offsets(&acquired), expected);
        assert!(acquired.iter().all(|range| range.delivery_count == delivery_count), "{acquired:?}");
        partition.release_owner(&owner, &CONFIG);
        store(&mut partition, 0);
    }
}

#[test]
fn a_delivery_of_many_small_batches_uses_one_run() {
    let config = ShareConfig { runs_max: 2, ..CONFIG };
    let owner = Owner::from("1");
    let log: Vec<ReadBatch> = (0..20).map(|offset| read(offset, offset)).collect();
    let mut partition = SharePartition::new(Offset(0), &[]);
    let acquired = partition.acquire(fetch(&owner), &log, &config, 0);
    assert_eq!((offsets(&acquired).len(), partition.runs.len()), (20, 1));
    check(&partition);
}

/// The owner of the state refused such a state, and the acknowledgements were lost.
#[test]
fn a_batch_whose_records_end_one_by_one_has_a_limited_number_of_ranges() {
    let config = ShareConfig { record_locks_max: 1_000, stored_ranges_max: 20, ..CONFIG };
    let mut partition = SharePartition::new(Offset(0), &[]);
    let mut fetches = 0;
    while partition.start() < Offset(100) {
        let owner = Owner::from("1");
        let acquired = partition.acquire(fetch(&owner), &[read(0, 99)], &config, 0);
        let even = offsets(&acquired).into_iter().filter(|offset| offset % 2 == 0);
        let accept: Vec<_> = even.map(|offset| range(offset, offset, AcknowledgeKind::Accept)).collect();
        partition.acknowledge(&owner, &accept, &config, 0).unwrap();
        partition.release_owner(&owner, &config);
        let write = partition.take_write().expect("each fetch delivers records");
        assert!(write.batches.len() <= config.stored_ranges_max + 1, "{write:?}");
        partition.finish_write(true, &config, 0);
        check(&partition);
        fetches += 1;
        assert!(fetches < 1_000, "{partition:?}");
    }
}

/// KAFKA-18494: the state did not mention the records before the finished ones.
#[test]
fn a_gap_in_a_stored_state_is_available() {
    let stored = StateBatch {
        first: Offset(21),
        last: Offset(30),
        state: DeliveryState::Acknowledged,
        delivery_count: 1,
    };
    let mut partition = SharePartition::new(Offset(10), &[stored]);
    check(&partition);
    assert_eq!(partition.next_read(&CONFIG), Some(Offset(10)));
    let acquired = partition.acquire(fetch(&Owner::from("1")), &[read(10, 32)], &CONFIG, 0);
    assert_eq!(offsets(&acquired), (10..=20).chain(31..=32).collect::<Vec<_>>());
}

/// KAFKA-19953: the release stopped at the first record of another consumer.
#[test]
fn the_end_of_a_session_releases_all_its_records() {
    let one = Owner::from("1");
    let other = Owner::from("2");
    let mut partition = SharePartition::new(Offset(0), &[]);
    for (index, owner) in [&one, &other, &one].into_iter().enumerate() {
        let strict = Acquisition { records_max: 2, is_strict: true, ..fetch(owner) };
        let acquired = partition.acquire(strict, &[read(0, 5)], &CONFIG, 0);
        assert_eq!(acquired.first().unwrap().first, Offset(2 * index as i64));
    }
    partition.release_owner(&one, &CONFIG);
    store(&mut partition, 0);
    let acquired = partition.acquire(fetch(&other), &[read(0, 5)], &CONFIG, 0);
    assert_eq!(offsets(&acquired), [0, 1, 4, 5]);
}

#[test]
fn records_that_consumers_do_not_see_are_skipped() {
    let hidden = ReadBatch { is_visible: false, ..read(2, 2) };
    let mut partition = SharePartition::new(Offset(0), &[]);
    let owner = Owner::from("1");
    // Compaction has removed the records from 4 to 6.
    let acquired =
        partition.acquire(fetch(&owner), &[read(0, 1), hidden, read(3, 3), read(7, 7)], &CONFIG, 0);
    assert_eq!(offsets(&acquired), [0, 1, 3, 7]);
    check(&partition);
}

/// Otherwise, each fetch would begin at the missing records, and the start offset would not move.
#[test]
fn released_records_that_compaction_has_removed_are_skipped() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 9)], &CONFIG, 0);
    partition.release_owner(&owner, &CONFIG);
    store(&mut partition, 0);
    let acquired = partition.acquire(fetch(&owner), &[read(8, 9), read(12, 12)], &CONFIG, 0);
    assert_eq!(offsets(&acquired), [8, 9, 12]);
    assert_eq!(partition.start(), Offset(8));
    check(&partition);
}

#[test]
fn the_start_offset_after_skipped_records_is_stored() {
    let hidden = ReadBatch { is_visible: false, ..read(0, 0) };
    let mut partition = SharePartition::new(Offset(0), &[]);
    assert_eq!(partition.acquire(fetch(&Owner::from("1")), &[hidden], &CONFIG, 0), []);
    assert_eq!(store(&mut partition, 0).map(|write| write.start), Some(Offset(1)));
}

#[test]
fn a_delivery_that_was_not_sent_does_not_count() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    for _ in 0..10 {
        let acquired = partition.acquire(fetch(&owner), &[read(0, 3)], &CONFIG, 0);
        assert_eq!((offsets(&acquired).len(), acquired[0].delivery_count), (4, 1));
        partition.give_back(&owner, &acquired);
        check(&partition);
    }
}

#[test]
fn a_slow_record_does_not_stop_the_partition() {
    let slow = Owner::from("slow");
    let fast = Owner::from("fast");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&slow), &[read(0, 0)], &CONFIG, 0);
    for first in (1..10_000).step_by(10) {
        let next = partition.next_read(&CONFIG).unwrap();
        let acquired = partition.acquire(fetch(&fast), &[read(next.0, first + 9)], &CONFIG, 0);
        let accept = range(acquired[0].first.0, first + 9, AcknowledgeKind::Accept);
        partition.acknowledge(&fast, &[accept], &CONFIG, 0).unwrap();
        store(&mut partition, 0);
    }
    assert_eq!((partition.start(), partition.runs.len()), (Offset(0), 2));
}

/// Acknowledged and archived records had runs of their own, which filled the window.
#[test]
fn a_slow_record_does_not_stop_a_partition_with_markers_or_rejections() {
    for has_markers in [true, false] {
        let slow = Owner::from("slow");
        let fast = Owner::from("fast");
        let mut partition = SharePartition::new(Offset(0), &[]);
        partition.acquire(fetch(&slow), &[read(0, 0)], &CONFIG, 0);
        let batch =
            |offset: i64| ReadBatch { is_visible: !has_markers || offset % 2 == 0, ..read(offset, offset) };
        let reply = |offset: i64| {
            let kind = if offset % 2 == 0 { AcknowledgeKind::Accept } else { AcknowledgeKind::Reject };
            range(offset, offset, kind)
        };
        while partition.end() < Offset(1_000) {
            let from = partition.next_read(&CONFIG).expect("the window has room");
            assert_eq!(from, partition.end(), "no record is delivered again");
            let log: Vec<ReadBatch> = (from.0..from.0 + 5).map(batch).collect();
            let acquired = partition.acquire(Acquisition { from, ..fetch(&fast) }, &log, &CONFIG, 0);
            let replies: Vec<AcknowledgedRange> = offsets(&acquired).into_iter().map(reply).collect();
            partition.acknowledge(&fast, &replies, &CONFIG, 0).unwrap();
            store(&mut partition, 0);
        }
        assert_eq!(partition.start(), Offset(0));
        partition.acknowledge(&slow, &[reply(0)], &CONFIG, 0).unwrap();
        store(&mut partition, 0);
        assert_eq!(partition.start(), partition.end());
    }
}

fn lease(first: i64, last: i64) -> [OffsetRange; 1] {
    [OffsetRange { first: Offset(first), last: Offset(last) }]
}

fn refused(first: i64, last: i64, reason: ReplyRefusal) -> Vec<(OffsetRange, ReplyRefusal)> {
    lease(first, last).map(|range| (range, reason)).to_vec()
}

#[test]
fn a_late_acknowledgement_counts_until_another_consumer_has_the_record() {
    let late = Owner::from("late");
    let other = Owner::from("other");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&late), &[read(0, 4)], &CONFIG, 0);
    partition.tick(&CONFIG, 100);
    store(&mut partition, 100);
    let single = Acquisition { records_max: 1, is_strict: true, ..fetch(&other) };
    assert_eq!(offsets(&partition.acquire(single, &[read(0, 4)], &CONFIG, 100)), [0]);
    let reply = partition.acknowledge_lease(&late, &lease(0, 4), LeaseReply::Accept, &CONFIG);
    assert_eq!((reply.acknowledged, reply.lost), (4, 1));
    assert_eq!(reply.refused, refused(0, 0, ReplyRefusal::Lost));
    assert_eq!(reply.write, partition.take_write().map(|write| write.id));
    // A repeated request waits for the same write.
    let again = partition.acknowledge_lease(&late, &lease(1, 4), LeaseReply::Accept, &CONFIG);
    let repeated = LeaseAcknowledgement {
        refused: refused(1, 4, ReplyRefusal::Finished),
        write: reply.write,
        ..LeaseAcknowledgement::default()
    };
    assert_eq!(again, repeated);
    partition.finish_write(true, &CONFIG, 100);
    let again = partition.acknowledge_lease(&late, &lease(1, 4), LeaseReply::Accept, &CONFIG);
    assert_eq!(again, LeaseAcknowledgement { write: None, ..repeated });
    check(&partition);
}

/// The reader got a response, but the records of the failed write were delivered again.
#[test]
fn a_reply_that_joins_a_write_is_stored_even_if_that_write_fails() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 4)], &CONFIG, 0);
    partition.acknowledge_lease(&owner, &lease(0, 1), LeaseReply::Accept, &CONFIG);
    partition.take_write().unwrap();
    let reply = partition.acknowledge_lease(&owner, &lease(0, 4), LeaseReply::Accept, &CONFIG);
    assert_eq!((reply.acknowledged, reply.refused), (3, refused(0, 1, ReplyRefusal::Finished)));
    partition.finish_write(false, &CONFIG, 0);
    let write = store(&mut partition, 0).unwrap();
    assert_eq!((Some(write.id), partition.start()), (reply.write, Offset(5)));
    check(&partition);
}

#[test]
fn a_lease_of_the_previous_leader_can_be_acknowledged() {
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    let reply = partition.acknowledge_lease(&owner, &lease(3, 5), LeaseReply::Accept, &CONFIG);
    assert_eq!((reply.acknowledged, reply.lost), (3, 0));
    store(&mut partition, 0);
    let acquired = partition.acquire(fetch(&owner), &[read(0, 7)], &CONFIG, 0);
    assert_eq!(offsets(&acquired), [0, 1, 2, 6, 7]);
}

#[test]
fn a_window_that_cannot_grow_still_delivers_its_records() {
    let config = ShareConfig { runs_max: 2, ..CONFIG };
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acknowledge_lease(&owner, &lease(1, 1), LeaseReply::Accept, &config);
    store(&mut partition, 0);
    let reply = partition.acknowledge_lease(&owner, &lease(3, 4), LeaseReply::Accept, &config);
    assert_eq!(reply.refused, refused(3, 4, ReplyRefusal::NoRoom));
    assert_eq!(offsets(&partition.acquire(fetch(&owner), &[read(0, 4)], &config, 0)), [0]);
}

#[test]
fn a_full_window_accepts_replies_that_add_no_range() {
    let config = ShareConfig { runs_max: 2, ..CONFIG };
    let owner = Owner::from("1");
    let mut partition = SharePartition::new(Offset(0), &[]);
    for (offset, lost) in [(4, 0), (2, 1), (6, 1), (5, 0), (3, 0), (0, 0), (1, 0), (2, 0), (6, 0)] {
        let reply = partition.acknowledge_lease(&owner, &lease(offset, offset), LeaseReply::Accept, &config);
        assert_eq!(reply.lost, lost, "offset {offset}");
    }
    store(&mut partition, 0);
    assert_eq!(partition.start(), Offset(7));
}

#[test]
fn a_lease_can_be_extended_and_counted() {
    let owner = Owner::from("1");
    let other = Owner::from("2");
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 4)], &CONFIG, 0);
    partition.extend_lease(&owner, &lease(2, 9), 1_000, 50);
    partition.extend_lease(&other, &lease(0, 1), 1_000, 50);
    partition.tick(&CONFIG, 100);
    assert_eq!(partition.count_held(&owner, &lease(0, 9)), 3);
    assert_eq!(partition.next_deadline(), Some(1_050));
    store(&mut partition, 100);
}

#[test]
fn a_record_is_archived_after_its_dead_letter() {
    let owner = Owner::from("1");
    let config = &WITH_DEAD_LETTERS;
    let mut partition = SharePartition::new(Offset(0), &[]);
    partition.acquire(fetch(&owner), &[read(0, 2)], config, 0);
    partition.acknowledge(&owner, &[range(0, 1, AcknowledgeKind::Reject)], config, 0).unwrap();
    assert_eq!(partition.dead_records(9), [], "the rejection is not stored yet");
    assert_eq!([0, 1, 2].map(|offset| partition.is_archiving(Offset(offset))), [true, true, false]);
    let write = store(&mut partition, 0).unwrap();
    assert_eq!((write.start, write.batches[0].state), (Offset(0), DeliveryState::Archiving));
    // The next leader continues.
    let mut partition = SharePartition::new(write.start, &write.batches);
    let dead = |offset| DeadRecord { offset: Offset(offset), delivery_count: 1 };
    assert_eq!((partition.dead_records(9), partition.count_dead()), (vec![dead(0), dead(1)], 2));
    partition.archive(Offset(0));
    assert_eq!(partition.dead_records(9), [dead(1)]);
    store(&mut partition, 0);
    assert_eq!(partition.start(), Offset(1));
    assert_eq!(offsets(&partition.acquire(fetch(&owner), &[read(0, 2)], config, 0)), [2]);
}

#[derive(Debug, Clone)]
enum Step {
    /// A consumer fetches up to this number of records.
    Fetch(usize, i64, bool),
    /// A consumer acknowledges its oldest records.
    Acknowledge(usize, usize, i8),
    /// A reader acknowledges some records of a lease, which may have ended.
    AcknowledgeLease(usize, i64, i64, bool),
    Close(usize),
    /// The dead letters of this number of records are written.
    WriteDeadLetters(usize),
    /// The next write begins, and ends with this result.
    Write(bool),
    /// The next write begins. Later steps happen before its end.
    BeginWrite,
    EndWrite(bool),
    Wait(i64),
    MoveLogStart(i64),
    /// Another broker leads the partition and loads the last stored state.
    FailOver,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let owner = 0..3_usize;
    let step = prop_oneof![
        8 => (owner.clone(), 1..12_i64, any::<bool>()).prop_map(|(owner, max, is_strict)| {
            Step::Fetch(owner, max, is_strict)
        }),
        8 => (owner.clone(), 1..8_usize, 0..5_i8).prop_map(|(owner, count, kind)| {
            Step::Acknowledge(owner, count, kind)
        }),
        2 => (owner.clone(), 0..60_i64, 1..8_i64, any::<bool>()).prop_map(|(owner, first, count, accepts)| {
            Step::AcknowledgeLease(owner, first, first + count - 1, accepts)
        }),
        1 => owner.prop_map(Step::Close),
        2 => (1..20_usize).prop_map(Step::WriteDeadLetters),
        5 => prop::bool::weighted(0.8).prop_map(Step::Write),
        2 => Just(Step::BeginWrite),
        2 => prop::bool::weighted(0.8).prop_map(Step::EndWrite),
        2 => (0..150_i64).prop_map(Step::Wait),
        1 => (0..10_i64).prop_map(Step::MoveLogStart),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..120)
}

/// The partition with everything that the rest of the cluster knows.
struct World {
    config: ShareConfig,
    partition: SharePartition,
    stored: (Offset, Vec<StateBatch>),
    writing: Option<StateWrite>,
    /// The records that each consumer believes to hold, with the ends of their locks.
    held: BTreeMap<i64, (usize, i64)>,
    /// Accepted records, with the write that has to store them.
    accepted: Vec<(WriteId, Vec<i64>)>,
    /// Records that were answered with "accepted".
    finished: BTreeSet<i64>,
    /// Records that may be finished without a dead letter: a consumer has accepted them or reported
    /// a gap, or the log has removed them.
    needs_no_dead_letter: BTreeSet<i64>,
    /// Records with a dead letter.
    dead: BTreeSet<i64>,
    now_ms: i64,
}

/// The batches of the log have five records each. Every seventh one is a control batch, and
/// compaction has removed every eleventh one.
fn log_from(offset: Offset) -> Vec<ReadBatch> {
    let batch = |number: i64| ReadBatch { is_visible: number % 7 != 6, ..read(number * 5, number * 5 + 4) };
    (offset.0 / 5..).filter(|number| number % 11 != 3).take(4).map(batch).collect()
}

/// Whether the log has no record for consumers at this offset.
fn is_hidden(offset: i64) -> bool {
    let number = offset / 5;
    number % 7 == 6 || number % 11 == 3
}

impl World {
    fn new(config: ShareConfig) -> Self {
        Self {
            config,
            partition: SharePartition::new(Offset(0), &[]),
            stored: (Offset(0), Vec::new()),
            writing: None,
            held: BTreeMap::new(),
            accepted: Vec::new(),
            finished: BTreeSet::new(),
            needs_no_dead_letter: BTreeSet::new(),
            dead: BTreeSet::new(),
            now_ms: 0,
        }
    }

    fn owner(index: usize) -> Owner {
        Owner::from(index.to_string().as_str())
    }

    fn fetch(&mut self, index: usize, records_max: i64, is_strict: bool) {
        let Some(from) = self.partition.next_read(&self.config) else { return };
        let owner = Self::owner(index);
        let fetch = Acquisition { from, records_max, is_strict, ..fetch(&owner) };
        let acquired = self.partition.acquire(fetch, &log_from(from), &self.config, self.now_ms);
        for offset in offsets(&acquired) {
            assert!(!self.finished.contains(&offset), "record {offset} was accepted");
            assert!(!is_hidden(offset), "there is no record {offset}");
            let deadline_ms = self.now_ms + CONFIG.record_lock_duration_ms;
            let before = self.held.insert(offset, (index, deadline_ms));
            assert!(before.is_none_or(|(_, end_ms)| end_ms <= self.now_ms), "two consumers hold {offset}");
        }
    }

    fn acknowledge(&mut self, index: usize, count: usize, kind: i8) {
        let held = self.held.iter().filter(|(_, (holder, end_ms))| *holder == index && *end_ms > self.now_ms);
        let offsets: Vec<i64> = held.map(|(offset, _)| *offset).take(count).collect();
        let kind = AcknowledgeKind::from_number(kind).unwrap();
        let ranges: Vec<_> = offsets.iter().map(|offset| range(*offset, *offset, kind)).collect();
        let result = self.partition.acknowledge(&Self::owner(index), &ranges, &self.config, self.now_ms);
        let id = result.expect("the consumer holds the records");
        if matches!(kind, AcknowledgeKind::Accept | AcknowledgeKind::Gap) {
            self.needs_no_dead_letter.extend(&offsets);
        }
        for offset in &offsets {
            if kind == AcknowledgeKind::Renew {
                self.held.insert(*offset, (index, self.now_ms + CONFIG.record_lock_duration_ms));
            } else {
                self.held.remove(offset);
            }
        }
        if let (Some(id), AcknowledgeKind::Accept) = (id, kind) {
            self.accepted.push((id, offsets));
        }
    }

    /// The reader may name records that it never had. Only those of others are protected.
    fn acknowledge_lease(&mut self, index: usize, first: i64, last: i64, accepts: bool) {
        let owner = Self::owner(index);
        let reply = if accepts { LeaseReply::Accept } else { LeaseReply::Reject };
        let is_taken = |offset: &i64| {
            let holder = self.held.get(offset).filter(|(_, end_ms)| *end_ms > self.now_ms);
            holder.is_some_and(|(holder, _)| *holder != index)
        };
        let taken = (first..=last).filter(is_taken).count() as i64;
        let result = self.partition.acknowledge_lease(&owner, &lease(first, last), reply, &self.config);
        assert!(result.acknowledged <= last - first + 1 - taken, "another consumer holds {taken} records");
        let refused = result.refused.iter().map(|(range, _)| range.last.0 - range.first.0 + 1);
        assert_eq!(result.acknowledged + refused.sum::<i64>(), last - first + 1, "{result:?}");
        if accepts {
            self.needs_no_dead_letter.extend(first..=last);
        }
        self.held.retain(|offset, (holder, _)| *holder != index || *offset < first || *offset > last);
    }

    /// All records that are finished without an acknowledgement have a dead letter.
    fn check_dead_letters(&self, write: &StateWrite) {
        if !self.config.has_dead_letters {
            return;
        }
        let archived = write.batches.iter().filter(|batch| batch.state == DeliveryState::Archived);
        let archived = archived.flat_map(|batch| batch.first.0..=batch.last.0);
        for offset in (self.stored.0.0..write.start.0).chain(archived) {
            let is_known = self.needs_no_dead_letter.contains(&offset) || self.dead.contains(&offset);
            assert!(is_known || is_hidden(offset), "record {offset} has no dead letter");
        }
    }

    fn begin_write(&mut self) {
        if let Some(write) = self.partition.take_write() {
            assert!(write.start >= self.stored.0);
            // A late acknowledgement can split a range, and has at most 8 records.
            assert!(write.batches.len() <= self.config.stored_ranges_max + 16, "{write:?}");
            self.check_dead_letters(&write);
            self.writing = Some(write);
        }
    }

    fn end_write(&mut self, is_stored: bool) {
        let Some(write) = self.writing.take() else { return };
        self.partition.finish_write(is_stored, &self.config, self.now_ms);
        let accepted = std::mem::take(&mut self.accepted).into_iter();
        let (answered, waiting): (Vec<_>, Vec<_>) = accepted.partition(|(id, _)| *id <= write.id);
        self.accepted = waiting;
        if is_stored {
            self.finished.extend(answered.into_iter().flat_map(|(_, offsets)| offsets));
            self.stored = (write.start, write.batches);
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Fetch(index, records_max, is_strict) => self.fetch(index, records_max, is_strict),
            Step::Acknowledge(index, count, kind) => self.acknowledge(index, count, kind),
            Step::AcknowledgeLease(index, first, last, accepts) => {
                self.acknowledge_lease(index, first, last, accepts);
            }
            Step::WriteDeadLetters(count) => {
                for DeadRecord { offset, .. } in self.partition.dead_records(count) {
                    assert!(!self.finished.contains(&offset.0), "record {offset} was accepted");
                    self.dead.insert(offset.0);
                    self.partition.archive(offset);
                }
            }
            Step::Close(index) => {
                self.partition.release_owner(&Self::owner(index), &self.config);
                self.held.retain(|_, (holder, _)| *holder != index);
            }
            Step::Write(is_stored) => {
                self.begin_write();
                self.end_write(is_stored);
            }
            Step::BeginWrite => self.begin_write(),
            Step::EndWrite(is_stored) => self.end_write(is_stored),
            Step::Wait(ms) => {
                self.now_ms += ms;
                self.partition.tick(&self.config, self.now_ms);
                self.held.retain(|_, (_, end_ms)| *end_ms > self.now_ms);
            }
            Step::MoveLogStart(records) => {
                let log_start = self.partition.start() + records;
                self.needs_no_dead_letter.extend(self.stored.0.0..log_start.0);
                self.partition.move_log_start(log_start);
                self.held.retain(|offset, _| *offset >= log_start.0);
            }
            Step::FailOver => {
                self.partition = SharePartition::new(self.stored.0, &self.stored.1);
                self.writing = None;
                self.held.clear();
                self.accepted.clear();
            }
        }
    }
}

proptest! {
    #[test]
    fn accepted_records_are_never_delivered_again(steps in steps(), has_dead_letters in any::<bool>()) {
        let mut world = World::new(ShareConfig { has_dead_letters, stored_ranges_max: 64, ..CONFIG });
        for step in steps {
            let start = world.partition.start();
            let fails_over = matches!(step, Step::FailOver);
            world.apply(step);
            check(&world.partition);
            prop_assert!(fails_over || world.partition.start() >= start);
        }
    }
}
