//! API tokens. Kafka clients use them as a password, HTTP clients in `Authorization: Bearer`.
//!
//! A token has the form `dmq_<32 characters><6 check characters>`. The random part has 160 bits,
//! and the check characters are a hash of it, so that secret scanners can recognize tokens in
//! source code and logs.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::secret::{self, SecretBytes};

const PREFIX: &str = "dmq_";
/// The RFC 4648 base32 alphabet, in lowercase.
const DIGITS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const CHECK_LENGTH: usize = 6;
/// The length of a SHA-256 hash.
const DIGEST_LENGTH: usize = 32;

/// A token in the form that users receive. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiToken(String);

impl ApiToken {
    /// Creates a token from random bytes, which the caller obtains from the operating system.
    pub fn new(random: [u8; 20]) -> Self {
        let body = encode(&random);
        let check = check_characters(&body);
        Self(format!("{PREFIX}{body}{check}"))
    }

    /// Parses `text` as a token. Returns `None` for anything else, such as an ordinary password.
    pub fn parse(text: &str) -> Option<Self> {
        let body_and_check = text.strip_prefix(PREFIX)?;
        let (body, check) = body_and_check.split_at_checked(32)?;
        (check_characters(body) == check).then(|| Self(text.to_owned()))
    }

    /// The text for the user. It is shown only once.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// The hash that is stored instead of the token.
    pub fn digest(&self) -> SecretBytes {
        SecretBytes::new(&Sha256::digest(&self.0))
    }
}

impl fmt::Debug for ApiToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiToken(***)")
    }
}

/// The stored form of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenCredential {
    /// The expiry time, in ms since 1970.
    pub expires_at_ms: u64,
    /// The hash of the token.
    #[serde(default, skip_serializing_if = "TokenKey::is_empty")]
    pub secret: TokenKey,
}

/// The secret part of a [`TokenCredential`]. Empty in copies from which secrets were removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenKey {
    /// See [`ApiToken::digest`].
    #[serde(with = "secret::stored")]
    pub digest: SecretBytes,
}

impl TokenKey {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl TokenCredential {
    /// Whether `token` is this token and still valid at `now_ms`.
    pub fn accepts(&self, token: &ApiToken, now_ms: u64) -> bool {
        token.digest() == self.secret.digest && now_ms < self.expires_at_ms
    }

    /// Whether the credential has its secret.
    pub fn is_complete(&self) -> bool {
        self.secret.digest.expose().len() == DIGEST_LENGTH
    }
}

/// Generates a password with 128 random bits. It consists of letters and digits, because some
/// clients escape other characters incorrectly.
pub fn generate_password(random: [u8; 16]) -> String {
    encode(&random)
}

fn encode(bytes: &[u8]) -> String {
    let mut text = String::new();
    let mut buffer = 0_u32;
    let mut bits = 0;
    let digit = |value: u32| DIGITS.get((value & 31) as usize).map_or('a', |digit| char::from(*digit));
    for byte in bytes {
        buffer = (buffer << 8) | u32::from(*byte);
        bits += 8;
        while bits >= 5 {
            bits -= 5;
            text.push(digit(buffer >> bits));
        }
    }
    if bits > 0 {
        text.push(digit(buffer << (5 - bits)));
    }
    text
}

fn check_characters(body: &str) -> String {
    let mut check = encode(&Sha256::digest(body));
    check.truncate(CHECK_LENGTH);
    check
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_have_a_recognizable_form() {
        let token = ApiToken::new([0xff; 20]);
        assert_eq!(token.expose().len(), 42);
        assert!(token.expose().starts_with("dmq_77777777777777777777777777777777"));
        assert_eq!(ApiToken::parse(token.expose()), Some(token.clone()));
        assert_eq!(format!("{token:?}"), "ApiToken(***)");
        let mut typo = token.expose().to_owned();
        typo.replace_range(4..5, "a");
        for text in [&typo, "", "dmq_", "hunter2", &token.expose()[..41], &format!("{}a", token.expose())] {
            assert_eq!(ApiToken::parse(text), None, "{text}");
        }
    }

    #[test]
    fn base32_follows_the_rfc() {
        assert_eq!(
            [&b""[..], b"f", b"fo", b"foo", b"foob", b"fooba", b"foobar"].map(encode),
            ["", "my", "mzxq", "mzxw6", "mzxw6yq", "mzxw6ytb", "mzxw6ytboi"]
        );
        assert_eq!(generate_password([7; 16]).len(), 26);
    }

    #[test]
    fn expired_and_other_tokens_are_rejected() {
        let token = ApiToken::new([1; 20]);
        let secret = TokenKey { digest: token.digest() };
        let credential = TokenCredential { expires_at_ms: 1_000, secret };
        assert!(credential.accepts(&token, 999) && credential.is_complete());
        assert!(!credential.accepts(&token, 1_000));
        assert!(!credential.accepts(&ApiToken::new([2; 20]), 0));
        let redacted = TokenCredential { secret: TokenKey::default(), ..credential };
        assert!(!redacted.accepts(&token, 0) && !redacted.is_complete());
    }
}
