//! Single HTTPS requests to servers outside the cluster, such as an identity provider.

use std::pin::pin;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use common::endpoint::plain_host;
use http::{Method, Request, Uri, header, request::Builder};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use transport::WebConnector;

/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// Returns the body of a successful response. The caller applies a timeout.
pub(crate) async fn get(connector: &WebConnector, url: &str) -> Result<Bytes, String> {
    send(connector, url, Request::builder(), Bytes::new()).await
}

/// Posts a URL-encoded form, and returns the body of the response. `login` is `user:password` for
/// HTTP Basic authentication. The caller applies a timeout.
///
/// # Errors
/// Returns a description of the failure, without the login and the body.
pub async fn post_form(
    connector: &WebConnector,
    url: &str,
    login: &str,
    form: String,
) -> Result<Bytes, String> {
    let request = Request::builder()
        .method(Method::POST)
        .header(header::AUTHORIZATION, format!("Basic {}", STANDARD.encode(login)))
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    send(connector, url, request, form.into()).await
}

/// Returns the body of a successful response. Does not follow redirects.
async fn send(connector: &WebConnector, url: &str, request: Builder, body: Bytes) -> Result<Bytes, String> {
    let failed = |error: String| format!("the request to {} failed: {error}", url.escape_debug());
    let uri: Uri = url.parse().map_err(|_| failed("the URL is invalid".to_owned()))?;
    let (Some("https"), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
        return Err(failed("the URL does not begin with https://".to_owned()));
    };
    let (host, port) = (plain_host(authority.host()), authority.port_u16().unwrap_or(443));
    let stream = connector.connect(&host, port).await.map_err(|error| failed(error.to_string()))?;
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = request
        .uri(path)
        .header(header::HOST, authority.as_str())
        .header(header::ACCEPT, "application/json")
        .body(Full::new(body))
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
