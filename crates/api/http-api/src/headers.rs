//! HTTP headers that the project defines or sends, in lowercase as `http::HeaderName::from_static`
//! requires.

/// Id of the Raft leader. Nodes that are not the leader send it with their responses.
pub const CONTROLLER_LEADER: &str = "x-controller-leader";
/// Base URL of the Raft leader. Nodes that are not the leader send it with their responses.
pub const CONTROLLER_URL: &str = "x-controller-url";
/// A UUID that makes a write safe to retry: the cluster applies each key only once.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// The cluster that a request is for. Nodes and brokers send it with every request. A member of
/// another cluster rejects the request with `WRONG_CLUSTER`.
pub const CLUSTER_ID: &str = "x-cluster-id";
/// The quorum to which a broker's data belongs. A metadata node that does not have this id rejects
/// the request with `NOT_READY`.
pub const QUORUM_ID: &str = "x-quorum-id";
/// The newest change that a broker has applied: a [`metadata_core::PositionClaim`] as text. A
/// quorum that has lost this change rejects the request with `NOT_READY`, and returns the position.
pub const METADATA_POSITION: &str = "x-metadata-position";
/// Id of the broker that forwarded a request to the partition leader. A request is forwarded only
/// once.
pub const FORWARDED_BY: &str = "x-forwarded-by-broker";
/// Base URL of the metadata node that should handle the request, for clients that cannot reach it.
/// Another metadata node forwards the request. Responses of the named node repeat the header.
pub const FORWARD_TO: &str = "x-forward-to";
/// Proof that the sender is the broker named in the request: a [`common::BrokerProof`] as text.
pub const BROKER_PROOF: &str = "x-broker-proof";
/// The user on whose behalf a broker sends a request: a [`ForwardedUser`](crate::ForwardedUser) as
/// text.
pub const ON_BEHALF_OF: &str = "x-on-behalf-of";
/// The offset of the next page, in responses that contain one record per line.
pub const NEXT_OFFSET: &str = "x-next-offset";
/// The high watermark of the partition, in responses that contain one record per line.
pub const HIGH_WATERMARK: &str = "x-high-watermark";
/// The number of the version that a registration of a schema has added. Absent if the subject
/// already had the schema.
pub const ADDED_VERSION: &str = "x-added-version";
/// Id of the last event that the client received before its stream ended.
pub const LAST_EVENT_ID: &str = "last-event-id";
/// Media type of all error responses (RFC 9457).
pub const PROBLEM_JSON: &str = "application/problem+json";

/// Parses the UUID of an `Idempotency-Key` header, with or without the quotes of the draft
/// standard.
pub fn parse_idempotency_key<T: std::str::FromStr>(text: &str) -> Option<T> {
    let bare = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
    bare.parse().ok()
}
