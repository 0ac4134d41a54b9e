//! Evicts producers when all replicas together have too many, see
//! [`producer_memory`](crate::partition::producer_memory).

use std::{cmp::Reverse, sync::Arc};

use commit_log::{Log, RequestProducer};
use common::{Offset, TopicId};

use crate::{
    durability::checkpoint::Checkpoint,
    partition::{
        Partition, PartitionTable,
        producer_memory::{PRODUCER_BYTES, ProducerPools, RETRIES_MS},
    },
};

/// The fraction of the pool (1/n) that idle single-request producers keep longer than other idle
/// ones. A delivery is retried until its job is finished, which can take any time.
const IDLE_REQUESTS_FRACTION: usize = 8;

/// The fraction that single-request producers always keep. The active producers of three leaders
/// fit next to it.
const REQUESTS_FRACTION: usize = 32;

/// The producers that a pass can evict, apart from those of single requests.
#[derive(Debug, Clone, Copy)]
enum EvictionScope {
    Idle,
    /// Needed only if a follower catches up, or if over three leaders fill their pools for it.
    Committed,
    All,
}

/// A single-request producer of a replica.
struct RankedRequest {
    request: RequestProducer,
    /// The index of the replica.
    replica: usize,
    topic: TopicId,
    /// `None` if the batch is not committed.
    committed_for_ms: Option<i64>,
    /// The number of requests of the same source that stay longer than this one.
    rank: usize,
}

/// Frees a part of the pool. Blocks.
pub(crate) fn evict_producers(partitions: &PartitionTable) {
    let services = partitions.services();
    if services.producers.states.used() > services.producers.max_bytes {
        evict(&services.producers, &partitions.all(), services.monotonic_ms());
    }
}

fn evict(pools: &ProducerPools, replicas: &[Arc<Partition>], now_ms: i64) {
    let capacity = pools.max_bytes / PRODUCER_BYTES;
    let excess = |sixteenths: usize| {
        pools.states.used().saturating_sub(pools.max_bytes / 16 * sixteenths) / PRODUCER_BYTES
    };
    let (mut idle, mut requests): (Vec<_>, Vec<_>) =
        rank_requests(replicas, now_ms).into_iter().partition(|it| it.committed_for_ms == Some(RETRIES_MS));
    evict_requests(replicas, &mut idle, excess(14), capacity / IDLE_REQUESTS_FRACTION);
    evict_others(replicas, EvictionScope::Idle, excess(14), now_ms);
    requests.append(&mut idle);
    evict_requests(replicas, &mut requests, excess(15), capacity / REQUESTS_FRACTION);
    evict_others(replicas, EvictionScope::Committed, excess(15), now_ms);
    evict_others(replicas, EvictionScope::All, excess(15), now_ms);
}

/// Ranks the requests of each source. Those without a commit stay longest. One user's work can be
/// driven by others, so its topic with the most requests loses first, beginning with the oldest.
fn rank_requests(replicas: &[Arc<Partition>], now_ms: i64) -> Vec<RankedRequest> {
    let mut requests = Vec::new();
    for (replica, partition) in replicas.iter().enumerate() {
        let topic = partition.name().topic_id;
        let mut state = partition.peek();
        // The producers of an import never retry here.
        let is_imported = state.desired.config.read_only;
        let Ok(running) = state.running() else { continue };
        let producers = &running.producers;
        let high_watermark = running.replica.high_watermark();
        requests.extend(running.log.request_producers().map(|request| {
            let committed_for_ms = if is_imported {
                Some(RETRIES_MS)
            } else {
                (request.offset < high_watermark).then(|| producers.committed_for_ms(request.offset, now_ms))
            };
            RankedRequest { request, replica, topic, committed_for_ms, rank: 0 }
        }));
    }
    rank_within(&mut requests, |it| (it.request.source, it.replica), |it| Reverse(it.request.offset));
    rank_within(&mut requests, |it| (it.request.source, it.topic), |it| (it.committed_for_ms, it.rank));
    rank_within(&mut requests, |it| it.request.source, |it| (it.committed_for_ms.is_some(), it.rank));
    requests
}

/// Sets each rank to the position of the request in its group.
fn rank_within<G: Ord, O: Ord>(
    requests: &mut [RankedRequest],
    group: impl Fn(&RankedRequest) -> G,
    order: impl Fn(&RankedRequest) -> O,
) {
    requests.sort_unstable_by_key(|it| (group(it), order(it)));
    for members in requests.chunk_by_mut(|one, other| group(one) == group(other)) {
        for (rank, member) in members.iter_mut().enumerate() {
            member.rank = rank;
        }
    }
}

/// Evicts up to `count` requests and leaves at least `kept_min`. The sources with the most lose.
fn evict_requests(
    replicas: &[Arc<Partition>],
    requests: &mut Vec<RankedRequest>,
    count: usize,
    kept_min: usize,
) {
    let kept = requests.len().saturating_sub(count).max(kept_min);
    if kept >= requests.len() {
        return;
    }
    requests.select_nth_unstable_by_key(kept, |it| (it.rank, it.committed_for_ms));
    let mut evicted = requests.split_off(kept);
    evicted.sort_unstable_by_key(|it| it.replica);
    for members in evicted.chunk_by(|one, other| one.replica == other.replica) {
        if let Some(partition) = members.first().and_then(|it| replicas.get(it.replica)) {
            evict_with(partition, |log| log.evict_requests(members.iter().map(|it| it.request)));
        }
    }
}

/// Evicts up to `excess` other producers. The replicas with the most lose their oldest.
fn evict_others(replicas: &[Arc<Partition>], scope: EvictionScope, excess: usize, now_ms: i64) {
    if excess == 0 {
        return;
    }
    let mut counts: Vec<_> =
        replicas.iter().filter_map(|it| Some((scope.producers(it, now_ms)?, it))).collect();
    counts.sort_by_key(|((count, _), _)| *count);
    let mut room = counts.iter().map(|((count, _), _)| count).sum::<usize>().saturating_sub(excess);
    for (remaining, ((count, end), partition)) in (1..=counts.len()).rev().zip(counts) {
        let kept = count.min(room / remaining);
        room -= kept;
        if kept < count {
            evict_with(partition, |log| log.evict_producers(end, count - kept));
        }
    }
}

impl EvictionScope {
    /// Returns the number of producers in a scope, and the offset below which their batches are.
    fn producers(self, partition: &Partition, now_ms: i64) -> Option<(usize, Offset)> {
        let mut state = partition.peek();
        let is_imported = state.desired.config.read_only;
        let running = state.running().ok()?;
        let end = match self {
            Self::Idle if !is_imported => running.producers.idle_below(now_ms),
            Self::Committed => running.replica.high_watermark(),
            Self::Idle | Self::All => Offset(i64::MAX),
        };
        Some((running.log.evictable_producers(end), end))
    }
}

fn evict_with(partition: &Arc<Partition>, remove: impl FnOnce(&mut Log)) {
    let mut state = partition.lock();
    let Ok(running) = state.running() else { return };
    remove(&mut running.log);
    running.producers.update(&partition.services.producers, &running.log);
    if running.log.fence().is_none() {
        Checkpoint::queue_if_due(partition, &mut state);
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::BrokerId;
    use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
    use replica::Acks;

    use super::*;
    use crate::testing::{ME, flush, partition};

    /// Returns a leader whose pool has room for 2,048 producers.
    fn leader(isr: &[BrokerId]) -> Arc<Partition> {
        let settings = ["producer.state.memory.max.bytes=1048576"];
        partition(&SimDisk::new(), &settings::Configs::new(), &settings, isr, isr)
    }

    fn request(number: u64, source: i16) -> ProducerStamp {
        ProducerStamp { id: ProducerId::of_request(number << 2), epoch: source, base_sequence: 0 }
    }

    /// Writes a batch, and returns whether the leader has recognized it as a retry.
    fn is_retry(partition: &Arc<Partition>, producer: ProducerStamp) -> bool {
        let batch = BatchBuilder::default().producer(producer).record(1_000, None, None).build(Offset(0));
        partition.produce(batch.unwrap().into(), Acks::None).unwrap().appended.duplicate
    }

    /// Floods the partition from source 0, and evicts producers long afterwards.
    fn flood_and_evict(partition: &Arc<Partition>) {
        assert!((1..=3_000).all(|number| !is_retry(partition, request(number, 0))));
        flush(partition);
        let pools = &partition.services.producers;
        for now_ms in [0, 2 * RETRIES_MS] {
            let mut state = partition.lock();
            let running = state.running().unwrap();
            running.producers.sweep(pools, &running.log, running.replica.high_watermark(), now_ms);
        }
        evict(pools, std::slice::from_ref(partition), 2 * RETRIES_MS);
        assert!(pools.states.used() <= pools.max_bytes);
    }

    #[test]
    fn a_flood_evicts_its_own_requests_and_not_an_older_one_of_another_source() {
        let partition = leader(&[ME]);
        assert!(!is_retry(&partition, request(0, 1)));
        flood_and_evict(&partition);
        assert!(is_retry(&partition, request(0, 1)) && is_retry(&partition, request(3_000, 0)));
        assert!(!is_retry(&partition, request(1, 0)));
    }

    #[test]
    fn a_request_of_another_source_is_a_retry_only_with_the_same_records() {
        let partition = leader(&[ME]);
        let mut forged = BatchBuilder::default().producer(request(0, 4));
        let forged = forged.record(1_000, None, Some(b"forged")).build(Offset(0)).unwrap();
        partition.produce(forged.into(), Acks::None).unwrap();
        assert!(!is_retry(&partition, request(0, 2)));
        assert!(is_retry(&partition, request(0, 2)) && is_retry(&partition, request(0, 6)));
    }

    #[test]
    fn a_producer_with_an_uncommitted_batch_is_not_idle() {
        // The follower never fetches.
        let partition = leader(&[ME, BrokerId(2)]);
        let producer = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
        assert!(!is_retry(&partition, producer) && !is_retry(&partition, request(0, 1)));
        flood_and_evict(&partition);
        assert!(is_retry(&partition, producer) && is_retry(&partition, request(0, 1)));
    }
}
