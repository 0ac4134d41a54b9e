//! Evicts producers when all replicas together have too many, see
//! [`producer_memory`](crate::partition::serve::producer_memory).

use std::sync::Arc;

use commit_log::EvictionScope;

use crate::partition::{Partition, Partitions, serve::producer_memory::PRODUCER_BYTES};

/// The producers that one pass evicts, in addition to those of earlier passes.
#[derive(Debug, Clone, Copy)]
enum EvictionPass {
    Idle,
    /// Recent single-request producers, which no leader has admitted.
    Requests,
    /// Needed only if a follower catches up, or if over three leaders fill their pools for it.
    Active,
}

/// Each pass with the sixteenths of the pool that it leaves in use.
const PASSES: [(EvictionPass, usize); 3] =
    [(EvictionPass::Idle, 14), (EvictionPass::Requests, 15), (EvictionPass::Active, 15)];

/// Frees a part of the pool. The replicas with the most producers lose their oldest. Blocks.
pub(super) fn evict_producers(partitions: &Partitions) {
    let pools = &partitions.services().producers;
    if pools.states.used() <= pools.max_bytes {
        return;
    }
    let all = partitions.all();
    for (pass, sixteenths) in PASSES {
        let excess = pools.states.used().saturating_sub(pools.max_bytes / 16 * sixteenths) / PRODUCER_BYTES;
        let mut counts: Vec<_> = all.iter().map(|it| (it.evictable_producers(pass), it)).collect();
        counts.sort_by_key(|(count, _)| *count);
        let evictable: usize = counts.iter().map(|(count, _)| count).sum();
        let mut room = evictable.saturating_sub(excess);
        for (remaining, (count, partition)) in (1..=counts.len()).rev().zip(counts) {
            let kept = count.min(room / remaining);
            room -= kept;
            if kept < count {
                partition.evict_producers(pass, count - kept);
            }
        }
        if evictable >= excess {
            return;
        }
    }
}

impl Partition {
    fn eviction_scope(&self, pass: EvictionPass) -> Option<EvictionScope> {
        let mut state = self.lock_in_same_revision();
        // The producers of an import never retry here.
        let is_imported = state.desired.config.read_only;
        let idle = state.running().ok()?.producers.idle_below(self.services.monotonic_ms());
        Some(match pass {
            EvictionPass::Idle if !is_imported => EvictionScope { requests_below: idle, others_below: idle },
            EvictionPass::Requests if !is_imported => {
                EvictionScope { others_below: idle, ..EvictionScope::ALL }
            }
            _ => EvictionScope::ALL,
        })
    }

    fn evictable_producers(&self, pass: EvictionPass) -> usize {
        let Some(scope) = self.eviction_scope(pass) else { return 0 };
        self.lock_in_same_revision().running().map_or(0, |running| running.log.evictable_producers(scope))
    }

    fn evict_producers(self: &Arc<Self>, pass: EvictionPass, count: usize) {
        let Some(scope) = self.eviction_scope(pass) else { return };
        let mut state = self.lock_in_same_revision();
        let checkpoint_queued = state.checkpoint_queued;
        let Ok(running) = state.running() else { return };
        running.log.evict_producers(scope, count);
        running.producers.update(&self.services.producers, &running.log);
        if !checkpoint_queued && running.log.fence().is_none() && running.log.checkpoint_due() {
            state.checkpoint_queued = true;
            self.services.checkpoints.push(Arc::clone(self));
        }
    }
}
