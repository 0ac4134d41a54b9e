//! The memory limit for transactional ids, and the eviction of idle ids.
//!
//! A coordinator can evict only its own ids. Each coordinator of a process therefore gets an equal
//! part of the limit, and a flood in one partition does not affect the others.
//!
//! A user who exceeds its fair share of this part loses its own idle ids. Only a user who holds
//! very little evicts those of others, so that stopped applications cannot block new ones.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use common::{
    Now,
    pool::{Charges, Class, Owner, Pool, PoolUsage, fair_room, usable_bytes},
};

use super::{
    TransactionDecision, TransactionError, TransactionRecord, Transactions,
    transactional::{State, Transactional},
    usage::{Charge, Usage},
};
use crate::{
    TransactionalId,
    memory::of_transactional_id,
    shared_total::{Share, SharedTotal},
};

/// How much more than its own need a request evicts after the limit has decreased, in bytes.
const EXTRA_EVICTION_BYTES: usize = 64 << 10;

/// A user can evict the ids of others until it holds this fraction (1/n) of a coordinator's memory.
/// This is less than a user can get next to the largest share, so a flood evicts only its own ids.
const GUARANTEED_FRACTION: usize = 16;

/// The memory of all transaction coordinators of a process. Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct TransactionMemory {
    pool: Pool,
    coordinators: SharedTotal,
    evictions: Arc<AtomicU64>,
    refusals: Arc<AtomicU64>,
}

impl TransactionMemory {
    /// The memory in use, in bytes.
    pub fn used(&self) -> usize {
        self.pool.used()
    }

    /// The number of ids that were removed before their expiry.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    /// The number of refused requests for more memory.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// The usage, given a size of `max_bytes`.
    pub fn usage(&self, max_bytes: usize) -> PoolUsage {
        PoolUsage { refusals: self.refusals(), ..self.pool.usage(max_bytes) }
    }
}

/// One coordinator's part of [`TransactionMemory`]. It is released on drop.
#[derive(Debug)]
pub(super) struct PartitionMemory {
    pub(super) process: TransactionMemory,
    usage: Usage,
    charges: Charges,
    _coordinator: Share,
}

impl PartitionMemory {
    pub(super) fn new(process: TransactionMemory) -> Self {
        let mut coordinator = Share::new(&process.coordinators);
        coordinator.resize(1);
        Self {
            charges: Charges::new(&process.pool),
            process,
            usage: Usage::default(),
            _coordinator: coordinator,
        }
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
        let size = |charge: &Charge| (charge.owner.clone(), charge.bytes);
        self.charges.replace(entry.charge.as_ref().map(size), charge.as_ref().map(size));
        if let Some(before) = std::mem::replace(&mut entry.charge, charge) {
            self.usage.remove(id, &before);
        }
        if let Some(charge) = &entry.charge {
            self.usage.add(id, charge);
        }
    }

    /// This coordinator's part of `max` bytes.
    fn limit(&self, max: usize) -> usize {
        max / self.process.coordinators.get().max(1)
    }

    /// Returns the id to evict next for a request of `owner`. `None` if it is within its share.
    fn next_victim(&self, owner: &Owner, class: Class, max: usize) -> Option<&TransactionalId> {
        let limit = self.limit(max);
        let held = self.usage.of(owner).all;
        if fair_room(usable_bytes(class, limit).saturating_sub(self.usage.total().all), held) > 0 {
            return None;
        }
        let is_small = held <= limit / GUARANTEED_FRACTION;
        self.usage.next_victim(if is_small { self.usage.largest_with_idle_ids()? } else { owner })
    }

    /// Checks that a user can have `more` bytes that cannot be evicted. A user gets at most as much
    /// as remains for the others. The idle ids that it can evict do not count.
    pub(super) fn check(
        &self,
        owner: &Owner,
        class: Class,
        more: usize,
        max: usize,
    ) -> Result<(), TransactionError> {
        let limit = self.limit(max);
        let total = self.usage.total();
        let own = self.usage.of(owner);
        let usable = usable_bytes(class, limit);
        let open = own.open.saturating_add(more);
        let leaves_as_much = open <= usable.saturating_sub(total.open.saturating_add(more));
        let free = usable.saturating_sub(total.all.saturating_sub(own.all.saturating_sub(own.open)));
        let fits = open <= limit / GUARANTEED_FRACTION || more <= fair_room(free, own.open);
        if more == 0 || leaves_as_much && fits {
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
        of_transactional_id(id.as_str(), &self.owner, partitions + self.count_postponed())
    }
}
