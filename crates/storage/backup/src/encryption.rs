//! Encrypts a backup's metadata, which contains keys derived from passwords.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};

use crate::BackupError;

/// The operator's encryption key: 32 random bytes.
#[derive(Clone)]
pub struct MetadataKey([u8; 32]);

impl MetadataKey {
    /// Parses a key of 64 hexadecimal digits, as `openssl rand -hex 32` prints them.
    ///
    /// # Errors
    /// Returns [`BackupError::Request`].
    pub fn parse(text: &str) -> Result<Self, BackupError> {
        let invalid = || BackupError::Request("the key must have 64 hexadecimal digits".to_owned());
        let digits = text.trim().as_bytes();
        let (pairs, []) = digits.as_chunks::<2>() else { return Err(invalid()) };
        let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        let byte = |[high, low]: &[u8; 2]| Some((digit(*high)? << 4) | digit(*low)?);
        let bytes: Option<Vec<u8>> = pairs.iter().map(byte).collect();
        let key = bytes.and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        key.map(Self).ok_or_else(invalid)
    }

    /// Encrypts bytes. The result begins with the nonce.
    pub(crate) fn seal(&self, mut bytes: Vec<u8>) -> Result<Vec<u8>, BackupError> {
        let failed = |_| BackupError::Request("the metadata cannot be encrypted".to_owned());
        let key = RandomizedNonceKey::new(&AES_256_GCM, &self.0).map_err(failed)?;
        let nonce = key.seal_in_place_append_tag(Aad::empty(), &mut bytes).map_err(failed)?;
        Ok([nonce.as_ref().as_slice(), &bytes].concat())
    }

    /// Decrypts the result of [`seal`](Self::seal).
    pub(crate) fn open(&self, bytes: &[u8]) -> Result<Vec<u8>, BackupError> {
        let wrong = || BackupError::Request("the key does not match the backup".to_owned());
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>().ok_or_else(wrong)?;
        let key = RandomizedNonceKey::new(&AES_256_GCM, &self.0).map_err(|_| wrong())?;
        let mut sealed = sealed.to_vec();
        let opened = key.open_in_place(Nonce::from(nonce), Aad::empty(), &mut sealed);
        Ok(opened.map_err(|_| wrong())?.to_vec())
    }
}

impl std::fmt::Debug for MetadataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MetadataKey")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_key_decrypts() {
        let key = MetadataKey::parse(&format!("{}\n", "0f".repeat(32))).unwrap();
        let sealed = key.seal(b"secret".to_vec()).unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_eq!(key.open(&sealed).unwrap(), b"secret");
        let other = MetadataKey::parse(&"10".repeat(32)).unwrap();
        assert!(other.open(&sealed).is_err());
        for length in 0..sealed.len() {
            assert!(key.open(&sealed[..length]).is_err());
        }
    }

    #[test]
    fn invalid_keys_are_refused() {
        for text in ["", "0f", &"0f".repeat(33), &"xy".repeat(32), &"f".repeat(63)] {
            assert!(MetadataKey::parse(text).is_err(), "{text}");
        }
    }
}
