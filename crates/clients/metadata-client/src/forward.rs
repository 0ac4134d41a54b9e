//! [`ForwardClient`]: forwards requests on behalf of other users and streams the responses.

use std::{sync::Arc, time::Duration};

use ::http::{HeaderMap, HeaderValue, Method, Request, Response};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper_util::{
    client::legacy::Client,
    rt::{TokioExecutor, TokioTimer},
};
use tokio::time::timeout;
use transport::Tls;

use crate::{
    connector::{ConnectionPool, Connector, Encryption, RequestBody, in_memory},
    http::{HttpClient, HttpError, HttpOptions, HttpResponse, Sender, classify, parse_url, read_body},
};

/// The buffer of a connection. It stays full while the user does not read the response.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// The body of a forwarded request. It can be too large to fit in memory.
pub type ForwardBody = RequestBody;

/// A request for [`ForwardClient::send`].
#[derive(Debug)]
pub struct ForwardRequest {
    pub method: Method,
    /// The absolute URL.
    pub url: String,
    /// All headers except `host`.
    pub headers: HeaderMap,
    pub body: ForwardBody,
}

impl ForwardRequest {
    pub fn new(method: Method, url: impl Into<String>, headers: HeaderMap, body: Bytes) -> Self {
        Self { method, url: url.into(), headers, body: in_memory(body) }
    }

    /// Creates a `GET` request without headers.
    pub fn get(url: impl Into<String>) -> Self {
        Self::new(Method::GET, url, HeaderMap::new(), Bytes::new())
    }
}

/// Sends requests on behalf of other users and reuses connections. Cheap to clone; clones share the
/// connections.
///
/// Unlike [`HttpClient`], it never adds this process's credentials. The caller
/// enforces the timeout.
#[derive(Debug, Clone)]
pub struct ForwardClient {
    inner: ConnectionPool,
}

impl ForwardClient {
    /// Creates a client. If `tls` is set, it is used instead of this process's certificates, which
    /// identify a user.
    pub fn new(connect_timeout: Duration, tls: Option<Arc<Tls>>) -> Self {
        let encryption = tls.map_or(Encryption::Process, Encryption::Cluster);
        let connector = Connector { timeout: connect_timeout, keepalive_idle: None, encryption };
        let inner = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(transport::IDLE_TIMEOUT)
            .http1_max_buf_size(BUFFER_BYTES_MAX)
            .build(connector);
        Self { inner }
    }

    /// Returns a client that shares these connections and sends a user's `authorization` header,
    /// never the credentials of this process. It refuses responses above `body_bytes_max`.
    pub fn on_behalf_of(&self, authorization: Option<HeaderValue>, body_bytes_max: usize) -> HttpClient {
        let options = HttpOptions { body_bytes_max, ..HttpOptions::default() };
        HttpClient::with_pool(self.inner.clone(), options, Sender::User(authorization))
    }

    /// Sends `request` once and returns the response as soon as its head has arrived. Does not
    /// follow redirects.
    pub fn send(&self, request: ForwardRequest) -> BoxFuture<'_, Result<Response<Incoming>, HttpError>> {
        Box::pin(self.exchange(request))
    }

    /// Sends `request` once and reads the whole response, which must not exceed `bytes_max` bytes.
    pub fn read(
        &self,
        request: ForwardRequest,
        limit: Duration,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let url = request.url.clone();
            let reading = async {
                let (head, body) = self.exchange(request).await?.into_parts();
                let body = read_body(body, &url, bytes_max).await?;
                Ok(HttpResponse { status: head.status, headers: head.headers, body })
            };
            match timeout(limit, reading).await {
                Ok(result) => result,
                Err(_) => Err(HttpError::timeout(url.clone(), limit)),
            }
        })
    }

    async fn exchange(&self, request: ForwardRequest) -> Result<Response<Incoming>, HttpError> {
        let ForwardRequest { method, url, headers, body } = request;
        let mut prepared = Request::new(body);
        *prepared.method_mut() = method;
        *prepared.uri_mut() = parse_url(&url)?;
        *prepared.headers_mut() = headers;
        self.inner.request(prepared).await.map_err(|error| classify(&error, &url))
    }
}
