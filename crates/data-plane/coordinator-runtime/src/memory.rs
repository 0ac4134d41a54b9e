//! The memory limits of the coordinators of a broker.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use common::{
    Now,
    pool::{Owner, Pool},
};
use metadata_cache::broker_config::LiveConfig;
use runtime::memory::MemoryShare;
use settings::broker_config::GROUP_COORDINATOR_MEMORY_MAX_BYTES;

/// The minimum time between two warnings about exhausted memory, in ms.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// Returns the size of the pool for groups or for jobs, in bytes.
pub fn bytes_max(config: &LiveConfig, share: MemoryShare) -> usize {
    configured_bytes(config).unwrap_or_else(|| share.bytes())
}

/// Returns the size of the pool for transactional ids or for share states, in bytes. Each has its
/// own, so that neither can block groups.
pub fn secondary_bytes_max(config: &LiveConfig, share: MemoryShare) -> usize {
    configured_bytes(config).map_or_else(|| share.bytes(), |bytes| bytes / 2)
}

fn configured_bytes(config: &LiveConfig) -> Option<usize> {
    config.is_set(GROUP_COORDINATOR_MEMORY_MAX_BYTES).then(|| config.get(GROUP_COORDINATOR_MEMORY_MAX_BYTES))
}

/// The pool for all groups that a broker coordinates. Clones share it.
#[derive(Debug, Clone)]
pub struct CoordinatorMemory {
    pub(crate) pool: Pool,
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
    /// Whether new groups of at least one user are refused.
    pub refuses_groups: bool,
}

impl Default for CoordinatorMemory {
    fn default() -> Self {
        Self { pool: Pool::default(), warned_ms: Arc::new(AtomicI64::new(i64::MIN)) }
    }
}

impl CoordinatorMemory {
    /// Returns the memory usage, given a maximum of `max_bytes`.
    pub(crate) fn usage(&self, max_bytes: usize) -> MemoryUsage {
        let refuses_groups = coordinator::refuses_groups(&self.pool, max_bytes);
        MemoryUsage { used_bytes: self.pool.used(), max_bytes, refuses_groups }
    }

    /// Logs that a request of `user` was refused, at most once per [`WARNING_INTERVAL_MS`].
    pub(crate) fn warn_of_refusal(&self, user: &Owner, now: Now) {
        let next = |last: i64| {
            let is_due = now.monotonic_ms.saturating_sub(last) >= WARNING_INTERVAL_MS;
            is_due.then_some(now.monotonic_ms)
        };
        if self.warned_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok() {
            tracing::warn!(
                event = "coordinator.memory_exhausted",
                %user,
                used_bytes = self.pool.used(),
                refusals = self.pool.refusals(),
                "refusing new groups, members or offsets of a user whose share of the memory is \
                 exhausted; delete unused groups, or raise `group.coordinator.memory.max.bytes`",
            );
        }
    }
}
