//! [`ShareStates`]: the states of one partition of `__share_group_state`.

use std::{collections::BTreeMap, fmt, sync::Arc};

use common::{
    LeaderEpoch, Offset, TopicId,
    limits::GROUP_ID_BYTES_MAX,
    pool::{Charges, Class, Owner, Pool, Requester},
};
use thiserror::Error;

use super::merge::{are_ascending, merge};
use crate::{DeliveryState, StateBatch, count_finished, state_batch::STATE_BATCHES_MAX};

/// The memory charged for a state without its group id, in bytes. It includes the working copy at
/// the leader of the partition, and [`INCLUDED_BATCHES`].
const STATE_BYTES: usize = 4_096;

/// A state can always have this many batches, so typical groups continue without free memory.
const INCLUDED_BATCHES: usize = 64;

/// A partition that a share group consumes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateKey {
    pub group_id: Arc<str>,
    pub topic_id: TopicId,
    pub partition: i32,
}

impl StateKey {
    pub fn new(group_id: &str, topic_id: TopicId, partition: i32) -> Self {
        Self { group_id: group_id.into(), topic_id, partition }
    }
}

/// This string determines the partition of `__share_group_state`.
impl fmt::Display for StateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// The stored state of a share partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareState {
    /// Increases each time the offsets are reset.
    pub state_epoch: i32,
    /// The highest leader epoch that has used the state. `None` if no leader has used it yet.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first offset that is not finished. `None`: the first leader determines it.
    pub start: Option<Offset>,
    /// The states of records from the start offset on, in ascending order.
    pub batches: Vec<StateBatch>,
    /// Data that the leaders of the partition pass on to each other. A reset removes it.
    pub leader_data: Vec<u8>,
    /// The digest of the user who has created the state, and is charged for its memory.
    pub charged_to: Owner,
}

impl ShareState {
    /// Whether a rejected record waits for its dead letter.
    pub fn has_pending_letters(&self) -> bool {
        self.batches.iter().any(|batch| batch.state == DeliveryState::Archiving)
    }

    /// Returns a write that makes the records with pending dead letters available again, which
    /// permits a reset or a deletion.
    pub fn withdrawal(&self, key: StateKey) -> WriteState {
        let rejected = self.batches.iter().filter(|batch| batch.state == DeliveryState::Archiving);
        let batches =
            rejected.map(|batch| StateBatch { state: DeliveryState::Available, ..*batch }).collect();
        WriteState {
            key,
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start: None,
            batches,
            leader_data: Vec::new(),
        }
    }
}

/// A record with its key. A state of `None` removes it.
pub type StateRecord = (StateKey, Option<ShareState>);

/// Creates a state, or replaces one with a lower state epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitializeState {
    /// The share partition.
    pub key: StateKey,
    pub state_epoch: i32,
    /// The start offset. `None`: the first leader determines it.
    pub start: Option<Offset>,
}

/// Reads a state for a leader of the partition. Leaders with a lower epoch can no longer use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadState {
    /// The share partition.
    pub key: StateKey,
    /// The leader epoch. `None`: the reader does not lead the partition.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// Changes a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteState {
    /// The share partition.
    pub key: StateKey,
    /// The state epoch that the leader has read.
    pub state_epoch: i32,
    /// The leader epoch. If it is `None`, the epoch is not checked.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The start offset. `None`: unchanged.
    pub start: Option<Offset>,
    /// The changed records, in ascending order.
    pub batches: Vec<StateBatch>,
    /// See [`ShareState::leader_data`]. Empty: unchanged.
    pub leader_data: Vec<u8>,
}

/// The progress of a share partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateSummary {
    pub state_epoch: i32,
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first offset that is not finished.
    pub start: Option<Offset>,
    /// The number of finished records after the start offset.
    pub finished: i64,
}

/// The reason why a request is rejected. A rejected request has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum StateError {
    /// FENCED_STATE_EPOCH (124).
    #[error("the state epoch is {requested}, but the current one is {current}")]
    FencedStateEpoch { requested: i32, current: i32 },
    /// FENCED_LEADER_EPOCH (74).
    #[error("the leader epoch is {requested}, but the state belongs to epoch {current}")]
    FencedLeaderEpoch { requested: LeaderEpoch, current: LeaderEpoch },
    /// GROUP_MAX_SIZE_REACHED (81), as for other groups. Kafka has no such limit.
    #[error(
        "this user's share of the memory for the states of share groups is exhausted; delete unused \
         share groups, or raise `group.coordinator.memory.max.bytes`"
    )]
    MemoryExhausted,
    /// NON_EMPTY_GROUP (68). The state is the only trace of these dead letters.
    #[error("the group has unwritten dead letters, which would be lost; retry when they are written")]
    DeadLettersPending,
    /// INVALID_REQUEST (42).
    #[error("{0}")]
    Invalid(&'static str),
}

/// The states of all share partitions in one partition of `__share_group_state`.
///
/// Each change returns a record. The caller appends it, and responds when it is committed.
#[derive(Debug)]
pub struct ShareStates {
    states: BTreeMap<StateKey, ShareState>,
    /// Shared with the other partitions on this broker.
    pool: Pool,
    charges: Charges,
    bytes_max: usize,
}

impl Default for ShareStates {
    fn default() -> Self {
        Self::new(Pool::default(), usize::MAX)
    }
}

impl ShareStates {
    /// Creates an empty store that uses a pool of `bytes_max`.
    pub fn new(pool: Pool, bytes_max: usize) -> Self {
        Self { states: BTreeMap::new(), charges: Charges::new(&pool), pool, bytes_max }
    }

    /// Changes the size of the pool.
    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Applies a log record, even if it exceeds the memory limit.
    pub fn replay(&mut self, (key, state): StateRecord) {
        let charge = |state: &ShareState| (state.charged_to.clone(), memory_of(&key, &state.batches));
        self.charges.replace(self.states.get(&key).map(charge), state.as_ref().map(charge));
        match state {
            Some(state) => self.states.insert(key, state),
            None => self.states.remove(&key),
        };
    }

    /// Returns the keys of all states, sorted by group.
    pub fn keys(&self) -> impl Iterator<Item = &StateKey> {
        self.states.keys()
    }

    /// Returns a copy of all states, sorted by group.
    pub fn to_vec(&self) -> Vec<(StateKey, ShareState)> {
        self.states.iter().map(|(key, state)| (key.clone(), state.clone())).collect()
    }

    pub fn len(&self) -> usize {
        self.states.len()
    }

    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// Creates or resets a state. A repeated request has no effect, so it cannot undo progress.
    pub fn initialize(
        &mut self,
        request: InitializeState,
        requester: &Requester,
    ) -> Result<Option<StateRecord>, StateError> {
        let InitializeState { key, state_epoch: requested, start } = request;
        let charged_to = if let Some(state) = self.states.get(&key) {
            let current = state.state_epoch;
            if requested < current {
                return Err(StateError::FencedStateEpoch { requested, current });
            }
            if requested == current {
                return Ok(None);
            }
            if state.has_pending_letters() {
                return Err(StateError::DeadLettersPending);
            }
            state.charged_to.clone()
        } else if !(1..=GROUP_ID_BYTES_MAX).contains(&key.group_id.len()) {
            return Err(StateError::Invalid("the group id is empty or too long"));
        } else {
            let owner = requester.digest_owner();
            if !self.pool.admits_new(&owner, requester.class, memory_of(&key, &[]), self.bytes_max) {
                return Err(StateError::MemoryExhausted);
            }
            owner
        };
        let state = ShareState {
            state_epoch: requested,
            charged_to,
            leader_epoch: None,
            start,
            batches: Vec::new(),
            leader_data: Vec::new(),
        };
        Ok(Some(self.store(key, state)))
    }

    /// Returns a state, or `None` if it is not initialized. If the request has a higher leader
    /// epoch, also returns a record that stores it.
    ///
    /// # Errors
    /// Returns [`StateError::FencedLeaderEpoch`].
    pub fn read(
        &mut self,
        request: ReadState,
    ) -> Result<(Option<ShareState>, Option<StateRecord>), StateError> {
        let ReadState { key, leader_epoch } = request;
        let Some(state) = self.states.get(&key) else { return Ok((None, None)) };
        check_leader(state, leader_epoch)?;
        let state = state.clone();
        if leader_epoch.is_none() || leader_epoch == state.leader_epoch {
            return Ok((Some(state), None));
        }
        let state = ShareState { leader_epoch, ..state };
        let record = self.store(key, state.clone());
        Ok((Some(state), Some(record)))
    }

    /// Changes a state. The start offset never decreases within a state epoch.
    pub fn write(&mut self, request: WriteState) -> Result<StateRecord, StateError> {
        let WriteState { key, state_epoch: requested, leader_epoch, start, batches, leader_data } = request;
        let state = self.states.get(&key).ok_or(StateError::Invalid("the state is not initialized"))?;
        let current = state.state_epoch;
        if requested != current {
            return Err(StateError::FencedStateEpoch { requested, current });
        }
        check_leader(state, leader_epoch)?;
        if !are_ascending(&batches) {
            return Err(StateError::Invalid("the state batches are not in ascending order"));
        }
        let start = start.max(state.start);
        let batches = merge(&state.batches, &batches, start.unwrap_or_default());
        if batches.len() > STATE_BATCHES_MAX {
            return Err(StateError::Invalid("the state has too many batches"));
        }
        let growth = memory_of(&key, &batches).saturating_sub(memory_of(&key, &state.batches));
        let charged_to = state.charged_to.clone();
        if growth > 0 && !self.pool.admits(&charged_to, Class::Ordinary, growth, self.bytes_max) {
            return Err(StateError::MemoryExhausted);
        }
        let leader_epoch = leader_epoch.or(state.leader_epoch);
        let leader_data = if leader_data.is_empty() { state.leader_data.clone() } else { leader_data };
        Ok(self.store(
            key,
            ShareState { state_epoch: current, charged_to, leader_epoch, start, batches, leader_data },
        ))
    }

    /// Removes a state. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Returns [`StateError::DeadLettersPending`].
    pub fn delete(&mut self, key: &StateKey) -> Result<Option<StateRecord>, StateError> {
        if self.states.get(key).is_some_and(ShareState::has_pending_letters) {
            return Err(StateError::DeadLettersPending);
        }
        Ok(self.remove(key))
    }

    fn remove(&mut self, key: &StateKey) -> Option<StateRecord> {
        let (key, state) = self.states.remove_entry(key)?;
        self.charges.replace(Some((state.charged_to, memory_of(&key, &state.batches))), None);
        Some((key, None))
    }

    /// Returns the progress of a share partition. `None` if its state is not initialized.
    pub fn summary(&self, key: &StateKey) -> Option<StateSummary> {
        let ShareState { state_epoch, leader_epoch, start, ref batches, .. } = *self.states.get(key)?;
        Some(StateSummary { state_epoch, leader_epoch, start, finished: count_finished(batches) })
    }

    pub fn with_dead_letters(&self) -> Vec<(StateKey, StateSummary)> {
        let found = self.states.iter().filter(|(_, state)| state.has_pending_letters());
        found.filter_map(|(key, _)| Some((key.clone(), self.summary(key)?))).collect()
    }

    /// Returns the start offsets of all states that have one, sorted by group.
    pub fn starts(&self) -> Vec<(StateKey, Offset)> {
        self.states.iter().filter_map(|(key, state)| Some((key.clone(), state.start?))).collect()
    }

    /// Returns the topics that have states. The result can contain duplicates.
    pub fn topics(&self) -> impl Iterator<Item = TopicId> {
        self.states.keys().map(|key| key.topic_id)
    }

    /// Removes the states of deleted topics.
    pub fn delete_topics(&mut self, is_deleted: impl Fn(TopicId) -> bool) -> Vec<StateRecord> {
        let deleted = self.states.keys().filter(|key| is_deleted(key.topic_id));
        let deleted: Vec<StateKey> = deleted.cloned().collect();
        deleted.iter().filter_map(|key| self.remove(key)).collect()
    }

    fn store(&mut self, key: StateKey, state: ShareState) -> StateRecord {
        self.replay((key.clone(), Some(state.clone())));
        (key, Some(state))
    }
}

/// Returns the memory of a state in bytes. The leader has a second copy of the id and the batches.
fn memory_of(key: &StateKey, batches: &[StateBatch]) -> usize {
    let extra_batches = batches.len().saturating_sub(INCLUDED_BATCHES);
    STATE_BYTES + 2 * (key.group_id.len() + extra_batches * size_of::<StateBatch>())
}

/// Rejects a leader that has been superseded.
fn check_leader(state: &ShareState, requested: Option<LeaderEpoch>) -> Result<(), StateError> {
    match (requested, state.leader_epoch) {
        (Some(requested), Some(current)) if requested < current => {
            Err(StateError::FencedLeaderEpoch { requested, current })
        }
        _ => Ok(()),
    }
}
