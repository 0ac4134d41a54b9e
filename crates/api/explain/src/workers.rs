//! Compares the rate of workers with that of producers, for share groups and job queues.

use crate::text::{count, duration, with_commas};

/// The work that was done in a recent period, on something that is behind.
pub(crate) struct Workload {
    /// The noun for one worker.
    pub(crate) worker: &'static str,
    /// The noun for one unit of work.
    pub(crate) item: &'static str,
    pub(crate) workers: usize,
    pub(crate) period_ms: u64,
    pub(crate) finished: u64,
    /// The number of new items, if it is known.
    pub(crate) written: Option<u64>,
    /// The number of items that wait.
    pub(crate) backlog: u64,
}

impl Workload {
    /// Returns both rates and the conclusion, without a final full stop.
    pub(crate) fn describe(&self) -> String {
        self.describe_with("Add workers")
    }

    /// `remedy` is the conclusion if the work falls further behind.
    pub(crate) fn describe_with(&self, remedy: &str) -> String {
        let Self { worker, item, workers, period_ms, finished, written, backlog } = *self;
        let verb = if workers == 1 { "finishes" } else { "finish" };
        let rate = |events: u64, unit_ms: u64| {
            events.saturating_mul(unit_ms).saturating_add(period_ms / 2) / period_ms.max(1)
        };
        // Both rates have the same unit, in which the lower one is still precise.
        let lower = written.filter(|written| *written > 0).map_or(finished, |written| written.min(finished));
        let (unit_ms, unit) = if rate(lower, 1_000) >= 5 { (1_000, "s") } else { (60_000, "min") };
        let number = count(rate(finished, unit_ms), item);
        let work = format!("{} {verb} {number}/{unit}", count(workers, worker));
        let Some(written) = written else { return work };
        let number = with_commas(&rate(written, unit_ms).to_string());
        let producers = if written == 0 { "nothing".to_owned() } else { format!("{number}/{unit}") };
        let outlook = match backlog.saturating_mul(period_ms).checked_div(finished.saturating_sub(written)) {
            Some(ms) => format!("It catches up in about {}", duration(ms)),
            None => remedy.to_owned(),
        };
        format!("{work}; producers write {producers}. {outlook}")
    }
}
