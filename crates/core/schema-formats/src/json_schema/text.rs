//! Reads and prints JSON. The printers work on tokens, so that numbers keep all their digits.

use std::borrow::Cow;

use serde_json::Value;

use crate::{NESTING_MAX, memory_limit::json_tree_bytes_max, ordered_json::Json};

/// The most characters of a name or a value in a message.
const EXCERPT_CHARS: usize = 120;

/// The memory of a parsed object and of a parsed array with few members, and of any further value.
const OBJECT_BYTES: usize = 640;
const ARRAY_BYTES: usize = 144;
const VALUE_BYTES: usize = 64;

/// Returns the memory to reserve for a payload of a JSON Schema, in bytes.
pub fn json_tree_bytes(json: &[u8]) -> usize {
    let tree: usize = json.iter().copied().map(token_bytes).sum();
    (json.len() + tree).min(json_tree_bytes_max())
}

fn token_bytes(first: u8) -> usize {
    match first {
        b'{' => OBJECT_BYTES,
        b'[' => ARRAY_BYTES,
        b',' | b':' => VALUE_BYTES,
        _ => 0,
    }
}

/// Returns the memory of the values in a JSON text, in bytes.
pub(crate) fn parsed_bytes(text: &str) -> usize {
    text.len() + tokens(text).filter_map(|it| it.bytes().next()).map(token_bytes).sum::<usize>()
}

/// Refuses a payload whose values would need too much memory. A few kilobytes can decompress to
/// millions of arrays.
pub(super) fn check_memory(text: &str) -> Result<(), String> {
    let bytes_max = json_tree_bytes_max();
    if text.len() <= bytes_max / (OBJECT_BYTES + 1) {
        return Ok(());
    }
    match parsed_bytes(text) {
        needed if needed <= bytes_max => Ok(()),
        needed => Err(format!(
            "the JSON values need {needed} bytes of memory; the maximum is {bytes_max}. Send smaller \
             records"
        )),
    }
}

/// Parses a schema or a payload.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    // The parser of `Value` reads the string after a certain key as more JSON, without a limit on
    // the total nesting.
    let json = Json::parse(text).map_err(|error| format!("invalid JSON: {error}"))?;
    convert(json, NESTING_MAX)
        .ok_or_else(|| format!("the JSON has more than {NESTING_MAX} levels of nesting"))
}

fn convert(json: Json, levels: usize) -> Option<Value> {
    Some(match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(value) => Value::Number(value),
        Json::String(value) => Value::String(value),
        Json::Array(items) => {
            let levels = levels.checked_sub(1)?;
            items.into_iter().map(|item| convert(item, levels)).collect::<Option<_>>()?
        }
        Json::Object(members) => {
            let levels = levels.checked_sub(1)?;
            members.into_iter().map(|(key, it)| Some((key, convert(it, levels)?))).collect::<Option<_>>()?
        }
    })
}

/// Returns the cost of `parse`. Objects cost more, because each takes 600 bytes of memory.
pub(super) fn parsing_steps(text: &str) -> u64 {
    let cost = |byte| match byte {
        b'{' => 60,
        b'[' | b',' => 6,
        _ => 1,
    };
    text.bytes().map(cost).sum::<u64>() / 4
}

/// Splits valid JSON into strings, other literals and punctuation.
pub(super) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let mut bytes = rest.bytes();
        let length = match bytes.next()? {
            b'{' | b'}' | b'[' | b']' | b',' | b':' => 1,
            b'"' => {
                let mut is_escaped = false;
                2 + bytes.position(|byte| {
                    let is_end = byte == b'"' && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    is_end
                })?
            }
            _ => 1 + bytes.take_while(|byte| !b",]} \t\r\n".contains(byte)).count(),
        };
        let (token, after) = rest.split_at_checked(length)?;
        rest = after;
        Some(token)
    })
}

/// Removes the white space from valid JSON.
pub(super) fn compact(text: &str) -> String {
    tokens(text).collect()
}

/// Prints valid JSON with one member or item on each line.
pub(super) fn indent(text: &str) -> String {
    let mut output = String::new();
    let mut level = 0_usize;
    let mut previous = "";
    for token in tokens(text) {
        let follows_opening = matches!(previous, "{" | "[");
        let is_closing = matches!(token, "}" | "]");
        level = (level + usize::from(follows_opening)).saturating_sub(usize::from(is_closing));
        if previous == "," || follows_opening != is_closing {
            output.push('\n');
            // The limit keeps the output in proportion to the input.
            output.extend(std::iter::repeat_n("  ", level.min(20)));
        } else if previous == ":" {
            output.push(' ');
        }
        output.push_str(token);
        previous = token;
    }
    output
}

/// Turns the numbers that JSON lacks into strings, as Confluent does. Python writes them.
pub(super) fn quote_non_finite(text: &str) -> Cow<'_, str> {
    let is_non_finite = |token| matches!(token, "NaN" | "Infinity" | "-Infinity");
    if !(text.contains("NaN") || text.contains("Infinity")) || !tokens(text).any(is_non_finite) {
        return text.into();
    }
    tokens(text).flat_map(|it| if is_non_finite(it) { ["\"", it, "\""] } else { [" ", it, ""] }).collect()
}

/// Shortens a text for a message.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS).and_then(|(end, _)| text.get(..end)) {
        Some(start) => format!("{start}..."),
        None => text.to_owned(),
    }
}

/// Returns a shortened name as a JSON string.
pub(super) fn quote(name: &str) -> String {
    Value::String(excerpt(name)).to_string()
}

/// Escapes one token of a JSON pointer.
pub(super) fn escape(token: &str) -> String {
    token.replace('~', "~0").replace('/', "~1")
}
