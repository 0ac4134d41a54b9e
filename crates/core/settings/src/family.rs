//! Resolves the setting that a user refers to: by its full name, by a short name such as
//! `retention`, or by a similar name.

use std::collections::BTreeMap;

use crate::{Setting, broker_config, group_config, topic_config};

/// The suffixes that a short name omits.
const UNIT_SUFFIXES: [&str; 3] = ["ms", "bytes", "minutes"];

/// No suggestions are computed for names longer than this.
const NAME_BYTES_MAX: usize = 100;

/// The number of similar names to suggest.
const SUGGESTIONS_MAX: usize = 3;

/// The settings of one kind of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingFamily {
    /// [Topics](crate::topic_config).
    Topic,
    /// [Brokers](crate::broker_config), one or all.
    Broker,
    /// [Consumer groups](crate::group_config).
    Group,
}

impl SettingFamily {
    /// Returns all settings of the family, sorted by name.
    pub fn settings(self) -> Vec<&'static Setting> {
        match self {
            Self::Topic => topic_config::SETTINGS.iter().collect(),
            Self::Broker => broker_config::settings().iter().map(|it| &it.setting).collect(),
            Self::Group => group_config::SETTINGS.iter().map(|it| &it.setting).collect(),
        }
    }

    /// Returns the setting called `name`. Topics and brokers have different names for some
    /// settings, and each family accepts both: `retention.ms` and `log.retention.ms`.
    pub fn setting(self, name: &str) -> Option<&'static Setting> {
        let own = self.settings().into_iter().find(|setting| setting.name == name);
        own.or_else(|| match self {
            Self::Topic => topic_config::setting(broker_config::setting(name)?.topic_setting?),
            Self::Broker => broker_config::for_topic_setting(name).map(|it| &it.setting),
            Self::Group => None,
        })
    }

    /// Resolves the setting meant by `name=value`. The value's unit disambiguates a short name:
    /// `retention=7d` is `retention.ms`, `retention=1GiB` is `retention.bytes`.
    pub fn setting_for(self, name: &str, value: &str) -> Option<&'static Setting> {
        self.setting(name).or_else(|| {
            let complete = |suffix: &str| self.setting(&format!("{name}.{suffix}"));
            let accepts = |setting: &&Setting| setting.parse_with_unit(value).is_some();
            let mut candidates = UNIT_SUFFIXES.into_iter().filter_map(complete).filter(accepts);
            let first = candidates.next()?;
            // Reject ambiguous values: `1m` could be a minute or a mebibyte.
            candidates.next().is_none().then_some(first)
        })
    }

    /// Replaces each value that has a unit by the number that the cluster stores. Invalid names
    /// and values remain for the validation to report.
    pub fn remove_units<'a>(self, values: impl IntoIterator<Item = (&'a String, &'a mut String)>) {
        let settings = self.settings();
        for (name, value) in values {
            let setting = settings.iter().find(|setting| setting.name == name);
            if let Some(number) = setting.and_then(|setting| setting.without_unit(value)) {
                *value = number;
            }
        }
    }

    /// Like [`remove_units`](Self::remove_units), for changes in which `None` removes a setting.
    pub fn changes_without_units(
        self,
        mut changes: BTreeMap<String, Option<String>>,
    ) -> BTreeMap<String, Option<String>> {
        self.remove_units(changes.iter_mut().filter_map(|(name, value)| Some((name, value.as_mut()?))));
        changes
    }

    /// Returns the names that are most similar to an unknown one, best first.
    pub fn similar_names(self, name: &str) -> Vec<&'static str> {
        let mut name = name.to_ascii_lowercase().replace(['_', '-'], ".");
        // Kafka also has settings in hours, such as `log.retention.hours`.
        if let Some(start) = name.strip_suffix(".hours") {
            name = format!("{start}.ms");
        }
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Vec::new();
        }
        let distance_max = name.len() / 3;
        let mut similar: Vec<(usize, &'static str)> = self
            .settings()
            .into_iter()
            .map(|setting| (strsim::levenshtein(&name, setting.name), setting.name))
            .filter(|(distance, known)| {
                let is_longer = known.strip_prefix(name.as_str()).is_some_and(|rest| rest.starts_with('.'));
                is_longer || *distance <= distance_max
            })
            .collect();
        similar.sort_unstable();
        let is_exact = similar.first().is_some_and(|(distance, _)| *distance == 0);
        let suggestions = if is_exact { 1 } else { SUGGESTIONS_MAX };
        similar.into_iter().map(|(_, name)| name).take(suggestions).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(family: SettingFamily, name: &str, value: &str) -> Option<&'static str> {
        family.setting_for(name, value).map(|setting| setting.name)
    }

    #[test]
    fn short_names_and_names_of_another_family_are_found() {
        use SettingFamily::{Broker, Group, Topic};
        assert_eq!(found(Topic, "retention.ms", "x"), Some("retention.ms"));
        assert_eq!(found(Topic, "retention", "7d"), Some("retention.ms"));
        assert_eq!(found(Topic, "retention", "1GiB"), Some("retention.bytes"));
        assert_eq!(found(Topic, "log.retention.ms", "1"), Some("retention.ms"));
        assert_eq!(found(Broker, "retention.ms", "1"), Some("log.retention.ms"));
        assert_eq!(found(Broker, "retention", "7d"), Some("log.retention.ms"));
        assert_eq!(found(Broker, "offsets.retention", "7d"), Some("offsets.retention.minutes"));
        assert_eq!(found(Group, "consumer.session.timeout", "50s"), Some("consumer.session.timeout.ms"));
        for (name, value) in [("retention", "7"), ("retention", "1m"), ("retension", "7d"), ("", "7d")] {
            assert_eq!(found(Topic, name, value), None, "{name}={value}");
        }
    }

    #[test]
    fn similar_names_are_suggested() {
        let topic = |name: &str| SettingFamily::Topic.similar_names(name);
        assert_eq!(topic("retention"), ["retention.ms", "retention.bytes"]);
        assert_eq!(topic("retension.ms").first(), Some(&"retention.ms"));
        assert_eq!(topic("retentionMs").first(), Some(&"retention.ms"));
        assert_eq!(topic("MIN_INSYNC_REPLICAS").first(), Some(&"min.insync.replicas"));
        assert_eq!(topic("cleanup"), ["cleanup.policy"]);
        for other in ["log.retention.hours", "log_retention_ms"] {
            assert_eq!(SettingFamily::Broker.similar_names(other), ["log.retention.ms"]);
        }
        assert!(topic("colour").is_empty() && topic("").is_empty());
        assert!(topic(&"x".repeat(10_000)).is_empty());
    }
}
