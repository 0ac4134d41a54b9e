//! AlterPartitionReassignments (45), versions 0 and 1: starts and cancels partition reassignments
//! (KIP-455). A reassignment may change the replication factor, unless the request forbids it
//! (KIP-860).

use std::{collections::BTreeMap, sync::Arc};

use common::{BrokerId, CollectTree, Partition, PartitionId, TopicName, text};
use http_api::reassignments::{ReassignRequest, ReassignmentRequest};
use kafka_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    alter_partition_reassignments::{
        ReassignablePartition, ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse,
    },
};
use metadata_client::api;

use super::{prelude::*, shared::Refusal};
use crate::{Server, errors};

impl Api for AlterPartitionReassignmentsRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let factor_may_change = request.allow_replication_factor_change;
    // As in Kafka, the last entry for a partition wins. The controller refuses repeated ones.
    let mut reassignments = BTreeMap::new();
    let mut refusals = Vec::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            match parse_reassignment(&context.server, topic, partition, factor_may_change) {
                Ok(reassignment) => {
                    reassignments.insert((topic.name.as_str(), partition.partition_index), reassignment);
                    refusals.push(None);
                }
                Err(refusal) => refusals.push(Some(refusal)),
            }
        }
    }
    let (keys, reassignments): (Vec<_>, Vec<_>) = reassignments.into_iter().unzip();
    let reassign = ReassignRequest { reassignments, dry_run: false };
    let mut results = Vec::new();
    if !reassign.reassignments.is_empty() {
        match context.call_controller(api::reassign_partitions(&reassign)).await {
            Ok(response) => results = response.results,
            Err(error) => {
                return AlterPartitionReassignmentsResponse {
                    error_code: errors::from_call_error(&error),
                    error_message: Some(error.to_string()),
                    ..AlterPartitionReassignmentsResponse::default()
                };
            }
        }
    }
    let mut results: BTreeMap<_, _> = keys.into_iter().zip(results).collect_tree();
    let mut refusals = refusals.into_iter();
    let mut response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: factor_may_change,
        ..AlterPartitionReassignmentsResponse::default()
    };
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|partition| {
            let refusal = refusals.next().flatten().or_else(|| {
                let problem =
                    results.get_mut(&(topic.name.as_str(), partition.partition_index))?.problem.as_mut()?;
                // Repeated entries must not multiply the message.
                Some(Refusal::new(
                    errors::from_problem_code(problem.code),
                    std::mem::take(&mut problem.detail),
                ))
            });
            ReassignablePartitionResponse {
                partition_index: partition.partition_index,
                error_code: refusal.as_ref().map_or(ErrorCode::NONE, |refusal| refusal.code),
                error_message: refusal.map(|refusal| refusal.message),
            }
        });
        let partitions = partitions.collect();
        response.responses.push(ReassignableTopicResponse { name: topic.name.clone(), partitions });
    }
    response
}

/// Converts one reassignment to a request for the controller.
fn parse_reassignment(
    server: &Server,
    topic: &ReassignableTopic,
    partition: &ReassignablePartition,
    factor_may_change: bool,
) -> Result<ReassignmentRequest, Refusal> {
    let topic_name = TopicName::new(&topic.name)
        .map_err(|error| Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, error.to_string()))?;
    let id = PartitionId(partition.partition_index);
    let replicas: Option<Vec<_>> =
        partition.replicas.as_ref().map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
    if let Some(new_replicas) = replicas.as_ref().filter(|_| !factor_may_change) {
        let current = server.image.read(|state| {
            let topic = state.topic(topic_name.as_str())?;
            topic.partitions.get(usize::try_from(id.0).ok()?).map(target_replicas)
        });
        // The controller reports partitions that do not exist.
        if let Some(current) = current.filter(|current| *current != new_replicas.len()) {
            let message = format!(
                "{topic_name}-{id} has {}, but the target has {}; the request does not \
                 allow changing the replication factor",
                text::count(current, "replica"),
                new_replicas.len()
            );
            return Err(Refusal::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
        }
    }
    Ok(ReassignmentRequest { topic_name, topic_id: None, partition: id, replicas })
}

/// Returns the replica count that the partition will have once any reassignment in progress
/// completes.
fn target_replicas(partition: &Partition) -> usize {
    partition.reassignment.as_ref().map_or(partition.replicas.len(), |moving| moving.target.len())
}

fn authorize(
    request: AlterPartitionReassignmentsRequest,
    guard: &Guard<'_>,
) -> Verdict<AlterPartitionReassignmentsRequest> {
    if guard.cluster(Operation::Alter) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(AlterPartitionReassignmentsResponse { error_code, ..Default::default() })
}
