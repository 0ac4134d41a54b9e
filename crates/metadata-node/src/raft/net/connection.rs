//! One HTTP/1.1 connection. The task that waits for a response also drives the connection, which
//! saves a separate task, a pool and the wake-up of another thread. RPCs to a peer are sequential,
//! so one connection is enough.

use std::{future::Future, io, pin::Pin, time::Duration};

use bytes::Bytes;
use common::{ClusterId, ClusterMember, NodeId, endpoint::plain_host};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited, combinators::UnsyncBoxBody};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use uuid::Uuid;

use crate::raft::bounds::OutOfBounds;

/// A request body: bytes or a stream.
pub(crate) type Body = UnsyncBoxBody<Bytes, io::Error>;

/// The maximum size of a response. Responses between nodes are short.
const ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// The address of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Endpoint {
    host_name: String,
    port: u16,
    host: HeaderValue,
}

impl Endpoint {
    /// Parses a base URL of the form `http://host:port`.
    pub(crate) fn parse(url: &str) -> Result<Self, PeerError> {
        let wrong = || PeerError::Url(url.to_owned());
        let uri: http::Uri = url.parse().map_err(|_| wrong())?;
        if uri.scheme_str() != Some("http") {
            return Err(wrong());
        }
        let host = uri.host().ok_or_else(wrong)?;
        let port = uri.port_u16().unwrap_or(80);
        let host_name = plain_host(host).into_owned();
        let host = HeaderValue::from_str(&format!("{host}:{port}")).map_err(|_| wrong())?;
        Ok(Self { host_name, port, host })
    }
}

/// The reason why a call received no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("`{0}` is not a URL of the form http://host:port")]
    Url(String),
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("no response within {} ms", .0.as_millis())]
    Timeout(Duration),
    #[error("the connection was lost: {0}")]
    Broken(String),
    #[error("{status}: {text}")]
    Refused { status: StatusCode, text: String },
    #[error("the response cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
    #[error(
        "node {id} uses database {found}, but the quorum has recorded {known}: the node has lost its votes \
         and acknowledged entries, and does not participate until you run `dmq raft members replace {id}`"
    )]
    ForeignStorage { id: NodeId, known: Uuid, found: Uuid },
    #[error("node {found} of cluster `{cluster_id}` responded instead of node {expected}")]
    OtherNode { expected: NodeId, found: NodeId, cluster_id: ClusterId },
    #[error("the certificate belongs to {found}, not to node {expected}")]
    OtherCertificate { expected: NodeId, found: String },
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
}

/// A complete response.
pub(crate) struct PeerResponse {
    status: StatusCode,
    pub(crate) headers: HeaderMap,
    body: Bytes,
}

impl PeerResponse {
    /// Returns the body of a successful response. For any other response, returns its text as an
    /// error.
    pub(crate) fn into_body(self) -> Result<Bytes, PeerError> {
        if self.status.is_success() {
            return Ok(self.body);
        }
        let text = String::from_utf8_lossy(&self.body).chars().take(300).collect();
        Err(PeerError::Refused { status: self.status, text })
    }
}

impl PeerError {
    /// Whether an immediate retry is pointless.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(self, Self::Url(_) | Self::Connect(_) | Self::Refused { .. } | Self::ForeignStorage { .. })
    }
}

/// An open connection.
pub(crate) struct Connection {
    sender: SendRequest<Body>,
    /// Reads and writes the socket while it is polled.
    driver: Pin<Box<dyn Future<Output = Result<(), hyper::Error>> + Send>>,
    host: HeaderValue,
}

impl Connection {
    /// Connects to the node `id`.
    pub(crate) async fn open(endpoint: &Endpoint, id: NodeId) -> Result<Self, PeerError> {
        let stream =
            transport::connect(&endpoint.host_name, endpoint.port).await.map_err(PeerError::Connect)?;
        if !transport::may_be(stream.peer_name(), ClusterMember::MetadataNode(id)) {
            let found = stream.peer_name().map_or_else(|| "another process".to_owned(), ToString::to_string);
            return Err(PeerError::OtherCertificate { expected: id, found });
        }
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| PeerError::Broken(error.to_string()))?;
        Ok(Self { sender, driver: Box::pin(connection), host: endpoint.host.clone() })
    }

    /// Sends one request and reads the response. After an error or a canceled call, the connection
    /// cannot be used again.
    pub(crate) async fn call(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(http::HeaderName, HeaderValue)],
        body: Body,
    ) -> Result<PeerResponse, PeerError> {
        let broken = |error: hyper::Error| PeerError::Broken(error.to_string());
        let mut request = Request::builder().method(method).uri(path).header(header::HOST, self.host.clone());
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let request = request.body(body).map_err(|error| PeerError::Broken(error.to_string()))?;
        let sender = &mut self.sender;
        let exchange = async move {
            sender.ready().await.map_err(broken)?;
            let (head, body) = sender.send_request(request).await.map_err(broken)?.into_parts();
            let bytes = Limited::new(body, ANSWER_BYTES_MAX)
                .collect()
                .await
                .map_err(|error| PeerError::Broken(error.to_string()))?
                .to_bytes();
            Ok(PeerResponse { status: head.status, headers: head.headers, body: bytes })
        };
        tokio::pin!(exchange);
        tokio::select! {
            biased;
            answer = &mut exchange => answer,
            // The response may have arrived just as the connection closed.
            ended = &mut self.driver => {
                let closed = match ended {
                    Ok(()) => PeerError::Broken("closed by the peer".to_owned()),
                    Err(error) => broken(error),
                };
                tokio::select! { biased; answer = exchange => answer, () = std::future::ready(()) => Err(closed) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_parsed() {
        for (url, host_name, port, host) in [
            ("http://localhost:9091", "localhost", 9091, "localhost:9091"),
            ("http://[::1]:9091/", "::1", 9091, "[::1]:9091"),
            ("http://h", "h", 80, "h:80"),
        ] {
            let endpoint = Endpoint::parse(url).unwrap();
            assert_eq!((endpoint.host_name.as_str(), endpoint.port), (host_name, port));
            assert_eq!(endpoint.host, host);
        }
        for invalid in ["localhost:9091", "https://h:1", "", "http://"] {
            assert!(Endpoint::parse(invalid).is_err(), "{invalid}");
        }
    }
}
