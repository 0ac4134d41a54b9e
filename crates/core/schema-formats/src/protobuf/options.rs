//! Prints options and defaults. Equal values give equal text.

use std::fmt::Write;

use prost_reflect::{
    DynamicMessage, Kind, MapKey, Value,
    prost_types::{FieldDescriptorProto, field_descriptor_proto::Type},
};

use super::source::is_confluent_option;

/// The longest printed file. A few bytes of a descriptor can stand for a long name.
const PRINTED_BYTES_MAX: usize = 16 * 1024 * 1024;

pub(super) fn check_printed_size(bytes: usize) -> Result<(), String> {
    if bytes <= PRINTED_BYTES_MAX {
        return Ok(());
    }
    Err(format!("with full names, the schema has more than {PRINTED_BYTES_MAX} bytes; use shorter names"))
}

/// Returns `name = value` for each option, ordered by number. A text cannot have an option that no
/// imported file declares, so these are omitted.
pub(super) fn assignments(options: &DynamicMessage) -> Result<Vec<String>, String> {
    let standard = options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let custom = options.extensions().map(|(extension, value)| {
        let dot = if is_confluent_option(extension.full_name()) { "" } else { "." };
        (format!("({dot}{})", extension.full_name()), extension.kind(), value)
    });
    let mut assignments = Vec::new();
    let mut bytes = 0;
    for (name, kind, value) in standard.chain(custom) {
        for_each_literal(&kind, value, &mut |literal| {
            bytes += name.len() + literal.len();
            assignments.push(format!("{name} = {literal}"));
            check_printed_size(bytes)
        })?;
    }
    Ok(assignments)
}

/// Prints a single value, each item of a list, or each entry of a map in the order of the keys.
fn for_each_literal(
    kind: &Kind,
    value: &Value,
    use_literal: &mut dyn FnMut(String) -> Result<(), String>,
) -> Result<(), String> {
    let literal = match value {
        Value::List(items) => return items.iter().try_for_each(|it| for_each_literal(kind, it, use_literal)),
        Value::Map(map) => {
            let Some(entry) = kind.as_message() else { return Ok(()) };
            let mut entries: Vec<(&MapKey, &Value)> = map.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            return entries.into_iter().try_for_each(|(key, value)| {
                let key = Value::from(key.clone());
                let fields = entry.fields().zip([&key, value]);
                use_literal(aggregate(fields.map(|(it, value)| (it.name().to_owned(), it.kind(), value)))?)
            });
        }
        Value::Message(message) => {
            let fields = message.fields().map(|(field, value)| match field.kind() {
                Kind::Message(group) if field.is_group() => (group.name().to_owned(), field.kind(), value),
                kind => (field.name().to_owned(), kind, value),
            });
            let extensions =
                message.extensions().map(|(it, value)| (it.json_name().to_owned(), it.kind(), value));
            aggregate(fields.chain(extensions))?
        }
        Value::EnumNumber(number) => match kind.as_enum().and_then(|it| it.get_value(*number)) {
            Some(value) => value.name().to_owned(),
            None => return Ok(()),
        },
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        // `protox` accepts `inf` only as a default.
        Value::F32(value) => format!("{value:?}").replace("inf", "1e999").to_lowercase(),
        Value::F64(value) => format!("{value:?}").replace("inf", "1e999").to_lowercase(),
        Value::String(text) => quoted(text),
        Value::Bytes(bytes) => format!("\"{}\"", bytes.escape_ascii()),
    };
    use_literal(literal)
}

fn aggregate<'a>(fields: impl Iterator<Item = (String, Kind, &'a Value)>) -> Result<String, String> {
    let mut text = "{".to_owned();
    for (name, kind, value) in fields {
        // Java's parser needs a list for several values, and not a repeated name.
        let is_list = matches!(value, Value::List(_) | Value::Map(_));
        let mut literals = String::new();
        for_each_literal(&kind, value, &mut |literal| {
            literals.extend([if literals.is_empty() { "" } else { ", " }, &literal]);
            check_printed_size(text.len() + literals.len())
        })?;
        if !literals.is_empty() {
            let (open, close) = if is_list { ("[", "]") } else { ("", "") };
            text.extend([if text.len() > 1 { ", " } else { " " }, &name, ": ", open, &literals, close]);
        }
    }
    Ok(text + " }")
}

pub(super) fn quoted(text: &str) -> String {
    let mut out = "\"".to_owned();
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\n' => out.push_str("\\n"),
            _ if character.is_ascii_control() => drop(write!(out, "\\{:03o}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out + "\""
}

/// Returns the default of a linked field as a text declares it.
pub(super) fn default_literal(field: &FieldDescriptorProto) -> Option<String> {
    let default = field.default_value.as_deref()?;
    Some(match field.r#type() {
        Type::String => quoted(default),
        // A descriptor has the escapes of the text. Compilers differ in which ones they choose.
        Type::Bytes => format!("\"{}\"", unescape(default.as_bytes()).escape_ascii()),
        Type::Float => format!("{:?}", default.parse::<f32>().ok()?).to_lowercase(),
        Type::Double => format!("{:?}", default.parse::<f64>().ok()?).to_lowercase(),
        Type::Enum | Type::Bool | Type::Group => default.to_owned(),
        _ => default.parse::<i128>().ok()?.to_string(),
    })
}

/// Reads the escapes of C. `prost-reflect` has already checked them.
pub(super) fn unescape(mut rest: &[u8]) -> Vec<u8> {
    let number = |digits: &[u8], radix| {
        str::from_utf8(digits).ok().and_then(|digits| u8::from_str_radix(digits, radix).ok()).unwrap_or(0)
    };
    let mut bytes = Vec::new();
    loop {
        let (byte, length) = match rest {
            [] => return bytes,
            [b'\\', b'x' | b'X', high, low, ..] => (number(&[*high, *low], 16), 4),
            [b'\\', after @ ..] if matches!(after, [b'0'..=b'7', ..]) => {
                let count = after.iter().take(3).take_while(|digit| (b'0'..=b'7').contains(digit)).count();
                (number(after.get(..count).unwrap_or_default(), 8), 1 + count)
            }
            [b'\\', letter, ..] => {
                let control = (7..).zip(b"abtnvfr").find(|(_, known)| *known == letter);
                (control.map_or(*letter, |(byte, _)| byte), 2)
            }
            [byte, ..] => (*byte, 1),
        };
        bytes.push(byte);
        rest = rest.get(length..).unwrap_or_default();
    }
}
