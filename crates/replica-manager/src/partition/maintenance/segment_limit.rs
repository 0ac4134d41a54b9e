//! Bounds the number of small segments on a broker.
//!
//! Each segment takes memory and inodes. With a low `segment.ms` or `segment.bytes`, or with chosen
//! timestamps, a client can start one for each batch.

use std::sync::{Arc, Mutex};

use commit_log::LogOptions;
use common::pool::PoolUsage;
use runtime::{
    budget::{PoolCollector, memory_headroom},
    lock::abort_if_poisoned,
};

use crate::partition::Partition;

/// The memory of a segment that is not being written, in bytes.
const SEGMENT_BYTES: usize = 640;

/// The size of the pool without a memory limit, in bytes.
const POOL_BYTES_MAX: usize = 128 << 20;

/// Compaction and retention need a few segments in each log.
const SHARE_MIN: usize = 4;

/// The segments of all logs of a broker.
#[derive(Debug)]
pub(in crate::partition) struct SegmentPool(Arc<Mutex<PoolUsage>>);

impl Default for SegmentPool {
    fn default() -> Self {
        Self::new((memory_headroom() / 32).min(POOL_BYTES_MAX))
    }
}

impl SegmentPool {
    fn new(max_bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(PoolUsage { max_bytes, ..PoolUsage::default() })))
    }

    pub(in crate::partition) fn report(&self, pools: &mut PoolCollector) {
        let usage = Arc::clone(&self.0);
        pools.add("segments", move || *abort_if_poisoned(usage.lock()));
    }

    /// Counts the segments. If the previous count has exceeded the pool, each log is limited to an
    /// equal share.
    pub(super) fn update(&self, partitions: &[Arc<Partition>]) {
        let before = *abort_if_poisoned(self.0.lock());
        let is_full = before.bytes > before.max_bytes;
        let share = (before.max_bytes / SEGMENT_BYTES / partitions.len().max(1)).max(SHARE_MIN);
        let small_segments_max = if is_full { share } else { usize::MAX };
        let refusals = before.refusals + u64::from(is_full);
        let mut usage = PoolUsage { bytes: 0, largest_share_bytes: 0, refusals, ..before };
        for partition in partitions {
            let mut state = partition.lock();
            let Ok(running) = state.running() else { continue };
            let log = &mut running.log;
            if log.options().small_segments_max != small_segments_max {
                log.set_options(LogOptions { small_segments_max, ..log.options().clone() });
            }
            let bytes = log.stored_segment_count() * SEGMENT_BYTES;
            usage.bytes += bytes;
            usage.largest_share_bytes = usage.largest_share_bytes.max(bytes);
        }
        *abort_if_poisoned(self.0.lock()) = usage;
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::partition::testing::leader;

    #[test]
    fn a_full_pool_stops_only_the_small_segments_of_logs_above_their_share() {
        for setting in [("segment.ms", "1"), ("segment.bytes", "14"), ("segment.index.bytes", "4")] {
            let pool = SegmentPool::new(20 * SEGMENT_BYTES);
            let partitions = [(); 2].map(|()| leader(&SimDisk::new(), &[setting]));
            let segments_after = |partition: &Arc<Partition>, batches: i64| {
                for number in 1..=batches {
                    let batch = BatchBuilder::default().record(10 * number, None, None).build(Offset(0));
                    partition.produce(batch.unwrap().into(), Acks::Leader).unwrap();
                    pool.update(&partitions);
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
