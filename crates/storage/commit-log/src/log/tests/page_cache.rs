//! Tests which bytes leave the page cache.

use common::LeaderEpoch;

use super::support::{append, batch, open, options};
use crate::{LogOptions, disk::sim::SimDisk};

#[test]
fn checkpoints_release_each_byte_once_and_keep_the_newest() {
    for (segment_bytes, kept_bytes) in [(4_000, 0), (4_000, 9_000), (50_000, 1_500), (4_000, u64::MAX)] {
        let (mut log, _) = open(&SimDisk::new(), LogOptions { segment_bytes, ..options() }).unwrap();
        let mut released_bytes = 0;
        let mut checkpoints = 0;
        for seed in 0..100 {
            append(&mut log, &[batch(seed)], LeaderEpoch(1)).unwrap();
            let flush = log.start_flush().unwrap().unwrap();
            let durable_bytes = log.size_bytes();
            append(&mut log, &[batch(1_000 + seed)], LeaderEpoch(1)).unwrap();
            log.complete_flush(flush.run()).unwrap();
            let Some(job) = log.start_checkpoint().unwrap() else { continue };
            for (segment, range) in log.plan_cache_release(&job, kept_bytes).ranges.iter().rev() {
                assert_eq!(log.size_bytes() - log.size_from(segment.base) + range.start, released_bytes);
                released_bytes += range.end - range.start;
            }
            assert_eq!(released_bytes, durable_bytes.saturating_sub(kept_bytes));
            log.complete_checkpoint(job.run()).unwrap();
            checkpoints += 1;
        }
        assert!(checkpoints > 10, "{checkpoints}");
    }
}
