//! Typed keys of settings. Code reads a setting through its [`SettingKey`] and receives a value of
//! the key's type.
//!
//! One declaration contains the name, type, bounds, default and description of a setting. It does
//! not compile if the type cannot hold every value within the bounds, so no value is misread.

use std::{marker::PhantomData, time::Duration};

use crate::{OffsetReset, Setting, ValueKind};

/// The longest duration that a setting can represent: 100 years. Longer ones could overflow when
/// they are added to a point in time.
const DURATION_MS_MAX: i64 = 100 * 365 * 24 * 3_600_000;

/// The typed key of a setting whose values are read as `T`.
#[derive(Debug)]
pub struct SettingKey<T> {
    /// The name, allowed values, default and description.
    pub setting: Setting,
    value: PhantomData<fn() -> T>,
}

impl<T> Clone for SettingKey<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for SettingKey<T> {}

impl<T: SettingValue> SettingKey<T> {
    pub(crate) const fn new(setting: Setting) -> Self {
        Self { setting, value: PhantomData }
    }

    pub fn name(self) -> &'static str {
        self.setting.name
    }

    /// Parses `text`. Returns the default if `text` is `None` or cannot be parsed.
    ///
    /// Values are checked when they are set. A number that was stored under wider bounds is clamped
    /// to the current ones.
    pub fn read(self, text: Option<&str>) -> T {
        let kind = &self.setting.kind;
        let value = text.and_then(|text| T::read(text.trim(), kind));
        value.or_else(|| T::read(self.setting.default, kind)).unwrap_or_default()
    }
}

/// A type that the value of a setting can have.
pub trait SettingValue: Default {
    /// The range of whole numbers that the type holds, or `None` if it is not a number.
    const RANGE: Option<(i64, i64)>;

    /// Parses a value of this kind.
    fn read(text: &str, kind: &ValueKind) -> Option<Self>;
}

/// Whether a type with this range can hold all values of `kind`. Declarations check it at compile
/// time.
pub(crate) const fn holds_all(range: Option<(i64, i64)>, kind: &ValueKind) -> bool {
    match (range, kind) {
        (Some((min_held, max_held)), ValueKind::Int { min, max }) => {
            min_held <= *min as i64 && *max as i64 <= max_held
        }
        (Some((min_held, max_held)), ValueKind::Long { min, max }) => min_held <= *min && *max <= max_held,
        (Some((min_held, max_held)), ValueKind::AlwaysMet { max, .. }) => min_held <= 0 && *max <= max_held,
        (None, ValueKind::Int { .. } | ValueKind::Long { .. } | ValueKind::AlwaysMet { .. })
        | (Some(_), _) => false,
        (None, _) => true,
    }
}

/// Parses an integer and clamps it to the bounds of `kind`.
fn parse_number(text: &str, kind: &ValueKind) -> Option<i64> {
    let number: i64 = text.parse().ok()?;
    Some(match *kind {
        ValueKind::Int { min, max } => number.clamp(min.into(), max.into()),
        ValueKind::Long { min, max } => number.clamp(min, max),
        ValueKind::AlwaysMet { max, .. } => number.clamp(0, max),
        _ => number,
    })
}

macro_rules! number_types {
    ($($type:ty: $range:expr;)*) => {
        $(impl SettingValue for $type {
            const RANGE: Option<(i64, i64)> = Some($range);

            fn read(text: &str, kind: &ValueKind) -> Option<Self> {
                parse_number(text, kind)?.try_into().ok()
            }
        })*
    };
}

number_types! {
    i32: (i32::MIN as i64, i32::MAX as i64);
    u32: (0, u32::MAX as i64);
    i64: (i64::MIN, i64::MAX);
    u64: (0, i64::MAX);
    usize: (0, i64::MAX);
}

impl SettingValue for bool {
    const RANGE: Option<(i64, i64)> = None;

    fn read(text: &str, _kind: &ValueKind) -> Option<Self> {
        [true, false]
            .into_iter()
            .find(|value| text.eq_ignore_ascii_case(if *value { "true" } else { "false" }))
    }
}

/// One of the words of a [`ValueKind::OneOf`].
impl SettingValue for &'static str {
    const RANGE: Option<(i64, i64)> = None;

    fn read(text: &str, kind: &ValueKind) -> Option<Self> {
        let ValueKind::OneOf(words) = kind else { return None };
        words.iter().copied().find(|word| *word == text)
    }
}

impl SettingValue for f64 {
    const RANGE: Option<(i64, i64)> = None;

    fn read(text: &str, kind: &ValueKind) -> Option<Self> {
        let ValueKind::Double { min, max } = *kind else { return None };
        text.parse().ok().filter(|number: &Self| !number.is_nan()).map(|number| number.clamp(min, max))
    }
}

/// A list as text, which the caller splits.
impl SettingValue for String {
    const RANGE: Option<(i64, i64)> = None;

    fn read(text: &str, _kind: &ValueKind) -> Option<Self> {
        Some(text.to_owned())
    }
}

/// A duration in milliseconds, at most 100 years.
impl SettingValue for Duration {
    const RANGE: Option<(i64, i64)> = Some((0, i64::MAX));

    fn read(text: &str, kind: &ValueKind) -> Option<Self> {
        u64::try_from(parse_number(text, kind)?.min(DURATION_MS_MAX)).ok().map(Self::from_millis)
    }
}

/// A duration of at least 1 ms that users can turn off with -1. That is read as 100 years.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeLimit(pub Duration);

impl SettingValue for TimeLimit {
    const RANGE: Option<(i64, i64)> = Some((-1, i64::MAX));

    fn read(text: &str, kind: &ValueKind) -> Option<Self> {
        let number = parse_number(text, kind)?;
        let limit_ms = if number < 0 { DURATION_MS_MAX } else { number.clamp(1, DURATION_MS_MAX) };
        Some(Self(Duration::from_millis(limit_ms.unsigned_abs())))
    }
}

/// A rate in bytes per second. `None` is unlimited; users express this as `i64::MAX`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RateLimit(pub Option<u64>);

impl SettingValue for RateLimit {
    const RANGE: Option<(i64, i64)> = Some((0, i64::MAX));

    fn read(text: &str, kind: &ValueKind) -> Option<Self> {
        let rate = parse_number(text, kind)?;
        Some(Self((rate != i64::MAX).then(|| u64::try_from(rate)).transpose().ok()?))
    }
}

impl SettingValue for OffsetReset {
    const RANGE: Option<(i64, i64)> = None;

    fn read(text: &str, _kind: &ValueKind) -> Option<Self> {
        Self::parse(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn key<T: SettingValue>(kind: ValueKind, default: &'static str) -> SettingKey<T> {
        SettingKey::new(Setting { name: "x", kind, default, doc: "" })
    }

    #[test]
    fn numbers_outside_the_bounds_are_replaced_by_the_nearest_bound() {
        let percent = key::<usize>(ValueKind::Int { min: 1, max: 100 }, "50");
        for (text, value) in [(Some(" 7 "), 7), (Some("0"), 1), (Some("-5"), 1), (Some("40000"), 100)] {
            assert_eq!(percent.read(text), value, "{text:?}");
        }
        for text in [None, Some(""), Some("many"), Some("99999999999999999999")] {
            assert_eq!(percent.read(text), 50, "{text:?}");
        }
    }

    #[test]
    fn the_longest_duration_can_be_added_to_any_clock() {
        let longest = key::<Duration>(ValueKind::Long { min: 1, max: i64::MAX }, "1000")
            .read(Some("9223372036854775807"));
        assert!(longest > Duration::from_secs(99 * 365 * 24 * 3_600));
        assert!(std::time::Instant::now().checked_add(longest).is_some());
    }

    #[test]
    fn types_that_cannot_hold_all_values_are_detected() {
        let port = ValueKind::Int { min: 1, max: 65_535 };
        assert!(holds_all(<u32 as SettingValue>::RANGE, &port));
        assert!(!holds_all(Some((0, 32_767)), &port));
        assert!(!holds_all(<u32 as SettingValue>::RANGE, &ValueKind::Long { min: -1, max: 5 }));
        assert!(!holds_all(<bool as SettingValue>::RANGE, &port));
        assert!(!holds_all(<i32 as SettingValue>::RANGE, &ValueKind::Boolean));
    }

    #[test]
    fn the_largest_rate_is_unlimited() {
        let rate = key::<RateLimit>(ValueKind::Long { min: 0, max: i64::MAX }, "9223372036854775807");
        assert_eq!((rate.read(None), rate.read(Some("0"))), (RateLimit(None), RateLimit(Some(0))));
    }
}
