//! The memory limit for transactional ids, and the choice of idle ids to evict.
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

use common::pool::{Charges, Class, Owner, Pool, PoolUsage, fair_room, usable_bytes};

use super::{
    TransactionError,
    transactional::{State, Transactional},
    usage::{Charge, Usage},
};
use crate::{
    TransactionalId,
    memory::of_transactional_id,
    shared_total::{Share, SharedTotal},
};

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
    pub(super) usage: Usage,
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

    pub(super) fn replace(
        &mut self,
        id: &TransactionalId,
        entry: &mut Transactional,
        charge: Option<Charge>,
    ) {
        let size = |charge: &Charge| (charge.owner.clone(), charge.bytes);
        self.charges.replace(entry.charge.as_ref().map(size), charge.as_ref().map(size));
        if let Some(before) = std::mem::replace(&mut entry.charge, charge) {
            self.usage.remove(id, &before);
        }
        if let Some(charge) = &entry.charge {
            self.usage.add(id, charge);
        }
    }

    pub(super) fn count_eviction(&self) {
        self.process.evictions.fetch_add(1, Ordering::Relaxed);
    }

    /// This coordinator's part of `max` bytes.
    fn limit(&self, max: usize) -> usize {
        max / self.process.coordinators.get().max(1)
    }

    /// Returns the id to evict next for a request of `owner`. `None` if it is within its share.
    pub(super) fn next_victim(&self, owner: &Owner, class: Class, max: usize) -> Option<&TransactionalId> {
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

impl Transactional {
    pub(super) fn measure_memory(&self, id: &TransactionalId) -> usize {
        let partitions = match &self.state {
            State::Ongoing { partitions, .. } | State::Ending { owed: partitions, .. } => partitions.len(),
            State::Empty | State::Ended(_) => 0,
        };
        of_transactional_id(id.as_str(), &self.owner, partitions + self.count_postponed())
    }
}
