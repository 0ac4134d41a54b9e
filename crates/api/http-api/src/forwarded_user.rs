//! [`ForwardedUser`]: the user on whose behalf a broker sends a request to a controller or another
//! broker.

use std::{fmt, net::IpAddr};

use access::{RoleName, WorkOwner};
use common::PrincipalName;

/// Follows the address if the user has logged in with a password or an API token.
const STORED_LOGIN: &str = "stored ";

/// The user on whose behalf a broker sends a request, in the header
/// [`ON_BEHALF_OF`](crate::headers::ON_BEHALF_OF). The text form is `10.0.0.7 User:alice`, or
/// `10.0.0.7 ["Role:staff"] User:alice` with roles, or `10.0.0.7 stored User:alice`.
///
/// Any client can send this header. Servers trust it only if the request proves that it comes from
/// a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedUser {
    /// The user, as authenticated by the broker.
    pub principal: PrincipalName,
    /// The address from which the user is connected to the broker.
    pub address: IpAddr,
    /// The roles from the user's OIDC token. The receiver reads all other roles from the metadata.
    pub roles: Vec<RoleName>,
    /// See [`WorkOwner::has_stored_login`].
    pub has_stored_login: bool,
}

impl ForwardedUser {
    /// Parses the value of the header.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let (address, rest) = std::str::from_utf8(value).ok()?.split_once(' ')?;
        let (has_stored_login, rest) = rest.strip_prefix(STORED_LOGIN).map_or((false, rest), |it| (true, it));
        let (roles, principal) = if rest.starts_with('[') { parse_roles(rest)? } else { (Vec::new(), rest) };
        Some(Self {
            principal: principal.parse().ok()?,
            address: address.parse().ok()?,
            roles,
            has_stored_login,
        })
    }
}

impl From<ForwardedUser> for WorkOwner {
    fn from(ForwardedUser { principal, address, roles, has_stored_login }: ForwardedUser) -> Self {
        Self { principal, address, roles, has_stored_login }
    }
}

/// Parses the leading JSON array of roles. Returns the roles and the text after the following
/// space.
fn parse_roles(text: &str) -> Option<(Vec<RoleName>, &str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Vec<RoleName>>();
    let roles = values.next()?.ok()?;
    let rest = text.get(values.byte_offset()..)?;
    Some((roles, rest.strip_prefix(' ')?))
}

impl fmt::Display for ForwardedUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.address)?;
        if self.has_stored_login {
            f.write_str(STORED_LOGIN)?;
        }
        if !self.roles.is_empty() {
            write!(f, "{} ", serde_json::to_string(&self.roles).map_err(|_| fmt::Error)?)?;
        }
        write!(f, "{}", self.principal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_form_can_be_parsed() {
        for (text, roles) in [
            ("10.0.0.7 User:alice", 0),
            ("10.0.0.7 stored User:alice", 0),
            ("::1 User:CN=Zoë, O=dmq", 0),
            (r#"10.0.0.7 ["Role:a] User:\"b\"","Role:é"] User:alice"#, 2),
        ] {
            let user = ForwardedUser::parse(text.as_bytes()).unwrap();
            assert_eq!((user.to_string().as_str(), user.roles.len()), (text, roles));
        }
        for text in [
            "",
            "User:alice",
            "10.0.0.7",
            "10.0.0.7 alice",
            "10.0.0.7  User:alice",
            "h User:alice",
            r#"10.0.0.7 ["Role:a" User:alice"#,
            r#"10.0.0.7 ["Role:a"]User:alice"#,
            r#"10.0.0.7 ["a"] User:alice"#,
        ] {
            assert_eq!(ForwardedUser::parse(text.as_bytes()), None, "{text}");
        }
        assert_eq!(ForwardedUser::parse(b"10.0.0.7 User:\xff"), None);
    }
}
