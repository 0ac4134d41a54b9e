//! [`Login`]: the credentials that are attached to a user's forwarded requests.

use axum::{
    extract::FromRequestParts,
    http::{Extensions, HeaderMap, HeaderValue, header, request::Parts},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use common::{PrincipalName, pool::Owner};
use http_api::ErrorCode;
use http_server::ProblemResponse;
use kafka_client::UserCredentials;
use transport::PasswordLogin;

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

/// The sender of a request that has passed the gate. Handlers extract it.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) login: Login,
    /// The name in the login, if the cluster has verified it.
    pub(crate) user: Option<String>,
}

impl Caller {
    /// Fails for a route that needs no login.
    pub(crate) fn of(request: &Extensions) -> Result<Self, ProblemResponse> {
        let missing = || ProblemResponse::because(ErrorCode::Internal, "the route does not check the login");
        request.get::<Self>().cloned().ok_or_else(missing)
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ProblemResponse> {
        Self::of(&parts.extensions)
    }
}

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

    /// Returns the user that this login claims to be. Bearer tokens name none.
    pub(crate) fn user(&self) -> Option<String> {
        match self.credentials()? {
            UserCredentials::Password(login) => Some(login.user),
            UserCredentials::Bearer(_) => None,
        }
    }

    /// Returns the owner for that user. All bearer tokens share one.
    pub(crate) fn owner(&self) -> Owner {
        self.user().map_or_else(|| Owner::User(PrincipalName::anonymous()), |user| owner_named(&user))
    }

    /// Returns the contents of the header, if it is valid.
    pub(crate) fn credentials(&self) -> Option<UserCredentials> {
        let (scheme, value) = self.0.as_ref()?.to_str().ok()?.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(UserCredentials::Bearer(value.trim().to_owned()));
        }
        let text = String::from_utf8(STANDARD.decode(value.trim()).ok()?).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(UserCredentials::Password(PasswordLogin {
            user: user.to_owned(),
            password: password.to_owned(),
        }))
    }

    /// Returns the value of the header.
    pub(crate) fn header(&self) -> Option<HeaderValue> {
        self.0.clone()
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
        let Some(UserCredentials::Password(decoded)) = login.credentials() else { panic!("no password") };
        assert_eq!((decoded.user.as_str(), decoded.password.as_str()), ("alice", "pe:n"));
        assert!(!format!("{login:?}").contains("YWxp"));
        assert_eq!(Login::basic("a:b", "c"), None);
        assert!(Login::default().is_anonymous() && !login.is_anonymous());
    }
}
