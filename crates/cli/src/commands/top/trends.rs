//! The recent values of the rows of `dmq top`.
//!
//! The console keeps one value per 10 s, which is too coarse for a command that has just started.

use std::collections::{BTreeMap, VecDeque};

use console::ClusterState;

use super::fields::{Subject, list, number};

/// The time between two values, in milliseconds. The metrics of brokers are read as often.
pub(super) const STEP_MS: u64 = 2_000;

/// The number of values of each row: ten minutes.
const VALUES_MAX: usize = 300;

/// The maximum number of rows with a history.
const SUBJECTS_MAX: usize = 4 * console::ROWS_MAX;

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Records per second of brokers and topics, and the lag of groups in records.
#[derive(Debug, Default)]
pub(super) struct Trends {
    /// The time of the last values in Unix milliseconds, divided by [`STEP_MS`].
    last_step: u64,
    /// The oldest value comes first. `None` while a value is unknown.
    values: BTreeMap<Subject, VecDeque<Option<f64>>>,
}

impl Trends {
    /// Adds the values of a state. They replace earlier values of the same step.
    pub(super) fn add(&mut self, state: &ClusterState) {
        let step = number(&state.overview, "/time").unwrap_or_default() as u64 / STEP_MS;
        // If the wall clock jumps back, the history simply continues.
        let steps = step.checked_sub(self.last_step).unwrap_or(1).min(VALUES_MAX as u64) as usize;
        self.last_step = step;
        self.values.retain(|_, values| {
            values.extend(std::iter::repeat_n(None, steps));
            values.drain(..values.len().saturating_sub(VALUES_MAX));
            values.iter().any(Option::is_some)
        });
        let brokers = list(&state.overview, "/brokers").iter();
        let brokers = brokers.map(|broker| (Subject::of_broker(broker), number(broker, "/recordsIn")));
        let topics = state.topics.iter().map(|topic| (Subject::of_topic(topic), number(topic, "/recordsIn")));
        let groups = state.groups.iter().map(|group| (Subject::of_group(group), number(group, "/lag")));
        for (subject, value) in brokers.chain(groups).chain(topics) {
            if let Some(last) = self.values.get_mut(&subject).and_then(VecDeque::back_mut) {
                *last = value;
            } else if value.is_some() && self.values.len() < SUBJECTS_MAX {
                self.values.insert(subject, VecDeque::from([value]));
            }
        }
    }

    /// Returns at most `count` of the newest values, the oldest first.
    pub(super) fn newest(&self, subject: &Subject, count: usize) -> Vec<Option<f64>> {
        let Some(values) = self.values.get(subject) else { return Vec::new() };
        values.iter().skip(values.len().saturating_sub(count)).copied().collect()
    }

    /// Draws the newest values with one character each. The scale starts at zero, and an unknown
    /// value is a gap.
    pub(super) fn bars(&self, subject: &Subject, count: usize) -> String {
        let values = self.newest(subject, count);
        let highest = values.iter().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
        let bar = |value: f64| BARS.get((value / highest * (BARS.len() - 1) as f64).ceil() as usize).copied();
        values.into_iter().map(|value| value.and_then(bar).unwrap_or(' ')).collect()
    }
}
