//! Finds or creates the target of a copy, and reads the settings that affect the copies.

use std::{collections::BTreeMap, sync::Arc};

use cli_support::{connector::Connector, exit::Failure};
use explain::text::{count, duration};
use kafka_client::{
    Cluster, ClusterError, ConfigSource, ErrorCode, NewTopic, OffsetSpec, ProducerOptions, TopicPartition,
    cluster::TopicMetadata,
};

use super::denials;
use crate::Notify;

/// The settings that a new target takes from the source: those that decide which records it
/// accepts and keeps. Others could make it read-only or replace the timestamps.
const INHERITED_SETTINGS: [&str; 9] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
];

/// The topic that receives the records.
pub(super) struct Target<'a> {
    pub(super) connection: &'a dyn Connector,
    pub(super) cluster: &'a Cluster,
    pub(super) name: &'a str,
    /// The requested number of partitions.
    pub(super) partitions: Option<u32>,
    /// Whether the topic may already have records.
    pub(super) may_append: bool,
    pub(super) notify: Notify,
}

impl Target<'_> {
    /// Checks or creates the topic, and adds its DENY ACLs.
    pub(super) async fn prepare(&self, source: &TopicMetadata) -> Result<Arc<TopicMetadata>, Failure> {
        let name = self.name;
        let is_missing = matches!(
            self.cluster.look_up(name).await,
            Err(ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. })
        );
        if is_missing {
            // Brokers apply changes in order, so the topic never exists without these ACLs.
            self.inherit_denials(source, false).await?;
        }
        let is_new = is_missing && self.create(source).await?;
        let topic = self.cluster.topic(name).await.map_err(|error| {
            let command = |user: &str| format!("allow {user} produce {name}");
            Failure::from(error).explain_denial(&format!("write to `{name}`"), command)
        })?;
        let partitions = topic.partitions.len();
        if self.partitions.is_some_and(|requested| usize::try_from(requested) != Ok(partitions)) {
            let partitions = count(partitions, "partition");
            return Err(Failure::usage(format!("`{name}` exists and has {partitions}; omit --partitions")));
        }
        if !is_new && !self.may_append && self.has_records(&topic).await? {
            return Err(Failure::usage(format!(
                "`{name}` already has records; add --append to write the copies after them"
            )));
        }
        // An existing topic keeps its ACLs if the checks refuse the copy.
        if !is_new {
            self.inherit_denials(source, true).await?;
        }
        Ok(topic)
    }

    /// Fails if another topic has taken the name. Producers address topics by name, so the results
    /// of their records do not show that.
    pub(super) async fn check_identity(&self, prepared: &TopicMetadata) -> Result<(), Failure> {
        let name = self.name;
        // If no broker responds, the report has the producer's error.
        let _ = self.cluster.refresh([name], self.cluster.generation()).await;
        if self.cluster.known_topic(name).is_some_and(|current| current.id != prepared.id) {
            return Err(Failure::failed(format!(
                "topic `{name}` was deleted and created again, so it lacks records; delete it and copy again"
            )));
        }
        Ok(())
    }

    async fn inherit_denials(&self, source: &TopicMetadata, exists: bool) -> Result<(), Failure> {
        if let Some(warning) =
            denials::inherit(self.connection, self.cluster, &source.name, self.name, exists).await?
        {
            (self.notify)(&warning);
        }
        Ok(())
    }

    /// Returns `false` if the topic exists after all, because a broker had not seen it yet.
    async fn create(&self, source: &TopicMetadata) -> Result<bool, Failure> {
        let advice = |mut failure: Failure| {
            failure.message += &format!("\n     create the target first: `dmq topic create {}`", self.name);
            failure
        };
        let settings = self.cluster.topic_configs(&source.name).await.map_err(|error| {
            let message = format!("cannot read the settings of `{}`: {error}", source.name);
            advice(Failure { message, ..error.into() })
        })?;
        let inherited = INHERITED_SETTINGS.into_iter().filter_map(|name| {
            let value = settings.values.get(name)?.first().filter(|it| it.source == ConfigSource::Topic)?;
            Some((name.to_owned(), value.value.clone()))
        });
        let partitions = self.partitions.map_or(source.partitions.len(), |requested| requested as usize);
        // A partition has additional replicas while it is moved.
        let replicas = source.partitions.iter().map(|partition| partition.replicas.len()).min();
        let topic = NewTopic {
            name: self.name.to_owned(),
            partitions: i32::try_from(partitions).ok(),
            replication_factor: replicas.and_then(|replicas| i16::try_from(replicas).ok()),
            configs: inherited.collect(),
        };
        match self.cluster.create_topic(&topic).await {
            Err(ClusterError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }) => return Ok(false),
            created => created?,
        }
        (self.notify)(&format!("created topic `{}` with {}", self.name, count(partitions, "partition")));
        Ok(true)
    }

    async fn has_records(&self, topic: &TopicMetadata) -> Result<bool, Failure> {
        let all = |spec| topic.partition_ids().map(move |id| (TopicPartition::new(self.name, id), spec));
        let starts = self.cluster.offsets(all(OffsetSpec::Earliest)).await?;
        Ok(starts != self.cluster.offsets(all(OffsetSpec::Latest)).await?)
    }

    /// Returns no settings if they cannot be read: writing does not require that permission.
    pub(super) async fn settings(&self) -> TargetSettings {
        let values = self.cluster.topic_configs(self.name).await.into_iter().flat_map(|it| it.values);
        TargetSettings(values.filter_map(|(name, all)| Some((name, all.into_iter().next()?.value))).collect())
    }
}

/// The effective settings of the target.
pub(super) struct TargetSettings(BTreeMap<String, String>);

impl TargetSettings {
    /// A size of batches that the target accepts. Its limit applies to batches, not to records.
    pub(super) fn batch_bytes(&self) -> usize {
        let limit = self.0.get("max.message.bytes").and_then(|limit| limit.parse().ok());
        ProducerOptions::default().batch_bytes.min(limit.unwrap_or(usize::MAX) / 2)
    }

    /// Describes how the target changes the copies, if it does. The oldest one is `age_ms` old.
    pub(super) fn describe_risk(&self, age_ms: i64) -> Option<String> {
        if self.0.get("message.timestamp.type").is_some_and(|kind| kind == "LogAppendTime") {
            return Some(
                "has replaced the timestamps, because of `message.timestamp.type=LogAppendTime`".into(),
            );
        }
        let retention_ms: u64 = self.0.get("retention.ms")?.parse().ok()?;
        let is_expired = u64::try_from(age_ms).is_ok_and(|age_ms| age_ms > retention_ms);
        let retention = duration(retention_ms);
        (is_expired && self.0.get("cleanup.policy")?.contains("delete"))
            .then(|| format!("keeps records for {retention}, and will soon delete the copies that are older"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(values: &[(&str, &str)]) -> TargetSettings {
        TargetSettings(values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn old_records_are_at_risk_only_if_the_target_deletes_by_time() {
        let risk = |policy, retention, age_ms| {
            settings(&[("cleanup.policy", policy), ("retention.ms", retention)]).describe_risk(age_ms)
        };
        assert!(risk("delete", "1000", 1_001).is_some_and(|text| text.contains("will soon delete")));
        assert_eq!(risk("delete", "1000", 999), None);
        assert_eq!(risk("delete", "-1", 1_001), None);
        assert_eq!(risk("compact", "1000", 1_001), None);
        assert!(settings(&[("message.timestamp.type", "LogAppendTime")]).describe_risk(0).is_some());
    }
}
