//! Users: their names, and the proof that a client is one of them.
//!
//! A [`PrincipalName`] is a string from a rule, a file or a header and proves nothing. A
//! [`Principal`] is a user that an authenticator has verified.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::limits::PRINCIPAL_BYTES_MAX;

/// The only principal type, as in Kafka.
const USER: &str = "User:";

const ANONYMOUS: &str = "User:ANONYMOUS";

/// The name that stands for all users in Kafka's access rules.
const EVERYONE: &str = "*";

/// The name of a user, as in Kafka: `User:alice`. Cheap to clone.
///
/// The part after `User:` is neither empty nor `*`. It has no control characters and does not start
/// or end with white space, so that it can be the value of an HTTP header.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, example = "User:alice")]
pub struct PrincipalName(Arc<str>);

/// The reason why a string is not a valid principal name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidPrincipalName {
    /// The text does not start with `User:`.
    #[error("the principal does not start with `User:`; write `User:alice`")]
    Type,
    #[error("the principal is {length} bytes long; the maximum is {PRINCIPAL_BYTES_MAX}")]
    TooLong {
        /// The length of the text, in bytes.
        length: usize,
    },
    /// The part after `User:` is not a valid user name.
    #[error(
        "the user name must not be empty or `*`, or contain control characters or leading or trailing \
         white space"
    )]
    Name,
}

impl PrincipalName {
    /// Returns the name of clients that have not authenticated: `User:ANONYMOUS`.
    pub fn anonymous() -> Self {
        Self(ANONYMOUS.into())
    }

    /// Whether this is the name of clients that have not authenticated.
    pub fn is_anonymous(&self) -> bool {
        *self.0 == *ANONYMOUS
    }

    /// Returns the principal for a user name without a type prefix, such as `alice`.
    pub fn of_user(user: &str) -> Result<Self, InvalidPrincipalName> {
        format!("{USER}{user}").parse()
    }

    /// Returns the name with its type, for example `User:alice`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name without its type, for example `alice`.
    pub fn user(&self) -> &str {
        self.0.strip_prefix(USER).unwrap_or(&self.0)
    }
}

impl std::str::FromStr for PrincipalName {
    type Err = InvalidPrincipalName;

    fn from_str(text: &str) -> Result<Self, InvalidPrincipalName> {
        if text.len() > PRINCIPAL_BYTES_MAX {
            return Err(InvalidPrincipalName::TooLong { length: text.len() });
        }
        let user = text.strip_prefix(USER).ok_or(InvalidPrincipalName::Type)?;
        let is_valid = !user.is_empty()
            && user != EVERYONE
            && user.trim().len() == user.len()
            && !user.contains(char::is_control);
        if is_valid { Ok(Self(text.into())) } else { Err(InvalidPrincipalName::Name) }
    }
}

impl TryFrom<String> for PrincipalName {
    type Error = InvalidPrincipalName;

    fn try_from(text: String) -> Result<Self, InvalidPrincipalName> {
        text.parse()
    }
}

impl From<PrincipalName> for String {
    fn from(name: PrincipalName) -> Self {
        name.0.as_ref().to_owned()
    }
}

impl fmt::Display for PrincipalName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An authenticated user, on which authorization decisions are based.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal(PrincipalName);

impl Principal {
    /// Creates the principal of a client that has proven to be this user.
    ///
    /// Only authenticators call this function. `cargo xtask tidy` enforces this with a list of
    /// allowed files.
    pub fn authenticated(name: PrincipalName) -> Self {
        Self(name)
    }

    pub fn name(&self) -> &PrincipalName {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_a_type_and_a_user() {
        for text in ["User:alice", "User:CN=Zoë, O=dmq", "User:a:b", "User:ANONYMOUS", "User:**"] {
            let name: PrincipalName = text.parse().unwrap();
            assert_eq!((name.as_str(), name.user()), (text, &text[5..]));
            assert_eq!(PrincipalName::of_user(name.user()), Ok(name.clone()));
            let json = serde_json::to_string(&name).unwrap();
            assert_eq!(serde_json::from_str::<PrincipalName>(&json).unwrap(), name);
        }
        assert_eq!("User:ANONYMOUS".parse(), Ok(PrincipalName::anonymous()));
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in ["", "alice", "user:alice", "Group:staff", " User:alice"] {
            assert_eq!(text.parse::<PrincipalName>(), Err(InvalidPrincipalName::Type), "{text:?}");
        }
        for text in ["User:", "User:*", "User: alice", "User:alice ", "User:a\nb", "User:a\u{85}b"] {
            assert_eq!(text.parse::<PrincipalName>(), Err(InvalidPrincipalName::Name), "{text:?}");
        }
        let longest = format!("User:{}", "a".repeat(PRINCIPAL_BYTES_MAX - 5));
        assert!(longest.parse::<PrincipalName>().is_ok());
        let too_long = Err(InvalidPrincipalName::TooLong { length: PRINCIPAL_BYTES_MAX + 1 });
        assert_eq!(format!("{longest}a").parse::<PrincipalName>(), too_long);
        assert!(serde_json::from_str::<PrincipalName>("\"alice\"").is_err());
    }
}
