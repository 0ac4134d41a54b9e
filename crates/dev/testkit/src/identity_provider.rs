//! A local OpenID Connect identity provider. It serves its keys over HTTPS and signs any token. It
//! stops with the test process.

#![expect(clippy::unwrap_used, reason = "an error in a test helper fails the test")]

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};

use auth::oidc::testing::SigningKey;
use serde_json::{Value, json};

use crate::web_server::{PROXIED_HOST, WebServer};

/// The audience of all tokens.
pub const AUDIENCE: &str = "dmq";

/// The validity period of a token.
const TOKEN_SECONDS: u64 = 300;

/// See the [module](self).
#[derive(Debug)]
pub struct IdentityProvider {
    url: String,
    server: WebServer,
    key: Arc<Mutex<SigningKey>>,
}

impl IdentityProvider {
    /// Starts the provider on a free port.
    pub fn start() -> Self {
        let key = Arc::new(Mutex::new(SigningKey::p256("key-1")));
        let published = Arc::clone(&key);
        let server = WebServer::start(move |request| match request.path() {
            "/.well-known/openid-configuration" => {
                let issuer = format!("https://{}", request.header("host").unwrap_or_default());
                (200, json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")}).to_string())
            }
            "/keys" => (200, json!({"keys": [published.lock().unwrap().public_key()]}).to_string()),
            _ => (404, String::new()),
        });
        Self { url: server.url(), server, key }
    }

    /// Starts a provider that clients reach only through [`WebServer::proxy_url`].
    pub fn start_behind_proxy() -> Self {
        Self { url: format!("https://{PROXIED_HOST}:1"), ..Self::start() }
    }

    /// The URL, which is the issuer of all tokens.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn server(&self) -> &WebServer {
        &self.server
    }

    /// Returns a valid token for a user. `changes` adds or replaces claims.
    pub fn token(&self, user: &str, changes: &Value) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let mut claims =
            json!({"iss": self.url, "aud": AUDIENCE, "sub": user, "iat": now, "exp": now + TOKEN_SECONDS});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        self.key.lock().unwrap_or_else(PoisonError::into_inner).sign(&claims)
    }

    /// Replaces the key. Servers refuse tokens signed with the previous key once they have
    /// refreshed their keys.
    pub fn replace_key(&self, id: &str) {
        *self.key.lock().unwrap_or_else(PoisonError::into_inner) = SigningKey::rsa(id);
    }
}
