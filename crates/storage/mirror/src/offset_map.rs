//! Translates the positions of groups for a switch back.
//!
//! The source receives the visible records in order, so counting them gives their offsets there.
//! If records that an earlier process has copied were removed since, the count is only a lower
//! bound. Counting back from the stored progress gives another one, which is usually exact.

use common::Offset;

/// Maps the local offsets of records received since the promotion to their offsets at the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OffsetMap {
    /// The first local and source offsets of each range in which the two advance in lockstep.
    ranges: Vec<(Offset, Offset)>,
    /// The offset of the next record at the source.
    pub(crate) next: Offset,
    /// The progress of an earlier process: corresponding positions here and at the source.
    pub(crate) known: (Offset, Offset),
    /// The local offset from which the source has no other clients' records among ours.
    pub(crate) undisturbed_from: Offset,
    /// Whether compaction has removed records that were written after the promotion.
    pub(crate) has_gaps: bool,
    /// The local offset of the first counted record.
    first: Option<Offset>,
    /// The number of the source's records before `known` that could not be counted here.
    uncounted: i64,
}

impl OffsetMap {
    /// `start` pairs the first local-only offset with its offset at the source.
    pub(crate) fn new(start: (Offset, Offset), known: (Offset, Offset), undisturbed_from: Offset) -> Self {
        Self {
            ranges: vec![start],
            next: start.1,
            known,
            undisturbed_from,
            has_gaps: false,
            first: None,
            uncounted: 0,
        }
    }

    /// Corrects the count once `here` reaches the known progress.
    pub(crate) fn reach(&mut self, here: Offset) {
        let (known, there) = self.known;
        if here >= known && self.next < there {
            self.ranges.push(self.known);
            self.uncounted = there - self.next;
            self.next = there;
        }
    }

    /// Adds the next visible record of this cluster. Returns its offset at the source.
    pub(crate) fn push(&mut self, here: Offset) -> Offset {
        self.reach(here);
        self.first.get_or_insert(here);
        let there = self.next;
        let is_continued = self.ranges.last().is_some_and(|(first, at)| here - *first == there - *at);
        if !is_continued {
            self.ranges.push((here, there));
        }
        self.next = there + 1;
        there
    }

    /// Translates a local position to a source position, clamped to the records copied so far. A
    /// group never skips a record, but can repeat some in a compacted topic with transactions.
    pub(crate) fn translate(&self, here: Offset) -> Offset {
        let counted = self.count_to(here);
        let (known, there) = self.known;
        if here < self.undisturbed_from {
            return counted;
        }
        let is_intact = !self.has_gaps && self.first.is_some_and(|first| first <= here);
        let corrected = if is_intact { (counted + self.uncounted).min(there) } else { counted };
        // Each local offset has held at most one record.
        counted.max(corrected).max(there + (here - known).min(0))
    }

    fn count_to(&self, here: Offset) -> Offset {
        let index = self.ranges.partition_point(|(first, _)| *first <= here);
        let Some((first, at)) = index.checked_sub(1).and_then(|index| self.ranges.get(index)) else {
            return here;
        };
        let end = self.ranges.get(index).map_or(self.next, |(_, at)| *at);
        let end = if here < self.known.0 { end.min(Offset(self.known.1.0 - self.uncounted)) } else { end };
        *at + (here - *first).min(end - *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(start: (i64, i64), known: (i64, i64)) -> OffsetMap {
        let pair = |(here, there)| (Offset(here), Offset(there));
        OffsetMap::new(pair(start), pair(known), Offset(start.0))
    }

    #[test]
    fn positions_are_translated_by_counting_records() {
        let mut map = map((10, 10), (10, 10));
        // Offset 10 ended the import, and 13 is the marker of a transaction.
        let offsets = [11, 12, 14, 15].map(|here| map.push(Offset(here)).0);
        assert_eq!(offsets, [10, 11, 12, 13]);
        let translated = [5, 10, 11, 12, 13, 14, 15, 16, 99].map(|here| map.translate(Offset(here)).0);
        assert_eq!(translated, [5, 10, 10, 11, 12, 12, 13, 14, 14]);
    }

    #[test]
    fn records_follow_those_that_only_the_source_has() {
        let mut map = map((10, 15), (10, 15));
        let offsets = [11, 12].map(|here| map.push(Offset(here)).0);
        assert_eq!(offsets, [15, 16]);
        let translated = [9, 10, 11, 12, 13].map(|here| map.translate(Offset(here)).0);
        assert_eq!(translated, [9, 15, 15, 16, 17]);
    }

    #[test]
    fn compaction_does_not_change_the_offsets_of_later_records() {
        // An earlier process has returned the offsets 10 to 19. Only 12 and 15 are left.
        let mut map = map((10, 10), (20, 20));
        map.has_gaps = true;
        let offsets = [12, 15, 20, 21].map(|here| map.push(Offset(here)).0);
        assert_eq!(offsets, [10, 11, 20, 21]);
        let translated = [12, 15, 16, 20, 21, 22].map(|here| map.translate(Offset(here)).0);
        assert_eq!(translated, [12, 15, 16, 20, 21, 22]);
    }

    /// Tries each set of six offsets that have held records, and each subset that still exists.
    #[test]
    fn a_second_run_skips_no_record_and_is_exact_after_retention() {
        let offsets = |bits: i64| (0..6).filter(move |offset| bits >> offset & 1 == 1);
        for (copied, left) in (0..64).flat_map(|copied| (0..64).map(move |left| (copied, left & copied))) {
            let expected = |here| offsets(copied).filter(|offset| *offset < here).count() as i64;
            let first = offsets(left).next().unwrap_or(6);
            let mut map = map((0, 0), (6, expected(6)));
            map.has_gaps = copied >> first != left >> first;
            for offset in offsets(left) {
                map.push(Offset(offset));
            }
            map.reach(Offset(6));
            for here in 0..=6 {
                let repeated = expected(here) - map.translate(Offset(here)).0;
                let is_exact = copied == 63 || (!map.has_gaps && here >= first);
                assert!(
                    repeated == 0 || (repeated > 0 && !is_exact),
                    "{copied:b} {left:b} {here}: {repeated}"
                );
            }
        }
    }
}
