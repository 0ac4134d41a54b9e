//! The user name and password with which this process logs in to servers.
//!
//! Like the certificates, they are set once at startup. Nodes do not need them, because their
//! certificates identify them.

use std::{fmt, sync::OnceLock};

use common::endpoint::is_loopback;
use settings::services_json::SecurityMode;

use crate::process::installed;

static LOGIN: OnceLock<PasswordLogin> = OnceLock::new();

/// A user name with a password or an API token. `Debug` omits the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordLogin {
    /// The name without `User:`.
    pub user: String,
    /// The password or the API token.
    pub password: String,
}

impl fmt::Debug for PasswordLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PasswordLogin({}, ***)", self.user)
    }
}

/// Sets the login to use for all servers from now on. Returns `false` if the process already has
/// one.
pub fn log_in_as(login: PasswordLogin) -> bool {
    LOGIN.set(login).is_ok()
}

/// The user name with which this process logs in, if it uses a password or a token.
pub fn login_user() -> Option<&'static str> {
    LOGIN.get().map(|login| login.user.as_str())
}

/// The login for the server at `host`.
///
/// # Errors
/// Returns an error if the password would be readable on the network.
pub fn login_at(host: &str) -> Result<Option<&'static PasswordLogin>, UnencryptedLogin> {
    let Some(login) = LOGIN.get() else { return Ok(None) };
    // In `optional` mode, a connection may fall back to plaintext.
    let is_encrypted = installed().is_some_and(|tls| tls.mode() == SecurityMode::Required);
    if is_encrypted || is_loopback(host) { Ok(Some(login)) } else { Err(UnencryptedLogin) }
}

/// The connection is not encrypted, so the password is not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the password is sent only over TLS; set `security.mode` to `required`, or specify the CA")]
pub struct UnencryptedLogin;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_stay_on_this_machine_without_tls() {
        assert_eq!(login_at("example.com"), Ok(None));
        let login = PasswordLogin { user: "alice".to_owned(), password: "pencil".to_owned() };
        assert_eq!(format!("{login:?}"), "PasswordLogin(alice, ***)");
        assert_eq!(login_user(), None);
        assert!(log_in_as(login.clone()) && !log_in_as(login.clone()));
        assert_eq!(login_user(), Some("alice"));
        for host in ["localhost", "127.0.0.1", "::1"] {
            assert_eq!(login_at(host), Ok(Some(&login)), "{host}");
        }
        for host in ["example.com", "10.0.0.1", "localhost.example.com"] {
            assert_eq!(login_at(host), Err(UnencryptedLogin), "{host}");
        }
    }
}
