//! The messages of `google.protobuf` that have their own form in JSON.

use prost_reflect::prost_types::{Duration, Timestamp};

use super::{
    camel_case,
    model::{Message, Model},
    wire::{Fault, excerpt},
};

/// From the year 1 to the year 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;

const NANOS_PER_SECOND: u32 = 1_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WellKnown {
    Any,
    Timestamp,
    Duration,
    FieldMask,
    Value,
    /// JSON has only the value of its single field: the wrappers, `Struct` and `ListValue`.
    Wrapper,
}

impl WellKnown {
    /// A reference can replace a built-in file, so the fields must be the standard ones, too.
    pub(super) fn of(message: &Message, model: &Model) -> Option<Self> {
        let (kind, expected) = match message.full_name.strip_prefix("google.protobuf.")? {
            "Any" => (Self::Any, "string;bytes"),
            "Timestamp" => (Self::Timestamp, "int64;int32"),
            "Duration" => (Self::Duration, "int64;int32"),
            "FieldMask" => (Self::FieldMask, "repeated string"),
            "Value" => (Self::Value, "NullValue;double;string;bool;Struct;ListValue"),
            "Struct" => (Self::Wrapper, "map<string, Value>"),
            "ListValue" => (Self::Wrapper, "repeated Value"),
            "DoubleValue" => (Self::Wrapper, "double"),
            "FloatValue" => (Self::Wrapper, "float"),
            "Int64Value" => (Self::Wrapper, "int64"),
            "UInt64Value" => (Self::Wrapper, "uint64"),
            "Int32Value" => (Self::Wrapper, "int32"),
            "UInt32Value" => (Self::Wrapper, "uint32"),
            "BoolValue" => (Self::Wrapper, "bool"),
            "StringValue" => (Self::Wrapper, "string"),
            "BytesValue" => (Self::Wrapper, "bytes"),
            _ => return None,
        };
        let types: Vec<_> = message.fields.iter().map(|field| model.declared_type(field)).collect();
        let is_numbered = (1..).zip(&message.fields).all(|(number, field)| field.number == number);
        (is_numbered && types.join(";").replace("google.protobuf.", "") == expected).then_some(kind)
    }

    /// Prints a `Timestamp` or a `Duration`.
    pub(super) fn print_time(self, seconds: i64, nanos: i32) -> Result<String, Fault> {
        if !self.is_valid_time(seconds, nanos) {
            return Err(Fault::new(format!("{seconds} s and {nanos} ns are not a valid {self:?}")));
        }
        Ok(match self {
            Self::Timestamp => Timestamp { seconds, nanos }.to_string(),
            _ => Duration { seconds, nanos }.to_string(),
        })
    }

    /// Returns the seconds and the nanoseconds of a `Timestamp` or a `Duration`.
    pub(super) fn parse_time(self, text: &str) -> Result<(i64, i32), Fault> {
        let (parsed, example) = match self {
            // The parser also accepts a date alone, a time without a zone, and years of any length.
            Self::Timestamp => {
                let has_zone =
                    text.ends_with(['Z', 'z']) || text.get(19..).is_some_and(|it| it.contains(['+', '-']));
                let is_complete = has_zone && text.find('-') == Some(4) && text.is_ascii();
                let parsed = is_complete.then(|| text.parse::<Timestamp>().ok()).flatten();
                (parsed.map(|it| (it.seconds, it.nanos)), "2030-01-31T12:00:00Z")
            }
            _ => (
                text.is_ascii()
                    .then(|| text.parse::<Duration>().ok())
                    .flatten()
                    .map(|it| (it.seconds, it.nanos)),
                "1.5s",
            ),
        };
        parsed
            .filter(|(seconds, nanos)| self.is_valid_time(*seconds, *nanos))
            .ok_or_else(|| Fault::new(format!("`{}` is not a {self:?} such as \"{example}\"", excerpt(text))))
    }

    fn is_valid_time(self, seconds: i64, nanos: i32) -> bool {
        nanos.unsigned_abs() < NANOS_PER_SECOND
            && match self {
                Self::Timestamp => TIMESTAMP_SECONDS.contains(&seconds) && nanos >= 0,
                _ => {
                    seconds.unsigned_abs() <= DURATION_SECONDS_MAX && seconds.signum() * i64::from(nanos) >= 0
                }
            }
    }
}

/// Converts a path of a `FieldMask` to its form in JSON.
pub(super) fn mask_path_to_json(path: &str) -> Result<String, Fault> {
    let json = camel_case(path);
    if path.is_empty() || path.contains(',') || mask_path_from_json(&json) != path {
        return Err(Fault::new(format!("the path `{}` has no form in JSON", excerpt(path))));
    }
    Ok(json)
}

pub(super) fn mask_path_from_json(json: &str) -> String {
    let mut path = String::new();
    for character in json.chars() {
        path.extend(character.is_ascii_uppercase().then_some('_'));
        path.push(character.to_ascii_lowercase());
    }
    path
}

/// Returns the message of an `Any` if the schema or one of its imports declares it.
pub(super) fn packed_message<'a>(model: &'a Model, type_url: &str) -> Option<&'a Message> {
    model.message_named(type_url.rsplit('/').next()?)
}
