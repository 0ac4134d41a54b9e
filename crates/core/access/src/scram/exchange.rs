//! The exchange between a client and the server.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use common::{Principal, PrincipalName};
use subtle::Choice;
use thiserror::Error;

use super::{ClientFirst, ScramCredential, ScramKeys, ScramMechanism, message::ClientFinal};
use crate::secret::SecretBytes;

/// The reason why a login failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ScramError {
    /// A message does not follow the protocol.
    #[error("invalid SCRAM message: {0}")]
    Malformed(&'static str),
    /// The user does not exist, the password is wrong, or the client wants to act as another user.
    /// The client cannot distinguish these cases.
    #[error("invalid credentials")]
    Credentials,
}

/// The values from which the server derives fake credentials for unknown users. Without them, an
/// attacker could compare responses to find out which users exist.
#[derive(Debug, Clone, Copy)]
pub struct Decoy<'a> {
    /// A secret that all brokers share, so that each of them returns the same salt.
    pub key: &'a SecretBytes,
    /// The iteration count, copied from a real user.
    pub iterations: u32,
    /// The salt length in bytes, copied from a real user.
    pub salt_length: usize,
}

impl Decoy<'_> {
    pub(crate) fn credential(&self, mechanism: ScramMechanism, user: &str) -> ScramCredential {
        let derive = |purpose: &str| {
            let text = format!("{purpose}\0{mechanism}\0{user}");
            mechanism.hmac(self.key.expose(), text.as_bytes())
        };
        let blocks = (0..=u8::MAX).flat_map(|block| derive(&format!("salt {block}")));
        let salt: Vec<u8> = blocks.take(self.salt_length).collect();
        let secret = ScramKeys {
            salt: SecretBytes::new(&salt),
            stored_key: SecretBytes::new(&derive("stored key")),
            server_key: SecretBytes::new(&derive("server key")),
        };
        ScramCredential { mechanism, iterations: self.iterations, secret }
    }
}

/// A login that waits for the client-final-message.
#[derive(Debug)]
pub struct Exchange {
    credential: ScramCredential,
    /// `None`: the user does not exist.
    user: Option<PrincipalName>,
    first: ClientFirst,
    /// The client's nonce followed by the server's nonce.
    nonce: String,
    reply: String,
}

/// A successful login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramLogin {
    pub principal: Principal,
    /// The key that checked the proof. It identifies the password.
    pub stored_key: SecretBytes,
    /// The server-final-message. It proves that the server knows the password.
    pub reply: Vec<u8>,
}

impl Exchange {
    /// Starts the exchange. `credential` is the credential of [`ClientFirst::user`], or `None` if
    /// the user does not exist. `server_nonce` contains at least 128 random bits as printable
    /// characters without commas.
    pub fn start(
        mechanism: ScramMechanism,
        first: ClientFirst,
        credential: Option<&ScramCredential>,
        decoy: Decoy<'_>,
        server_nonce: &str,
    ) -> Self {
        let known = credential.filter(|it| it.mechanism == mechanism && it.is_complete()).cloned();
        let user = PrincipalName::of_user(first.user()).ok().filter(|_| known.is_some());
        // Always compute the decoy, so that logins take the same time for known and unknown users.
        let invented = decoy.credential(mechanism, first.user());
        let credential = known.unwrap_or(invented);
        let nonce = format!("{}{server_nonce}", first.nonce);
        let salt = STANDARD.encode(credential.secret.salt.expose());
        let reply = format!("r={nonce},s={salt},i={}", credential.iterations);
        Self { credential, user, first, nonce, reply }
    }

    /// The response to the first message.
    pub fn reply(&self) -> &[u8] {
        self.reply.as_bytes()
    }

    /// The user name that the client claims, without `User:`.
    pub fn user(&self) -> &str {
        self.first.user()
    }

    /// Verifies the client-final-message.
    ///
    /// # Errors
    /// Returns [`ScramError::Credentials`] if the proof is wrong or the user does not exist.
    pub fn finish(self, last: &[u8]) -> Result<ScramLogin, ScramError> {
        let last = ClientFinal::parse(last)?;
        if last.gs2_header != self.first.gs2_header.as_bytes() {
            return Err(ScramError::Malformed("the channel binding (c=) does not match the first message"));
        }
        if !self.accepts_nonce(last.nonce) {
            return Err(ScramError::Malformed("the nonce does not match the server's nonce"));
        }
        let mechanism = self.credential.mechanism;
        let signed = format!("{},{},{}", self.first.bare, self.reply, last.without_proof);
        let signature = mechanism.hmac(self.credential.secret.stored_key.expose(), signed.as_bytes());
        let client_key: Vec<u8> =
            last.proof.iter().zip(&signature).map(|(proof, mask)| proof ^ mask).collect();
        let has_length = Choice::from(u8::from(last.proof.len() == signature.len()));
        let is_valid = has_length & Choice::from(u8::from(self.credential.accepts_client_key(&client_key)));
        let reply = mechanism.hmac(self.credential.secret.server_key.expose(), signed.as_bytes());
        match self.user {
            Some(name) if bool::from(is_valid) => Ok(ScramLogin {
                principal: Principal::authenticated(name),
                stored_key: self.credential.secret.stored_key,
                reply: format!("v={}", STANDARD.encode(reply)).into_bytes(),
            }),
            _ => Err(ScramError::Credentials),
        }
    }

    /// Whether the nonce is valid. Also accepts the form sent by librdkafka before 2.6.1, which
    /// repeats the client's nonce.
    fn accepts_nonce(&self, nonce: &str) -> bool {
        let rest = nonce.strip_prefix(self.first.nonce.as_str());
        nonce == self.nonce || rest == Some(self.nonce.as_str())
    }
}
