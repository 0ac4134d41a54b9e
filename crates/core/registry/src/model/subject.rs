//! The names of subjects and contexts. A subject in a context is written `:.context:name`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::RegistryError;

/// The longest name of a subject without its context, in bytes.
pub const SUBJECT_BYTES_MAX: usize = 1024;

/// The longest name of a context without its dot, in bytes.
const CONTEXT_BYTES_MAX: usize = 255;

/// The context whose settings apply to the whole registry. It has no schemas.
const GLOBAL: &str = "__GLOBAL";

/// The qualifier that selects all contexts.
const ANY_CONTEXT: &str = ":*:";

/// A namespace for subjects and ids. It prints as `.name`, and the default context as `.`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ContextName(String);

impl ContextName {
    /// The context of subjects without a qualifier.
    pub const DEFAULT: Self = Self(String::new());

    /// Whether this is [`Self::DEFAULT`].
    pub fn is_default(&self) -> bool {
        self.0.is_empty()
    }

    fn without_dot(name: &str) -> Result<Self, RegistryError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if name.len() > CONTEXT_BYTES_MAX || !name.bytes().all(is_allowed) {
            return Err(RegistryError::invalid_subject(format_args!(
                "the name of a context has at most {CONTEXT_BYTES_MAX} letters, digits, `.`, `_` and `-`"
            )));
        }
        if name == GLOBAL {
            return Err(RegistryError::invalid_subject(format_args!(
                "the context .{GLOBAL} has only settings"
            )));
        }
        Ok(Self(name.to_owned()))
    }
}

impl FromStr for ContextName {
    type Err = RegistryError;

    /// Accepts `.name`, `name` and `:.name:`.
    fn from_str(text: &str) -> Result<Self, RegistryError> {
        let text = text.trim_matches(':');
        Self::without_dot(text.strip_prefix('.').unwrap_or(text))
    }
}

impl fmt::Display for ContextName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, ".{}", self.0)
    }
}

/// Splits off the qualifier, if there is one. The context is returned without its dot.
fn split(text: &str) -> (Option<&str>, &str) {
    let Some(rest) = text.strip_prefix(":.") else { return (None, text) };
    let (context, name) = rest.split_once(':').unwrap_or((rest, ""));
    (Some(context), name)
}

fn split_in<'a>(text: &'a str, context: &ContextName) -> Result<(ContextName, &'a str), RegistryError> {
    let (qualifier, name) = split(text);
    Ok((qualifier.map_or_else(|| Ok(context.clone()), ContextName::without_dot)?, name))
}

/// A valid name of a subject, with its context. It prints without a qualifier in the default
/// context, and sorts by context first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Subject {
    context: ContextName,
    name: String,
}

impl Subject {
    /// Creates a subject from a name without a qualifier.
    pub fn new(context: ContextName, name: &str) -> Result<Self, RegistryError> {
        let reason = if name.is_empty() {
            "the name is empty".to_owned()
        } else if name.len() > SUBJECT_BYTES_MAX {
            format!("the name has {} bytes; the maximum is {SUBJECT_BYTES_MAX}", name.len())
        } else if name.contains(char::is_control) {
            format!("{name:?} contains a control character")
        } else if name.starts_with(":.") || name.starts_with(ANY_CONTEXT) {
            format!("the name `{name}` begins like a context")
        } else {
            return Ok(Self { context, name: name.to_owned() });
        };
        Err(RegistryError::invalid_subject(reason))
    }

    /// Parses a subject that is in `context` unless it has a qualifier, such as that of a
    /// reference.
    pub fn parse_in(text: &str, context: &ContextName) -> Result<Self, RegistryError> {
        let (context, name) = split_in(text, context)?;
        Self::new(context, name)
    }

    /// Returns the context.
    pub fn context(&self) -> &ContextName {
        &self.context
    }

    /// Returns the name without the context.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the subject with the same name in another context.
    #[must_use]
    pub fn in_context(&self, context: ContextName) -> Self {
        Self { context, name: self.name.clone() }
    }
}

impl FromStr for Subject {
    type Err = RegistryError;

    fn from_str(text: &str) -> Result<Self, RegistryError> {
        Self::parse_in(text, &ContextName::DEFAULT)
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.context.is_default() {
            f.pad(&self.name)
        } else {
            write!(f, ":{}:{}", self.context, self.name)
        }
    }
}

/// The part of the registry to which a setting or a mode applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Scope {
    /// `:.__GLOBAL:`, the default for all contexts.
    Global,
    /// `:.name:`. `/config` and `/mode` without a name refer to the default context.
    Context(ContextName),
    /// One subject.
    Subject(Subject),
}

impl Scope {
    /// Parses a scope that is in `context` unless it has a qualifier.
    pub fn parse_in(text: &str, context: &ContextName) -> Result<Self, RegistryError> {
        if split(text) == (Some(GLOBAL), "") {
            return Ok(Self::Global);
        }
        match split_in(text, context)? {
            (context, "") => Ok(Self::Context(context)),
            (context, name) => Subject::new(context, name).map(Self::Subject),
        }
    }

    /// Returns the scope whose settings apply if this one has none.
    pub fn parent(&self) -> Option<Self> {
        match self {
            Self::Global => None,
            Self::Context(_) => Some(Self::Global),
            Self::Subject(subject) => Some(Self::Context(subject.context.clone())),
        }
    }
}

impl FromStr for Scope {
    type Err = RegistryError;

    fn from_str(text: &str) -> Result<Self, RegistryError> {
        Self::parse_in(text, &ContextName::DEFAULT)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Global => write!(f, ":.{GLOBAL}:"),
            Self::Context(context) => write!(f, ":{context}:"),
            Self::Subject(subject) => subject.fmt(f),
        }
    }
}

/// Selects the subjects of a list. The default selects all subjects of all contexts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SubjectPrefix {
    /// `None` for all contexts, written `:*:`.
    pub context: Option<ContextName>,
    /// The beginning of the name.
    pub name: String,
}

impl SubjectPrefix {
    /// Parses a prefix that is in `context` unless it has a qualifier.
    pub fn parse_in(text: &str, context: &ContextName) -> Result<Self, RegistryError> {
        if let Some(name) = text.strip_prefix(ANY_CONTEXT) {
            return Ok(Self { context: None, name: name.to_owned() });
        }
        let (context, name) = split_in(text, context)?;
        Ok(Self { context: Some(context), name: name.to_owned() })
    }

    /// Whether the list includes `subject`.
    pub fn matches(&self, subject: &Subject) -> bool {
        self.context.as_ref().is_none_or(|context| *context == subject.context)
            && subject.name.starts_with(&self.name)
    }
}

impl fmt::Display for SubjectPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.context {
            None => write!(f, "{ANY_CONTEXT}{}", self.name),
            Some(context) if context.is_default() => f.write_str(&self.name),
            Some(context) => write!(f, ":{context}:{}", self.name),
        }
    }
}

macro_rules! as_string {
    ($($name:ty),+) => {$(
        impl TryFrom<String> for $name {
            type Error = RegistryError;

            fn try_from(text: String) -> Result<Self, RegistryError> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )+};
}

as_string!(ContextName, Subject, Scope);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RegistryCode;

    #[test]
    fn each_scope_has_one_printed_form() {
        let cases = [
            ("a/b:c", "a/b:c"),
            (":.:a", "a"),
            (":.eu:a:b", ":.eu:a:b"),
            (":.eu", ":.eu:"),
            ("", ":.:"),
            (":.__GLOBAL:", ":.__GLOBAL:"),
        ];
        for (text, printed) in cases {
            let scope: Scope = text.parse().unwrap();
            assert_eq!(scope.to_string(), printed);
            assert_eq!(printed.parse(), Ok(scope));
        }
    }

    #[test]
    fn a_qualifier_wins_over_the_surrounding_context() {
        let eu: ContextName = "eu".parse().unwrap();
        let parse = |text| Subject::parse_in(text, &eu).unwrap().to_string();
        assert_eq!(["a", ":.us:a", ":.:a"].map(parse), [":.eu:a", ":.us:a", "a"]);
        let matches = |text| {
            let prefix = SubjectPrefix::parse_in(text, &ContextName::DEFAULT).unwrap();
            prefix.matches(&":.eu:ab".parse().unwrap())
        };
        assert_eq!([":*:", ":*:a", ":.eu:", ":.eu:b", "a"].map(matches), [true, true, true, false, false]);
    }

    #[test]
    fn invalid_names_are_refused() {
        let long = "x".repeat(SUBJECT_BYTES_MAX + 1);
        for text in ["", ":.eu:", "a\nb", &long, ":.a/b:c", ":.__GLOBAL:a", ":.::.eu:a", ":*:a"] {
            assert_eq!(text.parse::<Subject>().unwrap_err().code, RegistryCode::INVALID_SUBJECT, "{text}");
        }
    }
}
