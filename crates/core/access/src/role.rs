//! Roles, which let an ACL apply to several users.

use std::{fmt, str::FromStr, sync::Arc};

use common::limits::PRINCIPAL_BYTES_MAX;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

/// The principal type prefix for roles in ACLs.
const ROLE: &str = "Role:";

/// The name of a role: `Role:writers`. Cheap to clone.
///
/// A user has the roles stored in the metadata plus those listed in their OIDC token. Like a user
/// name, the part after `Role:` is safe to put in an HTTP header.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, example = "Role:writers")]
pub struct RoleName(Arc<str>);

/// The text is not the name of a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "a role must have the form `Role:<name>`, be at most {PRINCIPAL_BYTES_MAX} bytes long, and contain no \
     control characters or leading or trailing white space"
)]
pub struct InvalidRoleName;

impl RoleName {
    /// Returns the role with this name, given without the `Role:` prefix.
    pub fn new(name: &str) -> Result<Self, InvalidRoleName> {
        format!("{ROLE}{name}").parse()
    }

    /// Returns the name with its prefix, for example `Role:writers`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name without its prefix, for example `writers`.
    pub fn name(&self) -> &str {
        self.0.strip_prefix(ROLE).unwrap_or(&self.0)
    }

    /// Whether a string has the `Role:` prefix. The rest is not validated.
    pub(crate) fn is_named_by(text: &str) -> bool {
        text.starts_with(ROLE)
    }
}

impl FromStr for RoleName {
    type Err = InvalidRoleName;

    fn from_str(text: &str) -> Result<Self, InvalidRoleName> {
        let name = text.strip_prefix(ROLE).ok_or(InvalidRoleName)?;
        let is_valid = !name.is_empty()
            && text.len() <= PRINCIPAL_BYTES_MAX
            && name.trim().len() == name.len()
            && !name.contains(char::is_control);
        if is_valid { Ok(Self(text.into())) } else { Err(InvalidRoleName) }
    }
}

impl TryFrom<String> for RoleName {
    type Error = InvalidRoleName;

    fn try_from(text: String) -> Result<Self, InvalidRoleName> {
        text.parse()
    }
}

impl From<RoleName> for String {
    fn from(role: RoleName) -> Self {
        role.0.as_ref().to_owned()
    }
}

impl fmt::Display for RoleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_have_a_type_and_a_name() {
        for name in ["writers", "/staff/eu", "CN=Zoë, O=dmq"] {
            let role = RoleName::new(name).unwrap();
            assert_eq!((role.as_str(), role.name()), (format!("Role:{name}").as_str(), name));
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        let long = "a".repeat(PRINCIPAL_BYTES_MAX);
        for text in ["", "Role:", "writers", "User:alice", "Role: a", "Role:a\n", &format!("Role:{long}")] {
            assert_eq!(text.parse::<RoleName>(), Err(InvalidRoleName), "{text:?}");
        }
    }
}
