//! The samples of one measurement.

use std::time::{Duration, Instant};

use bench::Measurement;
use drill::progress;

/// The limits that determine when a measurement has enough samples.
#[derive(Debug, Clone, Copy)]
pub(super) struct SampleLimit {
    /// Maximum number of samples.
    pub(super) count: u32,
    /// Time limit for starting new samples. The first sample is always taken.
    pub(super) time: Option<Duration>,
}

/// The samples of one measurement.
#[derive(Debug)]
pub(super) struct Samples {
    name: String,
    limit: SampleLimit,
    begun: Instant,
    durations: Vec<Duration>,
}

impl Samples {
    /// Starts a measurement.
    pub(super) fn new(name: String, limit: SampleLimit) -> Self {
        progress!("measuring {name}");
        Self { name, limit, begun: Instant::now(), durations: Vec::new() }
    }

    /// Whether another sample should be taken.
    pub(super) fn needs_more(&self) -> bool {
        let has_time = self.limit.time.is_none_or(|time| self.begun.elapsed() < time);
        self.durations.is_empty() || self.durations.len() < self.limit.count as usize && has_time
    }

    pub(super) fn add(&mut self, duration: Duration) {
        self.durations.push(duration);
        let ms = duration.as_secs_f64() * 1e3;
        progress!("  {} of {}: {ms:.0} ms", self.durations.len(), self.limit.count);
    }

    /// Ends the measurement.
    pub(super) fn summarize(self) -> Measurement {
        Measurement::from_samples(self.name, &self.durations)
    }
}
