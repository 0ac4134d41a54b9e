//! Compares the rate of workers with that of producers, for share groups and job queues.

use crate::text::{count, duration, rate};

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
        let Self { worker, item, workers, period_ms, finished, written, backlog } = *self;
        let verb = if workers == 1 { "finishes" } else { "finish" };
        let (number, unit) = rate(finished, period_ms);
        let work = format!("{} {verb} {}/{unit}", count(workers, worker), count(number, item));
        let Some(written) = written else { return work };
        let (number, unit) = rate(written, period_ms);
        let producers = if written == 0 { "nothing".to_owned() } else { format!("{number}/{unit}") };
        let outlook = match backlog.saturating_mul(period_ms).checked_div(finished.saturating_sub(written)) {
            Some(ms) => format!("It catches up in about {}", duration(ms)),
            None => "Add workers".to_owned(),
        };
        format!("{work}; producers write {producers}. {outlook}")
    }
}
