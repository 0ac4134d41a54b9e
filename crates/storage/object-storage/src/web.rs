//! The HTTP client for `object_store`. It makes connections through the `transport` crate.

use std::{
    error::Error,
    io,
    iter::successors,
    path::Path,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use common::endpoint::plain_host;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Uri, header::USER_AGENT};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper_util::{
    client::{
        legacy::{
            self, Client,
            connect::{HttpConnector as TcpConnector, proxy::Tunnel},
        },
        proxy::matcher::Matcher,
    },
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
        HttpResponseBody, HttpService,
    },
};
use tokio::time::{Sleep, sleep, timeout};
use tower::{Service, ServiceExt as _};
use transport::{Stream, WebConnector};

use crate::checksum::UploadChecksums;

/// The `User-Agent` that is sent with requests.
const AGENT: &str = concat!("dmq/", env!("CARGO_PKG_VERSION"));

/// Creates the HTTP clients for an object store.
#[derive(Debug, Clone)]
pub(crate) struct StorageConnector {
    tls: WebConnector,
    checksums: Option<Arc<UploadChecksums>>,
}

impl StorageConnector {
    /// Trusts the CAs in `ca_file`, or the operating system's CAs if no file is given.
    pub(crate) fn new(ca_file: Option<&Path>) -> Result<Self, String> {
        let connector = match ca_file {
            Some(file) if !file.exists() => return Err(format!("{} does not exist", file.display())),
            Some(file) => WebConnector::new(file).map_err(|error| error.to_string())?,
            None => WebConnector::with_system_roots().map_err(|error| error.to_string())?,
        };
        Ok(Self { tls: connector, checksums: None })
    }

    pub(crate) fn with_checksums(self, checksums: UploadChecksums) -> Self {
        Self { checksums: Some(Arc::new(checksums)), ..self }
    }
}

impl HttpConnector for StorageConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let option = |key| options.get_config_value(&key);
        let proxies = match option(ClientConfigKey::ProxyUrl) {
            Some(url) => {
                let excluded = option(ClientConfigKey::ProxyExcludes).unwrap_or_default();
                Matcher::builder().all(url).no(excluded).build()
            }
            None => Matcher::from_env(),
        };
        let mut tcp = TcpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let connector = Connector {
            tcp,
            tls: self.tls.clone(),
            proxies: Arc::new(proxies),
            timeout: limit(option(ClientConfigKey::ConnectTimeout))?,
        };
        Ok(HttpClient::new(StorageClient {
            client: Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector),
            checksums: self.checksums.clone(),
            allows_http: option(ClientConfigKey::AllowHttp).is_some_and(|text| is_true(&text)),
            timeout: limit(option(ClientConfigKey::Timeout))?,
        }))
    }
}

/// Parses a time limit such as `30s`. No value means no limit.
fn limit(text: Option<String>) -> object_store::Result<Duration> {
    let Some(text) = text else { return Ok(Duration::MAX) };
    humantime::parse_duration(&text)
        .map_err(|error| object_store::Error::Generic { store: "HTTP client", source: Box::new(error) })
}

/// Parses a boolean, accepting the same spellings as `object_store`.
fn is_true(text: &str) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Opens connections, directly or through a proxy.
#[derive(Debug, Clone)]
struct Connector {
    tcp: TcpConnector,
    tls: WebConnector,
    proxies: Arc<Matcher>,
    /// The timeout for opening a connection, including the TLS handshake.
    timeout: Duration,
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Stream> {
        if uri.scheme_str() != Some("https") {
            let socket = self.tcp.oneshot(uri).await.map_err(io::Error::other)?;
            return Ok(Stream::Plain(socket.into_inner()));
        }
        let host = plain_host(uri.host().unwrap_or_default()).into_owned();
        let socket = match self.proxies.intercept(&uri) {
            Some(proxy) if proxy.uri().scheme_str() == Some("http") => {
                let mut tunnel = Tunnel::new(proxy.uri().clone(), self.tcp);
                if let Some(login) = proxy.basic_auth() {
                    tunnel = tunnel.with_auth(login.clone());
                }
                tunnel.oneshot(uri).await.map_err(io::Error::other)?
            }
            Some(proxy) => {
                return Err(io::Error::other(format!("{}: only http:// proxies are supported", proxy.uri())));
            }
            None => self.tcp.oneshot(uri).await.map_err(io::Error::other)?,
        };
        self.tls.encrypt(socket.into_inner(), &host).await
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let connected = timeout(connector.timeout, connector.connect(uri)).await;
            let stream = connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            Ok(TokioIo::new(stream))
        })
    }
}

/// Sends requests and reuses connections.
#[derive(Debug)]
struct StorageClient {
    client: Client<Connector, HttpRequestBody>,
    checksums: Option<Arc<UploadChecksums>>,
    /// Whether requests can be sent without TLS.
    allows_http: bool,
    /// The timeout for a request, including reading its response.
    timeout: Duration,
}

#[async_trait]
impl HttpService for StorageClient {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !self.allows_http && request.uri().scheme_str() != Some("https") {
            let reason = "the address does not begin with https://; to allow this, set \
                `AWS_ALLOW_HTTP=true` for S3 or `AZURE_ALLOW_HTTP=true` for Azure";
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, reason.into()));
        }
        if let Some(checksums) = &self.checksums {
            checksums.add(&mut request).await?;
        }
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(AGENT));
        let mut deadline = Box::pin(sleep(self.timeout));
        let response = tokio::select! {
            response = self.client.request(request) => response.map_err(|error| http_error(&error))?,
            () = &mut deadline => return Err(timed_out()),
        };
        Ok(response.map(|body| HttpResponseBody::new(TimedBody { body, deadline })))
    }
}

/// A response body that must arrive before the request's deadline.
struct TimedBody {
    body: Incoming,
    deadline: Pin<Box<Sleep>>,
}

impl Body for TimedBody {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            return Poll::Ready(frame.map(|frame| frame.map_err(|error| http_error(&error))));
        }
        self.deadline.as_mut().poll(cx).map(|()| Some(Err(timed_out())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

fn timed_out() -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, io::Error::from(io::ErrorKind::TimedOut))
}

/// Converts an error, including its causes. The resulting kind determines whether the request is
/// retried.
fn http_error(error: &(dyn Error + 'static)) -> HttpError {
    let causes = || successors(Some(error), |&error| error.source());
    let kind = causes().find_map(retry_kind).unwrap_or(HttpErrorKind::Unknown);
    let messages: Vec<String> = causes().map(ToString::to_string).collect();
    HttpError::new_boxed(kind, messages.join(": ").into())
}

fn retry_kind(cause: &(dyn Error + 'static)) -> Option<HttpErrorKind> {
    if let Some(error) = cause.downcast_ref::<legacy::Error>() {
        return error.is_connect().then_some(HttpErrorKind::Connect);
    }
    if let Some(error) = cause.downcast_ref::<hyper::Error>() {
        let has_no_response = error.is_canceled()
            || error.is_closed()
            || error.is_incomplete_message()
            || error.is_body_write_aborted();
        return has_no_response.then_some(HttpErrorKind::Request);
    }
    cause.is::<io::Error>().then_some(HttpErrorKind::Interrupted)
}
