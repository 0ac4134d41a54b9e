//! The memory limit for transactional ids, and the eviction of idle ids.
//!
//! A coordinator can evict only its own ids. Each coordinator of a process therefore gets an equal
//! part of the limit, and a flood in one partition does not affect the others.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use super::{
    TransactionDecision, TransactionError, TransactionRecord, Transactions,
    transactional::{State, Transactional},
    usage::{Charge, Usage},
};
use crate::{
    IdOwner, Now, TransactionalId,
    memory::of_transactional_id,
    shared_total::{Share, SharedTotal},
};

/// How much more than its own need a request evicts after the limit has decreased, in bytes.
const EXTRA_EVICTION_BYTES: usize = 64 << 10;

/// The memory of all transaction coordinators of a process. Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct TransactionMemory {
    used: SharedTotal,
    coordinators: SharedTotal,
    evictions: Arc<AtomicU64>,
    refusals: Arc<AtomicU64>,
}

impl TransactionMemory {
    /// The memory in use, in bytes.
    pub fn used(&self) -> usize {
        self.used.get()
    }

    /// The number of ids that were removed before their expiry.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    /// The number of refused requests for more memory.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }
}

/// One coordinator's part of [`TransactionMemory`]. It is released on drop.
#[derive(Debug)]
pub(super) struct PartitionMemory {
    pub(super) process: TransactionMemory,
    usage: Usage,
    used: Share,
    _coordinator: Share,
}

impl PartitionMemory {
    pub(super) fn new(process: TransactionMemory) -> Self {
        let mut coordinator = Share::new(&process.coordinators);
        coordinator.resize(1);
        Self { used: Share::new(&process.used), process, usage: Usage::default(), _coordinator: coordinator }
    }

    /// Charges an id for its current state.
    pub(super) fn update(&mut self, id: &TransactionalId, entry: &mut Transactional) {
        let charge = Charge {
            owner: entry.owner.clone(),
            bytes: entry.measure_memory(id),
            idle_since_ms: entry.is_idle().then_some(entry.updated_ms),
        };
        self.replace(id, entry, Some(charge));
    }

    fn replace(&mut self, id: &TransactionalId, entry: &mut Transactional, charge: Option<Charge>) {
        if let Some(before) = std::mem::replace(&mut entry.charge, charge) {
            self.usage.remove(id, &before);
        }
        if let Some(charge) = &entry.charge {
            self.usage.add(id, charge);
        }
        self.used.resize(self.usage.total().all);
    }

    /// This coordinator's part of `max` bytes.
    fn limit(&self, max: usize) -> usize {
        max / self.process.coordinators.get().max(1)
    }

    /// Checks that a user can have `more` bytes that cannot be evicted. A user gets at most as much
    /// as remains for the others. Idle ids do not count, so they never cause a refusal.
    pub(super) fn check(&self, owner: &IdOwner, more: usize, max: usize) -> Result<(), TransactionError> {
        let limit = self.limit(max);
        let remaining = limit.saturating_sub(self.usage.total().open.saturating_add(more));
        if more == 0 || self.usage.of(owner).open.saturating_add(more) <= remaining {
            return Ok(());
        }
        self.process.refusals.fetch_add(1, Ordering::Relaxed);
        Err(TransactionError::MemoryExhausted { max: limit })
    }
}

impl Transactions {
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

    /// Stores an id that may have grown, and evicts other ids to make room for it.
    pub(super) fn store_and_evict(
        &mut self,
        decision: &mut TransactionDecision,
        id: &TransactionalId,
        now: Now,
    ) {
        let Some(entry) = self.ids.get_mut(id) else { return };
        let reduced = self.memory.usage.total().all.saturating_sub(EXTRA_EVICTION_BYTES);
        let target = self.memory.limit(self.config.memory_bytes_max).max(reduced);
        // The id counts as open, so that it does not evict itself.
        let charge =
            Charge { owner: entry.owner.clone(), bytes: entry.measure_memory(id), idle_since_ms: None };
        self.memory.replace(id, entry, Some(charge));
        let mut tombstones = Vec::new();
        while self.memory.usage.total().all > target
            && let Some(victim) = self.memory.usage.next_victim().cloned()
            && let Some(evicted) = self.remove(&victim)
        {
            self.evicted_until_ms = self.evicted_until_ms.max(Some(evicted.updated_ms));
            self.memory.process.evictions.fetch_add(1, Ordering::Relaxed);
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
}

impl Transactional {
    pub(super) fn measure_memory(&self, id: &TransactionalId) -> usize {
        let partitions = match &self.state {
            State::Ongoing { partitions, .. } | State::Ending { owed: partitions, .. } => partitions.len(),
            State::Empty | State::Ended(_) => 0,
        };
        of_transactional_id(id.as_str(), self.owner.as_str(), partitions + self.count_postponed())
    }
}
