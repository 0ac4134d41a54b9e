//! The report of `--times`: the rate, the latency and the processes that served the requests.

use std::{collections::BTreeMap, fmt, time::Duration};

use explain::text::{count, duration};
use hdrhistogram::Histogram;
use runtime::clock;

use crate::exit::Failure;

/// The precision of the percentiles, in decimal digits.
const DIGITS: u8 = 3;

/// The successful requests of one command.
pub(super) struct RequestReport {
    /// The noun for one request.
    noun: &'static str,
    /// Includes the retries of each request.
    latencies_us: Histogram<u64>,
    /// Requests are sent one at a time, so this is also the duration of the command.
    total: Duration,
    served: BTreeMap<String, u64>,
}

impl RequestReport {
    pub(super) fn new(noun: &'static str) -> Result<Self, Failure> {
        let latencies_us = Histogram::new(DIGITS).map_err(Failure::failed)?;
        Ok(Self { noun, latencies_us, total: Duration::ZERO, served: BTreeMap::new() })
    }

    pub(super) fn add(&mut self, process: String, latency: Duration) {
        // The histogram grows to fit any value that a clock can return.
        let _ = self.latencies_us.record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
        self.total += latency;
        *self.served.entry(process).or_default() += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.served.is_empty()
    }
}

impl fmt::Display for RequestReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests = self.latencies_us.len();
        let rate = requests as f64 / self.total.as_secs_f64().max(f64::EPSILON);
        let time = duration(clock::as_ms(self.total));
        writeln!(f, "{} in {time}, one at a time: {rate:.1}/s", count(requests, self.noun))?;
        let [median, p99, max] =
            [0.5, 0.99, 1.0].map(|it| self.latencies_us.value_at_quantile(it) as f64 / 1e3);
        writeln!(f, "latency: median {median:.1} ms, p99 {p99:.1} ms, maximum {max:.1} ms")?;
        let served: Vec<String> =
            self.served.iter().map(|(name, number)| format!("{name} ({number})")).collect();
        write!(f, "served by: {}", served.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_has_the_rate_the_latency_and_the_processes() {
        let mut report = RequestReport::new("addition").unwrap();
        (0..399).for_each(|_| report.add("metadata node 1".to_owned(), Duration::from_millis(2)));
        report.add("broker 101".to_owned(), Duration::from_millis(2));
        let expected = "400 additions in 0.8 s, one at a time: 500.0/s\n\
                        latency: median 2.0 ms, p99 2.0 ms, maximum 2.0 ms\n\
                        served by: broker 101 (1), metadata node 1 (399)";
        assert_eq!(report.to_string(), expected);
        report.add("broker 101".to_owned(), Duration::from_millis(30));
        assert!(report.to_string().contains("p99 2.0 ms, maximum 30.0 ms"), "{report}");
    }
}
