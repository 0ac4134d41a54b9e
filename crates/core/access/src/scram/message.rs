//! Parses client messages.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::ScramError;

/// The maximum length of a client's nonce. The response echoes it, so the limit bounds memory use.
const NONCE_BYTES_MAX: usize = 1_024;

/// The client-first-message: `n,,n=alice,r=..`. Its strings are not trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFirst {
    /// The GS2 header that precedes the message, for example `n,,`. The client-final-message
    /// repeats it.
    pub(super) gs2_header: String,
    /// The message without the header, as received. It is part of the proof.
    pub(super) bare: String,
    user: String,
    pub(super) nonce: String,
}

impl ClientFirst {
    /// Parses the message.
    ///
    /// # Errors
    /// Returns [`ScramError::Malformed`], or [`ScramError::Credentials`] if the client wants to act
    /// as another user.
    pub fn parse(message: &[u8]) -> Result<Self, ScramError> {
        let message =
            std::str::from_utf8(message).map_err(|_| malformed("the first message is not UTF-8"))?;
        let mut parts = message.splitn(3, ',');
        let (Some(binding), Some(authorization_id), Some(bare)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(malformed("the first message is incomplete"));
        };
        if !matches!(binding, "n" | "y") {
            return Err(malformed("channel binding is not supported"));
        }
        let mut attributes = bare.split(',');
        // This rejects mandatory extensions, which would appear here as `m=`.
        let name =
            attributes.next().and_then(|it| it.strip_prefix("n=")).ok_or_else(|| malformed("expected n="))?;
        let nonce =
            attributes.next().and_then(|it| it.strip_prefix("r=")).ok_or_else(|| malformed("expected r="))?;
        if !(1..=NONCE_BYTES_MAX).contains(&nonce.len()) || !nonce.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(malformed("the nonce is invalid"));
        }
        let user = decode_name(name)?;
        let acts_as = match authorization_id.strip_prefix("a=") {
            Some(name) => decode_name(name)?,
            None if authorization_id.is_empty() => user.clone(),
            None => return Err(malformed("expected a=")),
        };
        if acts_as != user {
            return Err(ScramError::Credentials);
        }
        let gs2_header = format!("{binding},{authorization_id},");
        Ok(Self { gs2_header, bare: bare.to_owned(), nonce: nonce.to_owned(), user: user.into_owned() })
    }

    /// The user name that the client claims, without `User:`.
    pub fn user(&self) -> &str {
        &self.user
    }
}

/// The client-final-message: `c=..,r=..,p=..`.
pub(super) struct ClientFinal<'a> {
    /// The message without the proof, as received. It is part of the proof.
    pub(super) without_proof: &'a str,
    pub(super) gs2_header: Vec<u8>,
    pub(super) nonce: &'a str,
    pub(super) proof: Vec<u8>,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Result<Self, ScramError> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the last message is not UTF-8"))?;
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or_else(|| malformed("expected p="))?;
        let mut attributes = without_proof.split(',');
        let binding =
            attributes.next().and_then(|it| it.strip_prefix("c=")).ok_or_else(|| malformed("expected c="))?;
        let nonce =
            attributes.next().and_then(|it| it.strip_prefix("r=")).ok_or_else(|| malformed("expected r="))?;
        let decode = |text: &str| STANDARD.decode(text).map_err(|_| malformed("a value is not base64"));
        Ok(Self { without_proof, gs2_header: decode(binding)?, nonce, proof: decode(proof)? })
    }
}

/// Decodes `=2C` and `=3D`.
fn decode_name(name: &str) -> Result<Cow<'_, str>, ScramError> {
    if name.is_empty() {
        return Err(malformed("the user name is empty"));
    }
    if !name.contains('=') {
        return Ok(name.into());
    }
    let mut decoded = String::with_capacity(name.len());
    let mut parts = name.split('=');
    decoded.push_str(parts.next().unwrap_or_default());
    for part in parts {
        let (character, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            (None, None) => return Err(malformed("the user name contains an unescaped `=`")),
        };
        decoded.push(character);
        decoded.push_str(rest);
    }
    Ok(decoded.into())
}

fn malformed(detail: &'static str) -> ScramError {
    ScramError::Malformed(detail)
}
