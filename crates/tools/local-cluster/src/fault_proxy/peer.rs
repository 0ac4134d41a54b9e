//! Identifies the peer that opened a connection from the first bytes that it sends.
//!
//! Requests between metadata nodes contain the id of the sender (`"from":<id>`) at the start of the
//! body. Brokers identify themselves to nodes with the `user-agent` header, and to other brokers
//! with their client id (`dmq-broker-<id>-...`). All requests on a connection come from the same
//! peer.

use common::{BrokerId, NodeId};

/// Maximum number of bytes to inspect: enough for a request's head and the start of its body.
pub(super) const PEER_BYTES_MAX: usize = 4 * 1024;

/// The peer that opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// A metadata node.
    Node(NodeId),
    Broker(BrokerId),
    Other,
}

/// The protocol of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Kafka,
}

impl Protocol {
    /// Identifies the peer by the first bytes of a connection. Returns `None` if more bytes are
    /// needed.
    pub(super) fn identify_peer(self, bytes: &[u8]) -> Option<Peer> {
        match self {
            Self::Http => parse_http(bytes),
            Self::Kafka => parse_kafka(bytes),
        }
    }
}

fn parse_http(bytes: &[u8]) -> Option<Peer> {
    const BETWEEN_NODES: &[u8] = b"POST /api/v1/raft/";
    const FROM: &[u8] = b"\"from\":";
    let prefix = bytes.get(..BETWEEN_NODES.len().min(bytes.len())).unwrap_or_default();
    if !BETWEEN_NODES.starts_with(prefix) {
        return broker_or_other(bytes);
    }
    let after = bytes.windows(FROM.len()).position(|window| window == FROM).map(|at| at + FROM.len());
    let rest = after.and_then(|at| bytes.get(at..)).unwrap_or_default();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    // The number may continue in the next bytes.
    if digits > 0 && digits < rest.len() {
        let id =
            rest.get(..digits).and_then(|id| std::str::from_utf8(id).ok()).and_then(|id| id.parse().ok());
        return Some(id.map_or(Peer::Other, Peer::Node));
    }
    (bytes.len() >= PEER_BYTES_MAX).then_some(Peer::Other)
}

/// Identifies a broker by the `user-agent` header of its first request, whose head must be
/// complete.
fn broker_or_other(bytes: &[u8]) -> Option<Peer> {
    const AGENT: &str = "user-agent: dmq-broker/";
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n");
    if end.is_none() && bytes.len() < PEER_BYTES_MAX {
        return None;
    }
    let head = String::from_utf8_lossy(bytes.get(..end.unwrap_or(bytes.len())).unwrap_or_default());
    let head = head.to_ascii_lowercase();
    let id = head.lines().find_map(|line| line.strip_prefix(AGENT)).and_then(|id| id.trim().parse().ok());
    Some(id.map_or(Peer::Other, |id| Peer::Broker(BrokerId(id))))
}

/// Identifies a broker by the client id of its first request.
fn parse_kafka(bytes: &[u8]) -> Option<Peer> {
    /// Size, API key, API version and correlation id, which precede the client id.
    const BEFORE_BYTES: usize = 4 + 2 + 2 + 4;
    const CLIENT_ID: &str = "dmq-broker-";
    let length = bytes.get(BEFORE_BYTES..BEFORE_BYTES + 2)?;
    let length = length.iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
    if length > PEER_BYTES_MAX / 2 {
        // The client id is missing (-1) or too long to be a broker's.
        return Some(Peer::Other);
    }
    let id = bytes.get(BEFORE_BYTES + 2..BEFORE_BYTES + 2 + length)?;
    let rest = std::str::from_utf8(id).ok().and_then(|id| id.strip_prefix(CLIENT_ID));
    let number = rest.and_then(|rest| rest.split('-').next()?.parse().ok());
    Some(number.map_or(Peer::Other, |id| Peer::Broker(BrokerId(id))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_and_brokers_are_identified_by_their_first_http_request() {
        let identify_peer = |bytes| Protocol::Http.identify_peer(bytes);
        let raft: &[u8] =
            b"POST /api/v1/raft/append-entries HTTP/1.1\r\nhost: x\r\n\r\n{\"header\":{\"from\":2,";
        assert_eq!(identify_peer(raft), Some(Peer::Node(NodeId(2))));
        assert_eq!(identify_peer(raft.get(..raft.len() - 1).unwrap()), None, "the id may continue");
        assert_eq!(identify_peer(b"POST /api"), None);
        assert_eq!(identify_peer(b"GET /livez HTTP/1.1\r\n"), None, "the head is incomplete");
        assert_eq!(identify_peer(b"GET /livez HTTP/1.1\r\n\r\n"), Some(Peer::Other));
        let broker = b"POST /x HTTP/1.1\r\nHost: y\r\nUser-Agent: dmq-broker/101\r\n\r\n";
        assert_eq!(identify_peer(broker), Some(Peer::Broker(BrokerId(101))));
    }

    #[test]
    fn brokers_are_identified_by_their_first_kafka_request() {
        let identify_peer = |bytes: &[u8]| Protocol::Kafka.identify_peer(bytes);
        let request = |id: &[u8]| {
            let length = u16::try_from(id.len()).unwrap().to_be_bytes();
            [&[0, 0, 0, 40, 0, 18, 0, 3, 0, 0, 0, 1], &length[..], id, b"\0"].concat()
        };
        let fetcher = request(b"dmq-broker-103-fetcher");
        assert_eq!(identify_peer(&fetcher), Some(Peer::Broker(BrokerId(103))));
        assert_eq!(identify_peer(fetcher.get(..20).unwrap()), None, "the id is incomplete");
        assert_eq!(identify_peer(&request(b"rdkafka")), Some(Peer::Other));
        let without = [0, 0, 0, 10, 0, 18, 0, 3, 0, 0, 0, 1, 0xff, 0xff];
        assert_eq!(identify_peer(&without), Some(Peer::Other));
    }
}
