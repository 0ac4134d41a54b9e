//! Reads Java properties and the options in `sasl.jaas.config`.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
};

/// The maximum size of a file with settings, certificates or a token.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Values by name.
pub(super) type Properties = BTreeMap<String, String>;

/// Reads a small file. Refuses pipes and devices, which could block forever.
pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let read = || {
        let found = fs::metadata(path)?;
        if !found.is_file() || found.len() > FILE_BYTES_MAX {
            return Err(io::Error::other("it is not a regular file of at most 1 MiB"));
        }
        let mut content = Vec::new();
        File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut content)?;
        Ok(content)
    };
    read().map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Reads a file of Java properties.
///
/// # Errors
/// The message names the file and the line, but never a value.
pub fn read_properties(path: &Path) -> Result<BTreeMap<String, String>, String> {
    parse(&String::from_utf8_lossy(&read_file(path)?)).map_err(|error| format!("{}: {error}", path.display()))
}

/// Parses lines of the form `name=value`, with comments, escapes and continued lines.
pub(super) fn parse(text: &str) -> Result<Properties, String> {
    let mut properties = Properties::new();
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1_usize..);
    while let Some((line, number)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut entry = line.to_owned();
        let mut last = line;
        while last.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            entry.pop();
            last = lines.next().map_or("", |(line, _)| line);
            entry.push_str(last);
        }
        let invalid = || format!("line {number} does not have the form NAME=VALUE");
        let (name, value) = entry.split_once(['=', ':']).ok_or_else(invalid)?;
        let name = name.trim_end();
        // Errors quote names, so a name must not include a part of a secret.
        if name.contains(char::is_whitespace) {
            return Err(invalid());
        }
        properties.insert(name.to_owned(), unescape(value.trim_start()).ok_or_else(invalid)?);
    }
    Ok(properties)
}

fn unescape(text: &str) -> Option<String> {
    let mut value = String::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        value.push(match character {
            '\\' => match characters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => {
                    let digits: String = characters.by_ref().take(4).collect();
                    char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?
                }
                other => other,
            },
            other => other,
        });
    }
    Some(value)
}

/// Returns the options in `Module required name="value" ...;`, or `None` if it is malformed.
pub(super) fn jaas_options(text: &str) -> Option<Properties> {
    let (_module, rest) = text.trim().strip_suffix(';')?.split_once(char::is_whitespace)?;
    let mut rest = rest.trim_start().trim_start_matches(char::is_alphabetic).trim_start();
    let mut options = Properties::new();
    while !rest.is_empty() {
        let (name, value) = rest.split_once('=')?;
        let value = value.trim_start();
        let (value, after) = match value.chars().next()? {
            quote @ ('"' | '\'') => {
                let mut is_escaped = false;
                value.get(1..)?.split_once(|character| {
                    let is_end = character == quote && !is_escaped;
                    is_escaped = character == '\\' && !is_escaped;
                    is_end
                })?
            }
            _ => value.split_once(char::is_whitespace).unwrap_or((value, "")),
        };
        options.insert(name.trim().to_owned(), unescape(value)?);
        rest = after.trim_start();
    }
    Some(options)
}
