//! Tests of the cache of fetch sessions.

use std::cell::Cell;

use kafka_wire::messages::fetch::{
    FetchPartition, FetchTopic, FetchableTopicResponse, ForgottenTopic, PartitionData,
};

use super::*;

const VERSION: i16 = 17;

fn sessions(slots: usize) -> FetchSessions {
    FetchSessions::new(slots, Duration::from_secs(120))
}

fn consumer(user: &str) -> Owner {
    format!("User:{user}").parse().unwrap()
}

/// Creates a request for partitions of topic 1, each with its fetch offset.
fn request(id: i32, epoch: i32, partitions: &[(i32, i64)]) -> FetchRequest {
    let partition = |&(partition, fetch_offset): &(i32, i64)| FetchPartition {
        partition,
        fetch_offset,
        ..FetchPartition::default()
    };
    let partitions: Vec<_> = partitions.iter().map(partition).collect();
    let topic = FetchTopic { topic_id: Uuid::from_u128(1), partitions, ..FetchTopic::default() };
    let topics = if topic.partitions.is_empty() { Vec::new() } else { vec![topic] };
    FetchRequest { session_id: id, session_epoch: epoch, topics, ..FetchRequest::default() }
}

/// Returns the partitions and offsets of a resolved request.
fn fetched(request: &FetchRequest) -> Vec<(i32, i64)> {
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| (partition.partition, partition.fetch_offset)).collect()
}

/// Processes a request: the response has these high watermarks, and records for the partitions
/// in `records`. Returns the session id and the partitions in the response.
fn respond(
    sessions: &FetchSessions,
    request: FetchRequest,
    high_watermark: impl Fn(i32) -> i64,
    records: &[i32],
) -> Result<(i32, Vec<i32>), ErrorCode> {
    respond_at(Instant::now(), sessions, request, high_watermark, records)
}

fn respond_at(
    now: Instant,
    sessions: &FetchSessions,
    mut request: FetchRequest,
    high_watermark: impl Fn(i32) -> i64,
    records: &[i32],
) -> Result<(i32, Vec<i32>), ErrorCode> {
    let owner = consumer("alice");
    let context = sessions.resolve(&mut request, VERSION, owner, now)?;
    let data = |requested: &FetchPartition| PartitionData {
        partition_index: requested.partition,
        high_watermark: high_watermark(requested.partition),
        records: if records.contains(&requested.partition) {
            kafka_wire::Records::Deferred(10)
        } else {
            kafka_wire::Records::default()
        },
        ..PartitionData::default()
    };
    let topics = request.topics.iter().map(|topic| FetchableTopicResponse {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(data).collect(),
        ..FetchableTopicResponse::default()
    });
    let mut response = FetchResponse { responses: topics.collect(), ..FetchResponse::default() };
    sessions.finish(context, &request, &mut response, now);
    let sent = response.responses.iter().flat_map(|topic| &topic.partitions);
    Ok((response.session_id, sent.map(|data| data.partition_index).collect()))
}

#[test]
fn session_transfers_only_changes() {
    let sessions = sessions(10);
    let (id, sent) = respond(&sessions, request(0, 0, &[(0, 5), (1, 6), (2, 7)]), |_| 9, &[]).unwrap();
    assert!(id > 0);
    assert_eq!(sent, [0, 1, 2], "the first response is full");
    assert_eq!(respond(&sessions, request(id, 1, &[]), |_| 9, &[]), Ok((id, vec![])));
    let one_moved = |partition| if partition == 1 { 10 } else { 9 };
    assert_eq!(respond(&sessions, request(id, 2, &[]), one_moved, &[]), Ok((id, vec![1])));
    assert_eq!(respond(&sessions, request(id, 3, &[]), one_moved, &[0]), Ok((id, vec![0])));
    // A partition that returned records comes last next time. A new offset replaces the old
    // one.
    let mut next = request(id, 4, &[(0, 8), (3, 0)]);
    next.forgotten_topics_data =
        vec![ForgottenTopic { topic_id: Uuid::from_u128(1), partitions: vec![2], ..Default::default() }];
    sessions.resolve(&mut next, VERSION, consumer("alice"), Instant::now()).unwrap();
    assert_eq!(fetched(&next), [(1, 6), (0, 8), (3, 0)]);
}

#[test]
fn requests_that_do_not_continue_a_session_are_rejected() {
    let sessions = sessions(10);
    let (id, _) = respond(&sessions, request(0, 0, &[(0, 0)]), |_| 0, &[]).unwrap();
    let reject = |mut request: FetchRequest, version| {
        sessions.resolve(&mut request, version, consumer("alice"), Instant::now()).unwrap_err()
    };
    assert_eq!(reject(request(id, 2, &[]), VERSION), ErrorCode::INVALID_FETCH_SESSION_EPOCH);
    assert_eq!(reject(request(id ^ 1, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    assert_eq!(reject(request(0, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    assert_eq!(reject(request(id, 1, &[]), 12), ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
    // These requests did not change the session. The same request is accepted only once.
    assert!(respond(&sessions, request(id, 1, &[]), |_| 0, &[]).is_ok());
    assert_eq!(reject(request(id, 1, &[]), VERSION), ErrorCode::INVALID_FETCH_SESSION_EPOCH);
    // Requests with epoch 0 or -1 end the session.
    let (other, _) = respond(&sessions, request(id, 0, &[(0, 0)]), |_| 0, &[]).unwrap();
    assert_ne!(other, id);
    assert_eq!(reject(request(id, 2, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    let (none, sent) = respond(&sessions, request(other, -1, &[(0, 0)]), |_| 0, &[]).unwrap();
    assert_eq!((none, sent), (0, vec![0]));
    assert_eq!(reject(request(other, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    assert_eq!(sessions.lock().sessions.len(), 0);
}

#[test]
fn only_its_owner_can_continue_or_end_a_session() {
    let sessions = sessions(10);
    let now = Instant::now();
    let (id, _) = respond(&sessions, request(0, 0, &[(0, 5)]), |_| 5, &[]).unwrap();
    let errors = [1, FIRST_EPOCH, FINAL_EPOCH].map(|epoch| {
        sessions.resolve(&mut request(id, epoch, &[(0, 99)]), VERSION, consumer("bob"), now).err()
    });
    assert_eq!(errors, [Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND), None, None]);
    let mut next = request(id, 1, &[]);
    sessions.resolve(&mut next, VERSION, consumer("alice"), now).unwrap();
    assert_eq!(fetched(&next), [(0, 5)]);
}

#[test]
fn end_of_an_error_is_reported() {
    let sessions = sessions(10);
    let (id, _) = respond(&sessions, request(0, 0, &[(0, 0)]), |_| 4, &[]).unwrap();
    let mut next = request(id, 1, &[]);
    let context = sessions.resolve(&mut next, VERSION, consumer("alice"), Instant::now()).unwrap();
    let data = PartitionData { error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER, ..Default::default() };
    let topic_id = Uuid::from_u128(1);
    let topic = FetchableTopicResponse { topic_id, partitions: vec![data], ..Default::default() };
    let mut response = FetchResponse { responses: vec![topic], ..FetchResponse::default() };
    sessions.finish(context, &next, &mut response, Instant::now());
    assert_eq!(response.responses.len(), 1);
    assert_eq!(respond(&sessions, request(id, 2, &[]), |_| 4, &[]), Ok((id, vec![0])));
    assert_eq!(respond(&sessions, request(id, 3, &[]), |_| 4, &[]), Ok((id, vec![])));
}

/// Returns the id of a new session with this many partitions, or 0.
fn create_for(sessions: &FetchSessions, owner: &Owner, partitions: i32, now: Instant) -> i32 {
    let all: Vec<_> = (0..partitions).map(|id| (id, 0)).collect();
    sessions.create_session(owner, true, &request(0, 0, &all), &FetchResponse::default(), now)
}

#[test]
fn a_user_cannot_take_the_slots_of_others() {
    let sessions = sessions(10);
    let start = Instant::now();
    let alice = consumer("alice");
    let mallory = consumer("mallory");
    let of_alice = create_for(&sessions, &alice, 1, start);
    let later = start + Duration::from_secs(200);
    sessions.resolve(&mut request(of_alice, 1, &[]), VERSION, alice.clone(), later).unwrap();
    assert_eq!((0..20).filter(|_| create_for(&sessions, &mallory, 5, later) > 0).count(), 9);
    assert!(sessions.lock().belongs_to(of_alice, &alice), "although it is old and small");
    for _ in 0..20 {
        create_for(&sessions, &alice, 1, later);
    }
    assert_eq!(sessions.lock().consumers.held(&alice), 5);
}

#[test]
fn a_user_cannot_take_the_memory_of_others() {
    let sessions = FetchSessions { bytes_max: 1 << 20, ..sessions(1_000) };
    let now = Instant::now();
    let mallory = consumer("mallory");
    let id = create_for(&sessions, &mallory, 1, now);
    while create_for(&sessions, &mallory, 100, now) > 0 {}
    assert!(sessions.memory.used() < 3 << 18);
    let more: Vec<_> = (0..1_000).map(|id| (id, 0)).collect();
    let grown = sessions.resolve(&mut request(id, 1, &more), VERSION, mallory, now);
    assert_eq!(grown.unwrap_err(), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    assert!(create_for(&sessions, &consumer("alice"), 100, now) > 0);
}

#[test]
fn abandoned_sessions_are_removed_before_the_cache_is_full() {
    let sessions = sessions(10);
    let start = Instant::now();
    for (minutes, expected) in [(0, 1), (9, 2), (11, 2), (30, 1)] {
        let now = start + Duration::from_mins(minutes);
        respond_at(now, &sessions, request(0, 0, &[(0, 0)]), |_| 0, &[]).unwrap();
        assert_eq!(sessions.lock().sessions.len(), expected, "after {minutes} min");
    }
}

#[test]
fn more_important_sessions_evict_others() {
    let sessions = sessions(2);
    let now = Cell::new(Instant::now());
    let advance = |seconds| now.set(now.get() + Duration::from_secs(seconds));
    let create = |partitions: i32| {
        let all: Vec<_> = (0..partitions).map(|id| (id, 0)).collect();
        respond_at(now.get(), &sessions, request(0, 0, &all), |_| 0, &[]).unwrap().0
    };
    let continues = |id, epoch| respond_at(now.get(), &sessions, request(id, epoch, &[]), |_| 0, &[]).is_ok();
    let first = create(1);
    let second = create(2);
    assert_eq!(create(9), 0, "a new session cannot be evicted");
    // All sessions are in use but have existed for a while. Now their size decides.
    for epoch in 1..3 {
        advance(100);
        assert!(continues(first, epoch) && continues(second, epoch));
    }
    let third = create(2);
    assert!(third > 0 && !continues(first, 3));
    // An unused session can always be evicted.
    advance(100);
    assert!(continues(third, 1));
    advance(21);
    assert!(create(1) > 0);
    assert!(continues(third, 2) && !continues(second, 3));
    assert_eq!(sessions.lock().partitions, 3);
}
