//! Parses durations in arguments.

use std::time::Duration;

/// Parses a timeout from one second to one hour: `30s`, `2m`, or a number of seconds.
pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    match parse_seconds(text) {
        Some(ms @ 1_000..=3_600_000) => Ok(Duration::from_millis(ms)),
        _ => Err("expected a time from 1s to 1h, such as 30s or 2m".to_owned()),
    }
}

/// Parses a duration whose unit is not ambiguous.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    settings::parse_duration_ms(text).filter(|_| !settings::has_ambiguous_unit(text))
}

/// Parses an age: `15m`, or a number of seconds.
pub fn parse_age(text: &str) -> Result<Duration, String> {
    let age = parse_seconds(text).map(Duration::from_millis);
    age.ok_or_else(|| "expected a time such as 30s or 15m".to_owned())
}

/// Parses a duration with a unit, or a number of seconds. Returns milliseconds.
fn parse_seconds(text: &str) -> Option<u64> {
    let seconds = text.parse::<i64>().ok().and_then(|seconds| seconds.checked_mul(1000));
    seconds.or_else(|| parse_duration_ms(text)).and_then(|ms| u64::try_from(ms).ok())
}
