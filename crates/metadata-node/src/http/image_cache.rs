//! The cache of the full metadata image.

use axum::body::Bytes;
use common::{MetadataVersion, NodeId};
use http_api::RaftMember;

/// The newest images that clients have requested.
#[derive(Default)]
pub(super) struct ImageCache {
    /// The image without secrets, for clients other than brokers.
    pub(super) public: NewestImage,
    /// The image with the secrets of users, for brokers.
    pub(super) for_brokers: NewestImage,
    /// Locked while a request uses a past state. Only one such state is built at a time, because it
    /// can be large and take seconds to compute.
    pub(super) past: tokio::sync::Mutex<()>,
}

/// The newest image for one kind of reader.
#[derive(Default)]
pub(super) struct NewestImage {
    /// Locked while an image is serialized, so that concurrent requests wait for it instead of
    /// serializing it again.
    pub(super) newest: tokio::sync::Mutex<Option<CachedImage>>,
}

/// An image as JSON.
pub(super) struct CachedImage {
    pub(super) key: ImageKey,
    pub(super) json: Bytes,
}

/// Identifies an image. A change of version, controller or membership requires a new image.
#[derive(PartialEq, Eq)]
pub(super) struct ImageKey {
    pub(super) version: MetadataVersion,
    /// The id and the term of the controller.
    pub(super) controller: Option<(NodeId, u64)>,
    pub(super) members: Vec<RaftMember>,
}
