//! Computes the plan of a restore, and finds conflicts before the first write.

use std::collections::{BTreeMap, BTreeSet};

use http_api::TopicInfo;
use metadata_client::api;
use object_storage::ObjectStorage;
use settings::{TopicConfig, broker_config, topic_config};

use super::{
    RestoreOptions, denials, fit,
    history::RestoreHistory,
    marks::TopicOwners,
    plan::{RestorePlan, override_conflict},
    planned_topic::PlannedTopic,
    state_import::Restore,
};
use crate::{
    BackupError,
    cut::Source,
    defaults::{BrokerDefaults, of_protected_topic},
    feature::{Features, state_topics},
    manifest::{Manifest, TopicBackup},
    replicas::ReplicaPolicy,
    state_topics::{StateTopic, TopicRole, is_internal_topic},
};

impl RestorePlan {
    /// Computes the plan without changing anything.
    ///
    /// # Errors
    /// Returns [`BackupError`] if the backup has no such topic or cannot be read, or if the cluster
    /// does not respond.
    pub async fn new(
        features: Features<'_>,
        target: &Source,
        storage: &ObjectStorage,
        manifest: &Manifest,
        options: &RestoreOptions,
    ) -> Result<Self, BackupError> {
        let Some(controllers) = &target.controllers else { return Ok(Self::default()) };
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let brokers = controllers.metadata.call(&api::brokers()).await?.len();
        let owners =
            if options.resume { TopicOwners::read(controllers).await? } else { TopicOwners::default() };
        let mut plan = Self::of(&state_topics(features), manifest, options, &existing, &owners, brokers)?;
        let replicas = Box::pin(ReplicaPolicy::read(&target.cluster, brokers)).await?;
        plan.conflicts.extend(replicas.conflict(options.replication_factor));
        for topic in &mut plan.topics {
            topic.replication_factor = options.replication_factor.unwrap_or(topic.replication_factor);
            if !topic.exists {
                plan.warnings.extend(replicas.warning(&topic.name, topic.replication_factor, &topic.configs));
            }
            for partition in topic.partitions.iter().filter(|partition| !partition.missing.is_empty()) {
                let name = &topic.original_name;
                let id = partition.partition;
                plan.warnings.push(format!("the backup is missing records of partition {name}-{id}"));
            }
        }
        let is_encrypted = manifest.metadata.as_ref().is_some_and(|metadata| metadata.encrypted);
        let is_full = options.topics.is_empty() && (!is_encrypted || options.key.is_some());
        if is_full {
            let history =
                RestoreHistory::read(controllers, storage, manifest, options, &existing, &plan.topics);
            plan.history = Box::pin(history).await?;
            plan.warnings
                .extend(plan.history.warning().into_iter().chain(plan.history.broker_settings_warning()));
        }
        let restores_settings = is_full && !plan.history.skips_broker_settings();
        let current = controllers.metadata.call(&api::broker_configs(None)).await?.configs;
        let current = broker_config::topic_defaults(&[&current]);
        let known = target.cluster.refresh_all().await?;
        let defaults = BrokerDefaults::read(&target.cluster, &known).await?;
        plan.keep_retention(manifest, defaults, current, restores_settings);
        Box::pin(fit::plan(controllers, manifest, options, &existing, &mut plan)).await?;
        Box::pin(denials::plan(controllers, storage, manifest, options, &mut plan)).await?;
        let restore = Restore { cluster: &target.cluster, controllers, storage, manifest, options };
        for feature in features {
            let import = feature.plan_import(restore, &existing, &mut plan).await?;
            plan.imports.extend(import);
        }
        if options.topics.is_empty() && is_encrypted && options.key.is_none() {
            let warning =
                "users, ACLs, quotas, settings and keys are encrypted and will be missing without --key-file";
            plan.warnings.push(warning.to_owned());
        }
        let missing_groups = manifest.missing_groups.iter();
        plan.warnings.extend(missing_groups.map(|reason| format!("the backup may lack groups: {reason}")));
        if !manifest.has_whole_transactions {
            let warning =
                "a transaction that ended during the backup may be restored in only some of its partitions";
            plan.warnings.push(warning.to_owned());
        }
        Ok(plan)
    }

    /// Computes the plan for a cluster that already has the `existing` topics.
    fn of(
        state: &[StateTopic],
        manifest: &Manifest,
        options: &RestoreOptions,
        existing: &[TopicInfo],
        owners: &TopicOwners,
        brokers: usize,
    ) -> Result<Self, BackupError> {
        let mut plan = Self::default();
        let mut unused_skips: BTreeSet<_> = options.skipped_topics.iter().collect();
        for topic in selected_topics(state, manifest, options)? {
            let contents = TopicRole::Positions.find(state, &topic.name).map(|it| it.contents);
            let name = options.new_name.clone().unwrap_or_else(|| topic.name.clone());
            let found = existing.iter().find(|existing| existing.topic_name.as_str() == name);
            let read_only = found.filter(|found| topic_config::is_read_only(&found.configs));
            match found {
                Some(found) if options.resume => {
                    let Some(mark) = read_only.and_then(|found| owners.restoration(found)) else {
                        let is_skipped = unused_skips.remove(&name);
                        match resume_conflict(manifest, topic, contents, found, owners)
                            .filter(|_| !is_skipped)
                        {
                            Some(conflict) => plan.conflicts.push(conflict),
                            None => {
                                plan.warnings.push(format!("topic `{name}` exists and is left unchanged"))
                            }
                        }
                        continue;
                    };
                    if mark.backup != manifest.id || mark.original_name != topic.name {
                        let origin = format!("topic `{}` of backup {}", mark.original_name, mark.backup);
                        let advice = "resume that restore, or delete the topic";
                        plan.conflicts.push(format!("topic `{name}` is restored from {origin}; {advice}"));
                    }
                    let is_same = found.num_partitions == topic.partitions.len();
                    let conflict = || format!("topic `{name}` has a different number of partitions");
                    plan.conflicts.extend((!is_same).then(conflict));
                }
                Some(_) => plan.conflicts.push(name_conflict(&name, contents, options)),
                None => {}
            }
            let objects = topic.partitions.iter().flat_map(|partition| &partition.objects);
            plan.conflicts.extend(override_conflict(manifest, topic, &options.configs, |before, after| {
                (before.deletion_protection && after.deletion_protection).then_some("protected")
            }));
            let configs = plan.supported_configs(topic, &options.configs);
            if !options.configs.is_empty() {
                topic_config::validate(&configs)
                    .map_err(|error| BackupError::Request(format!("topic `{name}`: {error}")))?;
            }
            plan.topics.push(PlannedTopic {
                original_name: topic.name.clone(),
                name,
                replication_factor: topic.replication_factor.clamp(1, brokers.max(1)),
                configs,
                bytes: objects.map(|object| object.bytes).fold(0, u64::saturating_add),
                exists: found.is_some(),
                is_complete: found
                    .and_then(|found| owners.restoration(found))
                    .is_some_and(|mark| mark.is_complete),
                partitions: topic.partitions.clone(),
            });
        }
        plan.conflicts.extend(unused_skips.into_iter().map(|name| {
            format!("`--skip {name}` names no existing topic that conflicts with the backup; omit it")
        }));
        Ok(plan)
    }

    /// Explicitly sets the retention and the limits that each topic inherited in its original
    /// cluster, if it would inherit others here. Otherwise, restored records could be deleted.
    /// `current` holds this cluster's cluster-wide defaults, which a restore never replaces.
    fn keep_retention(
        &mut self,
        manifest: &Manifest,
        mut defaults: BrokerDefaults,
        current: BTreeMap<String, String>,
        restores_settings: bool,
    ) {
        let mut source = manifest.retention_defaults.clone();
        let mut cluster_wide = if restores_settings { source.clone() } else { BTreeMap::new() };
        cluster_wide.extend(current);
        defaults.apply_cluster_wide(&cluster_wide);
        let protected = of_protected_topic(&source, &manifest.broker_defaults);
        source.extend(manifest.broker_defaults.clone());
        for topic in self.topics.iter_mut().filter(|topic| !is_internal_topic(&topic.name)) {
            let is_protected = TopicConfig::new(&topic.configs).deletion_protection;
            defaults.protect(&mut topic.configs, if is_protected { &protected } else { &source });
        }
        for broker in &defaults.unavailable {
            let risk = "if its default retention is shorter, it deletes restored records";
            self.warnings.push(format!("broker {broker} does not respond; {risk}"));
        }
    }

    /// Returns the subset of a topic's settings that this version supports.
    fn supported_configs(
        &mut self,
        topic: &TopicBackup,
        replaced: &BTreeMap<String, String>,
    ) -> BTreeMap<String, String> {
        let mut configs = BTreeMap::new();
        for (name, value) in &topic.configs {
            let setting = topic_config::setting(name);
            if setting.is_some_and(|setting| setting.kind.accepts(value)) {
                configs.insert(name.clone(), value.clone());
            } else {
                self.warnings
                    .push(format!("topic `{}`: setting `{name}={value}` is not supported", topic.name));
            }
        }
        if !is_internal_topic(&topic.name) {
            configs.extend(replaced.iter().map(|(name, value)| (name.clone(), value.clone())));
        }
        configs
    }
}

/// Refuses to restore into an existing topic. `contents` describes the state in an internal topic.
fn name_conflict(name: &str, contents: Option<&str>, options: &RestoreOptions) -> String {
    if let Some(contents) = contents {
        let advice = format!("add `--resume --skip {name}` to keep them instead of those in the backup");
        return format!("the cluster has {contents} in topic `{name}`; {advice}");
    }
    let advice = match options.new_name {
        Some(_) => "give --as an unused name, or use --resume",
        None => "use --as NAME with --topic to restore a copy, or --resume to continue a restore",
    };
    format!("topic `{name}` exists; {advice}")
}

/// Refuses to skip the records of `topic`, unless `found` is the original or has received them.
/// Clients and brokers can create a topic with the same name between two restores.
fn resume_conflict(
    manifest: &Manifest,
    topic: &TopicBackup,
    contents: Option<&str>,
    found: &TopicInfo,
    owners: &TopicOwners,
) -> Option<String> {
    let is_empty = topic.partitions.iter().all(|partition| partition.objects.is_empty());
    if is_empty || found.topic_id.0 == topic.id {
        return None;
    }
    let reason = match owners.origins.get(&found.topic_id.0) {
        Some(origin) if origin.backup != manifest.id => format!("was restored from backup {}", origin.backup),
        Some(origin) if origin.original_id == topic.id => return None,
        Some(_) => "was restored from another topic".to_owned(),
        None if owners.restoration(found).is_some() => "became writable during its restore".to_owned(),
        None => "was not created by a restore".to_owned(),
    };
    let name = &found.topic_name;
    let advice = if let Some(contents) = contents {
        format!("restore to a cluster without {contents}, or")
    } else {
        format!("restore them separately with `--topic {} --as NAME`, then", topic.name)
    };
    Some(format!(
        "topic `{name}` {reason}, and would not get the records of this backup; {advice} repeat this \
         command with `--skip {name}`"
    ))
}

/// Returns the topics that the options select, in the order of their restoration.
fn selected_topics<'a>(
    state: &[StateTopic],
    manifest: &'a Manifest,
    options: &RestoreOptions,
) -> Result<Vec<&'a TopicBackup>, BackupError> {
    let mut topics: Vec<&TopicBackup> = Vec::new();
    for name in &options.topics {
        let missing = || BackupError::Request(format!("the backup has no topic `{name}`"));
        topics.push(manifest.topic(name).ok_or_else(missing)?);
    }
    if options.topics.is_empty() {
        topics.extend(&manifest.topics);
        // A feature uses its positions as soon as their topic is writable.
        topics.sort_by_key(|topic| TopicRole::Positions.find(state, &topic.name).is_some());
    } else if let Some(topic) = options.topics.iter().find_map(|name| TopicRole::Positions.find(state, name))
    {
        let reason =
            format!("{} cannot be restored separately; replace --topic with --resume", topic.contents);
        return Err(BackupError::Request(reason));
    }
    topics.retain(|topic| TopicRole::Definitions.find(state, &topic.name).is_none());
    if let Some(name) = options.new_name.as_ref().filter(|name| is_internal_topic(name)) {
        return Err(BackupError::Request(format!("`{name}` is an internal topic; give --as another name")));
    }
    if options.new_name.is_some() && topics.len() != 1 {
        return Err(BackupError::Request(
            "exactly one topic must be selected to restore it under a new name".to_owned(),
        ));
    }
    Ok(topics)
}

#[cfg(test)]
mod tests;
