//! Searches for bit rot in stored records (`log.scrub.interval.ms`,
//! `log.scrub.io.max.bytes.per.second`). A task reads all logs in pieces, within its bandwidth
//! limit. Damage is handled like damage that a client's read finds: the records count as missing
//! and are fetched from another replica.
//!
//! The scrubber starts with a different log after each restart, so that a broker that restarts
//! often does not always check the same logs.
//!
//! The scrubber uses ordinary reads, so data in the page cache is not read from the disk.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use common::Offset;
use runtime::{StopSignal, TaskKind, Tasks, blocking};
use settings::broker_config;
use tokio::time::Instant;

use crate::{
    directories::FEW_LOGS,
    partition::{Partition, PartitionTable, state::Stage, throttle::Quota},
};

/// The number of bytes that are read and checked at a time.
const PIECE_BYTES: usize = 1 << 20;

/// The maximum delay before a changed setting takes effect.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum delay between broker startup and the first round.
const START_DELAY: Duration = Duration::from_secs(60);

/// How long to pause after encountering a log that is not open yet.
const OPENING_PAUSE: Duration = Duration::from_millis(100);

/// The minimum interval between rounds, even if the setting is smaller. The cost of a round grows
/// with the number of partitions.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The number of attempts to read a piece. A segment may be deleted or replaced during the first
/// one.
const ATTEMPTS: usize = 2;

/// The pause for each log beyond [`FEW_LOGS`]. The bandwidth limit does not slow down small ones.
const LOG_PAUSE: Duration = Duration::from_millis(100);

/// A checked piece of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ScrubbedPiece {
    next: Offset,
    /// The number of bytes that were read.
    bytes: usize,
}

pub(crate) fn start(tasks: &Tasks, partitions: &PartitionTable) {
    let config = partitions.services().config();
    let scrubber = Scrubber {
        quota: Quota::new(config, broker_config::LOG_SCRUB_IO_MAX_BYTES_PER_SECOND),
        partitions: partitions.clone(),
    };
    tasks.spawn(TaskKind::Background, "partition.scrub", move |stop| async move {
        // `None` means that the process is shutting down.
        let _ = scrubber.run(&stop).await;
    });
}

#[derive(Debug)]
struct Scrubber {
    partitions: PartitionTable,
    quota: Quota,
}

impl Scrubber {
    async fn run(&self, stop: &StopSignal) -> Option<()> {
        // At startup, the broker has no partitions yet and has more urgent work to do.
        self.pause(stop, Instant::now(), START_DELAY).await?;
        loop {
            let begun = Instant::now();
            self.round(stop).await?;
            self.partitions.services().integrity.scrub_rounds.inc();
            self.pause(stop, begun, Duration::MAX).await?;
        }
    }

    /// Waits until the scrub interval has elapsed since `begun`. The interval is capped at `most`.
    async fn pause(&self, stop: &StopSignal, begun: Instant, most: Duration) -> Option<()> {
        let config = self.partitions.services().config();
        let interval = || config.get(broker_config::LOG_SCRUB_INTERVAL_MS).max(INTERVAL_MIN).min(most);
        while begun.elapsed() < interval() {
            stop.or(tokio::time::sleep(SETTINGS_INTERVAL.min(interval()))).await?;
        }
        Some(())
    }

    /// Checks all logs once.
    async fn round(&self, stop: &StopSignal) -> Option<()> {
        let mut all = self.partitions.all();
        let now_ms = usize::try_from(self.partitions.services().now().wall.ms).unwrap_or(0);
        let first = now_ms.checked_rem(all.len()).unwrap_or(0);
        all.rotate_left(first);
        let mut remaining = VecDeque::from(all);
        let mut visits = 0_usize;
        while let Some(partition) = remaining.pop_front() {
            visits += 1;
            if visits > FEW_LOGS {
                stop.or(tokio::time::sleep(LOG_PAUSE)).await?;
            }
            if matches!(partition.peek().stage, Stage::Opening) {
                stop.or(tokio::time::sleep(OPENING_PAUSE)).await?;
                remaining.push_back(partition);
                continue;
            }
            let mut from = Offset(0);
            loop {
                self.wait_for_quota(stop).await?;
                let partition = Arc::clone(&partition);
                let scrubbed =
                    blocking::run(move || ScrubbedPiece::check(&partition, from, PIECE_BYTES)).await;
                let Some(piece) = scrubbed else { break };
                self.quota.spend(piece.bytes, Instant::now());
                from = piece.next;
            }
        }
        Some(())
    }

    /// Waits until the bandwidth limit permits a read.
    async fn wait_for_quota(&self, stop: &StopSignal) -> Option<()> {
        while let Err(again) = self.quota.allowance(Instant::now()) {
            stop.or(tokio::time::sleep_until(again)).await?;
        }
        (!stop.is_requested()).then_some(())
    }
}

impl ScrubbedPiece {
    /// Checks at most `max_bytes` starting at `from`. `None` if the log ends there or cannot be
    /// read. Blocks.
    fn check(partition: &Arc<Partition>, from: Offset, max_bytes: usize) -> Option<Self> {
        let mut scrubbed = None;
        for _ in 0..ATTEMPTS {
            let plan = partition.lock_with_log().running().ok()?.log.plan_scrub(from, max_bytes)?;
            scrubbed = Some(blocking::at_low_priority(|| plan.run()));
            if scrubbed.as_ref().is_some_and(Result::is_ok) {
                break;
            }
        }
        match scrubbed? {
            Ok(scrubbed) => {
                partition.services.integrity.scrubbed_bytes.inc_by(scrubbed.bytes as u64);
                for damage in &scrubbed.damages {
                    partition.report_damage(damage);
                }
                if let Some(segment) = scrubbed.damaged_index {
                    partition.rebuild_index(segment);
                }
                Some(Self { next: scrubbed.next, bytes: scrubbed.bytes })
            }
            Err(error) => {
                tracing::warn!(
                    event = "partition.not_scrubbed", partition = %partition.name(), from = %from,
                    "cannot check the rest of the log in this round: {error}",
                );
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use commit_log::disk::sim::SimDisk;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::testing::{SyncNow as _, leader};

    fn scrub(partition: &Arc<Partition>, max_bytes: usize) -> usize {
        let mut from = Offset(0);
        let mut bytes = 0;
        while let Some(piece) = ScrubbedPiece::check(partition, from, max_bytes) {
            assert!(piece.next > from, "each piece makes progress");
            (from, bytes) = (piece.next, bytes + piece.bytes);
        }
        bytes
    }

    #[test]
    fn scrub_finds_bit_rot_in_cold_data() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[("segment.bytes", "1024")]);
        for n in 0..40 {
            let batch = BatchBuilder::default().record(n, None, Some(&[7; 200])).build(Offset(0)).unwrap();
            partition.produce(batch.into(), Acks::All).unwrap();
        }
        while partition.flush() {}
        let stored = partition.lock().running().unwrap().log.size_bytes();
        assert_eq!(scrub(&partition, 500) as u64, stored);
        assert_eq!(crate::testing::missing_range(&partition), None);
        let first = Path::new("orders-0").join("00000000000000000000.log");
        disk.damage(&first, |bytes| bytes[100] ^= 1).unwrap();
        assert_eq!(scrub(&partition, 500) as u64, stored, "the scrub continues after the damage");
        assert_eq!(crate::testing::missing_range(&partition), Some(Offset(0)..Offset(1)));
        assert_eq!(partition.services.integrity.damages(), 1);
        assert!(scrub(&partition, 500) < stored as usize, "missing records are skipped");
        assert_eq!(partition.services.integrity.damages(), 1);
    }

    #[test]
    fn scrub_rebuilds_a_damaged_index() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[("segment.bytes", "1024")]);
        for n in 0..40 {
            let batch = BatchBuilder::default().record(n, None, Some(&[7; 200])).build(Offset(0)).unwrap();
            partition.produce(batch.into(), Acks::All).unwrap();
        }
        while partition.flush() {}
        let index = Path::new("orders-0").join("00000000000000000000.frames");
        disk.damage(&index, |bytes| bytes[5] ^= 1).unwrap();
        let damaged_index = || {
            let plan = partition.lock().running().unwrap().log.plan_scrub(Offset(0), 1).unwrap();
            plan.run().unwrap().damaged_index
        };
        assert!(damaged_index().is_some());
        scrub(&partition, 500);
        assert_eq!(damaged_index(), None);
        assert_eq!(crate::testing::missing_range(&partition), None);
    }
}
