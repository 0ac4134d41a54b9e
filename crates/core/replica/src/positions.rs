//! The public positions of a replica. Their order is checked in release builds, too.

use common::Offset;

use crate::ReplicaLog;

/// Which transactional records a consumer reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// All committed records, including those of open transactions.
    ReadUncommitted,
    /// Only records before the first open transaction.
    ReadCommitted,
}

/// The positions of a replica: `log_start <= last_stable <= high_watermark <= log_end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Positions {
    log_start: Offset,
    last_stable: Offset,
    high_watermark: Offset,
    log_end: Offset,
}

impl Positions {
    /// The positions of a log with this high watermark.
    ///
    /// # Panics
    /// If the positions are out of order. That would mean that the replica's state does not match
    /// its log, so none of its responses would be reliable.
    pub fn of(log: &impl ReplicaLog, high_watermark: Offset) -> Self {
        let log_start = log.log_start();
        let log_end = log.log_end();
        assert!(
            log_start <= high_watermark && high_watermark <= log_end,
            "positions out of order: log start {log_start}, high watermark {high_watermark}, log end {log_end}"
        );
        // Retention may have deleted the beginning of an open transaction.
        let last_stable = log.last_stable(high_watermark).max(log_start);
        assert!(
            last_stable <= high_watermark,
            "last stable offset {last_stable} is above the high watermark {high_watermark}"
        );
        Self { log_start, last_stable, high_watermark, log_end }
    }

    /// Offset of the first record that can be read.
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Offset of the first record of the oldest open transaction, or the high watermark.
    pub fn last_stable(&self) -> Offset {
        self.last_stable
    }

    /// The high watermark. All records below it are committed: they are stored on every ISR member,
    /// and on at least `min.insync.replicas` replicas.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Offset of the next record.
    pub fn log_end(&self) -> Offset {
        self.log_end
    }

    /// The offset up to which a consumer can read.
    pub fn readable(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable,
        }
    }
}
