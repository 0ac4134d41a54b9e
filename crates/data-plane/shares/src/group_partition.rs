//! [`GroupPartition`]: the records of a partition that a share group is processing, at the leader.
//!
//! Requests change the state under a short lock and wait for the write that stores their decision.
//! A task performs the writes one after the other. It also releases records whose locks have
//! expired, and writes [dead letters](super::dead_letters).

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::{BackOff, LeaderEpoch, Offset, pool::Charge};
use kafka_wire::ErrorCode;
use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use replica::Isolation;
use replica_manager::{OffsetLookup, OffsetSpec, Partition, PartitionEvent, Partitions};
use runtime::{RunningClock, lock::abort_if_poisoned};
use share::{
    AcknowledgeError, AcknowledgeKind, AcknowledgedRange, AcquiredRange, OffsetRange, Owner, SharePartition,
    ShareState, StateKey, StateWrite, WriteId, WriteState,
};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, sleep, sleep_until},
};

use crate::{
    ShareStateClient,
    dead_letters::{DeadLetterTopics, OwnerRules},
    leader_data::LeaderData,
    memory::{SharePool, ShareReader},
    settings::ShareGroupSettings,
    waiting_fetches::WaitingFetches,
};

/// The back-off after failed writes.
pub(crate) const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(2));

/// How long to retry a request while ownership of the state moves to another broker.
pub const OWNER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an idle state stays in memory. The next request loads it again.
const IDLE_MS: i64 = 600_000;

/// How long an idle state stays in memory if another state needs the memory.
const SCARCE_IDLE_MS: i64 = 10_000;

/// The memory of a state with its task and [`INCLUDED_RANGES`], without the group id.
pub(crate) const STATE_BYTES: usize = 8 << 10;

/// The number of ranges that need no further memory.
const INCLUDED_RANGES: usize = 16;

/// The memory of a range of records, with its entries in indexes.
const RANGE_BYTES: usize = 192;

/// The default reason for a rejection.
pub(crate) const REJECTED: &str = "rejected by a consumer";

pub(crate) type StoreResult = Result<(), ErrorCode>;

/// A partition as one share group sees it. It is valid for one leader epoch.
#[derive(Debug)]
pub struct GroupPartition {
    pub(crate) key: StateKey,
    pub(crate) partition: Arc<Partition>,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) state_epoch: i32,
    pub(crate) services: Arc<ShareServices>,
    state: Mutex<State>,
    /// The group's cached settings, with the metadata change count at which they were read.
    settings: Mutex<Option<(u64, ShareGroupSettings)>>,
    /// Held while a fetch reads the log, so that only one fetch per group reads at a time.
    pub(crate) reading: tokio::sync::Mutex<()>,
    /// Notified when a state must be stored, or when the next deadline changes.
    changed: Notify,
    /// Notified when records need dead letters.
    pub(crate) has_dead_records: Notify,
    /// Notified when dead letters are written, and when the state ends.
    pub(crate) letters_written: Notify,
}

/// Ends a state when its task ends, even after a panic. The next request then reloads the state.
#[derive(Debug)]
pub(crate) struct RunningPartition(pub(crate) Arc<GroupPartition>);

impl Drop for RunningPartition {
    fn drop(&mut self) {
        self.0.finish();
    }
}

/// The broker services that all share partitions use.
#[derive(Debug)]
pub struct ShareServices {
    pub(crate) config: LiveConfig,
    pub(crate) image: SharedImage,
    pub(crate) partitions: Partitions,
    pub(crate) states: ShareStateClient,
    pub(crate) dead_letter_topics: DeadLetterTopics,
    pub(crate) owner_rules: OwnerRules,
    /// The pool for the states.
    pub(crate) memory: SharePool,
    /// Time during which this broker is paused does not count towards record lock timeouts.
    pub(crate) clock: RunningClock,
}

/// The data behind the lock.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) records: SharePartition,
    /// The requests that wait for a write.
    stores: BTreeMap<WriteId, Vec<oneshot::Sender<StoreResult>>>,
    /// The rejection reasons for records whose dead letters have not been written yet, by offset.
    pub(crate) reasons: BTreeMap<i64, Arc<str>>,
    pub(crate) fetches: WaitingFetches,
    /// Why the last attempt to write dead letters has failed.
    pub(crate) letter_error: Option<String>,
    pub(crate) leader_data: LeaderData,
    /// Whether the reader who owns the dead letters is deleted or lacks a permission.
    pub(crate) is_reader_refused: bool,
    /// Charged to the reader of the latest delivery.
    memory: Charge,
    /// The part of `memory` that does not depend on the records.
    base_bytes: usize,
    /// When a read last held the records of the group.
    pub(crate) held_ms: Option<i64>,
    pub(crate) loaded_ms: i64,
    used_ms: i64,
    has_ended: bool,
}

impl State {
    /// Marks the state as in use.
    pub(crate) fn touch(&mut self, now_ms: i64) {
        self.used_ms = now_ms;
    }

    /// Whether no request can use the state any more.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns how many more records fit into `room_bytes`. A partition without records in progress
    /// can always deliver one.
    pub(crate) fn records_max(&self, room_bytes: usize) -> i64 {
        let included = INCLUDED_RANGES.saturating_sub(self.records.count_ranges_max());
        let records = i64::try_from(room_bytes / RANGE_BYTES + included).unwrap_or(i64::MAX);
        records.max(i64::from(self.records.count_in_progress() == 0))
    }

    /// Charges a delivery to its reader. The reader also owns the dead letters that expired locks
    /// cause, but does not take over pending ones.
    pub(crate) fn note_delivery(&mut self, reader: &ShareReader) {
        self.memory.transfer(&reader.owner);
        self.update_memory();
        if self.reasons.is_empty() && self.records.dead_records(1).is_empty() {
            self.leader_data.reader.clone_from(&reader.user);
        }
    }

    /// Lets a reader take over the dead letters of a user who cannot write them any more.
    pub(crate) fn replace_refused_reader(&mut self, reader: &ShareReader) {
        if std::mem::take(&mut self.is_reader_refused) {
            self.leader_data.reader.clone_from(&reader.user);
        }
    }

    fn update_memory(&mut self) {
        if self.has_ended {
            return;
        }
        // The records of one rejection share their reason.
        let mut previous = None;
        let distinct = self.reasons.values().filter(|it| previous.replace(it.as_ptr()) != Some(it.as_ptr()));
        let reason_bytes: usize = distinct.map(|reason| reason.len()).sum();
        let ranges = self.records.count_ranges_max().saturating_sub(INCLUDED_RANGES);
        self.memory.resize(ranges.saturating_mul(RANGE_BYTES).saturating_add(self.base_bytes + reason_bytes));
    }

    /// Stores who has rejected records, and why. If no reason is given, any earlier reason is kept.
    pub(crate) fn note_rejection(
        &mut self,
        ranges: impl Iterator<Item = OffsetRange>,
        reason: Option<&str>,
        reader: &ShareReader,
    ) {
        let Self { records, reasons, leader_data, .. } = self;
        let mut offsets = ranges.flat_map(|range| records.archiving_offsets(range)).peekable();
        if offsets.peek().is_none() {
            return;
        }
        leader_data.reader.clone_from(&reader.user);
        let text: Arc<str> = reason.unwrap_or(REJECTED).into();
        for Offset(offset) in offsets {
            if reason.is_some() {
                reasons.insert(offset, Arc::clone(&text));
            } else {
                reasons.entry(offset).or_insert_with(|| Arc::clone(&text));
            }
        }
    }

    /// Returns the receiver for the result of a write. Once the state has ended, decisions are not
    /// stored, and the receiver gets an error.
    pub(crate) fn wait_for(&mut self, write: WriteId) -> oneshot::Receiver<StoreResult> {
        let (sender, receiver) = oneshot::channel();
        if !self.has_ended {
            self.stores.entry(write).or_default().push(sender);
        }
        receiver
    }
}

impl ShareServices {
    pub fn new(
        image: &SharedImage,
        partitions: &Partitions,
        states: ShareStateClient,
        dead_letter_topics: DeadLetterTopics,
        owner_rules: OwnerRules,
        clock: RunningClock,
    ) -> Self {
        Self {
            config: partitions.services().config().clone(),
            image: Arc::clone(image),
            partitions: partitions.clone(),
            states,
            dead_letter_topics,
            owner_rules,
            memory: SharePool::for_partitions(),
            clock,
        }
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }
}

impl GroupPartition {
    pub(crate) fn new(
        key: StateKey,
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        stored: &ShareState,
        memory: Charge,
        services: Arc<ShareServices>,
    ) -> Self {
        let mut state = State {
            records: SharePartition::new(stored.start.unwrap_or_default(), &stored.batches),
            stores: BTreeMap::new(),
            reasons: BTreeMap::new(),
            fetches: WaitingFetches::default(),
            letter_error: None,
            leader_data: LeaderData::load(&stored.leader_data),
            is_reader_refused: false,
            base_bytes: memory.bytes(),
            memory,
            held_ms: None,
            loaded_ms: services.now_ms(),
            used_ms: services.now_ms(),
            has_ended: false,
        };
        state.update_memory();
        Self {
            key,
            partition,
            leader_epoch,
            state_epoch: stored.state_epoch,
            services,
            state: Mutex::new(state),
            settings: Mutex::default(),
            reading: tokio::sync::Mutex::default(),
            changed: Notify::new(),
            has_dead_records: Notify::new(),
            letters_written: Notify::new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        abort_if_poisoned(self.state.lock())
    }

    /// Returns the group's current settings. They are cached until the metadata changes.
    pub fn settings(&self) -> ShareGroupSettings {
        let ShareServices { config, image, .. } = &*self.services;
        // Read the change count first. If the metadata changes in between, the next call reads the
        // settings again.
        let change = image.change_count();
        let mut known = abort_if_poisoned(self.settings.lock());
        match *known {
            Some((at, settings)) if at == change => settings,
            _ => known.insert((change, ShareGroupSettings::of(&self.key.group_id, config, image))).1,
        }
    }

    /// Whether requests can still use this state.
    pub(crate) fn is_current(&self) -> bool {
        self.leads() && !self.lock().has_ended
    }

    fn leads(&self) -> bool {
        self.partition.leader_epoch() == Some((self.leader_epoch, true))
    }

    /// Applies a consumer's acknowledgements. The receiver gets the result when they are stored.
    pub fn acknowledge(
        &self,
        reader: &ShareReader,
        owner: &Owner,
        ranges: &[AcknowledgedRange],
    ) -> Result<Option<oneshot::Receiver<StoreResult>>, AcknowledgeError> {
        let config = self.settings().share;
        let now_ms = self.services.now_ms();
        let mut state = self.lock();
        state.touch(now_ms);
        let Some(write) = state.records.acknowledge(owner, ranges, &config, now_ms)? else {
            // A renewed lock ends earlier than before if the group has reduced its duration.
            self.changed.notify_one();
            return Ok(None);
        };
        let rejected = ranges.iter().filter(|range| range.kind == AcknowledgeKind::Reject);
        state.note_rejection(rejected.map(|it| OffsetRange { first: it.first, last: it.last }), None, reader);
        let stored = state.wait_for(write);
        drop(state);
        self.changed.notify_one();
        Ok(Some(stored))
    }

    /// Releases all records that a consumer holds.
    pub fn release(&self, owner: &Owner) {
        let config = self.settings().share;
        self.lock().records.release_owner(owner, &config);
        self.changed.notify_one();
    }

    /// Undoes a delivery that has never left the cluster.
    pub fn give_back(&self, owner: &Owner, ranges: &[AcquiredRange]) {
        self.lock().records.give_back(owner, ranges);
        self.after_acquisition();
    }

    /// Ends the state, because an administrator has changed the stored state.
    pub(crate) fn stop(&self) {
        self.lock().has_ended = true;
        self.changed.notify_one();
    }

    /// Ends the state and releases its memory if it has been idle for a while. Returns whether it
    /// has done so.
    pub(crate) fn evict_if_idle(&self, now_ms: i64) -> bool {
        let mut state = self.lock();
        let is_idle = now_ms - state.used_ms >= SCARCE_IDLE_MS
            && state.records.count_in_progress() == 0
            && state.fetches.is_empty()
            && state.stores.is_empty();
        if is_idle {
            state.has_ended = true;
            state.memory.resize(0);
            self.changed.notify_one();
        }
        is_idle
    }

    /// Wakes the task to store pending decisions.
    pub(crate) fn store_soon(&self) {
        self.changed.notify_one();
    }

    /// Wakes the task to recompute its deadline, and wakes the next fetch if there are more
    /// records.
    pub(crate) fn after_acquisition(&self) {
        self.wake_fetch();
        self.changed.notify_one();
    }

    /// Wakes the next fetch if there are records for it.
    pub(crate) fn wake_fetch(&self) {
        if self.lock().fetches.is_empty() {
            return;
        }
        let config = self.settings().share;
        let [committed, stable] = [Isolation::ReadUncommitted, Isolation::ReadCommitted]
            .map(|isolation| self.readable_end(isolation));
        let mut state = self.lock();
        // Records beyond the window count too, because an acknowledgement can make room for them.
        let Some(next) = state.records.next_read(&config) else { return };
        state.fetches.wake_one(|isolation| {
            let end = match isolation {
                Isolation::ReadUncommitted => committed,
                Isolation::ReadCommitted => stable,
            };
            end.is_some_and(|end| next < end)
        });
    }

    /// Returns the offset up to which a consumer can read. `None` if this leader does not know it.
    pub(crate) fn readable_end(&self, isolation: Isolation) -> Option<Offset> {
        match self.partition.offset(OffsetSpec::Latest, isolation, None) {
            Ok(OffsetLookup::Known(end, _)) => Some(end),
            Ok(OffsetLookup::Search(_)) | Err(_) => None,
        }
    }

    /// Wakes fetches when records are appended. Never returns.
    pub(crate) async fn follow_log(&self) {
        let committed = Arc::new(Notify::new());
        let _watch = self.partition.watch(PartitionEvent::Committed, &committed);
        // The first pass covers the records that were committed before the watch began.
        loop {
            if self.leads() {
                self.wake_fetch();
            } else {
                // The woken fetches then look for the new leader.
                self.lock().fetches.wake_all();
            }
            committed.notified().await;
        }
    }

    /// Stores decisions until another broker leads the partition, or until the state has been idle
    /// for too long.
    pub(crate) async fn run(&self) {
        let mut failures = 0;
        while self.is_current() {
            let (write, deadline_ms) = {
                let config = self.settings().share;
                let now_ms = self.services.now_ms();
                let mut state = self.lock();
                state.records.tick(&config, now_ms);
                let write = state.records.take_write().map(|write| (write, state.leader_data.to_bytes()));
                let idle_ms = state.used_ms.saturating_add(IDLE_MS);
                let deadline_ms = state.records.next_deadline();
                let is_idle = deadline_ms.is_none() && idle_ms <= now_ms && state.records.count_dead() == 0;
                if write.is_none() && is_idle {
                    // End the state under the same lock, so that no request uses it afterwards.
                    state.has_ended = true;
                    break;
                }
                // The idle timeout may already have expired while dead letters are pending.
                (write, deadline_ms.unwrap_or_else(|| idle_ms.max(now_ms.saturating_add(1_000))))
            };
            let Some((write, leader_data)) = write else {
                self.wait_for_change(deadline_ms).await;
                continue;
            };
            match self.store(write, leader_data).await {
                Ok(()) => failures = 0,
                // Another leader uses the state, or an administrator has reset or deleted it.
                Err(
                    ErrorCode::FENCED_LEADER_EPOCH
                    | ErrorCode::FENCED_STATE_EPOCH
                    | ErrorCode::INVALID_REQUEST,
                ) => break,
                Err(_) => {
                    failures += 1;
                    sleep(BACK_OFF.pause(failures)).await;
                }
            }
        }
        self.finish();
    }

    async fn wait_for_change(&self, deadline_ms: i64) {
        let deadline = self.services.clock.earliest_ms(deadline_ms);
        tokio::select! {
            () = self.changed.notified() => {}
            () = sleep_until(deadline) => {}
            () = self.services.partitions.wait_for(|| (!self.leads()).then_some(())) => {}
        }
    }

    /// Stores a state and reports the result to the requests that wait for it.
    async fn store(&self, write: StateWrite, leader_data: Vec<u8>) -> StoreResult {
        let StateWrite { id, start, batches } = write;
        let request = WriteState {
            key: self.key.clone(),
            state_epoch: self.state_epoch,
            leader_epoch: Some(self.leader_epoch),
            start: Some(start),
            batches,
            leader_data,
        };
        let result = self.write_until_owned(request).await;
        if let Err(code) = result {
            tracing::debug!(
                event = "share.not_stored", key = %self.key,
                "cannot store the share partition state: {code}",
            );
        }
        let config = self.settings().share;
        let now_ms = self.services.now_ms();
        let waiting = {
            let mut state = self.lock();
            let State { records, stores, reasons, .. } = &mut *state;
            records.finish_write(result.is_ok(), &config, now_ms);
            // After a failed write, consumers can accept records that they previously rejected.
            reasons.retain(|offset, _| records.is_archiving(Offset(*offset)));
            if records.count_dead() > 0 {
                self.has_dead_records.notify_one();
            }
            let waiting = stores.remove(&id).unwrap_or_default();
            state.leader_data.is_stored |= result.is_ok();
            state.update_memory();
            waiting
        };
        for sender in waiting {
            let _ = sender.send(result);
        }
        self.wake_fetch();
        result
    }

    /// Sends a write to the owner of the state. Retries while ownership is changing, because not
    /// all consumers send their acknowledgements again.
    async fn write_until_owned(&self, request: WriteState) -> StoreResult {
        let deadline = Instant::now() + OWNER_TIMEOUT;
        let mut failures = 0;
        loop {
            if self.partition.is_cut_off() {
                return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            }
            let result = self.services.states.write(request.clone()).await;
            if !result.is_err_and(is_owner_changing) || !self.is_current() || Instant::now() >= deadline {
                return result;
            }
            failures += 1;
            sleep(BACK_OFF.pause(failures)).await;
        }
    }

    /// Fails the waiting requests, and wakes the waiting fetches so that they look up the next
    /// state.
    fn finish(&self) {
        let stores = {
            let mut state = self.lock();
            state.has_ended = true;
            state.fetches.wake_all();
            std::mem::take(&mut state.stores)
        };
        drop(stores);
        self.has_dead_records.notify_one();
        self.letters_written.notify_waiters();
    }
}

/// Whether a request failed because the state has no owner at the moment.
pub(crate) fn is_owner_changing(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::NOT_COORDINATOR
    )
}
