//! [`SigningKey`]: the private key of an issuer, for tests. [`key_set`] publishes several keys.

#![expect(clippy::unwrap_used, reason = "only tests use this module")]

use aws_lc_rs::{
    encoding::AsDer as _,
    rsa::KeySize,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, RsaKeyPair},
};
use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use serde_json::{Value, json};

use crate::oidc::KeySet;

/// The length of the PKCS #8 header in front of a 2048-bit RSA key.
const PKCS8_HEADER_BYTES: usize = 26;

/// A new key with its id.
#[derive(Debug, Clone)]
pub struct SigningKey {
    id: String,
    algorithm: Algorithm,
    key: EncodingKey,
}

impl SigningKey {
    /// Creates an RSA key, which signs with RS256.
    pub fn rsa(id: &str) -> Self {
        let der = RsaKeyPair::generate(KeySize::Rsa2048).unwrap().as_der().unwrap();
        let key = EncodingKey::from_rsa_der(der.as_ref().get(PKCS8_HEADER_BYTES..).unwrap());
        Self { id: id.to_owned(), algorithm: Algorithm::RS256, key }
    }

    /// Creates a P-256 key, which signs with ES256.
    pub fn p256(id: &str) -> Self {
        let der = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap().to_pkcs8v1().unwrap();
        Self { id: id.to_owned(), algorithm: Algorithm::ES256, key: EncodingKey::from_ec_der(der.as_ref()) }
    }

    /// Creates an Ed25519 key, which signs with EdDSA.
    pub fn ed25519(id: &str) -> Self {
        let der = Ed25519KeyPair::generate().unwrap().to_pkcs8v1().unwrap();
        Self { id: id.to_owned(), algorithm: Algorithm::EdDSA, key: EncodingKey::from_ed_der(der.as_ref()) }
    }

    /// Returns the same key with another algorithm of its family.
    pub fn with_algorithm(&self, algorithm: Algorithm) -> Self {
        Self { algorithm, ..self.clone() }
    }

    /// Returns the public key as an entry for the issuer's key set.
    pub fn public_key(&self) -> Value {
        let mut key = Jwk::from_encoding_key(&self.key, self.algorithm).unwrap();
        key.common.key_id = Some(self.id.clone());
        json!(key)
    }

    /// Returns a signed token.
    pub fn sign(&self, claims: &Value) -> String {
        let mut header = Header::new(self.algorithm);
        header.kid = Some(self.id.clone());
        jsonwebtoken::encode(&header, claims, &self.key).unwrap()
    }
}

/// Returns the key set of an issuer with these keys.
pub fn key_set(keys: &[&SigningKey]) -> KeySet {
    let keys: Vec<Value> = keys.iter().map(|key| key.public_key()).collect();
    KeySet::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap()
}
