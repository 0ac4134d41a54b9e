//! The state of a partition of `__transaction_state`.

use std::collections::{BTreeMap, VecDeque};

use common::{LeaderEpoch, Now};

use super::{
    TransactionConfig, TransactionDecision, TransactionMemory, TransactionRecord, memory::PartitionMemory,
    transactional::Transactional, usage::Charge,
};
use crate::{ProducerId, TransactionalId, timers::Timers};

/// How much more than its own need a request evicts after the limit has decreased, in bytes.
const EXTRA_EVICTION_BYTES: usize = 64 << 10;

/// The transactional ids of one partition of `__transaction_state`.
#[derive(Debug)]
pub struct Transactions {
    pub(super) config: TransactionConfig,
    /// The leader epoch of the partition. Partitions reject markers from earlier coordinators.
    pub(super) coordinator_epoch: LeaderEpoch,
    pub(super) ids: BTreeMap<TransactionalId, Transactional>,
    /// One timer for each id. Its purpose depends on the state.
    pub(super) timers: Timers<TransactionalId>,
    /// Producer ids that were never used.
    pub(super) spare_ids: VecDeque<ProducerId>,
    pub(super) memory: PartitionMemory,
    /// The last use of the newest id that was evicted, in ms since 1970.
    pub(super) evicted_until_ms: Option<i64>,
}

impl Transactions {
    /// Creates an empty coordinator. Replay the records of its partition next.
    pub fn new(config: TransactionConfig) -> Self {
        Self {
            config,
            coordinator_epoch: LeaderEpoch(0),
            ids: BTreeMap::new(),
            timers: Timers::default(),
            spare_ids: VecDeque::new(),
            memory: PartitionMemory::new(TransactionMemory::default()),
            evicted_until_ms: None,
        }
    }

    /// Shares the memory limit with all coordinators that have a clone of `memory`. Call this
    /// before the first record is replayed.
    #[must_use]
    pub fn with_memory(mut self, memory: TransactionMemory) -> Self {
        self.memory = PartitionMemory::new(memory);
        self
    }

    /// Computes the memory usage of all transactional ids from their current state. Slow: tests
    /// compare it with [`TransactionMemory::used`].
    pub fn measure_memory(&self) -> usize {
        self.ids.iter().map(|(id, entry)| entry.measure_memory(id)).sum()
    }

    /// Changes the configuration. It applies to later requests. The next [`tick`](Self::tick)
    /// removes ids that have expired under the new settings.
    pub fn set_config(&mut self, config: TransactionConfig) {
        if config.transactional_id_expiration_ms != self.config.transactional_id_expiration_ms {
            for (id, _) in self.ids.iter().filter(|(_, entry)| entry.is_idle()) {
                self.timers.set(id.clone(), i64::MIN);
            }
        }
        self.config = config;
    }

    /// The time at which [`tick`](Self::tick) has to be called next, on the monotonic clock, in ms.
    pub fn next_deadline(&self) -> Option<i64> {
        self.timers.next_deadline()
    }

    /// Adds a record with the current state of an id, and sets its timer.
    pub(super) fn store(&mut self, decision: &mut TransactionDecision, id: &TransactionalId, now: Now) {
        // The indexes share the text of the key, instead of keeping the copy in the request.
        if let Some((id, entry)) = self.ids.range_mut::<TransactionalId, _>(id..=id).next() {
            let id = &id.clone();
            entry.updated_ms = now.unix_ms.max(entry.updated_ms.saturating_add(1));
            self.memory.update(id, entry);
            let value = Some(entry.to_value(self.evicted_until_ms));
            let record = TransactionRecord { transactional_id: id.clone(), value };
            decision.records.push(record);
            self.set_timer(id, now);
        }
    }

    /// Stores an id that may have grown, and evicts other ids to make room for it.
    pub(super) fn store_and_evict(
        &mut self,
        decision: &mut TransactionDecision,
        id: &TransactionalId,
        now: Now,
    ) {
        let Some(entry) = self.ids.get_mut(id) else { return };
        let reduced = self.memory.usage.total().all.saturating_sub(EXTRA_EVICTION_BYTES);
        let owner = entry.owner.clone();
        let class = entry.class;
        let max = self.config.memory_bytes_max;
        // The id counts as open, so that it does not evict itself.
        let charge =
            Charge { owner: entry.owner.clone(), bytes: entry.measure_memory(id), idle_since_ms: None };
        self.memory.replace(id, entry, Some(charge));
        let mut tombstones = Vec::new();
        while self.memory.usage.total().all > reduced
            && let Some(victim) = self.memory.next_victim(&owner, class, max).cloned()
            && let Some(evicted) = self.remove(&victim)
        {
            self.evicted_until_ms = self.evicted_until_ms.max(Some(evicted.updated_ms));
            self.memory.count_eviction();
            tombstones.push(TransactionRecord { transactional_id: victim, value: None });
        }
        // This record contains `evicted_until_ms`. It comes first, because a batch can be split.
        self.store(decision, id, now);
        decision.records.extend(tombstones);
    }

    /// Whether an unknown id may have been evicted, and would still exist otherwise.
    pub(super) fn may_have_evicted(&self, now: Now) -> bool {
        let expiration_ms = self.config.transactional_id_expiration_ms;
        let is_recent = |used_ms| !now.is_confirmed || now.unix_ms.saturating_sub(used_ms) < expiration_ms;
        self.evicted_until_ms.is_some_and(is_recent)
    }

    /// Removes an id with its timer, and releases its memory.
    pub(super) fn remove(&mut self, id: &TransactionalId) -> Option<Transactional> {
        let mut entry = self.ids.remove(id)?;
        self.memory.replace(id, &mut entry, None);
        self.timers.cancel(id.clone());
        Some(entry)
    }

    pub(super) fn set_timer(&mut self, id: &TransactionalId, now: Now) {
        let expiration_ms = self.config.transactional_id_expiration_ms;
        match self.ids.get(id).and_then(|entry| entry.deadline(expiration_ms, now)) {
            Some(deadline_ms) => self.timers.set(id.clone(), deadline_ms),
            None => self.timers.cancel(id.clone()),
        }
    }
}
