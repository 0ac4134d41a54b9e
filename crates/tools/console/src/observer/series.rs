//! The cluster's throughput over the last hour.

use std::{collections::VecDeque, iter};

use itertools::Itertools as _;
use serde::Serialize;

/// The time between two values, in milliseconds.
pub(super) const STEP_MS: u64 = 2_000;

/// The number of values: one hour.
const VALUES_MAX: usize = 1_800;

/// The longest gap, in steps, that is filled in. While no page is open, the cluster is observed
/// every 10 s. Each value is an average over that interval, so it also applies to the steps since
/// the previous one.
const GAP_MAX: usize = 8;

/// The cluster's throughput over the last few seconds. Values without data are `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Throughput {
    /// Records written per second.
    pub(crate) records_in: Option<f64>,
    /// Bytes written per second.
    pub(crate) bytes_in: Option<f64>,
    /// Bytes per second sent to consumers.
    pub(crate) bytes_out: Option<f64>,
    /// The 99th percentile of the produce latency on the slowest broker.
    pub(crate) produce_p99_ms: Option<f64>,
    /// Whether an ONLINE broker is missing from the values.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_partial: bool,
}

/// The throughput values in time order. Steps without data have no value.
#[derive(Debug, Default)]
pub(super) struct Series {
    /// The time of the last value in Unix milliseconds, divided by [`STEP_MS`].
    last: u64,
    values: VecDeque<Throughput>,
}

/// The response of `GET /api/v1/series`.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SeriesInfo {
    /// The time of the first value in Unix milliseconds.
    from: u64,
    /// The time between two values in milliseconds.
    step: u64,
    records_in: Vec<Option<f64>>,
    bytes_in: Vec<Option<f64>>,
    bytes_out: Vec<Option<f64>>,
    produce_p99_ms: Vec<Option<f64>>,
    /// The indexes of the values from which a broker is missing.
    partial: Vec<usize>,
}

impl Series {
    /// Records the value at `now_ms`. Replaces any earlier value in the same step.
    pub(super) fn add(&mut self, now_ms: u64, value: Throughput) {
        let step = now_ms / STEP_MS;
        let gap = usize::try_from(step.saturating_sub(self.last)).unwrap_or(usize::MAX);
        if self.values.is_empty() || gap > VALUES_MAX || step < self.last {
            // Start over: the wall clock has jumped, or the history is empty or too old to
            // continue.
            self.values.clear();
        } else {
            if gap == 0 {
                self.values.pop_back();
            }
            let between = if gap <= GAP_MAX { value } else { Throughput::default() };
            self.values.extend(iter::repeat_n(between, gap.saturating_sub(1)));
        }
        self.values.push_back(value);
        self.last = step;
        while self.values.len() > VALUES_MAX {
            self.values.pop_front();
        }
    }

    /// Returns the values since `from_ms`.
    pub(super) fn since(&self, from_ms: u64) -> SeriesInfo {
        let length = u64::try_from(self.values.len()).unwrap_or(u64::MAX);
        let first = (self.last + 1).saturating_sub(length);
        let skipped = (from_ms.div_ceil(STEP_MS)).saturating_sub(first).min(length);
        let values = || self.values.iter().skip(usize::try_from(skipped).unwrap_or(usize::MAX));
        SeriesInfo {
            from: (first + skipped).saturating_mul(STEP_MS),
            step: STEP_MS,
            records_in: values().map(|value| value.records_in).collect(),
            bytes_in: values().map(|value| value.bytes_in).collect(),
            bytes_out: values().map(|value| value.bytes_out).collect(),
            produce_p99_ms: values().map(|value| value.produce_p99_ms).collect(),
            partial: values().positions(|value| value.is_partial).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(records: f64) -> Throughput {
        Throughput { records_in: Some(records), ..Throughput::default() }
    }

    #[test]
    fn only_long_gaps_have_no_data() {
        let mut series = Series::default();
        for (time, records) in [(10_000, 1.0), (11_999, 2.0), (12_000, 3.0), (18_500, 4.0)] {
            series.add(time, value(records));
        }
        let all = series.since(0);
        assert_eq!((all.from, all.step), (10_000, 2_000));
        assert_eq!(all.records_in, [2.0, 3.0, 4.0, 4.0, 4.0].map(Some));
        series.add(60_000, value(5.0));
        let rest = series.since(57_000);
        assert_eq!((rest.from, rest.records_in), (58_000, vec![None, Some(5.0)]));
        assert!(series.since(u64::MAX).records_in.is_empty());
    }

    #[test]
    fn one_hour_is_kept() {
        let mut series = Series::default();
        for step in 0..2_000 {
            series.add(step * STEP_MS, value(1.0));
        }
        assert_eq!(series.since(0).records_in.len(), VALUES_MAX);
        assert_eq!(series.since(0).from, 200 * STEP_MS);
        series.add(0, value(5.0));
        assert_eq!(series.since(0).records_in, [Some(5.0)], "after a change of the clock");
        series.add(u64::MAX, value(6.0));
        assert_eq!(series.since(0).records_in, [Some(6.0)]);
    }
}
