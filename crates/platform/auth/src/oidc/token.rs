//! [`SignedToken`]: the parts of a JSON Web Token (RFC 7519) in its compact form.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde::{Deserialize, de::IgnoredAny};
use thiserror::Error;

/// The maximum length of a token, in bytes. Tokens with hundreds of groups are about 10 kB.
const TOKEN_BYTES_MAX: usize = 48 * 1024;

/// The `typ` values accepted for access tokens. Issuers also sign other kinds, such as logout
/// tokens.
const ACCESS_TOKEN_TYPES: [&str; 4] = ["jwt", "at+jwt", "application/jwt", "application/at+jwt"];

/// The reason why a token is refused. The error message does not contain any part of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("the token is not a signed JWT")]
    Malformed,
    /// The header names an unsupported algorithm, such as `none` or one with a shared secret.
    #[error("the token is not signed with RSA, ECDSA or EdDSA")]
    Algorithm,
    #[error("the issuer does not have the key that signed the token")]
    UnknownKey,
    /// The signature does not match.
    #[error("the signature is invalid")]
    Signature,
    /// A claim is missing or does not have the required value.
    #[error("the claim `{0}` is missing or not accepted")]
    Claim(&'static str),
    /// The user name claim is missing or is not a valid name.
    #[error("the token does not name a user in the claim that `security.oidc.userClaim` selects")]
    User,
    /// The groups are stored elsewhere, or are not strings.
    #[error(
        "the claim that `security.oidc.groupsClaim` selects does not list the user's groups; \
         let the issuer send fewer groups, or select another claim"
    )]
    Groups,
    /// The token is no longer valid.
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
}

/// A token whose signature has not been verified. Only [`Validator`](crate::oidc::Validator) reads
/// its claims.
#[derive(Clone)]
pub struct SignedToken<'a> {
    pub(crate) algorithm: Algorithm,
    pub(crate) key_id: Option<String>,
    /// The text that the signature covers.
    pub(crate) signed: &'a str,
    /// The claims in base64.
    pub(crate) claims: &'a str,
    pub(crate) signature: &'a str,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    typ: Option<String>,
    /// Extensions that a receiver must support. None are supported here.
    crit: Option<IgnoredAny>,
}

impl<'a> SignedToken<'a> {
    /// Parses the compact form: header, claims and signature, separated by dots.
    ///
    /// # Errors
    /// Returns [`TokenError::Malformed`] or [`TokenError::Algorithm`].
    pub fn parse(text: &'a str) -> Result<Self, TokenError> {
        if text.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::Malformed);
        }
        let (signed, signature) = text.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        let header: Header = serde_json::from_slice(&decode(header)?).map_err(|_| TokenError::Malformed)?;
        let is_access_token =
            |typ: &String| ACCESS_TOKEN_TYPES.iter().any(|known| typ.eq_ignore_ascii_case(known));
        if header.crit.is_some() || !header.typ.as_ref().is_none_or(is_access_token) {
            return Err(TokenError::Malformed);
        }
        let algorithm: Algorithm = header.alg.parse().map_err(|_| TokenError::Algorithm)?;
        if algorithm.family() == AlgorithmFamily::Hmac {
            return Err(TokenError::Algorithm);
        }
        Ok(Self { algorithm, key_id: header.kid, signed, claims, signature })
    }
}

/// Decodes unpadded base64url, as used in JSON Web Tokens.
pub(crate) fn decode(text: &str) -> Result<Vec<u8>, TokenError> {
    URL_SAFE_NO_PAD.decode(text).map_err(|_| TokenError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(header: &str) -> Result<(), TokenError> {
        let token = format!("{}.e30.AAAA", URL_SAFE_NO_PAD.encode(header));
        SignedToken::parse(&token).map(|_| ())
    }

    #[test]
    fn only_signatures_with_public_keys_are_accepted() {
        for alg in ["RS256", "RS512", "PS256", "ES256", "ES384", "EdDSA"] {
            assert_eq!(parse(&format!(r#"{{"alg": "{alg}", "kid": "a", "typ": "at+JWT"}}"#)), Ok(()));
        }
        for alg in ["none", "None", "HS256", "HS512", "rs256", ""] {
            assert_eq!(parse(&format!(r#"{{"alg": "{alg}"}}"#)), Err(TokenError::Algorithm), "{alg}");
        }
        for header in [
            "",
            "{}",
            r#"{"alg": "RS256", "alg": "ES256"}"#,
            r#"{"alg": "RS256", "crit": ["exp"]}"#,
            r#"{"alg": "RS256", "typ": "logout+jwt"}"#,
        ] {
            assert_eq!(parse(header), Err(TokenError::Malformed), "{header}");
        }
        for token in ["", "a", "a.b", "..", "e30.e30.", &"a.".repeat(TOKEN_BYTES_MAX)] {
            assert!(SignedToken::parse(token).is_err());
        }
    }
}
