//! Cron expressions: `minute hour day month weekday`, in UTC.
//!
//! Each field is `*` or a list of numbers and ranges, with an optional step: `*/15`, `9-17`,
//! `1,15`. Weekdays 0 and 7 both mean Sunday. If both the day and the weekday are restricted, a
//! date matches if either matches, as in cron.

use std::{fmt, str::FromStr};

use thiserror::Error;

const MS_PER_MINUTE: i64 = 60_000;
const MINUTES_PER_DAY: i64 = 24 * 60;

/// The number of days to search. The next February 29 on a given weekday can be 40 years away.
const DAYS_MAX: i64 = 41 * 366;

/// A cron expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CronExpression {
    text: String,
    minutes: Numbers,
    hours: Numbers,
    days: Numbers,
    months: Numbers,
    weekdays: Numbers,
}

/// The numbers that a field allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Numbers {
    /// Bit n is set if the field allows n.
    bits: u64,
    /// Whether the field starts with `*`.
    is_any: bool,
}

/// The reason why a string is not a valid cron expression.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidCron {
    /// The number of fields is wrong.
    #[error("the expression has {0} fields; it must have 5: minute, hour, day, month and weekday")]
    Fields(usize),
    /// A field is invalid.
    #[error("{field}: `{part}` is invalid; use numbers from {min} to {max}, `*`, or a list such as `1,3-5`")]
    Field {
        /// The name of the field.
        field: &'static str,
        /// The invalid part.
        part: String,
        /// The lowest number.
        min: u32,
        /// The highest number.
        max: u32,
    },
    /// No date matches the day and the month.
    #[error("no date matches the day and the month")]
    Never,
}

impl FromStr for CronExpression {
    type Err = InvalidCron;

    fn from_str(text: &str) -> Result<Self, InvalidCron> {
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [minutes, hours, days, months, weekdays] = fields.as_slice() else {
            return Err(InvalidCron::Fields(fields.len()));
        };
        let mut weekdays = Numbers::parse("weekday", weekdays, 0, 7)?;
        // Both 0 and 7 mean Sunday.
        weekdays.bits |= u64::from(weekdays.allows(7));
        let expression = Self {
            text: fields.join(" "),
            minutes: Numbers::parse("minute", minutes, 0, 59)?,
            hours: Numbers::parse("hour", hours, 0, 23)?,
            days: Numbers::parse("day", days, 1, 31)?,
            months: Numbers::parse("month", months, 1, 12)?,
            weekdays,
        };
        expression.next_after(0).map(|_| expression).ok_or(InvalidCron::Never)
    }
}

impl fmt::Display for CronExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl CronExpression {
    /// Returns the first matching minute after `unix_ms`, in ms since 1970.
    pub(super) fn next_after(&self, unix_ms: i64) -> Option<i64> {
        let minute = unix_ms.div_euclid(MS_PER_MINUTE).saturating_add(1);
        let (first_day, first_minute) =
            (minute.div_euclid(MINUTES_PER_DAY), minute.rem_euclid(MINUTES_PER_DAY));
        for day in first_day..first_day.saturating_add(DAYS_MAX) {
            if !self.allows_day(day) {
                continue;
            }
            let from = if day == first_day { first_minute } else { 0 };
            let found = (from..MINUTES_PER_DAY).find(|minute| self.allows_minute(*minute));
            if let Some(minute) = found {
                return day.checked_mul(MINUTES_PER_DAY)?.checked_add(minute)?.checked_mul(MS_PER_MINUTE);
            }
        }
        None
    }

    fn allows_minute(&self, minute_of_day: i64) -> bool {
        self.hours.allows(minute_of_day / 60) && self.minutes.allows(minute_of_day % 60)
    }

    /// Whether the expression allows a day, given as the number of days since 1970.
    fn allows_day(&self, day: i64) -> bool {
        let (month, day_of_month) = month_and_day(day);
        // January 1, 1970 was a Thursday.
        let weekday = day.saturating_add(4).rem_euclid(7);
        let (by_day, by_weekday) = (self.days.allows(day_of_month), self.weekdays.allows(weekday));
        let is_either = !self.days.is_any && !self.weekdays.is_any;
        self.months.allows(month) && if is_either { by_day || by_weekday } else { by_day && by_weekday }
    }
}

impl Numbers {
    fn parse(field: &'static str, text: &str, min: u32, max: u32) -> Result<Self, InvalidCron> {
        let mut bits = 0;
        for part in text.split(',') {
            let invalid = || InvalidCron::Field { field, part: part.to_owned(), min, max };
            bits |= parse_part(part, min, max).ok_or_else(invalid)?;
        }
        Ok(Self { bits, is_any: text.starts_with('*') })
    }

    fn allows(self, number: i64) -> bool {
        u32::try_from(number)
            .ok()
            .and_then(|number| self.bits.checked_shr(number))
            .is_some_and(|it| it & 1 == 1)
    }
}

/// Parses `*`, `3`, `3-5`, `*/2` or `3-9/2`. Returns the numbers as bits.
fn parse_part(part: &str, min: u32, max: u32) -> Option<u64> {
    // `u32::from_str` would accept a leading plus sign.
    let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
    let (range, step) = match part.split_once('/') {
        Some((range, step)) => (range, Some(number(step).filter(|step| *step > 0)?)),
        None => (part, None),
    };
    let (first, last) = match range.split_once('-') {
        _ if range == "*" => (min, max),
        Some((first, last)) => (number(first)?, number(last)?),
        None => {
            let first = number(range)?;
            (first, if step.is_some() { max } else { first })
        }
    };
    if first < min || last > max || first > last {
        return None;
    }
    let step = usize::try_from(step.unwrap_or(1)).ok()?;
    Some((first..=last).step_by(step).fold(0, |bits, number| bits | (1 << number)))
}

/// Returns the month and the day of the month in the Gregorian calendar, both starting at 1. `day`
/// is the number of days since 1970.
fn month_and_day(day: i64) -> (i64, i64) {
    const DAYS_PER_ERA: i64 = 146_097;
    // Eras have 400 years and start on March 1, so that the leap day is the last day of a year.
    let day_of_era = day.saturating_add(719_468).rem_euclid(DAYS_PER_ERA);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day_of_month = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    (if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 }, day_of_month)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = MS_PER_MINUTE;
    const DAY: i64 = MINUTES_PER_DAY * MINUTE;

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
        assert_eq!(month_and_day(11_016), (2, 29));
        assert_eq!(month_and_day(11_017), (3, 1));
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
    fn invalid_expressions_are_rejected() {
        let error = |text: &str| text.parse::<CronExpression>().unwrap_err();
        assert_eq!(error("* * * *"), InvalidCron::Fields(4));
        assert_eq!(error("0 0 30 2 *"), InvalidCron::Never);
        for text in ["60 * * * *", "* 24 * * *", "* * 0 * *", "* * * 13 *", "* * * * 8", "5-3 * * * *"] {
            assert!(matches!(error(text), InvalidCron::Field { .. }), "{text}");
        }
        for text in ["*/0 * * * *", "+1 * * * *", "1, * * * *", "a * * * *", "99999999999 * * * *"] {
            assert!(matches!(error(text), InvalidCron::Field { .. }), "{text}");
        }
    }
}
