//! A mirrored topic's settings, partition count and replication factor, derived from the source.

use std::collections::BTreeMap;

use backup::defaults::is_protective;
use http_api::{AlterTopicRequest, CreateTopicRequest, TopicInfo};
use kafka_client::cluster::TopicMetadata;
use settings::topic_config::{self, READ_ONLY};

use crate::definition::MirrorDefinition;

/// The desired state of a local topic, derived from the source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DesiredTopic {
    pub(crate) partitions: usize,
    pub(crate) replication_factor: usize,
    /// All settings, except `read.only`.
    pub(crate) configs: BTreeMap<String, String>,
    /// Source settings that are not copied.
    pub(crate) unsupported: Vec<String>,
}

impl DesiredTopic {
    /// Derives the topic from the source. `brokers` is the number of brokers in this cluster.
    pub(crate) fn new(
        definition: &MirrorDefinition,
        topic: &TopicMetadata,
        configs: &BTreeMap<String, String>,
        brokers: usize,
    ) -> Self {
        let replicas = topic.partitions.first().map_or(1, |partition| partition.replicas.len());
        let is_supported = |name: &str, value: &str| {
            !is_about_tiers(name)
                && topic_config::setting(name).is_some_and(|setting| setting.kind.accepts(value))
        };
        let mut desired = Self {
            partitions: topic.partitions.len(),
            replication_factor: replicas.clamp(1, brokers.max(1)),
            ..Self::default()
        };
        for (name, value) in configs.iter().filter(|(name, _)| *name != READ_ONLY) {
            if is_supported(name, value) {
                desired.configs.insert(name.clone(), value.clone());
            } else {
                desired.unsupported.push(format!("{name}={value}"));
            }
        }
        desired.configs.extend(definition.configs.clone());
        // Only a promotion may make the topic writable.
        if let Some(value) = desired.configs.remove(READ_ONLY) {
            desired.unsupported.push(format!("{READ_ONLY}={value}"));
        }
        desired
    }

    /// Returns the request that creates the topic as read-only.
    pub(crate) fn creation(&self, name: &str) -> CreateTopicRequest {
        let mut configs = self.configs.clone();
        configs.insert(READ_ONLY.to_owned(), "true".to_owned());
        CreateTopicRequest {
            topic_name: name.to_owned(),
            num_partitions: i64::try_from(self.partitions).ok(),
            replication_factor: i64::try_from(self.replication_factor).ok(),
            configs,
            ..CreateTopicRequest::default()
        }
    }

    /// Returns the request that changes an existing topic, if anything differs.
    pub(crate) fn change(&self, existing: &TopicInfo) -> Option<AlterTopicRequest> {
        let new = self.configs.iter().filter(|(name, value)| existing.configs.get(*name) != Some(*value));
        let new = new.map(|(name, value)| (name.clone(), Some(value.clone())));
        // The broker with the stricter default may be unavailable, so protective settings stay.
        let old = existing.configs.iter().filter(|(name, value)| !is_protective(name, value));
        let old = old.map(|(name, _)| name);
        let is_own = |name: &str| name == READ_ONLY || is_about_tiers(name);
        let old = old.filter(|name| !is_own(name) && !self.configs.contains_key(*name));
        let configs: BTreeMap<_, _> = new.chain(old.map(|name| (name.clone(), None))).collect();
        let has_more = self.partitions > existing.num_partitions;
        let num_partitions = i64::try_from(self.partitions).ok().filter(|_| has_more);
        let is_equal = configs.is_empty() && num_partitions.is_none();
        (!is_equal).then(|| AlterTopicRequest { num_partitions, configs, ..AlterTopicRequest::default() })
    }
}

/// Whether the setting belongs to tiered storage. Each cluster has its own object storage.
fn is_about_tiers(name: &str) -> bool {
    topic_config::TIER_SETTINGS.contains(&name)
}

#[cfg(test)]
mod tests {
    use common::{BrokerId, TopicId, TopicName};
    use kafka_client::cluster::PartitionMetadata;
    use uuid::Uuid;

    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn desired(source: &[(&str, &str)]) -> DesiredTopic {
        desired_with(source, &[("retention.ms", "7")])
    }

    fn desired_with(source: &[(&str, &str)], replaced: &[(&str, &str)]) -> DesiredTopic {
        let replicas = vec![BrokerId(1), BrokerId(2), BrokerId(3)];
        let partition = PartitionMetadata { replicas, ..PartitionMetadata::default() };
        let partitions = vec![partition.clone(), partition];
        let topic = TopicMetadata { name: "orders".into(), id: Uuid::nil(), partitions };
        let definition = MirrorDefinition { configs: configs(replaced), ..MirrorDefinition::default() };
        DesiredTopic::new(&definition, &topic, &configs(source), 2)
    }

    #[test]
    fn settings_follow_the_source_unless_the_mirror_replaces_them() {
        let tier = ("remote.storage.enable", "true");
        let topic = desired(&[("retention.ms", "5"), ("made.up", "1"), ("cleanup.policy", "compact"), tier]);
        assert_eq!((topic.partitions, topic.replication_factor), (2, 2));
        assert_eq!(topic.configs, configs(&[("retention.ms", "7"), ("cleanup.policy", "compact")]));
        assert_eq!(topic.unsupported, ["made.up=1", "remote.storage.enable=true"]);
        assert_eq!(topic.creation("orders").configs.get(READ_ONLY).map(String::as_str), Some("true"));
    }

    #[test]
    fn only_differences_are_changed() {
        let mut existing = TopicInfo {
            topic_name: TopicName::new("orders").unwrap(),
            topic_id: TopicId(Uuid::nil()),
            num_partitions: 1,
            replication_factor: 1,
            configs: configs(&[("read.only", "true"), ("segment.ms", "9")]),
            partitions: Vec::new(),
        };
        assert!(topic_config::is_read_only(&existing.configs));
        let change = desired(&[]).change(&existing).unwrap();
        assert_eq!(change.num_partitions, Some(2));
        let expected = [("retention.ms", Some("7")), ("segment.ms", None)];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.map(str::to_owned)));
        assert_eq!(change.configs, expected.into());
        existing.num_partitions = 2;
        // Tiered storage of this cluster stays enabled.
        let tier = ("remote.storage.enable", "true");
        let protective = ("retention.bytes", "-1");
        existing.configs = configs(&[("read.only", "true"), ("retention.ms", "7"), tier, protective]);
        assert_eq!(desired(&[]).change(&existing), None);
        let writable = desired_with(&[], &[("read.only", "false"), ("retention.ms", "7")]);
        assert_eq!(writable.change(&existing), None, "the copy stays read-only");
        assert_eq!(writable.unsupported, ["read.only=false"]);
    }
}
