//! Finds invalid values in a plan, so that `apply` does not stop halfway because of them.

use std::collections::BTreeMap;

use common::limits::PARTITIONS_PER_TOPIC_MAX;
use http_api::ClusterImage;
use settings::{Configs, TopicConfig, broker_config, group_config, topic_config};

use super::change::{Action, Change, Subject};

/// The topic setting that forbids the deletion of records.
pub(super) const PROTECTION: &str = "deletion.protection";

/// Returns the reason for each change that the controller would refuse because of its values.
pub(super) fn conflicts(changes: &[Change], image: &ClusterImage) -> Vec<String> {
    let topics: BTreeMap<_, _> =
        image.topics.iter().map(|topic| (&topic.topic_name, &topic.configs)).collect();
    // The cluster settings define the limits for group settings.
    let cluster = match changes.iter().find(|change| change.subject == Subject::Cluster) {
        Some(change) => settings_after(change, Some(&image.broker_configs.cluster)),
        None => image.broker_configs.cluster.clone(),
    };
    let error = |change: &Change| match &change.subject {
        Subject::Cluster => check_cluster(change, &cluster, image).err(),
        Subject::Group(id) => {
            let settings = settings_after(change, image.group_configs.get(id));
            group_config::validate(&settings, &cluster).err().map(|error| error.to_string())
        }
        Subject::Topic(name) => check_topic(change, topics.get(name).copied()).err(),
        Subject::User(_) | Subject::Acls => None,
    };
    changes.iter().filter_map(|change| Some(format!("{}: {}", change.subject, error(change)?))).collect()
}

fn check_cluster(change: &Change, settings: &Configs, image: &ClusterImage) -> Result<(), String> {
    broker_config::validate(settings, false).map_err(|error| error.to_string())?;
    for name in change.settings.keys() {
        broker_config::check_update(name, false).map_err(|error| error.to_string())?;
    }
    // Groups change after the cluster, so their current settings must be within the new limits.
    image.group_configs.iter().try_for_each(|(id, current)| {
        group_config::validate(current, settings)
            .map_err(|error| format!("change group `{id}` first: {error}"))
    })
}

fn check_topic(change: &Change, current: Option<&Configs>) -> Result<(), String> {
    if change.action == Action::Delete && current.is_some_and(|it| TopicConfig::new(it).deletion_protection) {
        return Err(format!("it has `{PROTECTION}=true`; add it to the file, or set that to `false` first"));
    }
    if let Some(partitions) = change.partitions.as_ref().and_then(|partitions| partitions.to)
        && !(1..=PARTITIONS_PER_TOPIC_MAX).contains(&partitions)
    {
        return Err(format!("`partitions` is {partitions}; it must be 1 to {PARTITIONS_PER_TOPIC_MAX}"));
    }
    if change.replication_factor == Some(0) {
        return Err("`replicationFactor` is 0; the minimum is 1".to_owned());
    }
    topic_config::validate(&settings_after(change, current)).map_err(|error| error.to_string())
}

pub(super) fn settings_after(change: &Change, current: Option<&Configs>) -> Configs {
    let mut settings = current.cloned().unwrap_or_default();
    for (name, difference) in &change.settings {
        match &difference.to {
            Some(value) => settings.insert(name.clone(), value.clone()),
            None => settings.remove(name),
        };
    }
    settings
}
