//! The events of a run: a hash of all of them, and the text of the last ones.

use std::collections::VecDeque;

/// The number of events that a report shows.
const SHOWN_MAX: usize = 50;

/// A hash like FNV-1a, but over whole words rather than bytes. Two runs with the same hash had the
/// same events.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EventHash(u64);

impl Default for EventHash {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl EventHash {
    pub(crate) fn add(&mut self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            // The rotation lets the upper bits of a number affect the whole hash.
            self.0 = (self.0 ^ number).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(29);
        }
    }

    pub(crate) fn value(self) -> u64 {
        self.0
    }
}

/// Something that happened in a run.
#[derive(Debug)]
pub(crate) struct Event {
    /// The description, which is identical in every run of a plan.
    text: String,
    /// An error message. It can contain temporary paths and process ids, which differ in each run.
    reason: Option<String>,
}

impl Event {
    /// Creates an event with the error message that explains it.
    pub(crate) fn with_reason(text: String, reason: String) -> Self {
        Self { text, reason: Some(reason) }
    }
}

impl From<String> for Event {
    fn from(text: String) -> Self {
        Self { text, reason: None }
    }
}

/// The events of a run.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    hash: EventHash,
    last: VecDeque<String>,
}

impl EventLog {
    pub(crate) fn add(&mut self, now_ms: u64, event: impl Into<Event>) {
        let Event { text, reason } = event.into();
        self.hash.add(text.bytes().map(u64::from).chain([now_ms]));
        let event = reason.map_or_else(|| text.clone(), |reason| format!("{text}: {reason}"));
        tracing::info!("{event}");
        if self.last.len() == SHOWN_MAX {
            self.last.pop_front();
        }
        self.last.push_back(format!("{now_ms:>7} ms  {event}"));
    }

    /// Returns the hash of all events and of `additional` numbers.
    pub(crate) fn hash(&self, additional: [u64; 1]) -> u64 {
        let mut hash = self.hash;
        hash.add(additional);
        hash.value()
    }

    /// Returns the last events, oldest first.
    pub(crate) fn into_last(self) -> Vec<String> {
        self.last.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_shown_and_do_not_change_the_hash() {
        let [first, second] = ["/tmp/a is full", "/tmp/b is full"].map(|reason| {
            let mut events = EventLog::default();
            events.add(5, Event::with_reason("1 has failed".to_owned(), reason.to_owned()));
            events
        });
        assert_eq!(first.hash([0]), second.hash([0]));
        assert_ne!(first.hash([0]), EventLog::default().hash([0]));
        assert_eq!(first.into_last(), ["      5 ms  1 has failed: /tmp/a is full"]);
    }
}
