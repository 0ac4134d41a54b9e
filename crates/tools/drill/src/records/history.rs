//! The history checker for records. It has no side effects.
//!
//! Each record has one of three results. An *acknowledged* record must be in the log exactly once,
//! at the acknowledged offset. A *refused* or unsent record must not be in the log. An *unknown*
//! record may be in the log, but only once. The records of a writer must be in the order in which
//! they were sent.
//!
//! Every record that a consumer has read must remain in the log at the same offset. The consumer
//! must read each offset exactly once.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{Offset, PartitionId};
use serde::Serialize;
use tokio::time::Instant;

/// Identifies a record by its writer and its position in the writer's sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId {
    pub writer: u32,
    pub number: u64,
}

/// The result of sending a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendOutcome {
    /// The record was written. Contains its offset if the broker returned one.
    Acknowledged(Option<Offset>),
    /// It was not written.
    Refused(String),
    /// It may or may not have been written.
    Unknown(String),
}

/// A sent record with its result.
#[derive(Debug, Clone)]
pub struct SentRecord {
    pub id: RecordId,
    pub partition: PartitionId,
    /// When it was sent.
    pub begun: Instant,
    /// When the result became known.
    pub ended: Instant,
    pub outcome: SendOutcome,
}

/// A record in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredRecord {
    pub offset: Offset,
    /// `None` if no writer of this workload sent it.
    pub id: Option<RecordId>,
}

/// A record that a consumer has read.
#[derive(Debug, Clone, Copy)]
pub struct ConsumedRecord {
    pub stored: StoredRecord,
    /// When it was sent, according to its value.
    pub begun: Instant,
    /// When it was read.
    pub at: Instant,
}

/// Everything that happened to the records of a topic.
#[derive(Debug, Default)]
pub struct RecordHistory {
    /// The records of each writer are in the order in which their results became known.
    pub sent: Vec<SentRecord>,
    /// Records that the consumer read during the drill, in reading order.
    pub consumed: BTreeMap<PartitionId, Vec<ConsumedRecord>>,
    /// The final content of the log, in offset order.
    pub stored: BTreeMap<PartitionId, Vec<StoredRecord>>,
}

/// A time and the corresponding positions in the history. All records that are sent later come
/// after these positions.
#[derive(Debug, Clone)]
pub struct HistoryMark {
    at: Instant,
    sent: usize,
    consumed: BTreeMap<PartitionId, usize>,
}

/// The verdict on the records of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionVerdict {
    /// Number of acknowledged records.
    pub acknowledged: usize,
    /// Number of refused records.
    pub refused: usize,
    /// Number of records with an unknown result.
    pub unknown: usize,
    /// Number of records that the consumer read during the drill.
    #[serde(rename = "shown")]
    pub consumed: usize,
    /// Acknowledged records that are missing, and offsets that were skipped.
    pub lost: Vec<String>,
    /// Records that are stored, or were read, more than once.
    pub duplicated: Vec<String>,
    /// Records that are stored after a later record of the same writer.
    pub reordered: Vec<String>,
    /// Stored records that were refused or never sent.
    pub invented: Vec<String>,
    /// Records that the consumer read but that have disappeared from the log.
    pub retracted: Vec<String>,
}

impl PartitionVerdict {
    /// Whether no guarantee was violated.
    pub fn is_pass(&self) -> bool {
        self.violations().iter().all(|(_, violations)| violations.is_empty())
    }

    /// The violations with the name of their kind.
    pub fn violations(&self) -> [(&'static str, &Vec<String>); 5] {
        [
            ("lost", &self.lost),
            ("duplicated", &self.duplicated),
            ("reordered", &self.reordered),
            ("invented", &self.invented),
            ("retracted", &self.retracted),
        ]
    }

    /// Adds the verdict of another run on the same partition.
    pub(crate) fn merge(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.unknown += other.unknown;
        self.consumed += other.consumed;
        self.lost.extend(other.lost);
        self.duplicated.extend(other.duplicated);
        self.reordered.extend(other.reordered);
        self.invented.extend(other.invented);
        self.retracted.extend(other.retracted);
    }
}

impl RecordHistory {
    pub fn check(&self) -> BTreeMap<PartitionId, PartitionVerdict> {
        let mut partitions: BTreeSet<PartitionId> = self.sent.iter().map(|sent| sent.partition).collect();
        partitions.extend(self.stored.keys().chain(self.consumed.keys()));
        partitions.into_iter().map(|partition| (partition, self.check_partition(partition))).collect()
    }

    fn check_partition(&self, partition: PartitionId) -> PartitionVerdict {
        let mut verdict = PartitionVerdict::default();
        let stored = self.stored.get(&partition).map(Vec::as_slice).unwrap_or_default();
        let mut offsets: BTreeMap<RecordId, Vec<Offset>> = BTreeMap::new();
        for StoredRecord { offset, id } in stored {
            if let Some(id) = id {
                offsets.entry(*id).or_default().push(*offset);
            }
        }
        let sent: BTreeMap<RecordId, &SentRecord> =
            self.sent.iter().filter(|sent| sent.partition == partition).map(|sent| (sent.id, sent)).collect();
        for sent in sent.values() {
            check_sent(sent, offsets.get(&sent.id).map(Vec::as_slice).unwrap_or_default(), &mut verdict);
        }
        check_stored(stored, &sent, &mut verdict);
        let consumed = self.consumed.get(&partition).map(Vec::as_slice).unwrap_or_default();
        check_consumed(consumed, stored, &mut verdict);
        verdict
    }

    /// Marks the current end of the history.
    pub fn mark(&self) -> HistoryMark {
        let consumed = self.consumed.iter().map(|(partition, records)| (*partition, records.len())).collect();
        HistoryMark { at: Instant::now(), sent: self.sent.len(), consumed }
    }

    /// The time by which each of these partitions had acknowledged a record that was sent after the
    /// mark. Returns `None` if any of them has not done so yet.
    pub(crate) fn all_acknowledged(
        &self,
        partitions: &[PartitionId],
        since: &HistoryMark,
    ) -> Option<Instant> {
        let later = self.sent.get(since.sent..).unwrap_or_default();
        latest_of_first(partitions, |partition| {
            let acknowledged = acknowledged(later, partition).filter(|sent| sent.begun >= since.at);
            acknowledged.map(|sent| sent.ended).min()
        })
    }

    /// The time by which the consumer had read, from each of these partitions, a record sent after
    /// the mark.
    pub(crate) fn all_consumed(&self, partitions: &[PartitionId], since: &HistoryMark) -> Option<Instant> {
        latest_of_first(partitions, |partition| {
            let from = since.consumed.get(&partition).copied().unwrap_or_default();
            let later = self.consumed.get(&partition)?.get(from..)?;
            later.iter().filter(|record| record.begun >= since.at).map(|record| record.at).min()
        })
    }

    /// The longest time that any partition went without an acknowledgement, starting at `since`.
    pub(crate) fn longest_gap(&self, since: Instant) -> Option<Duration> {
        let partitions: BTreeSet<PartitionId> = self.sent.iter().map(|sent| sent.partition).collect();
        let gap = |partition| {
            let ended =
                acknowledged(&self.sent, partition).map(|sent| sent.ended).filter(|ended| *ended >= since);
            let mut times: Vec<Instant> = ended.chain([since]).collect();
            times.sort_unstable();
            times.windows(2).filter_map(|pair| Some(pair.last()?.duration_since(*pair.first()?))).max()
        };
        partitions.into_iter().filter_map(gap).max()
    }

    /// Returns a percentile of the time that writes took, among those that began in `period` and
    /// have ended.
    pub fn latency(&self, period: impl std::ops::RangeBounds<Instant>, percent: usize) -> Option<Duration> {
        let sent = self.sent.iter().filter(|sent| period.contains(&sent.begun));
        let mut times: Vec<Duration> = sent.map(|sent| sent.ended.duration_since(sent.begun)).collect();
        times.sort_unstable();
        times.get(times.len().checked_sub(1)? * percent / 100).copied()
    }
}

fn acknowledged(sent: &[SentRecord], partition: PartitionId) -> impl Iterator<Item = &SentRecord> {
    sent.iter().filter(move |sent| {
        sent.partition == partition && matches!(sent.outcome, SendOutcome::Acknowledged(_))
    })
}

fn latest_of_first(
    partitions: &[PartitionId],
    first: impl Fn(PartitionId) -> Option<Instant>,
) -> Option<Instant> {
    let times: Option<Vec<Instant>> = partitions.iter().map(|partition| first(*partition)).collect();
    times?.into_iter().max()
}

/// Compares the result of a record with the offsets at which it is stored.
fn check_sent(sent: &SentRecord, offsets: &[Offset], verdict: &mut PartitionVerdict) {
    let name = name(sent.id);
    match &sent.outcome {
        SendOutcome::Acknowledged(acknowledged) => {
            verdict.acknowledged += 1;
            match (acknowledged, offsets) {
                (Some(offset), []) => {
                    verdict.lost.push(format!("{name} was acknowledged at offset {offset} but is missing"));
                }
                (None, []) => verdict.lost.push(format!("{name} was acknowledged but is missing")),
                (Some(offset), offsets) if !offsets.contains(offset) => verdict.lost.push(format!(
                    "{name} was acknowledged at offset {offset} but is stored at {}",
                    list(offsets)
                )),
                _ => {}
            }
        }
        SendOutcome::Refused(reason) => {
            verdict.refused += 1;
            if !offsets.is_empty() {
                let offsets = list(offsets);
                verdict.invented.push(format!("{name} was refused ({reason}) but is stored at {offsets}"));
            }
        }
        SendOutcome::Unknown(_) => verdict.unknown += 1,
    }
    if offsets.len() > 1 {
        verdict.duplicated.push(format!("{name} is stored at {}", list(offsets)));
    }
}

/// Checks that the log contains only sent records, in each writer's send order, without gaps
/// between offsets.
fn check_stored(
    stored: &[StoredRecord],
    sent: &BTreeMap<RecordId, &SentRecord>,
    verdict: &mut PartitionVerdict,
) {
    let mut latest: BTreeMap<u32, u64> = BTreeMap::new();
    let mut found: BTreeSet<RecordId> = BTreeSet::new();
    let mut expected = stored.first().map(|first| first.offset);
    for StoredRecord { offset, id } in stored {
        if let Some(expected) = expected.filter(|expected| expected != offset) {
            verdict.lost.push(format!("the log continues at offset {offset} instead of {expected}"));
        }
        expected = Some(*offset + 1);
        let Some(id) = id.filter(|id| sent.contains_key(id)) else {
            let record = describe(id.as_ref());
            verdict.invented.push(format!("{record} is stored at {offset} but was never sent there"));
            continue;
        };
        // A duplicate is reported as such, not as out of order.
        if !found.insert(id) {
            continue;
        }
        let last = latest.entry(id.writer).or_insert(id.number);
        if id.number < *last {
            verdict.reordered.push(format!("{} is stored at {offset}, after record {last}", name(id)));
        }
        *last = (*last).max(id.number);
    }
}

/// Compares the records that the consumer read with the final content of the log.
fn check_consumed(consumed: &[ConsumedRecord], stored: &[StoredRecord], verdict: &mut PartitionVerdict) {
    verdict.consumed += consumed.len();
    let log: BTreeMap<Offset, Option<RecordId>> =
        stored.iter().map(|stored| (stored.offset, stored.id)).collect();
    let mut expected = consumed.first().map(|first| first.stored.offset);
    for ConsumedRecord { stored: StoredRecord { offset, id }, .. } in consumed {
        match expected {
            Some(expected) if *offset < expected => {
                verdict.duplicated.push(format!("the consumer read offset {offset} again"));
            }
            Some(expected) if *offset > expected => {
                verdict.lost.push(format!("the consumer read offset {offset} instead of {expected}"));
            }
            _ => {}
        }
        expected = expected.max(Some(*offset + 1));
        if log.get(offset) != Some(id) {
            let record = describe(id.as_ref());
            verdict.retracted.push(format!("the consumer read {record} at {offset}, where it is missing"));
        }
    }
}

fn name(id: RecordId) -> String {
    format!("record {} of writer {}", id.number, id.writer)
}

fn describe(id: Option<&RecordId>) -> String {
    id.map_or_else(|| "a record of an unknown writer".to_owned(), |id| name(*id))
}

fn list(offsets: &[Offset]) -> String {
    offsets.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
