//! `GET /api/v1/storage/status`: the state of this broker and its replicas. `/settings`: its start
//! options. `/disks`: its data directories.

use std::sync::Arc;

use access::ResourceType;
use auth::Permissions;
use axum::{Json, extract::State};
use common::{BrokerId, Partition, Topic};
use http_api::{
    StorageStatus,
    broker_configs::StartupSettings,
    storage::{
        DiskStatus, FollowedController, HeartbeatStatus, ReplicaRole, ReplicaStatus, StatusQuery, TierStatus,
    },
};
use http_server::QueryParams;
use replica_manager::{Partitions, TierSize, disk_space::describe_disks};
use runtime::{blocking, clock};

use super::context::Context;

/// Handles `STORAGE_STATUS`.
pub(super) async fn status(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<StatusQuery>,
) -> Json<StorageStatus> {
    let link = context.link.status();
    let broker_id = context.broker_id;
    let is_selected =
        |topic: &Topic| query.topic.as_ref().is_none_or(|name| name == topic.topic_name.as_str());
    let partitions = context.image.read(|state| {
        state.topics().filter(|it| is_selected(it)).flat_map(|topic| replicas_on(broker_id, topic)).collect()
    });
    let mut partitions = with_local_state(partitions, &context.partitions);
    if query.topic.is_some() {
        let local = context.partitions.clone();
        partitions = blocking::run(move || with_reasons(partitions, &local)).await;
    }
    Json(StorageStatus {
        broker_id,
        incarnation_id: context.incarnation_id,
        broker_epoch: link.broker_epoch,
        status: link.broker_status,
        controller: link.controller.map(|controller| FollowedController {
            id: controller.id,
            url: controller.url,
            term: controller.term.max(link.term),
        }),
        metadata_version: link.metadata_version.unwrap_or_default(),
        trusted_time: context.partitions.services().wall_clock().trusted_ms(),
        heartbeat: HeartbeatStatus {
            last_success: link
                .last_success
                .map(|time| clock::unix_ms().saturating_sub(clock::as_ms(context.link.ago(time)))),
            consecutive_failures: link.consecutive_failures,
            rediscoveries: link.rediscoveries,
        },
        partitions,
    })
}

/// Handles `LIST_DISKS`.
pub(super) async fn disks(
    State(context): State<Arc<Context>>,
    permissions: Permissions,
) -> Json<Vec<DiskStatus>> {
    let mut disks = describe_disks(&context.partitions).await;
    for disk in &mut disks {
        for (topic, bytes) in std::mem::take(&mut disk.topics) {
            // Hidden topics still count, or their space would appear to be used by other programs.
            let is_visible = permissions.sees(ResourceType::Topic, &topic);
            let sum = disk.topics.entry(if is_visible { topic } else { "(others)".to_owned() }).or_default();
            *sum = sum.saturating_add(bytes);
        }
    }
    Json(disks)
}

/// Handles `STARTUP_SETTINGS`.
pub(super) async fn startup_settings(State(context): State<Arc<Context>>) -> Json<StartupSettings> {
    let configs = context.partitions.services().config().startup().values().clone();
    Json(StartupSettings { broker_id: context.broker_id, configs })
}

fn replicas_on(broker: BrokerId, topic: &Topic) -> impl Iterator<Item = ReplicaStatus> + '_ {
    let is_assigned = move |partition: &&Partition| partition.replicas.contains(&broker);
    topic.partitions.iter().filter(is_assigned).map(move |partition| ReplicaStatus {
        topic_name: topic.topic_name.clone(),
        topic_id: topic.topic_id,
        partition: partition.id,
        role: match partition.leader {
            Some(leader) if leader == broker => ReplicaRole::Leader,
            Some(_) => ReplicaRole::Follower,
            None => ReplicaRole::Offline,
        },
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        in_sync: partition.isr.contains(&broker),
        storage_error: None,
        tier: None,
        kept_because: None,
    })
}

/// Adds the state that only the logs can provide. This runs after the metadata image has been read,
/// because it must not hold the image's lock.
fn with_local_state(mut replicas: Vec<ReplicaStatus>, partitions: &Partitions) -> Vec<ReplicaStatus> {
    for replica in &mut replicas {
        let Some(partition) = partitions.get_by_id(replica.topic_id, replica.partition) else { continue };
        replica.storage_error =
            partition.storage_error().or_else(|| partitions.recovery().describe_damage(&partition));
        let size = partitions.tiers().size(&partition);
        replica.tier =
            size.map(|TierSize { copied_bytes, waiting_bytes }| TierStatus { copied_bytes, waiting_bytes });
    }
    replicas
}

/// Adds why old records are kept. Blocks, because the age of a segment depends on its file.
fn with_reasons(mut replicas: Vec<ReplicaStatus>, partitions: &Partitions) -> Vec<ReplicaStatus> {
    for replica in &mut replicas {
        let partition = partitions.get_by_id(replica.topic_id, replica.partition);
        replica.kept_because = partition.and_then(|it| partitions.cleaner().explain_kept(&it));
    }
    replicas
}
