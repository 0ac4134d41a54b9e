//! Sorts the entries of the audit log by time, but keeps changes in the order of their versions.
//!
//! The time of a change does not show when it took effect. A controller reads its clock before it
//! appends the command to the Raft log, so concurrent commands can overtake each other. The clock
//! can also be set back, and the next controller has another one.

use std::collections::{BTreeMap, VecDeque};

use http_api::audit::AuditActivity;
use serde_json::Value;

/// How far out of order an entry's timestamp can be in the log, except after an outage. Processes
/// send their entries every five seconds.
const DELAY_MAX_MS: u64 = 60_000;

/// A position in the output.
#[derive(Debug)]
enum Slot {
    /// A login or a refused request. Only its time relates it to the entries of other processes.
    Entry(Vec<u8>),
    /// The oldest change that is still waiting, regardless of its own time.
    NextChange,
}

/// Entries that are held back because older entries may still follow in the log.
#[derive(Debug, Default)]
pub struct Timeline {
    /// Keyed by `clock_resets`, timestamp and sequence number, because timestamps are not unique.
    slots: BTreeMap<(u64, u64, u64), Slot>,
    /// One change for each [`Slot::NextChange`]. The log contains changes in the order of their
    /// versions.
    changes: VecDeque<Vec<u8>>,
    /// The number of entries added so far.
    added: u64,
    newest_ms: u64,
    last_change_ms: u64,
    /// How often the changes show that the clock was set far back. Times from before and after such
    /// a step cannot be compared.
    clock_resets: u64,
}

impl Timeline {
    /// Adds the next entry of the log: a JSON-encoded event.
    pub fn add(&mut self, entry: &[u8]) {
        let event: Value = serde_json::from_slice(entry).unwrap_or_default();
        let time_ms = event.get("time").and_then(Value::as_u64).unwrap_or_default();
        let activity = event.get("activity_name").and_then(Value::as_str);
        let slot = if activity == Some(AuditActivity::Change.name()) {
            if self.last_change_ms.saturating_sub(time_ms) > DELAY_MAX_MS {
                self.clock_resets += 1;
                self.newest_ms = time_ms;
            }
            self.last_change_ms = time_ms;
            self.changes.push_back(entry.to_owned());
            Slot::NextChange
        } else {
            Slot::Entry(entry.to_owned())
        };
        self.newest_ms = self.newest_ms.max(time_ms);
        self.slots.insert((self.clock_resets, time_ms, self.added), slot);
        self.added += 1;
    }

    /// Removes and returns the entries that are too old for any future entry to precede them. If
    /// `is_end` is set, returns all entries.
    pub fn take(&mut self, is_end: bool) -> Vec<Vec<u8>> {
        let later = if is_end {
            BTreeMap::new()
        } else {
            self.slots.split_off(&(self.clock_resets, self.newest_ms.saturating_sub(DELAY_MAX_MS), 0))
        };
        let ready = std::mem::replace(&mut self.slots, later).into_values();
        ready
            .filter_map(|slot| match slot {
                Slot::Entry(entry) => Some(entry),
                Slot::NextChange => self.changes.pop_front(),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use common::MetadataVersion;
    use http_api::{HistoryEntry, audit::AuditEntry};

    use super::*;

    fn add_change(timeline: &mut Timeline, version: u64, time: u64) {
        let change = HistoryEntry {
            version: MetadataVersion(version),
            time,
            author: "User:admin".to_owned(),
            request_id: None,
            kind: "TOPIC_CREATED".to_owned(),
            subject: "topic:orders".to_owned(),
            before: Value::Null,
            after: Value::Null,
        };
        timeline.add(AuditEntry::of_change(&change, "broker-101").to_ocsf().to_string().as_bytes());
    }

    fn add(timeline: &mut Timeline, times: &[u64]) {
        for time in times {
            timeline.add(format!(r#"{{"time":{time}}}"#).as_bytes());
        }
    }

    fn take(timeline: &mut Timeline, is_end: bool) -> Vec<u64> {
        let time =
            |entry: Vec<u8>| serde_json::from_slice::<Value>(&entry).unwrap()["time"].as_u64().unwrap();
        timeline.take(is_end).into_iter().map(time).collect()
    }

    #[test]
    fn entries_are_sorted_even_if_they_are_late() {
        let mut timeline = Timeline::default();
        add(&mut timeline, &[5_000, 1_000, 3_000]);
        assert_eq!(take(&mut timeline, false), [0; 0]);
        add(&mut timeline, &[2_000, 64_000]);
        assert_eq!(take(&mut timeline, false), [1_000, 2_000, 3_000]);
        add(&mut timeline, &[60_000]);
        assert_eq!(take(&mut timeline, true), [5_000, 60_000, 64_000]);
    }

    #[test]
    fn changes_keep_their_order_if_their_times_go_backwards() {
        let mut timeline = Timeline::default();
        add_change(&mut timeline, 6, 2_001);
        add_change(&mut timeline, 7, 2_000);
        add_change(&mut timeline, 8, 4_000);
        add(&mut timeline, &[3_000, 1_000]);
        assert_eq!(take(&mut timeline, true), [1_000, 2_001, 2_000, 3_000, 4_000]);
    }

    #[test]
    fn a_change_with_a_much_older_time_does_not_overtake_waiting_changes() {
        let mut timeline = Timeline::default();
        add_change(&mut timeline, 6, 900_000);
        assert_eq!(take(&mut timeline, false), [0; 0]);
        add_change(&mut timeline, 7, 1_000);
        assert_eq!(take(&mut timeline, false), [900_000]);
        assert_eq!(take(&mut timeline, true), [1_000]);
        // With `--follow`, entries continue to arrive after the end.
        add_change(&mut timeline, 8, 500);
        add_change(&mut timeline, 9, 400);
        assert_eq!(take(&mut timeline, true), [500, 400]);
    }

    #[test]
    fn entries_keep_their_places_if_the_clock_is_set_far_back() {
        let mut timeline = Timeline::default();
        add(&mut timeline, &[899_000]);
        add_change(&mut timeline, 6, 900_000);
        add_change(&mut timeline, 7, 1_000);
        add_change(&mut timeline, 8, 3_000);
        add(&mut timeline, &[2_000]);
        assert_eq!(take(&mut timeline, true), [899_000, 900_000, 1_000, 2_000, 3_000]);
    }

    #[test]
    fn damaged_entries_are_kept() {
        let mut timeline = Timeline::default();
        timeline.add(b"not JSON");
        assert_eq!(timeline.take(true), [b"not JSON".to_vec()]);
    }
}
