//! Acknowledgements of one partition that have not been sent yet.

use std::collections::BTreeMap;

use common::Offset;

/// How a consumer acknowledges a record. The values match Kafka's `AcknowledgeType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The record was processed successfully.
    Accept = 1,
    /// The record can be delivered again.
    Release = 2,
    /// The record cannot be processed and is not delivered again.
    Reject = 3,
    /// The consumer needs more time. The record's acquisition lock is renewed (KIP-1222).
    Renew = 4,
}

/// The acknowledgement type for offsets without a record, which the consumer acknowledges
/// automatically.
pub(super) const GAP: i8 = 0;

const RENEW: i8 = Acknowledgement::Renew as i8;

/// Non-overlapping ranges, mapping each first offset to the last offset and acknowledgement type.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AcknowledgedOffsets(BTreeMap<Offset, (Offset, i8)>);

impl AcknowledgedOffsets {
    /// Adds a range. It replaces earlier acknowledgements of the same offsets.
    pub(super) fn insert(&mut self, first: Offset, last: Offset, kind: i8) {
        if last < first {
            return;
        }
        let before = self.0.range(..=last).rev().take_while(|(_, (end, _))| *end >= first);
        let overlapping: Vec<Offset> = before.map(|(start, _)| *start).collect();
        for start in overlapping {
            let Some((end, kind)) = self.0.remove(&start) else { continue };
            if start < first {
                self.0.insert(start, (first + -1, kind));
            }
            if end > last {
                self.0.insert(last + 1, (end, kind));
            }
        }
        self.0.insert(first, (last, kind));
    }

    pub(super) fn has_renewals(&self) -> bool {
        self.0.values().any(|(_, kind)| *kind == RENEW)
    }

    /// Returns the ranges in ascending order. Adjacent ranges of the same type are combined.
    pub(super) fn ranges(&self) -> Vec<(Offset, Offset, i8)> {
        let mut ranges: Vec<(Offset, Offset, i8)> = Vec::new();
        for (first, (last, kind)) in &self.0 {
            match ranges.last_mut() {
                Some((_, end, before)) if *before == *kind && *end + 1 == *first => *end = *last,
                _ => ranges.push((*first, *last, *kind)),
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(inserted: &[(i64, i64, Acknowledgement)]) -> Vec<(i64, i64, i8)> {
        let mut offsets = AcknowledgedOffsets::default();
        for (first, last, kind) in inserted {
            offsets.insert(Offset(*first), Offset(*last), *kind as i8);
        }
        offsets.ranges().into_iter().map(|(first, last, kind)| (first.0, last.0, kind)).collect()
    }

    #[test]
    fn the_last_acknowledgement_of_a_record_counts() {
        use Acknowledgement::{Accept, Reject, Release, Renew};
        assert_eq!(ranges(&[(0, 9, Accept), (3, 5, Reject)]), [(0, 2, 1), (3, 5, 3), (6, 9, 1)]);
        assert_eq!(
            ranges(&[(0, 3, Accept), (4, 9, Renew), (2, 6, Release)]),
            [(0, 1, 1), (2, 6, 2), (7, 9, 4)]
        );
        assert_eq!(ranges(&[(2, 3, Reject), (5, 6, Renew), (0, 9, Accept)]), [(0, 9, 1)]);
        assert!(ranges(&[(5, 4, Accept)]).is_empty());
    }

    #[test]
    fn adjacent_records_with_the_same_reply_are_one_range() {
        use Acknowledgement::{Accept, Release};
        assert_eq!(ranges(&[(1, 1, Accept), (0, 0, Accept), (2, 2, Accept)]), [(0, 2, 1)]);
        assert_eq!(
            ranges(&[(0, 0, Accept), (1, 1, Release), (3, 3, Release)]),
            [(0, 0, 1), (1, 1, 2), (3, 3, 2)]
        );
    }
}
