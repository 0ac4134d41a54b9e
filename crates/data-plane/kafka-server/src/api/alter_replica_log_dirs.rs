//! AlterReplicaLogDirs (34), versions 1 and 2: moves replicas between a broker's log directories
//! (KIP-113).
//!
//! The response confirms that the move has started. DescribeLogDirs shows its progress. A move to
//! the current directory cancels a move in progress.

use std::{path::Path, sync::Arc};

use common::TopicName;
use kafka_wire::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    alter_replica_log_dirs::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult},
};
use replica_manager::TopicRef;

use super::prelude::*;

impl Api for AlterReplicaLogDirsRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let mut response = AlterReplicaLogDirsResponse::default();
    for dir in request.dirs {
        for topic in dir.topics {
            let results = topic.partitions.iter().map(|index| AlterReplicaLogDirPartitionResult {
                partition_index: *index,
                error_code: request_move(&context, &dir.path, &topic.name, *index),
            });
            let partitions = results.collect();
            response.results.push(AlterReplicaLogDirTopicResult { topic_name: topic.name, partitions });
        }
    }
    response
}

fn request_move(context: &RequestContext, path: &str, topic: &str, index: i32) -> ErrorCode {
    let server = &context.server;
    if TopicName::new(topic).is_err() {
        return ErrorCode::INVALID_TOPIC_EXCEPTION;
    }
    let log_dirs = server.partitions.log_dirs();
    let path = Path::new(path);
    match log_dirs.all().iter().find(|dir| dir.path == path) {
        None => return ErrorCode::LOG_DIR_NOT_FOUND,
        Some(dir) if dir.error.is_some() => return ErrorCode::KAFKA_STORAGE_ERROR,
        Some(_) => {}
    }
    match server.partitions.requested(TopicRef::Name(topic), index) {
        Ok(partition) => {
            let replica = (partition.name().topic_id, partition.name().partition);
            let Some(current) = partition.log_dir() else { return ErrorCode::KAFKA_STORAGE_ERROR };
            if current.parent() == Some(path) {
                log_dirs.cancel_move(replica);
            } else {
                log_dirs.request_move(replica, path);
            }
            context
                .audit(format_args!("partition {topic}-{index} to {}", path.display()))
                .finish(ErrorCode::NONE);
            ErrorCode::NONE
        }
        Err(code) => {
            // A new replica may have no directory yet. The broker selects one.
            let index = usize::try_from(index).unwrap_or(usize::MAX);
            let is_assigned = server.image.read(|state| {
                let partition = state.topic(topic).and_then(|topic| topic.partitions.get(index));
                partition.is_some_and(|partition| partition.replicas.contains(&server.settings.broker_id))
            });
            if is_assigned { ErrorCode::NONE } else { code }
        }
    }
}

fn authorize(request: AlterReplicaLogDirsRequest, guard: &Guard<'_>) -> Verdict<AlterReplicaLogDirsRequest> {
    if guard.cluster(Operation::Alter) {
        return allowed(request);
    }
    let failed = |partition_index: i32| AlterReplicaLogDirPartitionResult {
        partition_index,
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    };
    let results =
        request.dirs.into_iter().flat_map(|dir| dir.topics).map(|topic| AlterReplicaLogDirTopicResult {
            topic_name: topic.name,
            partitions: topic.partitions.into_iter().map(failed).collect(),
        });
    Verdict::Refused(AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() })
}
