//! [`Controllers`]: the REST APIs of a DistributedMQ cluster. Apache Kafka has none.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{
    TopicName,
    topic_name::{JOBS_TOPIC, SCHEMA_REGISTRY_TOPIC},
};
use metadata_client::{HttpClient, MetadataClient, api};
use metadata_core::snapshot::Record;
use serde_json::value::RawValue;
use settings::topic_config;

use crate::BackupError;

/// How long to wait for the leaders to report their offsets.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The REST APIs of a DistributedMQ cluster.
#[derive(Debug, Clone)]
pub struct Controllers {
    /// The metadata nodes.
    pub metadata: MetadataClient,
    /// The client for the REST API of brokers.
    pub http: HttpClient,
}

impl Controllers {
    /// Fails if the user may not see one of these topics. Unlike a snapshot, lists omit such topics
    /// without a sign.
    pub(crate) async fn check_not_hidden(&self, mut topics: BTreeSet<String>) -> Result<(), BackupError> {
        if topics.is_empty() {
            return Ok(());
        }
        // A topic may just have been created or deleted.
        for visible in self.metadata.call(&api::latest_topics()).await? {
            topics.remove(visible.topic_name.as_str());
        }
        let existing = topic_names(&self.metadata.call(&api::snapshot()).await?);
        let Some(hidden) = topics.intersection(&existing).next() else { return Ok(()) };
        if hidden == SCHEMA_REGISTRY_TOPIC {
            let advice = format!("use a user with Read on `{hidden}`");
            return Err(BackupError::Request(format!(
                "the backup would lack the schemas of its records; {advice}"
            )));
        }
        Err(BackupError::Request(format!(
            "the backup would lack topic `{hidden}`, which you may not describe; use a user with Read on \
             all topics, or select topics with --topic"
        )))
    }

    /// Returns the targets of the queues that read delay topics, by the name of the queue. A queue
    /// outlives its topic, and reads any other topic with that name from the start.
    ///
    /// # Errors
    /// Returns an error if the controllers or the owners of queues do not respond.
    pub async fn delay_queues(&self) -> Result<BTreeMap<String, TopicName>, BackupError> {
        // A read-only `__jobs` is being restored, and gets the positions in the restored topics.
        let has_queues = self.metadata.call(&api::latest_topics()).await?.iter().any(|topic| {
            topic.topic_name.as_str() == JOBS_TOPIC && !topic_config::is_read_only(&topic.configs)
        });
        if !has_queues {
            return Ok(BTreeMap::new());
        }
        let mut brokers = self.metadata.call(&api::brokers()).await?;
        brokers.retain(|broker| broker.status != common::BrokerStatus::Offline);
        let urls: Vec<String> = brokers.iter().map(|broker| broker.url()).collect();
        let list = api::queues::list().timeout(2 * LEADER_TIMEOUT);
        let queues = list.send_to_any(&self.http, &urls, Duration::ZERO).await?;
        Ok(queues.into_iter().filter_map(|queue| Some((queue.name, queue.deliver_to?))).collect())
    }
}

pub(crate) fn topic_names(metadata: &[Box<RawValue>]) -> BTreeSet<String> {
    let names = metadata.iter().filter_map(|record| match serde_json::from_str(record.get()) {
        Ok(Record::Topic { topic }) => Some(topic.topic_name.to_string()),
        _ => None,
    });
    names.collect()
}
