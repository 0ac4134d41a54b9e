//! [`GroupPartitions`]: finds the state of a partition for a share group, or loads it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use common::{
    LeaderEpoch, Offset, TopicId,
    pool::{Charge, Requester},
};
use kafka_wire::ErrorCode;
use replica::Isolation;
use replica_manager::{LeaderLog, OffsetLookup, OffsetSpec, Partition, PartitionError};
use runtime::{TaskKind, Tasks, clock, lock::abort_if_poisoned};
use settings::OffsetReset;
use share::{InitializeState, Owner, ReadState, ShareState, StateKey, WriteState};
use tokio::sync::OnceCell;
use uuid::Uuid;

use crate::{
    dead_letters,
    group_partition::{GroupPartition, RunningPartition, STATE_BYTES, ShareServices},
    memory::{NO_MEMORY, ShareReader},
    settings::ShareGroupSettings,
};

/// The minimum number of slots before ended slots are swept.
const SWEEP_LEN_MIN: usize = 64;

/// The minimum time between two searches for idle states, in ms.
const EVICTION_INTERVAL_MS: i64 = 1_000;

/// The share group states for the partitions that this broker leads.
#[derive(Debug)]
pub struct GroupPartitions {
    pub(crate) tasks: Tasks,
    pub(crate) services: Arc<ShareServices>,
    slots: Mutex<Slots>,
}

/// The states by key.
#[derive(Debug, Default)]
struct Slots {
    by_key: BTreeMap<StateKey, Slot>,
    /// When there are this many slots, adding a state first removes the slots that have ended.
    sweep_len: usize,
    /// The time of the last search for idle states.
    evicted_ms: Option<i64>,
}

/// A state that is loaded or being loaded. Concurrent requests share the load.
#[derive(Debug, Clone)]
struct Slot {
    epoch: LeaderEpoch,
    loaded: Arc<OnceCell<Arc<GroupPartition>>>,
}

impl Slots {
    /// Adds a slot. Ended slots are swept whenever the total number of slots has doubled, so the
    /// amortized cost is constant.
    fn insert(&mut self, key: StateKey, slot: Slot) {
        if self.by_key.len() >= self.sweep_len {
            self.by_key.retain(|_, slot| slot.is_in_use());
            self.sweep_len = self.by_key.len().saturating_mul(2).max(SWEEP_LEN_MIN);
        }
        self.by_key.insert(key, slot);
    }

    /// Removes the states that are idle or have ended. The next request loads them again.
    fn evict_idle(&mut self, now_ms: i64) {
        if self.evicted_ms.is_none_or(|evicted_ms| now_ms - evicted_ms >= EVICTION_INTERVAL_MS) {
            self.evicted_ms = Some(now_ms);
            let is_evicted = |slot: &Slot| slot.loaded.get().is_some_and(|it| it.evict_if_idle(now_ms));
            self.by_key.retain(|_, slot| slot.is_in_use() && !is_evicted(slot));
        }
    }

    /// Returns the loaded states of a group.
    fn of_group(&self, group_id: &str) -> Vec<Arc<GroupPartition>> {
        let first = StateKey::new(group_id, TopicId(Uuid::nil()), i32::MIN);
        let of_group = self.by_key.range(first..).take_while(|(key, _)| &*key.group_id == group_id);
        of_group.filter_map(|(_, slot)| slot.loaded.get().cloned()).collect()
    }
}

impl Slot {
    /// Whether requests can still use the state, or are loading it.
    fn is_in_use(&self) -> bool {
        match self.loaded.get() {
            Some(loaded) => loaded.is_current(),
            // If no request is loading the state, the last attempt has failed.
            None => Arc::strong_count(&self.loaded) > 1,
        }
    }
}

/// How to continue if the stored state has no start offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingStart<'a> {
    /// Start at `share.auto.offset.reset`, or at the first dead letter. The requester is charged
    /// for a new state.
    Determine(&'a Requester),
    /// Return GROUP_ID_NOT_FOUND, because the group coordinator determines the offset.
    Refuse,
}

impl GroupPartitions {
    pub fn new(tasks: Tasks, services: ShareServices) -> Self {
        Self { tasks, services: Arc::new(services), slots: Mutex::default() }
    }

    /// Returns the state of a partition for a group. Loads it if necessary.
    ///
    /// # Errors
    /// Returns NOT_LEADER_OR_FOLLOWER if this broker does not lead the partition, [`NO_MEMORY`],
    /// or the error from the state's owner.
    pub async fn get(
        &self,
        reader: &ShareReader,
        group_id: &str,
        partition: &Arc<Partition>,
        missing_start: MissingStart<'_>,
    ) -> Result<Arc<GroupPartition>, ErrorCode> {
        let name = partition.name();
        let key = StateKey::new(group_id, name.topic_id, name.partition.0);
        loop {
            let Some((epoch, true)) = partition.leader_epoch() else {
                return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            };
            let slot = self.slot(&key, epoch);
            let load = || async {
                let memory = self.charge(reader, &key)?;
                let loaded = Arc::new(self.load(&key, partition, epoch, missing_start, memory).await?);
                self.spawn(&loaded);
                Ok::<_, ErrorCode>(loaded)
            };
            let loaded = Arc::clone(slot.loaded.get_or_try_init(load).await?);
            if self.lock().by_key.get(&key).is_some_and(|known| Arc::ptr_eq(&known.loaded, &slot.loaded)) {
                return Ok(loaded);
            }
            // An administrator has changed the stored state while it was being loaded.
            loaded.stop();
        }
    }

    /// Reserves the memory for a state. Idle states make room for it.
    fn charge(&self, reader: &ShareReader, key: &StateKey) -> Result<Charge, ErrorCode> {
        let memory = &self.services.memory;
        let bytes = STATE_BYTES + key.group_id.len();
        if memory.room(reader) < bytes {
            self.lock().evict_idle(self.services.now_ms());
        }
        memory.try_charge(reader, bytes).ok_or(NO_MEMORY)
    }

    /// Starts the task of a state.
    fn spawn(&self, partition: &Arc<GroupPartition>) {
        let running = RunningPartition(Arc::clone(partition));
        self.tasks.spawn(TaskKind::Group, "share.partition", move |stop| async move {
            let RunningPartition(partition) = &running;
            let work = async { tokio::join!(partition.run(), partition.write_dead_letters()) };
            let work = async {
                tokio::select! {
                    _ = work => {}
                    () = partition.follow_log() => {}
                }
            };
            let _ = stop.or(work).await;
        });
    }

    /// Returns the slot for a state. Replaces one that has ended.
    fn slot(&self, key: &StateKey, epoch: LeaderEpoch) -> Slot {
        let mut slots = self.lock();
        let is_usable =
            |slot: &&Slot| slot.epoch == epoch && slot.loaded.get().is_none_or(|loaded| loaded.is_current());
        if let Some(slot) = slots.by_key.get(key).filter(is_usable) {
            return slot.clone();
        }
        let slot = Slot { epoch, loaded: Arc::default() };
        slots.insert(key.clone(), slot.clone());
        slot
    }

    /// Releases all records that a member of a group holds on this broker.
    pub fn release(&self, group_id: &str, owner: &Owner) {
        let partitions = self.lock().of_group(group_id);
        for partition in partitions {
            partition.release(owner);
        }
    }

    /// Forgets a state, because an administrator has reset the stored state to `state_epoch`, or
    /// has deleted it (`None`). Has no effect if a request is repeated.
    pub(crate) fn forget(&self, key: &StateKey, state_epoch: Option<i32>) {
        let mut slots = self.lock();
        let loaded = slots.by_key.get(key).and_then(|slot| slot.loaded.get().cloned());
        let versions = loaded.as_ref().zip(state_epoch);
        if versions.is_some_and(|(partition, state_epoch)| partition.state_epoch >= state_epoch) {
            return;
        }
        slots.by_key.remove(key);
        drop(slots);
        if let Some(partition) = loaded {
            partition.stop();
        }
    }

    /// Returns two counts: the records in progress (held by members or awaiting a dead letter), and
    /// those awaiting a dead letter.
    pub(crate) fn count_records(&self) -> (i64, i64) {
        self.current().iter().fold((0, 0), |(in_progress, dead), partition| {
            let state = partition.lock();
            (in_progress + state.records.count_in_progress(), dead + state.records.count_dead())
        })
    }

    /// Returns the states that requests can use.
    pub(crate) fn current(&self) -> Vec<Arc<GroupPartition>> {
        let mut loaded: Vec<_> =
            self.lock().by_key.values().filter_map(|slot| slot.loaded.get().cloned()).collect();
        loaded.retain(|partition| partition.is_current());
        loaded
    }

    fn lock(&self) -> MutexGuard<'_, Slots> {
        abort_if_poisoned(self.slots.lock())
    }

    async fn load(
        &self,
        key: &StateKey,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        missing_start: MissingStart<'_>,
        memory: Charge,
    ) -> Result<GroupPartition, ErrorCode> {
        let mut stored = match missing_start {
            MissingStart::Determine(requester) => self.read_state(key, epoch, requester).await?,
            MissingStart::Refuse => self.read_started(key, epoch).await?,
        };
        if stored.start.is_none() {
            self.store_first_offset(key, partition, epoch, stored.state_epoch).await?;
            stored = self.read_started(key, epoch).await?;
        }
        if let Some(reset) = reset_after_loss(key, partition, epoch, &stored)? {
            let withdrawal = WriteState { leader_epoch: Some(epoch), ..stored.withdrawal(key.clone()) };
            self.services.states.write(withdrawal).await?;
            self.initialize(reset, &Requester::CLUSTER).await?;
            stored = self.read_started(key, epoch).await?;
        }
        let services = Arc::clone(&self.services);
        Ok(GroupPartition::new(key.clone(), Arc::clone(partition), epoch, &stored, memory, services))
    }

    /// Reads a state, and initializes it if the group coordinator has not done so. This can happen
    /// because records can be fetched without an assignment.
    async fn read_state(
        &self,
        key: &StateKey,
        epoch: LeaderEpoch,
        requester: &Requester,
    ) -> Result<ShareState, ErrorCode> {
        self.initialize(InitializeState { key: key.clone(), state_epoch: 0, start: None }, requester).await?;
        let stored = self.services.states.read(ReadState { key: key.clone(), leader_epoch: Some(epoch) });
        stored.await?.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Initializes a state, unless it already has this epoch or a higher one.
    async fn initialize(&self, request: InitializeState, requester: &Requester) -> Result<(), ErrorCode> {
        match self.services.states.initialize(request, requester).await {
            Ok(()) | Err(ErrorCode::FENCED_STATE_EPOCH) => Ok(()),
            Err(code) => Err(code),
        }
    }

    /// Reads a state that has a start offset.
    async fn read_started(&self, key: &StateKey, epoch: LeaderEpoch) -> Result<ShareState, ErrorCode> {
        let states = &self.services.states;
        if !states.can_exist() {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        let stored = states.read(ReadState { key: key.clone(), leader_epoch: Some(epoch) }).await?;
        stored.filter(|state| state.start.is_some()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
    }

    /// Determines where a new group starts, and stores the offset. Otherwise, the next leader could
    /// skip records that were not acknowledged. Has no effect if a reader of the REST API has
    /// started the group in the meantime.
    async fn store_first_offset(
        &self,
        key: &StateKey,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        state_epoch: i32,
    ) -> Result<(), ErrorCode> {
        let services = &self.services;
        let settings = ShareGroupSettings::of(&key.group_id, &services.config, &services.image);
        let topic = services.image.read(|state| state.topic_by_id(key.topic_id).cloned());
        let own = dead_letters::topic_name(&key.group_id, &services.config, &services.image);
        let has_dead_letters = topic.is_some_and(|topic| {
            own.as_deref() == Some(topic.topic_name.as_str())
                || services.config.of_topic(&topic).accepts_dead_letters
        });
        let reset = if has_dead_letters { OffsetReset::Earliest } else { settings.offset_reset };
        let start = first_offset(partition, reset, epoch).await;
        let start = start.map_err(|error| error.code())?;
        let state_epoch = state_epoch.saturating_add(1);
        self.initialize(
            InitializeState { key: key.clone(), state_epoch, start: Some(start) },
            &Requester::CLUSTER,
        )
        .await
    }
}

/// Returns a reset request if the group has finished records beyond the log end, which happens when
/// an unclean election truncates the log.
///
/// Without a reset, the group would skip new records at the same offsets. After it, the group may
/// receive earlier records again.
fn reset_after_loss(
    key: &StateKey,
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    stored: &ShareState,
) -> Result<Option<InitializeState>, ErrorCode> {
    // This fails on a leader that lacks committed records and is about to step down.
    let end = LeaderLog::new(partition, epoch).range().map_err(|error| error.code())?.end;
    let used = stored.batches.last().map(|batch| batch.last + 1).max(stored.start);
    if used <= Some(end) {
        return Ok(None);
    }
    tracing::warn!(
        event = "share.records_lost",
        %key,
        "the log ends at offset {end}, but the group has already received later records"
    );
    let state_epoch = stored.state_epoch.saturating_add(1);
    let start = stored.start.min(Some(end));
    Ok(Some(InitializeState { key: key.clone(), state_epoch, start }))
}

/// Returns the offset at which a new group starts.
async fn first_offset(
    partition: &Arc<Partition>,
    reset: OffsetReset,
    epoch: LeaderEpoch,
) -> Result<Offset, PartitionError> {
    let age = match reset {
        OffsetReset::Earliest => return find(partition, OffsetSpec::Earliest, epoch),
        OffsetReset::Latest => return find(partition, OffsetSpec::Latest, epoch),
        OffsetReset::ByDuration(age) => clock::as_signed_ms(age),
    };
    // Read the latest offset first, so that the group does not skip records written during the
    // search.
    let latest = find(partition, OffsetSpec::Latest, epoch)?;
    let since_ms = partition.services().wall_clock().now().ms.saturating_sub(age).max(0);
    let found = partition.find_since(since_ms, Isolation::ReadUncommitted, Some(epoch)).await?;
    Ok(found.map_or(latest, |found| found.offset))
}

/// Returns the first or the last offset of a partition, which needs no search.
fn find(partition: &Arc<Partition>, spec: OffsetSpec, epoch: LeaderEpoch) -> Result<Offset, PartitionError> {
    match partition.offset(spec, Isolation::ReadUncommitted, Some(epoch))? {
        OffsetLookup::Known(offset, _) => Ok(offset),
        OffsetLookup::Search(_) => Err(PartitionError::OffsetNotAvailable),
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::BrokerId;
    use replica::FollowerFetch;
    use replica_manager::testing::{self, EPOCH, ME};
    use settings::Configs;

    use super::*;

    #[test]
    fn a_leader_that_lacks_committed_records_resets_no_group() {
        let replicas = [ME, BrokerId(2)];
        let partition = testing::partition(&SimDisk::new(), &Configs::default(), &[], &replicas, &replicas);
        let (leader_epoch, _) = partition.leader_epoch().unwrap();
        let key = StateKey::new("g", TopicId(Uuid::nil()), 0);
        let stored = ShareState {
            state_epoch: 1,
            charged_to: Default::default(),
            leader_epoch: None,
            start: Some(Offset(5)),
            batches: Vec::new(),
            leader_data: Vec::new(),
        };
        let reset = || reset_after_loss(&key, &partition, leader_epoch, &stored);
        assert_eq!(reset().unwrap().unwrap().start, Some(Offset(0)), "no replica has reported the records");
        let fetch = FollowerFetch {
            broker_id: BrokerId(2),
            broker_epoch: EPOCH,
            leader_epoch,
            fetch_offset: Offset(5),
            last_fetched_epoch: Some(leader_epoch),
            log_start: Offset(0),
            high_watermark: Offset(5),
        };
        assert!(partition.accept_fetch(&fetch).is_err());
        assert_eq!(reset(), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }

    #[test]
    fn slots_without_a_state_are_removed() {
        let mut slots = Slots::default();
        let mut loading = Vec::new();
        for partition in 0..1_000 {
            let slot = Slot { epoch: LeaderEpoch(1), loaded: Arc::default() };
            if partition < 10 {
                loading.push(slot.clone());
            }
            slots.insert(StateKey::new("g", TopicId(Uuid::nil()), partition), slot);
            assert!(slots.by_key.len() <= SWEEP_LEN_MIN);
        }
        let known =
            |partition| slots.by_key.contains_key(&StateKey::new("g", TopicId(Uuid::nil()), partition));
        assert!((0..10).all(known), "a request is loading them");
    }
}
