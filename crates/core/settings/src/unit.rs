//! Units of settings. A user writes `7d` or `1GiB`; the cluster stores the number.

use crate::{Setting, ValueKind};

/// Duration unit names in lowercase, with their length in milliseconds.
const DURATIONS: [(&str, i64); 18] = [
    ("ms", 1),
    ("s", 1_000),
    ("m", 60_000),
    ("min", 60_000),
    ("h", 3_600_000),
    ("d", 86_400_000),
    ("w", 604_800_000),
    ("sec", 1_000),
    ("second", 1_000),
    ("seconds", 1_000),
    ("minute", 60_000),
    ("minutes", 60_000),
    ("hour", 3_600_000),
    ("hours", 3_600_000),
    ("day", 86_400_000),
    ("days", 86_400_000),
    ("week", 604_800_000),
    ("weeks", 604_800_000),
];

/// Size unit names in lowercase, with their size in bytes.
const SIZES: [(&str, i64); 13] = [
    ("b", 1),
    ("k", 1 << 10),
    ("kib", 1 << 10),
    ("m", 1 << 20),
    ("mib", 1 << 20),
    ("g", 1 << 30),
    ("gib", 1 << 30),
    ("t", 1 << 40),
    ("tib", 1 << 40),
    ("kb", 1_000),
    ("mb", 1_000_000),
    ("gb", 1_000_000_000),
    ("tb", 1_000_000_000_000),
];

/// Words for the value -1, which disables a limit.
const UNLIMITED: [&str; 2] = ["forever", "unlimited"];

/// The unit of the numbers that a setting stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Milliseconds,
    Minutes,
    /// Bytes, or bytes per second.
    Bytes,
}

/// Parses a duration such as `90s`, `15m`, `12h`, `7d` or `2w`. Returns milliseconds.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    parse_with_unit(text, &DURATIONS)
}

/// Parses a size such as `512KiB`, `1GiB` or `10GB`. Returns bytes.
///
/// `1G` is the same as `1GiB`. `1GB` is 10^9 bytes.
pub fn parse_size_bytes(text: &str) -> Option<i64> {
    parse_with_unit(text, &SIZES)
}

/// Parses a rate such as `1MB/s`, `1MB` or `500/s`. Returns bytes per second.
pub(crate) fn parse_byte_rate(text: &str) -> Option<i64> {
    match text.trim().strip_suffix("/s") {
        Some(size) => parse_size_bytes(size).or_else(|| parse_with_unit(size, &[("", 1)])),
        None => parse_size_bytes(text),
    }
}

/// Whether the unit is `M`, which can stand for minutes, months or megabytes.
pub fn has_ambiguous_unit(text: &str) -> bool {
    text.trim_end().ends_with('M')
}

/// Parses a number and one of `units`. A decimal fraction must result in a whole number.
pub(crate) fn parse_with_unit(text: &str, units: &[(&str, i64)]) -> Option<i64> {
    let text = text.trim();
    let end = text.find(|char: char| !char.is_ascii_digit() && char != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at_checked(end)?;
    let (_, factor) = units.iter().find(|(name, _)| unit.trim_start().eq_ignore_ascii_case(name))?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let scale = 10_i128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<i128>().ok()?.checked_mul(i128::from(*factor))?;
    i64::try_from(scaled / scale).ok().filter(|_| scaled % scale == 0)
}

impl Unit {
    /// Parses a value with a unit. Returns `None` if it is not a whole number of this unit.
    fn parse(self, text: &str) -> Option<i64> {
        match self {
            Self::Milliseconds => parse_duration_ms(text),
            Self::Minutes => parse_duration_ms(text).filter(|ms| ms % 60_000 == 0).map(|ms| ms / 60_000),
            Self::Bytes => parse_size_bytes(text),
        }
    }

    /// Formats a stored number for display: `7d`, `1GiB`, `unlimited`. Returns `None` if no larger
    /// unit divides the number evenly.
    pub fn format(self, number: i64) -> Option<String> {
        if matches!(number, -1 | i64::MAX) {
            return Some("unlimited".to_owned());
        }
        let units: &[(&str, i64)] = match self {
            Self::Milliseconds => &[("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)],
            Self::Minutes => &[("d", 1_440), ("h", 60), ("m", 1)],
            Self::Bytes => &[("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)],
        };
        let (name, factor) = units.iter().find(|(_, factor)| number > 0 && number % factor == 0)?;
        Some(format!("{}{name}", number / factor))
    }

    /// Examples of values, for error messages.
    pub fn examples(self) -> &'static str {
        match self {
            Self::Milliseconds | Self::Minutes => "90m, 12h or 7d",
            Self::Bytes => "512KiB, 100MiB or 1GiB",
        }
    }
}

impl Setting {
    /// The setting's unit, inferred from its Kafka name. `None` if it is not a time or a size.
    pub fn unit(&self) -> Option<Unit> {
        if !matches!(self.kind, ValueKind::Int { .. } | ValueKind::Long { .. } | ValueKind::AlwaysMet { .. })
        {
            return None;
        }
        match self.name {
            name if name.ends_with(".ms") => Some(Unit::Milliseconds),
            name if name.ends_with(".minutes") => Some(Unit::Minutes),
            name if name.contains("bytes") || name.ends_with(".rate") => Some(Unit::Bytes),
            "log.cleaner.dedupe.buffer.size" => Some(Unit::Bytes),
            _ => None,
        }
    }

    /// Converts a value with a unit to the number that the cluster stores: `7d` to `604800000`.
    /// Returns `None` for all other values.
    pub fn parse_with_unit(&self, value: &str) -> Option<i64> {
        let unit = self.unit()?;
        let is_unlimited = UNLIMITED.iter().any(|word| value.trim().eq_ignore_ascii_case(word));
        if is_unlimited && self.kind.accepts("-1") {
            return Some(-1);
        }
        let is_rate = self.name.ends_with(".rate") || self.name.ends_with(".per.second");
        if is_rate { parse_byte_rate(value) } else { unit.parse(value) }
    }

    /// Returns the text to store for a value with a unit. Returns `None` for all other values, and
    /// for a time in `M`: if it meant months, a retention in minutes would delete records.
    pub fn without_unit(&self, value: &str) -> Option<String> {
        let is_clear = self.unit() == Some(Unit::Bytes) || !has_ambiguous_unit(value);
        self.parse_with_unit(value).filter(|_| is_clear).map(|number| number.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{broker_config, group_config, topic_config};

    fn topic_value(name: &str, value: &str) -> Option<i64> {
        topic_config::setting(name).unwrap().parse_with_unit(value)
    }

    #[test]
    fn values_with_a_unit_become_the_stored_number() {
        assert_eq!(topic_value("retention.ms", "7d"), Some(604_800_000));
        assert_eq!(topic_value("retention.ms", " 90 S "), Some(90_000));
        assert_eq!(topic_value("retention.ms", "forever"), Some(-1));
        assert_eq!(topic_value("retention.bytes", "1GiB"), Some(1 << 30));
        assert_eq!(topic_value("retention.bytes", "1g"), Some(1 << 30));
        assert_eq!(topic_value("retention.bytes", "10GB"), Some(10_000_000_000));
        assert_eq!(topic_value("retention.bytes", "1.5GB"), Some(1_500_000_000));
        assert_eq!(topic_value("retention.ms", "2 days"), Some(172_800_000));
        let rate = broker_config::setting("leader.replication.throttled.rate").unwrap().setting;
        assert_eq!(rate.parse_with_unit("1MB/s"), Some(1_000_000));
        let minutes = broker_config::setting("offsets.retention.minutes").unwrap().setting;
        assert_eq!((minutes.parse_with_unit("7d"), minutes.parse_with_unit("30s")), (Some(10_080), None));
    }

    #[test]
    fn other_values_are_not_converted() {
        for value in [
            "",
            "7",
            "-1",
            "d",
            "7x",
            "1.5ms",
            ".d",
            "1.2.3d",
            "-7d",
            "7dd",
            "99999999999999999999d",
            "9999999999999w",
        ] {
            assert_eq!(topic_value("retention.ms", value), None, "{value}");
        }
        assert_eq!(topic_value("retention.ms", "1GiB"), None, "the wrong unit");
        assert_eq!(topic_value("retention.bytes", "1GiB/s"), None, "not a rate");
        assert_eq!(topic_config::setting("retention.ms").unwrap().without_unit("1M"), None, "ambiguous");
        assert_eq!(topic_value("segment.ms", "forever"), None, "-1 is not allowed");
        assert_eq!(topic_value("min.insync.replicas", "2m"), None, "not a time or a size");
        assert_eq!(topic_value("compression.gzip.level", "9"), None);
    }

    #[test]
    fn each_number_without_a_unit_is_a_count() {
        let topic = topic_config::SETTINGS.iter();
        let broker = broker_config::settings().iter().map(|it| &it.setting);
        let group = group_config::SETTINGS.iter().map(|it| &it.setting);
        let is_number =
            |setting: &&Setting| matches!(setting.kind, ValueKind::Int { .. } | ValueKind::Long { .. });
        let counts = topic.chain(broker).chain(group).filter(is_number).filter(|it| it.unit().is_none());
        let words = [
            "replicas",
            "partitions",
            "threads",
            "messages",
            "connections",
            "sessions",
            "slots",
            "factor",
            "level",
            "isr",
            "locks",
            "recovery.lag",
            "count",
        ];
        for setting in counts {
            let is_count =
                words.iter().any(|word| setting.name.contains(word)) || setting.name.ends_with("max.size");
            assert!(is_count, "`{}` needs a unit", setting.name);
        }
    }

    #[test]
    fn numbers_are_formatted_with_the_largest_unit() {
        assert_eq!(Unit::Milliseconds.format(604_800_000).as_deref(), Some("7d"));
        assert_eq!(Unit::Milliseconds.format(5_400_000).as_deref(), Some("90m"));
        assert_eq!(Unit::Minutes.format(10_080).as_deref(), Some("7d"));
        assert_eq!(Unit::Bytes.format(1 << 30).as_deref(), Some("1GiB"));
        assert_eq!(Unit::Bytes.format(-1).as_deref(), Some("unlimited"));
        assert_eq!(Unit::Bytes.format(1_048_588), None);
        assert_eq!(Unit::Milliseconds.format(0), None);
    }

    #[test]
    fn formatted_numbers_can_be_parsed() {
        for unit in [Unit::Milliseconds, Unit::Minutes, Unit::Bytes] {
            for factor in [1_440, 3_600_000, 86_400_000, 1 << 20] {
                for number in (1..100).map(|count| count * factor) {
                    let parsed = unit.format(number).map(|text| unit.parse(&text));
                    assert!(parsed.is_none_or(|parsed| parsed == Some(number)), "{unit:?} {number}");
                }
            }
        }
    }
}
