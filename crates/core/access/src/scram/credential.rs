//! The stored form of a password.

use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use thiserror::Error;

use super::ScramMechanism;
use crate::{
    limits::{SCRAM_ITERATIONS_MAX, SCRAM_ITERATIONS_MIN, SCRAM_SALT_BYTES_MAX},
    secret::{self, SecretBytes},
};

/// The keys that a server needs to check a password. They do not contain the password, but they are
/// secret: an attacker with these keys and a recorded login can log in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScramCredential {
    pub mechanism: ScramMechanism,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
    /// The salt and the keys. Empty in copies from which secrets were removed; such a credential
    /// accepts no password.
    #[serde(default, skip_serializing_if = "ScramKeys::is_empty")]
    pub secret: ScramKeys,
}

/// The secret part of a [`ScramCredential`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScramKeys {
    #[serde(with = "secret::stored")]
    pub salt: SecretBytes,
    /// `StoredKey` in RFC 5802: verifies a client's proof.
    #[serde(with = "secret::stored")]
    pub stored_key: SecretBytes,
    /// `ServerKey` in RFC 5802: signs the server-final-message.
    #[serde(with = "secret::stored")]
    pub server_key: SecretBytes,
}

/// The reason why a credential is not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidScramCredential {
    /// The number of iterations is out of range.
    #[error(
        "iterations is {iterations}; it must be between {SCRAM_ITERATIONS_MIN} and {SCRAM_ITERATIONS_MAX}"
    )]
    Iterations { iterations: u32 },
    /// The salt is empty or too long.
    #[error("the salt is {bytes} bytes long; it must be 1 to {SCRAM_SALT_BYTES_MAX} bytes")]
    Salt {
        /// The length of the salt.
        bytes: usize,
    },
    #[error("a key is {bytes} bytes long; {mechanism} requires {}", mechanism.key_length())]
    Key {
        mechanism: ScramMechanism,
        /// The length of the key.
        bytes: usize,
    },
}

impl ScramKeys {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl ScramCredential {
    /// Derives the credential from a password. This takes milliseconds.
    pub fn from_password(mechanism: ScramMechanism, password: &[u8], salt: &[u8], iterations: u32) -> Self {
        let salted = mechanism.salt_password(password, salt, iterations);
        Self::from_salted_password(mechanism, &salted, salt, iterations)
    }

    /// Derives the credential from a password that the client has salted, as in
    /// `AlterUserScramCredentials`.
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salted_password: &[u8],
        salt: &[u8],
        iterations: u32,
    ) -> Self {
        let client_key = mechanism.hmac(salted_password, b"Client Key");
        let secret = ScramKeys {
            salt: SecretBytes::new(salt),
            stored_key: SecretBytes::new(&mechanism.hash(&client_key)),
            server_key: SecretBytes::new(&mechanism.hmac(salted_password, b"Server Key")),
        };
        Self { mechanism, iterations, secret }
    }

    /// Whether `password` is correct, for SASL PLAIN and HTTP Basic. This takes milliseconds.
    pub fn accepts(&self, password: &[u8]) -> bool {
        let derived =
            Self::from_password(self.mechanism, password, self.secret.salt.expose(), self.iterations);
        self.is_complete() & (derived.secret.stored_key == self.secret.stored_key)
    }

    /// Checks the number of iterations and the lengths of the salt and the keys.
    ///
    /// # Errors
    /// Returns the first violated rule.
    pub fn validate(&self) -> Result<(), InvalidScramCredential> {
        let mechanism = self.mechanism;
        let iterations = self.iterations;
        if !(SCRAM_ITERATIONS_MIN..=SCRAM_ITERATIONS_MAX).contains(&iterations) {
            return Err(InvalidScramCredential::Iterations { iterations });
        }
        let salt = self.secret.salt.expose().len();
        if !(1..=SCRAM_SALT_BYTES_MAX).contains(&salt) {
            return Err(InvalidScramCredential::Salt { bytes: salt });
        }
        for key in [&self.secret.stored_key, &self.secret.server_key] {
            let bytes = key.expose().len();
            if bytes != mechanism.key_length() {
                return Err(InvalidScramCredential::Key { mechanism, bytes });
            }
        }
        Ok(())
    }

    /// Whether the credential has its secrets.
    pub fn is_complete(&self) -> bool {
        self.secret.stored_key.expose().len() == self.mechanism.key_length()
    }

    /// Whether `client_key` is the client's key. The comparison runs in constant time.
    pub(super) fn accepts_client_key(&self, client_key: &[u8]) -> bool {
        self.mechanism.hash(client_key).ct_eq(self.secret.stored_key.expose()).into()
    }
}
