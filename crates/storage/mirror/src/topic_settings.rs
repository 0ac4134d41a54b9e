//! A mirrored topic's settings, partition count and replication factor, derived from the source.

use std::collections::BTreeMap;

use backup::defaults::is_protective;
use http_api::{AlterTopicRequest, CreateTopicRequest, TopicInfo};
use kafka_client::cluster::TopicMetadata;
use settings::{
    TopicConfig,
    topic_config::{self, READ_ONLY},
};

use crate::definition::MirrorDefinition;

const PROTECTION: &str = "deletion.protection";

/// The settings that remove records. A copy never inherits them, because the defaults of this
/// cluster can change while no process follows the source.
const REMOVAL_SETTINGS: [&str; 5] =
    ["cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "retention.bytes", "retention.ms"];

/// The desired state of a local topic, derived from the source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DesiredTopic {
    pub(crate) partitions: usize,
    pub(crate) replication_factor: usize,
    /// All settings, except `read.only`.
    pub(crate) configs: BTreeMap<String, String>,
    /// Source settings that are not copied.
    pub(crate) unsupported: Vec<String>,
    /// The reason why the copy keeps the records that the source deletes.
    pub(crate) keeps_records: Option<String>,
    /// A setting of the mirror that removes records which the source keeps.
    pub(crate) stricter_override: Option<&'static str>,
    is_source_protected: bool,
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
            replication_factor: definition
                .replication_factor
                .unwrap_or_else(|| replicas.clamp(1, brokers.max(1))),
            ..Self::default()
        };
        for (name, value) in configs.iter().filter(|(name, _)| *name != READ_ONLY) {
            if is_supported(name, value) {
                desired.configs.insert(name.clone(), value.clone());
            } else {
                desired.unsupported.push(format!("{name}={value}"));
            }
        }
        // Our default must not replace a rule that this version does not understand. A read-only
        // topic has no retention, and its copy becomes writable.
        if topic_config::is_read_only(configs)
            || REMOVAL_SETTINGS.iter().any(|name| configs.get(*name) != desired.configs.get(*name))
        {
            desired
                .configs
                .extend(["retention.bytes", "retention.ms"].map(|name| (name.to_owned(), "-1".to_owned())));
        }
        for name in REMOVAL_SETTINGS {
            desired.configs.entry(name.to_owned()).or_insert_with(|| built_in(name));
        }
        let source = TopicConfig::new(&desired.configs);
        desired.is_source_protected = source.deletion_protection;
        desired.configs.extend(definition.configs.clone());
        desired.stricter_override = source.stricter_setting_in(&TopicConfig::new(&desired.configs));
        let stricter = TopicConfig::new(&desired.configs).stricter_setting_in(&source);
        desired.keeps_records = stricter
            .filter(|name| name.starts_with("retention.") || *name == "cleanup.policy")
            .map(|name| format!("the mirror overrides `{name}`"));
        // Only a promotion may make the topic writable.
        if let Some(value) = desired.configs.remove(READ_ONLY) {
            desired.unsupported.push(format!("{READ_ONLY}={value}"));
        }
        desired
    }

    /// Keeps the protection of an existing copy, and the settings that it guards. The controller
    /// would refuse stricter ones, and only an operator may remove the protection.
    pub(crate) fn keep_protection(&mut self, existing: &TopicInfo) {
        let current = TopicConfig::new(&existing.configs);
        if !current.deletion_protection {
            return;
        }
        self.configs.insert(PROTECTION.to_owned(), "true".to_owned());
        let mut refused = Vec::new();
        while let Some(name) = current.stricter_setting_in(&TopicConfig::new(&self.configs))
            && !refused.contains(&name)
        {
            let value = existing.configs.get(name).cloned().unwrap_or_else(|| built_in(name));
            self.configs.insert(name.to_owned(), value);
            refused.push(name);
        }
        let advice = "set it to `false` here to follow the source";
        if !refused.is_empty() {
            let names = refused.join("`, `");
            self.keeps_records = Some(format!("`{PROTECTION}` refuses the source's `{names}`; {advice}"));
        } else if !self.is_source_protected {
            self.keeps_records = Some(format!("only the copy has `{PROTECTION}`; {advice}"));
        }
    }

    /// Whether the copy is compacted and keeps keys from before the source's first offset.
    pub(crate) fn keeps_old_keys(&self) -> bool {
        let config = TopicConfig::new(&self.configs);
        config.cleanup_policy.compact && (config.deletion_protection || self.keeps_records.is_some())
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
        (!is_equal).then(|| AlterTopicRequest {
            topic_id: Some(existing.topic_id),
            num_partitions,
            configs,
            ..AlterTopicRequest::default()
        })
    }
}

fn built_in(name: &str) -> String {
    topic_config::setting(name).map_or("", |setting| setting.default).to_owned()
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

    fn pinned(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        REMOVAL_SETTINGS
            .map(|name| (name.to_owned(), built_in(name)))
            .into_iter()
            .chain(configs(pairs))
            .collect()
    }

    fn existing(pairs: &[(&str, &str)]) -> TopicInfo {
        TopicInfo {
            topic_name: TopicName::new("orders").unwrap(),
            topic_id: TopicId(Uuid::nil()),
            num_partitions: 1,
            replication_factor: 1,
            configs: pinned(pairs),
            partitions: Vec::new(),
        }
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
        assert_eq!(topic.configs, pinned(&[("retention.ms", "7"), ("cleanup.policy", "compact")]));
        assert_eq!(topic.keeps_records, None, "retention does not apply");
        assert!(desired(&[("retention.ms", "5")]).keeps_records.is_some());
        assert_eq!(topic.unsupported, ["made.up=1", "remote.storage.enable=true"]);
        assert_eq!(topic.creation("orders").configs.get(READ_ONLY).map(String::as_str), Some("true"));
    }

    #[test]
    fn an_unknown_policy_deletes_nothing() {
        let config = TopicConfig::new(&desired_with(&[("cleanup.policy", "none")], &[]).configs);
        assert_eq!((config.retention_ms, config.retention_bytes), (None, None));
    }

    #[test]
    fn a_protected_copy_takes_only_harmless_settings() {
        let existing = existing(&[(PROTECTION, "true")]);
        let source = [("retention.ms", "5"), ("cleanup.policy", "compact,delete"), ("segment.ms", "9")];
        let mut topic = desired_with(&source, &[]);
        topic.keep_protection(&existing);
        assert_eq!(topic.change(&existing).unwrap().configs.into_keys().collect::<Vec<_>>(), ["segment.ms"]);
        assert!(topic.keeps_records.unwrap().contains("`cleanup.policy`, `retention.ms`"));
        let mut same = desired_with(&[(PROTECTION, "true")], &[]);
        same.keep_protection(&existing);
        assert_eq!(same.keeps_records, None);
    }

    #[test]
    fn only_differences_are_changed() {
        let mut existing = existing(&[("read.only", "true"), ("segment.ms", "9")]);
        assert!(topic_config::is_read_only(&existing.configs));
        let change = desired(&[]).change(&existing).unwrap();
        assert_eq!(change.num_partitions, Some(2));
        let expected = [("retention.ms", Some("7")), ("segment.ms", None)];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.map(str::to_owned)));
        assert_eq!(change.configs, expected.into());
        existing.num_partitions = 2;
        // Tiered storage of this cluster stays enabled.
        let tier = ("remote.storage.enable", "true");
        let protective = ("max.message.bytes", "1048588");
        existing.configs = pinned(&[("read.only", "true"), ("retention.ms", "7"), tier, protective]);
        assert_eq!(desired(&[]).change(&existing), None);
        let writable = desired_with(&[], &[("read.only", "false"), ("retention.ms", "7")]);
        assert_eq!(writable.change(&existing), None, "the copy stays read-only");
        assert_eq!(writable.unsupported, ["read.only=false"]);
    }

    #[test]
    fn the_copy_of_an_archive_has_no_retention() {
        let archive = desired_with(&[("read.only", "true"), ("retention.ms", "5")], &[]);
        assert_eq!((&*archive.configs["retention.ms"], archive.keeps_records), ("-1", None));
    }
}
