//! Finds invalid values in a plan, so that `apply` does not stop halfway because of them.

use std::collections::BTreeMap;

use common::limits::PARTITIONS_PER_TOPIC_MAX;
use http_api::ClusterImage;
use settings::{Configs, broker_config, group_config, topic_config};

use super::plan::{Change, Subject};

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
        Subject::Cluster => broker_config::validate(&cluster, false).err().map(|error| error.to_string()),
        Subject::Group(id) => {
            let settings = settings_after(change, image.group_configs.get(id));
            group_config::validate(&settings, &cluster).err().map(|error| error.to_string())
        }
        Subject::Topic(name) => check_topic(change, topics.get(name).copied()).err(),
        Subject::User(_) | Subject::Acls => None,
    };
    changes.iter().filter_map(|change| Some(format!("{}: {}", change.subject, error(change)?))).collect()
}

fn check_topic(change: &Change, current: Option<&Configs>) -> Result<(), String> {
    if let Some(partitions) = change.partitions.as_ref().and_then(|partitions| partitions.to)
        && !(1..=PARTITIONS_PER_TOPIC_MAX).contains(&partitions)
    {
        return Err(format!("`partitions` is {partitions}; it must be 1 to {PARTITIONS_PER_TOPIC_MAX}"));
    }
    topic_config::validate(&settings_after(change, current)).map_err(|error| error.to_string())
}

fn settings_after(change: &Change, current: Option<&Configs>) -> Configs {
    let mut settings = current.cloned().unwrap_or_default();
    for (name, difference) in &change.settings {
        match &difference.to {
            Some(value) => settings.insert(name.clone(), value.clone()),
            None => settings.remove(name),
        };
    }
    settings
}
