//! Creates the topic `__audit`.

use std::time::Duration;

use common::topic_name::AUDIT_TOPIC;
use metadata_cache::image::SharedImage;

use crate::topic_creator::{CoordinatorTopicError, TopicCreator, created_or_exists};

/// How long entries are kept.
pub(super) const RETENTION: Duration = Duration::from_secs(90 * 24 * 3600);

/// The maximum number of replicas.
const REPLICAS: i16 = 3;

/// The delay between attempts to create the topic.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Creates the audit log topic.
#[derive(Debug, Clone)]
pub(super) struct AuditTopic {
    pub(super) creator: TopicCreator,
    /// The number of brokers in `services.json`.
    pub(super) configured_brokers: usize,
    pub(super) image: SharedImage,
}

impl AuditTopic {
    /// Creates the topic if it does not exist, and waits until this broker sees it in its metadata.
    pub(super) async fn ensure(&self) {
        while !self.exists() {
            match self.create().await {
                Ok(()) | Err(CoordinatorTopicError::NotRegistered) => {}
                Err(error) => tracing::info!(event = "audit.no_topic", "the audit log is not ready: {error}"),
            }
            let known = self.image.wait_for(|state| state.topic(AUDIT_TOPIC).map(|_| ()));
            let _ = tokio::time::timeout(RETRY_PAUSE, known).await;
        }
    }

    fn exists(&self) -> bool {
        self.image.read(|state| state.topic(AUDIT_TOPIC).is_some())
    }

    async fn create(&self) -> Result<(), CoordinatorTopicError> {
        let replicas = REPLICAS.min(self.image.replicas_max(self.configured_brokers));
        let configs = [
            // A user who may change the defaults of the cluster must not shorten the log.
            ("retention.bytes".to_owned(), "-1".to_owned()),
            ("cleanup.policy".to_owned(), "delete".to_owned()),
            ("retention.ms".to_owned(), RETENTION.as_millis().to_string()),
        ];
        created_or_exists(self.creator.create(AUDIT_TOPIC, 1, replicas, configs.into()).await)
    }
}
