//! The plan for a new mirror: the topics to copy, and any conflicts.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use backup::{is_internal_topic, replicas::ReplicaPolicy};
use common::{Revision, TopicName};
use http_api::TopicInfo;
use kafka_client::TopicPartition;
use metadata_client::api;
use serde::Serialize;
use settings::{
    TopicConfig,
    topic_config::{self, is_read_only},
};

use crate::{
    Mirror, MirrorError, checks,
    definition::{MirroredTopic, Phase},
    feature::Features,
    offsets::MirrorOffsets,
    origin,
    store::Stored,
    topic_settings::DesiredTopic,
};

/// The maximum length of a mirror's name.
const NAME_LENGTH_MAX: usize = 100;

/// A preview of what a new mirror will copy.
#[derive(Debug, Default)]
pub struct MirrorPlan {
    /// The topics that currently exist at the source.
    pub topics: Vec<PlannedTopic>,
    /// The reasons why the mirror cannot start.
    pub conflicts: Vec<String>,
    /// Details that need attention.
    pub warnings: Vec<String>,
}

/// A topic to copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedTopic {
    /// The name at the source.
    pub topic: String,
    /// The name in this cluster.
    pub name: String,
    pub partitions: usize,
    /// The number of replicas per partition in this cluster.
    pub replication_factor: usize,
    /// The number of offsets to copy, or `None` if a leader does not respond. A compacted topic has
    /// fewer records than offsets.
    pub offsets: Option<i64>,
    /// Whether the topic already exists here, in which case copying resumes.
    pub exists: bool,
}

impl MirrorPlan {
    /// Computes the plan without changing anything.
    ///
    /// # Errors
    /// Returns an error if one of the clusters does not respond.
    pub async fn new(features: Features<'_>, mirror: &Mirror) -> Result<Self, MirrorError> {
        let Mirror { definition, source, target, controllers, store, .. } = mirror;
        let known = source.cluster.refresh_all().await?;
        let here = target.cluster.refresh_all().await?;
        let mut plan = Self::default();
        plan.conflicts.extend(check_name(mirror).await.err().map(|error| error.to_string()));
        // Compare the brokers too, since different clusters can share the default cluster id.
        if known.cluster_id == here.cluster_id && known.brokers == here.brokers {
            plan.conflicts.push("the source is this cluster".to_owned());
        }
        let included: BTreeMap<String, MirroredTopic> = known
            .topics
            .values()
            .filter(|topic| definition.includes(&topic.name))
            .map(|topic| (topic.name.to_string(), mirror.new_topic(topic)))
            .collect();
        if included.is_empty() {
            let patterns = definition.topics.join(", ");
            plan.conflicts.push(format!("no topic at the source matches {patterns}"));
        }
        let names = included.iter().map(|(topic, state)| (topic.clone(), state.name.clone())).collect();
        let exists = |it: &TopicPartition| {
            here.topics.get(it.topic.as_str()).is_some_and(|topic| topic.partition(it.partition).is_some())
        };
        let offsets =
            MirrorOffsets::read_existing(&source.cluster, &target.cluster, &known, &names, &exists).await;
        let mut configs = source.topic_configs(included.keys().map(String::as_str)).await?;
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let brokers = controllers.metadata.call(&api::brokers()).await?.len();
        let mirrored = mirrored_elsewhere(mirror).await?;
        let own = store.topics(&mirror.name).await?;
        let replicas = ReplicaPolicy::read(&target.cluster, brokers).await?;
        plan.conflicts.extend(replicas.conflict(definition.replication_factor));
        plan.warnings.extend(Box::pin(checks::missing_group_types(features, mirror)).await);
        let mut new_topics: BTreeSet<String> = included.values().map(|state| state.name.clone()).collect();
        for topic in &existing {
            new_topics.remove(topic.topic_name.as_str());
        }
        for feature in features {
            let findings = feature.plan(mirror, &known, &new_topics).await?;
            plan.conflicts.extend(findings.conflicts);
            plan.warnings.extend(findings.warnings);
        }
        for (topic, state) in included {
            let Some(found) = known.topics.get(topic.as_str()) else { continue };
            let desired =
                DesiredTopic::new(definition, found, &configs.remove(&topic).unwrap_or_default(), brokers);
            let existing = existing.iter().find(|existing| existing.topic_name.as_str() == state.name);
            plan.check(&state.name, &desired, existing, own.get(&topic));
            if let Some(existing) = existing.filter(|it| is_read_only(&it.configs)) {
                let records = Box::pin(origin::check(mirror, &topic, existing)).await.err();
                let epochs = Box::pin(origin::check_epochs(mirror, found, existing)).await?;
                let epochs = epochs.map(|reason| format!("topic `{}`, {reason}", state.name));
                plan.conflicts.extend(records.or(epochs));
            }
            if mirrored.contains(&state.name) {
                plan.conflicts.push(format!("another mirror copies to topic `{}`", state.name));
            }
            let replication_factor =
                existing.map_or(desired.replication_factor, |it| it.replication_factor.unsigned_abs().into());
            plan.warnings.extend(replicas.warning(&state.name, replication_factor, &desired.configs));
            plan.topics.push(PlannedTopic {
                offsets: offsets.topic_lag(&topic, &state.name),
                topic,
                name: state.name,
                partitions: desired.partitions,
                replication_factor,
                exists: existing.is_some(),
            });
        }
        Ok(plan)
    }

    /// Checks a topic for conflicts and warnings.
    fn check(
        &mut self,
        name: &str,
        desired: &DesiredTopic,
        existing: Option<&TopicInfo>,
        own: Option<&Stored<MirroredTopic>>,
    ) {
        if TopicName::new(name).is_err() {
            self.conflicts.push(format!("`{name}` is not a valid topic name"));
        }
        if is_internal_topic(name) {
            self.conflicts.push(format!("`{name}` is an internal topic; use another --prefix"));
        }
        let is_promoted = own.is_some_and(|own| own.value.phase == Phase::Promoted);
        if existing.is_some_and(|existing| !is_read_only(&existing.configs)) && !is_promoted {
            let advice = "use --prefix, or delete the topic";
            self.conflicts.push(format!("topic `{name}` exists in this cluster and is writable; {advice}"));
        }
        for setting in &desired.unsupported {
            self.warnings.push(format!("topic `{name}`: setting `{setting}` is not copied"));
        }
        if let Some(reason) = &desired.keeps_records {
            self.warnings.push(format!("topic `{name}` keeps all records until its promotion: {reason}"));
        }
        let invalid = topic_config::validate(&desired.configs).err();
        self.conflicts.extend(invalid.map(|error| format!("topic `{name}`: {error}")));
        if let Some(setting) = desired.stricter_override {
            self.warnings
                .push(format!("topic `{name}`: the new `{setting}` removes records that the source keeps"));
        }
        let config = TopicConfig::new(&desired.configs);
        if config.cleanup_policy.compact {
            let limit = config.delete_retention_ms;
            self.warnings.push(format!(
                "topic `{name}` is compacted: if the mirror lags for more than {limit} ms \
                 (`delete.retention.ms`), the topic must be copied again"
            ));
        }
    }
}

/// Returns the local topics that other mirrors write to.
async fn mirrored_elsewhere(mirror: &Mirror) -> Result<BTreeSet<String>, MirrorError> {
    let mut names = BTreeSet::new();
    for other in mirror.store.definitions().await?.into_keys().filter(|other| *other != mirror.name) {
        let topics = mirror.store.topics(&other).await?.into_values();
        let copied = topics.filter(|topic| topic.value.phase != Phase::Promoted);
        names.extend(copied.map(|topic| topic.value.name));
    }
    Ok(names)
}

/// Stores a new mirror. Brokers then begin to copy.
///
/// # Errors
/// Returns an error if the name is invalid or in use, or if the controller does not respond.
pub async fn create(mirror: &Mirror) -> Result<(), MirrorError> {
    check_name(mirror).await?;
    mirror.store.put_definition(&mirror.name, &mirror.definition, Revision(0)).await
}

async fn check_name(mirror: &Mirror) -> Result<(), MirrorError> {
    let name = &mirror.name;
    let is_valid = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
    if name.is_empty() || name.len() > NAME_LENGTH_MAX || !name.chars().all(is_valid) || name.starts_with('.')
    {
        let rule = format!("use 1 to {NAME_LENGTH_MAX} letters, digits, `-`, `_` and `.`");
        return Err(MirrorError::Request(format!("`{name}` is not a valid name for a mirror; {rule}")));
    }
    if mirror.store.find(name).await?.is_some() {
        let advice = "resume it by omitting --from, or delete it with `dmq mirror stop --delete`";
        return Err(MirrorError::Request(format!("mirror `{name}` exists; {advice}")));
    }
    Ok(())
}

/// Stores another path for the file with the source's TLS settings and login.
///
/// # Errors
/// Returns an error if the mirror does not exist, or if the controller does not respond.
pub async fn set_source_config(mirror: &Mirror, file: PathBuf) -> Result<(), MirrorError> {
    let mut found = mirror.store.definition(&mirror.name).await?;
    found.value.source_config = Some(file);
    mirror.store.put_definition(&mirror.name, &found.value, found.revision).await
}

/// Stores the settings of the features in the definition of an existing mirror.
///
/// # Errors
/// Returns the same errors as [`set_source_config`].
pub async fn set_features(mirror: &Mirror) -> Result<(), MirrorError> {
    let mut found = mirror.store.definition(&mirror.name).await?;
    found.value.features.clone_from(&mirror.definition.features);
    mirror.store.put_definition(&mirror.name, &found.value, found.revision).await
}
