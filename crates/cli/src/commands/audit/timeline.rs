//! Sorts the entries of the audit log by time.

use std::collections::BTreeMap;

use serde_json::Value;

/// How far out of order an entry's timestamp can be in the log, except after an outage. Processes
/// send their entries every five seconds.
const DELAY_MAX_MS: u64 = 60_000;

/// Entries that are held back because older entries may still follow in the log.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// Keyed by timestamp and sequence number, because timestamps are not unique.
    waiting: BTreeMap<(u64, u64), Vec<u8>>,
    /// The number of entries added so far.
    added: u64,
    /// The number of entries to omit. They are older than the requested ones.
    omitted: u64,
    newest_ms: u64,
}

impl Timeline {
    /// Creates a timeline that skips the `omitted` oldest entries.
    pub(super) fn without_first(omitted: u64) -> Self {
        Self { omitted, ..Self::default() }
    }

    /// Adds an entry: a JSON-encoded event.
    pub(super) fn add(&mut self, entry: &[u8]) {
        let event: Value = serde_json::from_slice(entry).unwrap_or_default();
        let time_ms = event.get("time").and_then(Value::as_u64).unwrap_or_default();
        self.newest_ms = self.newest_ms.max(time_ms);
        self.waiting.insert((time_ms, self.added), entry.to_owned());
        self.added += 1;
    }

    /// Removes and returns the entries that are too old for any future entry to precede them. If
    /// `is_end` is set, returns all entries.
    pub(super) fn take(&mut self, is_end: bool) -> Vec<Vec<u8>> {
        let later = if is_end {
            BTreeMap::new()
        } else {
            self.waiting.split_off(&(self.newest_ms.saturating_sub(DELAY_MAX_MS), 0))
        };
        let mut ready = Vec::new();
        for entry in std::mem::replace(&mut self.waiting, later).into_values() {
            if self.omitted > 0 {
                self.omitted -= 1;
            } else {
                ready.push(entry);
            }
        }
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn the_oldest_entries_are_omitted() {
        let mut timeline = Timeline::without_first(2);
        add(&mut timeline, &[4, 1, 3, 2, 4]);
        assert_eq!(take(&mut timeline, true), [3, 4, 4]);
        add(&mut timeline, &[5]);
        assert_eq!(take(&mut timeline, true), [5]);
    }

    #[test]
    fn damaged_entries_are_kept() {
        let mut timeline = Timeline::default();
        timeline.add(b"not JSON");
        assert_eq!(timeline.take(true), [b"not JSON".to_vec()]);
    }
}
