//! Access tokens for OAUTHBEARER, from a file or from an identity provider.

use std::{path::PathBuf, time::Duration};

use runtime::{blocking, web};
use serde_json::Value;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use transport::{PasswordLogin, WebConnector};

use super::properties::read_file;

/// How long to wait for the identity provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The assumed lifetime of a token if the provider does not state it, in seconds.
const DEFAULT_LIFETIME_SECONDS: u64 = 60;

/// The longest time for which a token is reused.
const REUSE_MAX: Duration = Duration::from_secs(3_600);

/// The origin of access tokens.
pub(super) enum TokenSource {
    /// A token that a user has sent.
    Given(String),
    /// A file that another program keeps up to date.
    File(PathBuf),
    /// The client credentials grant (RFC 6749, section 4.4).
    Endpoint { url: String, connector: WebConnector, client: PasswordLogin, scope: Option<String> },
}

/// The last token of an identity provider, with the time at which it is replaced.
#[derive(Default)]
pub(super) struct TokenCache(Mutex<Option<(String, Instant)>>);

impl TokenCache {
    /// Returns a token. Concurrent callers share one request.
    pub(super) async fn get(&self, source: &TokenSource) -> Result<String, String> {
        match source {
            TokenSource::Given(token) => Ok(token.clone()),
            TokenSource::File(path) => {
                let path = path.clone();
                let content = blocking::run(move || read_file(&path)).await?;
                Ok(String::from_utf8_lossy(&content).trim().to_owned())
            }
            TokenSource::Endpoint { url, connector, client, scope } => {
                let cached = async {
                    let mut cached = self.0.lock().await;
                    if let Some((token, _)) = cached.as_ref().filter(|(_, until)| Instant::now() < *until) {
                        return Ok(token.clone());
                    }
                    let (token, lifetime) = request(url, connector, client, scope.as_deref()).await?;
                    *cached = Some((token.clone(), Instant::now() + REUSE_MAX.min(lifetime / 2)));
                    Ok(token)
                };
                timeout(REQUEST_TIMEOUT, Box::pin(cached))
                    .await
                    .map_err(|_| format!("{url} did not respond in time"))?
            }
        }
    }

    pub(super) async fn clear(&self) {
        *self.0.lock().await = None;
    }
}

/// Returns a new token and its lifetime.
async fn request(
    url: &str,
    connector: &WebConnector,
    client: &PasswordLogin,
    scope: Option<&str>,
) -> Result<(String, Duration), String> {
    let fields = [("grant_type", Some("client_credentials")), ("scope", scope)];
    let body = web::fetch(connector, |http| {
        http.post(url).basic_auth(&client.user, Some(&client.password)).form(&fields)
    })
    .await?;
    let response: Value = serde_json::from_slice(&body).unwrap_or_default();
    let token = response.get("access_token").and_then(Value::as_str);
    let token = token.ok_or_else(|| format!("the response of {url} has no `access_token`"))?;
    let seconds = response.get("expires_in").and_then(Value::as_u64).unwrap_or(DEFAULT_LIFETIME_SECONDS);
    Ok((token.to_owned(), Duration::from_secs(seconds)))
}
