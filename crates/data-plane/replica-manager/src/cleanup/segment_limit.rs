//! Bounds the number of small segments on a broker.
//!
//! Each segment takes memory and inodes. With a low `segment.ms` or `segment.bytes`, or with chosen
//! timestamps, a client can start one for each batch.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use commit_log::{Log, LogOptions};
use common::pool::PoolUsage;
use runtime::{budget::PoolCollector, lock::abort_if_poisoned, memory::MemoryShare};

use crate::partition::name::ReplicaId;

/// The memory of a segment that is not being written, in bytes.
const SEGMENT_BYTES: usize = 640;

/// Compaction and retention need a few segments in each log.
const SHARE_MIN: usize = 4;

/// The segments of all logs of a broker.
#[derive(Debug)]
pub(crate) struct SegmentPool(Arc<Mutex<PoolUsage>>);

impl Default for SegmentPool {
    fn default() -> Self {
        Self::new(MemoryShare::Segments.bytes())
    }
}

impl SegmentPool {
    fn new(max_bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(PoolUsage { max_bytes, ..PoolUsage::default() })))
    }

    pub(crate) fn report(&self, pools: &mut PoolCollector) {
        let usage = Arc::clone(&self.0);
        pools.add("segments", move || *abort_if_poisoned(usage.lock()));
    }

    /// Updates the usage. If the pool is exceeded, each of the logs is limited to an equal share.
    pub(crate) fn update(&self, counts: &mut SegmentCounts, logs: usize) {
        let mut usage = abort_if_poisoned(self.0.lock());
        let further: usize = counts.logs_by_count.iter().map(|(count, logs)| (count - 1) * logs).sum();
        let largest = counts.logs_by_count.last_key_value().map_or_else(|| logs.min(1), |(count, _)| *count);
        usage.bytes = (logs + further) * SEGMENT_BYTES;
        usage.largest_share_bytes = largest * SEGMENT_BYTES;
        let is_full = usage.bytes > usage.max_bytes;
        usage.refusals += u64::from(is_full);
        counts.limit = is_full.then(|| (usage.max_bytes / SEGMENT_BYTES / logs.max(1)).max(SHARE_MIN));
    }
}

/// The segments of the logs that had more than one at their last visit.
#[derive(Debug, Default)]
pub(crate) struct SegmentCounts {
    by_log: BTreeMap<ReplicaId, usize>,
    logs_by_count: BTreeMap<usize, usize>,
    /// The maximum for each log while the pool is full.
    limit: Option<usize>,
}

impl SegmentCounts {
    /// Counts the segments of a log, and gives it the current limit.
    pub(crate) fn visit(&mut self, id: ReplicaId, log: &mut Log) {
        let small_segments_max = self.limit.unwrap_or(usize::MAX);
        if log.options().small_segments_max != small_segments_max {
            log.set_options(LogOptions { small_segments_max, ..log.options().clone() });
        }
        self.remove(id);
        let count = log.stored_segment_count();
        if count > 1 {
            self.by_log.insert(id, count);
            *self.logs_by_count.entry(count).or_default() += 1;
        }
    }

    pub(crate) fn remove(&mut self, id: ReplicaId) {
        if let Some(count) = self.by_log.remove(&id)
            && let Some(logs @ 2..) = self.logs_by_count.remove(&count)
        {
            self.logs_by_count.insert(count, logs - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::{partition::Partition, testing::leader};

    #[test]
    fn a_full_pool_stops_only_the_small_segments_of_logs_above_their_share() {
        for setting in [("segment.ms", "1"), ("segment.bytes", "14"), ("segment.index.bytes", "4")] {
            let pool = SegmentPool::new(20 * SEGMENT_BYTES);
            let partitions = [(); 2].map(|()| leader(&SimDisk::new(), &[setting]));
            let mut counts = SegmentCounts::default();
            let mut segments_after = |partition: &Arc<Partition>, batches: i64| {
                for number in 1..=batches {
                    let batch = BatchBuilder::default().record(10 * number, None, None).build(Offset(0));
                    partition.produce(batch.unwrap().into(), Acks::Leader).unwrap();
                    for (index, it) in (0..).zip(&partitions) {
                        let id = (it.name().topic_id, common::PartitionId(index));
                        counts.visit(id, &mut it.lock().running().unwrap().log);
                    }
                    pool.update(&mut counts, partitions.len());
                    let desired = partition.lock().desired.clone();
                    partition.assign(desired);
                }
                partition.lock().running().unwrap().log.segment_count()
            };
            assert!((20..24).contains(&segments_after(&partitions[0], 100)), "{setting:?}");
            assert_eq!(segments_after(&partitions[1], 8), 8, "{setting:?}");
        }
    }
}
