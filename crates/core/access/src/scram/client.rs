//! The client side of the exchange.

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::{ScramError, ScramMechanism};
use crate::{limits::SCRAM_ITERATIONS_MAX, secret::SecretBytes};

/// The beginning of the first message: no channel binding, no authorization id.
const GS2_HEADER: &str = "n,,";

/// Returns the client-first-message. `nonce` consists of random letters and digits.
pub fn client_first(user: &str, nonce: &str) -> String {
    let user = user.replace('=', "=3D").replace(',', "=2C");
    format!("{GS2_HEADER}n={user},r={nonce}")
}

/// The keys that prove knowledge of a password. Deriving them takes milliseconds, so clients cache
/// them for all logins with the same salt.
#[derive(Debug, Clone)]
pub struct ClientKeys {
    mechanism: ScramMechanism,
    client_key: SecretBytes,
    stored_key: SecretBytes,
    server_key: SecretBytes,
    salt: Vec<u8>,
    iterations: u32,
}

impl ClientKeys {
    /// Derives the keys of a password for the salt in `challenge`, which is the
    /// server-first-message.
    ///
    /// # Errors
    /// Returns [`ScramError::Malformed`] if the response is invalid, or requires more iterations
    /// than Kafka allows.
    pub fn derive(mechanism: ScramMechanism, password: &str, challenge: &[u8]) -> Result<Self, ScramError> {
        let Challenge { salt, iterations, .. } = Challenge::parse(challenge)?;
        let salted = mechanism.salt_password(password.as_bytes(), &salt, iterations);
        let client_key = mechanism.hmac(&salted, b"Client Key");
        let stored_key = SecretBytes::new(&mechanism.hash(&client_key));
        let server_key = SecretBytes::new(&mechanism.hmac(&salted, b"Server Key"));
        Ok(Self {
            mechanism,
            client_key: SecretBytes::new(&client_key),
            stored_key,
            server_key,
            salt,
            iterations,
        })
    }

    /// Whether the keys were derived with the salt and the iterations in `challenge`.
    pub fn are_for(&self, challenge: &[u8]) -> bool {
        Challenge::parse(challenge).is_ok_and(|it| it.salt == self.salt && it.iterations == self.iterations)
    }

    /// Returns the client-final-message, which contains the proof. `first` is the
    /// client-first-message.
    ///
    /// # Errors
    /// Returns [`ScramError::Malformed`] if `challenge` is not a response to `first`.
    pub fn prove(&self, first: &str, challenge: &[u8]) -> Result<String, ScramError> {
        let (without_proof, signed) = transcript(first, challenge)?;
        let signature = self.mechanism.hmac(self.stored_key.expose(), signed.as_bytes());
        let proof: Vec<u8> =
            self.client_key.expose().iter().zip(&signature).map(|(key, mask)| key ^ mask).collect();
        Ok(format!("{without_proof},p={}", STANDARD.encode(proof)))
    }

    /// Checks that `last`, the server-final-message, comes from a server that knows the password.
    ///
    /// # Errors
    /// Returns [`ScramError::Malformed`] if the signature is missing or wrong.
    pub fn verify(&self, first: &str, challenge: &[u8], last: &[u8]) -> Result<(), ScramError> {
        let (_, signed) = transcript(first, challenge)?;
        let signature = self.mechanism.hmac(self.server_key.expose(), signed.as_bytes());
        let expected = format!("v={}", STANDARD.encode(signature));
        let received = last.split(|byte| *byte == b',').next().unwrap_or_default();
        if SecretBytes::new(received) != SecretBytes::new(expected.as_bytes()) {
            return Err(ScramError::Malformed("the server has not proven that it knows the password"));
        }
        Ok(())
    }
}

/// Returns the client-final-message without its proof, and the text that both sides sign.
fn transcript(first: &str, challenge: &[u8]) -> Result<(String, String), ScramError> {
    let Challenge { text, nonce, .. } = Challenge::parse(challenge)?;
    let bare = first.strip_prefix(GS2_HEADER).unwrap_or(first);
    let is_response = bare.rsplit_once(",r=").is_some_and(|(_, own)| nonce.starts_with(own));
    if !is_response {
        return Err(ScramError::Malformed("the nonce does not start with the client's nonce"));
    }
    let without_proof = format!("c={},r={nonce}", STANDARD.encode(GS2_HEADER));
    let signed = format!("{bare},{text},{without_proof}");
    Ok((without_proof, signed))
}

/// The server-first-message: `r=..,s=..,i=..`.
struct Challenge<'a> {
    text: &'a str,
    nonce: &'a str,
    salt: Vec<u8>,
    iterations: u32,
}

impl<'a> Challenge<'a> {
    fn parse(message: &'a [u8]) -> Result<Self, ScramError> {
        let malformed = ScramError::Malformed("expected r=..,s=..,i=..");
        let text = std::str::from_utf8(message).map_err(|_| malformed)?;
        let mut attributes = text.split(',');
        let mut next =
            |prefix: &str| attributes.next().and_then(|it| it.strip_prefix(prefix)).ok_or(malformed);
        let nonce = next("r=")?;
        let salt = next("s=")?;
        let iterations = next("i=")?;
        let salt = STANDARD.decode(salt).map_err(|_| malformed)?;
        let iterations: u32 = iterations.parse().map_err(|_| malformed)?;
        if iterations > SCRAM_ITERATIONS_MAX {
            return Err(ScramError::Malformed("the server requires too many iterations"));
        }
        Ok(Self { text, nonce, salt, iterations })
    }
}
