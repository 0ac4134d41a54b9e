//! [`KeySet`]: the public keys of an issuer, from its JSON Web Key Set (RFC 7517).
//!
//! Each key type is used with exactly one algorithm, so a token cannot select a different one.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::Deserialize;
use serde_json::Value;

use crate::token::{Algorithm, SignedToken, TokenError, decode};

/// The maximum number of keys that are used. A token without a key id is checked against all of
/// them.
const KEYS_MAX: usize = 50;

/// The length in bytes of a P-256 coordinate, and of an Ed25519 key.
const COORDINATE_BYTES: usize = 32;

/// The prefix byte of an uncompressed curve point.
const UNCOMPRESSED: u8 = 4;

/// The public keys of an issuer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySet(Vec<IssuerKey>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct IssuerKey {
    id: Option<String>,
    key: PublicKey,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum PublicKey {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256(Vec<u8>),
    Ed25519(Vec<u8>),
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

/// A key in the document. Only the fields for its key type are present.
#[derive(Deserialize)]
struct JsonWebKey {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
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

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no key can verify a token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Verifies the signature of a token.
    pub(crate) fn verify(&self, token: &SignedToken<'_>) -> Result<(), TokenError> {
        let has_id = |key: &IssuerKey| key.id.is_none() || token.key_id.is_none() || key.id == token.key_id;
        let mut error = TokenError::UnknownKey;
        for IssuerKey { key, .. } in self.0.iter().filter(|key| has_id(key)) {
            if key.algorithm() != token.algorithm {
                continue;
            }
            if key.verifies(token.signed.as_bytes(), &token.signature) {
                return Ok(());
            }
            error = TokenError::Signature;
        }
        Err(error)
    }
}

impl IssuerKey {
    fn new(json: JsonWebKey) -> Option<Self> {
        if json.purpose.as_deref().is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let coordinate = |text: Option<&String>| {
            text.and_then(|text| decode(text).ok()).filter(|bytes| bytes.len() == COORDINATE_BYTES)
        };
        let number = |text: Option<&String>| {
            let bytes = text.and_then(|text| decode(text).ok())?;
            let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
            bytes.get(zeros..).map(<[u8]>::to_vec)
        };
        let key = match (json.kty.as_str(), json.crv.as_deref()) {
            ("RSA", _) => {
                PublicKey::Rsa { modulus: number(json.n.as_ref())?, exponent: number(json.e.as_ref())? }
            }
            ("EC", Some("P-256")) => {
                let (x, y) = (coordinate(json.x.as_ref())?, coordinate(json.y.as_ref())?);
                PublicKey::P256([vec![UNCOMPRESSED], x, y].concat())
            }
            ("OKP", Some("Ed25519")) => PublicKey::Ed25519(coordinate(json.x.as_ref())?),
            _ => return None,
        };
        Some(Self { id: json.kid, key })
    }
}

impl PublicKey {
    fn algorithm(&self) -> Algorithm {
        match self {
            Self::Rsa { .. } => Algorithm::Rs256,
            Self::P256(_) => Algorithm::Es256,
            Self::Ed25519(_) => Algorithm::EdDsa,
        }
    }

    fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        let result = match self {
            Self::Rsa { modulus, exponent } => {
                let key = RsaPublicKeyComponents { n: modulus.as_slice(), e: exponent.as_slice() };
                key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
            }
            Self::P256(point) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(message, signature)
            }
            Self::Ed25519(key) => UnparsedPublicKey::new(&ED25519, key).verify(message, signature),
        };
        result.is_ok()
    }
}
