//! [`SigningKey`]: the private key of an issuer, for tests. [`key_set`] publishes several keys.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "only tests use this module")]

use aws_lc_rs::{
    rand::SystemRandom,
    rsa::KeySize,
    signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256,
        RsaKeyPair,
    },
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use crate::KeySet;

/// The position of the modulus in the DER form of a 2048-bit RSA key.
const MODULUS: std::ops::Range<usize> = 9..265;

/// A new key with its id.
#[derive(Debug)]
pub struct SigningKey {
    id: String,
    key: PrivateKey,
}

#[derive(Debug)]
enum PrivateKey {
    Rsa(RsaKeyPair),
    P256(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl SigningKey {
    /// Creates an RSA key, which signs with RS256.
    pub fn rsa(id: &str) -> Self {
        Self { id: id.to_owned(), key: PrivateKey::Rsa(RsaKeyPair::generate(KeySize::Rsa2048).unwrap()) }
    }

    /// Creates a P-256 key, which signs with ES256.
    pub fn p256(id: &str) -> Self {
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        Self { id: id.to_owned(), key: PrivateKey::P256(key) }
    }

    /// Creates an Ed25519 key, which signs with EdDSA.
    pub fn ed25519(id: &str) -> Self {
        Self { id: id.to_owned(), key: PrivateKey::Ed25519(Ed25519KeyPair::generate().unwrap()) }
    }

    /// Returns the public key as an entry for the issuer's key set.
    pub fn public_key(&self) -> Value {
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let public: &[u8] = match &self.key {
            PrivateKey::Rsa(key) => key.public_key().as_ref(),
            PrivateKey::P256(key) => key.public_key().as_ref(),
            PrivateKey::Ed25519(key) => key.public_key().as_ref(),
        };
        match &self.key {
            PrivateKey::Rsa(_) => {
                let modulus = encode(&public[MODULUS]);
                json!({"kty": "RSA", "use": "sig", "kid": self.id, "n": modulus, "e": "AQAB"})
            }
            PrivateKey::P256(_) => {
                let (x, y) = public[1..].split_at(32);
                json!({"kty": "EC", "crv": "P-256", "kid": self.id, "x": encode(x), "y": encode(y)})
            }
            PrivateKey::Ed25519(_) => {
                json!({"kty": "OKP", "crv": "Ed25519", "kid": self.id, "x": encode(public)})
            }
        }
    }

    /// Returns a signed token.
    pub fn sign(&self, claims: &Value) -> String {
        let random = SystemRandom::new();
        let algorithm = match &self.key {
            PrivateKey::Rsa(_) => "RS256",
            PrivateKey::P256(_) => "ES256",
            PrivateKey::Ed25519(_) => "EdDSA",
        };
        let header = json!({"alg": algorithm, "kid": self.id, "typ": "JWT"});
        let [header, claims] = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = format!("{header}.{claims}");
        let signature = match &self.key {
            PrivateKey::Rsa(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, signed.as_bytes(), &mut signature).unwrap();
                URL_SAFE_NO_PAD.encode(signature)
            }
            PrivateKey::P256(key) => URL_SAFE_NO_PAD.encode(key.sign(&random, signed.as_bytes()).unwrap()),
            PrivateKey::Ed25519(key) => URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())),
        };
        format!("{signed}.{signature}")
    }
}

/// Returns the key set of an issuer with these keys.
pub fn key_set(keys: &[&SigningKey]) -> KeySet {
    let keys: Vec<Value> = keys.iter().map(|key| key.public_key()).collect();
    KeySet::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap()
}
