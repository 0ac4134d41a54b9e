//! [`ObjectReader`]: reads the values of a section, and checks them against their declarations.

use common::{
    Endpoint,
    endpoint::{self, plain_host},
};

use super::{
    database::DatabaseUrl,
    error::ConfigError,
    fields::{Field, FieldKind, Presence, Section},
    json::JsonNode,
};

/// The maximum length of host names, paths and URLs.
const TEXT_BYTES_MAX: usize = 4096;

pub(super) type Errors = Vec<ConfigError>;

/// Reads the fields of an object in the file.
pub(super) struct ObjectReader<'a> {
    path: String,
    /// `None` if the object is missing or not an object. Its fields then cause no further errors.
    entries: Option<&'a [(String, JsonNode)]>,
    section: &'static Section,
}

impl<'a> ObjectReader<'a> {
    /// Checks that `node` is an object without unknown fields.
    pub(super) fn new(
        path: String,
        node: &'a JsonNode,
        section: &'static Section,
        errors: &mut Errors,
    ) -> Self {
        let entries = match node {
            JsonNode::Object(entries) => Some(entries.as_slice()),
            other => {
                let path = if path.is_empty() { "(file)".to_owned() } else { path.clone() };
                let problem = format!("{} is invalid; it must be an object in braces", other.quote());
                errors.push(ConfigError { path, problem });
                None
            }
        };
        let object = Self { path, entries, section };
        let entries = entries.unwrap_or_default();
        for (name, _) in entries.iter().filter(|(name, _)| section.field(name).is_none()) {
            let known: Vec<&str> = section.fields.iter().map(|field| field.name).collect();
            let name = JsonNode::Text(name.clone()).quote();
            let problem = format!("unknown field {name}; the fields are {}", known.join(", "));
            let path = if object.path.is_empty() { "(file)".to_owned() } else { object.path.clone() };
            errors.push(ConfigError { path, problem });
        }
        object
    }

    fn path_of(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) }
    }

    /// Returns a field's declaration, and its value if present.
    pub(super) fn entry(
        &self,
        name: &'static str,
        errors: &mut Errors,
    ) -> (&'static Field, Option<&'a JsonNode>) {
        let field = self.section.field(name).expect("the parser reads only declared fields");
        let entries = self.entries.unwrap_or_default();
        let node = entries.iter().find(|(known, _)| known == name).map(|(_, node)| node);
        if node.is_none() && field.presence == Presence::Required && self.entries.is_some() {
            let problem = format!("the field is missing; it must be {}", expected(&field.kind));
            errors.push(ConfigError { path: self.path_of(name), problem });
        }
        (field, node)
    }

    fn report_invalid(&self, field: &Field, node: &JsonNode, errors: &mut Errors) {
        let value = if field.kind == FieldKind::Database { "this value".to_owned() } else { node.quote() };
        let problem = format!("{value} is invalid; it must be {}", expected(&field.kind));
        errors.push(ConfigError { path: self.path_of(field.name), problem });
    }

    pub(super) fn section(&self, name: &'static str, errors: &mut Errors) -> ObjectReader<'a> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::Section(section) = field.kind else { wrong_declaration(field) };
        let path = self.path_of(name);
        match node {
            Some(node) => ObjectReader::new(path, node, section, errors),
            None => ObjectReader { path, entries: None, section },
        }
    }

    pub(super) fn list(&self, name: &'static str, errors: &mut Errors) -> Vec<ObjectReader<'a>> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::List(section, min, max) = field.kind else { wrong_declaration(field) };
        let Some(node) = node else { return Vec::new() };
        match node {
            JsonNode::Array(items) if (min..=max).contains(&items.len()) => items
                .iter()
                .enumerate()
                .map(|(position, item)| {
                    ObjectReader::new(format!("{}[{position}]", self.path_of(name)), item, section, errors)
                })
                .collect(),
            other => {
                self.report_invalid(field, other, errors);
                Vec::new()
            }
        }
    }

    pub(super) fn integer(&self, name: &'static str, errors: &mut Errors) -> Option<u64> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::Integer(bounds, unit) = &field.kind else { wrong_declaration(field) };
        let node = node?;
        let value = as_integer(node, unit).filter(|value| bounds.contains(value));
        if value.is_none() {
            self.report_invalid(field, node, errors);
        }
        value
    }

    pub(super) fn port(&self, name: &'static str, errors: &mut Errors) -> Option<u16> {
        self.integer(name, errors).and_then(|port| u16::try_from(port).ok())
    }

    pub(super) fn pair(&self, name: &'static str, errors: &mut Errors) -> Option<(u64, u64)> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::IntegerPair(bounds, unit) = &field.kind else { wrong_declaration(field) };
        let node = node?;
        let pair = match node {
            JsonNode::Array(items) => match items.as_slice() {
                [first, second] => as_integer(first, unit).zip(as_integer(second, unit)),
                _ => None,
            },
            _ => None,
        };
        let pair = pair.filter(|(first, second)| bounds.contains(first) && bounds.contains(second));
        if pair.is_none() {
            self.report_invalid(field, node, errors);
        }
        pair
    }

    /// Returns the text of a field, or its default.
    pub(super) fn text(&self, name: &'static str, errors: &mut Errors) -> Option<String> {
        let (field, node) = self.entry(name, errors);
        match node {
            Some(JsonNode::Text(text)) if is_valid_text(&field.kind, text) => Some(text.clone()),
            Some(node) => {
                self.report_invalid(field, node, errors);
                None
            }
            None => match field.presence {
                Presence::Default(json) => serde_json::from_str(json).ok(),
                Presence::Required | Presence::Derived(_) => None,
            },
        }
    }

    /// Returns the field `host`, or its default.
    pub(super) fn host(&self, errors: &mut Errors) -> String {
        self.optional_host("host", errors).unwrap_or_default()
    }

    /// Returns a host, with any brackets around an IPv6 address removed.
    pub(super) fn optional_host(&self, name: &'static str, errors: &mut Errors) -> Option<String> {
        self.text(name, errors).map(|host| plain_host(&host).into_owned())
    }

    pub(super) fn url(&self, host: &str, port: u16, errors: &mut Errors) -> String {
        let url = self.text("url", errors).unwrap_or_else(|| Endpoint::new(host, port).url());
        url.trim_end_matches('/').to_owned()
    }

    pub(super) fn database(&self, name: &'static str, errors: &mut Errors) -> Option<DatabaseUrl> {
        let (field, node) = self.entry(name, errors);
        let Some(JsonNode::Text(text)) = node else {
            if let Some(node) = node {
                self.report_invalid(field, node, errors);
            }
            return None;
        };
        match DatabaseUrl::parse(text) {
            Ok(url) => Some(url),
            Err(error) => {
                errors.push(ConfigError { path: self.path_of(name), problem: error.to_string() });
                None
            }
        }
    }
}

/// Panics, because the parser and the declarations disagree. The tests of this module would detect
/// it.
#[allow(clippy::panic, reason = "cannot depend on input: both sides are constants of this module")]
fn wrong_declaration(field: &Field) -> ! {
    panic!("the field {} is declared as {:?}", field.name, field.kind)
}

/// Reads a number. A time can also be text with a unit, such as `"3s"`.
fn as_integer(node: &JsonNode, unit: &str) -> Option<u64> {
    match node {
        JsonNode::Number(number) => number.as_u64(),
        JsonNode::Text(text) if unit == "ms" && text.ends_with(char::is_alphabetic) => {
            crate::Quantity::Milliseconds.parse(text)
        }
        _ => None,
    }
}

fn is_valid_text(kind: &FieldKind, text: &str) -> bool {
    if text.is_empty() || text.len() > TEXT_BYTES_MAX || text.chars().any(char::is_control) {
        return false;
    }
    match kind {
        FieldKind::Name(length_max) => text.len() <= *length_max && text.bytes().all(is_name_byte),
        FieldKind::Text(bytes_max) => text.len() <= *bytes_max,
        FieldKind::Choice(words) => words.contains(&text),
        FieldKind::Host => endpoint::check_host(text).is_ok(),
        FieldKind::Url => Endpoint::parse_url(text).is_some(),
        FieldKind::HttpsUrl => is_https_url(text),
        FieldKind::Directory | FieldKind::Database => true,
        FieldKind::Integer(..) | FieldKind::IntegerPair(..) | FieldKind::Section(_) | FieldKind::List(..) => {
            false
        }
    }
}

/// Whether a string is an HTTPS URL with only a host, a port and a path.
fn is_https_url(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("https://") else { return false };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let is_authority = endpoint::check_host(authority).is_ok() || Endpoint::parse(authority).is_some();
    is_authority && path.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#\"<>\\^`{|}".contains(&byte))
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}

/// Completes the sentence "it must be ...".
fn expected(kind: &FieldKind) -> String {
    match kind {
        FieldKind::Integer(bounds, unit) => {
            format!("a whole number from {} to {} {unit}", bounds.start(), bounds.end()).trim_end().to_owned()
        }
        FieldKind::IntegerPair(bounds, unit) => {
            let text = format!("two whole numbers from {} to {} {unit}", bounds.start(), bounds.end());
            format!("{}, the minimum and the maximum, for example [200, 300]", text.trim_end())
        }
        FieldKind::Name(length_max) => {
            format!("a string of 1 to {length_max} characters from a-z A-Z 0-9 . _ -")
        }
        FieldKind::Text(bytes_max) => {
            format!("a string of 1 to {bytes_max} bytes without control characters")
        }
        FieldKind::Choice(words) => format!("one of {}", words.join(", ")),
        FieldKind::Host => "a host name or an IP address without a zone identifier".to_owned(),
        FieldKind::Url => "a URL like http://host:port".to_owned(),
        FieldKind::HttpsUrl => "a URL like https://host/path".to_owned(),
        FieldKind::Database => {
            "a string, `sqlite:<path>` or `postgres://<user>@<host>/<database>`".to_owned()
        }
        FieldKind::Directory => "the path of a directory".to_owned(),
        FieldKind::Section(_) => "an object in braces".to_owned(),
        FieldKind::List(_, min, max) => format!("a list of {min} to {max} objects"),
    }
}
