//! SASL logins: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN with a password or an API token, and
//! OAUTHBEARER with an OIDC token.
//!
//! ```text
//! Idle -- SaslHandshake --> Chosen -- SaslAuthenticate --> Challenged (SCRAM) --> Idle, logged in
//!                                                      --> Refused (OAUTHBEARER) --> closed
//! ```
//!
//! - After a SaslHandshake in version 0, clients send tokens without request headers.
//! - A client can log in again as the same user, for example before its session expires (KIP-368),
//!   but at most once per second.
//! - A failed login gets a response before the connection is closed, because some clients would
//!   otherwise retry forever. The response does not reveal whether the user exists.

use std::{sync::Arc, time::Duration};

use access::{
    PlainLogin,
    scram::{Exchange, ScramMechanism},
};
use auth::{
    Authorizer, ClientSession, Login,
    oidc::{BearerMessage, bearer::INVALID_TOKEN},
};
use bytes::Bytes;
use futures_util::FutureExt as _;
use kafka_wire::{
    ErrorCode, Message as _,
    header::{IncomingRequest, RequestPrefix},
    messages::{
        ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
        SaslHandshakeResponse,
    },
};
use runtime::clock;
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    api::shared::join_pieces,
    writer::{EncodedResponse, PendingOutcome, RequestOutcome},
};

/// The maximum size of login requests, and of all requests of clients without any permission.
pub(crate) const LOGIN_BYTES_MAX: usize = 64 * 1024;

/// The first version of SaslHandshake after which clients send SaslAuthenticate requests.
const REQUESTS_SINCE: i16 = 1;

/// The name of the mechanism that sends the password itself.
const PLAIN: &str = "PLAIN";

/// The name of the mechanism that sends an OIDC token.
const OAUTHBEARER: &str = "OAUTHBEARER";

/// The minimum interval between re-authentications on a connection, as in Kafka. The first login
/// does not count.
const RELOGIN_INTERVAL: Duration = Duration::from_secs(1);

/// The error message for all failed logins.
const FAILED: &str = "the user name, the password or the token is wrong";

/// The SASL login state of a connection.
#[derive(Debug)]
pub(crate) struct SaslExchange {
    stage: Stage,
    /// Whether the client sends tokens without request headers.
    is_raw: bool,
    /// How long a login remains valid (`connections.max.reauth.ms`).
    session_max: Option<Duration>,
    /// When the client last started to re-authenticate.
    relogin_at: Option<Instant>,
}

#[derive(Debug)]
enum Stage {
    /// No login is in progress.
    Idle,
    /// The client has chosen a mechanism.
    Chosen(Mechanism),
    /// The client must prove that it knows the password.
    Challenged(ScramMechanism, Box<Exchange>),
    /// The OIDC token is invalid, and the client has received the reason. Its next message ends the
    /// login (RFC 7628).
    Refused,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Plain,
    Scram(ScramMechanism),
    OidcToken,
}

/// The result of a SASL request.
pub(crate) struct SaslReply {
    /// The response.
    pub(crate) outcome: PendingOutcome,
    /// The effect on the connection.
    pub(crate) effect: SaslEffect,
}

/// The effect of a SASL request on its connection.
#[derive(Debug)]
pub(crate) enum SaslEffect {
    /// The login continues.
    Continue,
    LoggedIn {
        session: Arc<ClientSession>,
        /// The time after which the client must log in again. `None`: never.
        lifetime: Option<Duration>,
    },
    /// The connection must be closed after the response.
    Failed,
}

/// The response to a token from the client.
enum Answer {
    Challenge(Vec<u8>),
    Success(Vec<u8>, Login),
    Failure,
}

impl SaslExchange {
    /// Creates the state of a new connection. Its client must log in again after `session_max`.
    pub(crate) fn new(session_max: Option<Duration>) -> Self {
        Self { stage: Stage::Idle, is_raw: false, session_max, relogin_at: None }
    }

    /// Whether the next request must belong to a login.
    pub(crate) fn is_in_progress(&self) -> bool {
        !matches!(self.stage, Stage::Idle)
    }

    /// Whether `request` belongs to a login.
    ///
    /// # Errors
    /// Returns the reason if the client must complete its login first.
    pub(crate) fn accepts(&self, request: &Bytes, must_log_in: bool) -> Result<bool, String> {
        let is_idle = !self.is_in_progress();
        if self.is_raw && !is_idle {
            return Ok(true);
        }
        let key = RequestPrefix::of(request).map(|prefix| prefix.api_key);
        if key == Some(ApiKey::SaslHandshake as i16) || key == Some(ApiKey::SaslAuthenticate as i16) {
            return Ok(true);
        }
        let is_possible = key == Some(ApiKey::ApiVersions as i16) || !must_log_in;
        if is_idle && is_possible { Ok(false) } else { Err("the client must log in first".to_owned()) }
    }

    /// Processes a request for which [`SaslExchange::accepts`] has returned `true`.
    ///
    /// # Errors
    /// Returns the reason if the request is invalid. The connection must then be closed.
    pub(crate) async fn process(
        &mut self,
        authorizer: &Authorizer,
        session: &Arc<ClientSession>,
        request: &Bytes,
    ) -> Result<SaslReply, String> {
        if request.len() > LOGIN_BYTES_MAX {
            let size = request.len();
            return Err(format!("the login request is {size} bytes long; the maximum is {LOGIN_BYTES_MAX}"));
        }
        if self.is_raw && self.is_in_progress() {
            let answer = self.answer(authorizer, session, request).await;
            return Ok(self.raw_reply(authorizer, session, answer));
        }
        let incoming = IncomingRequest::read(request).map_err(|error| error.to_string())?;
        let IncomingRequest::Request { header, body } = incoming else {
            return Err("expected a SASL request".to_owned());
        };
        let correlation_id = header.correlation_id;
        let version = header.version;
        if header.key == ApiKey::SaslHandshake {
            let request =
                SaslHandshakeRequest::from_body(&body, version).map_err(|error| error.to_string())?;
            let response = self.choose(authorizer, session, &request.mechanism, version);
            return Ok(SaslReply {
                outcome: respond(correlation_id, version, &response)?,
                effect: SaslEffect::Continue,
            });
        }
        let request =
            SaslAuthenticateRequest::from_body(&body, version).map_err(|error| error.to_string())?;
        let answer = self.answer(authorizer, session, &request.auth_bytes).await;
        let (response, effect) = match answer {
            Answer::Challenge(token) => (success(token), SaslEffect::Continue),
            Answer::Success(token, login) => {
                let lifetime = self.lifetime(authorizer, &login);
                let response =
                    SaslAuthenticateResponse { session_lifetime_ms: lifetime_ms(lifetime), ..success(token) };
                (response, SaslEffect::LoggedIn { session: Arc::new(session.logged_in(login)), lifetime })
            }
            Answer::Failure => {
                let response = SaslAuthenticateResponse {
                    error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
                    error_message: Some(FAILED.to_owned()),
                    ..SaslAuthenticateResponse::default()
                };
                (response, SaslEffect::Failed)
            }
        };
        Ok(SaslReply { outcome: respond(correlation_id, version, &response)?, effect })
    }

    fn choose(
        &mut self,
        authorizer: &Authorizer,
        session: &ClientSession,
        name: &str,
        version: i16,
    ) -> SaslHandshakeResponse {
        if self.relogin_at.is_some_and(|begun| begun.elapsed() < RELOGIN_INTERVAL) {
            // The session of the previous login continues.
            self.stage = Stage::Idle;
            let error_code = ErrorCode::ILLEGAL_SASL_STATE;
            return SaslHandshakeResponse { error_code, ..SaslHandshakeResponse::default() };
        }
        // An eavesdropped login can be attacked offline, so logins require TLS.
        let mechanisms = if session.is_private() { mechanisms(authorizer) } else { Vec::new() };
        let chosen =
            mechanisms.iter().any(|known| known == name).then(|| match ScramMechanism::from_name(name) {
                Some(mechanism) => Mechanism::Scram(mechanism),
                None if name == OAUTHBEARER => Mechanism::OidcToken,
                None => Mechanism::Plain,
            });
        let error_code =
            if chosen.is_some() { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM };
        if chosen.is_some() && session.login().is_some() {
            self.relogin_at = Some(Instant::now());
        }
        // After an unknown mechanism, clients can choose another one on the same connection.
        self.stage = chosen.map_or(Stage::Idle, Stage::Chosen);
        self.is_raw = version < REQUESTS_SINCE;
        SaslHandshakeResponse { error_code, mechanisms }
    }

    /// Processes a token from the client.
    async fn answer(&mut self, authorizer: &Authorizer, session: &ClientSession, token: &[u8]) -> Answer {
        if matches!(self.stage, Stage::Refused) {
            self.stage = Stage::Idle;
            return Answer::Failure;
        }
        let is_oidc = matches!(self.stage, Stage::Chosen(Mechanism::OidcToken));
        let user = self.claimed_user(token);
        let attempt = authorizer.begin_login(session, user.as_deref()).await;
        // A connection cannot switch to a different user.
        let is_same_user =
            |login: &Login| session.login().is_none_or(|former| former.principal() == login.principal());
        match self.check(authorizer, token).await {
            Some(Answer::Success(token, login)) if is_same_user(&login) => {
                authorizer.end_login(&attempt);
                Answer::Success(token, login)
            }
            Some(Answer::Challenge(token)) => {
                authorizer.end_login(&attempt);
                Answer::Challenge(token)
            }
            _ => {
                authorizer.delay_failed_login(session, user.as_deref(), &attempt).await;
                if is_oidc {
                    self.stage = Stage::Refused;
                    return Answer::Challenge(INVALID_TOKEN.to_vec());
                }
                Answer::Failure
            }
        }
    }

    /// Returns the user name that the token claims, without verifying it.
    fn claimed_user(&self, token: &[u8]) -> Option<String> {
        match &self.stage {
            Stage::Chosen(Mechanism::Plain) => {
                PlainLogin::parse(token).ok().map(|login| login.user().to_owned())
            }
            Stage::Challenged(_, exchange) => Some(exchange.user().to_owned()),
            Stage::Idle | Stage::Chosen(_) | Stage::Refused => None,
        }
    }

    /// Checks a token from the client. Returns `None` if it is invalid; the login must then start
    /// again.
    async fn check(&mut self, authorizer: &Authorizer, token: &[u8]) -> Option<Answer> {
        match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Idle | Stage::Refused => None,
            Stage::Chosen(Mechanism::Plain) => {
                let login = authorizer.log_in(PlainLogin::parse(token).ok()?).await?;
                Some(Answer::Success(Vec::new(), login))
            }
            Stage::Chosen(Mechanism::OidcToken) => {
                Some(Answer::Success(Vec::new(), log_in_with_oidc(authorizer, token).await?))
            }
            Stage::Chosen(Mechanism::Scram(mechanism)) => {
                let nonce = Uuid::new_v4().simple().to_string();
                let exchange = authorizer.start_scram(mechanism, token, &nonce).ok()?;
                let challenge = exchange.reply().to_vec();
                self.stage = Stage::Challenged(mechanism, Box::new(exchange));
                Some(Answer::Challenge(challenge))
            }
            Stage::Challenged(mechanism, exchange) => {
                let mut login = exchange.finish(token).ok()?;
                let reply = std::mem::take(&mut login.reply);
                Some(Answer::Success(reply, Login::with_scram(mechanism, login)))
            }
        }
    }

    /// Returns the time until the login's credential expires, capped at the maximum session
    /// lifetime.
    fn lifetime(&self, authorizer: &Authorizer, login: &Login) -> Option<Duration> {
        let expires_at_ms = authorizer.expires_at_ms(login);
        let left = expires_at_ms.map(|at| Duration::from_millis(at.saturating_sub(authorizer.now_ms())));
        left.into_iter().chain(self.session_max).min()
    }

    fn raw_reply(&self, authorizer: &Authorizer, session: &ClientSession, answer: Answer) -> SaslReply {
        let (token, effect) = match answer {
            Answer::Challenge(token) => (token, SaslEffect::Continue),
            Answer::Success(token, login) => {
                let lifetime = self.lifetime(authorizer, &login);
                (token, SaslEffect::LoggedIn { session: Arc::new(session.logged_in(login)), lifetime })
            }
            Answer::Failure => {
                let outcome =
                    std::future::ready(RequestOutcome::Close("the login failed".to_owned())).boxed();
                return SaslReply { outcome, effect: SaslEffect::Failed };
            }
        };
        let length = i32::try_from(token.len()).unwrap_or(i32::MAX).to_be_bytes();
        let pieces = vec![Bytes::copy_from_slice(&length), token.into()];
        let response = EncodedResponse { pieces, ..EncodedResponse::default() };
        SaslReply { outcome: std::future::ready(RequestOutcome::Response(response)).boxed(), effect }
    }
}

/// The names of all mechanisms.
fn mechanisms(authorizer: &Authorizer) -> Vec<String> {
    let scram = ScramMechanism::VALUES.iter().map(|mechanism| mechanism.name());
    let oidc = authorizer.accepts_oidc().then_some(OAUTHBEARER);
    scram.chain([PLAIN]).chain(oidc).map(str::to_owned).collect()
}

/// Logs in with the OIDC token in a message. Returns `None` if the token is invalid.
async fn log_in_with_oidc(authorizer: &Authorizer, message: &[u8]) -> Option<Login> {
    let message = BearerMessage::parse(message)?;
    let login = authorizer.log_in_with_oidc(message.token()).await?;
    message.is_for(login.principal().name().user()).then_some(login)
}

fn success(token: Vec<u8>) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_message: None,
        auth_bytes: token.into(),
        ..SaslAuthenticateResponse::default()
    }
}

/// Converts the lifetime of a session for the client. 0 means that it never expires, so a lifetime
/// of less than a millisecond becomes 1.
fn lifetime_ms(lifetime: Option<Duration>) -> i64 {
    lifetime.map_or(0, |lifetime| clock::as_signed_ms(lifetime).max(1))
}

fn respond<R: kafka_wire::Response>(
    correlation_id: i32,
    version: i16,
    response: &R,
) -> Result<PendingOutcome, String> {
    let frame =
        kafka_wire::encode_response(correlation_id, version, response).map_err(|error| error.to_string())?;
    Ok(std::future::ready(RequestOutcome::Response(join_pieces(&frame, Vec::new()))).boxed())
}

#[cfg(test)]
mod tests {
    use access::{ApiToken, TokenCredential, User, Users, token::TokenKey};
    use auth::AccessRules;
    use common::ListenerName;
    use settings::services_json::{OidcConfig, SecurityConfig};

    use super::*;

    fn request(key: ApiKey, version: i16, body: &[u8]) -> Bytes {
        let mut bytes = Vec::new();
        bytes.extend((key as i16).to_be_bytes());
        bytes.extend(version.to_be_bytes());
        bytes.extend(7_i32.to_be_bytes());
        bytes.extend((-1_i16).to_be_bytes());
        bytes.extend(body);
        bytes.into()
    }

    fn authorizer(token: &ApiToken) -> Authorizer {
        let secret = TokenKey { digest: token.digest() };
        let credential = TokenCredential { expires_at_ms: u64::MAX, secret };
        let mut users = Users::default();
        let name = "User:alice".parse().unwrap();
        users.set(&name, User { tokens: [("ci".to_owned(), credential)].into(), ..User::default() });
        let rules = AccessRules { users, ..AccessRules::default() };
        Authorizer::new(&SecurityConfig::default(), move || rules.clone()).unwrap()
    }

    fn session(peer: &str) -> Arc<ClientSession> {
        Arc::new(ClientSession::anonymous(ListenerName::PLAINTEXT, peer.parse().unwrap()))
    }

    /// Returns the user after a login with PLAIN.
    async fn log_in(sasl: &mut SaslExchange, session: &Arc<ClientSession>, message: &str) -> Option<String> {
        let token = ApiToken::new([1; 20]);
        let authorizer = authorizer(&token);
        let handshake = request(ApiKey::SaslHandshake, 1, b"\0\x05PLAIN");
        assert_eq!(sasl.accepts(&handshake, true), Ok(true));
        sasl.process(&authorizer, session, &handshake).await.unwrap();
        let message = message.replace("TOKEN", token.expose());
        let length = i32::try_from(message.len()).unwrap().to_be_bytes();
        let login = request(ApiKey::SaslAuthenticate, 0, &[&length[..], message.as_bytes()].concat());
        match sasl.process(&authorizer, session, &login).await.unwrap().effect {
            SaslEffect::LoggedIn { session, lifetime } => {
                assert!(lifetime > Some(Duration::from_secs(1_000)), "{lifetime:?}");
                Some(session.principal().name().to_string())
            }
            SaslEffect::Failed => None,
            SaslEffect::Continue => panic!("the login is complete"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_log_in_with_a_token() {
        let local = session("127.0.0.1:5000");
        let mut sasl = SaslExchange::new(None);
        let user = log_in(&mut sasl, &local, "\0alice\0TOKEN").await;
        assert_eq!(user.as_deref(), Some("User:alice"));
        for message in ["\0bob\0TOKEN", "admin\0alice\0TOKEN", "\0alice\0x", "", "\0alice", "\0\0\0\0"] {
            assert_eq!(log_in(&mut sasl, &local, message).await, None, "{message:?}");
        }
        let remote = log_in(&mut sasl, &session("10.0.0.1:5000"), "\0alice\0TOKEN").await;
        assert_eq!(remote, None, "the password would be readable");
    }

    /// Sends a token.
    async fn send(sasl: &mut SaslExchange, authorizer: &Authorizer, token: &[u8]) -> SaslReply {
        let length = i32::try_from(token.len()).unwrap().to_be_bytes();
        let request = request(ApiKey::SaslAuthenticate, 0, &[&length[..], token].concat());
        sasl.process(authorizer, &session("127.0.0.1:5000"), &request).await.unwrap()
    }

    /// Sends a token and returns its effect.
    async fn authenticate(sasl: &mut SaslExchange, authorizer: &Authorizer, token: &[u8]) -> SaslEffect {
        send(sasl, authorizer, token).await.effect
    }

    /// Some clients wait for a response until their request times out.
    #[tokio::test(start_paused = true)]
    async fn malformed_scram_messages_get_a_response() {
        let authorizer = Authorizer::new(&SecurityConfig::default(), AccessRules::default).unwrap();
        let handshake = request(ApiKey::SaslHandshake, 1, b"\0\x0dSCRAM-SHA-256");
        let malformed: [&[u8]; 7] = [
            b"",
            b"n",
            b"n,,",
            b"n,,n=alice,r=",
            b"n,a=admin,n=alice,r=a",
            b"p=x,,n=alice,r=a",
            b"n,,n=\xff,r=a",
        ];
        for is_last in [false, true] {
            for message in malformed {
                let mut sasl = SaslExchange::new(None);
                sasl.process(&authorizer, &session("127.0.0.1:5000"), &handshake).await.unwrap();
                if is_last {
                    let effect = authenticate(&mut sasl, &authorizer, b"n,,n=alice,r=abc").await;
                    assert!(matches!(effect, SaslEffect::Continue));
                }
                let begun = Instant::now();
                let reply = send(&mut sasl, &authorizer, message).await;
                assert!(matches!(reply.effect, SaslEffect::Failed), "{message:?}");
                let RequestOutcome::Response(response) = reply.outcome.await else { panic!("{message:?}") };
                // The error code follows the length and the correlation id.
                let code = ErrorCode::SASL_AUTHENTICATION_FAILED.0.to_be_bytes();
                assert_eq!(response.pieces.concat()[8..10], code, "{message:?}");
                assert!(begun.elapsed() < Duration::from_secs(1));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_invalid_oidc_token_gets_a_response_before_the_login_fails() {
        let oidc = OidcConfig {
            issuer: "https://issuer".to_owned(),
            audience: "dmq".to_owned(),
            user_claim: "sub".to_owned(),
            groups_claim: "groups".to_owned(),
        };
        let handshake = request(ApiKey::SaslHandshake, 1, b"\0\x0bOAUTHBEARER");
        for oidc in [Some(oidc), None] {
            let is_enabled = oidc.is_some();
            let security = SecurityConfig { oidc, ..SecurityConfig::default() };
            let authorizer = Authorizer::new(&security, AccessRules::default).unwrap();
            let mut sasl = SaslExchange::new(None);
            sasl.process(&authorizer, &session("127.0.0.1:5000"), &handshake).await.unwrap();
            assert_eq!(matches!(sasl.stage, Stage::Chosen(Mechanism::OidcToken)), is_enabled);
            // An unsigned token, as some clients create for tests.
            let token = b"n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.\x01\x01";
            let effect = authenticate(&mut sasl, &authorizer, token).await;
            assert_eq!(matches!(effect, SaslEffect::Continue), is_enabled);
            let effect = authenticate(&mut sasl, &authorizer, b"\x01").await;
            assert!(matches!(effect, SaslEffect::Failed), "{effect:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_log_in_again_at_most_once_per_second() {
        let token = ApiToken::new([1; 20]);
        let authorizer = authorizer(&token);
        let anonymous = session("127.0.0.1:5000");
        let alice = anonymous.logged_in(authorizer.log_in_with_token(&token).unwrap());
        let mut sasl = SaslExchange::new(None);
        let mut choose = |session: &ClientSession| sasl.choose(&authorizer, session, PLAIN, 1).error_code;
        assert_eq!((choose(&anonymous), choose(&alice)), (ErrorCode::NONE, ErrorCode::NONE));
        assert_eq!(choose(&alice), ErrorCode::ILLEGAL_SASL_STATE);
        tokio::time::advance(RELOGIN_INTERVAL).await;
        assert_eq!(choose(&alice), ErrorCode::NONE);
        assert_eq!(choose(&alice), ErrorCode::ILLEGAL_SASL_STATE);
        assert!(!sasl.is_in_progress());
    }

    #[test]
    fn sessions_end_with_the_credential_or_the_limit() {
        let token = ApiToken::new([1; 20]);
        let authorizer = authorizer(&token);
        let login = authorizer.log_in_with_token(&token).unwrap();
        let hour = Duration::from_secs(3_600);
        assert_eq!(SaslExchange::new(Some(hour)).lifetime(&authorizer, &login), Some(hour));
        assert!(SaslExchange::new(None).lifetime(&authorizer, &login) > Some(hour));
        assert_eq!([None, Some(Duration::ZERO), Some(hour)].map(lifetime_ms), [0, 1, 3_600_000]);
    }

    #[tokio::test(start_paused = true)]
    async fn large_logins_are_refused() {
        let authorizer = Authorizer::new(&SecurityConfig::default(), AccessRules::default).unwrap();
        let local = session("127.0.0.1:5000");
        let mut sasl = SaslExchange::new(None);
        let handshake = request(ApiKey::SaslHandshake, 1, b"\0\x0dSCRAM-SHA-256");
        sasl.process(&authorizer, &local, &handshake).await.unwrap();
        assert!(sasl.is_in_progress());
        let login = |nonce: usize| {
            let token = format!("n,,n=alice,r={}", "x".repeat(nonce));
            let length = i32::try_from(token.len()).unwrap().to_be_bytes();
            request(ApiKey::SaslAuthenticate, 0, &[&length[..], token.as_bytes()].concat())
        };
        let error = sasl.process(&authorizer, &local, &login(LOGIN_BYTES_MAX)).await.err().unwrap();
        assert!(error.ends_with("the maximum is 65536"), "{error}");
        let reply = sasl.process(&authorizer, &local, &login(100)).await.unwrap();
        assert!(matches!(reply.effect, SaslEffect::Continue));
    }

    #[test]
    fn other_requests_wait_for_the_login() {
        let mut sasl = SaslExchange::new(None);
        let versions = request(ApiKey::ApiVersions, 0, b"");
        let metadata = request(ApiKey::Metadata, 0, b"");
        assert_eq!(sasl.accepts(&versions, true), Ok(false));
        assert_eq!(sasl.accepts(&metadata, false), Ok(false));
        assert!(sasl.accepts(&metadata, true).is_err() && sasl.accepts(&Bytes::new(), true).is_err());
        sasl.stage = Stage::Chosen(Mechanism::Plain);
        assert!(sasl.accepts(&versions, false).is_err() && sasl.accepts(&metadata, false).is_err());
        sasl.is_raw = true;
        assert_eq!(sasl.accepts(&metadata, true), Ok(true));
    }
}
