//! [`BearerMessage`]: the first message of SASL OAUTHBEARER (RFC 7628).

use std::fmt;

/// The character between the fields.
const SEPARATOR: char = '\u{1}';

/// The response to an invalid token. The client sends another message before the login fails.
pub const INVALID_TOKEN: &[u8] = br#"{"status":"invalid_token"}"#;

/// A token that a client sent.
#[derive(Clone, PartialEq, Eq)]
pub struct BearerMessage {
    authorization_id: String,
    token: String,
}

impl BearerMessage {
    /// Parses `n,a=<authorization id>,^Aauth=Bearer <token>^A^A`. Other fields are ignored.
    pub fn parse(message: &[u8]) -> Option<Self> {
        let message = std::str::from_utf8(message).ok()?;
        // The first part would select channel binding, which clients do not use with tokens.
        let (binding, rest) = message.split_once(',')?;
        let (authorization, fields) = rest.split_once(',')?;
        if !matches!(binding, "n" | "y") || !fields.starts_with(SEPARATOR) {
            return None;
        }
        let authorization_id = match authorization {
            "" => String::new(),
            id => id.strip_prefix("a=")?.replace("=2C", ",").replace("=3D", "="),
        };
        let credentials = fields.split(SEPARATOR).find_map(|field| field.strip_prefix("auth="))?;
        let (scheme, token) = credentials.split_once(' ')?;
        let is_valid = scheme.eq_ignore_ascii_case("bearer") && !token.trim().is_empty();
        is_valid.then(|| Self { authorization_id, token: token.trim().to_owned() })
    }

    pub fn token(&self) -> &str {
        &self.token
    }

    /// Whether the client wants to act as `user`, which is the name in the token. A client cannot
    /// act as another user.
    pub fn is_for(&self, user: &str) -> bool {
        self.authorization_id.is_empty() || self.authorization_id == user
    }
}

impl fmt::Debug for BearerMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BearerMessage(***)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_contains_a_token() {
        for (text, user) in [
            ("n,,|auth=Bearer a.b.c||", ""),
            ("n,a=al=2Cice,|host=h|port=1|auth=bearer a.b.c|extension=x||", "al,ice"),
        ] {
            let message = BearerMessage::parse(text.replace('|', "\u{1}").as_bytes()).unwrap();
            assert_eq!(message.token(), "a.b.c");
            assert!(message.is_for(user) && message.is_for("eve") == user.is_empty());
            assert_eq!(format!("{message:?}"), "BearerMessage(***)");
        }
        for text in ["", "n,,", "n,,|", "n,,|auth=Bearer ||", "n,,|auth=Basic a||", "p=x,,|auth=Bearer a||"] {
            assert_eq!(BearerMessage::parse(text.replace('|', "\u{1}").as_bytes()), None, "{text}");
        }
    }
}
