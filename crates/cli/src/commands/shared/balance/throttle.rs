//! Limits the rate at which brokers copy new replicas, and restores the previous settings.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, PartitionId, TopicName};
use http_api::{AlterTopicRequest, ErrorCode, broker_configs::AlterBrokerConfigsRequest};
use metadata_client::{CallError, MetadataClient, api};

use super::LINEARIZABLE;
use crate::exit::Failure;

/// The broker setting that limits the replication rate of throttled replicas.
const RATE: &str = "follower.replication.throttled.rate";

/// The topic setting that lists the throttled replicas.
const REPLICAS: &str = "follower.replication.throttled.replicas";

/// The rate limit that applies during the moves, until [`Throttle::restore`] is called.
pub(super) struct Throttle<'a> {
    client: &'a MetadataClient,
    /// Bytes per second for each broker that copies replicas; `None` for no limit.
    rate: Option<String>,
    previous_rate: Option<String>,
    /// The throttled replicas before the moves, for each topic that had any.
    previous_replicas: BTreeMap<TopicName, String>,
    changed_topics: BTreeSet<TopicName>,
}

impl<'a> Throttle<'a> {
    /// Reads the current settings. `limit` is in MiB per second; 0 disables it.
    pub(super) async fn prepare(client: &'a MetadataClient, limit: u32) -> Result<Self, Failure> {
        let stored = client.call(&api::broker_configs(None).query(&LINEARIZABLE)).await?;
        let topics = client.call(&api::topics().query(&LINEARIZABLE)).await?;
        let replicas =
            topics.into_iter().filter_map(|mut it| Some((it.topic_name, it.configs.remove(REPLICAS)?)));
        Ok(Self {
            client,
            rate: (limit > 0).then(|| (u64::from(limit) << 20).to_string()),
            previous_rate: stored.configs.get(RATE).cloned(),
            previous_replicas: replicas.collect(),
            changed_topics: BTreeSet::new(),
        })
    }

    /// Sets the limit on all brokers. It applies only to throttled replicas.
    pub(super) async fn start(&self) -> Result<(), Failure> {
        self.change_rate(&self.previous_rate, &self.rate).await
    }

    /// Throttles these new replicas, in addition to those that were throttled before. Settings of
    /// internal topics cannot be changed, but these topics are small.
    pub(super) async fn add(
        &mut self,
        replicas: impl Iterator<Item = (TopicName, PartitionId, BrokerId)>,
    ) -> Result<(), Failure> {
        if self.rate.is_none() {
            return Ok(());
        }
        let mut throttled: BTreeMap<TopicName, Vec<String>> = BTreeMap::new();
        for (topic, partition, broker) in replicas.filter(|(topic, ..)| !topic.is_internal()) {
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
    pub(super) async fn restore(self) -> Result<(), Failure> {
        self.restore_all().await.map_err(|Failure { exit, message, .. }| {
            Failure::new(
                exit,
                format!("the previous values of `{RATE}` and `{REPLICAS}` were not restored: {message}"),
            )
        })
    }

    async fn restore_all(&self) -> Result<(), Failure> {
        for topic in &self.changed_topics {
            self.set_replicas(topic, self.previous_replicas.get(topic).cloned()).await?;
        }
        self.change_rate(&self.rate, &self.previous_rate).await
    }

    async fn change_rate(&self, from: &Option<String>, to: &Option<String>) -> Result<(), Failure> {
        if from != to {
            let configs = BTreeMap::from([(RATE.to_owned(), to.clone())]);
            let request = AlterBrokerConfigsRequest { configs };
            self.client.call(&api::alter_broker_configs(None, &request)).await?;
        }
        Ok(())
    }

    async fn set_replicas(&self, topic: &TopicName, replicas: Option<String>) -> Result<(), Failure> {
        let configs = BTreeMap::from([(REPLICAS.to_owned(), replicas)]);
        let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
        match self.client.call(&api::alter_topic(topic.as_str(), &request)).await {
            // The topic was deleted in the meantime.
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::UnknownTopic => Ok(()),
            altered => Ok(altered.map(drop)?),
        }
    }
}
