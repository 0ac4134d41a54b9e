//! Limits the rate at which brokers copy new replicas, and restores the previous settings.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, PartitionId, TopicName};
use http_api::{AlterTopicRequest, ErrorCode, broker_configs::AlterBrokerConfigsRequest};
use metadata_client::{CallError, MetadataClient, api};

use crate::{LINEARIZABLE, MoveError};

/// The limit that applies unless the user chooses another one.
pub const DEFAULT_THROTTLE: &str = "50MiB/s";

/// The highest limit, in bytes per second.
pub const THROTTLE_MAX: u64 = 1_000_000 << 20;

/// The broker setting that limits the replication rate of throttled replicas.
pub(crate) const THROTTLED_RATE: &str = "follower.replication.throttled.rate";

/// The topic setting that lists the throttled replicas.
pub(crate) const THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";

/// The rate limit that applies during the moves, until [`Throttle::restore`] is called.
pub(crate) struct Throttle<'a> {
    client: &'a MetadataClient,
    /// Bytes per second for each broker that copies replicas; `None` for no limit.
    rate: Option<String>,
    previous_rate: Option<String>,
    /// The throttled replicas before the moves, for each topic that had any.
    previous_replicas: BTreeMap<TopicName, String>,
    changed_topics: BTreeSet<TopicName>,
}

impl<'a> Throttle<'a> {
    /// Reads the current settings. `limit` is in bytes per second; 0 disables it.
    pub(crate) async fn prepare(client: &'a MetadataClient, limit: u64) -> Result<Self, CallError> {
        let stored = client.call(&api::broker_configs(None).query(&LINEARIZABLE)).await?;
        let topics = client.call(&api::topics().query(&LINEARIZABLE)).await?;
        let replicas = topics
            .into_iter()
            .filter_map(|mut it| Some((it.topic_name, it.configs.remove(THROTTLED_REPLICAS)?)));
        Ok(Self {
            client,
            rate: (limit > 0).then(|| limit.to_string()),
            previous_rate: stored.configs.get(THROTTLED_RATE).cloned(),
            previous_replicas: replicas.collect(),
            changed_topics: BTreeSet::new(),
        })
    }

    /// Sets the limit on all brokers. It applies only to throttled replicas.
    pub(crate) async fn start(&self) -> Result<(), CallError> {
        self.change_rate(&self.previous_rate, &self.rate).await
    }

    /// Throttles these new replicas, in addition to those that were throttled before. Settings of
    /// internal topics cannot be changed, but these topics are small.
    pub(crate) async fn add(
        &mut self,
        replicas: Vec<(TopicName, PartitionId, BrokerId)>,
    ) -> Result<(), CallError> {
        if self.rate.is_none() {
            return Ok(());
        }
        let mut throttled: BTreeMap<TopicName, Vec<String>> = BTreeMap::new();
        for (topic, partition, broker) in replicas.into_iter().filter(|(topic, ..)| !topic.is_internal()) {
            throttled.entry(topic).or_default().push(format!("{partition}:{broker}"));
        }
        for (topic, mut replicas) in throttled {
            match self.previous_replicas.get(&topic).map(String::as_str) {
                // All replicas are already throttled.
                Some("*") => continue,
                Some("") | None => {}
                Some(previous) => replicas.push(previous.to_owned()),
            }
            self.changed_topics.insert(topic.clone());
            self.set_replicas(&topic, Some(replicas.join(","))).await?;
        }
        Ok(())
    }

    /// Restores the settings that were in use before [`Throttle::start`].
    ///
    /// # Errors
    /// Returns an error if the settings cannot be restored. The message names them.
    pub(crate) async fn restore(self) -> Result<(), MoveError> {
        self.restore_all().await.map_err(MoveError::NotRestored)
    }

    async fn restore_all(&self) -> Result<(), CallError> {
        for topic in &self.changed_topics {
            self.set_replicas(topic, self.previous_replicas.get(topic).cloned()).await?;
        }
        self.change_rate(&self.rate, &self.previous_rate).await
    }

    async fn change_rate(&self, from: &Option<String>, to: &Option<String>) -> Result<(), CallError> {
        if from != to {
            let configs = BTreeMap::from([(THROTTLED_RATE.to_owned(), to.clone())]);
            let request = AlterBrokerConfigsRequest { configs };
            self.client.call(&api::alter_broker_configs(None, &request)).await?;
        }
        Ok(())
    }

    async fn set_replicas(&self, topic: &TopicName, replicas: Option<String>) -> Result<(), CallError> {
        let configs = BTreeMap::from([(THROTTLED_REPLICAS.to_owned(), replicas)]);
        let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
        match self.client.call(&api::alter_topic(topic.as_str(), &request)).await {
            // The topic was deleted in the meantime.
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::UnknownTopic => Ok(()),
            altered => altered.map(drop),
        }
    }
}
