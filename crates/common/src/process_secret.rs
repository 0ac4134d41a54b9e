//! A secret for each run of a process. It proves that a request comes from that process.
//!
//! A process generates the secret when it starts, keeps it in memory and publishes only its
//! [`SecretDigest`]: a broker in its registration, a metadata node at its configured address. Each
//! request to another node contains the secret, and the receiver compares its digest with the
//! published one. Clients that know the digest cannot compute the secret.
//!
//! This protects plaintext connections from forged requests, but not from attackers who can read
//! the traffic.

use std::fmt;

use sha2::{Digest as _, Sha256};
use thiserror::Error;
use utoipa::ToSchema;

use crate::hex_text::impl_hex_text;

/// The length of a secret and of its digest.
const BYTES: usize = 32;

/// The secret of one process. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct ProcessSecret([u8; BYTES]);

/// The SHA-256 digest of a [`ProcessSecret`]. It is public, and is written in JSON as 64
/// hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(value_type = String, example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08")]
pub struct SecretDigest([u8; BYTES]);

/// The text is not 64 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected {} hexadecimal digits", 2 * BYTES)]
pub struct InvalidHex;

impl ProcessSecret {
    /// Creates a secret from random bytes, which the caller obtains from the operating system.
    pub fn new(random: [u8; BYTES]) -> Self {
        Self(random)
    }

    /// Returns the digest to publish.
    pub fn digest(&self) -> SecretDigest {
        SecretDigest(Sha256::digest(self.0).into())
    }

    /// Derives the secret for requests to one recipient. The recipient cannot use it for requests
    /// to others.
    #[must_use]
    pub fn for_recipient(&self, id: u64) -> Self {
        Self(Sha256::new().chain_update(self.0).chain_update(id.to_be_bytes()).finalize().into())
    }

    /// Returns the form sent in requests: 64 hexadecimal digits.
    pub fn to_hex(&self) -> String {
        hex::encode(self.0)
    }
}

impl SecretDigest {
    /// Whether this is the digest of `secret`. The comparison's timing reveals nothing about the
    /// secret, because only digests are compared.
    pub fn matches(&self, secret: &ProcessSecret) -> bool {
        secret.digest() == *self
    }
}

impl std::str::FromStr for ProcessSecret {
    type Err = InvalidHex;

    fn from_str(text: &str) -> Result<Self, InvalidHex> {
        hex::FromHex::from_hex(text).map(Self).map_err(|_| InvalidHex)
    }
}

impl fmt::Debug for ProcessSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProcessSecret(..)")
    }
}

impl_hex_text!(SecretDigest, InvalidHex);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_matches_only_its_own_secret() {
        let secret = ProcessSecret::new([7; BYTES]);
        assert!(secret.digest().matches(&secret));
        assert!(!secret.digest().matches(&ProcessSecret::new([8; BYTES])));
    }

    #[test]
    fn recipients_get_different_secrets() {
        let secret = ProcessSecret::new([7; BYTES]);
        let first = secret.for_recipient(1);
        assert_eq!(first, secret.for_recipient(1));
        assert_ne!(first, secret.for_recipient(2));
        assert!(!secret.digest().matches(&first));
    }

    #[test]
    fn text_and_json_forms_are_parsed_to_the_same_value() {
        let secret = ProcessSecret::new(std::array::from_fn(|index| index as u8 * 8));
        assert_eq!(secret.to_hex().parse(), Ok(secret.clone()));
        let json = serde_json::to_string(&secret.digest()).unwrap();
        assert_eq!(serde_json::from_str::<SecretDigest>(&json).unwrap(), secret.digest());
    }

    #[test]
    fn invalid_hexadecimal_digits_are_rejected() {
        for text in ["", "00", &"g".repeat(64), &"0".repeat(63), &"0".repeat(66), &"é".repeat(32)] {
            assert_eq!(text.parse::<ProcessSecret>(), Err(InvalidHex), "{text}");
        }
    }

    #[test]
    fn debug_does_not_show_the_secret() {
        assert_eq!(format!("{:?}", ProcessSecret::new([7; BYTES])), "ProcessSecret(..)");
    }
}
