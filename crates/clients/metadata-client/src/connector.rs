//! Opens HTTP client connections through the `transport` crate.

use std::{
    error::Error,
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use ::http::Uri;
use bytes::Bytes;
use common::endpoint::plain_host;
use http_body_util::{BodyExt as _, Full, combinators::UnsyncBoxBody};
use hyper_util::{client::legacy::Client, rt::TokioIo};
use transport::{Stream, Tls, WebConnector};

/// The number of unanswered TCP keepalive probes after which a host counts as lost, and the
/// interval between them.
const KEEPALIVE_PROBES: u32 = 3;
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The HTTP client shared by all types in this crate. It uses a single body type, so that hyper is
/// compiled only once.
pub(crate) type ConnectionPool = Client<Connector, RequestBody>;

/// A type-erased request body.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, Box<dyn Error + Send + Sync>>;

pub(crate) fn in_memory(body: Bytes) -> RequestBody {
    Full::new(body).map_err(|never| match never {}).boxed_unsync()
}

/// How connections are opened.
#[derive(Debug, Clone)]
pub(crate) struct Connector {
    pub(crate) timeout: Duration,
    /// The idle time after which the operating system starts to send TCP keepalive probes.
    pub(crate) keepalive_idle: Option<Duration>,
    pub(crate) encryption: Encryption,
}

/// The TLS settings of connections.
#[derive(Debug, Clone)]
pub(crate) enum Encryption {
    /// Those of this process.
    Process,
    /// Certificates of the cluster, in place of this process's own.
    Cluster(Arc<Tls>),
    /// For a server outside the cluster. `None` for plain connections.
    Foreign(Option<WebConnector>),
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<TokioIo<Stream>> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "the URL has no host");
        let host = plain_host(uri.host().ok_or_else(invalid)?).into_owned();
        let port = uri.port_u16().unwrap_or(80);
        let connecting = async {
            match &self.encryption {
                Encryption::Process => transport::connect(&host, port).await,
                // Boxed, because the state of a handshake is large.
                Encryption::Cluster(tls) => Box::pin(tls.connect(&host, port)).await,
                Encryption::Foreign(Some(tls)) => Box::pin(tls.connect(&host, port)).await,
                Encryption::Foreign(None) => transport::connect_plain(&host, port).await,
            }
        };
        let stream = transport::connect_within(&host, self.timeout, connecting).await?;
        if let Some(idle) = self.keepalive_idle {
            stream.set_keepalive(idle, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES)?;
        }
        Ok(TokioIo::new(stream))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}
