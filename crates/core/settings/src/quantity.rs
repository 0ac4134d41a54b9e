//! [`Quantity`]: a size, rate or duration in an option, with or without a unit.

use std::ops::RangeInclusive;

use crate::unit::{
    has_ambiguous_unit, parse_byte_rate, parse_duration_ms, parse_size_bytes, parse_with_unit,
};

/// The factors of counts, as in `10k`.
const COUNTS: [(&str, i64); 3] = [("", 1), ("k", 1_000), ("m", 1_000_000)];

/// The kind of a number, and its unit if the user omits one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quantity {
    Milliseconds,
    Seconds,
    Days,
    Bytes,
    BytesPerSecond,
    /// Like `BytesPerSecond`, but a number without a unit counts MiB.
    MebibytesPerSecond,
    /// Records, jobs or other events: `100`, `10k/s`, `600/m`.
    PerSecond,
}

impl Quantity {
    /// Parses `text`. Returns `None` unless it is a whole, non-negative number of this quantity.
    pub fn parse(self, text: &str) -> Option<u64> {
        let text = text.trim();
        if let Ok(number) = text.parse::<u64>() {
            return if self == Self::MebibytesPerSecond { number.checked_mul(1 << 20) } else { Some(number) };
        }
        let duration = |unit_ms: i64| {
            let ms = parse_duration_ms(text).filter(|_| !has_ambiguous_unit(text))?;
            divide_evenly(ms, unit_ms)
        };
        let number = match self {
            Self::Milliseconds => duration(1),
            Self::Seconds => duration(1_000),
            Self::Days => duration(86_400_000),
            Self::Bytes => parse_size_bytes(text),
            Self::BytesPerSecond | Self::MebibytesPerSecond => parse_byte_rate(text),
            Self::PerSecond => parse_count_rate(text),
        };
        u64::try_from(number?).ok()
    }

    /// Returns a parser for the values in `bounds`, for use as the `value_parser` of an option.
    pub fn parser<T: TryFrom<u64> + 'static>(
        self,
        bounds: RangeInclusive<u64>,
    ) -> impl Fn(&str) -> Result<T, String> + Clone + Send + Sync + 'static {
        move |text| {
            let number = self.parse(text).ok_or_else(|| format!("expected {}", self.description()))?;
            let unit = self.unit_name();
            if number < *bounds.start() {
                return Err(format!("this is {number} {unit}; the minimum is {}", bounds.start()));
            }
            let value = T::try_from(number).ok().filter(|_| number <= *bounds.end());
            value.ok_or_else(|| format!("this is {number} {unit}; the maximum is {}", bounds.end()))
        }
    }

    /// Completes the sentence "expected ...".
    pub fn description(self) -> &'static str {
        match self {
            Self::Milliseconds => "a time such as 500ms, 30s or 5m",
            Self::Seconds => "a time in whole seconds, such as 30s or 5m",
            Self::Days => "a time in whole days, such as 30d or 4w",
            Self::Bytes => "a size such as 512KiB, 100MB or 1GiB",
            Self::BytesPerSecond | Self::MebibytesPerSecond => "a rate such as 500KB/s or 50MiB/s",
            Self::PerSecond => "a whole number per second, such as 100, 10k/s or 600/m",
        }
    }

    fn unit_name(self) -> &'static str {
        match self {
            Self::Milliseconds => "ms",
            Self::Seconds => "s",
            Self::Days => "days",
            Self::Bytes => "bytes",
            Self::BytesPerSecond | Self::MebibytesPerSecond => "bytes/s",
            Self::PerSecond => "per second",
        }
    }
}

/// Parses `10k`, `100/s` or `600/m`. Returns the number per second.
fn parse_count_rate(text: &str) -> Option<i64> {
    let (count, period) = text.split_once('/').unwrap_or((text, "s"));
    // `5m` is more likely a time than five million.
    if count.ends_with('m') || has_ambiguous_unit(period) {
        return None;
    }
    let period_ms = parse_duration_ms(&format!("1 {period}"))?;
    divide_evenly(parse_with_unit(count, &COUNTS)?.checked_mul(1_000)?, period_ms)
}

fn divide_evenly(number: i64, divisor: i64) -> Option<i64> {
    number.checked_div(divisor).filter(|_| number % divisor == 0)
}

#[cfg(test)]
mod tests {
    use super::Quantity::{self, *};

    #[test]
    fn units_are_optional() {
        for (quantity, text, expected) in [
            (Milliseconds, "250", 250),
            (Milliseconds, "1.5s", 1_500),
            (Seconds, "90", 90),
            (Seconds, "2m", 120),
            (Days, "4w", 28),
            (Bytes, "1KiB", 1_024),
            (BytesPerSecond, "1MB", 1_000_000),
            (BytesPerSecond, "1MB/s", 1_000_000),
            (BytesPerSecond, "500/s", 500),
            (MebibytesPerSecond, "50", 50 << 20),
            (MebibytesPerSecond, "500KB/s", 500_000),
            (PerSecond, "100/s", 100),
            (PerSecond, "2.5k", 2_500),
            (PerSecond, "1M/s", 1_000_000),
            (PerSecond, "600/min", 10),
        ] {
            assert_eq!(quantity.parse(text), Some(expected), "{quantity:?} {text}");
        }
    }

    #[test]
    fn other_units_and_fractions_are_refused() {
        for (quantity, text) in [
            (Milliseconds, "1MB"),
            (Milliseconds, "1M"),
            (Milliseconds, "-1"),
            (Seconds, "500ms"),
            (Days, "36h"),
            (Bytes, "1MB/s"),
            (BytesPerSecond, "1MB/h"),
            (MebibytesPerSecond, "18446744073709551615"),
            (PerSecond, "1MB"),
            (PerSecond, "5m"),
            (PerSecond, "1/m"),
            (PerSecond, "1/0s"),
            (PerSecond, "/"),
        ] {
            assert_eq!(quantity.parse(text), None, "{quantity:?} {text}");
        }
    }

    #[test]
    fn errors_name_the_bound() {
        let parse = Quantity::Seconds.parser::<u16>(1..=60);
        assert_eq!(parse("1m"), Ok(60));
        assert_eq!(parse("2m").unwrap_err(), "this is 120 s; the maximum is 60");
        assert_eq!(parse("0").unwrap_err(), "this is 0 s; the minimum is 1");
        assert_eq!(parse("soon").unwrap_err(), "expected a time in whole seconds, such as 30s or 5m");
    }
}
