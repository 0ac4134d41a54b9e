//! Counts what a copy has read and written, and derives the offsets that remain.

use std::{collections::BTreeMap, fmt, str::FromStr};

use common::{Offset, PartitionId};
use explain::text::count;
use kafka_client::ProduceError;
use serde::Serialize;

/// Offsets of a partition of the source. The text form is `PARTITION:START-END`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetRange {
    pub partition: PartitionId,
    pub start: Offset,
    /// The first offset after the range.
    pub end: Offset,
}

impl FromStr for OffsetRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (partition, offsets) = text.split_once(':')?;
            let (start, end) = offsets.split_once('-')?;
            let start = Offset(start.parse().ok()?);
            let end = Offset(end.parse().ok()?);
            (start <= end).then_some(Self { partition: PartitionId(partition.parse().ok()?), start, end })
        };
        parse().ok_or("expected PARTITION:START-END, as in 0:100-250")
    }
}

impl fmt::Display for OffsetRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}-{}", self.partition, self.start, self.end)
    }
}

/// The state of the copy of one partition.
struct PartitionCopy {
    range: OffsetRange,
    /// The producer has received all selected records before this offset.
    read_until: Offset,
    /// The first record that the target has not confirmed.
    first_failed: Option<Offset>,
    records: u64,
}

/// The state of a copy.
#[derive(Default)]
pub struct Ledger {
    partitions: BTreeMap<PartitionId, PartitionCopy>,
    /// Records that the filter left out.
    pub skipped: u64,
    /// Records that were written although an earlier one of their partition failed.
    pub after_failure: u64,
    /// Records that may or may not have been written.
    pub unknown: u64,
    /// The first error. An unknown result takes precedence over a refusal.
    pub error: Option<ProduceError>,
}

impl Ledger {
    pub fn new(ranges: &[OffsetRange]) -> Self {
        let start = |range: &OffsetRange| {
            let copy =
                PartitionCopy { range: *range, read_until: range.start, first_failed: None, records: 0 };
            (range.partition, copy)
        };
        Self { partitions: ranges.iter().map(start).collect(), ..Self::default() }
    }

    /// Returns the end of a partition, unless it has been read completely.
    pub fn unread_end(&self, partition: PartitionId) -> Option<Offset> {
        let copy = self.partitions.get(&partition)?;
        (copy.read_until < copy.range.end).then_some(copy.range.end)
    }

    /// Notes that the producer has received all selected records before `offset`.
    pub fn advance(&mut self, partition: PartitionId, offset: Offset) {
        if let Some(copy) = self.partitions.get_mut(&partition) {
            copy.read_until = offset.min(copy.range.end);
        }
    }

    /// Adds the result of a record. The results of a partition must arrive in the order of offsets.
    pub fn settle(&mut self, partition: PartitionId, offset: Offset, result: Result<(), ProduceError>) {
        let Some(copy) = self.partitions.get_mut(&partition) else { return };
        let Err(error) = result else {
            copy.records += 1;
            self.after_failure += u64::from(copy.first_failed.is_some());
            return;
        };
        copy.first_failed.get_or_insert(offset);
        self.unknown += u64::from(error.is_unknown());
        if self.error.as_ref().is_none_or(|first| error.is_unknown() && !first.is_unknown()) {
            self.error = Some(error);
        }
    }

    /// The number of records that the target has confirmed.
    pub fn records(&self) -> u64 {
        self.partitions.values().map(|copy| copy.records).sum()
    }

    /// Describes how far the copy is. Offsets are the measure, because the number of records is
    /// unknown until they are read.
    pub fn progress(&self) -> String {
        let sum = |end: fn(&PartitionCopy) -> Offset| {
            let length = |copy: &PartitionCopy| i128::from(end(copy).0) - i128::from(copy.range.start.0);
            self.partitions.values().map(length).sum::<i128>()
        };
        let percent = (sum(|copy| copy.read_until) * 100).checked_div(sum(|copy| copy.range.end));
        format!("{}% read, {} copied", percent.unwrap_or(100), count(self.records(), "record"))
    }

    /// Returns the result. All records that the producer has received must be settled.
    pub fn summary(&self, source: &str, target: &str) -> CopySummary {
        let summarize = |copy: &PartitionCopy| PartitionSummary {
            partition: copy.range.partition,
            records: copy.records,
            start_offset: copy.range.start,
            next_offset: copy.first_failed.unwrap_or(copy.read_until),
            end_offset: copy.range.end,
        };
        let partitions: Vec<_> = self.partitions.values().map(summarize).collect();
        CopySummary {
            source: source.to_owned(),
            target: target.to_owned(),
            complete: partitions.iter().all(|it| it.next_offset == it.end_offset),
            records: self.records(),
            unknown_records: self.unknown,
            partitions,
        }
    }
}

/// The result of a copy.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CopySummary {
    source: String,
    target: String,
    pub complete: bool,
    records: u64,
    unknown_records: u64,
    pub partitions: Vec<PartitionSummary>,
}

/// The result for one partition of the source.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionSummary {
    pub partition: PartitionId,
    pub records: u64,
    pub start_offset: Offset,
    /// The target has all selected records before this offset.
    pub next_offset: Offset,
    pub end_offset: Offset,
}

impl CopySummary {
    /// The offsets that are not known to be copied.
    pub fn remaining(&self) -> impl Iterator<Item = OffsetRange> {
        let rest = |it: &PartitionSummary| OffsetRange {
            partition: it.partition,
            start: it.next_offset,
            end: it.end_offset,
        };
        self.partitions.iter().map(rest).filter(|range| range.start < range.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remaining(ledger: &Ledger) -> Vec<String> {
        ledger.summary("a", "b").remaining().map(|range| range.to_string()).collect()
    }

    #[test]
    fn a_partition_continues_at_its_first_record_that_is_not_confirmed() {
        let mut ledger = Ledger::new(&["0:10-20", "1:0-5", "2:0-5"].map(|text| text.parse().unwrap()));
        let first = PartitionId(0);
        let second = PartitionId(1);
        ledger.advance(first, Offset(15));
        ledger.advance(second, Offset(9));
        assert_eq!(remaining(&ledger), ["0:15-20", "2:0-5"]);
        assert_eq!((ledger.unread_end(first), ledger.unread_end(second)), (Some(Offset(20)), None));

        let unknown = ProduceError::Unknown { topic: "b".into(), partition: first, reason: "lost".into() };
        ledger.settle(first, Offset(10), Ok(()));
        ledger.settle(first, Offset(12), Err(ProduceError::TooLarge { size_bytes: 2, request_bytes_max: 1 }));
        ledger.settle(first, Offset(13), Err(unknown));
        ledger.settle(first, Offset(14), Ok(()));
        assert_eq!(remaining(&ledger), ["0:12-20", "2:0-5"]);
        assert_eq!((ledger.after_failure, ledger.unknown), (1, 1));
        assert!(ledger.error.as_ref().is_some_and(ProduceError::is_unknown));
        assert_eq!(ledger.progress(), "50% read, 2 records copied");
    }

    #[test]
    fn invalid_ranges_are_refused() {
        for text in ["", "0", "0:5", "0:5-4", "0:-1-4", "x:1-2"] {
            assert!(text.parse::<OffsetRange>().is_err(), "{text}");
        }
    }
}
