//! A broker's throughput, computed from samples of its counters.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use super::counters::{BrokerCounters, TopicCounters, quantile};

/// The window over which rates are averaged.
const WINDOW: Duration = Duration::from_secs(10);

/// A broker's counters over the last few seconds.
#[derive(Debug, Default)]
pub(super) struct BrokerSamples {
    /// Oldest first.
    samples: VecDeque<(Instant, Arc<BrokerCounters>)>,
    rates: Option<BrokerRates>,
}

/// A broker's per-second rates.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct BrokerRates {
    pub(super) records_in: f64,
    pub(super) bytes_in: f64,
    pub(super) bytes_out: f64,
    pub(super) produce_median_ms: Option<f64>,
    pub(super) produce_p99_ms: Option<f64>,
    /// Records per second by topic.
    pub(super) topics: BTreeMap<String, f64>,
}

impl BrokerSamples {
    /// Adds the current counters.
    pub(super) fn add(&mut self, now: Instant, counters: impl Into<Arc<BrokerCounters>>) {
        let counters = counters.into();
        let has_restarted = self
            .newest()
            .is_some_and(|last| counters.records_in < last.records_in || counters.bytes_out < last.bytes_out);
        if has_restarted {
            self.samples.clear();
        }
        self.samples.push_back((now, counters));
        // Keeps one sample that is older than the window.
        while self.samples.get(1).is_some_and(|(time, _)| now.duration_since(*time) >= WINDOW) {
            self.samples.pop_front();
        }
        self.rates = self.average();
    }

    /// Returns the most recent counters.
    pub(super) fn newest(&self) -> Option<&Arc<BrokerCounters>> {
        self.samples.back().map(|(_, counters)| counters)
    }

    /// Returns the averages. `None` with fewer than two samples.
    pub(super) fn rates(&self) -> Option<&BrokerRates> {
        self.rates.as_ref()
    }

    fn average(&self) -> Option<BrokerRates> {
        let (start, first) = self.samples.front()?;
        let (end, last) = self.samples.back()?;
        let seconds = end.duration_since(*start).as_secs_f64();
        if seconds <= 0.0 {
            return None;
        }
        let rate = |first: f64, last: f64| ((last - first) / seconds).max(0.0);
        let topic_rate = |(name, counters): (&String, &TopicCounters)| {
            let before = first.topics.get(name).map_or(0.0, |before| before.records_in);
            (name.clone(), rate(before, counters.records_in))
        };
        let produce_ms =
            |share| quantile(share, &first.produce_durations, &last.produce_durations).map(|it| it * 1000.0);
        Some(BrokerRates {
            records_in: rate(first.records_in, last.records_in),
            bytes_in: rate(first.bytes_in, last.bytes_in),
            bytes_out: rate(first.bytes_out, last.bytes_out),
            produce_median_ms: produce_ms(0.5),
            produce_p99_ms: produce_ms(0.99),
            topics: last.topics.iter().map(topic_rate).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(records_in: f64) -> BrokerCounters {
        BrokerCounters { records_in, ..BrokerCounters::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn rates_are_averages_over_the_last_seconds() {
        let mut samples = BrokerSamples::default();
        let start = Instant::now();
        samples.add(start, counters(100.0));
        assert_eq!(samples.rates(), None);
        for second in 1..=30_u32 {
            samples
                .add(start + Duration::from_secs(second.into()), counters(100.0 + f64::from(second.min(15))));
        }
        // The last 10 seconds have no new records.
        assert_eq!(samples.rates().unwrap().records_in, 0.0);
        samples.add(start + Duration::from_secs(31), counters(195.0));
        assert_eq!(samples.rates().unwrap().records_in, 8.0);
        samples.add(start + Duration::from_secs(32), counters(1.0));
        assert_eq!(samples.rates(), None, "after a restart");
    }
}
