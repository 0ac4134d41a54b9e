//! The aborted transactions of a partition.
//!
//! There can be millions, so they are kept in immutable chunks. A fetch takes the relevant chunks
//! under the partition lock. After the read, it searches them without the lock for the transactions
//! that overlap the returned records.

use std::{ops::Range, sync::Arc};

use common::Offset;
use record_batch::ProducerId;
use serde::Serialize;

/// Number of transactions in a chunk.
const CHUNK_LEN: usize = 1_024;

/// An aborted transaction. `read_committed` consumers skip its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AbortedTransaction {
    #[serde(rename = "producerId")]
    pub producer: ProducerId,
    #[serde(rename = "firstOffset")]
    pub first: Offset,
    /// Offset of the marker.
    #[serde(rename = "lastOffset")]
    pub last: Offset,
}

impl AbortedTransaction {
    fn overlaps(&self, range: &Range<Offset>) -> bool {
        self.last >= range.start && self.first < range.end
    }
}

/// Aborted transactions, sorted by the offset of their marker.
#[derive(Debug, Clone, Default)]
pub struct AbortedTransactions {
    chunks: Vec<Chunk>,
    /// The latest transactions, fewer than [`CHUNK_LEN`].
    latest: Vec<AbortedTransaction>,
}

#[derive(Debug, Clone)]
struct Chunk {
    /// From the lowest first offset to the offset after the last marker.
    range: Range<Offset>,
    transactions: Arc<[AbortedTransaction]>,
}

impl Chunk {
    /// Returns `None` for an empty list.
    fn new(transactions: Vec<AbortedTransaction>) -> Option<Self> {
        let first = transactions.iter().map(|aborted| aborted.first).min()?;
        let end = transactions.last()?.last + 1;
        Some(Self { range: first..end, transactions: transactions.into() })
    }

    fn overlaps(&self, range: &Range<Offset>) -> bool {
        self.range.end > range.start && self.range.start < range.end
    }
}

impl AbortedTransactions {
    /// Returns the transactions with records in the range, sorted by first offset.
    pub fn overlapping(&self, range: &Range<Offset>) -> Vec<AbortedTransaction> {
        let chunks = self.chunks_from(range.start).filter(|chunk| chunk.overlaps(range));
        let all = chunks.flat_map(|chunk| &*chunk.transactions).chain(&self.latest);
        let mut found: Vec<_> = all.filter(|aborted| aborted.overlaps(range)).copied().collect();
        found.sort_by_key(|aborted| aborted.first);
        found
    }

    /// Returns an immutable snapshot of the transactions that reads in this range need.
    pub(crate) fn part(&self, range: &Range<Offset>) -> Self {
        let chunks = self.chunks_from(range.start).filter(|chunk| chunk.overlaps(range));
        let ended_before = self.latest.partition_point(|aborted| aborted.last < range.start);
        let latest = self.latest.iter().skip(ended_before).filter(|aborted| aborted.overlaps(range));
        Self { chunks: chunks.cloned().collect(), latest: latest.copied().collect() }
    }

    fn chunks_from(&self, start: Offset) -> impl Iterator<Item = &Chunk> {
        let from = self.chunks.partition_point(|chunk| chunk.range.end <= start);
        self.chunks.iter().skip(from)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &AbortedTransaction> {
        self.chunks.iter().flat_map(|chunk| &*chunk.transactions).chain(&self.latest)
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.transactions.len()).sum::<usize>() + self.latest.len()
    }

    /// Adds a transaction whose marker follows those of all transactions added so far.
    pub(super) fn push(&mut self, aborted: AbortedTransaction) {
        self.latest.push(aborted);
        if self.latest.len() >= CHUNK_LEN {
            self.chunks.extend(Chunk::new(std::mem::take(&mut self.latest)));
        }
    }

    /// Removes the transactions whose markers are at these offsets.
    pub(super) fn remove(&mut self, markers: &[Offset]) {
        let mut markers = markers.to_vec();
        markers.sort_unstable();
        let (Some(first), Some(last)) = (markers.first(), markers.last()) else { return };
        let range = *first..*last + 1;
        self.retain(&range, |aborted| markers.binary_search(&aborted.last).is_err());
    }

    /// Removes the transactions whose marker is below `start`.
    pub(super) fn advance_start(&mut self, start: Offset) {
        self.retain(&(Offset(i64::MIN)..start), |aborted| aborted.last >= start);
    }

    /// Keeps only the transactions that satisfy `is_kept`. Chunks outside `range` are left
    /// unchanged.
    fn retain(&mut self, range: &Range<Offset>, is_kept: impl Fn(&AbortedTransaction) -> bool) {
        let change = |chunk: Chunk| {
            if !chunk.overlaps(range) || chunk.transactions.iter().all(&is_kept) {
                return Some(chunk);
            }
            Chunk::new(chunk.transactions.iter().filter(|aborted| is_kept(aborted)).copied().collect())
        };
        self.chunks = std::mem::take(&mut self.chunks).into_iter().filter_map(change).collect();
        self.latest.retain(is_kept);
    }
}

impl PartialEq for AbortedTransactions {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for AbortedTransactions {}

impl FromIterator<AbortedTransaction> for AbortedTransactions {
    fn from_iter<I: IntoIterator<Item = AbortedTransaction>>(transactions: I) -> Self {
        let mut all = Self::default();
        transactions.into_iter().for_each(|aborted| all.push(aborted));
        all
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Transactions whose markers ascend. Some are much longer than others.
    fn transactions(lengths: &[i64]) -> Vec<AbortedTransaction> {
        let with_marker = |(at, length): (usize, &i64)| {
            let last = Offset(i64::try_from(at).unwrap() * 3 + 2);
            let producer = ProducerId(i64::try_from(at % 7).unwrap());
            AbortedTransaction { producer, first: Offset((last.0 - length).max(0)), last }
        };
        lengths.iter().enumerate().map(with_marker).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn chunks_behave_like_a_list(
            lengths in prop::collection::vec(prop_oneof![9 => 1..4_i64, 1 => 1..6_000_i64], 0..3_000),
            (removed, start) in (1..40_usize, 0..9_000_i64),
            (from, len) in (0..9_000_i64, 0..500_i64),
        ) {
            let mut list = transactions(&lengths);
            let mut aborted: AbortedTransactions = list.iter().copied().collect();
            let gone: Vec<Offset> = list.iter().rev().step_by(removed).map(|it| it.last).collect();
            aborted.remove(&gone);
            aborted.advance_start(Offset(start / 4));
            list.retain(|it| !gone.contains(&it.last) && it.last.0 >= start / 4);
            prop_assert!(aborted.iter().eq(&list));
            prop_assert_eq!(aborted.len(), list.len());
            let range = Offset(from)..Offset(from + len);
            let mut expected: Vec<_> = list.iter().filter(|it| it.overlaps(&range)).copied().collect();
            expected.sort_by_key(|it| it.first);
            prop_assert_eq!(&aborted.overlapping(&range), &expected);
            let part = aborted.part(&(range.start..range.end + 1_000));
            prop_assert_eq!(part.overlapping(&range), expected);
        }
    }
}
