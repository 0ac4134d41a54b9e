//! [`KeySet`]: the public keys of an issuer, from its JSON Web Key Set (RFC 7517).

use jsonwebtoken::jwk::KeyOperations;
use jsonwebtoken::{
    DecodingKey, crypto,
    jwk::{AlgorithmParameters, Jwk, PublicKeyUse},
};
use serde::Deserialize;
use serde_json::Value;

use crate::oidc::token::{SignedToken, TokenError, decode};

/// The maximum number of keys that are used. A token without a key id is checked against all of
/// them.
const KEYS_MAX: usize = 50;

/// The public keys of an issuer.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct KeySet(Vec<IssuerKey>);

#[derive(Debug, Clone)]
struct IssuerKey {
    json: Jwk,
    key: DecodingKey,
}

impl PartialEq for IssuerKey {
    fn eq(&self, other: &Self) -> bool {
        self.json == other.json
    }
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

impl KeySet {
    /// Parses an issuer's key set. Keys for other purposes or of other types are ignored.
    ///
    /// # Errors
    /// Returns an error if the text is not a key set.
    pub fn parse(json: &[u8]) -> Result<Self, serde_json::Error> {
        let document: Document = serde_json::from_slice(json)?;
        let keys = document.keys.into_iter().filter_map(|key| serde_json::from_value(key).ok());
        Ok(Self(keys.filter_map(IssuerKey::new).take(KEYS_MAX).collect()))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no key can verify a token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Verifies the signature of a token.
    pub(crate) fn verify(&self, token: &SignedToken<'_>) -> Result<(), TokenError> {
        let mut error = TokenError::UnknownKey;
        for IssuerKey { key, .. } in self.0.iter().filter(|key| key.is_for(token)) {
            if crypto::verify(token.signature, token.signed.as_bytes(), key, token.algorithm).unwrap_or(false)
            {
                return Ok(());
            }
            error = TokenError::Signature;
        }
        Err(error)
    }
}

impl IssuerKey {
    fn new(json: Jwk) -> Option<Self> {
        if json.common.public_key_use.as_ref().is_some_and(|purpose| *purpose != PublicKeyUse::Signature) {
            return None;
        }
        if json
            .common
            .key_operations
            .as_ref()
            .is_some_and(|allowed| !allowed.contains(&KeyOperations::Verify))
        {
            return None;
        }
        // Some issuers add a sign byte (RFC 7518, section 6.3.1.1), which the verifier refuses.
        let number = |text: &str| -> Option<Vec<u8>> {
            Some(decode(text).ok()?.into_iter().skip_while(|byte| *byte == 0).collect())
        };
        let key = match &json.algorithm {
            AlgorithmParameters::RSA(key) => {
                DecodingKey::from_rsa_raw_components(&number(&key.n)?, &number(&key.e)?)
            }
            // Anyone could sign with a published secret.
            AlgorithmParameters::OctetKey(_) => return None,
            _ => DecodingKey::from_jwk(&json).ok()?,
        };
        Some(Self { json, key })
    }

    fn is_for(&self, token: &SignedToken<'_>) -> bool {
        let id = &self.json.common.key_id;
        (id.is_none() || token.key_id.is_none() || *id == token.key_id)
            && self.key.family() == token.algorithm.family()
            // If the issuer names an algorithm, a token cannot select another (RFC 8725, section
            // 3.1).
            && self.json.common.key_algorithm.as_ref().is_none_or(|named| *named == token.algorithm.into())
    }
}
