//! JSON as Java's Avro reads and prints it, with all digits of each number.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt::{self, Write},
};

use crate::ordered_json::Json;

/// Deeper lines are not indented further, which bounds the size of the text.
const INDENTATION_MAX: usize = 32;

/// Java's `Double.MIN_VALUE`, which Rust and the normal form round to one digit.
const DOUBLE_MIN: &str = "4.9E-324";

/// The members of an object in their order. The keys are unique.
pub(super) type Members = Vec<(String, Value)>;

/// A JSON value. `Display` prints it without white space, or indented with `{:#}`.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Integer(i64),
    /// The text of any other number. `serde_json` would round it, and not always correctly.
    Number(Box<str>),
    String(String),
    Array(Vec<Value>),
    Object(Members),
}

impl Value {
    /// Parses a text, which may have comments. `serde_json` refuses 128 levels of nesting.
    pub(super) fn parse(text: &str) -> Result<Self, serde_json::Error> {
        let (plain, numbers) = scan(text);
        Ok(Self::of(Json::parse(&plain)?, &mut numbers.into_iter()))
    }

    fn of<'a>(json: Json, numbers: &mut impl Iterator<Item = &'a str>) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(value),
            Json::Number(_) => {
                let text = numbers.next().unwrap_or_default();
                text.parse().map_or_else(|_| Self::Number(text.into()), Self::Integer)
            }
            Json::String(text) => Self::String(text),
            Json::Array(items) => Self::Array(items.into_iter().map(|it| Self::of(it, numbers)).collect()),
            Json::Object(members) => Self::Object(unique(
                members.into_iter().map(|(key, it)| (key, Self::of(it, numbers))).collect(),
            )),
        }
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns a number as Java reads it. An integer must fit into 64 bits.
    pub(super) fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Integer(number) => Some(*number as f64),
            Self::Number(text) if has_fraction(text) => text.parse().ok(),
            _ => None,
        }
    }

    /// Returns a `float` or a `double` as Java prints it: with the fewest digits, but at least two.
    pub(super) fn float(number: impl Into<f64> + Copy + fmt::UpperExp) -> Self {
        let shortest = format!("{number:E}");
        match number.into() {
            f64::INFINITY => "Infinity".into(),
            f64::NEG_INFINITY => "-Infinity".into(),
            _ if shortest.contains('.') => Self::Number(shortest.into()),
            _ => Self::Number(format!("{number:.1E}").into()),
        }
    }

    /// Sorts all keys, and gives equal numbers one form. JavaScript prints `1.0` as `1`.
    pub(super) fn normalize(&mut self) {
        match self {
            Self::Number(text) if has_fraction(text) => match text.parse::<f64>() {
                Ok(number) if number.fract() == 0.0 && number.abs() < 2f64.powi(63) => {
                    *self = Self::Integer(number as i64);
                }
                Ok(number) => *text = format!("{number:e}").into(),
                Err(_) => {}
            },
            Self::Array(items) => items.iter_mut().for_each(Self::normalize),
            Self::Object(members) => {
                members.sort_unstable_by(|a, b| a.0.cmp(&b.0));
                members.iter_mut().for_each(|(_, value)| value.normalize());
            }
            _ => {}
        }
    }

    /// Estimates the memory of the value, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Null | Self::Bool(_) | Self::Integer(_) => 0,
                Self::Number(text) => text.len(),
                Self::String(text) => text.len(),
                Self::Array(items) => items.iter().map(Self::memory_bytes).sum(),
                Self::Object(members) => members_bytes(members),
            }
    }

    /// Returns a short form for messages.
    pub(super) fn summary(&self) -> String {
        match self {
            Self::Array(_) => "an array".to_owned(),
            Self::Object(_) => "an object".to_owned(),
            Self::String(text) => quoted(text),
            Self::Number(text) => shortened(text),
            other => other.to_string(),
        }
    }

    /// `level` is the indentation, or `None` for one line.
    fn write(&self, out: &mut impl Write, level: Option<usize>) -> fmt::Result {
        let inner = level.map(|level| level + 1);
        match self {
            Self::Null => out.write_str("null"),
            Self::Bool(value) => write!(out, "{value}"),
            Self::Integer(value) => write!(out, "{value}"),
            Self::Number(text) => match text.parse() {
                Ok(number) if has_fraction(text) && &**text != DOUBLE_MIN => write_java_double(out, number),
                _ => out.write_str(text),
            },
            Self::String(text) => write_string(out, text),
            Self::Array(items) => {
                out.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    new_line(out, if index == 0 { "" } else { "," }, inner)?;
                    item.write(out, inner)?;
                }
                new_line(out, "", level.filter(|_| !items.is_empty()))?;
                out.write_char(']')
            }
            Self::Object(members) => {
                out.write_char('{')?;
                for (index, (key, value)) in members.iter().enumerate() {
                    new_line(out, if index == 0 { "" } else { "," }, inner)?;
                    write_string(out, key)?;
                    out.write_str(if level.is_some() { ": " } else { ":" })?;
                    value.write(out, inner)?;
                }
                new_line(out, "", level.filter(|_| !members.is_empty()))?;
                out.write_char('}')
            }
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = f.alternate().then_some(0);
        self.write(f, level)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

pub(super) fn member<'a>(members: &'a Members, key: &str) -> Option<&'a Value> {
    members.iter().find(|(name, _)| name == key).map(|(_, value)| value)
}

pub(super) fn members_bytes(members: &Members) -> usize {
    members.iter().map(|(key, value)| size_of::<String>() + key.len() + value.memory_bytes()).sum()
}

/// Returns the start of a text that can have any length, for messages.
pub(super) fn shortened(text: &str) -> String {
    match text.char_indices().nth(80).and_then(|(end, _)| text.get(..end)) {
        Some(start) => format!("{start}..."),
        None => text.to_owned(),
    }
}

/// Returns the start of a text as a JSON string, for messages.
pub(super) fn quoted(text: &str) -> String {
    Value::String(shortened(text)).to_string()
}

/// Writes a JSON string. Unlike `serde_json`, Java uses upper case in escapes.
pub(super) fn write_string(out: &mut impl Write, text: &str) -> fmt::Result {
    out.write_char('"')?;
    let mut rest = text;
    while let Some(end) = rest.bytes().position(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        let (plain, escaped) = rest.split_at_checked(end).ok_or(fmt::Error)?;
        out.write_str(plain)?;
        let mut chars = escaped.chars();
        match chars.next().ok_or(fmt::Error)? {
            '"' => out.write_str("\\\""),
            '\\' => out.write_str("\\\\"),
            '\x08' => out.write_str("\\b"),
            '\t' => out.write_str("\\t"),
            '\n' => out.write_str("\\n"),
            '\x0c' => out.write_str("\\f"),
            '\r' => out.write_str("\\r"),
            other => write!(out, "\\u{:04X}", u32::from(other)),
        }?;
        rest = chars.as_str();
    }
    out.write_str(rest)?;
    out.write_char('"')
}

fn write_java_double(out: &mut impl Write, number: f64) -> fmt::Result {
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return write!(out, "{number:?}");
    }
    let text = format!("{number:E}");
    out.write_str(&if text.contains('.') { text } else { text.replace('E', ".0E") })
}

fn has_fraction(number: &str) -> bool {
    number.contains(['.', 'e', 'E'])
}

fn new_line(out: &mut impl Write, separator: &str, level: Option<usize>) -> fmt::Result {
    out.write_str(separator)?;
    let Some(level) = level else { return Ok(()) };
    out.write_char('\n')?;
    out.write_str(&"  ".repeat(level.min(INDENTATION_MAX)))
}

/// A repeated key keeps its first position and its last value.
fn unique(members: Members) -> Members {
    let mut keys: Vec<&str> = members.iter().map(|(key, _)| key.as_str()).collect();
    keys.sort_unstable();
    keys.dedup();
    if keys.len() == members.len() {
        return members;
    }
    let mut positions = BTreeMap::new();
    let mut kept = Members::new();
    for (key, value) in members {
        match positions.entry(key) {
            Entry::Vacant(entry) => {
                kept.push((entry.key().clone(), value));
                entry.insert(kept.len() - 1);
            }
            Entry::Occupied(entry) => {
                if let Some((_, earlier)) = kept.get_mut(*entry.get()) {
                    *earlier = value;
                }
            }
        }
    }
    kept
}

/// Returns the text with blanks instead of comments, and its numbers in their order.
fn scan(text: &str) -> (String, Vec<&str>) {
    let mut plain = String::with_capacity(text.len());
    let mut numbers = Vec::new();
    let mut rest = text;
    while let Some((token, after)) = rest.split_at_checked(token_length(rest)).filter(|it| !it.0.is_empty()) {
        match token.as_bytes() {
            [b'/', b'/', ..] | [b'/', b'*', .., b'*', b'/'] => {
                plain.extend(token.chars().map(|it| if it == '\n' { it } else { ' ' }));
            }
            [b'-' | b'0'..=b'9', ..] => {
                numbers.push(token);
                plain.push_str(token);
            }
            _ => plain.push_str(token),
        }
        rest = after;
    }
    (plain, numbers)
}

/// Returns the length of the string, comment, number or other text at the start.
fn token_length(text: &str) -> usize {
    let mut tail = text.bytes().skip(1);
    let end = match text.as_bytes() {
        [b'"', ..] => {
            let mut is_escaped = false;
            let closing = tail.position(|byte| {
                let closes = byte == b'"' && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                closes
            });
            closing.map(|index| index + 2)
        }
        [b'/', b'/', ..] => text.find(['\n', '\r']),
        [b'/', b'*', ..] => text.get(2..).and_then(|rest| rest.find("*/")).map(|index| index + 4),
        [b'-' | b'0'..=b'9', ..] => tail
            .position(|byte| !matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
            .map(|it| it + 1),
        _ => tail.position(|byte| matches!(byte, b'"' | b'/' | b'-' | b'0'..=b'9')).map(|it| it + 1),
    };
    end.unwrap_or(text.len())
}
