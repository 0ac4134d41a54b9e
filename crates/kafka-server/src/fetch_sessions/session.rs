//! One fetch session: a client's partitions and the state last sent to it.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, MutexGuard},
};

use common::{TopicId, pool::Owner};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest, FetchResponse,
        fetch::{FetchPartition, FetchTopic, FetchableTopicResponse, PartitionData},
    },
};
use runtime::lock::abort_if_poisoned;
use tokio::{sync::Notify, time::Instant};
use uuid::Uuid;

use super::{
    FetchSessions,
    idle::{self, CaughtUpPartition, IdlePartition},
};

/// A partition, identified by either topic name or topic id. The unused one is empty.
type PartitionKey = (Arc<str>, Uuid, i32);

/// The memory of a session without its partitions, in bytes.
const SESSION_BYTES: usize = 2 << 10;

/// The memory of a partition without the name of its topic, in bytes.
const PARTITION_BYTES: usize = 400;

/// Returns the memory of the session that a request creates, in bytes.
pub(super) fn session_bytes(request: &FetchRequest) -> usize {
    let bytes = |topic: &FetchTopic| topic.partitions.len() * (PARTITION_BYTES + topic.topic.len());
    SESSION_BYTES + request.topics.iter().map(bytes).sum::<usize>()
}

/// Returns the epoch after `epoch`.
pub(super) fn next_epoch(epoch: i32) -> i32 {
    if epoch == i32::MAX { 1 } else { epoch.saturating_add(1) }
}

/// A fetch session. Its lock is held only briefly, because a waiting fetch has its own copy of the
/// partitions.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) id: i32,
    /// Whether requests identify topics by id (since version 13).
    by_id: bool,
    state: Mutex<SessionState>,
    /// Notified when an idle partition changes.
    news: Arc<Notify>,
}

#[derive(Debug, Default)]
struct SessionState {
    /// Epoch that the next request must have.
    epoch: i32,
    /// Partitions in the order in which responses are filled. A partition that returned records
    /// moves to the end, so that all partitions get their turn.
    partitions: BTreeMap<i64, SessionPartition>,
    positions: HashMap<PartitionKey, i64>,
    first_position: i64,
    next_position: i64,
    /// The combined length of the topic names of all partitions.
    name_bytes: usize,
}

#[derive(Debug)]
struct SessionPartition {
    key: PartitionKey,
    request: FetchPartition,
    /// High watermark, last stable offset and log start offset in the last response. `None` if the
    /// next response must contain them regardless of changes.
    last_sent: Option<[i64; 3]>,
    /// Set while fetches skip the partition.
    idle: Option<IdlePartition>,
}

/// The session of a Fetch request.
#[derive(Debug)]
pub(crate) enum FetchContext {
    /// The request contains all partitions and creates no session.
    Sessionless,
    /// The request contains all partitions and creates a session.
    Full {
        /// The owner of the session.
        owner: Owner,
        /// See [`Session::by_id`].
        by_id: bool,
    },
    /// The request continues a session.
    Incremental(ActiveSession),
}

/// A session that a request continues.
#[derive(Debug)]
pub(crate) struct ActiveSession {
    pub(super) session: Arc<Session>,
    /// Epoch of the session after the request.
    pub(super) epoch: i32,
}

impl Session {
    /// Creates a session from its first request and response.
    pub(super) fn new(id: i32, by_id: bool, request: &FetchRequest, response: &FetchResponse) -> Self {
        let mut state = SessionState { epoch: 1, ..SessionState::default() };
        state.add_partitions(by_id, &request.topics);
        for topic in &response.responses {
            let name: Arc<str> = key_name(by_id, &topic.topic).into();
            for data in &topic.partitions {
                state.record_response(&(Arc::clone(&name), topic.topic_id, data.partition_index), data);
            }
        }
        Self { id, by_id, state: Mutex::new(state), news: Arc::default() }
    }

    /// Applies the changes in `request` and adds all partitions to it that are not idle. Returns
    /// the new epoch.
    pub(super) fn apply_request(
        &self,
        by_id: bool,
        request: &mut FetchRequest,
        now: Instant,
    ) -> Result<i32, ErrorCode> {
        let mut state = self.lock();
        if request.session_epoch != state.epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if by_id != self.by_id {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        state.add_partitions(by_id, &std::mem::take(&mut request.topics));
        for topic in std::mem::take(&mut request.forgotten_topics_data) {
            let name: Arc<str> = key_name(by_id, &topic.topic).into();
            for partition in topic.partitions {
                state.remove_partition(&(Arc::clone(&name), topic.topic_id, partition));
            }
        }
        state.epoch = next_epoch(state.epoch);
        state.activate_changed(request.max_wait_ms, now);
        request.topics = state.topics();
        Ok(state.epoch)
    }

    /// Returns the number of partitions, and the memory in bytes.
    pub(super) fn size(&self) -> (usize, usize) {
        let state = self.lock();
        let len = state.partitions.len();
        (len, SESSION_BYTES + len * PARTITION_BYTES + state.name_bytes)
    }

    fn lock(&self) -> MutexGuard<'_, SessionState> {
        abort_if_poisoned(self.state.lock())
    }
}

impl SessionState {
    fn add_partitions(&mut self, by_id: bool, topics: &[FetchTopic]) {
        for topic in topics {
            let name: Arc<str> = key_name(by_id, &topic.topic).into();
            for request in &topic.partitions {
                let key = (Arc::clone(&name), topic.topic_id, request.partition);
                let known = self.positions.get(&key).and_then(|position| self.partitions.get_mut(position));
                match known {
                    Some(entry) => {
                        // The client may not have processed the last response.
                        entry.last_sent = None;
                        entry.idle = None;
                        entry.request.clone_from(request);
                    }
                    None => {
                        let entry = SessionPartition {
                            key: key.clone(),
                            request: request.clone(),
                            last_sent: None,
                            idle: None,
                        };
                        self.name_bytes += name.len();
                        self.positions.insert(key, self.next_position);
                        self.partitions.insert(self.next_position, entry);
                        self.next_position += 1;
                    }
                }
            }
        }
    }

    fn remove_partition(&mut self, key: &PartitionKey) {
        if let Some(position) = self.positions.remove(key) {
            self.partitions.remove(&position);
            self.name_bytes = self.name_bytes.saturating_sub(key.0.len());
        }
    }

    /// Ends the idle state of partitions that must be read again. Returns whether there are any.
    fn activate_changed(&mut self, max_wait_ms: i32, now: Instant) -> bool {
        let expiry = idle::expiry(max_wait_ms, now);
        let mut is_any = false;
        for entry in self.partitions.values_mut() {
            is_any |= entry.idle.take_if(|idle| idle.must_be_read(expiry)).is_some();
        }
        is_any
    }

    /// Returns the partitions that are not idle, in order and grouped by topic.
    fn topics(&self) -> Vec<FetchTopic> {
        let mut topics: Vec<FetchTopic> = Vec::new();
        let active = self.partitions.values().filter(|entry| entry.idle.is_none());
        for SessionPartition { key: (name, topic_id, _), request, .. } in active {
            match topics.last_mut().filter(|it| it.topic_id == *topic_id && *it.topic == **name) {
                Some(topic) => topic.partitions.push(request.clone()),
                None => topics.push(FetchTopic {
                    topic: name.to_string(),
                    topic_id: *topic_id,
                    partitions: vec![request.clone()],
                }),
            }
        }
        topics
    }

    /// Stores the state that a response reports for a partition. Returns whether the response must
    /// contain the partition.
    fn record_response(&mut self, key: &PartitionKey, data: &PartitionData) -> bool {
        let Some(position) = self.positions.get_mut(key) else { return true };
        let Some(entry) = self.partitions.get_mut(position) else { return true };
        let offsets = [data.high_watermark, data.last_stable_offset, data.log_start_offset];
        let has_records = !data.records.is_empty();
        let failed = !data.error_code.is_none();
        let has_news = has_records
            || failed
            || entry.last_sent != Some(offsets)
            // A follower with an older high watermark gets an immediate response (KIP-1166), so the
            // response must contain the partition.
            || data.high_watermark > entry.request.high_watermark
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.epoch >= 0
            || data.diverging_epoch.end_offset >= 0;
        // The client must also learn when the error clears.
        entry.last_sent = (!failed).then_some(offsets);
        if has_records && let Some(entry) = self.partitions.remove(position) {
            *position = self.next_position;
            self.partitions.insert(self.next_position, entry);
            self.next_position += 1;
        }
        has_news
    }
}

impl FetchContext {
    /// Whether the request continues a session. The session then has partitions, even if all of
    /// them are idle and the request has none.
    pub(crate) fn is_incremental(&self) -> bool {
        matches!(self, Self::Incremental(_))
    }

    /// Returns the notification that a long poll waits for. Idle partitions already notify it.
    pub(crate) fn news(&self) -> Arc<Notify> {
        match self {
            Self::Incremental(ActiveSession { session, .. })
                if session.lock().partitions.values().any(|entry| entry.idle.is_some()) =>
            {
                Arc::clone(&session.news)
            }
            _ => Arc::default(),
        }
    }

    /// Adds the idle partitions that must be read again to `request`. Returns whether there are
    /// any. They no longer notify [`news`](Self::news), so a long poll must watch them itself.
    pub(crate) fn add_changed_partitions(&self, request: &mut FetchRequest, now: Instant) -> bool {
        let Self::Incremental(ActiveSession { session, epoch }) = self else { return false };
        let mut state = session.lock();
        let is_any = state.epoch == *epoch && state.activate_changed(request.max_wait_ms, now);
        if is_any {
            request.topics = state.topics();
        }
        is_any
    }

    /// Lets later fetches skip these partitions. They must come from the read that is sent as the
    /// response, so that the follower has their offsets.
    pub(crate) fn set_idle(&self, caught_up: Vec<CaughtUpPartition>) {
        let Self::Incremental(ActiveSession { session, epoch }) = self else { return };
        if caught_up.is_empty() || !session.by_id {
            return;
        }
        let no_name: Arc<str> = "".into();
        let mut state = session.lock();
        if state.epoch != *epoch {
            return;
        }
        let SessionState { partitions, positions, .. } = &mut *state;
        for read in caught_up {
            let name = read.partition.name();
            let key = (Arc::clone(&no_name), name.topic_id.0, name.partition.0);
            if let Some(entry) = positions.get(&key).and_then(|position| partitions.get_mut(position)) {
                entry.idle = Some(IdlePartition::new(read, &session.news));
            }
        }
    }

    /// Serves the next records of these partitions first, as FQ-CoDel does with sparse flows
    /// (RFC 8290). They would otherwise wait for the turn of each partition with a backlog.
    pub(crate) fn move_to_front(&self, moved: &[(TopicId, i32)]) {
        let Self::Incremental(ActiveSession { session, .. }) = self else { return };
        let no_name: Arc<str> = "".into();
        let mut state = session.lock();
        let SessionState { partitions, positions, first_position, .. } = &mut *state;
        for (topic_id, partition) in moved.iter().rev() {
            if let Some(position) = positions.get_mut(&(Arc::clone(&no_name), topic_id.0, *partition))
                && let Some(entry) = partitions.remove(position)
            {
                *first_position -= 1;
                *position = *first_position;
                partitions.insert(*position, entry);
            }
        }
    }

    /// Returns a response without partitions. It does not change the session.
    pub(crate) fn empty_response(&self) -> FetchResponse {
        let session_id = match self {
            Self::Sessionless | Self::Full { .. } => 0,
            Self::Incremental(active) => active.session.id,
        };
        FetchResponse { session_id, ..FetchResponse::default() }
    }

    /// Finalizes the response: removes unchanged partitions and sets the session id.
    pub(crate) fn finish(
        self,
        sessions: &FetchSessions,
        request: &FetchRequest,
        response: &mut FetchResponse,
        now: Instant,
    ) {
        match self {
            Self::Sessionless => {}
            Self::Full { owner, by_id } => {
                response.session_id = sessions.create_session(&owner, by_id, request, response, now);
            }
            Self::Incremental(ActiveSession { session, epoch }) => {
                let mut state = session.lock();
                if state.epoch != epoch {
                    // Another request in the same session was processed in the meantime. Correct
                    // clients never do this.
                    *response = FetchResponse {
                        error_code: ErrorCode::INVALID_FETCH_SESSION_EPOCH,
                        ..FetchResponse::default()
                    };
                    return;
                }
                response.session_id = session.id;
                for topic in &mut response.responses {
                    let FetchableTopicResponse { topic: name, topic_id, partitions } = topic;
                    let name: Arc<str> = key_name(session.by_id, name).into();
                    partitions.retain(|data| {
                        state.record_response(&(Arc::clone(&name), *topic_id, data.partition_index), data)
                    });
                }
                response.responses.retain(|topic| !topic.partitions.is_empty());
            }
        }
    }
}

/// Returns the topic name for the partition key, or an empty name if the id identifies the topic.
fn key_name(by_id: bool, name: &str) -> &str {
    if by_id { "" } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_without_a_backlog_overtake_the_others() {
        let partitions = (0..4).map(|partition| FetchPartition { partition, ..FetchPartition::default() });
        let topics = vec![FetchTopic { partitions: partitions.collect(), ..FetchTopic::default() }];
        let request = FetchRequest { topics, ..FetchRequest::default() };
        let session = Arc::new(Session::new(1, true, &request, &FetchResponse::default()));
        let context = FetchContext::Incremental(ActiveSession { session: Arc::clone(&session), epoch: 1 });
        for (moved, expected) in [([1, 3], [1, 3, 0, 2]), ([3, 9], [3, 1, 0, 2])] {
            context.move_to_front(&moved.map(|partition| (TopicId(Uuid::nil()), partition)));
            let order: Vec<_> = session.lock().topics()[0].partitions.iter().map(|it| it.partition).collect();
            assert_eq!(order, expected);
        }
    }
}
