//! Consumer group lag, and topic and broker throughput, over the last hour.

use std::{
    collections::{BTreeMap, VecDeque},
    iter,
};

use common::pool::Charge;
use serde::Serialize;

use crate::read_memory::ReadMemory;

/// The time between two values, in milliseconds.
const STEP_MS: u64 = 10_000;

/// The number of values: one hour.
const VALUES_MAX: usize = 360;

/// The maximum number of names with a history.
const NAMES_MAX: usize = 1_000;

/// The memory of the values of one name.
const HISTORY_BYTES: usize = 4 << 10;

/// The longest gap, in steps, that is interpolated. While no page is open, groups are listed only
/// once per minute.
const GAP_MAX: u16 = 12;

/// Time series for groups, topics or brokers.
#[derive(Debug, Default)]
pub(super) struct Trends {
    /// The time of the last values in Unix milliseconds, divided by [`STEP_MS`].
    last: u64,
    /// `None` while a value is unknown.
    by_name: BTreeMap<String, (VecDeque<Option<f32>>, Charge)>,
    memory: ReadMemory,
}

/// The response of `GET /api/v1/series` for a group, a topic or a broker.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Trend {
    /// The time of the first value in Unix milliseconds.
    from: u64,
    /// The time between two values in milliseconds.
    step: u64,
    /// For a group, the age of its first unread record in milliseconds. Otherwise, records per
    /// second.
    values: Vec<Option<f32>>,
}

impl Trends {
    pub(super) fn new(memory: ReadMemory) -> Self {
        Self { last: 0, by_name: BTreeMap::new(), memory }
    }

    /// Whether the step that contains `now_ms` has no values yet.
    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        now_ms / STEP_MS != self.last
    }

    /// Records the values at `now_ms`, replacing any earlier values in the same step. A name's
    /// history starts with its first value above zero. Names that come first take priority.
    pub(super) fn add<'a>(&mut self, now_ms: u64, current: impl Iterator<Item = (&'a str, f64)>) {
        let step = now_ms / STEP_MS;
        let gap = u16::try_from(step.saturating_sub(self.last)).unwrap_or(u16::MAX);
        if usize::from(gap) > VALUES_MAX || step < self.last {
            // Start over: the wall clock has jumped, or the history is empty or too old to
            // continue.
            self.by_name.clear();
        }
        self.last = step;
        for (values, _) in self.by_name.values_mut() {
            if gap == 0 {
                values.pop_back();
            }
            values.extend(iter::repeat_n(None, gap.max(1).into()));
            values.drain(..values.len().saturating_sub(VALUES_MAX));
        }
        for (name, value) in current {
            #[expect(clippy::cast_possible_truncation, reason = "charts need only a few digits")]
            let value = value as f32;
            if let Some((values, _)) = self.by_name.get_mut(name) {
                set_last(values, value, gap);
            } else if value > 0.0
                && self.by_name.len() < NAMES_MAX
                && !self.memory.is_scarce()
                && let Some(charge) = self.memory.try_charge(HISTORY_BYTES + name.len())
            {
                self.by_name.insert(name.to_owned(), (VecDeque::from([Some(value)]), charge));
            }
        }
        self.by_name.retain(|_, (values, _)| values.iter().flatten().any(|value| *value > 0.0));
    }

    /// Returns the values for `name` since `from_ms`. Empty if it has no history.
    pub(super) fn since(&self, name: &str, from_ms: u64) -> Trend {
        let Some((values, _)) = self.by_name.get(name) else {
            return Trend { from: from_ms, step: STEP_MS, values: Vec::new() };
        };
        let length = u64::try_from(values.len()).unwrap_or(u64::MAX);
        let first = (self.last + 1).saturating_sub(length);
        let skipped = from_ms.div_ceil(STEP_MS).saturating_sub(first).min(length);
        Trend {
            from: (first + skipped).saturating_mul(STEP_MS),
            step: STEP_MS,
            values: values.iter().skip(usize::try_from(skipped).unwrap_or(usize::MAX)).copied().collect(),
        }
    }
}

/// Sets the last value and interpolates back to the one `gap` steps earlier.
fn set_last(values: &mut VecDeque<Option<f32>>, value: f32, gap: u16) {
    let earlier = values.iter().rev().nth(gap.into()).copied().flatten();
    let (slope, steps) = match earlier {
        Some(earlier) if (1..=GAP_MAX).contains(&gap) => ((value - earlier) / f32::from(gap), gap),
        _ => (0.0, 1),
    };
    for (back, place) in (0..steps).zip(values.iter_mut().rev()) {
        *place = Some(value - slope * f32::from(back));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_interpolated_between_two_lists_and_unknown_after_a_longer_gap() {
        let mut trends = Trends::default();
        trends.add(10_000, [("a", 1.0)].into_iter());
        assert!(!trends.is_due(19_999) && trends.is_due(20_000));
        trends.add(19_999, [("a", 2.0), ("b", 7.0), ("idle", 0.0)].into_iter());
        trends.add(40_000, [("a", 8.0)].into_iter());
        let values = [2.0, 4.0, 6.0, 8.0].map(Some).to_vec();
        assert_eq!(trends.since("a", 0), Trend { from: 10_000, step: 10_000, values });
        assert_eq!(trends.since("b", 0).values, [Some(7.0), None, None, None], "b was deleted");
        assert_eq!(trends.since("a", 35_000), Trend { from: 40_000, step: 10_000, values: vec![Some(8.0)] });
        assert_eq!(trends.since("idle", 7), Trend { from: 7, step: 10_000, values: vec![] });

        trends.add(200_000, [("a", 0.0)].into_iter());
        let values = trends.since("a", 40_000).values;
        assert_eq!(values.len(), 17);
        assert_eq!(values.iter().flatten().count(), 2, "{values:?}");
    }

    #[test]
    fn one_hour_of_a_limited_number_of_names_is_kept() {
        let mut trends = Trends::default();
        let names: Vec<_> = (0..NAMES_MAX + 5).map(|n| format!("g{n:04}")).collect();
        let first = |number: usize| names.iter().take(number).map(|name| (name.as_str(), 7.0));
        trends.add(10_000, first(usize::MAX));
        assert_eq!(trends.by_name.len(), NAMES_MAX);
        for step in 2..500 {
            trends.add(step * STEP_MS, first(1));
        }
        assert_eq!(trends.since("g0000", 0).values.len(), VALUES_MAX);
        assert_eq!(trends.by_name.len(), 1, "deleted names are forgotten");
        trends.add(0, first(1));
        assert_eq!(trends.since("g0000", 0).values, [Some(7.0)], "after a change of the clock");
    }

    #[test]
    fn histories_leave_memory_for_the_current_state() {
        let mut trends = Trends::new(ReadMemory::new(4 * HISTORY_BYTES));
        trends.add(10_000, ["a", "b", "c"].into_iter().map(|name| (name, 1.0)));
        assert_eq!(trends.by_name.len(), 2);
    }
}
