//! [`Controllers`]: the REST APIs of a DistributedMQ cluster. Apache Kafka has none.

use std::{collections::BTreeSet, time::Duration};

use metadata_client::{HttpClient, MetadataClient, api};
use metadata_core::snapshot::Record;
use serde_json::value::RawValue;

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
    /// Returns one of these topics that the user may not see. Unlike a snapshot, lists omit such
    /// topics without a sign.
    pub(crate) async fn find_hidden(
        &self,
        mut topics: BTreeSet<String>,
    ) -> Result<Option<String>, BackupError> {
        if topics.is_empty() {
            return Ok(None);
        }
        // A topic may just have been created or deleted.
        for visible in self.metadata.call(&api::latest_topics()).await? {
            topics.remove(visible.topic_name.as_str());
        }
        let existing = topic_names(&self.metadata.call(&api::snapshot()).await?);
        Ok(topics.intersection(&existing).next().cloned())
    }
}

pub(crate) fn topic_names(metadata: &[Box<RawValue>]) -> BTreeSet<String> {
    let names = metadata.iter().filter_map(|record| match serde_json::from_str(record.get()) {
        Ok(Record::Topic { topic }) => Some(topic.topic_name.to_string()),
        _ => None,
    });
    names.collect()
}
