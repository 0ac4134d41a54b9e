//! The optional features that a cluster uses. The navigation omits the pages of all others.

use common::topic_name::{AUDIT_TOPIC, JOBS_TOPIC, SCHEMA_REGISTRY_TOPIC, TRANSACTION_STATE_TOPIC};
use http_api::ClusterImage;
use serde::Serialize;
use settings::TopicConfig;

/// Whether each feature is in use, by the path of its page.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct UsedFeatures {
    schemas: bool,
    jobs: bool,
    transactions: bool,
    moves: bool,
    tiers: bool,
    users: bool,
    permissions: bool,
    quotas: bool,
    audit: bool,
}

impl UsedFeatures {
    /// Returns `None` if the image has only the topics that a user with few permissions may see.
    pub(super) fn of(image: &ClusterImage) -> Option<Self> {
        // Brokers create an internal topic when its feature is first used.
        let exists = |name| image.topics.iter().any(|topic| topic.topic_name.as_str() == name);
        let partitions = || image.topics.iter().flat_map(|topic| &topic.partitions);
        let configs = image.topics.iter().map(|topic| &topic.configs);
        (!image.cluster_id.0.is_empty()).then(|| Self {
            schemas: exists(SCHEMA_REGISTRY_TOPIC),
            jobs: exists(JOBS_TOPIC),
            transactions: exists(TRANSACTION_STATE_TOPIC),
            moves: partitions().any(|it| it.reassignment.is_some()),
            tiers: partitions().any(|it| it.tier.is_some())
                || configs.filter(|it| !it.is_empty()).any(|it| TopicConfig::new(it).remote_storage_enable),
            users: !image.access.users.is_empty(),
            permissions: !image.access.acls.is_empty(),
            quotas: !image.access.quotas.is_empty(),
            audit: exists(AUDIT_TOPIC),
        })
    }
}
