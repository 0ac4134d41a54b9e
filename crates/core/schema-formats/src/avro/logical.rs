//! Logical types, and their text in plain JSON.

use std::fmt;

use jiff::{
    SignedDuration, Timestamp,
    civil::{self, DateTime},
};
use num_bigint::BigInt;

use super::{
    types::Kind,
    value::{Members, Value, member},
};

/// The most digits of a decimal that is converted to text. The time grows with their square.
pub(super) const DIGITS_MAX: u32 = 1000;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

/// A logical type that is valid for its underlying type. Avro ignores all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logical {
    Decimal(Decimal),
    Temporal(&'static Temporal),
    Uuid,
    /// A type whose values are shown as bytes.
    Opaque(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Decimal {
    pub(super) precision: u32,
    pub(super) scale: u32,
}

/// A date or a time, stored as a number of units.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Temporal {
    name: &'static str,
    underlying: &'static str,
    pub(super) clock: Clock,
    unit_nanos: i128,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    Date,
    TimeOfDay,
    Utc,
    Local,
}

const TEMPORALS: &[Temporal] = &[
    Temporal::new("date", "int", Clock::Date, DAY),
    Temporal::new("time-millis", "int", Clock::TimeOfDay, 1_000_000),
    Temporal::new("time-micros", "long", Clock::TimeOfDay, 1_000),
    Temporal::new("timestamp-millis", "long", Clock::Utc, 1_000_000),
    Temporal::new("timestamp-micros", "long", Clock::Utc, 1_000),
    Temporal::new("timestamp-nanos", "long", Clock::Utc, 1),
    Temporal::new("local-timestamp-millis", "long", Clock::Local, 1_000_000),
    Temporal::new("local-timestamp-micros", "long", Clock::Local, 1_000),
    Temporal::new("local-timestamp-nanos", "long", Clock::Local, 1),
];

impl Logical {
    pub(super) fn of(kind: &Kind, properties: &Members) -> Option<Self> {
        match (member(properties, "logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes) => Decimal::of(properties, f64::INFINITY),
            ("decimal", &Kind::Fixed(size)) => {
                Decimal::of(properties, std::f64::consts::LOG10_2 * (8.0 * size as f64 - 1.0))
            }
            ("uuid", Kind::String | Kind::Fixed(16)) => Some(Self::Uuid),
            ("big-decimal", Kind::Bytes) => Some(Self::Opaque("big-decimal")),
            ("duration", Kind::Fixed(12)) => Some(Self::Opaque("duration")),
            (name, _) => TEMPORALS
                .iter()
                .find(|it| it.name == name && it.underlying == kind.name())
                .map(Self::Temporal),
        }
    }
}

impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal(Decimal { precision, scale }) => write!(f, "decimal({precision},{scale})"),
            Self::Temporal(temporal) => f.write_str(temporal.name),
            Self::Uuid => f.write_str("uuid"),
            Self::Opaque(name) => f.write_str(name),
        }
    }
}

impl Decimal {
    fn of(properties: &Members, digits_max: f64) -> Option<Logical> {
        let number = |value: &Value| match value {
            Value::Integer(number) => u32::try_from(i32::try_from(*number).ok()?).ok(),
            _ => None,
        };
        let precision = number(member(properties, "precision")?)?;
        let scale = member(properties, "scale").map_or(Some(0), number)?;
        let is_valid = precision > 0 && f64::from(precision) <= digits_max && scale <= precision;
        is_valid.then_some(Logical::Decimal(Self { precision, scale }))
    }

    /// Whether the values are numbers in JSON strings, and not bytes.
    pub(super) fn has_text(self) -> bool {
        self.precision <= DIGITS_MAX
    }

    /// Prints a number in two's complement. Returns `None` if it exceeds the precision.
    pub(super) fn format(self, bytes: &[u8]) -> Option<String> {
        let number = BigInt::from_signed_bytes_be(bytes);
        if number.bits() > 4 * u64::from(self.precision) {
            return None;
        }
        let digits = number.magnitude().to_string();
        let sign = if number < BigInt::ZERO { "-" } else { "" };
        (digits.len() <= self.precision as usize).then(|| format!("{sign}{}", self.with_point(&digits)))
    }

    /// Places the decimal point. The scale must not exceed [`DIGITS_MAX`].
    pub(super) fn with_point(self, digits: &str) -> String {
        let scale = self.scale as usize;
        let mut text = "0".repeat((scale + 1).saturating_sub(digits.len())) + digits;
        if scale > 0 {
            text.insert(text.len() - scale, '.');
        }
        text
    }

    /// Returns the number in two's complement, or `None` if it is invalid or would need rounding.
    pub(super) fn parse(self, text: &str) -> Option<Vec<u8>> {
        let (is_negative, unsigned) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let exponent = i64::from(exponent.parse::<i32>().ok()?);
        let trimmed = digits.trim_end_matches('0');
        let significant = trimmed.trim_start_matches('0');
        if significant.is_empty() {
            return Some(vec![0]);
        }
        let zeros = exponent + i64::from(self.scale) + whole.len() as i64 - trimmed.len() as i64;
        let zeros = u32::try_from(zeros).ok()?;
        if significant.len() as u64 + u64::from(zeros) > u64::from(self.precision) {
            return None;
        }
        let number = significant.parse::<BigInt>().ok()? * BigInt::from(10).pow(zeros);
        Some(if is_negative { -number } else { number }.to_signed_bytes_be())
    }
}

impl Temporal {
    const fn new(name: &'static str, underlying: &'static str, clock: Clock, unit_nanos: i128) -> Self {
        Self { name, underlying, clock, unit_nanos }
    }

    /// Prints the value as in RFC 3339. Returns `None` if that format cannot express it.
    pub(super) fn format(&self, units: i64) -> Option<String> {
        let nanos = i128::from(units).checked_mul(self.unit_nanos)?;
        let seconds = i64::try_from(nanos / SECOND).ok()?;
        let since_epoch = SignedDuration::new(seconds, i32::try_from(nanos % SECOND).ok()?);
        let time = EPOCH.checked_add(since_epoch).ok().filter(|time| time.year() >= 0)?;
        match self.clock {
            Clock::Date => Some(time.date().to_string()),
            Clock::TimeOfDay => (0..DAY).contains(&nanos).then(|| time.time().to_string()),
            Clock::Utc => Some(format!("{time}Z")),
            Clock::Local => Some(time.to_string()),
        }
    }

    /// Returns the units, or `None` if the text is invalid or would need rounding.
    pub(super) fn parse(&self, text: &str) -> Option<i64> {
        let since_epoch = |time: DateTime| time.duration_since(EPOCH).as_nanos();
        let nanos = match (self.clock, text.strip_suffix('Z')) {
            (Clock::TimeOfDay, _) => since_epoch(EPOCH.date().to_datetime(text.parse().ok()?)),
            (Clock::Date | Clock::Local, _) => since_epoch(text.parse().ok()?),
            // `Timestamp` ends before 9999-12-31, which is a common value for "never".
            (Clock::Utc, Some(civil)) if civil.get(10..).is_some_and(|time| !time.contains(['+', '-'])) => {
                since_epoch(civil.parse().ok()?)
            }
            (Clock::Utc, _) => text.parse::<Timestamp>().ok()?.as_nanosecond(),
        };
        (nanos % self.unit_nanos == 0).then(|| i64::try_from(nanos / self.unit_nanos).ok())?
    }

    /// Returns the units of an ordinary value, for messages.
    pub(super) fn example(&self) -> i64 {
        let seconds = if self.clock == Clock::TimeOfDay { 45_000 } else { 1_706_704_200 };
        i64::try_from(seconds * SECOND / self.unit_nanos).unwrap_or_default()
    }
}
