//! The times at which a schedule is due.

use crate::CronExpression;

/// When a schedule is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Recurrence {
    /// An interval in ms.
    Every(i64),
    /// The times that match an expression.
    Cron(CronExpression),
}

impl Recurrence {
    /// The IANA name of the time zone of a cron expression, if one was set.
    pub fn time_zone(&self) -> Option<String> {
        match self {
            Self::Every(_) => None,
            Self::Cron(expression) => expression.time_zone().map(str::to_owned),
        }
    }

    /// Returns the first due time after `now_ms`. Intervals are counted from `last_ms`. Missed
    /// occurrences are skipped.
    pub(crate) fn next_ms(&self, last_ms: i64, now_ms: i64) -> i64 {
        match self {
            Self::Every(ms) => {
                let interval_ms = (*ms).max(1);
                let passed = now_ms.saturating_sub(last_ms).max(0) / interval_ms;
                last_ms.saturating_add(passed.saturating_add(1).saturating_mul(interval_ms))
            }
            // An expression always has a next time.
            Self::Cron(expression) => expression.next_after(now_ms.max(last_ms)).unwrap_or(i64::MAX),
        }
    }
}
