//! An encoded request, and the reaction that it must get.

use bytes::Bytes;

/// The port that serves a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The Kafka port of a broker.
    Kafka,
    /// The REST port of a broker.
    Broker,
    /// The REST port of a metadata node.
    MetadataNode,
}

/// How a broker treats a Kafka request of a user with permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// It responds, and keeps the connection.
    Admitted,
    /// It closes the connection without a response.
    Refused,
    /// Both are correct.
    Unspecified,
}

/// An encoded request.
#[derive(Debug, Clone)]
pub struct WorstRequest {
    /// The API or route, and the shape of the request.
    pub name: String,
    /// Where it is sent.
    pub port: Port,
    /// The first line of an HTTP request; empty for Kafka.
    pub(super) line: String,
    /// The frame of a Kafka request, or the body of an HTTP request.
    pub body: Bytes,
    /// Whether the broker must respond.
    pub admission: Admission,
    /// A larger response amplifies the request.
    pub response_bytes_max: usize,
    /// The number of connections that send it and never read the response.
    pub(super) unread: usize,
    /// Whether a connection sends all but its last byte.
    pub(super) is_unfinished: bool,
    /// Whether the response can be a stream, of which only the status is read.
    pub(super) is_endless: bool,
}

/// How a connection abandons a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Abandonment {
    /// It sends all but the last byte.
    Unfinished,
    /// It never reads the response.
    Unread,
}

impl WorstRequest {
    pub(super) fn new(name: String, port: Port, line: String, body: Bytes) -> Self {
        let admission = Admission::Unspecified;
        let response_bytes_max = usize::MAX;
        Self {
            name,
            port,
            line,
            body,
            admission,
            response_bytes_max,
            unread: 0,
            is_unfinished: false,
            is_endless: false,
        }
    }

    pub(super) fn kafka(name: String, frame: Bytes) -> Self {
        Self::new(name, Port::Kafka, String::new(), frame)
    }

    pub(super) fn rest(name: String, port: Port, method: &str, target: &str, body: Bytes) -> Self {
        Self::new(name, port, format!("{method} {target} HTTP/1.1"), body)
    }

    /// Returns an item for each connection that should abandon this request.
    pub fn abandonments(&self) -> impl Iterator<Item = Abandonment> + use<> {
        let unfinished = self.is_unfinished.then_some(Abandonment::Unfinished);
        std::iter::repeat_n(Abandonment::Unread, self.unread).chain(unfinished)
    }
}
