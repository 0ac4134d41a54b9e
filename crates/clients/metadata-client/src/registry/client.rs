//! The connections to a registry, and the retries of its calls.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use ::http::{HeaderValue, Method, Uri, header::HOST};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_api::Problem;
use registry::{RegistryCode, RegistryError};
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use tokio::time::{Instant, sleep};
use transport::{PasswordLogin, WebConnector};

use crate::{
    HttpClient, HttpError, HttpOptions, HttpRequest, HttpResponse, RetryPolicy,
    connector::Encryption,
    http::{Sender, to_json},
    retry::BACK_OFF,
};

/// The timeout of one attempt. A broker waits for the registry's owner during that time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// The default for [`RegistryClient::with_retry_time`].
const RETRY_TIME: Duration = Duration::from_secs(10);

/// The timeout for a connection to another registry, which includes the TLS handshake.
const FOREIGN_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The credentials for another registry.
pub enum RegistryLogin {
    /// A user and a password, or an API key and its secret.
    Basic(PasswordLogin),
    /// An access token.
    Bearer(String),
}

/// The reason why a call to a registry failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RegistryCallError {
    /// The registry returned an error.
    #[error(transparent)]
    Refused(RegistryError),
    #[error(transparent)]
    NoResponse(#[from] HttpError),
    /// A deletion may have taken effect.
    #[error("outcome unknown: {detail}")]
    OutcomeUnknown { detail: String },
    #[error("{url} did not respond like a schema registry (status {status}): {detail}")]
    InvalidResponse { url: String, status: u16, detail: String },
}

impl RegistryCallError {
    /// Returns the registry's code, if the error comes from the registry.
    pub fn code(&self) -> Option<RegistryCode> {
        if let Self::Refused(error) = self { Some(error.code) } else { None }
    }

    /// Whether a subject, version, schema or setting does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused(error) if error.is_not_found())
    }

    /// Whether the same call may succeed later, or at another server.
    pub fn is_temporary(&self) -> bool {
        let is_temporary = |status| matches!(status, 408 | 429 | 500 | 502..=504);
        match self {
            Self::Refused(error) => is_temporary(error.code.status()),
            Self::InvalidResponse { status, .. } => is_temporary(*status),
            Self::NoResponse(error) => {
                !matches!(error, HttpError::InvalidUrl { .. } | HttpError::BodyTooLarge { .. })
            }
            Self::OutcomeUnknown { .. } => false,
        }
    }
}

/// Calls a registry at one of its servers, and retries at the others. Cheap to clone; clones share
/// the connections.
#[derive(Clone)]
pub struct RegistryClient {
    http: HttpClient,
    servers: Arc<[Server]>,
    /// The index of the server that responded last.
    preferred: Arc<AtomicUsize>,
    retry_time: Duration,
}

struct Server {
    /// The URL to which paths are appended.
    base_url: String,
    /// The `host` header, if it is not that of `base_url`.
    host: Option<HeaderValue>,
}

impl RegistryClient {
    /// Creates a client for the registry of this cluster. `brokers` are base URLs.
    pub fn new(http: HttpClient, brokers: impl IntoIterator<Item = String>) -> Self {
        Self::with_servers(
            http,
            brokers.into_iter().map(|base_url| Server { base_url, host: None }).collect(),
        )
    }

    /// Creates a client for another registry. It never uses the certificates or the login of this
    /// process. `urls` are separated by commas, and can have a path. `tls` replaces the CAs of the
    /// system for `https://`.
    ///
    /// # Errors
    /// Returns the reason if a URL or the login is invalid. It quotes neither.
    pub fn foreign(
        urls: &str,
        login: Option<RegistryLogin>,
        tls: Option<WebConnector>,
    ) -> Result<Self, String> {
        let is_encrypted = urls.trim_start().starts_with("https://");
        let servers = urls.split(',').map(|url| foreign_server(url.trim(), is_encrypted));
        let servers = servers.collect::<Result<_, _>>()?;
        let tls = is_encrypted.then(|| tls.map_or_else(WebConnector::with_system_roots, Ok));
        let encryption = Encryption::Foreign(tls.transpose().map_err(|error| error.to_string())?);
        let sender = Sender::User(login.map(authorization).transpose()?);
        let options = HttpOptions { connect_timeout: FOREIGN_CONNECT_TIMEOUT, ..HttpOptions::default() };
        Ok(Self::with_servers(HttpClient::with_connections(options, encryption, sender), servers))
    }

    fn with_servers(http: HttpClient, servers: Arc<[Server]>) -> Self {
        Self { http, servers, preferred: Arc::default(), retry_time: RETRY_TIME }
    }

    /// Sets how long a call is retried after temporary errors. Each server gets at least one
    /// attempt.
    #[must_use]
    pub fn with_retry_time(self, retry_time: Duration) -> Self {
        Self { retry_time, ..self }
    }

    /// Sends a `GET` request. `path` includes the query.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryCallError> {
        self.call(Method::GET, path, None).await
    }

    /// Sends a request with a body. Repeating it must have no further effect.
    pub async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<T, RegistryCallError> {
        self.call(method, path, Some(to_json(body))).await
    }

    /// Sends a `DELETE` request. It is not repeated if it may have taken effect.
    pub async fn delete<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryCallError> {
        self.call(Method::DELETE, path, None).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<T, RegistryCallError> {
        let (url, response) = self.retry(method, path, body).await?;
        // A 204 response has no body, so substitute the JSON form of `()`.
        let json: &[u8] = if response.body.is_empty() { b"null" } else { &response.body };
        serde_json::from_slice(json).map_err(|error| invalid(url, &response, &error))
    }

    /// Returns the successful response, with the URL of its server.
    fn retry<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: Option<Bytes>,
    ) -> BoxFuture<'a, Result<(&'a str, HttpResponse), RegistryCallError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.retry_time;
            let mut policy = RetryPolicy::new(&method, method != Method::DELETE);
            let mut last = RegistryCallError::Refused(RegistryError::unavailable("no broker is ONLINE"));
            for round in 1.. {
                let servers = self.servers.iter().enumerate().cycle();
                for (index, server) in
                    servers.skip(self.preferred.load(Ordering::Relaxed)).take(self.servers.len())
                {
                    last = match self.attempt(server, method.clone(), path, body.clone()).await {
                        Ok(response) => {
                            self.preferred.store(index, Ordering::Relaxed);
                            return Ok((server.base_url.as_str(), response));
                        }
                        Err(error) => error,
                    };
                    if let RegistryCallError::NoResponse(error) = &last {
                        policy.record_no_response(error);
                    }
                    let is_in_doubt =
                        method == Method::DELETE && last.code() == Some(RegistryCode::OUTCOME_UNKNOWN);
                    if is_in_doubt || !policy.allows_retry() {
                        return Err(RegistryCallError::OutcomeUnknown { detail: last.to_string() });
                    }
                    if !last.is_temporary() {
                        return Err(last);
                    }
                }
                if Instant::now() >= deadline {
                    break;
                }
                sleep(BACK_OFF.jittered_pause(round, fastrand::f64())).await;
            }
            Err(last)
        })
    }

    async fn attempt(
        &self,
        server: &Server,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<HttpResponse, RegistryCallError> {
        let mut request = HttpRequest::new(method, format!("{}{path}", server.base_url));
        request.headers.extend(server.host.clone().map(|host| (HOST, host)));
        request.body = body;
        let response = self.http.send(request.timeout(ATTEMPT_TIMEOUT)).await?;
        if response.status.is_success() {
            return Ok(response);
        }
        // The registry's routes below /api/v1/ return problems.
        let error =
            response.json().or_else(|error| response.json::<Problem>().map(Into::into).or(Err(error)));
        Err(error
            .map_or_else(|error| invalid(&server.base_url, &response, &error), RegistryCallError::Refused))
    }
}

impl fmt::Debug for RegistryClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.servers.iter().map(|server| &server.base_url)).finish()
    }
}

fn invalid(url: &str, response: &HttpResponse, error: &serde_json::Error) -> RegistryCallError {
    let url = url.to_owned();
    let status = response.status.as_u16();
    RegistryCallError::InvalidResponse { url, status, detail: error.to_string() }
}

fn foreign_server(url: &str, is_encrypted: bool) -> Result<Server, String> {
    let (scheme, default_port) = if is_encrypted { ("https", 443) } else { ("http", 80) };
    let url = url.parse::<Uri>().ok().filter(|url| url.scheme_str() == Some(scheme) && url.query().is_none());
    let Some((url, authority)) = url.as_ref().and_then(|url| Some((url, url.authority()?))) else {
        return Err("the URLs of a registry all begin with http:// or all with https://, and have no query"
            .to_owned());
    };
    if authority.as_str().contains('@') {
        return Err("the URL of a registry must not contain a login; specify it separately".to_owned());
    }
    // `HttpClient` ignores the scheme, so the port must be explicit.
    let port =
        if authority.as_str() == authority.host() { format!(":{default_port}") } else { String::new() };
    let base_url = format!("{scheme}://{authority}{port}{}", url.path().trim_end_matches('/'));
    Ok(Server { base_url, host: HeaderValue::from_str(authority.as_str()).ok() })
}

fn authorization(login: RegistryLogin) -> Result<HeaderValue, String> {
    let text = match login {
        RegistryLogin::Basic(login) => {
            format!("Basic {}", STANDARD.encode(format!("{}:{}", login.user, login.password)))
        }
        RegistryLogin::Bearer(token) => format!("Bearer {token}"),
    };
    let mut value = HeaderValue::try_from(text).or(Err("the token contains a control character"))?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_urls_keep_their_path_and_get_the_port_of_their_scheme() {
        let servers = |urls| RegistryClient::foreign(urls, None, None).map(|client| format!("{client:?}"));
        assert_eq!(
            servers("https://a/ccompat/v7/, https://b:8081").unwrap(),
            r#"["https://a:443/ccompat/v7", "https://b:8081"]"#
        );
        for urls in ["", "a:8081", "https://a,http://b", "http://a?x=1", "http://key:secret@a"] {
            assert!(!servers(urls).unwrap_err().contains("secret"), "{urls}");
        }
    }
}
