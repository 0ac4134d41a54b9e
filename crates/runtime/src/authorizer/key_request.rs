//! Requests the keys of an OIDC issuer over HTTPS.

use std::{path::PathBuf, pin::pin};

use bytes::Bytes;
use common::endpoint::plain_host;
use http::{Request, Uri, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use oidc::KeySet;
use serde::{Deserialize, de::DeserializeOwned};
use transport::WebConnector;

use crate::blocking;

/// The file in `security.directory` that contains the issuer's CA certificate.
const CA_FILE: &str = "oidc-ca.crt";

/// The path of the issuer's discovery document, relative to its URL.
const DESCRIPTION: &str = "/.well-known/openid-configuration";

/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// A request for an issuer's keys: the issuer and the directory that holds its CA certificate.
#[derive(Debug, Clone)]
pub(super) struct KeyRequest {
    pub(super) issuer: String,
    pub(super) security_directory: PathBuf,
}

/// An issuer's discovery document (OpenID Connect Discovery 1.0).
#[derive(Deserialize)]
struct Description {
    issuer: String,
    jwks_uri: String,
}

impl KeyRequest {
    /// Returns the current keys.
    ///
    /// # Errors
    /// Returns a description of the failure.
    pub(super) async fn send(self) -> Result<KeySet, String> {
        let ca_file = self.security_directory.join(CA_FILE);
        // Read the file each time, since it can change.
        let connector = blocking::run(move || WebConnector::new(&ca_file)).await;
        let connector = connector.map_err(|error| error.to_string())?;
        let url = format!("{}{DESCRIPTION}", self.issuer.trim_end_matches('/'));
        let description: Description = parse(&url, &get(&connector, &url).await?)?;
        if description.issuer != self.issuer {
            return Err(format!("{url} reports a different issuer, `{}`", description.issuer.escape_debug()));
        }
        let url = description.jwks_uri;
        let keys = get(&connector, &url).await?;
        KeySet::parse(&keys).map_err(|error| format!("invalid key set at {}: {error}", url.escape_debug()))
    }
}

fn parse<T: DeserializeOwned>(url: &str, json: &[u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| format!("invalid response from {url}: {error}"))
}

/// Returns the body of a successful response. Does not follow redirects.
async fn get(connector: &WebConnector, url: &str) -> Result<Bytes, String> {
    let failed = |error: String| format!("the request to {} failed: {error}", url.escape_debug());
    let uri: Uri = url.parse().map_err(|_| failed("the URL is invalid".to_owned()))?;
    let (Some("https"), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
        return Err(failed("the URL does not begin with https://".to_owned()));
    };
    let (host, port) = (plain_host(authority.host()), authority.port_u16().unwrap_or(443));
    let stream = connector.connect(&host, port).await.map_err(|error| failed(error.to_string()))?;
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = Request::get(path)
        .header(header::HOST, authority.as_str())
        .header(header::ACCEPT, "application/json")
        .body(Empty::<Bytes>::new())
        .map_err(|error| failed(error.to_string()))?;
    let connected = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = connected.map_err(|error| failed(error.to_string()))?;
    let response = async {
        let response = sender.send_request(request).await.map_err(|error| error.to_string())?;
        if !response.status().is_success() {
            return Err(format!("status {}", response.status()));
        }
        let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
        body.map(|body| body.to_bytes()).map_err(|error| error.to_string())
    };
    let mut response = pin!(response);
    let received = tokio::select! {
        received = &mut response => received,
        // The connection can end before the response has been read from its buffer.
        _ = connection => response.await,
    };
    received.map_err(failed)
}
