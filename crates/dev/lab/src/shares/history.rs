//! The history checker for a share group. It has no side effects.
//!
//! - A record that a worker has accepted or rejected is not delivered again.
//! - Each record before the end is accepted or has a dead letter.
//! - Each rejected record has one dead letter with the reason. Accepted records have none.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
    time::Duration,
};

use common::{Offset, PartitionId};
use http_api::group_reading::AckRefusal;
use tokio::time::Instant;

/// How long a rejection waits for its dead letter to be written. If the leader fails after that,
/// the reason can be lost.
const LETTER_WAIT: Duration = Duration::from_secs(2);

/// The position of a record in its topic.
pub(crate) type Position = (PartitionId, Offset);

/// Something that happened to a record.
#[derive(Debug, Clone)]
pub(crate) struct ShareEvent {
    pub(crate) worker: Arc<str>,
    pub(crate) action: ShareAction,
    /// When the request was sent.
    pub(crate) begun: Instant,
    /// When the response arrived, or when the worker gave up.
    pub(crate) ended: Instant,
}

/// The action of a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ShareAction {
    /// The worker received the record. Contains the delivery count.
    Receive(i16),
    /// The group accepted the worker's acknowledgement.
    Accept,
    /// The group accepted the worker's rejection, with this reason.
    Reject(Arc<str>),
    /// The worker replied to a record that was already finished, possibly by an earlier attempt.
    AlreadyFinished,
    /// The group refused the worker's reply for another reason.
    Refused(AckRefusal),
    /// The worker sent an acknowledgement or a rejection, but does not know whether it took effect.
    ReplyWithoutResult,
    /// The worker released the record back to the group.
    Release,
    Crash,
}

/// Everything that happened in a share group.
#[derive(Debug, Default)]
pub(crate) struct ShareHistory {
    records: BTreeMap<Position, Vec<ShareEvent>>,
    /// For each partition, the start time of the last request that accepted records.
    last_accepted: BTreeMap<PartitionId, Instant>,
    /// The reasons in the dead letters of each record.
    letters: BTreeMap<Position, Vec<String>>,
    /// For each partition, the offset below which all records must be finished.
    ends: BTreeMap<PartitionId, Offset>,
}

impl ShareHistory {
    /// Adds the same event to several records.
    pub(crate) fn add(&mut self, positions: impl IntoIterator<Item = Position>, event: &ShareEvent) {
        for position in positions {
            if event.action == ShareAction::Accept {
                let last = self.last_accepted.entry(position.0).or_insert(event.begun);
                *last = (*last).max(event.begun);
            }
            self.records.entry(position).or_default().push(event.clone());
        }
    }

    /// Adds a dead letter of the group.
    pub(crate) fn add_letter(&mut self, position: Position, reason: String) {
        self.letters.entry(position).or_default().push(reason);
    }

    /// Sets the offset below which all records in a partition must be finished.
    pub(crate) fn set_end(&mut self, partition: PartitionId, end: Offset) {
        self.ends.insert(partition, end);
    }

    /// The number of delivered records, and of dead letters.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.records.len(), self.letters.len())
    }

    /// Returns a partition in which no request sent after `since` has accepted records.
    pub(crate) fn find_idle(&self, partitions: &[PartitionId], since: Instant) -> Option<PartitionId> {
        let is_active = |id: &PartitionId| self.last_accepted.get(id).is_some_and(|begun| *begun >= since);
        partitions.iter().find(|id| !is_active(id)).copied()
    }

    /// Returns the violations of each guarantee, with the histories of the records.
    pub(crate) fn violations(&self) -> [(&'static str, Vec<String>); 3] {
        [
            ("no acknowledged record is delivered again", self.find_repeated()),
            ("no record is lost by the share group", self.find_lost()),
            ("each rejected record has one dead letter with its reason", self.find_wrong_letters()),
        ]
    }

    fn find_repeated(&self) -> Vec<String> {
        let found = self.records.iter().filter_map(|(position, events)| {
            find_repetition(events).map(|problem| self.describe(position, &problem))
        });
        found.collect()
    }

    /// Finds records before the end that are neither accepted nor dead.
    fn find_lost(&self) -> Vec<String> {
        let positions = self
            .ends
            .iter()
            .flat_map(|(partition, end)| (0..end.0).map(move |offset| (*partition, Offset(offset))));
        let is_finished = |position: &Position| {
            let is_reply = |event: &ShareEvent| {
                use ShareAction::{Accept, AlreadyFinished, ReplyWithoutResult};
                matches!(event.action, Accept | AlreadyFinished | ReplyWithoutResult)
            };
            let mut events = self.records.get(position).into_iter().flatten();
            self.letters.contains_key(position) || events.any(is_reply)
        };
        let lost = positions.filter(|position| !is_finished(position));
        lost.map(|position| self.describe(&position, "was neither accepted nor has a dead letter")).collect()
    }

    fn find_wrong_letters(&self) -> Vec<String> {
        let positions: BTreeSet<&Position> = self.letters.keys().chain(self.records.keys()).collect();
        let found = positions.into_iter().filter_map(|position| {
            let reasons = self.letters.get(position).map(Vec::as_slice).unwrap_or_default();
            let events = self.records.get(position).map(Vec::as_slice).unwrap_or_default();
            let problem = find_wrong_letter(events, reasons)?;
            Some(self.describe(position, &problem))
        });
        found.collect()
    }

    /// Describes a problem of a record and its history, one event per line.
    fn describe(&self, position: &Position, problem: &str) -> String {
        let mut text = format!("offset {} of partition {} {problem}", position.1, position.0);
        let mut events: Vec<&ShareEvent> = self.records.get(position).into_iter().flatten().collect();
        events.sort_by_key(|event| event.ended);
        let start = events.iter().map(|event| event.begun).min();
        for ShareEvent { worker, action, begun, ended } in events {
            let [begun, ended] =
                [begun, ended].map(|at| start.map_or(0, |start| at.duration_since(start).as_millis()));
            // Writing to a string cannot fail.
            let _ = write!(text, "\n  {begun} to {ended} ms: {worker}: {action:?}");
        }
        for reason in self.letters.get(position).into_iter().flatten() {
            let _ = write!(text, "\n  dead letter: {reason}");
        }
        text
    }
}

/// Finds a worker that received a record from a request sent after the record was finished.
fn find_repetition(events: &[ShareEvent]) -> Option<String> {
    let is_final = |event: &&ShareEvent| {
        matches!(event.action, ShareAction::Accept | ShareAction::Reject(_) | ShareAction::AlreadyFinished)
    };
    let finished_at = events.iter().filter(is_final).map(|event| event.ended).min()?;
    let again = events
        .iter()
        .find(|event| matches!(event.action, ShareAction::Receive(_)) && event.begun > finished_at)?;
    Some(format!("was finished, but {} received it again", again.worker))
}

/// Compares the replies for a record with the reasons in its dead letters.
fn find_wrong_letter(events: &[ShareEvent], reasons: &[String]) -> Option<String> {
    if reasons.len() > 1 {
        return Some(format!("has {} dead letters", reasons.len()));
    }
    events.iter().find_map(|event| match (&event.action, reasons.first()) {
        (ShareAction::Accept, Some(_)) => Some("was accepted, but has a dead letter".to_owned()),
        (ShareAction::Reject(_), None) => Some("was rejected, but has no dead letter".to_owned()),
        (ShareAction::Reject(reason), Some(found)) if **reason != **found => {
            let is_late = event.ended.duration_since(event.begun) >= LETTER_WAIT;
            (!is_late).then(|| format!("was rejected with the reason `{reason}`"))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests;
