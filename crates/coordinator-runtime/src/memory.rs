//! The memory limits of the coordinators of a broker.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use cluster_link::broker_config::LiveConfig;
use coordinator::{MemoryBudget, Now};
use settings::broker_config;

/// The minimum time between two warnings about exhausted memory, in ms.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// Returns the limit for transactional ids, and that for share states, in bytes. Each has a budget
/// of its own, so that neither can block groups.
pub(crate) fn secondary_bytes_max(config: &LiveConfig) -> usize {
    config.get(broker_config::GROUP_COORDINATOR_MEMORY_MAX_BYTES) / 2
}

/// The memory budget for all groups that a broker coordinates. Clones share the budget.
#[derive(Debug, Clone)]
pub struct CoordinatorMemory {
    budget: MemoryBudget,
    /// The time of the last warning, on the monotonic clock in ms.
    warned_ms: Arc<AtomicI64>,
}

/// The current usage of [`CoordinatorMemory`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUsage {
    /// The memory in use, in bytes.
    pub used_bytes: usize,
    /// The maximum, in bytes (`group.coordinator.memory.max.bytes`).
    pub max_bytes: usize,
    /// Whether new groups are refused.
    pub refuses_groups: bool,
}

impl Default for CoordinatorMemory {
    fn default() -> Self {
        Self { budget: MemoryBudget::default(), warned_ms: Arc::new(AtomicI64::new(i64::MIN)) }
    }
}

impl CoordinatorMemory {
    pub(crate) fn budget(&self) -> &MemoryBudget {
        &self.budget
    }

    /// Returns the memory usage, given a maximum of `max_bytes`.
    pub(crate) fn usage(&self, max_bytes: usize) -> MemoryUsage {
        let refuses_groups = self.budget.refuses_groups(max_bytes);
        MemoryUsage { used_bytes: self.budget.used(), max_bytes, refuses_groups }
    }

    /// Makes a decision, and logs a warning if the memory was exhausted. Warns at most once per
    /// [`WARNING_INTERVAL_MS`].
    pub(crate) fn watch<T>(&self, now: Now, decide: impl FnOnce() -> T) -> T {
        let refusals = self.budget.refusals();
        let decision = decide();
        if self.budget.refusals() != refusals {
            self.warn_of_refusals(now);
        }
        decision
    }

    fn warn_of_refusals(&self, now: Now) {
        let next = |last: i64| {
            let is_due = now.monotonic_ms.saturating_sub(last) >= WARNING_INTERVAL_MS;
            is_due.then_some(now.monotonic_ms)
        };
        if self.warned_ms.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok() {
            tracing::warn!(
                event = "coordinator.memory_exhausted",
                used_bytes = self.budget.used(),
                refusals = self.budget.refusals(),
                "refusing new consumer groups, members or offsets, because coordinator \
                 memory is exhausted; delete unused groups, or raise `group.coordinator.memory.max.bytes`",
            );
        }
    }
}
