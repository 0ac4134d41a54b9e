//! [`Ledger`]: checks that a record disappears only because of a rule that applied to it, and that
//! a deleted key never returns. It has no side effects. All times are from the clients' clock.

use std::collections::{BTreeMap, BTreeSet};

use common::Offset;

use super::rules::{LOCAL_RETENTION_MS, Rules, Tiering};
use crate::{
    effects::Effect,
    topic_client::{Scan, TextRecord},
};

/// The maximum size of a batch with one record of the workload.
const BATCH_BYTES: usize = 80;

/// The time in which some broker may have applied a set of rules.
#[derive(Debug)]
struct Period {
    rules: Rules,
    /// When all brokers were known to have later rules.
    until_ms: Option<i64>,
}

/// The origin of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The topic, which changes while it is read.
    Topic,
    /// A restored backup, which must have the newest record of each key below its end.
    Backup,
}

/// Everything that clients have done to one partition.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The records that were acknowledged or read.
    records: BTreeMap<Offset, TextRecord>,
    /// The records that were sent, but whose offsets are unknown.
    in_doubt: Vec<TextRecord>,
    periods: Vec<Period>,
    /// The requests to delete the records before an offset, with the times when they were sent.
    deletions: Vec<(Offset, i64)>,
    /// The highest offset before which a deletion was acknowledged.
    deleted_before: Offset,
    /// How far the clock of a broker can be ahead without being noticed.
    clock_error_ms: i64,
    /// The replaced records that were the last of their keys in the previous scan.
    outdated: BTreeSet<Offset>,
    /// The reason for each record that has disappeared.
    removals: BTreeMap<Offset, Effect>,
}

impl Ledger {
    pub(super) fn new(rules: Rules, clock_error_ms: i64) -> Self {
        Self { periods: vec![Period { rules, until_ms: None }], clock_error_ms, ..Self::default() }
    }

    /// Adds a record before it is sent.
    pub(super) fn send(&mut self, record: TextRecord) {
        self.in_doubt.push(record);
    }

    /// Adds the offset at which a record was acknowledged or read.
    ///
    /// # Errors
    /// Returns an error if the offset had another record, or if the record was never sent.
    pub(super) fn locate(&mut self, offset: Offset, record: &TextRecord) -> Result<(), String> {
        match self.records.get(&offset) {
            Some(known) if known == record => return Ok(()),
            Some(known) => return Err(format!("offset {offset} had {known:?}, but now has {record:?}")),
            None => {}
        }
        // A retry can be stored again if the producer's earlier records were removed.
        if !self.in_doubt.iter().chain(self.records.values()).any(|sent| sent == record) {
            return Err(format!("offset {offset} has {record:?}, which was never sent"));
        }
        self.in_doubt.retain(|sent| sent != record);
        self.records.insert(offset, record.clone());
        Ok(())
    }

    /// The offset after the last known record.
    pub(super) fn end(&self) -> Offset {
        self.records.last_key_value().map_or(Offset(0), |(offset, _)| *offset + 1)
    }

    /// Adds rules before they are requested. Returns their number.
    pub(super) fn begin_rules(&mut self, rules: Rules) -> usize {
        self.periods.push(Period { rules, until_ms: None });
        self.periods.len() - 1
    }

    /// Records that no broker applies the rules before this number any longer.
    pub(super) fn end_rules_before(&mut self, number: usize, now_ms: i64) {
        for period in self.periods.iter_mut().take(number) {
            period.until_ms.get_or_insert(now_ms);
        }
    }

    /// Adds a request to delete records before it is sent.
    pub(super) fn request_deletion(&mut self, before: Offset, now_ms: i64) {
        self.deletions.push((before, now_ms));
    }

    pub(super) fn acknowledge_deletion(&mut self, before: Offset) {
        self.deleted_before = self.deleted_before.max(before);
    }

    /// Checks that a scan that began after all deletions has none of their records.
    pub(super) fn check_deletions(&self, scan: &Scan) -> Result<(), String> {
        let before = self.deleted_before;
        match scan.records.range(..before).next() {
            Some((offset, _)) => Err(format!("offset {offset} has returned after a trim to {before}")),
            None => Ok(()),
        }
    }

    /// Returns the reason for each record that has disappeared.
    pub(super) fn removals(&self) -> impl Iterator<Item = Effect> {
        self.removals.values().copied()
    }

    /// Checks the records that a partition had at `now_ms`.
    ///
    /// # Errors
    /// Describes a record that has changed, is missing without a reason, or has returned.
    pub(super) fn check(&mut self, scan: &Scan, origin: Origin, now_ms: i64) -> Result<(), String> {
        scan.records.iter().try_for_each(|(offset, record)| self.locate(*offset, record))?;
        let visible_end = if origin == Origin::Backup { scan.end } else { Offset(i64::MAX) };
        for (&offset, record) in self.records.range(..scan.end) {
            if scan.records.contains_key(&offset) {
                continue;
            }
            let reason = (offset < scan.start).then(|| self.explain_start(offset, record, now_ms)).flatten();
            let Some(reason) = reason.or_else(|| self.explain_gap(offset, record, visible_end, now_ms))
            else {
                return Err(format!(
                    "offset {offset} is missing from the log {}..{}, but no rule removes {record:?}; \
                     deletions: {:?}; rules: {:?}",
                    scan.start, scan.end, self.deletions, self.periods
                ));
            };
            self.removals.entry(offset).or_insert(reason);
        }
        self.check_keys(scan, origin)
    }

    /// Checks that the last record of each key in a scan is the newest one below its end.
    fn check_keys(&mut self, scan: &Scan, origin: Origin) -> Result<(), String> {
        let newest: BTreeMap<_, _> = self.records.range(..scan.end).map(|it| (&it.1.key, it)).collect();
        let found: BTreeMap<_, _> = scan.records.iter().map(|it| (&it.1.key, it)).collect();
        let mut outdated = BTreeSet::new();
        for (key, (offset, record)) in found {
            let Some((later, _)) = newest.get(key).filter(|(_, it)| it.value != record.value) else {
                continue;
            };
            // Compaction can overtake one reader, but the next one must not find the record.
            if origin == Origin::Backup || self.outdated.contains(offset) {
                return Err(format!(
                    "key {key} has returned with offset {offset}, but offset {later} deleted or replaced it"
                ));
            }
            outdated.insert(*offset);
        }
        if origin == Origin::Topic {
            self.outdated = outdated;
        }
        Ok(())
    }

    /// Returns the rules under which a record existed, with the last time at which they applied.
    fn rules_of(&self, record: &TextRecord, now_ms: i64) -> impl Iterator<Item = (Rules, i64)> {
        let periods = self.periods.iter();
        let periods =
            periods.map(move |period| (period.rules, period.until_ms.unwrap_or(now_ms).min(now_ms)));
        periods.filter(|(_, until_ms)| record.timestamp_ms <= *until_ms)
    }

    fn age_ms(&self, record: &TextRecord, at_ms: i64) -> i64 {
        at_ms + self.clock_error_ms - record.timestamp_ms
    }

    /// Returns the records that may have followed an offset at a time, up to `end`.
    fn successors(&self, offset: Offset, end: Offset, at_ms: i64) -> impl Iterator<Item = &TextRecord> {
        let known = self.records.range(offset + 1..end).map(|(_, record)| record);
        known.chain(&self.in_doubt).filter(move |record| record.timestamp_ms <= at_ms)
    }

    /// Finds a rule that lets the log start after a record.
    fn explain_start(&self, offset: Offset, record: &TextRecord, now_ms: i64) -> Option<Effect> {
        // The deletion of a tier can finish after tiering has been enabled again.
        let has_left_disks = self.rules_of(record, now_ms).any(|(rules, until_ms)| {
            rules.deletes
                && rules.tiering == Tiering::Copying
                && self.age_ms(record, until_ms) >= LOCAL_RETENTION_MS
        });
        let mut is_copied = false;
        self.rules_of(record, now_ms).find_map(|(rules, until_ms)| {
            let age_ms = self.age_ms(record, until_ms);
            is_copied |= rules.tiering == Tiering::Copying;
            let covers = |(before, sent_ms): &(Offset, i64)| offset < *before && *sent_ms <= until_ms;
            let is_exceeded =
                |limit| self.successors(offset, Offset(i64::MAX), until_ms).count() * BATCH_BYTES >= limit;
            if !rules.is_protected && self.deletions.iter().any(covers) {
                Some(Effect::RecordsDeletedOnRequest)
            } else if rules.deletes && age_ms >= rules.retention_ms {
                Some(Effect::RecordsRemovedByAge)
            } else if rules.deletes && rules.retention_bytes.is_some_and(is_exceeded) {
                Some(Effect::RecordsRemovedBySize)
            } else {
                (is_copied && has_left_disks && rules.tiering == Tiering::Deleting)
                    .then_some(Effect::RecordsRemovedWithTier)
            }
        })
    }

    /// Finds a rule that lets compaction remove a record from a log that ends at `end`.
    fn explain_gap(&self, offset: Offset, record: &TextRecord, end: Offset, now_ms: i64) -> Option<Effect> {
        self.rules_of(record, now_ms).find_map(|(rules, until_ms)| {
            let age_ms = self.age_ms(record, until_ms);
            if !rules.compacts || age_ms < rules.compaction_lag_ms {
                None
            } else if self.successors(offset, end, until_ms).any(|later| later.key == record.key) {
                Some(Effect::RecordsCompacted)
            } else {
                (record.value.is_none() && age_ms >= rules.tombstone_ms).then_some(Effect::TombstonesRemoved)
            }
        })
    }
}

#[cfg(test)]
mod tests;
