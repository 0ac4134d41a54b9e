//! [`Condition`]: the `where` parameter of a read, such as `value.total>100`.

use std::{cmp::Ordering, fmt};

use record_batch::Record;
use serde::{
    Deserializer as _,
    de::{IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

/// Maximum nesting depth of a field path. Each level requires a pass over part of the record.
const DEPTH_MAX: usize = 8;

/// The operators, each with the orderings that satisfy it. Longer operators come first.
const OPERATORS: [(&str, &[Ordering]); 6] = [
    ("!=", &[Ordering::Less, Ordering::Greater]),
    ("<=", &[Ordering::Less, Ordering::Equal]),
    (">=", &[Ordering::Greater, Ordering::Equal]),
    ("=", &[Ordering::Equal]),
    ("<", &[Ordering::Less]),
    (">", &[Ordering::Greater]),
];

/// Compares part of a record with a constant. Records that lack that part never match.
#[derive(Debug, Clone)]
pub struct Condition {
    part: RecordPart,
    /// The names of nested JSON fields, or positions in arrays.
    fields: Vec<String>,
    accepted: &'static [Ordering],
    constant: Constant,
}

#[derive(Debug, Clone)]
enum RecordPart {
    Key,
    Value,
    Header(String),
}

#[derive(Debug, Clone)]
enum Constant {
    Number(Number),
    Text(String),
}

/// A number. Integers are kept exact, because ids can exceed floating-point precision.
#[derive(Debug, Clone, Copy)]
struct Number {
    exact: Option<i128>,
    rounded: f64,
}

impl Condition {
    /// Parses a condition. An error is a sentence fragment whose subject is the condition.
    pub fn parse(text: &str) -> Result<Self, String> {
        if is_compound(text) {
            return Err("cannot be joined with another one by `and` or `or`; put a text that contains \
                        these words in double quotes"
                .to_owned());
        }
        let no_operator = || "needs one of the operators =, !=, <, <=, > and >=".to_owned();
        let at = text.find(['=', '!', '<', '>']).ok_or_else(no_operator)?;
        let (subject, rest) = text.split_at(at);
        let operator =
            OPERATORS.iter().find_map(|(sign, accepted)| Some((*accepted, rest.strip_prefix(sign)?)));
        let (accepted, constant) = operator
            .filter(|(_, constant)| !constant.starts_with(['=', '<', '>']))
            .ok_or_else(no_operator)?;
        let mut names = subject.trim().split('.');
        let part = match (names.next(), subject.trim().strip_prefix("header.")) {
            (Some("key"), _) => RecordPart::Key,
            (Some("value"), _) => RecordPart::Value,
            (_, Some(name)) => RecordPart::Header(name.to_owned()),
            _ => return Err("must begin with `key`, `value` or `header.`".to_owned()),
        };
        let is_header = matches!(part, RecordPart::Header(_));
        let fields: Vec<String> = names.filter(|_| !is_header).map(str::to_owned).collect();
        if fields.len() > DEPTH_MAX {
            return Err(format!("has {} nested fields; the maximum is {DEPTH_MAX}", fields.len()));
        }
        let constant = constant.trim();
        let text = || Constant::Text(serde_json::from_str(constant).unwrap_or_else(|_| constant.to_owned()));
        Ok(Self {
            part,
            fields,
            accepted,
            constant: Number::parse(constant).map_or_else(text, Constant::Number),
        })
    }

    /// Whether a record meets the condition.
    pub(crate) fn selects(&self, record: &Record<'_>) -> bool {
        let is_met = |bytes: Option<&[u8]>| {
            bytes.and_then(|bytes| self.compare(bytes)).is_some_and(|order| self.accepted.contains(&order))
        };
        match &self.part {
            RecordPart::Key => is_met(record.key),
            RecordPart::Value => is_met(record.value),
            RecordPart::Header(name) => {
                record.headers.iter().any(|header| header.key == name.as_bytes() && is_met(header.value))
            }
        }
    }

    /// Compares the selected field with the constant. Returns `None` if the field is missing, or if
    /// the constant is a number and the field is not.
    fn compare(&self, bytes: &[u8]) -> Option<Ordering> {
        let mut text = std::str::from_utf8(bytes).ok()?;
        for name in &self.fields {
            text = serde_json::Deserializer::from_str(text).deserialize_any(Field(name)).ok()??.get();
        }
        let unquoted = if self.fields.is_empty() { None } else { serde_json::from_str::<String>(text).ok() };
        let text = unquoted.as_deref().unwrap_or(text);
        match &self.constant {
            Constant::Number(constant) => Number::parse(text)?.compare(*constant),
            Constant::Text(constant) => Some(text.cmp(constant.as_str())),
        }
    }
}

/// Whether a second condition follows. It would silently become part of the first one's constant.
fn is_compound(text: &str) -> bool {
    [" and ", " AND ", " or ", " OR ", "&&", "||"].iter().any(|joint| {
        text.match_indices(joint).any(|(at, _)| {
            let (before, after) = text.split_at(at);
            let is_quoted = before.matches('"').count() % 2 == 1;
            !is_quoted && after.contains(['=', '<', '>'])
        })
    })
}

impl Number {
    fn parse(text: &str) -> Option<Self> {
        let rounded = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
        Some(Self { exact: text.parse().ok(), rounded })
    }

    fn compare(self, other: Self) -> Option<Ordering> {
        match self.exact.zip(other.exact) {
            Some((own, other)) => Some(own.cmp(&other)),
            None => self.rounded.partial_cmp(&other.rounded),
        }
    }
}

/// Finds a field of an object or an element of an array. It skips all others, because a parsed JSON
/// tree can take many times the memory of its text.
struct Field<'a>(&'a str);

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = object.next_key::<String>()? {
            if name == self.0 {
                found = Some(object.next_value()?);
            } else {
                object.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let wanted = self.0.parse::<usize>().ok();
        let mut position = 0;
        let mut found = None;
        while let Some(element) = array.next_element()? {
            if wanted == Some(position) {
                found = Some(element);
            }
            position += 1;
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_met(condition: &str, value: &str) -> bool {
        let condition = Condition::parse(condition).unwrap();
        condition.compare(value.as_bytes()).is_some_and(|order| condition.accepted.contains(&order))
    }

    #[test]
    fn fields_are_compared_as_numbers_or_as_text() {
        let order = r#"{"total": 120.50, "id": 9007199254740993, "paid": true, "zip": "01067",
                        "items": [{"name": "b\u00f6k"}, {"name": "a=b"}]}"#;
        for (condition, expected) in [
            ("value.total>100", true),
            ("value.total > 99", true),
            ("value.total<=120.5", true),
            ("value.total!=120.5", false),
            ("value.id=9007199254740993", true),
            ("value.id=9007199254740992", false),
            ("value.paid=true", true),
            ("value.zip=1067", true),
            (r#"value.zip="1067""#, false),
            ("value.items.0.name=bök", true),
            ("value.items.1.name=a=b", true),
            ("value.items.1.name>=b", false),
            ("value.items.2.name!=x", false),
            ("value.missing!=1", false),
            ("value.paid!=1", false),
            ("value.total.cents=50", false),
        ] {
            assert_eq!(is_met(condition, order), expected, "{condition}");
        }
        assert!(is_met("value>9", "10") && is_met("value=plain text", "plain text"));
        assert!(!is_met("value.a=1", r#"{"a": 1"#) && !is_met("value.0=1", &"[".repeat(100_000)));
    }

    #[test]
    fn invalid_conditions_are_refused() {
        for text in ["", "value", "value!1", "value==1", "total>1", "header=1", "value.1.2.3.4.5.6.7.8.9=1"] {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn joined_conditions_are_refused() {
        for text in ["value.n>1 and value.n<4", r#"value.a="x" OR value.a="y""#, "key=a&&value.n=1"] {
            assert!(Condition::parse(text).unwrap_err().contains("cannot be joined"), "{text}");
        }
        for text in ["value.title=war and peace", r#"value.query="a=1 and b=2""#] {
            assert!(Condition::parse(text).is_ok(), "{text}");
        }
    }
}
