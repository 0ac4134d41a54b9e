//! One fetch session: a client's partitions and the state last sent to it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::pool::Owner;
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest, FetchResponse,
        fetch::{FetchPartition, FetchTopic, FetchableTopicResponse, PartitionData},
    },
};
use replica_manager::{ChangedPartitions, EventMark, Watch};
use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;
use uuid::Uuid;

/// A partition, identified by either topic name or topic id. The unused one is empty.
type PartitionKey = (Arc<str>, Uuid, i32);

/// The memory of a session without its partitions, in bytes.
const SESSION_BYTES: usize = 2 << 10;

/// The memory of a partition without the name of its topic, in bytes.
const PARTITION_BYTES: usize = 400;

/// The interval at which idle partitions are read anyway. This reports a better replica or a lost
/// permission that neither an event nor the metadata reveals.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The inputs of a read that are not part of its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadConditions {
    /// Counts the changes of the metadata, which includes the ACLs.
    pub(crate) metadata_changes: u64,
    pub(crate) isolation_level: i8,
}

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
    /// The positions of idle partitions that have changed.
    changed: Arc<ChangedPartitions>,
}

#[derive(Debug, Default)]
struct SessionState {
    /// Epoch that the next request must have.
    epoch: i32,
    /// Partitions in the order in which responses are filled. A partition that returned records
    /// moves to the end, so that all partitions get their turn.
    partitions: BTreeMap<u64, SessionPartition>,
    positions: HashMap<PartitionKey, u64>,
    /// The positions of the partitions that are not idle.
    active: BTreeSet<u64>,
    /// The conditions under which partitions became idle, and the time since which they apply.
    conditions: Option<(ReadConditions, Instant)>,
    next_position: u64,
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
    idle: Option<Watch>,
}

/// The session of a Fetch request.
#[derive(Debug)]
pub(crate) enum FetchContext {
    /// The request contains all partitions and creates no session.
    Sessionless,
    /// The request contains all partitions and creates a session.
    Full {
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
        Self { id, by_id, state: Mutex::new(state), changed: Arc::default() }
    }

    /// Applies the changes in `request` and adds all partitions to it that are not idle. Returns
    /// the new epoch.
    pub(super) fn apply_request(&self, by_id: bool, request: &mut FetchRequest) -> Result<i32, ErrorCode> {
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
                let position = self.positions.get(&key).copied().unwrap_or(self.next_position);
                self.active.insert(position);
                match self.partitions.get_mut(&position) {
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
            self.active.remove(&position);
            self.name_bytes = self.name_bytes.saturating_sub(key.0.len());
        }
    }

    /// Returns the partitions that are not idle, in order and grouped by topic.
    fn topics(&self) -> Vec<FetchTopic> {
        let mut topics: Vec<FetchTopic> = Vec::new();
        let active = self.active.iter().filter_map(|position| self.partitions.get(position));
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
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.epoch >= 0
            || data.diverging_epoch.end_offset >= 0;
        // The client must also learn when the error clears.
        entry.last_sent = (!failed).then_some(offsets);
        if has_records && let Some(entry) = self.partitions.remove(position) {
            self.active.remove(position);
            self.active.insert(self.next_position);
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

    /// Waits until an idle partition changes. Cancel safe.
    pub(crate) async fn wait_for_change(&self) {
        match self {
            Self::Incremental(ActiveSession { session, epoch }) if session.lock().epoch == *epoch => {
                session.changed.wait().await
            }
            _ => std::future::pending().await,
        }
    }

    /// Ends the idle state of the partitions that must be read again, which are all of them without
    /// `conditions`. If there are any, returns all partitions that are not idle.
    pub(crate) fn activate_changed(
        &self,
        conditions: Option<ReadConditions>,
        now: Instant,
    ) -> Option<Vec<FetchTopic>> {
        let Self::Incremental(ActiveSession { session, epoch }) = self else { return None };
        let mut state = session.lock();
        if state.epoch != *epoch {
            return None;
        }
        let mut changed = session.changed.take();
        if state
            .conditions
            .is_none_or(|(known, since)| Some(known) != conditions || since + REFRESH_INTERVAL <= now)
        {
            state.conditions = conditions.map(|conditions| (conditions, now));
            changed = state.partitions.keys().copied().collect();
        }
        let before = state.active.len();
        for position in changed {
            if let Some(entry) = state.partitions.get_mut(&position) {
                entry.idle = None;
                state.active.insert(position);
            }
        }
        (state.active.len() > before).then(|| state.topics())
    }

    /// Lets later fetches skip the partitions of `request` with these ascending indexes. They must
    /// come from the read that is sent as the response, so that the consumer has their offsets.
    pub(crate) fn set_idle(&self, request: &FetchRequest, caught_up: Vec<(usize, EventMark)>) {
        let Self::Incremental(ActiveSession { session, epoch }) = self else { return };
        let mut state = session.lock();
        if state.epoch != *epoch || state.conditions.is_none() {
            return;
        }
        let SessionState { partitions, positions, active, .. } = &mut *state;
        let keys = request.topics.iter().flat_map(|topic| {
            let name: Arc<str> = key_name(session.by_id, &topic.topic).into();
            topic.partitions.iter().map(move |it| (Arc::clone(&name), topic.topic_id, it.partition))
        });
        let mut keys = keys.enumerate();
        for (index, mark) in caught_up {
            if let Some((_, key)) = keys.find(|(at, _)| *at == index)
                && let Some(position) = positions.get(&key)
                && let Some(entry) = partitions.get_mut(position)
                && let Some(watch) = mark.watch_once(&session.changed, *position)
            {
                entry.idle = Some(watch);
                active.remove(position);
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
}

impl ActiveSession {
    /// Removes unchanged partitions from the response and sets the session id.
    pub(super) fn finish(self, response: &mut FetchResponse) {
        let Self { session, epoch } = self;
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

/// Returns the topic name for the partition key, or an empty name if the id identifies the topic.
fn key_name(by_id: bool, name: &str) -> &str {
    if by_id { "" } else { name }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use futures_util::FutureExt as _;
    use record_batch::BatchBuilder;
    use replica::Acks;
    use replica_manager::testing::{self, ME};

    use super::*;

    /// With 1,000 fetches a second, a consumer reaches it in 25 days.
    #[test]
    fn the_highest_epoch_is_followed_by_1() {
        assert_eq!([1, i32::MAX - 1, i32::MAX].map(next_epoch), [2, i32::MAX, 1]);
    }

    #[test]
    fn idle_partitions_are_read_again_only_after_a_change() {
        let configs = [].into();
        let logs = [(); 3].map(|()| testing::partition(&SimDisk::new(), &configs, &[], &[ME], &[ME]));
        let commit = |index: usize| {
            let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap();
            logs[index].produce(batch.into(), Acks::All).unwrap();
            testing::flush(&logs[index]);
        };
        let marks = || logs.iter().map(|log| log.commit_mark()).enumerate().collect();
        let partitions = (0..3).map(|partition| FetchPartition { partition, ..FetchPartition::default() });
        let topics = vec![FetchTopic { partitions: partitions.collect(), ..FetchTopic::default() }];
        let request = FetchRequest { topics, ..FetchRequest::default() };
        let session = Arc::new(Session::new(1, true, &request, &FetchResponse::default()));
        let context = FetchContext::Incremental(ActiveSession { session: Arc::clone(&session), epoch: 1 });
        let now = Instant::now();
        let read = |changes: Option<u64>, now| -> Vec<i32> {
            context.activate_changed(
                changes.map(|metadata_changes| ReadConditions { metadata_changes, isolation_level: 0 }),
                now,
            );
            session.lock().topics().iter().flat_map(|it| &it.partitions).map(|it| it.partition).collect()
        };
        assert_eq!(read(Some(1), now), [0, 1, 2]);
        let before_commit = marks();
        commit(0);
        context.set_idle(&request, before_commit);
        assert_eq!(read(Some(1), now), [0], "a commit during the read is not missed");
        assert!(context.wait_for_change().now_or_never().is_none());
        commit(2);
        assert!(context.wait_for_change().now_or_never().is_some());
        assert_eq!(read(Some(1), now), [0, 2]);
        session.lock().add_partitions(true, &request.topics);
        assert_eq!(read(Some(1), now), [0, 1, 2], "the consumer has listed them");
        for (changes, now) in [(Some(2), now), (Some(2), now + REFRESH_INTERVAL), (None, now)] {
            context.set_idle(&request, marks());
            assert!(session.lock().topics().is_empty());
            assert_eq!(read(changes, now), [0, 1, 2]);
        }
    }
}
