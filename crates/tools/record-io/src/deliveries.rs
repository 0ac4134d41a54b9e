//! Counts the acknowledgements and errors of produced records.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
};

use common::PartitionId;
use kafka_client::{Ack, Delivery, ProduceError};
use serde::Serialize;

/// The results of all records.
#[derive(Default)]
pub struct Deliveries {
    /// The records without a result, each with the number of its line.
    pub(crate) pending: VecDeque<(u64, Delivery)>,
    pub written: BTreeMap<PartitionId, PartitionSummary>,
    /// Lines are sent without waiting for earlier ones, so a written line can follow a failed one.
    pub written_lines: LineRanges,
    /// The lines that may or may not have been written.
    pub unknown_lines: LineRanges,
    /// Number of records that were refused or have an unknown result.
    pub failed: usize,
    /// The first of the most important errors, and its line.
    pub first_failure: Option<(Importance, u64, ProduceError)>,
}

/// Line numbers, as the first and the last one of each range.
#[derive(Default)]
pub struct LineRanges(pub Vec<(u64, u64)>);

impl LineRanges {
    fn push(&mut self, line: u64) {
        match self.0.last_mut() {
            Some((_, last)) if *last + 1 == line => *last = line,
            _ => self.0.push((line, line)),
        }
    }
}

impl fmt::Display for LineRanges {
    /// Writes `line 1` or `lines 1-2, 4`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_one = matches!(self.0.as_slice(), [(first, last)] if first == last);
        let mut prefix = if is_one { "line " } else { "lines " };
        for (first, last) in &self.0 {
            if first == last { write!(f, "{prefix}{first}") } else { write!(f, "{prefix}{first}-{last}") }?;
            prefix = ", ";
        }
        Ok(())
    }
}

/// The order in which errors take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    /// A valid record is also refused if its batch has an invalid one.
    Refusal,
    InvalidRecord,
    UnknownResult,
}

/// A summary of the records written to a partition.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionSummary {
    pub partition: PartitionId,
    pub records: u64,
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
}

impl Deliveries {
    /// Collects the known results, in the order in which the records were sent.
    pub fn collect_results(&mut self) {
        while let Some(outcome) = self.pending.front().and_then(|(_, delivery)| delivery.try_acked())
            && let Some((line, delivery)) = self.pending.pop_front()
        {
            match outcome {
                Ok(ack) => self.count(line, ack),
                Err(mut error) => {
                    self.failed += 1;
                    let importance = match (&mut error, delivery.record_error()) {
                        (ProduceError::Unknown { .. }, _) => {
                            self.unknown_lines.push(line);
                            Importance::UnknownResult
                        }
                        (ProduceError::Refused { message, .. }, Some(reason)) => {
                            *message = Some(reason.into());
                            Importance::InvalidRecord
                        }
                        _ => Importance::Refusal,
                    };
                    if self.first_failure.as_ref().is_none_or(|(first, ..)| importance > *first) {
                        self.first_failure = Some((importance, line, error));
                    }
                }
            }
        }
    }

    fn count(&mut self, line: u64, ack: Ack) {
        self.written_lines.push(line);
        let partition = ack.partition;
        let empty = PartitionSummary { partition, records: 0, first_offset: None, last_offset: None };
        let written = self.written.entry(partition).or_insert(empty);
        written.records += 1;
        if let Some(offset) = ack.offset {
            written.first_offset = Some(written.first_offset.map_or(offset.0, |first| first.min(offset.0)));
            written.last_offset = written.last_offset.max(Some(offset.0));
        }
    }
}
