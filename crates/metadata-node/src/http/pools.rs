//! [`Pools`]: the memory that the clients of a metadata node share, and the metrics of all its
//! pools.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use common::pool::{Charge, Class, Owner, Pool, PoolUsage};
use metadata_core::{
    BrokerPool, MetadataPool, Rejection, State,
    kv::{KeyValueStore, KvCommand, KvRejection},
};
use runtime::{
    budget::{Budget, PoolCollector},
    memory::MemoryShare,
};

use crate::kv::KvService;

/// The estimated memory of a request that waits for a change of a key, or of a stream, in bytes.
const WATCH_BYTES: usize = 16 << 10;

/// The most such requests. One user can have about 2,000 of them.
const WATCHES_MAX: usize = 3_000;

const KEYS_POOL: &str = "kv_keys";
const SESSIONS_POOL: &str = "kv_sessions";

fn watches_bytes_max() -> usize {
    MemoryShare::KeyWatches.count(WATCH_BYTES).min(WATCHES_MAX) * WATCH_BYTES
}

/// The memory of requests.
pub(super) struct Pools {
    /// Large bodies of the REST API.
    pub(super) bodies: Budget,
    /// Large bodies of RPCs whose sender is not a verified member.
    pub(super) raft_bodies: Budget,
    /// Metadata changes from their proposal to their outcome. The pool is small, because Raft
    /// applies them in order: the next change of a user or a broker waits for all of them.
    pub(super) changes: Budget,
    /// Responses with keys, until they are sent.
    pub(super) kv_responses: Budget,
    watches: Pool,
    refusals: Refusals,
}

/// The number of this node's requests that each pool of the replicated state has refused.
#[derive(Clone, Default)]
struct Refusals(Arc<Mutex<BTreeMap<&'static str, u64>>>);

impl Refusals {
    /// Adds to the count of a pool, and returns the sum.
    fn add(&self, pool: &'static str, refusals: u64) -> u64 {
        // A panic cannot leave a partial change in the map.
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(pool).or_default();
        *count += refusals;
        *count
    }
}

impl Pools {
    pub(super) fn new() -> Self {
        Self {
            bodies: Budget::new("rest_bodies", MemoryShare::NodeBodies.bytes()),
            raft_bodies: Budget::new("raft_bodies", MemoryShare::RaftBodies.bytes()),
            changes: Budget::new("metadata_changes", MemoryShare::MetadataChanges.bytes()),
            kv_responses: Budget::new("kv_responses", MemoryShare::KeyResponses.bytes()),
            watches: Pool::default(),
            refusals: Refusals::default(),
        }
    }

    /// Charges a request that waits for changes. Returns `None` if the owner's share is full.
    pub(super) fn reserve_watch(&self, owner: &Owner, class: Class) -> Option<Charge> {
        self.watches.try_charge(owner, class, WATCH_BYTES, watches_bytes_max())
    }

    /// Counts a rejected metadata change if a full share has caused it.
    pub(super) fn count_rejection(&self, rejection: &Rejection) {
        if let Some(pool) = BrokerPool::ALL.into_iter().find(|pool| pool.has_caused(rejection)) {
            self.refusals.add(pool.name(), 1);
        }
        if let Some(pool) = MetadataPool::ALL.into_iter().find(|pool| pool.has_caused(rejection)) {
            self.refusals.add(pool.name(), 1);
        }
    }

    /// Returns the pool of the key-value store that a command can fill.
    pub(super) fn kv_pool(command: &KvCommand) -> &'static str {
        if matches!(command, KvCommand::StartSession { .. }) { SESSIONS_POOL } else { KEYS_POOL }
    }

    /// Counts a rejected key-value command if `pool` had no room for it.
    pub(super) fn count_kv_rejection(&self, pool: &'static str, rejection: &KvRejection) {
        if matches!(rejection, KvRejection::StoreFull { .. } | KvRejection::ShareFull { .. }) {
            self.refusals.add(pool, 1);
        }
    }

    /// Adds these pools and those of the replicated state to `collector`.
    pub(super) fn report(&self, kv: &KvService, collector: &mut PoolCollector) {
        for budget in
            [&self.bodies, &self.raft_bodies, &self.changes, &self.kv_responses, kv.waiting_writes()]
        {
            collector.add_budget(budget);
        }
        let watches = self.watches.clone();
        collector.add("kv_watches", move || watches.usage(watches_bytes_max()));
        let mut add_kv_pool = |name: &'static str, usage: fn(&KeyValueStore) -> PoolUsage| {
            let consensus = kv.consensus().clone();
            let refusals = self.refusals.clone();
            collector.add(name, move || PoolUsage {
                refusals: refusals.add(name, 0),
                ..consensus.read_keys(|store, _| usage(store))
            });
        };
        add_kv_pool(KEYS_POOL, KeyValueStore::key_usage);
        add_kv_pool(SESSIONS_POOL, KeyValueStore::session_usage);
        add_kv_pool("kv_idempotency_keys", KeyValueStore::request_usage);
        add_kv_pool("kv_results", KeyValueStore::result_usage);
        for pool in BrokerPool::ALL {
            let consensus = kv.consensus().clone();
            let refusals = self.refusals.clone();
            collector.add(pool.name(), move || PoolUsage {
                refusals: refusals.add(pool.name(), 0),
                ..consensus.read(|state| state.broker_pool_usage(pool))
            });
        }
        for pool in MetadataPool::ALL {
            let consensus = kv.consensus().clone();
            let refusals = self.refusals.clone();
            collector.add(pool.name(), move || PoolUsage {
                refusals: refusals.add(pool.name(), 0),
                ..consensus.read(|state| state.pool_usage(pool))
            });
        }
        let consensus = kv.consensus().clone();
        collector.add("metadata_idempotency_keys", move || consensus.read(State::request_usage));
    }
}
