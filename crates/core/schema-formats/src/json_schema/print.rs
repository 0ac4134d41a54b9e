//! Prints a schema as Confluent does, and its normal form. A GUID is the hash of the printed text.

use std::{
    borrow::Cow,
    collections::{BTreeMap, btree_map::Entry},
    iter::Peekable,
};

use serde_json::Value;

use super::text::tokens;

/// The order of keys, and the spelling of strings and numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// The received order, and the spellings of Java's Jackson.
    Stored,
    /// Like `Stored`, in the order of Java's strings.
    Sorted,
    /// Sorted, with numbers as received. It must never change, because its hash is stored.
    NormalForm,
}

enum Tree<'a> {
    Token(&'a str),
    Array(Vec<Tree<'a>>),
    /// The keys have quotation marks, and the spelling of the style.
    Object(Vec<(Cow<'a, str>, Tree<'a>)>),
}

/// Prints valid JSON without white space. A repeated key has its first place and its last value.
pub(super) fn print(text: &str, style: Style) -> String {
    let mut output = String::with_capacity(text.len());
    let mut tokens = tokens(text).filter(|token| !matches!(*token, "," | ":")).peekable();
    write(&read(&mut tokens, style), style, &mut output);
    output
}

fn read<'a>(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, style: Style) -> Tree<'a> {
    match tokens.next().unwrap_or_default() {
        "{" => {
            let mut members = BTreeMap::new();
            while let Some(key) = tokens.next().filter(|it| *it != "}") {
                let member = (members.len(), read(tokens, style));
                match members.entry(respell_string(key, style)) {
                    Entry::Vacant(entry) => drop(entry.insert(member)),
                    Entry::Occupied(mut entry) => entry.get_mut().1 = member.1,
                }
            }
            let mut members: Vec<_> = members.into_iter().collect();
            match style {
                Style::Stored => members.sort_unstable_by_key(|(_, (position, _))| *position),
                Style::Sorted => members.sort_by_cached_key(|(key, _)| {
                    serde_json::from_str::<String>(key).unwrap_or_default().encode_utf16().collect::<Vec<_>>()
                }),
                Style::NormalForm => {}
            }
            Tree::Object(members.into_iter().map(|(key, (_, value))| (key, value)).collect())
        }
        "[" => {
            let mut items = Vec::new();
            while tokens.next_if_eq(&"]").is_none() && tokens.peek().is_some() {
                items.push(read(tokens, style));
            }
            Tree::Array(items)
        }
        token => Tree::Token(token),
    }
}

fn write(tree: &Tree<'_>, style: Style, output: &mut String) {
    let separator = |index| if index == 0 { "" } else { "," };
    match tree {
        Tree::Token(token) if token.starts_with('"') => *output += &respell_string(token, style),
        Tree::Token(token) if style == Style::NormalForm => *output += token,
        Tree::Token(token) => *output += respell_number(token).as_deref().unwrap_or(token),
        Tree::Array(items) => {
            output.push('[');
            for (index, item) in items.iter().enumerate() {
                *output += separator(index);
                write(item, style, output);
            }
            output.push(']');
        }
        Tree::Object(members) => {
            output.push('{');
            for (index, (key, value)) in members.iter().enumerate() {
                output.extend([separator(index), key, ":"]);
                write(value, style, output);
            }
            output.push('}');
        }
    }
}

/// Keeps only the necessary escapes.
fn respell_string(token: &str, style: Style) -> Cow<'_, str> {
    let Some(Ok(text)) = token.contains('\\').then(|| serde_json::from_str::<String>(token)) else {
        return token.into();
    };
    if style == Style::NormalForm {
        return Value::String(text).to_string().into();
    }
    let mut output = "\"".to_owned();
    for next in text.chars() {
        match next {
            '"' | '\\' => output.extend(['\\', next]),
            '\u{8}' => output += r"\b",
            '\t' => output += r"\t",
            '\n' => output += r"\n",
            '\u{C}' => output += r"\f",
            '\r' => output += r"\r",
            ..' ' => output += &format!(r"\u{:04X}", u32::from(next)),
            _ => output.push(next),
        }
    }
    (output + "\"").into()
}

/// Returns the text of Java's `BigDecimal`, which keeps trailing zeros. Returns `None` for a token
/// that is not a number.
fn respell_number(token: &str) -> Option<String> {
    let unsigned =
        Some(token.trim_start_matches('-')).filter(|it| it.starts_with(|it: char| it.is_ascii_digit()))?;
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent.parse::<i32>().ok()?);
    let digits = format!("{whole}{fraction}");
    let (sign, digits) = match digits.trim_start_matches('0') {
        "" => ("", "0"),
        digits => (if token.starts_with('-') { "-" } else { "" }, digits),
    };
    let exponent = i64::try_from(digits.len()).ok()? - 1 - scale;
    let (digits, point, suffix) = match usize::try_from(scale) {
        Ok(scale) if exponent >= -6 => {
            let padded = "0".repeat((scale + 1).saturating_sub(digits.len())) + digits;
            let point = padded.len() - scale;
            (padded, point, String::new())
        }
        _ => (digits.to_owned(), 1, format!("E{exponent:+}")),
    };
    let (whole, fraction) = digits.split_at_checked(point)?;
    Some(format!("{sign}{whole}{}{fraction}{suffix}", if fraction.is_empty() { "" } else { "." }))
}
