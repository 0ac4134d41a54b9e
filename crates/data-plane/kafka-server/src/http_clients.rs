//! The response to HTTP clients, such as `curl` pointed at the wrong port. Without it, they would
//! only see that the connection is closed.

use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::net::TcpStream;

use crate::{
    Server,
    writer::{EncodedResponse, PendingOutcome, RequestOutcome},
};

/// The first bytes of HTTP requests. Interpreted as the length of a Kafka request, they exceed the
/// maximum size.
const METHODS: [[u8; 4]; 7] = [*b"GET ", *b"HEAD", *b"POST", *b"PUT ", *b"PATC", *b"DELE", *b"OPTI"];

const RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n\
    This port accepts only Kafka clients. The REST API has another port, by default 8081 to 8083.\n";

/// Whether a connection that begins with these bytes comes from an HTTP client.
pub(super) fn is_http(first: [u8; 4]) -> bool {
    METHODS.contains(&first)
}

/// Logs the URL that the client should use. Many HTTP clients do not show the response.
pub(super) fn report(server: &Server, peer: SocketAddr) {
    if server.http_client_warnings.try_acquire() {
        let url = server.image.url_of(server.settings.broker_id);
        let url = url.as_deref().unwrap_or("another port");
        tracing::warn!(
            event = "kafka.http_client", %peer,
            "an HTTP client connected to a Kafka port; the REST API of this broker is at {url}"
        );
    }
}

/// Returns the HTTP error response.
pub(super) fn refusal() -> PendingOutcome {
    let response =
        EncodedResponse { pieces: vec![Bytes::from_static(RESPONSE)], ..EncodedResponse::default() };
    std::future::ready(RequestOutcome::Response(response)).boxed()
}

/// Sends the response to a plaintext HTTP client if that is possible without waiting. Other clients
/// receive nothing, because they would misinterpret it.
pub(super) fn refuse_plain(socket: &TcpStream, server: &Server, peer: SocketAddr) {
    let mut request = [0; 4096];
    let length = socket.try_read(&mut request).unwrap_or(0);
    let first = request.get(..length).and_then(|received| received.first_chunk::<4>().copied());
    if first.is_some_and(is_http) {
        report(server, peer);
        let _ = socket.try_write(RESPONSE);
    }
}
