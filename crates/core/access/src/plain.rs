//! SASL PLAIN (RFC 4616), and other logins that send the password itself, such as HTTP Basic.

use std::fmt;

use common::{Principal, PrincipalName};

use crate::scram::{Decoy, ScramCredential, ScramError, ScramMechanism};

/// A user name and a password that a client sent.
#[derive(Clone, PartialEq, Eq)]
pub struct PlainLogin {
    user: String,
    password: String,
}

impl PlainLogin {
    /// Creates the login from the parts of an `Authorization: Basic` header.
    pub fn new(user: String, password: String) -> Self {
        Self { user, password }
    }

    /// Parses the SASL message: authorization id, user and password, separated by NUL.
    ///
    /// # Errors
    /// Returns [`ScramError::Malformed`], or [`ScramError::Credentials`] if the client wants to act
    /// as another user.
    pub fn parse(message: &[u8]) -> Result<Self, ScramError> {
        let message =
            std::str::from_utf8(message).map_err(|_| ScramError::Malformed("the message is not UTF-8"))?;
        let parts: Vec<_> = message.splitn(4, '\0').collect();
        let [authorization_id, user, password] = *parts.as_slice() else {
            return Err(ScramError::Malformed("the message does not have three parts"));
        };
        if user.is_empty() || password.is_empty() {
            return Err(ScramError::Malformed("the user name or the password is empty"));
        }
        if !authorization_id.is_empty() && authorization_id != user {
            return Err(ScramError::Credentials);
        }
        Ok(Self { user: user.to_owned(), password: password.to_owned() })
    }

    /// The user name that the client claims, without `User:`.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The password, which can also be an [API token](crate::ApiToken).
    pub fn password(&self) -> &str {
        &self.password
    }

    /// Compares the password with the user's credential, if the user exists. This takes
    /// milliseconds, even for unknown users.
    ///
    /// # Errors
    /// Returns [`ScramError::Credentials`] if the user does not exist or the password is wrong.
    pub fn verify(
        &self,
        credential: Option<&ScramCredential>,
        decoy: Decoy<'_>,
    ) -> Result<Principal, ScramError> {
        let invented = decoy.credential(ScramMechanism::Sha256, &self.user);
        let is_valid = credential.unwrap_or(&invented).accepts(self.password.as_bytes());
        match (credential, PrincipalName::of_user(&self.user)) {
            (Some(_), Ok(name)) if is_valid => Ok(Principal::authenticated(name)),
            _ => Err(ScramError::Credentials),
        }
    }
}

impl fmt::Debug for PlainLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Hide the user name too, because users sometimes type their password into that field.
        f.write_str("PlainLogin(***)")
    }
}
