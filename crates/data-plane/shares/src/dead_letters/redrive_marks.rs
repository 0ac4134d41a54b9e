//! Marks offsets of the dead letter topic as finished, so that they are not redriven again.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use share::OffsetRange;

use crate::dead_letters::stored_letter::{Letter, LetterPosition};

/// Offsets that a redrive marks together. They add at most one gap to the state.
pub(crate) struct RedriveStep {
    pub(crate) partition: PartitionId,
    pub(crate) range: OffsetRange,
    /// The dead letter to send first. `None` if the offsets hold no dead letter of the group.
    pub(crate) letter: Option<Letter>,
}

/// Offsets to mark, in ascending order for each partition.
#[derive(Debug, Clone, Default)]
pub(crate) struct RedriveMarks(pub(super) BTreeMap<PartitionId, Vec<OffsetRange>>);

impl RedriveMarks {
    /// Adds the offsets from `first` to the one before `end`, if there are any.
    pub(crate) fn add_range(&mut self, partition: PartitionId, first: Offset, end: Offset) {
        if first < end {
            let ranges = self.0.entry(partition).or_default();
            let index = ranges.partition_point(|range| range.first < first);
            ranges.insert(index, OffsetRange { first, last: Offset(end.0 - 1) });
        }
    }

    pub(crate) fn add(&mut self, position: LetterPosition) {
        self.add_range(position.partition, position.offset, position.offset + 1);
    }

    /// Merges the marks with dead letters, in ascending order for each partition.
    pub(crate) fn into_steps(mut self, letters: Vec<Letter>) -> Vec<RedriveStep> {
        let mark = |partition, range| RedriveStep { partition, range, letter: None };
        let mut steps = Vec::new();
        for letter in letters {
            let LetterPosition { partition, offset } = letter.position;
            let ranges = self.0.entry(partition).or_default();
            let earlier = ranges.partition_point(|range| range.first < offset);
            steps.extend(ranges.drain(..earlier).map(|range| mark(partition, range)));
            let range = OffsetRange { first: offset, last: offset };
            steps.push(RedriveStep { partition, range, letter: Some(letter) });
        }
        for (partition, ranges) in self.0 {
            steps.extend(ranges.into_iter().map(|range| mark(partition, range)));
        }
        steps
    }
}
