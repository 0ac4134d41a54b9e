//! The cache of all fetch sessions.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use kafka_wire::{
    ErrorCode,
    messages::{FetchRequest, FetchResponse},
};
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;
use uuid::Uuid;

use super::session::{ActiveSession, FetchContext, Session, SessionOwner};

/// The epochs that a request sends to create a session, and to end one without creating another.
const FIRST_EPOCH: i32 = 0;
const FINAL_EPOCH: i32 = -1;

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 13;

/// Maximum number of partitions in all sessions. Each one uses a few hundred bytes.
const PARTITIONS_MAX: usize = 500_000;

/// The fetch sessions of all clients.
#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: usize,
    /// How long a session is protected from eviction by other sessions
    /// (`min.incremental.fetch.session.eviction.ms`).
    eviction: Duration,
    table: Mutex<SessionTable>,
    metrics: SessionMetrics,
}

#[derive(Debug, Default)]
struct SessionMetrics {
    sessions: Gauge,
    partitions: Gauge,
    evictions: Counter,
}

#[derive(Debug, Default)]
struct SessionTable {
    sessions: BTreeMap<i32, CachedSession>,
    /// Total number of partitions in all sessions.
    partitions: usize,
}

#[derive(Debug)]
struct CachedSession {
    session: Arc<Session>,
    owner: SessionOwner,
    created_at: Instant,
    last_used: Instant,
    /// Number of partitions as of the last request.
    len: usize,
}

impl FetchSessions {
    /// Creates a cache for `slots` sessions. With 0, it never creates a session.
    pub(crate) fn new(slots: usize, eviction: Duration) -> Self {
        Self { slots, eviction, table: Mutex::default(), metrics: SessionMetrics::default() }
    }

    /// Applies `request` to its session and adds the partitions of the session to the request,
    /// except for the idle ones.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH and FETCH_SESSION_TOPIC_ID_ERROR
    /// apply to the whole request.
    pub(crate) fn resolve(
        &self,
        request: &mut FetchRequest,
        version: i16,
        owner: SessionOwner,
        now: Instant,
    ) -> Result<FetchContext, ErrorCode> {
        let by_id = version >= TOPIC_IDS_SINCE;
        let (id, epoch) = (request.session_id, request.session_epoch);
        if epoch == FIRST_EPOCH || epoch == FINAL_EPOCH {
            let mut table = self.lock();
            if table.belongs_to(id, &owner) {
                table.remove(id);
            }
            self.update_metrics(&table);
            let creates_session = epoch == FIRST_EPOCH && !request.topics.is_empty();
            return Ok(if creates_session {
                FetchContext::Full { owner, by_id }
            } else {
                FetchContext::Sessionless
            });
        }
        let session = {
            let mut table = self.lock();
            let cached = table.sessions.get_mut(&id).filter(|cached| cached.owner == owner);
            let cached = cached.ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
            cached.last_used = now;
            Arc::clone(&cached.session)
        };
        let epoch = session.apply_request(by_id, request, now)?;
        let len = session.len();
        let mut table = self.lock();
        table.resize(id, len);
        let context = if len == 0 {
            // The session has no partitions left.
            table.remove(id);
            Ok(FetchContext::Sessionless)
        } else if table.partitions > PARTITIONS_MAX {
            table.remove(id);
            Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        } else {
            Ok(FetchContext::Incremental(ActiveSession { session, epoch }))
        };
        self.update_metrics(&table);
        context
    }

    /// Stores a session after its first, full response. Returns the session id, or 0 if the cache
    /// is full.
    pub(super) fn create_session(
        &self,
        owner: SessionOwner,
        by_id: bool,
        request: &FetchRequest,
        response: &FetchResponse,
        now: Instant,
    ) -> i32 {
        let len = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let mut table = self.lock();
        if !self.make_room(&mut table, owner.is_follower(), len, now) {
            return 0;
        }
        let id = table.free_id();
        let session = Arc::new(Session::new(id, by_id, request, response));
        let cached = CachedSession { session, owner, created_at: now, last_used: now, len };
        table.partitions += len;
        table.sessions.insert(id, cached);
        self.update_metrics(&table);
        id
    }

    /// Registers the metrics for `/metrics`, under the names that Kafka's JMX exporters use.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let metrics = [
            ("numincrementalfetchsessions", "Fetch sessions", &self.metrics.sessions),
            (
                "numincrementalfetchpartitionscached",
                "Partitions of all fetch sessions",
                &self.metrics.partitions,
            ),
        ];
        for (name, help, gauge) in metrics {
            registry.register(format!("kafka_server_fetchsessioncache_{name}"), help, gauge.clone());
        }
        let name = "kafka_server_fetchsessioncache_incrementalfetchsessionevictions";
        registry.register(
            name,
            "Fetch sessions that were evicted by another session",
            self.metrics.evictions.clone(),
        );
    }

    fn update_metrics(&self, table: &SessionTable) {
        let count = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.metrics.sessions.set(count(table.sessions.len()));
        self.metrics.partitions.set(count(table.partitions));
    }

    /// Makes room for a session with `len` partitions. Returns whether that was possible.
    fn make_room(&self, table: &mut SessionTable, is_follower: bool, len: usize, now: Instant) -> bool {
        if len > PARTITIONS_MAX || self.slots == 0 {
            return false;
        }
        while table.sessions.len() >= self.slots || table.partitions + len > PARTITIONS_MAX {
            let Some(evicted) = self.find_evictable(table, is_follower, len, now) else { return false };
            table.remove(evicted);
            self.metrics.evictions.inc();
        }
        true
    }

    /// Finds a session to evict. This is the least recently used one if it was idle long enough.
    /// Otherwise, it is the least important one if it is not more important than the new session.
    fn find_evictable(
        &self,
        table: &SessionTable,
        is_follower: bool,
        len: usize,
        now: Instant,
    ) -> Option<i32> {
        let expired = |at: Instant| now.saturating_duration_since(at) > self.eviction;
        let (id, oldest) = table.sessions.iter().min_by_key(|(id, cached)| (cached.last_used, **id))?;
        if expired(oldest.last_used) {
            return Some(*id);
        }
        let is_evictable = |cached: &CachedSession| {
            expired(cached.created_at) || (is_follower && !cached.owner.is_follower())
        };
        let evictable = table.sessions.iter().filter(|(_, cached)| is_evictable(cached));
        let (id, least) =
            evictable.min_by_key(|(id, cached)| (cached.owner.is_follower(), cached.len, **id))?;
        ((least.owner.is_follower(), least.len) <= (is_follower, len)).then_some(*id)
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        abort_if_poisoned(self.table.lock())
    }
}

impl SessionTable {
    fn belongs_to(&self, id: i32, owner: &SessionOwner) -> bool {
        self.sessions.get(&id).is_some_and(|cached| cached.owner == *owner)
    }

    fn remove(&mut self, id: i32) {
        if let Some(cached) = self.sessions.remove(&id) {
            self.partitions = self.partitions.saturating_sub(cached.len);
        }
    }

    fn resize(&mut self, id: i32, len: usize) {
        if let Some(cached) = self.sessions.get_mut(&id) {
            self.partitions = self.partitions.saturating_sub(cached.len) + len;
            cached.len = len;
        }
    }

    /// Returns an unused id. Ids are random, so a client that reconnects after a restart of this
    /// broker cannot find another client's session under its old id.
    fn free_id(&self) -> i32 {
        loop {
            let [a, b, c, d, ..] = *Uuid::new_v4().as_bytes();
            let id = i32::from_be_bytes([a & 0x7f, b, c, d]);
            if id > 0 && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use common::BrokerId;
    use kafka_wire::messages::fetch::{
        FetchPartition, FetchTopic, FetchableTopicResponse, ForgottenTopic, PartitionData,
    };

    use super::*;

    const VERSION: i16 = 17;
    const FOLLOWER: SessionOwner = SessionOwner::Follower(BrokerId(102));

    fn sessions(slots: usize) -> FetchSessions {
        FetchSessions::new(slots, Duration::from_secs(120))
    }

    fn consumer(user: &str) -> SessionOwner {
        SessionOwner::Consumer(format!("User:{user}").parse().unwrap())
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
        follower: bool,
        high_watermark: impl Fn(i32) -> i64,
        records: &[i32],
    ) -> Result<(i32, Vec<i32>), ErrorCode> {
        respond_at(Instant::now(), sessions, request, follower, high_watermark, records)
    }

    fn respond_at(
        now: Instant,
        sessions: &FetchSessions,
        mut request: FetchRequest,
        follower: bool,
        high_watermark: impl Fn(i32) -> i64,
        records: &[i32],
    ) -> Result<(i32, Vec<i32>), ErrorCode> {
        let owner = if follower { FOLLOWER } else { consumer("alice") };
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
        context.finish(sessions, &request, &mut response, now);
        let sent = response.responses.iter().flat_map(|topic| &topic.partitions);
        Ok((response.session_id, sent.map(|data| data.partition_index).collect()))
    }

    #[test]
    fn session_transfers_only_changes() {
        let sessions = sessions(10);
        let (id, sent) =
            respond(&sessions, request(0, 0, &[(0, 5), (1, 6), (2, 7)]), false, |_| 9, &[]).unwrap();
        assert!(id > 0);
        assert_eq!(sent, [0, 1, 2], "the first response is full");
        assert_eq!(respond(&sessions, request(id, 1, &[]), false, |_| 9, &[]), Ok((id, vec![])));
        let one_moved = |partition| if partition == 1 { 10 } else { 9 };
        assert_eq!(respond(&sessions, request(id, 2, &[]), false, one_moved, &[]), Ok((id, vec![1])));
        assert_eq!(respond(&sessions, request(id, 3, &[]), false, one_moved, &[0]), Ok((id, vec![0])));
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
        let (id, _) = respond(&sessions, request(0, 0, &[(0, 0)]), false, |_| 0, &[]).unwrap();
        let reject = |mut request: FetchRequest, version| {
            sessions.resolve(&mut request, version, consumer("alice"), Instant::now()).unwrap_err()
        };
        assert_eq!(reject(request(id, 2, &[]), VERSION), ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        assert_eq!(reject(request(id ^ 1, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        assert_eq!(reject(request(0, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        assert_eq!(reject(request(id, 1, &[]), 12), ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        // These requests did not change the session. The same request is accepted only once.
        assert!(respond(&sessions, request(id, 1, &[]), false, |_| 0, &[]).is_ok());
        assert_eq!(reject(request(id, 1, &[]), VERSION), ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        // Requests with epoch 0 or -1 end the session.
        let (other, _) = respond(&sessions, request(id, 0, &[(0, 0)]), false, |_| 0, &[]).unwrap();
        assert_ne!(other, id);
        assert_eq!(reject(request(id, 2, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        let (none, sent) = respond(&sessions, request(other, -1, &[(0, 0)]), false, |_| 0, &[]).unwrap();
        assert_eq!((none, sent), (0, vec![0]));
        assert_eq!(reject(request(other, 1, &[]), VERSION), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        assert_eq!(sessions.metrics.sessions.get(), 0);
    }

    #[test]
    fn only_its_owner_can_continue_or_end_a_session() {
        let (sessions, now) = (sessions(10), Instant::now());
        let (of_consumer, _) = respond(&sessions, request(0, 0, &[(0, 5)]), false, |_| 5, &[]).unwrap();
        let (id, _) = respond(&sessions, request(0, 0, &[(0, 5)]), true, |_| 5, &[]).unwrap();
        let other = SessionOwner::Follower(BrokerId(103));
        for (id, stranger) in [(id, consumer("alice")), (id, other), (of_consumer, consumer("bob"))] {
            let errors = [1, FIRST_EPOCH, FINAL_EPOCH].map(|epoch| {
                sessions.resolve(&mut request(id, epoch, &[(0, 99)]), VERSION, stranger.clone(), now).err()
            });
            assert_eq!(errors, [Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND), None, None]);
        }
        for (id, owner) in [(id, FOLLOWER), (of_consumer, consumer("alice"))] {
            let mut next = request(id, 1, &[]);
            sessions.resolve(&mut next, VERSION, owner, Instant::now()).unwrap();
            assert_eq!(fetched(&next), [(0, 5)]);
        }
    }

    #[test]
    fn end_of_an_error_is_reported() {
        let sessions = sessions(10);
        let (id, _) = respond(&sessions, request(0, 0, &[(0, 0)]), false, |_| 4, &[]).unwrap();
        let mut next = request(id, 1, &[]);
        let context = sessions.resolve(&mut next, VERSION, consumer("alice"), Instant::now()).unwrap();
        let data = PartitionData { error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER, ..Default::default() };
        let topic_id = Uuid::from_u128(1);
        let topic = FetchableTopicResponse { topic_id, partitions: vec![data], ..Default::default() };
        let mut response = FetchResponse { responses: vec![topic], ..FetchResponse::default() };
        context.finish(&sessions, &next, &mut response, Instant::now());
        assert_eq!(response.responses.len(), 1);
        assert_eq!(respond(&sessions, request(id, 2, &[]), false, |_| 4, &[]), Ok((id, vec![0])));
        assert_eq!(respond(&sessions, request(id, 3, &[]), false, |_| 4, &[]), Ok((id, vec![])));
    }

    #[test]
    fn more_important_sessions_evict_others() {
        let sessions = sessions(2);
        let now = Cell::new(Instant::now());
        let advance = |seconds| now.set(now.get() + Duration::from_secs(seconds));
        let create = |follower, partitions: i32| {
            let all: Vec<_> = (0..partitions).map(|id| (id, 0)).collect();
            respond_at(now.get(), &sessions, request(0, 0, &all), follower, |_| 0, &[]).unwrap().0
        };
        let continues = |follower, id, epoch| {
            respond_at(now.get(), &sessions, request(id, epoch, &[]), follower, |_| 0, &[]).is_ok()
        };
        let (small, large) = (create(false, 1), create(false, 5));
        assert_eq!(create(false, 9), 0, "a consumer cannot evict a new session");
        let follower = create(true, 1);
        assert!(follower > 0);
        assert!(!continues(false, small, 1), "a follower evicts the smallest consumer");
        let second = create(true, 2);
        assert!(second > 0 && !continues(false, large, 1));
        assert_eq!(create(true, 3), 0, "a new session of a follower cannot be evicted");
        // All sessions are in use but have existed for a while. Now their size decides.
        for epoch in 1..3 {
            advance(100);
            assert!(continues(true, follower, epoch) && continues(true, second, epoch));
        }
        assert_eq!(create(false, 9), 0, "a consumer is less important than any follower");
        let third = create(true, 2);
        assert!(third > 0 && !continues(true, follower, 3));
        // An unused session can always be evicted.
        advance(100);
        assert!(continues(true, third, 1));
        advance(21);
        assert!(create(false, 1) > 0);
        assert!(continues(true, third, 2) && !continues(true, second, 3));
        assert_eq!(sessions.metrics.partitions.get(), 3);
    }
}
