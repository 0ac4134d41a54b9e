//! `share.auto.offset.reset`: where a new share group starts.

use std::time::Duration;

/// The prefix that introduces a duration.
const BY_DURATION: &str = "by_duration:";

/// Where a new share group starts in a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OffsetReset {
    /// After the last record.
    #[default]
    Latest,
    /// At the first record.
    Earliest,
    /// At the first record that is not older than this (KIP-1106).
    ByDuration(Duration),
}

impl OffsetReset {
    /// Parses `latest`, `earliest` or `by_duration:PT1H`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            text => parse_iso_duration(text.strip_prefix(BY_DURATION)?).map(Self::ByDuration),
        }
    }
}

/// Parses an ISO 8601 duration, such as `P7D` or `PT1H30M`. Like Java, it does not accept weeks,
/// months or years.
fn parse_iso_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_prefix('P')?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    // `P` and `T` must each be followed by at least one component.
    if text.is_empty() || text.ends_with('T') {
        return None;
    }
    let (days, rest) = take_number(days, 'D')?;
    let (hours, time) = take_number(time, 'H')?;
    let (minutes, time) = take_number(time, 'M')?;
    let (seconds, time) = match time.split_once('S') {
        Some((number, time)) => (parse_seconds(number)?, time),
        None => (Duration::ZERO, time),
    };
    if !rest.is_empty() || !time.is_empty() {
        return None;
    }
    let days = Duration::from_secs(days.checked_mul(86_400)?);
    let hours = Duration::from_secs(hours.checked_mul(3_600)?);
    let minutes = Duration::from_secs(minutes.checked_mul(60)?);
    days.checked_add(hours)?.checked_add(minutes)?.checked_add(seconds)
}

/// Returns the number before `unit` and the text after it. The number is 0 if the unit does not
/// occur.
fn take_number(text: &str, unit: char) -> Option<(u64, &str)> {
    match text.split_once(unit) {
        Some((number, rest)) => Some((number.parse().ok()?, rest)),
        None => Some((0, text)),
    }
}

/// Parses seconds with up to nine decimal places.
fn parse_seconds(text: &str) -> Option<Duration> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let places = u32::try_from(fraction.len()).ok().filter(|places| (1..=9).contains(places))?;
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let nanos = fraction.parse::<u32>().ok()?.checked_mul(10_u32.pow(9 - places))?;
    Some(Duration::new(seconds.parse().ok()?, nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_the_form_of_java() {
        let parse = |text: &str| match OffsetReset::parse(text)? {
            OffsetReset::ByDuration(duration) => Some(duration.as_millis()),
            OffsetReset::Latest | OffsetReset::Earliest => None,
        };
        for (text, ms) in [
            ("by_duration:PT1H", 3_600_000),
            ("by_duration:P7D", 604_800_000),
            ("by_duration:P1DT2H3M4.5S", 93_784_500),
            ("by_duration:pt0.250s", 250),
            ("by_duration:PT0S", 0),
        ] {
            assert_eq!(parse(text), Some(ms), "{text}");
        }
        for text in [
            "by_duration",
            "by_duration:",
            "by_duration:P",
            "by_duration:PT",
            "by_duration:P1DT",
            "by_duration:P1W",
            "by_duration:PT1M1H",
            "by_duration:PT-1S",
            "by_duration:PT1.S",
            "by_duration:PTS",
            "by_duration:PT1",
            "by_duration:1h",
            "by_duration:P99999999999999999999D",
            "by_duration:P999999999999999999D",
            "BY_DURATION:PT1H",
        ] {
            assert_eq!(OffsetReset::parse(text), None, "{text}");
        }
    }
}
