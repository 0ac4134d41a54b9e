//! Tests of sequence numbers, epochs, the last stable offset and the stored format.

use common::LeaderEpoch;
use proptest::prelude::*;
use record_batch::{BatchBuilder, ProducerId, ProducerStamp, TransactionResult};

use super::*;

fn stamp(id: i64, epoch: i16, base_sequence: i32) -> ProducerStamp {
    ProducerStamp { id: ProducerId(id), epoch, base_sequence }
}

fn data(stamp: ProducerStamp, records: i32, transactional: bool, base: i64) -> BatchSummary {
    let mut builder = BatchBuilder::default().producer(stamp).leader_epoch(LeaderEpoch(0));
    if transactional {
        builder = builder.transactional();
    }
    for _ in 0..records {
        builder.record(base, None, None);
    }
    let bytes = builder.build(Offset(base)).unwrap();
    BatchSummary::of(&Batch::split_first(&bytes).unwrap().0).unwrap()
}

fn marker(stamp: ProducerStamp, result: TransactionResult, base: i64) -> BatchSummary {
    let control = ControlRecord { result, coordinator_epoch: 1 };
    let bytes = BatchBuilder::end_transaction(stamp, control, base).build(Offset(base)).unwrap();
    BatchSummary::of(&Batch::split_first(&bytes).unwrap().0).unwrap()
}

fn check(derived: &DerivedState, stamp: ProducerStamp, records: i32) -> Result<Admission, ProducerError> {
    derived.producers.check_batch(&data(stamp, records, false, 1_000).header, common::Offset(0), |_| false)
}

#[test]
fn retried_batches_get_their_original_offset() {
    let mut derived = DerivedState::default();
    assert_eq!(
        check(&derived, stamp(1, 0, 77), 2),
        Ok(Admission::Append),
        "an unknown producer can start with any sequence number"
    );
    for batch in 0..7 {
        derived.apply(&data(stamp(1, 0, batch * 2), 2, false, i64::from(batch) * 10));
    }
    assert_eq!(check(&derived, stamp(1, 0, 14), 1), Ok(Admission::Append));
    let repeated =
        Admission::Duplicate { base_offset: Offset(20), last_offset: Offset(21), timestamp_ms: 20 };
    assert_eq!(check(&derived, stamp(1, 0, 4), 2), Ok(repeated), "the last five batches are remembered");
    let forgotten = ProducerError::OutOfOrder { id: ProducerId(1), sequence: 2, last: 13 };
    assert_eq!(check(&derived, stamp(1, 0, 2), 2), Err(forgotten), "older batches are not");
    let gap = ProducerError::OutOfOrder { id: ProducerId(1), sequence: 15, last: 13 };
    assert_eq!(check(&derived, stamp(1, 0, 15), 1), Err(gap));
    let other_length = ProducerError::OutOfOrder { id: ProducerId(1), sequence: 12, last: 13 };
    assert_eq!(check(&derived, stamp(1, 0, 12), 1), Err(other_length), "part of a batch is not a retry");
}

#[test]
fn the_producers_of_the_latest_requests_are_remembered() {
    const REMEMBERED: i64 = 16_384;
    let request = |number: i64| ProducerStamp {
        id: ProducerId::of_request(u64::try_from(number).unwrap() << 2),
        epoch: 0,
        base_sequence: 0,
    };
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 0, 0), 1, false, 0));
    for number in 1..=REMEMBERED + 1 {
        derived.apply(&data(request(number), 1, false, number));
    }
    let found = |derived: &DerivedState, number| check(derived, request(number), 1).unwrap();
    assert_eq!(found(&derived, 1), Admission::Append, "the oldest one was removed");
    assert!(matches!(found(&derived, 2), Admission::Duplicate { base_offset: Offset(2), .. }));
    assert_eq!(derived.producers.len() as i64, REMEMBERED + 1, "other producers are not counted");
    // As after a restart.
    let mut stored = Vec::new();
    derived.producers.encode(&mut stored);
    let mut derived = DerivedState {
        producers: producers::Producers::decode(&mut record_batch::binary::Reader::new(&stored)).unwrap(),
        ..DerivedState::default()
    };
    derived.apply(&data(request(0), 1, false, REMEMBERED + 2));
    assert_eq!(found(&derived, 2), Admission::Append);
    assert!(matches!(found(&derived, 3), Admission::Duplicate { base_offset: Offset(3), .. }));
}

#[test]
fn floods_in_a_partition_do_not_displace_the_request_of_another_source() {
    let request = |number: i64, source| stamp(ProducerId::of_request(0).0 + number, source, 0);
    let mut derived = DerivedState::default();
    derived.apply(&data(request(0, 1), 1, false, 0));
    for number in 1..=70_000 {
        let producer = if number <= 17_000 { request(number, 2) } else { stamp(number, 0, 0) };
        derived.apply(&data(producer, 1, false, number));
    }
    assert_eq!(derived.producers.requests().count(), 16_384);
    assert_eq!(check(&derived, request(1, 2), 1), Ok(Admission::Append));
    for source in [0, 1, 2] {
        let header = data(request(0, source), 1, false, 1_000).header;
        let retry = derived.producers.check_batch(&header, Offset(0), |_| source != 1);
        assert!(matches!(retry, Ok(Admission::Duplicate { base_offset: Offset(0), .. })), "{source}");
    }
}

#[test]
fn the_number_of_remembered_producers_is_limited() {
    const REMEMBERED_MAX: i64 = 65_536;
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(0, 0, 0), 1, true, 0));
    for id in 1..=REMEMBERED_MAX {
        derived.apply(&data(stamp(id, 0, 0), 1, false, id));
    }
    let remembered = derived.producers.len() as i64;
    assert!((REMEMBERED_MAX / 2..REMEMBERED_MAX).contains(&remembered), "{remembered}");
    assert!(derived.producers.open_transactions().any(|open| open.producer == ProducerId(0)));
    assert_eq!(check(&derived, stamp(1, 0, 0), 1), Ok(Admission::Append), "the oldest one was removed");
    let last = check(&derived, stamp(REMEMBERED_MAX, 0, 0), 1);
    assert!(matches!(last, Ok(Admission::Duplicate { base_offset: Offset(REMEMBERED_MAX), .. })));
}

/// With KIP-890, each marker raises the epoch, so no batch of the producer remains.
#[test]
fn the_number_of_producers_without_a_transaction_is_limited() {
    const REMEMBERED_MAX: i64 = 65_536;
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(0, 0, 0), 1, true, 0));
    for id in 1..=REMEMBERED_MAX {
        derived.apply(&marker(stamp(id, 1, -1), TransactionResult::Commit, id));
    }
    let remembered = derived.producers.len() as i64;
    assert!((REMEMBERED_MAX / 2..REMEMBERED_MAX).contains(&remembered), "{remembered}");
    assert!(derived.producers.is_in_transaction(ProducerId(0)));
    let kept = derived.producers.last_batches();
    assert!(!kept.contains_key(&ProducerId(1)), "the oldest one was removed");
    assert!(kept.contains_key(&ProducerId(REMEMBERED_MAX)));
}

#[test]
fn a_new_epoch_starts_at_zero_and_fences_the_old_one() {
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 3, 40), 1, false, 0));
    assert_eq!(check(&derived, stamp(1, 4, 0), 1), Ok(Admission::Append));
    let not_zero = ProducerError::OutOfOrder { id: ProducerId(1), sequence: 41, last: -1 };
    assert_eq!(check(&derived, stamp(1, 4, 41), 1), Err(not_zero));
    derived.apply(&data(stamp(1, 4, 0), 1, false, 1));
    let fenced = ProducerError::Fenced { id: ProducerId(1), epoch: 3, current: 4 };
    assert_eq!(check(&derived, stamp(1, 3, 41), 1), Err(fenced));
}

#[test]
fn sequence_numbers_wrap_within_and_between_batches() {
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 0, i32::MAX), 1, false, 0));
    assert_eq!(check(&derived, stamp(1, 0, 0), 1), Ok(Admission::Append));
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 0, i32::MAX - 1), 4, false, 0));
    assert_eq!(check(&derived, stamp(1, 0, 2), 1), Ok(Admission::Append));
    assert!(matches!(check(&derived, stamp(1, 0, i32::MAX - 1), 4), Ok(Admission::Duplicate { .. })));
}

#[test]
fn the_last_stable_offset_waits_until_markers_are_replicated() {
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 0, 0), 5, true, 0));
    derived.apply(&data(stamp(2, 0, 0), 5, true, 5));
    assert_eq!(derived.transactions.last_stable(Offset(10)), Offset(0));
    derived.apply(&marker(stamp(1, 0, -1), TransactionResult::Abort, 10));
    assert_eq!(
        derived.transactions.last_stable(Offset(10)),
        Offset(0),
        "the marker itself is not replicated"
    );
    assert_eq!(derived.transactions.last_stable(Offset(11)), Offset(5));
    derived.apply(&marker(stamp(2, 0, -1), TransactionResult::Commit, 11));
    assert_eq!(derived.transactions.last_stable(Offset(12)), Offset(12));
    derived.transactions.remove_replicated(Offset(12));
    assert_eq!(derived.transactions.last_stable(Offset(12)), Offset(12));
    let aborted = AbortedTransaction { producer: ProducerId(1), first: Offset(0), last: Offset(10) };
    assert_eq!(derived.transactions.aborted(&(Offset(3)..Offset(4))), [aborted]);
    assert_eq!(derived.transactions.aborted(&(Offset(11)..Offset(12))), []);
}

#[test]
fn writing_outside_an_open_transaction_and_old_coordinators_are_refused() {
    let mut derived = DerivedState::default();
    derived.apply(&data(stamp(1, 0, 0), 1, true, 0));
    assert_eq!(
        check(&derived, stamp(1, 0, 1), 1),
        Err(ProducerError::OutsideTransaction { id: ProducerId(1) })
    );
    derived.apply(&marker(stamp(1, 0, -1), TransactionResult::Commit, 1));
    assert_eq!(check(&derived, stamp(1, 0, 1), 1), Ok(Admission::Append));
    let old = ControlRecord { result: TransactionResult::Commit, coordinator_epoch: 0 };
    assert_eq!(
        derived.producers.check_marker(stamp(1, 0, -1), old, TransactionVersion::V1),
        Err(ProducerError::CoordinatorFenced { epoch: 0, current: 1 })
    );
}

#[test]
fn epoch_ends_match_kafka() {
    let mut epochs = Epochs::default();
    assert_eq!(epochs.end_of(LeaderEpoch(0), Offset(0)), None);
    for (epoch, start) in [(2, 0), (4, 10), (4, 15), (3, 17), (7, 20)] {
        epochs.assign(LeaderEpoch(epoch), Offset(start));
    }
    let end = |epoch| epochs.end_of(LeaderEpoch(epoch), Offset(30)).map(|found| (found.epoch.0, found.end.0));
    assert_eq!(
        [1, 2, 3, 4, 6, 7, 8].map(end),
        [None, Some((2, 10)), Some((2, 10)), Some((4, 20)), Some((4, 20)), Some((7, 30)), None]
    );
    assert_eq!(epochs.at(Offset(19)), Some(LeaderEpoch(4)));
    epochs.advance_start(Offset(12));
    assert_eq!(epochs.entries(), [(LeaderEpoch(4), Offset(12)), (LeaderEpoch(7), Offset(20))]);
}

#[test]
fn epochs_without_records_are_removed() {
    let mut epochs = Epochs::default();
    epochs.assign(LeaderEpoch(1), Offset(0));
    epochs.assign(LeaderEpoch(2), Offset(5));
    epochs.assign(LeaderEpoch(3), Offset(5));
    assert_eq!(epochs.entries(), [(LeaderEpoch(1), Offset(0)), (LeaderEpoch(3), Offset(5))]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn encoding_round_trip(steps in prop::collection::vec((0..4_i64, 0..3_i16, any::<bool>(), 0..4_u8), 0..40)) {
        let mut derived = DerivedState::default();
        for (offset, (id, epoch, transactional, kind)) in steps.into_iter().enumerate() {
            let offset = i64::try_from(offset).unwrap();
            let batch = match kind {
                0 => marker(stamp(id, epoch, -1), TransactionResult::Abort, offset),
                1 => marker(stamp(id, epoch, -1), TransactionResult::Commit, offset),
                _ => data(stamp(id, epoch, i32::try_from(offset).unwrap()), 1, transactional, offset),
            };
            derived.apply(&batch);
        }
        let mut bytes = Vec::new();
        derived.encode(&mut bytes);
        let mut reader = Reader::new(&bytes);
        prop_assert_eq!(DerivedState::decode(&mut reader), Some(derived));
        prop_assert!(reader.is_empty());
        for len in 0..bytes.len() {
            prop_assert_eq!(DerivedState::decode(&mut Reader::new(&bytes[..len])), None);
        }
    }
}
