//! The end offsets of leader epochs (KIP-101, KIP-279). Followers use them to truncate, and
//! OffsetForLeaderEpoch returns them.

use common::{LeaderEpoch, Offset};

use crate::ReplicaLog;

/// The end of a leader epoch in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch in the log that is not above the requested one. The requested epoch itself
    /// if all epochs in the log are newer.
    pub epoch: LeaderEpoch,
    /// The offset after the last record of `epoch`.
    pub end: Offset,
}

/// Returns the epoch of the last record below `offset`. `None` if the log does not know it.
pub(crate) fn epoch_before(log: &impl ReplicaLog, offset: Offset) -> Option<LeaderEpoch> {
    if log.log_start() == offset && offset == log.log_end() {
        // A log whose records were all deleted keeps the epoch of the last one.
        return log.epochs().last().map(|(epoch, _)| *epoch);
    }
    let (epoch, _) = log.epochs().iter().rfind(|(_, first)| *first < offset)?;
    (log.log_start() < offset).then_some(*epoch)
}

/// Returns the end of the epoch `requested` in a log that ends at `log_end`. `epochs` contains the
/// first offset of each epoch in the log.
///
/// An epoch that is newer than all epochs in the log ends at `log_end`; the caller checks that the
/// requested epoch exists. An epoch that is older than all of them ends where the first one begins.
/// `None` if the log has no epochs.
pub(crate) fn find_epoch_end(
    epochs: &[(LeaderEpoch, Offset)],
    requested: LeaderEpoch,
    log_end: Offset,
) -> Option<EpochEnd> {
    let next = epochs.partition_point(|(epoch, _)| *epoch <= requested);
    let end = match epochs.get(next) {
        Some((_, start)) => *start,
        None => log_end,
    };
    match next.checked_sub(1).and_then(|index| epochs.get(index)) {
        Some((epoch, _)) => Some(EpochEnd { epoch: *epoch, end }),
        None if epochs.is_empty() => None,
        None => Some(EpochEnd { epoch: requested, end }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Epochs 2, 3 and 6 in a log that contains offsets 10 to 40.
    const EPOCHS: [(LeaderEpoch, Offset); 3] =
        [(LeaderEpoch(2), Offset(10)), (LeaderEpoch(3), Offset(20)), (LeaderEpoch(6), Offset(30))];

    fn end(requested: i32) -> (i32, i64) {
        let end = find_epoch_end(&EPOCHS, LeaderEpoch(requested), Offset(40)).unwrap();
        (end.epoch.0, end.end.0)
    }

    #[test]
    fn an_epoch_ends_where_the_next_one_begins() {
        assert_eq!([end(2), end(3), end(6)], [(2, 20), (3, 30), (6, 40)]);
    }

    #[test]
    fn an_epoch_without_records_maps_to_the_previous_one() {
        assert_eq!([end(4), end(5), end(7)], [(3, 30), (3, 30), (6, 40)]);
    }

    #[test]
    fn an_epoch_older_than_the_log_ends_at_its_start() {
        assert_eq!([end(0), end(1)], [(0, 10), (1, 10)]);
        assert_eq!(find_epoch_end(&[], LeaderEpoch(1), Offset(40)), None);
    }
}
