//! HTTP requests to servers outside the cluster, such as an identity provider.

use bytes::Bytes;
use common::error_text::with_causes;
use http::header::ACCEPT;
use http_body_util::{BodyExt as _, Limited};
use reqwest::{Body, Client, ClientBuilder, RequestBuilder, StatusCode, Url, redirect};
use transport::WebConnector;

const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// Prepares a client that obeys `HTTPS_PROXY` and `NO_PROXY`. It follows no redirects, so
/// credentials reach only the configured server.
pub(crate) fn client(tls: &WebConnector) -> ClientBuilder {
    Client::builder()
        .tls_backend_preconfigured(tls.tls_config())
        .redirect(redirect::Policy::none())
        .user_agent(concat!("dmq/", env!("CARGO_PKG_VERSION")))
}

/// The response to [`send`].
#[derive(Debug)]
pub struct WebResponse {
    pub url: Url,
    pub status: StatusCode,
    /// At most 1 MiB.
    pub body: Bytes,
}

/// Like [`send`], but returns only the body of a successful response.
///
/// # Errors
/// Returns a description of the failure, without the headers and the body.
pub async fn fetch(
    tls: &WebConnector,
    request: impl FnOnce(&Client) -> RequestBuilder,
) -> Result<Bytes, String> {
    let WebResponse { url, status, body } = send(tls, request).await?;
    if status.is_success() { Ok(body) } else { Err(format!("the request to {url} failed: status {status}")) }
}

/// Sends a request for JSON over HTTPS. The caller applies a timeout.
///
/// # Errors
/// Returns a description of the failure if no complete response arrives.
pub async fn send(
    tls: &WebConnector,
    request: impl FnOnce(&Client) -> RequestBuilder,
) -> Result<WebResponse, String> {
    let client = client(tls).build().map_err(|error| with_causes(&error))?;
    let request = request(&client).header(ACCEPT, "application/json").build();
    let request = request.map_err(|error| format!("the URL is invalid: {}", with_causes(&error)))?;
    let url = request.url().clone();
    let failed = |reason: &str| format!("the request to {url} failed: {reason}");
    if url.scheme() != "https" {
        return Err(failed("the URL does not begin with https://"));
    }
    let response =
        client.execute(request).await.map_err(|error| failed(&with_causes(&error.without_url())))?;
    let status = response.status();
    let body = Limited::new(Body::from(response), RESPONSE_BYTES_MAX).collect().await;
    let body = body.map_err(|error| failed(&with_causes(&*error)))?.to_bytes();
    Ok(WebResponse { url, status, body })
}
