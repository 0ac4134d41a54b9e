//! Cron expressions, such as `0 9 * * MON-FRI` or `@daily`, in a time zone.
//!
//! If a clock change skips an hour that the expression names, it matches once at the end of the
//! gap. If that hour occurs twice, only the first pass matches. An expression for all hours keeps
//! its interval.

use std::{fmt, str::FromStr};

use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};
use jiff::{
    Timestamp, ZonedDateTime,
    tz::{TimeZone, TimeZoneDatabase},
};
use thiserror::Error;

/// A time in the year 4948. croner searches until the year 5000, so a search from here ends soon.
/// It still covers the 40 years that can pass until February 29 falls on a given weekday.
const PROBE_START_MS: i64 = 94_000_000_000_000;

/// A valid cron expression with its time zone, which is UTC by default.
///
/// It keeps only the text, because the parsed form would multiply the memory of a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CronExpression {
    text: String,
    time_zone: Option<TimeZone>,
}

/// The reason why a cron expression or its time zone is not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidCron {
    #[error("the expression has {0} fields; it must have 5: minute, hour, day, month and weekday")]
    Fields(usize),
    #[error("`{text}` is invalid ({reason}); use a form such as `*/15 9-17 * * MON-FRI` or `@daily`")]
    Field { text: String, reason: String },
    #[error("no date matches the day and the month")]
    Never,
    #[error("`{0}` is not a time zone; use an IANA name such as `Europe/Berlin`")]
    TimeZone(String),
}

impl FromStr for CronExpression {
    type Err = InvalidCron;

    fn from_str(text: &str) -> Result<Self, InvalidCron> {
        let expression =
            Self { text: text.split_whitespace().collect::<Vec<_>>().join(" "), time_zone: None };
        expression.pattern()?;
        expression.next_after(PROBE_START_MS).map(|_| expression).ok_or(InvalidCron::Never)
    }
}

impl fmt::Display for CronExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl CronExpression {
    /// Sets the time zone by its IANA name. `None` means UTC.
    ///
    /// # Errors
    /// Returns [`InvalidCron::TimeZone`] if the name is unknown.
    pub fn in_time_zone(self, name: Option<&str>) -> Result<Self, InvalidCron> {
        let find = |name: &str| {
            let zone = TimeZoneDatabase::bundled().get(name).ok().filter(|zone| zone.iana_name().is_some());
            zone.ok_or_else(|| InvalidCron::TimeZone(name.to_owned()))
        };
        Ok(Self { time_zone: name.map(find).transpose()?, ..self })
    }

    /// The IANA name of the time zone, if one was set.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_ref()?.iana_name()
    }

    /// Returns the first matching minute after `unix_ms`, in ms since 1970.
    pub(crate) fn next_after(&self, unix_ms: i64) -> Option<i64> {
        let zone = self.time_zone.clone().unwrap_or(TimeZone::UTC);
        let start = ZonedDateTime::new(Timestamp::from_second(unix_ms.div_euclid(1_000)).ok()?, zone);
        let next = self.pattern().ok()?.find_next_occurrence(&start, false).ok()?;
        Some(next.timestamp().as_millisecond())
    }

    fn pattern(&self) -> Result<Cron, InvalidCron> {
        let fields: Vec<&str> = self.text.split_whitespace().collect();
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).sloppy_ranges(true);
        let parser = match fields[..] {
            [nickname] if nickname.starts_with('@') => parser,
            [_, hour, day, _, weekday] => parser
                .fixed_time_rule(if matches_all_hours(hour) {
                    FixedTimeRule::SingleValue
                } else {
                    FixedTimeRule::All
                })
                // As in Vixie cron, one match is enough only if neither field starts with `*`.
                .dom_and_dow(day.starts_with('*') || weekday.starts_with('*')),
            _ => return Err(InvalidCron::Fields(fields.len())),
        };
        let pattern = parser.build().parse(&self.text);
        pattern.map_err(|error| InvalidCron::Field { text: self.text.clone(), reason: error.to_string() })
    }
}

fn matches_all_hours(field: &str) -> bool {
    let hourly = CronParser::builder().sloppy_ranges(true).build().parse(&format!("0 {field} * * *"));
    hourly.is_ok_and(|cron| (0..24).all(|hour| cron.pattern.hour_match(hour).unwrap_or(false)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;
    const DAY: i64 = 24 * 60 * MINUTE;

    fn next(text: &str, after: i64) -> i64 {
        text.parse::<CronExpression>().unwrap().next_after(after).unwrap()
    }

    #[test]
    fn the_next_time_is_after_the_given_one() {
        assert_eq!(next("* * * * *", 0), MINUTE);
        assert_eq!(next("* * * * *", MINUTE - 1), MINUTE);
        assert_eq!(next("*/15 * * * *", 16 * MINUTE), 30 * MINUTE);
        assert_eq!(next("30 9-17/4 * * *", 0), (9 * 60 + 30) * MINUTE);
        assert_eq!(next("30 9-17/4 * * *", (9 * 60 + 30) * MINUTE), (13 * 60 + 30) * MINUTE);
        assert_eq!(next("0 0 * * *", 0), DAY);
    }

    #[test]
    fn dates_follow_the_calendar() {
        // 1970-01-04 was a Sunday.
        assert_eq!(next("0 0 * * 0", 0), 3 * DAY);
        assert_eq!(next("0 0 * * 7", 0), 3 * DAY);
        assert_eq!(next("0 0 1 3 *", 0), (31 + 28) * DAY);
        assert_eq!(next("0 0 29 2 *", 0), (2 * 365 + 31 + 28) * DAY, "1972 was a leap year");
        // 2000-03-01 is day 11,017, and 2000 was a leap year.
        assert_eq!(next("0 0 29 2 *", 11_000 * DAY), 11_016 * DAY);
        // The second of a month or a Friday: 1970-01-02 was both, 1970-01-09 the next Friday.
        assert_eq!(next("0 0 2 * 5", 0), DAY);
        assert_eq!(next("0 0 2 * 5", DAY), 8 * DAY);
        // `*/7` is Sunday. February 29 is a Sunday in 2032 and again in 2060, 28 years later.
        let leap_sunday = next("0 0 29 2 */7", 60 * 365 * DAY);
        assert_eq!(next("0 0 29 2 */7", leap_sunday) - leap_sunday, (28 * 365 + 7) * DAY);
        // Months without a 31st day are skipped: after March 31 comes May 31.
        assert_eq!(next("0 0 31 * *", 89 * DAY), 150 * DAY);
    }

    #[test]
    fn names_and_nicknames_are_accepted() {
        assert_eq!(next("0 0 * * MON-FRI", DAY), 4 * DAY);
        assert_eq!(next("0 0 1 feb *", 0), 31 * DAY);
        assert_eq!(next("@daily", 0), DAY);
    }

    #[test]
    fn clock_changes_neither_lose_nor_repeat_a_time() {
        // Berlin skips the hour after 2:00 on 2027-03-28, and repeats it on 2027-10-31. Times are
        // UTC.
        for (text, times) in [
            ("0 9 * * *", ["03-27T08:00", "03-28T07:00", "03-29T07:00"]),
            ("30 2 * * *", ["03-27T01:30", "03-28T01:00", "03-29T00:30"]),
            ("30 2 * * *", ["10-30T00:30", "10-31T00:30", "11-01T01:30"]),
            ("*/30 2 * * *", ["10-31T00:00", "10-31T00:30", "11-01T01:00"]),
            ("30 * * * *", ["10-31T00:30", "10-31T01:30", "10-31T02:30"]),
            ("30 * * * *", ["03-28T00:30", "03-28T01:30", "03-28T02:30"]),
            ("30 */1 * * *", ["10-31T00:30", "10-31T01:30", "10-31T02:30"]),
            ("30 0-23 * * *", ["10-31T00:30", "10-31T01:30", "10-31T02:30"]),
            ("@daily", ["10-29T22:00", "10-30T22:00", "10-31T23:00"]),
        ] {
            let expression =
                text.parse::<CronExpression>().unwrap().in_time_zone(Some("Europe/Berlin")).unwrap();
            let ms = times.map(|time| format!("2027-{time}Z").parse::<Timestamp>().unwrap().as_millisecond());
            for pair in ms.windows(2) {
                // A coordinator can take over at any time in between.
                for now in (pair[0]..pair[1]).step_by(7 * 60_000) {
                    assert_eq!(expression.next_after(now), Some(pair[1]), "{text} at {now}: {times:?}");
                }
            }
        }
    }

    #[test]
    fn invalid_expressions_are_rejected() {
        let error = |text: &str| text.parse::<CronExpression>().unwrap_err();
        assert_eq!(error("* * * *"), InvalidCron::Fields(4));
        for zone in ["", "Berlin", "../UTC", "Etc/Unknown"] {
            assert!("@daily".parse::<CronExpression>().unwrap().in_time_zone(Some(zone)).is_err(), "{zone}");
        }
        assert_eq!(error("0 0 30 2 *"), InvalidCron::Never);
        for text in ["60 * * * *", "* 24 * * *", "* * 0 * *", "* * * 13 *", "* * * * 8", "5-3 * * * *"] {
            assert!(matches!(error(text), InvalidCron::Field { .. }), "{text}");
        }
        for text in ["*/0 * * * *", "+1 * * * *", "1, * * * *", "a * * * *", "99999999999 * * * *"] {
            assert!(matches!(error(text), InvalidCron::Field { .. }), "{text}");
        }
    }
}
