//! The client side of PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).

use std::time::Duration;

use access::scram::{ClientKeys, ScramMechanism, client_first};
use kafka_wire::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest},
};
use runtime::blocking;
use tokio::sync::Mutex;
use transport::PasswordLogin;
use uuid::Uuid;

use super::token::{TokenCache, TokenSource};
use crate::{Connection, RequestError};

/// A mechanism with its credentials.
pub(super) enum SaslLogin {
    Plain(PasswordLogin),
    Scram { mechanism: ScramMechanism, login: PasswordLogin, keys: Mutex<Option<ClientKeys>> },
    Bearer { source: TokenSource, extensions: Vec<String> },
}

/// One attempt to log in.
struct SaslExchange<'a> {
    connection: &'a Connection,
    user: &'a str,
    mechanism: &'static str,
}

/// Logs in. Returns the lifetime of the session, if it is limited.
pub(super) async fn log_in(
    connection: &Connection,
    login: &SaslLogin,
    tokens: &TokenCache,
) -> Result<Option<Duration>, RequestError> {
    let (mechanism, user) = match login {
        SaslLogin::Plain(login) => ("PLAIN", login.user.as_str()),
        SaslLogin::Scram { mechanism, login, .. } => (mechanism.name(), login.user.as_str()),
        SaslLogin::Bearer { .. } => ("OAUTHBEARER", "OAUTHBEARER"),
    };
    let exchange = SaslExchange { connection, user, mechanism };
    exchange.handshake().await?;
    let last = match login {
        SaslLogin::Plain(login) => exchange.send(format!("\0{user}\0{}", login.password)).await?,
        SaslLogin::Scram { mechanism, login, keys } => exchange.scram(*mechanism, login, keys).await?,
        SaslLogin::Bearer { source, extensions } => {
            let token = tokens.get(source).await.map_err(|reason| RequestError::NotSent {
                address: connection.address().clone(),
                reason: format!("cannot get an access token: {reason}").into(),
            })?;
            let fields = [&[format!("auth=Bearer {token}")], extensions.as_slice()].concat().join("\x01");
            let response = exchange.send(format!("n,,\x01{fields}\x01\x01")).await?;
            // The broker refuses a token with a challenge, not with an error code.
            if !response.auth_bytes.is_empty() {
                return Err(exchange.failure("the token is not valid; check its expiry, issuer and audience"));
            }
            response
        }
    };
    Ok(u64::try_from(last.session_lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
}

impl SaslExchange<'_> {
    fn failure(&self, reason: impl ToString) -> RequestError {
        let address = self.connection.address().clone();
        RequestError::Login { address, user: self.user.to_owned(), reason: reason.to_string() }
    }

    async fn handshake(&self) -> Result<(), RequestError> {
        let mechanism = self.mechanism;
        let response =
            self.connection.call(&SaslHandshakeRequest { mechanism: mechanism.to_owned() }).await?;
        match response.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
                let offered = response.mechanisms.join(", ");
                Err(self.failure(format!(
                    "it does not offer {mechanism}; set `sasl.mechanism` to one of: {offered}"
                )))
            }
            code => Err(self.failure(format!("{code}; check `security.protocol`"))),
        }
    }

    async fn send(&self, message: String) -> Result<SaslAuthenticateResponse, RequestError> {
        let response = self.connection.call(&SaslAuthenticateRequest { auth_bytes: message.into() }).await?;
        // The broker's message is left out, because it can quote the request.
        match response.error_code {
            ErrorCode::NONE => Ok(response),
            code => Err(self.failure(format!("{code}; check the credentials for {}", self.mechanism))),
        }
    }

    async fn scram(
        &self,
        mechanism: ScramMechanism,
        login: &PasswordLogin,
        cached: &Mutex<Option<ClientKeys>>,
    ) -> Result<SaslAuthenticateResponse, RequestError> {
        let first = client_first(&login.user, &Uuid::new_v4().simple().to_string());
        let challenge = self.send(first.clone()).await?.auth_bytes;
        let mut cached = cached.lock().await;
        let keys = match cached.clone().filter(|keys| keys.are_for(&challenge)) {
            Some(keys) => keys,
            None => {
                let password = login.password.clone();
                let challenge = challenge.clone();
                let keys = blocking::run(move || ClientKeys::derive(mechanism, &password, &challenge)).await;
                cached.insert(keys.map_err(|error| self.failure(error))?).clone()
            }
        };
        drop(cached);
        let last = self.send(keys.prove(&first, &challenge).map_err(|error| self.failure(error))?).await?;
        keys.verify(&first, &challenge, &last.auth_bytes).map_err(|error| self.failure(error))?;
        Ok(last)
    }
}
