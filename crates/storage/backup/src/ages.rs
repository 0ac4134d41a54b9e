//! Determines which backups are old without trusting a single reading of a clock.

/// The times of all backups at an address, in Unix milliseconds.
#[derive(Debug)]
pub(crate) struct BackupAges {
    /// In the order of the ids, which does not depend on clocks; oldest first.
    pub(crate) created_ms: Vec<u64>,
    pub(crate) now_ms: u64,
}

impl BackupAges {
    /// Returns how many backups, from the oldest on, are older than `keep_ms`. Ages count from the
    /// latest backup, or from now if that is earlier.
    pub(crate) fn count_old(&self, keep_ms: u64) -> usize {
        let end_ms = self.created_ms.iter().copied().max().unwrap_or_default().min(self.now_ms);
        let kept = end_ms.saturating_sub(keep_ms)..=end_ms;
        // A backup from a clock that was behind stays as long as its predecessors. One from a clock
        // that was ahead expires with its successor.
        let before = self.created_ms.iter().take_while(|time_ms| !kept.contains(time_ms));
        let old = before.zip(1..).filter(|(time_ms, _)| **time_ms < *kept.start());
        old.last().map_or(0, |(_, count)| count)
    }

    /// Whether the present and two backups confirm that `time_ms` has passed.
    pub(crate) fn has_passed(&self, time_ms: u64) -> bool {
        self.now_ms > time_ms && self.created_ms.iter().filter(|it| **it > time_ms).count() >= 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_backups_make_a_backup_old() {
        let old = |times: &[u64], now_ms| BackupAges { created_ms: times.to_vec(), now_ms }.count_old(30);
        assert_eq!(old(&[30, 60, 90], 90), 1);
        assert_eq!(old(&[50, 51, 52], 400), 0, "the clock of the expiry is ahead");
        assert_eq!(old(&[50, 400, 52], 53), 0, "the clock of a backup was ahead");
        assert_eq!(old(&[50, 400, 52, 90], 90), 3, "it expires with its successor");
        assert_eq!(old(&[50, 0, 52], 53), 0, "the clock of a backup was behind");
        assert_eq!(old(&[50, 51, 0], 0), 0, "it is still behind");
    }
}
