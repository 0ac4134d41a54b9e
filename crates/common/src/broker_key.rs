//! A broker's key pair, used to prove that a request comes from the broker that it names.
//!
//! A broker generates its key when its data directory is created, as an SSH server does. Its
//! registration contains the public key.
//!
//! A [`BrokerProof`] is a signature over the request's audience. It is the same for every request
//! to that audience, so a receiver verifies it once and then compares bytes. A broker that receives
//! a proof cannot use it for requests to other brokers or to the controllers.
//!
//! This protects plaintext connections from forged requests, but not from attackers who can read
//! the traffic.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, PoisonError},
};

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use thiserror::Error;
use utoipa::ToSchema;

use crate::{BrokerId, hex_text::impl_hex_text};

const KEY_BYTES: usize = 32;
const SIGNATURE_BYTES: usize = 64;

/// The private key of a broker. `Debug` does not show it.
#[derive(Clone)]
pub struct BrokerKey(SigningKey);

/// A broker's public key, written in JSON as 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(value_type = String, example = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a")]
pub struct BrokerPublicKey([u8; KEY_BYTES]);

/// The receivers for which a [`BrokerProof`] is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// All metadata nodes.
    Controllers,
    /// One broker. Its followers send proofs with their fetch requests.
    Broker(BrokerId),
}

/// A public key and a signature made by its owner. The text form is both in hexadecimal, separated
/// by a colon.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct BrokerProof {
    public_key: BrokerPublicKey,
    signature: [u8; SIGNATURE_BYTES],
}

/// The last valid proof of each broker. Later requests with the same proof are verified with a
/// simple comparison.
#[derive(Debug)]
pub struct VerifiedProofs {
    audience: Audience,
    valid: Mutex<BTreeMap<BrokerId, BrokerProof>>,
}

/// A broker that has proven its identity. Only [`VerifiedProofs::identify`] creates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProvenBroker(BrokerId);

/// The text or the bytes are not a valid key or proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid broker key or proof")]
pub struct InvalidKey;

impl BrokerKey {
    /// Creates a key from random bytes, which the caller obtains from the operating system.
    pub fn new(random: [u8; KEY_BYTES]) -> Self {
        Self(SigningKey::from_bytes(&random))
    }

    /// Returns the key's random bytes in hexadecimal, for storage.
    pub fn to_hex(&self) -> String {
        hex::encode(self.0.as_bytes())
    }

    pub fn public_key(&self) -> BrokerPublicKey {
        BrokerPublicKey(self.0.verifying_key().to_bytes())
    }

    /// Creates a proof, valid for `audience`, that the sender holds this key.
    pub fn prove_to(&self, audience: Audience) -> BrokerProof {
        let signature = self.0.sign(&audience.signed_text()).to_bytes();
        BrokerProof { public_key: self.public_key(), signature }
    }
}

impl std::str::FromStr for BrokerKey {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        hex::FromHex::from_hex(text).map(Self::new).map_err(|_| InvalidKey)
    }
}

impl fmt::Debug for BrokerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BrokerKey({})", self.public_key())
    }
}

impl Audience {
    fn signed_text(self) -> Vec<u8> {
        match self {
            Self::Controllers => b"dmq broker proof 1 for controllers".to_vec(),
            Self::Broker(id) => format!("dmq broker proof 1 for broker {id}").into_bytes(),
        }
    }
}

impl BrokerProof {
    /// Returns the key that the sender claims to have. Call [`BrokerProof::verify`] before you
    /// trust it.
    pub fn public_key(&self) -> BrokerPublicKey {
        self.public_key
    }

    /// Whether the owner of the public key created this proof for `audience`. Takes about 50
    /// microseconds.
    pub fn verify(&self, audience: Audience) -> bool {
        let signature = Signature::from_bytes(&self.signature);
        let key = VerifyingKey::from_bytes(&self.public_key.0);
        key.is_ok_and(|key| key.verify_strict(&audience.signed_text(), &signature).is_ok())
    }

    /// Returns the binary form: the public key, then the signature.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.public_key.0[..], &self.signature].concat()
    }

    /// Parses the binary form.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidKey> {
        let (key, signature) = bytes.split_first_chunk().ok_or(InvalidKey)?;
        let signature = signature.try_into().map_err(|_| InvalidKey)?;
        Ok(Self { public_key: BrokerPublicKey(*key), signature })
    }
}

impl fmt::Display for BrokerProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.public_key, hex::encode(self.signature))
    }
}

impl VerifiedProofs {
    /// Creates an empty cache for a receiver that belongs to `audience`.
    pub fn new(audience: Audience) -> Self {
        Self { audience, valid: Mutex::default() }
    }

    /// Identifies the sender as broker `id` if `proof` was made with `key`, the broker's registered
    /// key.
    pub fn identify(&self, id: BrokerId, key: &BrokerPublicKey, proof: &BrokerProof) -> Option<ProvenBroker> {
        self.accepts(id, key, proof).then_some(ProvenBroker(id))
    }

    /// Whether `proof` comes from the broker `id`, whose registration contains `key`.
    pub fn accepts(&self, id: BrokerId, key: &BrokerPublicKey, proof: &BrokerProof) -> bool {
        if proof.public_key != *key {
            return false;
        }
        let valid = || self.valid.lock().unwrap_or_else(PoisonError::into_inner);
        if valid().get(&id) == Some(proof) {
            return true;
        }
        let is_valid = proof.verify(self.audience);
        if is_valid {
            valid().insert(id, *proof);
        }
        is_valid
    }
}

impl ProvenBroker {
    pub fn id(self) -> BrokerId {
        self.0
    }
}

/// Omits the signature, so that logs do not contain it.
impl fmt::Debug for BrokerProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BrokerProof({})", self.public_key)
    }
}

impl std::str::FromStr for BrokerProof {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let (key, signature) = text.split_once(':').ok_or(InvalidKey)?;
        Ok(Self {
            public_key: key.parse()?,
            signature: hex::FromHex::from_hex(signature).map_err(|_| InvalidKey)?,
        })
    }
}

impl BrokerPublicKey {
    pub fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl_hex_text!(BrokerPublicKey, InvalidKey);

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Audience = Audience::Broker(BrokerId(101));

    #[test]
    fn a_proof_is_valid_only_for_its_audience() {
        let proof = BrokerKey::new([7; KEY_BYTES]).prove_to(LEADER);
        assert!(proof.verify(LEADER));
        assert!(!proof.verify(Audience::Broker(BrokerId(102))));
        assert!(!proof.verify(Audience::Controllers));
    }

    #[test]
    fn a_proof_with_the_public_key_of_another_broker_is_invalid() {
        let victim = BrokerKey::new([1; KEY_BYTES]);
        let attacker = BrokerKey::new([2; KEY_BYTES]);
        let forged = BrokerProof { public_key: victim.public_key(), ..attacker.prove_to(LEADER) };
        assert!(!forged.verify(LEADER));
        for key in [[0; KEY_BYTES], [1; KEY_BYTES], [255; KEY_BYTES]] {
            let weak = BrokerProof { public_key: BrokerPublicKey(key), signature: [0; SIGNATURE_BYTES] };
            assert!(!weak.verify(LEADER));
        }
    }

    #[test]
    fn only_the_registered_key_is_accepted() {
        let victim = BrokerKey::new([1; KEY_BYTES]);
        let attacker = BrokerKey::new([2; KEY_BYTES]);
        let verified = VerifiedProofs::new(LEADER);
        let key = victim.public_key();
        for _ in 0..2 {
            assert!(verified.accepts(BrokerId(102), &key, &victim.prove_to(LEADER)));
            assert!(!verified.accepts(BrokerId(102), &key, &attacker.prove_to(LEADER)));
            assert!(!verified.accepts(BrokerId(102), &key, &victim.prove_to(Audience::Controllers)));
        }
        // The broker has registered with a different key.
        assert!(!verified.accepts(BrokerId(102), &attacker.public_key(), &victim.prove_to(LEADER)));
    }

    #[test]
    fn text_and_binary_forms_are_parsed_to_the_same_value() {
        let key = BrokerKey::new(std::array::from_fn(|index| index as u8 * 8));
        let proof = key.prove_to(Audience::Controllers);
        assert_eq!(key.to_hex().parse::<BrokerKey>().unwrap().public_key(), key.public_key());
        assert_eq!(proof.to_string().parse(), Ok(proof));
        assert_eq!(BrokerProof::from_bytes(&proof.to_bytes()), Ok(proof));
        for text in ["", ":", "00:00", &key.to_hex()] {
            assert_eq!(text.parse::<BrokerProof>(), Err(InvalidKey), "{text}");
        }
        for length in [0, 31, 32, 95, 97] {
            assert_eq!(BrokerProof::from_bytes(&vec![1; length]), Err(InvalidKey), "{length} bytes");
        }
    }

    #[test]
    fn debug_does_not_show_the_private_key() {
        let key = BrokerKey::new([7; KEY_BYTES]);
        assert!(!format!("{key:?}").contains(&key.to_hex()));
    }
}
