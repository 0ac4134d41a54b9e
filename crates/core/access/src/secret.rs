//! Secrets in the replicated state, and their removal from JSON output.

use std::{fmt, sync::Arc};

use serde_json::Value;
use subtle::ConstantTimeEq;

/// The JSON key that contains secrets, at any depth. Only the state machine reads it. All other
/// readers strip it, so they do not need to know the types that contain secrets.
pub const SECRET_KEY: &str = "secret";

/// Secret bytes. `Debug` does not show them, and comparisons run in constant time.
///
/// The type has no JSON form of its own. Only fields below [`SECRET_KEY`] use [`stored`].
#[derive(Clone, Default)]
pub struct SecretBytes(Arc<[u8]>);

impl SecretBytes {
    /// Keeps a copy of `bytes`.
    pub fn new(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }

    /// Returns the secret. Do not write it to logs, errors or responses.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl PartialEq for SecretBytes {
    fn eq(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl Eq for SecretBytes {}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// The form of secrets in the Raft log and in snapshots: base64. Use it with `#[serde(with = ..)]`.
pub mod stored {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    use super::SecretBytes;

    /// Writes a secret.
    ///
    /// # Errors
    /// Returns errors of the serializer.
    pub fn serialize<S: Serializer>(secret: &SecretBytes, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(secret.expose()))
    }

    /// Reads a secret.
    ///
    /// # Errors
    /// Returns an error if the value is not base64. The error does not contain the value.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretBytes, D::Error> {
        let text = std::borrow::Cow::<str>::deserialize(deserializer)?;
        let bytes =
            STANDARD.decode(text.as_bytes()).map_err(|_| D::Error::custom("a secret is not base64"))?;
        Ok(SecretBytes::new(&bytes))
    }
}

/// Removes all secrets from a JSON value.
pub fn remove_secrets(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            fields.remove(SECRET_KEY);
            fields.values_mut().for_each(remove_secrets);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_secrets),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_removed_at_any_depth() {
        let mut json = json!({"a": [{"secret": {"key": "x"}, "b": 1}], "secret": "y", "c": {"secret": []}});
        remove_secrets(&mut json);
        assert_eq!(json, json!({"a": [{"b": 1}], "c": {}}));
    }

    #[test]
    fn debug_output_does_not_contain_the_secret() {
        assert_eq!(format!("{:?}", SecretBytes::new(b"hunter2")), "***");
        assert_ne!(SecretBytes::new(b"a"), SecretBytes::new(b"b"));
        assert_ne!(SecretBytes::new(b"a"), SecretBytes::default());
    }
}
