//! Refuses changes of settings that would remove records of a protected topic, or bring deleted
//! keys back.
//!
//! A topic inherits settings from the cluster and from each broker. The same rules therefore apply
//! to changes at all three levels, and compare the settings that are in effect.

use std::iter;

use common::{BrokerId, Topic};
use settings::{
    Configs, TopicConfig,
    broker_config::{self, topic_defaults},
};

use crate::{Rejection, State};

const PROTECTION: &str = "deletion.protection";

pub(super) fn check_topic_change(state: &State, before: &Topic, after: &Topic) -> Result<(), Rejection> {
    // AlterConfigs and `dmq cluster apply --prune` remove each setting that they do not name.
    if TopicConfig::new(&before.configs).deletion_protection && !after.configs.contains_key(PROTECTION) {
        let name = &before.topic_name;
        let reason = format!("would be removed from topic `{name}`; keep it, or set it to `false`");
        return Err(rejection(PROTECTION, &reason));
    }
    let stored = state.broker_configs();
    let none = Configs::new();
    for of_broker in iter::once(&none).chain(stored.brokers().map(|(_, configs)| configs)) {
        let defaults = topic_defaults(&[of_broker, stored.cluster_wide()]);
        let conflict =
            find_conflict(before, &TopicConfig::of(before, &defaults), &TopicConfig::of(after, &defaults));
        if let Some((name, reason)) = conflict {
            return Err(rejection(name, &reason));
        }
    }
    Ok(())
}

/// Checks new settings of one broker, or of all brokers.
pub(super) fn check_default_change(
    state: &State,
    broker_id: Option<BrokerId>,
    configs: &Configs,
) -> Result<(), Rejection> {
    let stored = state.broker_configs();
    let cluster_wide = stored.cluster_wide();
    if broker_id.is_some() {
        return check_defaults(state, &[&stored.get(broker_id), cluster_wide], &[configs, cluster_wide]);
    }
    check_defaults(state, &[cluster_wide], &[configs])?;
    stored.brokers().try_for_each(|(_, own)| check_defaults(state, &[own, cluster_wide], &[own, configs]))
}

fn check_defaults(state: &State, before: &[&Configs], after: &[&Configs]) -> Result<(), Rejection> {
    let before = topic_defaults(before);
    let after = topic_defaults(after);
    if before == after {
        return Ok(());
    }
    // Parsing the settings of all topics would delay the controller.
    for topic in state.topics().filter(|it| it.configs.contains_key(PROTECTION) || has_tier(it)) {
        let conflict =
            find_conflict(topic, &TopicConfig::of(topic, &before), &TopicConfig::of(topic, &after));
        if let Some((name, reason)) = conflict {
            // Only the default of this setting can make a topic delete its tier.
            let name = if name == "remote.log.delete.on.disable" { "remote.storage.enable" } else { name };
            let default = broker_config::for_topic_setting(name).map_or(name, |it| it.setting.name);
            return Err(rejection(default, &format!("{reason}, or give the topic its own `{name}`")));
        }
    }
    Ok(())
}

/// Returns a topic setting that must not change in this way, and the reason. A change that also
/// removes the protection is allowed.
fn find_conflict(topic: &Topic, before: &TopicConfig, after: &TopicConfig) -> Option<(&'static str, String)> {
    let name = &topic.topic_name;
    if before.deletion_protection
        && after.deletion_protection
        && let Some(setting) = before.stricter_setting_in(after)
    {
        let reason = format!(
            "would delete records of topic `{name}`, which has `deletion.protection=true`; set it to \
             `false` first"
        );
        return Some((setting, reason));
    }
    let starts_compaction = after.cleanup_policy.compact && !before.cleanup_policy.compact;
    (starts_compaction && has_tier(topic) && !after.deletes_tier()).then(|| {
        let reason = format!(
            "would compact topic `{name}`, but its records in object storage cannot be compacted, and \
             deleted keys would return; copy the records to a new topic"
        );
        ("cleanup.policy", reason)
    })
}

fn has_tier(topic: &Topic) -> bool {
    topic.partitions.iter().any(|partition| partition.tier.as_ref().is_some_and(|tier| tier.has_objects()))
}

fn rejection(setting: &str, reason: &str) -> Rejection {
    Rejection::InvalidConfig { name: setting.to_owned(), detail: format!("`{setting}` {reason}") }
}
