//! [`Scale`]: derives all rates and expiry times from one factor.

use std::time::Duration;

use drill::DELIVERY_TIMEOUT;

pub(super) const DAY: Duration = Duration::from_hours(24);
pub(super) const WEEK: Duration = Duration::from_hours(7 * 24);
const YEAR: Duration = Duration::from_hours(365 * 24);

/// The shortest time for which data and ids are kept. A client that retries must still find them.
pub(super) const KEPT_MIN: Duration = DELIVERY_TIMEOUT.saturating_mul(2);

/// The shortest interval of a periodic task.
const INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The shortest session of a group member. It covers a few heartbeats.
const SESSION_MIN: Duration = Duration::from_secs(20);

/// Broker settings in ms, with their defaults and their minimums in this run.
///
/// Retention is set only for the topics of the churn, because the checks of a round read all
/// records of its topics.
const BROKER_TIMES: [(&str, Duration, Duration); 10] = [
    ("producer.id.expiration.ms", DAY, KEPT_MIN),
    ("transactional.id.expiration.ms", WEEK, KEPT_MIN),
    ("log.roll.ms", WEEK, INTERVAL_MIN),
    ("log.cleaner.delete.retention.ms", DAY, INTERVAL_MIN),
    ("log.scrub.interval.ms", WEEK, INTERVAL_MIN),
    ("log.retention.check.interval.ms", Duration::from_mins(5), INTERVAL_MIN),
    ("log.cleaner.backoff.ms", Duration::from_secs(15), INTERVAL_MIN),
    ("offsets.retention.check.interval.ms", Duration::from_mins(10), INTERVAL_MIN),
    ("group.share.session.timeout.ms", Duration::from_secs(45), SESSION_MIN),
    ("group.streams.session.timeout.ms", Duration::from_secs(45), SESSION_MIN),
];

/// The compression of time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scale {
    /// The seconds of a cluster's life that each second of the run represents. At least 1.
    pub(crate) factor: u32,
    /// The share of the full churn, in percent.
    pub(crate) percent: u32,
}

impl Scale {
    /// The events per second that correspond to this number in a year.
    pub(super) fn rate(self, per_year: u32) -> f64 {
        f64::from(per_year) * f64::from(self.factor) / YEAR.as_secs_f64() * f64::from(self.percent) / 100.0
    }

    /// Returns the shortened time in ms, as the value of a setting.
    pub(super) fn shorten(self, time: Duration, min: Duration) -> String {
        (time / self.factor).max(min).as_millis().to_string()
    }

    pub(super) fn broker_settings(self) -> Vec<String> {
        let times =
            BROKER_TIMES.iter().map(|(name, time, min)| format!("{name}={}", self.shorten(*time, *min)));
        let minutes = ((WEEK / self.factor).as_secs() / 60).max(1);
        times.chain([format!("offsets.retention.minutes={minutes}")]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_hours_contain_a_year() {
        let scale = Scale { factor: 4380, percent: 100 };
        assert_eq!((scale.rate(1_000_000) * 7200.0).round(), 1e6);
        let settings = scale.broker_settings();
        for expected in [
            "transactional.id.expiration.ms=138082",
            "producer.id.expiration.ms=60000",
            "offsets.retention.minutes=2",
        ] {
            assert!(settings.iter().any(|setting| setting == expected), "{expected}: {settings:?}");
        }
    }
}
