//! [`Login`]: the credentials that are attached to a user's forwarded requests.

use axum::http::{HeaderMap, HeaderValue, header};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use common::{PrincipalName, pool::Owner};

/// Returns the owner for a user name. Invalid names, which only a cluster without users accepts,
/// share one owner.
pub(crate) fn owner_named(user: &str) -> Owner {
    Owner::User(PrincipalName::of_user(user).unwrap_or_else(|_| PrincipalName::anonymous()))
}

/// The `authorization` header for a user's forwarded requests. The default represents a client that
/// has not logged in.
///
/// The console has no permissions of its own. The processes of the cluster check each request.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Login(Option<HeaderValue>);

impl Login {
    /// Creates a login from a user name and a password or API token. Returns `None` if they cannot
    /// be sent in a header.
    pub(crate) fn basic(user: &str, password: &str) -> Option<Self> {
        // A colon ends the user name (RFC 7617).
        if user.contains(':') {
            return None;
        }
        let text = STANDARD.encode(format!("{user}:{password}"));
        HeaderValue::try_from(format!("Basic {text}")).ok().map(Self::new)
    }

    /// Returns the login that a client such as `curl` sent in its own `authorization` header.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        headers.get(header::AUTHORIZATION).cloned().map(Self::new)
    }

    fn new(mut value: HeaderValue) -> Self {
        // Hides it in debug output.
        value.set_sensitive(true);
        Self(Some(value))
    }

    /// Whether the client has not logged in.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the size of the header, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, HeaderValue::len)
    }

    /// Returns the user that this login claims to be. Bearer tokens name none, and share one owner.
    pub(crate) fn owner(&self) -> Owner {
        let user = || {
            let (_, encoded) = self.0.as_ref()?.to_str().ok()?.split_once(' ')?;
            let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
            Some(owner_named(text.split_once(':')?.0))
        };
        user().unwrap_or_else(|| Owner::User(PrincipalName::anonymous()))
    }

    /// Adds the header to a forwarded request.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        if let Some(value) = &self.0 {
            headers.insert(header::AUTHORIZATION, value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_sent_as_basic_authentication() {
        let login = Login::basic("alice", "pe:n").unwrap();
        let mut headers = HeaderMap::new();
        login.add_to(&mut headers);
        assert_eq!(headers[header::AUTHORIZATION], "Basic YWxpY2U6cGU6bg==");
        assert_eq!(Login::of(&headers), Some(login.clone()));
        assert!(!format!("{login:?}").contains("YWxp"));
        assert_eq!(Login::basic("a:b", "c"), None);
        assert!(Login::default().is_anonymous() && !login.is_anonymous());
    }
}
