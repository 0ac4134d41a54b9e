//! Orders the changes of topics around the change of the cluster settings, which topics inherit.
//!
//! Brokers enforce each intermediate state, and `apply` can stop in any of them. Such a state must
//! therefore remove only records that the old or the new state also removes.

use std::{collections::BTreeMap, iter};

use common::Topic;
use http_api::{ClusterImage, TopicInfo};
use settings::{Configs, TopicConfig, broker_config::topic_defaults, topic_config};

use super::{
    change::{Action, Change, Subject},
    validation::{PROTECTION, settings_after},
};

/// The extremes of the defaults that a broker can have in its own configuration. The cluster image
/// does not contain them.
const STATIC_DEFAULTS: [&[(&str, &str)]; 3] = [
    &[],
    &[("retention.ms", "-1"), ("delete.retention.ms", FOREVER), ("min.compaction.lag.ms", FOREVER)],
    &[("retention.ms", "1"), ("retention.bytes", "1"), ("delete.retention.ms", "0")],
];
const FOREVER: &str = "9223372036854775807";

/// Moves topic changes before the cluster change where that is necessary. `changes` must have valid
/// values. Returns a conflict for each topic without an order that is safe and will be accepted.
pub(super) fn arrange(changes: &mut Vec<Change>, image: &ClusterImage) -> Vec<String> {
    let old = &image.broker_configs.cluster;
    let cluster_change = changes.iter().find(|change| change.subject == Subject::Cluster);
    let new = cluster_change.map_or_else(|| old.clone(), |change| settings_after(change, Some(old)));
    let altered = changes.iter().enumerate().filter_map(|(index, change)| match &change.subject {
        Subject::Topic(name) if change.action == Action::Alter => Some((name.clone(), index)),
        _ => None,
    });
    let altered: BTreeMap<_, _> = altered.collect();
    let mut early = Vec::new();
    let mut conflicts = Vec::new();
    for topic in &image.topics {
        let change = altered.get(&topic.topic_name).and_then(|index| changes.get_mut(*index));
        if change.is_none() && !topic.configs.contains_key(PROTECTION) && !has_tier(topic) {
            continue;
        }
        let current = &topic.configs;
        let desired = change.as_ref().map_or_else(|| current.clone(), |it| settings_after(it, Some(current)));
        let transition = TopicTransition {
            image,
            topic,
            old: SettingLayers { cluster: old, topic: current },
            new: SettingLayers { cluster: &new, topic: &desired },
        };
        match (transition.find_intermediate_settings(), change) {
            (Ok(settings), Some(change)) if settings != *current => {
                early.push(split_off(change, &settings));
            }
            (Ok(_), _) => {}
            (Err(reason), _) => conflicts.push(format!("topic:{}: {reason}", topic.topic_name)),
        }
    }
    changes.retain(|change| {
        let is_altered = matches!(change.subject, Subject::Topic(_)) && change.action == Action::Alter;
        !is_altered || change.partitions.is_some() || !change.settings.is_empty()
    });
    changes.splice(..0, early);
    conflicts
}

/// Removes the part of a change that leads to these settings, and returns it.
fn split_off(change: &mut Change, settings: &Configs) -> Change {
    let mut first = change.clone();
    first.settings.retain(|name, difference| settings.get(name) == difference.to.as_ref());
    change.settings.retain(|name, _| !first.settings.contains_key(name));
    change.partitions = None;
    first
}

/// The stored settings that determine the effective settings of a topic.
#[derive(Clone, Copy)]
struct SettingLayers<'a> {
    cluster: &'a Configs,
    topic: &'a Configs,
}

/// The settings of a topic before and after a plan.
struct TopicTransition<'a> {
    image: &'a ClusterImage,
    topic: &'a TopicInfo,
    old: SettingLayers<'a>,
    new: SettingLayers<'a>,
}

impl TopicTransition<'_> {
    /// Returns the settings that the topic must have while the cluster settings change.
    fn find_intermediate_settings(&self) -> Result<Configs, String> {
        self.check_step(self.old, self.new)?;
        let mut without_resets = self.old.topic.clone();
        without_resets.extend(self.new.topic.clone());
        let is_possible = |topic: &Configs| {
            let [before, after] = [self.old, self.new].map(|it| SettingLayers { topic, ..it });
            let steps = [(self.old, before), (before, after), (after, self.new)];
            (topic == self.old.topic || topic_config::validate(topic).is_ok())
                && steps.into_iter().all(|(from, to)| self.check_step(from, to).is_ok())
                && self.keeps_records(before)
                && self.keeps_records(after)
        };
        let candidates = [self.old.topic.clone(), self.new.topic.clone(), without_resets];
        candidates.into_iter().find(is_possible).ok_or_else(|| {
            "its settings and those of the cluster cannot change together, because each order could delete \
             records or is refused; first give the topic its own retention and cleanup settings"
                .to_owned()
        })
    }

    /// Checks one step like the controller does.
    fn check_step(&self, from: SettingLayers<'_>, to: SettingLayers<'_>) -> Result<(), String> {
        if TopicConfig::new(from.topic).deletion_protection && !to.topic.contains_key(PROTECTION) {
            return Err(format!("`{PROTECTION}` would be removed; keep it, or set it to `false`"));
        }
        topic_config::validate_change(from.topic, to.topic).map_err(|error| error.to_string())?;
        for broker in self.broker_settings() {
            let [before, after] = [from, to].map(|layers| self.effective(layers, broker, &[]));
            let is_protected = before.deletion_protection && after.deletion_protection;
            if let Some(setting) = before.stricter_setting_in(&after).filter(|_| is_protected) {
                return Err(format!(
                    "the new `{setting}` would delete records, but the topic has `{PROTECTION}=true`; keep \
                     its `{setting}`, or set `{PROTECTION}` to `false`"
                ));
            }
            let starts_compaction = after.cleanup_policy.compact && !before.cleanup_policy.compact;
            if starts_compaction && has_tier(self.topic) && !after.deletes_tier() {
                return Err(
                    "its records in object storage cannot be compacted; keep its `cleanup.policy`".to_owned()
                );
            }
        }
        Ok(())
    }

    /// Whether each limit of a state is at least as generous as in the old or in the new state.
    fn keeps_records(&self, state: SettingLayers<'_>) -> bool {
        self.broker_settings().all(|broker| {
            STATIC_DEFAULTS.iter().all(|defaults| {
                let [old, new, state] = [self.old, self.new, state]
                    .map(|layers| limits(&self.effective(layers, broker, defaults), layers.cluster));
                iter::zip(old, new).zip(state).all(|((old, new), limit)| limit >= old.min(new))
            })
        })
    }

    /// The settings of each broker that has its own, and of one that has none.
    fn broker_settings(&self) -> impl Iterator<Item = &Configs> {
        static NONE: Configs = Configs::new();
        iter::once(&NONE).chain(self.image.broker_configs.brokers.values())
    }

    fn effective(
        &self,
        layers: SettingLayers<'_>,
        broker: &Configs,
        fallback: &[(&str, &str)],
    ) -> TopicConfig {
        let mut defaults: Configs =
            fallback.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        defaults.extend(topic_defaults(&[broker, layers.cluster]));
        let topic = Topic {
            topic_name: self.topic.topic_name.clone(),
            topic_id: self.topic.topic_id,
            replication_factor: self.topic.replication_factor,
            configs: layers.topic.clone(),
            partitions: Vec::new(),
        };
        TopicConfig::of(&topic, &defaults)
    }
}

/// The rules of [`TopicConfig::stricter_setting_in`] as numbers. A lower number removes more
/// records.
fn limits(config: &TopicConfig, cluster: &Configs) -> [i128; 6] {
    let is_paused =
        cluster.get("log.cleanup.paused").is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
    let policy = config.cleanup_policy;
    [
        config.retention_ms.filter(|_| policy.delete).map(i128::from),
        config.retention_bytes.filter(|_| policy.delete).map(i128::from),
        policy.compact.then_some(config.min_compaction_lag_ms.into()),
        policy.compact.then_some(config.delete_retention_ms.into()),
        config.deletes_tier().then_some(0),
        config.unclean_leader_election_enable.then_some(0),
    ]
    .map(|limit| limit.filter(|_| !is_paused).unwrap_or(i128::MAX))
}

fn has_tier(topic: &TopicInfo) -> bool {
    topic.partitions.iter().any(|partition| partition.tier.as_ref().is_some_and(|tier| tier.has_objects()))
}
