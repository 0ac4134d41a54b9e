//! Epochs, merged updates and the result of a replay.

use common::{
    LeaderEpoch, Offset, TopicId,
    pool::{Class, Pool, Requester},
};
use proptest::prelude::*;
use uuid::Uuid;

use super::{merge::merge, *};
use crate::{DeliveryState, StateBatch};

fn key(group_id: &str) -> StateKey {
    StateKey { group_id: group_id.into(), topic_id: TopicId(Uuid::nil()), partition: 0 }
}

fn batch(first: i64, last: i64, state: DeliveryState) -> StateBatch {
    StateBatch { first: Offset(first), last: Offset(last), state, delivery_count: 1 }
}

fn initialize(state_epoch: i32) -> InitializeState {
    InitializeState { key: key("a:b"), state_epoch, start: Some(Offset(0)) }
}

fn write(state_epoch: i32, leader: i32, start: i64, batches: Vec<StateBatch>) -> WriteState {
    let leader_epoch = Some(LeaderEpoch(leader));
    WriteState {
        key: key("a:b"),
        state_epoch,
        leader_epoch,
        start: Some(Offset(start)),
        batches,
        leader_data: Vec::new(),
    }
}

#[test]
fn a_repeated_initialization_keeps_the_progress() {
    let mut states = ShareStates::default();
    assert!(states.initialize(initialize(1), &Requester::CLUSTER).unwrap().is_some());
    states.write(write(1, 0, 7, vec![batch(9, 9, DeliveryState::Acknowledged)])).unwrap();
    assert_eq!(states.initialize(initialize(1), &Requester::CLUSTER), Ok(None));
    let summary = states.summary(&key("a:b")).unwrap();
    assert_eq!((summary.start, summary.finished), (Some(Offset(7)), 1));
    let fenced = StateError::FencedStateEpoch { requested: 0, current: 1 };
    assert_eq!(states.initialize(initialize(0), &Requester::CLUSTER), Err(fenced));
}

#[test]
fn states_with_dead_letters_are_found_until_these_are_written() {
    let mut states = ShareStates::default();
    states.initialize(initialize(1), &Requester::CLUSTER).unwrap();
    states.initialize(InitializeState { key: key("other"), ..initialize(1) }, &Requester::CLUSTER).unwrap();
    assert_eq!(states.with_dead_letters(), []);
    states.write(write(1, 0, 5, vec![batch(5, 6, DeliveryState::Archiving)])).unwrap();
    let found = states.with_dead_letters();
    assert_eq!(found, [(key("a:b"), states.summary(&key("a:b")).unwrap())]);
    states.write(write(1, 0, 5, vec![batch(5, 6, DeliveryState::Archived)])).unwrap();
    assert_eq!(states.with_dead_letters(), []);
}

#[test]
fn a_state_with_a_pending_dead_letter_is_neither_reset_nor_deleted() {
    let mut states = ShareStates::default();
    states.initialize(initialize(1), &Requester::CLUSTER).unwrap();
    states.write(write(1, 0, 5, vec![batch(5, 5, DeliveryState::Archiving)])).unwrap();
    assert_eq!(states.initialize(initialize(2), &Requester::CLUSTER), Err(StateError::DeadLettersPending));
    assert_eq!(states.delete(&key("a:b")), Err(StateError::DeadLettersPending));
    states.write(write(1, 0, 5, vec![batch(5, 5, DeliveryState::Available)])).unwrap();
    assert!(states.initialize(initialize(2), &Requester::CLUSTER).unwrap().is_some());
}

#[test]
fn each_user_has_a_share_of_the_memory_also_after_a_failover() {
    const MAX: usize = 200_000;
    let pool = Pool::default();
    let mut states = ShareStates::new(pool.clone(), MAX);
    let [eve, ann] = ["User:eve", "User:ann"]
        .map(|name| Requester { owner: name.parse().unwrap(), class: Class::Ordinary });
    states.initialize(initialize(0), &eve).unwrap();
    let request = |group: usize| InitializeState { key: key(&group.to_string()), ..initialize(0) };
    let accepted = (0..100).take_while(|group| states.initialize(request(*group), &eve).is_ok()).count();
    assert_eq!((accepted, states.len()), (30, 31));
    let records = states.to_vec();
    states = ShareStates::new(pool.clone(), MAX);
    records.into_iter().for_each(|(key, state)| states.replay((key, Some(state))));
    assert_eq!(states.initialize(request(accepted), &eve), Err(StateError::MemoryExhausted));
    let gaps = |count: i64| (0..count).map(|at| batch(2 * at, 2 * at, DeliveryState::Acknowledged)).collect();
    let used = pool.used();
    assert_eq!(states.write(write(0, 0, 0, gaps(1_000))), Err(StateError::MemoryExhausted));
    states.write(write(0, 0, 0, gaps(100))).expect("existing states have a reserve");
    states.write(write(0, 0, 200, Vec::new())).unwrap();
    assert_eq!(pool.used(), used);
    assert_eq!(states.initialize(request(0), &eve), Ok(None));
    states.delete(&key("7")).unwrap();
    assert!(states.initialize(request(accepted), &eve).is_ok());
    assert!((100..105).all(|group| states.initialize(request(group), &ann).is_ok()));
}

#[test]
fn a_new_leader_fences_the_former_one() {
    let mut states = ShareStates::default();
    states.initialize(initialize(0), &Requester::CLUSTER).unwrap();
    let read = |leader| ReadState { key: key("a:b"), leader_epoch: leader };
    let (state, record) = states.read(read(Some(LeaderEpoch(5)))).unwrap();
    assert!(record.is_some() && state.unwrap().leader_epoch == Some(LeaderEpoch(5)));
    let fenced = StateError::FencedLeaderEpoch { requested: LeaderEpoch(4), current: LeaderEpoch(5) };
    assert_eq!(states.write(write(0, 4, 1, Vec::new())), Err(fenced));
    assert_eq!(states.read(read(Some(LeaderEpoch(4)))), Err(fenced));
    assert!(states.read(read(None)).is_ok(), "an unknown epoch is not an old one");
    assert!(states.write(write(0, 5, 1, Vec::new())).is_ok());
}

#[test]
fn the_start_offset_never_decreases_within_a_state_epoch() {
    let mut states = ShareStates::default();
    states.initialize(initialize(0), &Requester::CLUSTER).unwrap();
    states.write(write(0, 1, 10, Vec::new())).unwrap();
    states.write(write(0, 1, 5, vec![batch(5, 12, DeliveryState::Available)])).unwrap();
    let (state, _) = states.read(ReadState { key: key("a:b"), leader_epoch: None }).unwrap();
    let state = state.unwrap();
    assert_eq!(state.start, Some(Offset(10)));
    assert_eq!(state.batches, [batch(10, 12, DeliveryState::Available)]);
    states.initialize(initialize(1), &Requester::CLUSTER).unwrap();
    assert_eq!(states.summary(&key("a:b")).unwrap().start, Some(Offset(0)), "a reset moves it back");
}

/// Kafka #23074, #23112: the broker timed out, sent the next state, and then the first one arrived.
#[test]
fn a_delayed_write_does_not_undo_an_acknowledgement() {
    let available = DeliveryState::Available;
    let accepted = DeliveryState::Acknowledged;
    let mut states = ShareStates::default();
    states.initialize(initialize(0), &Requester::CLUSTER).unwrap();
    states.write(write(0, 1, 0, vec![batch(0, 0, available), batch(1, 5, accepted)])).unwrap();
    states.write(write(0, 1, 0, vec![batch(0, 5, available)])).unwrap();
    assert_eq!(states.summary(&key("a:b")).unwrap().finished, 5);
}

#[test]
fn states_of_deleted_topics_are_removed() {
    let mut states = ShareStates::default();
    states.initialize(initialize(0), &Requester::CLUSTER).unwrap();
    assert_eq!(states.delete_topics(|_| false), []);
    assert_eq!(states.delete_topics(|id| id == TopicId(Uuid::nil())), [(key("a:b"), None)]);
    assert!(states.is_empty());
}

#[test]
fn malformed_batches_are_rejected() {
    let mut states = ShareStates::default();
    states.initialize(initialize(0), &Requester::CLUSTER).unwrap();
    let state = DeliveryState::Acknowledged;
    for batches in [
        vec![batch(5, 4, state)],
        vec![batch(5, 9, state), batch(9, 12, state)],
        vec![batch(-1, 3, state)],
        vec![batch(0, i64::MAX, state)],
    ] {
        assert!(matches!(states.write(write(0, 0, 0, batches)), Err(StateError::Invalid(_))));
    }
}

/// Returns ascending batches. Their lengths, gaps and states are random.
fn batches() -> impl Strategy<Value = Vec<StateBatch>> {
    let part = (0..4_i64, 1..5_i64, 0..3_i8, 1..3_i16);
    prop::collection::vec(part, 0..8).prop_map(|parts| {
        let mut next = 0;
        let each = parts.into_iter().map(|(gap, length, state, delivery_count)| {
            let first = next + gap;
            next = first + length;
            let state = DeliveryState::from_number(state * 2);
            StateBatch { first: Offset(first), last: Offset(next - 1), state, delivery_count }
        });
        each.collect()
    })
}

fn at(batches: &[StateBatch], offset: i64) -> Option<(DeliveryState, i16)> {
    let offset = Offset(offset);
    let found = batches.iter().find(|batch| batch.first <= offset && offset <= batch.last);
    found.map(|batch| (batch.state, batch.delivery_count))
}

proptest! {
    #[test]
    fn an_update_replaces_its_offsets_unless_they_are_finished(
        stored in batches(),
        update in batches(),
        start in 0..20_i64,
    ) {
        let merged = merge(&stored, &update, Offset(start));
        let is_finished = |(state, _): &(DeliveryState, i16)| state.is_finished();
        for offset in 0..80 {
            let before = at(&stored, offset);
            let new = at(&update, offset);
            let finished = new.filter(is_finished).or_else(|| before.filter(is_finished));
            let expected = finished.or(new).or(before).filter(|_| offset >= start);
            prop_assert_eq!(at(&merged, offset), expected, "offset {}", offset);
        }
        prop_assert!(merged.is_sorted_by(|one, other| one.last < other.first));
    }
}
