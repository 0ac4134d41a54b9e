//! Formats times, always in UTC, and parses times and timeouts from the command line.

use chrono::{DateTime, FixedOffset, Local, NaiveDate, NaiveTime, TimeDelta, TimeZone, Utc};
use cli_support::durations::parse_duration_ms;
pub(crate) use cli_support::durations::{parse_age, parse_timeout};
use runtime::clock;

/// The accepted time formats, for error messages.
pub(crate) const TIME_FORMS: &str = "15m (ago), yesterday, or 2026-12-01T10:00 (local time; add Z for UTC)";

/// Formats the time elapsed since a Unix timestamp in milliseconds.
pub(crate) fn age(time_ms: u64) -> String {
    format!("{} ago", explain::text::duration(clock::unix_ms().saturating_sub(time_ms)))
}

/// Formats Unix milliseconds as `2026-11-21 04:06:43.123`.
pub(crate) fn utc(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(DateTime::<Utc>::from_timestamp_millis);
    time.map_or_else(|| time_ms.to_string(), |time| time.format("%Y-%m-%d %H:%M:%S%.3f").to_string())
}

/// Formats Unix milliseconds like [`utc`]. Negative values, such as -1 for no timestamp, are
/// printed as numbers.
pub(crate) fn utc_or_number(time_ms: i64) -> String {
    u64::try_from(time_ms).map_or_else(|_| time_ms.to_string(), utc)
}

/// Formats Unix milliseconds as `2026-11-21 05:06:43 +01:00`, in the local time zone.
pub(crate) fn local(time_ms: i64) -> String {
    let time = Local.timestamp_millis_opt(time_ms).single();
    time.map_or_else(|| time_ms.to_string(), |time| time.format("%Y-%m-%d %H:%M:%S %:z").to_string())
}

/// Parses a time from the command line. Returns Unix milliseconds.
///
/// - `15m`, `-15m` or `15m ago`, with the units ms, s, m, h, d and w
/// - `now`, `today`, `yesterday`, `yesterday 14:30`, `14:30`
/// - `2026-12-01`, `2026-12-01T10:00`, `2026-12-01 10:00:30.5`
///
/// A date or time is in the local time zone unless it ends with `Z` or an offset such as `+01:00`.
pub(crate) fn parse_time_ms(text: &str) -> Option<i64> {
    parse_time_at(clock::timestamp_ms(), &Local, text)
}

/// Parses the value of an option, like [`parse_time_ms`]. The error lists the valid forms.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    parse_time_ms(text).ok_or_else(|| format!("expected a time: {TIME_FORMS}"))
}

/// Parses the time at which a job runs. Refuses ages and past times: the job would run at once.
pub(crate) fn parse_due_time(text: &str) -> Result<i64, String> {
    parse_due_time_at(clock::timestamp_ms(), &Local, text)
}

fn parse_due_time_at(now_ms: i64, zone: &impl TimeZone, text: &str) -> Result<i64, String> {
    let expected = "expected a time such as 2026-12-01T10:00 (local time; add Z for UTC); for a duration \
                    such as 2h, use --delay";
    let time_ms = parse_time_at(now_ms, zone, text).filter(|_| parse_ago_ms(text.trim()).is_none());
    let time_ms = time_ms.ok_or(expected)?;
    // `10:00` stands for the whole minute.
    if now_ms.saturating_sub(time_ms) >= 60_000 {
        return Err(format!("{} is in the past; use a later date and time, or `now`", local(time_ms)));
    }
    Ok(time_ms)
}

/// Parses `15m`, `-15m` or `15m ago`.
fn parse_ago_ms(text: &str) -> Option<i64> {
    parse_duration_ms(text.strip_suffix(" ago").or_else(|| text.strip_prefix('-')).unwrap_or(text))
}

/// Parses a time relative to `now_ms`, in the time zone `local`.
fn parse_time_at(now_ms: i64, local: &impl TimeZone, text: &str) -> Option<i64> {
    let text = text.trim();
    if text == "now" {
        return Some(now_ms);
    }
    if let Some(age_ms) = parse_ago_ms(text) {
        return Some(now_ms.saturating_sub(age_ms).max(0));
    }
    if let Some(text) = text.strip_suffix('Z') {
        return parse_in_zone(now_ms, &Utc, text);
    }
    // Dates also contain `-`, but only before the first colon.
    let sign = text.rfind(['+', '-']).filter(|sign| text.find(':').is_some_and(|colon| colon < *sign));
    match sign.and_then(|sign| text.split_at_checked(sign)) {
        Some((text, offset)) => parse_in_zone(now_ms, &parse_offset(offset)?, text),
        None => parse_in_zone(now_ms, local, text),
    }
}

/// Parses `+01:00` or `+0100`.
fn parse_offset(text: &str) -> Option<FixedOffset> {
    let length = if text.contains(':') { 6 } else { 5 };
    if text.len() == length { text.parse().ok() } else { None }
}

/// Parses a date, a time of day (meaning today), or both.
fn parse_in_zone(now_ms: i64, zone: &impl TimeZone, text: &str) -> Option<i64> {
    let (date, time) = match text.split_once(['T', ' ']) {
        Some((date, time)) => (date, Some(time)),
        None if text.contains(':') => ("today", Some(text)),
        None => (text, None),
    };
    let today = zone.timestamp_millis_opt(now_ms).single()?.date_naive();
    let date = match date {
        "today" => today,
        "yesterday" => today.pred_opt()?,
        date => NaiveDate::parse_from_str(date, "%Y-%m-%d").ok()?,
    };
    let time = match time {
        Some(time) => NaiveTime::parse_from_str(time, "%H:%M:%S%.f")
            .or_else(|_| NaiveTime::parse_from_str(time, "%H:%M"))
            .ok()?,
        None => NaiveTime::MIN,
    };
    let local = date.and_time(time);
    // Clocks skip an hour when daylight saving time begins.
    let after_gap = || zone.from_local_datetime(&local.checked_add_signed(TimeDelta::hours(1))?).earliest();
    let time_ms = zone.from_local_datetime(&local).earliest().or_else(after_gap)?.timestamp_millis();
    (time_ms >= 0).then_some(time_ms)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// 2026-12-01 23:30:00 UTC.
    const NOW: i64 = 1_796_167_800_000;

    const HOUR: i64 = 3_600_000;

    /// Parses a time in a zone in which it is already the next day.
    fn parse(text: &str) -> Option<i64> {
        parse_time_at(NOW, &FixedOffset::east_opt(3_600).unwrap(), text)
    }

    #[test]
    fn times_are_formatted_as_date_and_time() {
        assert_eq!(utc(0), "1970-01-01 00:00:00.000");
        assert_eq!(utc(951_827_696_789), "2000-02-29 12:34:56.789");
        assert_eq!(utc(1_795_233_600_000), "2026-11-21 04:00:00.000");
        assert_eq!(utc_or_number(-1), "-1");
        assert_eq!(utc(u64::MAX), u64::MAX.to_string());
    }

    #[test]
    fn local_times_have_a_zone_and_can_be_parsed() {
        let text = local(951_827_696_000);
        let (time, zone) = text.rsplit_once(' ').unwrap();
        assert_eq!(parse_time_ms(&format!("{time}{zone}")), Some(951_827_696_000), "{text}");
    }

    #[test]
    fn an_age_is_subtracted_from_the_current_time() {
        assert_eq!(parse("now"), Some(NOW));
        for text in ["90m", "90m ago", "-90m", " 5400s "] {
            assert_eq!(parse(text), Some(NOW - HOUR * 3 / 2), "{text}");
        }
        assert_eq!(parse("1000000d"), Some(0));
    }

    #[test]
    fn times_without_a_zone_are_local() {
        let midnight = NOW - HOUR / 2;
        assert_eq!(parse("today"), Some(midnight));
        assert_eq!(parse("2026-12-02"), Some(midnight));
        assert_eq!(parse("yesterday"), Some(midnight - 24 * HOUR));
        assert_eq!(parse("yesterday 10:00"), Some(midnight - 14 * HOUR));
        assert_eq!(parse("00:15"), Some(midnight + HOUR / 4));
        for text in ["2026-12-01T10:00", "2026-12-01 10:00", "2026-12-01T10:00:00.000"] {
            assert_eq!(parse(text), Some(midnight - 14 * HOUR), "{text}");
        }
    }

    #[test]
    fn a_zone_can_be_given() {
        let ten = parse("2026-12-01T10:00").unwrap();
        for text in ["2026-12-01T09:00Z", "2026-12-01T10:00+01:00", "2026-12-01T04:00:00-0500"] {
            assert_eq!(parse(text), Some(ten), "{text}");
        }
        assert_eq!(parse("todayZ"), Some(NOW - HOUR * 47 / 2));
        assert_eq!(parse("2000-02-29T12:34:56.789Z"), Some(951_827_696_789));
    }

    #[test]
    fn invalid_times_are_refused() {
        for text in [
            "",
            "-1",
            "x",
            "m",
            "--5m",
            "-5m ago",
            "42",
            "2000-13-01",
            "2001-02-29",
            "2000-01-01T25:00",
            "2000-01-01T",
            "1969-12-31T00:00Z",
            "2000-01-01T10:00+1",
            "2000-01-01T10:00+01:00x",
            "tomorrow",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert!(parse_time("soon").unwrap_err().contains(TIME_FORMS));
    }

    #[test]
    fn timeouts_are_in_seconds_or_have_a_unit() {
        assert_eq!(parse_timeout("30"), Ok(Duration::from_secs(30)));
        assert_eq!(parse_timeout("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(parse_age("0"), Ok(Duration::ZERO));
        assert_eq!(parse_age("1d"), Ok(Duration::from_secs(86_400)));
        assert!(parse_age("-1").is_err());
        for text in ["0", "500ms", "2h", "-1", "soon", "9223372036854775807"] {
            assert!(parse_timeout(text).is_err(), "{text}");
        }
    }

    #[test]
    fn due_times_are_not_in_the_past() {
        let due = |text| parse_due_time_at(NOW + 30_000, &Utc, text);
        assert_eq!(due("23:45"), Ok(NOW + HOUR / 4));
        assert_eq!(due("23:30"), Ok(NOW));
        assert_eq!(due("now"), Ok(NOW + 30_000));
        for text in ["2h", "5s", "-2h", "2h ago", "tomorrow"] {
            assert!(due(text).unwrap_err().contains("use --delay"), "{text}");
        }
        for text in ["09:00", "today", "2025-12-01T10:00"] {
            assert!(due(text).unwrap_err().contains("is in the past"), "{text}");
        }
    }
}
