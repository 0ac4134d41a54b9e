//! The history checker for a consumer group. It has no side effects.
//!
//! - A partition has at most one owner at any time. A member owns a partition from the notification
//!   of its assignment until it has released the partition, or until its session has ended.
//! - No generation assigns a partition to two members.
//! - A request for a committed offset never returns less than was known to be committed before the
//!   request. A commit whose response did not arrive can take effect later than the next one.
//! - Some member consumes each record that was written before the end.

use std::collections::{BTreeMap, BTreeSet};

use common::{Offset, PartitionId};
use tokio::time::Instant;

/// The period during which a member owned a partition.
#[derive(Debug, Clone)]
pub(crate) struct Ownership {
    pub(crate) member: String,
    /// The instance id of a static member. Its next instance has a different name.
    pub(crate) instance_id: Option<String>,
    /// The generation or member epoch that assigned the partition.
    pub(crate) epoch: i32,
    /// Whether this is a static member that took over the assignment of its previous instance.
    pub(crate) is_inherited: bool,
    pub(crate) partition: PartitionId,
    /// When the member received the assignment.
    pub(crate) from: Instant,
    /// When the member finished releasing the partition.
    pub(crate) until: Option<Instant>,
}

/// An offset observed in a commit or in a fetch of the committed offset.
#[derive(Debug, Clone)]
pub(crate) struct ObservedOffset {
    pub(crate) partition: PartitionId,
    /// -1 if no offset was committed.
    pub(crate) offset: Offset,
    /// The client that committed or requested it.
    pub(crate) client: String,
    pub(crate) is_commit: bool,
    /// When the request was sent.
    pub(crate) begun: Instant,
    /// When the response arrived.
    pub(crate) ended: Instant,
}

/// Everything that happened in a group.
#[derive(Debug, Default)]
pub(crate) struct GroupHistory {
    pub(crate) ownerships: Vec<Ownership>,
    pub(crate) offsets: Vec<ObservedOffset>,
    /// The number of commits without a response, by partition and offset.
    open_commits: BTreeMap<(PartitionId, Offset), usize>,
    /// Consumed ranges of offsets: start and end. Adjacent ranges are merged.
    consumed: BTreeMap<PartitionId, BTreeMap<Offset, Offset>>,
    /// Number of consumed records, including repeated ones.
    pub(crate) records: u64,
    /// The errors that terminated members.
    pub(crate) fatal_errors: Vec<String>,
}

impl GroupHistory {
    /// Records that a member has sent a commit.
    pub(crate) fn begin_commit(&mut self, offsets: impl Iterator<Item = (PartitionId, Offset)>) {
        for offset in offsets {
            *self.open_commits.entry(offset).or_default() += 1;
        }
    }

    /// Records the successful response to a commit.
    pub(crate) fn end_commit(&mut self, offsets: impl Iterator<Item = (PartitionId, Offset)>) {
        for offset in offsets {
            if let Some(count) = self.open_commits.get_mut(&offset) {
                *count = count.saturating_sub(1);
            }
        }
    }

    /// Whether a commit of this offset can still take effect.
    fn has_open_commit(&self, partition: PartitionId, offset: Offset) -> bool {
        self.open_commits.get(&(partition, offset)).is_some_and(|count| *count > 0)
    }

    /// Adds a consumed range of offsets. `next` is the offset after the last one.
    pub(crate) fn add_consumed(&mut self, partition: PartitionId, from: Offset, next: Offset, records: u64) {
        self.records += records;
        let ranges = self.consumed.entry(partition).or_default();
        let mut from = from;
        let mut next = next;
        while let Some((start, end)) = ranges.range(..=next).next_back().map(|(start, end)| (*start, *end)) {
            if end < from {
                break;
            }
            ranges.remove(&start);
            (from, next) = (from.min(start), next.max(end));
        }
        ranges.insert(from, next);
    }

    /// Ranges between two offsets that no member has consumed.
    pub(crate) fn unconsumed(
        &self,
        partition: PartitionId,
        begin: Offset,
        end: Offset,
    ) -> Vec<(Offset, Offset)> {
        let mut gaps = Vec::new();
        let mut next = begin;
        for (start, until) in self.consumed.get(&partition).into_iter().flatten() {
            if *start > next && next < end {
                gaps.push((next, (*start).min(end)));
            }
            next = next.max(*until);
        }
        if next < end {
            gaps.push((next, end));
        }
        gaps
    }

    /// Ends a member's current ownership of the given partitions, or of all its partitions if none
    /// are specified.
    pub(crate) fn end_ownership(
        &mut self,
        member: &str,
        partitions: Option<&BTreeSet<PartitionId>>,
        at: Instant,
    ) {
        let is_selected = |ownership: &&mut Ownership| {
            ownership.until.is_none()
                && ownership.member == member
                && partitions.is_none_or(|partitions| partitions.contains(&ownership.partition))
        };
        for ownership in self.ownerships.iter_mut().filter(is_selected) {
            ownership.until = Some(at);
        }
    }

    /// The partitions that a member owns now.
    pub(crate) fn owned_by(&self, member: &str) -> BTreeSet<PartitionId> {
        let current = self.ownerships.iter().filter(|one| one.until.is_none() && one.member == member);
        current.map(|one| one.partition).collect()
    }

    /// Returns the violations of each guarantee.
    pub(crate) fn violations(&self) -> [(&'static str, Vec<String>); 3] {
        [
            ("committed offsets never decrease", self.find_decreased_offsets()),
            ("no partition has two owners at the same time", self.find_double_owners()),
            ("no generation assigns a partition to two members", self.find_double_assignments()),
        ]
    }

    /// Finds partitions that had two owners at the same time.
    pub(crate) fn find_double_owners(&self) -> Vec<String> {
        let mut found = Vec::new();
        for ownerships in self.ownerships_by_partition().into_values() {
            let mut latest: Option<&Ownership> = None;
            for ownership in ownerships {
                let overlapping =
                    latest.filter(|latest| latest.until.is_none_or(|until| until > ownership.from));
                if let Some(other) = overlapping {
                    let ms = other.until.map(|until| until.duration_since(ownership.from).as_millis());
                    let duration =
                        ms.map_or_else(|| "until the end".to_owned(), |ms| format!("for at least {ms} ms"));
                    found.push(format!(
                        "partition {} was owned by {} (epoch {}) and {} (epoch {}) {duration}",
                        ownership.partition, other.member, other.epoch, ownership.member, ownership.epoch
                    ));
                }
                let ends_later = latest.is_none_or(|latest| match (latest.until, ownership.until) {
                    (Some(latest), Some(until)) => until > latest,
                    (Some(_), None) => true,
                    (None, _) => false,
                });
                if ends_later {
                    latest = Some(ownership);
                }
            }
        }
        found
    }

    /// Finds partitions that one generation assigned to two members.
    pub(crate) fn find_double_assignments(&self) -> Vec<String> {
        let mut assigned: BTreeMap<(i32, PartitionId), &Ownership> = BTreeMap::new();
        let mut found = Vec::new();
        for ownership in self.ownerships.iter().filter(|ownership| !ownership.is_inherited) {
            let other = assigned.insert((ownership.epoch, ownership.partition), ownership);
            let is_same = |other: &Ownership| {
                let is_same_instance =
                    other.instance_id.is_some() && other.instance_id == ownership.instance_id;
                is_same_instance || other.member == ownership.member
            };
            if let Some(other) = other.filter(|other| !is_same(other)) {
                found.push(format!(
                    "generation {} assigned partition {} to {} and {}",
                    ownership.epoch, ownership.partition, other.member, ownership.member
                ));
            }
        }
        found
    }

    /// Finds responses with a lower offset than was known to be committed before the request.
    pub(crate) fn find_decreased_offsets(&self) -> Vec<String> {
        let mut found = Vec::new();
        let partitions: BTreeSet<PartitionId> = self.offsets.iter().map(|one| one.partition).collect();
        for partition in partitions {
            let mut by_end: Vec<&ObservedOffset> =
                self.offsets.iter().filter(|one| one.partition == partition).collect();
            let mut by_start = by_end.clone();
            by_end.sort_by_key(|observed| observed.ended);
            by_start.sort_by_key(|observed| observed.begun);
            let mut by_end = by_end.into_iter().peekable();
            let mut highest: Option<&ObservedOffset> = None;
            for observed in by_start {
                // In simulated time, events in the same millisecond have equal timestamps, so their
                // order is unknown.
                while let Some(earlier) = by_end.next_if(|earlier| earlier.ended < observed.begun) {
                    if highest.is_none_or(|highest| earlier.offset > highest.offset) {
                        highest = Some(earlier);
                    }
                }
                let is_explained = observed.is_commit || self.has_open_commit(partition, observed.offset);
                let decreased = highest.filter(|highest| !is_explained && highest.offset > observed.offset);
                if let Some(highest) = decreased {
                    let verb = if highest.is_commit { "committed" } else { "received" };
                    let ms = observed.begun.duration_since(highest.ended).as_millis();
                    found.push(format!(
                        "{} received offset {} of partition {partition}, but {} had {verb} {} {ms} ms earlier",
                        observed.client, observed.offset, highest.client, highest.offset
                    ));
                }
            }
        }
        found
    }

    fn ownerships_by_partition(&self) -> BTreeMap<PartitionId, Vec<&Ownership>> {
        let mut partitions: BTreeMap<PartitionId, Vec<&Ownership>> = BTreeMap::new();
        for ownership in &self.ownerships {
            partitions.entry(ownership.partition).or_default().push(ownership);
        }
        for ownerships in partitions.values_mut() {
            ownerships.sort_by_key(|ownership| ownership.from);
        }
        partitions
    }
}

#[cfg(test)]
mod tests;
