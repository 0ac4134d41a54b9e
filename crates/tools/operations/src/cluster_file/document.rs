//! [`ClusterDocument`]: the contents of a cluster file.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use access::{AclBinding, RoleName, User};
use common::{PrincipalName, TopicName};
use http_api::{ClusterImage, TopicInfo};
use serde::{Deserialize, Serialize};
use settings::{Configs, SettingFamily};

use crate::{Notify, setting_names::expand_setting};

/// The version of the format.
const VERSION: u32 = 1;

/// The version of a file that does not state one.
fn first_version() -> u32 {
    1
}

/// The desired state of a cluster. Only the sections that the file contains are compared with the
/// cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterDocument {
    #[serde(default = "first_version")]
    version: u32,
    /// Cluster-wide broker settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<SettingsSection>,
    /// Topics by name, excluding internal topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) topics: Option<BTreeMap<TopicName, TopicSection>>,
    /// Settings of consumer groups by group id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) groups: Option<BTreeMap<String, SettingsSection>>,
    /// Users by name, without passwords and tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) users: Option<BTreeMap<PrincipalName, UserSection>>,
    /// Permissions of users and roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) acls: Option<BTreeSet<AclBinding>>,
}

/// The settings of the cluster or of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SettingsSection {
    /// Settings that differ from the defaults.
    #[serde(default)]
    pub(super) settings: Configs,
}

/// A topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TopicSection {
    /// Number of partitions. Default: 1 for a new topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) partitions: Option<usize>,
    /// Replicas per partition. For a new topic, defaults to 3 or the number of brokers, if that is
    /// lower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) replication_factor: Option<usize>,
    /// Settings that differ from the defaults.
    #[serde(default, skip_serializing_if = "Configs::is_empty")]
    pub(super) settings: Configs,
}

/// A user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct UserSection {
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) roles: BTreeSet<RoleName>,
}

impl ClusterDocument {
    /// Parses YAML or JSON (a subset of YAML).
    ///
    /// # Errors
    /// Returns an error if the text is invalid or its format version is not supported.
    pub fn parse(text: &str, notify: Notify) -> Result<Self, String> {
        /// The part that is common to all format versions.
        #[derive(Deserialize)]
        struct Header {
            #[serde(default = "first_version")]
            version: u32,
        }
        let header: Header = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
        let version = header.version;
        if version != VERSION {
            return Err(format!("version is {version}; this program supports version {VERSION}"));
        }
        let mut document: Self = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
        document.complete_settings(notify)?;
        Ok(document)
    }

    /// Expands short names and converts values with units: `retention: 7d` becomes
    /// `retention.ms: 604800000`.
    fn complete_settings(&mut self, notify: Notify) -> Result<(), String> {
        let cluster = self.cluster.iter_mut().map(|section| (SettingFamily::Broker, &mut section.settings));
        let topics = self.topics.iter_mut().flat_map(BTreeMap::values_mut);
        let topics = topics.map(|section| (SettingFamily::Topic, &mut section.settings));
        let groups = self.groups.iter_mut().flat_map(BTreeMap::values_mut);
        let groups = groups.map(|section| (SettingFamily::Group, &mut section.settings));
        for (family, settings) in cluster.chain(topics).chain(groups) {
            for setting in mem::take(settings) {
                let (name, value) = expand_setting(family, setting, notify);
                if let Some(other) = settings.insert(name.clone(), value) {
                    return Err(format!("`{name}` is set more than once; one of the values is {other}"));
                }
            }
        }
        Ok(())
    }

    /// Creates a document that fully describes a cluster.
    pub fn of(image: &ClusterImage) -> Self {
        let topics = image.topics.iter().filter(|topic| !topic.topic_name.is_internal());
        let topics = topics.map(|topic| (topic.topic_name.clone(), TopicSection::of(topic)));
        let group = |(id, settings): (&String, &Configs)| {
            (id.clone(), SettingsSection { settings: settings.clone() })
        };
        let user =
            |(name, user): (&PrincipalName, &User)| (name.clone(), UserSection { roles: user.roles.clone() });
        Self {
            version: VERSION,
            cluster: Some(SettingsSection { settings: image.broker_configs.cluster.clone() }),
            topics: Some(topics.collect()),
            groups: Some(image.group_configs.iter().map(group).collect()),
            users: Some(image.access.users.iter().map(user).collect()),
            acls: Some(image.access.acls.iter().cloned().collect()),
        }
    }
}

impl TopicSection {
    fn of(topic: &TopicInfo) -> Self {
        Self {
            partitions: Some(topic.num_partitions),
            replication_factor: topic.summary().replication_factor,
            settings: topic.configs.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_document(text: &str) -> Result<ClusterDocument, String> {
        ClusterDocument::parse(text, |_| ())
    }

    #[test]
    fn values_of_settings_are_texts_and_need_no_quotes() {
        let text = "
            version: 1
            topics:
              orders: {partitions: 6, settings: {retention.ms: 604800000, preallocate: false}}
              empty: {}
        ";
        let document = parse_document(text).unwrap();
        let topics = document.topics.as_ref().unwrap();
        let expected: Configs = [("preallocate", "false"), ("retention.ms", "604800000")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        assert_eq!(topics["orders"].settings, expected);
        assert_eq!(topics["empty"], TopicSection::default());
        assert_eq!((document.cluster.as_ref(), document.groups.as_ref()), (None, None));

        let mut written = Vec::new();
        cli_support::yaml::write_yaml(&document, &mut written).unwrap();
        assert_eq!(parse_document(&String::from_utf8(written).unwrap()).unwrap(), document);
        let json = serde_json::to_string(&document).unwrap();
        assert_eq!(parse_document(&json).unwrap(), document);
    }

    #[test]
    fn settings_can_have_units_and_short_names() {
        let text = "
            version: 1
            cluster: {settings: {retention: 30d}}
            topics: {orders: {settings: {retention: 7d, segment.bytes: 1GiB}}}
        ";
        let document = parse_document(text).unwrap();
        assert_eq!(document.cluster.unwrap().settings["log.retention.ms"], "2592000000");
        let expected: Configs = [("retention.ms", "604800000"), ("segment.bytes", "1073741824")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        assert_eq!(document.topics.unwrap()["orders"].settings, expected);
        let twice = "{version: 1, groups: {shop: {settings: {consumer.session.timeout: 50s, \
                     consumer.session.timeout.ms: 60000}}}}";
        assert!(parse_document(twice).unwrap_err().contains("is set more than once"));
    }

    #[test]
    fn other_versions_and_unknown_fields_are_refused() {
        let error = |text: &str| parse_document(text).unwrap_err();
        assert_eq!(error("{version: 2, links: []}"), "version is 2; this program supports version 1");
        assert!(error("{version: 1, topic: {}}").contains("topic"));
        assert!(error("{version: 1, topics: {a/b: {}}}").contains("a-z A-Z 0-9"));
        assert_eq!(parse_document("topics: {}").unwrap().version, 1);
        assert!(error("topic: {}").contains("topic"));
        let secret = "{version: 1, users: {'User:alice': {password: pencil}}}";
        assert!(error(secret).contains("password"), "passwords are not part of the file");
    }
}
