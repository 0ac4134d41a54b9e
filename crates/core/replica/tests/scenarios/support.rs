//! An in-memory log.

use common::{LeaderEpoch, Offset};
use replica::ReplicaLog;

/// A record: the leader epoch that wrote it, and a unique value.
pub(crate) type Record = (LeaderEpoch, u64);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MemoryLog {
    start: i64,
    /// All records from offset 0 on. Includes deleted records, so that tests can compare them.
    records: Vec<Record>,
    confirmed: i64,
    /// Whether the disk has failed. The log then accepts and confirms no records.
    pub(crate) disk_failed: bool,
    pub(crate) is_inconsistent: bool,
    pub(crate) damaged: Vec<i64>,
    /// The first offset of an open transaction.
    pub(crate) open_transaction: Option<Offset>,
    epochs: Vec<(LeaderEpoch, Offset)>,
}

impl ReplicaLog for MemoryLog {
    fn log_start(&self) -> Offset {
        Offset(self.start)
    }

    fn log_end(&self) -> Offset {
        Offset(self.records.len() as i64)
    }

    fn confirmed(&self) -> Offset {
        Offset(self.confirmed)
    }

    fn accepts_records(&self) -> bool {
        !self.disk_failed
    }

    fn last_stable(&self, high_watermark: Offset) -> Offset {
        self.open_transaction.map_or(high_watermark, |first| first.min(high_watermark))
    }

    fn epochs(&self) -> &[(LeaderEpoch, Offset)] {
        &self.epochs
    }

    fn is_inconsistent(&self) -> bool {
        self.is_inconsistent
    }

    fn is_damaged(&self, offset: Offset) -> bool {
        self.damaged.contains(&offset.0)
    }

    fn has_unapplied_loss(&self) -> bool {
        false
    }
}

impl MemoryLog {
    /// Creates a log with one confirmed record for each element of `epochs`.
    pub(crate) fn with_epochs(epochs: &[i32]) -> Self {
        let mut log = Self::default();
        epochs.iter().for_each(|epoch| log.append((LeaderEpoch(*epoch), 0)));
        log.confirm();
        log
    }

    pub(crate) fn append(&mut self, record: Record) {
        self.records.push(record);
        self.update_epochs();
    }

    /// Confirms all records, unless the disk has failed.
    pub(crate) fn confirm(&mut self) {
        if self.disk_failed {
            return;
        }
        self.confirmed = self.log_end().0;
    }

    pub(crate) fn advance_start(&mut self, start: Offset) {
        assert!(start <= self.log_end());
        self.start = self.start.max(start.0);
        self.confirmed = self.confirmed.max(self.start);
        self.update_epochs();
    }

    pub(crate) fn truncate(&mut self, to: Offset) {
        assert!(to >= self.log_start());
        self.records.truncate(to.0 as usize);
        self.confirmed = self.confirmed.min(to.0);
        self.update_epochs();
    }

    /// Deletes all records. Placeholders represent the records below the new start.
    pub(crate) fn reset(&mut self, to: Offset) {
        self.records = vec![(LeaderEpoch(-1), 0); to.0 as usize];
        self.start = to.0;
        self.confirmed = to.0;
        self.update_epochs();
    }

    /// Reopens the log on a working disk that contains all appended records.
    pub(crate) fn reopen(&mut self) {
        self.disk_failed = false;
        self.confirm();
    }

    /// Reopens the log on a working disk that has lost some of the unconfirmed records.
    pub(crate) fn crash(&mut self, kept: usize) {
        self.disk_failed = false;
        let unconfirmed = self.records.len() - self.confirmed as usize;
        self.records.truncate(self.confirmed as usize + kept % (unconfirmed + 1));
        // Recovery flushes all records that it finds.
        self.confirm();
        self.update_epochs();
    }

    /// Discards the last records, although they are confirmed.
    pub(crate) fn lose_newest(&mut self, records: u8) {
        self.truncate(Offset((self.log_end().0 - i64::from(records)).max(self.start)));
    }

    pub(crate) fn read(&self, from: Offset, max_records: usize) -> Vec<Record> {
        assert!(from >= self.log_start());
        self.records[from.0 as usize..].iter().take(max_records).copied().collect()
    }

    /// Returns the log start and all records, including deleted ones.
    pub(crate) fn all_records(&self) -> (usize, &[Record]) {
        (self.start as usize, &self.records)
    }

    fn update_epochs(&mut self) {
        self.epochs.clear();
        for (offset, (epoch, _)) in self.records.iter().enumerate().skip(self.start as usize) {
            if self.epochs.last().is_none_or(|(last, _)| last < epoch) {
                self.epochs.push((*epoch, Offset(offset as i64)));
            }
        }
    }
}
