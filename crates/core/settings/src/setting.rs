//! The declaration of a setting and the values that it accepts.

use std::{collections::BTreeMap, fmt};

use common::TopicName;

use crate::OffsetReset;

/// When a broker setting can be changed. The same as "update mode" in Kafka's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateMode {
    /// Only when a broker starts.
    ReadOnly,
    /// At any time, for one broker or for all.
    PerBroker,
    /// At any time, but only for all brokers, because the controllers use the value too.
    ClusterWide,
    /// At any time, but only for one broker. It cannot be set at the start, because the controllers
    /// use the value.
    SingleBroker,
}

/// Values by setting name, as text.
pub type Configs = BTreeMap<String, String>;

/// The declaration of a setting.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Setting {
    /// Kafka's name, for example `retention.ms`.
    pub name: &'static str,
    /// The allowed values.
    pub kind: ValueKind,
    /// The value if none is set.
    pub default: &'static str,
    /// A description for users.
    pub doc: &'static str,
}

/// The values that a setting accepts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ValueKind {
    /// `true` or `false`.
    Boolean,
    /// A 32-bit integer.
    Int { min: i32, max: i32 },
    /// A 64-bit integer.
    Long { min: i64, max: i64 },
    /// A floating-point number.
    Double { min: f64, max: f64 },
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A comma-separated list of these words. It may be empty (KIP-1161).
    ListOf(&'static [&'static str]),
    /// A comma-separated list of names that are not empty. The list may be empty.
    Names,
    /// Any text.
    Text,
    /// `*`, a comma-separated list of `partition:broker` pairs, or an empty string. Kafka's
    /// `ThrottledReplicaListValidator`.
    ThrottledReplicas,
    /// The name of a topic, or an empty string.
    TopicName,
    /// Where a new share group starts; see [`OffsetReset`].
    OffsetReset,
    /// Only one value, which describes how this system always behaves.
    Fixed {
        value: &'static str,
        /// The reason, phrased to complete the error message.
        why: &'static str,
    },
    /// An upper bound that this system always meets. Any integer from 0 to `max` is accepted,
    /// because the system satisfies all of them.
    AlwaysMet {
        max: i64,
        /// The reason, phrased to complete the error message.
        why: &'static str,
    },
}

impl Setting {
    /// Whether the setting has no effect, because it only describes how this system always behaves.
    pub fn is_fixed(&self) -> bool {
        matches!(self.kind, ValueKind::Fixed { .. } | ValueKind::AlwaysMet { .. })
    }
}

impl ValueKind {
    /// Whether `value` is allowed. Surrounding whitespace is ignored, as in Kafka.
    pub fn accepts(&self, value: &str) -> bool {
        let value = value.trim();
        match *self {
            Self::Boolean => value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"),
            Self::Int { min, max } => value.parse::<i32>().is_ok_and(|v| (min..=max).contains(&v)),
            Self::Long { min, max } => value.parse::<i64>().is_ok_and(|v| (min..=max).contains(&v)),
            Self::Double { min, max } => value.parse::<f64>().is_ok_and(|v| (min..=max).contains(&v)),
            Self::OneOf(words) => words.contains(&value),
            Self::ListOf(words) => {
                value.is_empty() || value.split(',').all(|word| words.contains(&word.trim()))
            }
            Self::Names => value.is_empty() || value.split(',').all(|name| !name.trim().is_empty()),
            Self::Text => true,
            Self::Fixed { value: only, .. } => value == only,
            Self::AlwaysMet { max, .. } => value.parse::<i64>().is_ok_and(|v| (0..=max).contains(&v)),
            Self::ThrottledReplicas => value.is_empty() || value == "*" || value.split(',').all(is_replica),
            Self::TopicName => value.is_empty() || TopicName::new(value).is_ok(),
            Self::OffsetReset => OffsetReset::parse(value).is_some(),
        }
    }

    /// Whether values are lists, which support Kafka's `APPEND` and `SUBTRACT` operations.
    pub fn is_list(self) -> bool {
        matches!(self, Self::ListOf(_) | Self::Names | Self::ThrottledReplicas)
    }
}

/// Whether `text` has the form `partition:broker`.
fn is_replica(text: &str) -> bool {
    let is_id = |part: &str| part.parse::<i32>().is_ok_and(|id| id >= 0);
    text.trim().split_once(':').is_some_and(|(partition, broker)| is_id(partition) && is_id(broker))
}

/// Completes the sentence "it must be ...".
impl fmt::Display for ValueKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Boolean => f.write_str("true or false"),
            Self::Int { min, max } => write_range(f, min.into(), max.into(), i32::MAX.into()),
            Self::Long { min, max } => write_range(f, min, max, i64::MAX),
            Self::Double { min, max } => write!(f, "a number from {min} to {max}"),
            Self::Fixed { value, why } => write!(f, "`{value}`, because {why}"),
            Self::AlwaysMet { max, why } => {
                write_range(f, 0, max, i64::MAX)?;
                write!(f, ", because {why}")
            }
            Self::OneOf(words) => write!(f, "one of {}", words.join(", ")),
            Self::ListOf([word]) => write!(f, "`{word}` or empty"),
            Self::ListOf(words) => write!(f, "a comma-separated list of {}, or empty", words.join(", ")),
            Self::Names => f.write_str("a comma-separated list of names, or empty"),
            Self::Text => f.write_str("any text"),
            Self::ThrottledReplicas => f.write_str("`*` or a comma-separated list of partition:broker"),
            Self::TopicName => f.write_str("the name of a topic, or empty"),
            Self::OffsetReset => f.write_str("latest, earliest, or a duration such as by_duration:PT1H"),
        }
    }
}

fn write_range(f: &mut fmt::Formatter<'_>, min: i64, max: i64, unbounded: i64) -> fmt::Result {
    if max == unbounded {
        write!(f, "a whole number of at least {min}")
    } else {
        write!(f, "a whole number from {min} to {max}")
    }
}

/// Shortens a string that is too long to quote in an error message.
pub(crate) fn shorten(text: &str) -> String {
    const CHARS_MAX: usize = 100;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}
