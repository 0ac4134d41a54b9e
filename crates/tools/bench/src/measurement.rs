//! Measured distributions.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use drill::{progress, report::Timing};
use hdrhistogram::Histogram;
use serde::Serialize;

use super::http_load::LoadResult;

/// Maximum latency in a histogram, in microseconds: one minute.
pub const LATENCY_US_MAX: u64 = 60_000_000;

/// Creates a histogram for latencies in microseconds, with three significant digits.
pub fn latency_histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_US_MAX, 3).expect("the bounds are constant and valid")
}

/// Records the time since `begun`.
pub fn record(latencies_us: &mut Histogram<u64>, begun: Instant) {
    latencies_us.saturating_record(begun.elapsed().as_micros() as u64);
}

/// A measured distribution.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Measurement {
    /// The measured operation.
    pub name: String,
    /// Number of samples.
    pub n: u64,
    /// Rate; `None` if only the latency matters.
    pub per_second: Option<f64>,
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 95th percentile, in milliseconds.
    pub p95_ms: f64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
    pub max_ms: f64,
    /// Number of unexpected responses; 0 in a valid measurement.
    pub refused: u64,
    /// Other counts, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub counts: BTreeMap<&'static str, u64>,
}

impl Measurement {
    /// Summarizes latencies in microseconds.
    pub fn from_histogram(name: impl Into<String>, latencies_us: &Histogram<u64>) -> Self {
        let at = |quantile: f64| latencies_us.value_at_quantile(quantile) as f64 / 1000.0;
        Self {
            name: name.into(),
            n: latencies_us.len(),
            per_second: None,
            p50_ms: at(0.50),
            p95_ms: at(0.95),
            p99_ms: at(0.99),
            max_ms: latencies_us.max() as f64 / 1000.0,
            refused: 0,
            counts: BTreeMap::new(),
        }
    }

    pub fn from_samples(name: impl Into<String>, samples: &[Duration]) -> Self {
        Self::from_timing(name, &Timing::of(samples))
    }

    pub fn from_timing(name: impl Into<String>, timing: &Timing) -> Self {
        Self {
            name: name.into(),
            n: timing.n as u64,
            per_second: None,
            p50_ms: timing.p50_ms,
            p95_ms: timing.p95_ms,
            p99_ms: timing.p99_ms,
            max_ms: timing.max_ms,
            refused: 0,
            counts: BTreeMap::new(),
        }
    }

    /// Creates a measurement from a load generator result. Prints an example of the unexpected
    /// responses.
    pub fn from_load(name: &str, load: &LoadResult) -> Self {
        if let Some(example) = &load.example {
            progress!("{name}: {} requests were refused, for example: {example}", load.refused);
        }
        Self {
            per_second: Some(load.rate()),
            refused: load.refused,
            ..Self::from_histogram(name, &load.latencies_us)
        }
    }
}

/// The result of a benchmark.
#[derive(Debug, Serialize)]
pub struct Measurements {
    /// A description of the measured cluster.
    pub setting: String,
    #[serde(rename = "figures")]
    pub measurements: Vec<Measurement>,
}
