//! Adapts a restore to a cluster that is smaller than the original one, or has no object storage.

use common::{BrokerCapacity, BrokerId, BrokerStatus};
use http_api::{BrokerInfo, TopicInfo};
use metadata_client::api;
use metadata_core::{
    DeletedTopic,
    state::{BrokerLoad, topic_image_bytes},
};
use settings::{Configs, TopicConfig, topic_config};

use super::{RestoreOptions, plan::RestorePlan, planned_topic::PlannedTopic};
use crate::{BackupError, controllers::Controllers, is_internal_topic, manifest::Manifest};

const MIN_INSYNC: &str = "min.insync.replicas";

/// Changes the settings that this cluster cannot meet, and adds warnings and conflicts.
pub(super) async fn plan(
    controllers: &Controllers,
    manifest: &Manifest,
    options: &RestoreOptions,
    existing: &[TopicInfo],
    plan: &mut RestorePlan,
) -> Result<(), BackupError> {
    let brokers = controllers.metadata.call(&api::brokers()).await?;
    for topic in &mut plan.topics {
        let mut notes =
            settings(&mut topic.configs, "remote.storage.enable", &brokers, topic.replication_factor);
        if has_expired(topic, manifest, options) {
            let advice = "add `--config retention.ms=-1` to keep them";
            notes.push(format!("the backup is older than `retention.ms`, so its records expire; {advice}"));
        }
        plan.warnings.extend(notes.into_iter().map(|note| format!("topic `{}`: {note}", topic.name)));
    }
    // A user may be allowed to restore a topic, but not to list the deleted ones.
    let deleted = controllers.metadata.call(&api::deleted_topics()).await.unwrap_or_default();
    let capacities: Vec<_> =
        brokers.iter().map(|broker| (broker.broker_id, broker.capacity, broker.replica_partitions)).collect();
    plan.conflicts.extend(memory_conflicts(&capacities, existing, &deleted, &plan.topics));
    Ok(())
}

/// Returns a conflict for each broker that has no memory for an even share of the new replicas.
/// `brokers` includes the current number of replicas of each.
pub(super) fn memory_conflicts(
    brokers: &[(BrokerId, Option<BrokerCapacity>, usize)],
    existing: &[TopicInfo],
    deleted: &[DeletedTopic],
    planned: &[PlannedTopic],
) -> Vec<String> {
    let new: Vec<_> = planned.iter().filter(|topic| !topic.exists).collect();
    // Internal topics count, but are never refused.
    if new.iter().all(|topic| is_internal_topic(&topic.name)) {
        return Vec::new();
    }
    let image_bytes: usize = existing
        .iter()
        .map(|it| topic_image_bytes(it.num_partitions, &it.configs))
        .chain(deleted.iter().map(|it| topic_image_bytes(it.topic.partitions.len(), &it.topic.configs)))
        .chain(new.iter().map(|it| topic_image_bytes(it.partitions.len(), &it.configs)))
        .sum();
    let new_replicas: usize =
        new.iter().map(|it| it.partitions.len() * it.replication_factor.min(brokers.len())).sum();
    let mut conflicts = Vec::new();
    for &(id, capacity, held) in brokers {
        let Some(capacity) = capacity else { continue };
        let load = BrokerLoad { image_bytes, replicas: held + new_replicas.div_ceil(brokers.len()) };
        let needed = load.memory_bytes(capacity);
        let memory_bytes = capacity.memory_bytes;
        if needed > memory_bytes {
            conflicts.push(format!(
                "broker {id} has no memory for the restored partitions; raise `partition.memory.max.bytes` \
                 from {memory_bytes} to at least {needed}, or select topics with --topic"
            ));
        }
    }
    conflicts
}

/// Changes the settings that would be refused, or would prevent all writes to `replicas` replicas.
/// `tiering` is the name of the setting that enables tiered storage. Describes the changes.
pub(super) fn settings(
    configs: &mut Configs,
    tiering: &str,
    brokers: &[BrokerInfo],
    replicas: usize,
) -> Vec<String> {
    let mut changes = Vec::new();
    let is_tiered = configs.get(tiering).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    let local =
        brokers.iter().find(|broker| broker.status != BrokerStatus::Offline && !broker.remote_storage);
    if let Some(BrokerInfo { broker_id, .. }) = local.filter(|_| is_tiered) {
        configs.remove(tiering);
        changes.push(format!(
            "`{tiering}` is omitted, because broker {broker_id} has no `remote.storage.url`; all records \
             stay on local disks"
        ));
    }
    let replicas = replicas.max(1);
    if topic_config::min_insync_replicas(configs).needed(replicas) > replicas {
        configs.insert(MIN_INSYNC.to_owned(), replicas.to_string());
        changes.push(format!("`{MIN_INSYNC}` is lowered to {replicas}, the number of replicas"));
    }
    changes
}

/// Whether retention deletes the restored records as soon as the topic is writable.
fn has_expired(topic: &PlannedTopic, manifest: &Manifest, options: &RestoreOptions) -> bool {
    let layers = [&manifest.retention_defaults, &manifest.broker_defaults, &topic.configs];
    let config = TopicConfig::new(&layers.into_iter().flat_map(Configs::clone).collect());
    let age_ms = options.now_ms.saturating_sub(manifest.created_ms);
    let is_cleaned = config.cleanup_policy.delete && !config.read_only && !options.read_only;
    is_cleaned && topic.bytes > 0 && config.retention_ms.is_some_and(|ms| ms.unsigned_abs() < age_ms)
}
