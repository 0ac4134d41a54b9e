//! Bounds the memory of producers in all replicas, without losing the state that retries need.
//!
//! Logs do not record who owns a producer id, so only a leader can apply fair shares:
//!
//! - A producer is *active* in a partition for [`RETRIES_MS`] after the commit of its last batch,
//!   and during its transaction. The leader charges it to the user, and refuses further ones above
//!   the user's share (compare KIP-936). Idle producers count against no user.
//! - Each replica [evicts](crate::cleanup::eviction) idle producers when the broker
//!   exceeds its maximum. The active ones of three leaders fit, so they stay on followers, too.
//! - Aborted transactions cannot be evicted. Above its share, a user begins no transactions.
//!
//! [Single-request producers](ProducerId::is_of_request) need no admission, because brokers use one
//! for each record that they copy. Their batches name a [source](RequestKind::source)
//! instead, so each replica can evict those of the user who has the most.

use std::collections::{BTreeMap, VecDeque};

use commit_log::{Log, PRODUCERS_KEPT, ProducerError};
use common::{
    Offset,
    pool::{Charge, Class, Owner, Pool, Shares},
};
use metadata_cache::broker_config::BrokerConfig;
use record_batch::{ProducerId, ProducerStamp};
use runtime::{budget::PoolCollector, memory::MemoryShare};
use settings::broker_config::PRODUCER_STATE_MEMORY_MAX_BYTES;
use tokio::sync::Notify;

use super::PartitionError;

/// How long a producer normally retries a batch: the default `delivery.timeout.ms`.
pub(crate) const RETRIES_MS: i64 = 120_000;

/// The memory of a producer in one replica, with its copy in the last checkpoint.
pub(crate) const PRODUCER_BYTES: usize = 512;

/// The same for an aborted transaction.
const ABORTED_BYTES: usize = 64;

/// Each user can have this fraction (1/n) of the pool for aborted transactions, even if it is full.
/// Other users' transactions stay for days, and their owners are unknown after a restart.
const ABORTED_GUARANTEED_FRACTION: usize = 256;

/// The interval at which producers become idle.
const SWEEP_INTERVAL_MS: i64 = 5_000;

/// The purpose of a [single-request producer](ProducerId::is_of_request).
#[derive(Debug, Clone, Copy)]
pub enum RequestKind {
    /// A REST request with an `Idempotency-Key`.
    Keyed,
    /// A record that a broker copies from another topic.
    Copy,
}

impl RequestKind {
    /// Returns the [source](commit_log::RequestProducer::source) for such requests of `owner`.
    /// Clients without a login count as one user, because their addresses change.
    pub fn source(self, owner: &Owner) -> i16 {
        let user = if matches!(owner, Owner::User(_)) { owner.to_digest().rem_euclid(16_383) + 1 } else { 0 };
        i16::try_from(user * 2 + i64::from(matches!(self, Self::Copy))).unwrap_or(0)
    }
}

/// The pools for the producers of all replicas.
#[derive(Debug)]
pub struct ProducerPools {
    /// All producers, without owners.
    pub(crate) states: Pool,
    pub(crate) max_bytes: usize,
    /// Notified when `states` grows above `max_bytes`.
    pub(crate) exceeded: Notify,
    active: Pool,
    active_max_bytes: usize,
    aborted: Pool,
    aborted_max_bytes: usize,
}

impl ProducerPools {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let max_bytes = config.get_within(PRODUCER_STATE_MEMORY_MAX_BYTES, MemoryShare::Producers.bytes());
        let is_set = config.is_set(PRODUCER_STATE_MEMORY_MAX_BYTES);
        Self {
            states: Pool::default(),
            max_bytes,
            exceeded: Notify::new(),
            active: Pool::default(),
            active_max_bytes: max_bytes / 10 * 3,
            aborted: Pool::default(),
            aborted_max_bytes: if is_set { max_bytes / 2 } else { MemoryShare::AbortedTransactions.bytes() },
        }
    }

    pub fn report_pools(&self, pools: &mut PoolCollector) {
        for (name, pool, max_bytes) in [
            ("producer_states", self.states.clone(), self.max_bytes),
            ("active_producers", self.active.clone(), self.active_max_bytes),
            ("aborted_transactions", self.aborted.clone(), self.aborted_max_bytes),
        ] {
            pools.add(name, move || pool.usage(max_bytes));
        }
    }

    /// Checks whether a client can begin a transaction, which it might abort.
    pub(crate) fn admit_transaction(&self, (owner, class): &(Owner, Class)) -> Result<(), PartitionError> {
        let held = self.aborted.read(|shares| shares.held(owner));
        let max_bytes = self.aborted_max_bytes;
        if held < max_bytes / ABORTED_GUARANTEED_FRACTION
            || self.aborted.admits(owner, *class, ABORTED_BYTES, max_bytes)
        {
            return Ok(());
        }
        Err(PartitionError::NothingAppended(format!(
            "your {} aborted transactions fill your share of this broker; delete their records, or raise \
             `producer.state.memory.max.bytes`",
            held / ABORTED_BYTES
        )))
    }
}

/// The charges of one replica.
#[derive(Debug)]
pub(crate) struct ProducerMemory {
    states: Charge,
    active: BTreeMap<ProducerId, Box<ActiveProducer>>,
    /// The number of active producers of each owner. A partition remembers a limited number, too.
    active_counts: Shares,
    aborted: BTreeMap<Owner, Charge>,
    /// Times on the monotonic clock with the high watermark, oldest first.
    commits: VecDeque<(i64, Offset)>,
    next_sweep_ms: i64,
}

#[derive(Debug)]
struct ActiveProducer {
    charge: Charge,
    /// The last time at which the producer wrote, or had an uncommitted batch.
    written_ms: i64,
    /// The offset of the last batch, if it was appended.
    offset: Offset,
    /// The end of the log when this owner began to use the id.
    since: Offset,
    /// Whether a batch has failed [`ProducerMemory::check_duplicate`].
    has_differed: bool,
}

impl ProducerMemory {
    pub(crate) fn new(pools: &ProducerPools) -> Self {
        Self {
            states: pools.states.charge(&Owner::Cluster, 0),
            active: BTreeMap::new(),
            active_counts: Shares::default(),
            aborted: BTreeMap::new(),
            commits: VecDeque::new(),
            next_sweep_ms: 0,
        }
    }

    /// Checks that no other user is writing with this producer id. Clients choose the id in a
    /// batch, and the producer's own batch would count as a retry of a forged one.
    ///
    /// # Errors
    /// Returns a retriable error, because the login of a running producer can change.
    pub(crate) fn check_user(&self, id: ProducerId, client: &Owner) -> Result<(), PartitionError> {
        let owner = self.active.get(&id).map(|active| active.charge.owner());
        // The address of an anonymous client can change, and brokers write for all users.
        if owner.is_none_or(|it| it == client || matches!(it, Owner::Network(_))) || *client == Owner::Cluster
        {
            return Ok(());
        }
        Err(PartitionError::NothingAppended(format!("another user is writing with the producer id {}", id.0)))
    }

    /// Checks a user's batch that has the sequence numbers of the one at `offset`. Someone else may
    /// have written that one, if it precedes this leader's `epoch_start` or the user's turn with
    /// the id. `is_retry` then compares them.
    ///
    /// # Errors
    /// After one difference, all such batches fail until the producer is idle. A user could
    /// otherwise guess records that it may not read.
    pub(crate) fn check_duplicate(
        &mut self,
        producer: ProducerStamp,
        offset: Offset,
        epoch_start: Offset,
        is_retry: impl FnOnce() -> bool,
    ) -> Result<(), ProducerError> {
        let must_compare = self.must_compare(producer, offset, epoch_start);
        let Some(active) = self.active.get_mut(&producer.id).filter(|_| must_compare) else { return Ok(()) };
        active.has_differed = active.has_differed || !is_retry();
        if active.has_differed {
            return Err(ProducerError::SequenceTaken { id: producer.id, sequence: producer.base_sequence });
        }
        Ok(())
    }

    /// Whether another user may have written the batch at `offset`.
    pub(crate) fn must_compare(&self, producer: ProducerStamp, offset: Offset, epoch_start: Offset) -> bool {
        self.active.get(&producer.id).is_some_and(|active| {
            matches!(active.charge.owner(), Owner::User(_)) && offset < active.since.max(epoch_start)
        })
    }

    /// Charges the producer of a batch to its client, unless it already is.
    ///
    /// # Errors
    /// Returns a retriable error above the client's share. Later batches cannot overtake this one.
    pub(crate) fn admit(
        &mut self,
        pools: &ProducerPools,
        log: &mut Log,
        producer: ProducerStamp,
        (owner, class): &(Owner, Class),
        now_ms: i64,
    ) -> Result<(), PartitionError> {
        // With the id of another user, a client could otherwise keep that user's share in use.
        if let Some(active) = self.active.get_mut(&producer.id).filter(|it| it.charge.owner() == owner) {
            (active.written_ms, active.offset) = (now_ms, log.log_end());
            return Ok(());
        }
        let has_room = self.active_counts.room(owner, *class, PRODUCERS_KEPT) > 0;
        let max_bytes = if has_room { pools.active_max_bytes } else { 0 };
        let Some(charge) = pools.active.try_charge(owner, *class, PRODUCER_BYTES, max_bytes) else {
            log.note_refused(producer);
            self.update(pools, log);
            let (place, remedy) = if has_room {
                ("broker", "raise `producer.state.memory.max.bytes`")
            } else {
                ("partition", "use more partitions")
            };
            return Err(PartitionError::NothingAppended(format!(
                "your producer ids of the last {} s fill your share of this {place}; retry, reuse producers, or \
                 {remedy}",
                RETRIES_MS / 1_000
            )));
        };
        self.active_counts.charge(owner, 1);
        let end = log.log_end();
        let active =
            ActiveProducer { charge, written_ms: now_ms, offset: end, since: end, has_differed: false };
        if let Some(replaced) = self.active.insert(producer.id, Box::new(active)) {
            self.active_counts.refund(replaced.charge.owner(), 1);
        }
        Ok(())
    }

    /// Charges the producers that the log has now.
    pub(crate) fn update(&mut self, pools: &ProducerPools, log: &Log) {
        let bytes = log.producer_entries() * PRODUCER_BYTES;
        let has_grown = bytes > self.states.bytes();
        self.states.resize(bytes);
        if has_grown && pools.states.used() > pools.max_bytes {
            pools.exceeded.notify_one();
        }
    }

    /// Charges new aborted transactions to the owner of `producer`, or else to the cluster. Removed
    /// ones relieve all owners in proportion.
    pub(crate) fn update_aborted(&mut self, pools: &ProducerPools, log: &Log, producer: Option<ProducerId>) {
        let bytes = log.aborted_count() * ABORTED_BYTES;
        let charged: usize = self.aborted.values().map(Charge::bytes).sum();
        if bytes > charged {
            let active = producer.and_then(|id| self.active.get(&id));
            let owner = active.map_or(Owner::Cluster, |active| active.charge.owner().clone());
            let charge = self.aborted.entry(owner).or_insert_with_key(|owner| pools.aborted.charge(owner, 0));
            charge.replace(0, bytes - charged);
        } else if bytes < charged {
            self.aborted.retain(|_, charge| {
                let part = charge.bytes() as u128 * bytes as u128 / charged as u128;
                charge.resize(usize::try_from(part).unwrap_or(bytes));
                charge.bytes() > 0
            });
        }
    }

    /// Ends the charges of producers that have become idle. Call it regularly.
    pub(crate) fn sweep(&mut self, pools: &ProducerPools, log: &Log, high_watermark: Offset, now_ms: i64) {
        self.update(pools, log);
        if now_ms < self.next_sweep_ms {
            return;
        }
        self.next_sweep_ms = now_ms + SWEEP_INTERVAL_MS;
        self.update_aborted(pools, log, None);
        self.active.retain(|id, active| {
            if (high_watermark..log.log_end()).contains(&active.offset) {
                active.written_ms = now_ms;
            }
            let is_active = now_ms - active.written_ms < RETRIES_MS || log.is_in_transaction(*id);
            if !is_active {
                self.active_counts.refund(active.charge.owner(), 1);
            }
            is_active
        });
        if self.active.is_empty() {
            // An emptied map keeps its last node.
            self.active.clear();
        }
        if self.commits.back().map_or(Offset(0), |(_, end)| *end) != high_watermark {
            self.commits.reserve_exact(1);
            self.commits.push_back((now_ms, high_watermark));
        }
        while self.commits.get(1).is_some_and(|(at_ms, _)| now_ms - at_ms >= RETRIES_MS) {
            self.commits.pop_front();
        }
    }

    /// Returns the offset below which all batches were committed at least [`RETRIES_MS`] ago.
    pub(crate) fn idle_below(&self, now_ms: i64) -> Offset {
        let oldest = self.commits.front().filter(|(at_ms, _)| now_ms - at_ms >= RETRIES_MS);
        oldest.map_or(Offset(0), |(_, end)| *end)
    }

    /// Returns a lower bound for the time since a batch was committed, up to [`RETRIES_MS`].
    pub(crate) fn committed_for_ms(&self, offset: Offset, now_ms: i64) -> i64 {
        let commit = self.commits.iter().find(|(_, end)| offset < *end);
        commit.map_or(0, |(at_ms, _)| (now_ms - at_ms).min(RETRIES_MS))
    }
}

#[cfg(test)]
mod tests {
    use commit_log::{TransactionMarker, TransactionVersion, disk::sim::SimDisk};
    use record_batch::{BatchBuilder, TransactionResult};
    use replica::Acks;

    use super::*;
    use crate::{
        partition::{Partition, state::Running},
        serve::prepare::ClientBatch,
        testing::{ME, leader, partition},
    };

    fn user(name: &str) -> (Owner, Class) {
        (format!("User:{name}").parse().unwrap(), Class::Ordinary)
    }

    fn stamp(id: i64) -> ProducerStamp {
        ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: 0 }
    }

    fn admit(partition: &Partition, name: &str, id: i64) -> Result<(), PartitionError> {
        let mut state = partition.lock();
        let Running { log, producers, .. } = state.running().unwrap();
        producers.admit(&partition.services.producers, log, stamp(id), &user(name), 0)
    }

    #[test]
    fn a_flood_in_one_partition_leaves_room_for_other_users_and_ends_when_it_is_idle() {
        let partition = leader(&SimDisk::new(), &[]);
        let admitted = (0..).take_while(|id| admit(&partition, "mallory", *id).is_ok()).count();
        assert!((1_000..PRODUCERS_KEPT * 3 / 4).contains(&admitted), "{admitted}");
        assert_eq!(admit(&partition, "mallory", 0), Ok(()), "an active producer continues");
        assert_eq!(admit(&partition, "alice", 100_000), Ok(()));
        assert!(admit(&partition, "mallory", 100_000).is_err(), "the producer of another user is not free");
        let mut state = partition.lock();
        let Running { log, producers, .. } = state.running().unwrap();
        producers.sweep(&partition.services.producers, log, log.log_end(), RETRIES_MS);
        drop(state);
        assert_eq!(partition.services.producers.active.used(), 0);
        assert_eq!(admit(&partition, "mallory", 100_001), Ok(()));
    }

    #[test]
    fn aborted_transactions_stop_only_their_owner_and_only_until_their_records_are_deleted() {
        let settings = ["producer.state.memory.max.bytes=1048576"];
        let partition = partition(&SimDisk::new(), &settings::Configs::new(), &settings, &[ME], &[ME]);
        let pools = &partition.services.producers;
        let version = TransactionVersion::V1;
        let result = TransactionResult::Abort;
        let marker = TransactionMarker {
            producer: ProducerId(1),
            producer_epoch: 0,
            result,
            coordinator_epoch: 0,
            version,
        };
        let mut aborted = 0;
        while pools.admit_transaction(&user("mallory")).is_ok() {
            let producer = ProducerStamp { base_sequence: aborted, ..stamp(1) };
            let guard = partition.transaction_guard(producer, version).unwrap();
            let mut batch = BatchBuilder::default().producer(producer).transactional();
            let batch = batch.record(1_000, None, None).build(Offset(0)).unwrap().into();
            partition
                .produce_prepared(
                    ClientBatch::new(&partition, &batch).prepare().unwrap(),
                    Acks::None,
                    guard.as_ref(),
                )
                .unwrap();
            // Without a connection, the calls above count for the cluster.
            admit(&partition, "mallory", 1).unwrap();
            partition.write_marker(&marker, None).unwrap();
            aborted += 1;
            assert!(aborted < 6_000);
        }
        assert_eq!(pools.admit_transaction(&user("alice")), Ok(()));
        partition.check_out(partition.lock(), |it| it.log.reset(it.log.log_end())).unwrap().unwrap();
        let mut state = partition.lock();
        let Running { log, producers, .. } = state.running().unwrap();
        producers.sweep(pools, log, log.log_end(), 0);
        assert_eq!((pools.aborted.used(), pools.admit_transaction(&user("mallory"))), (0, Ok(())));
    }
}
