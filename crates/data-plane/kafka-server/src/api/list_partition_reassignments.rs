//! ListPartitionReassignments (46), version 0: returns the reassignments in progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{CollectTree, Partition, PartitionId, Topic};
use kafka_wire::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    list_partition_reassignments::{OngoingPartitionReassignment, OngoingTopicReassignment},
};

use super::prelude::*;
use crate::cost::repeats::merge_topics;

impl Api for ListPartitionReassignmentsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::Describe), "Describe on the cluster");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let requested: Option<BTreeMap<String, BTreeSet<i32>>> = request.topics.map(|topics| {
        topics.into_iter().map(|it| (it.name, it.partition_indexes.into_iter().collect_tree())).collect_tree()
    });
    let is_requested = |topic: &str, partition: PartitionId| {
        requested.as_ref().is_none_or(|requested| {
            requested.get(topic).is_some_and(|indexes| indexes.contains(&partition.0))
        })
    };
    let topics = context.server.image.read(|state| {
        let moving = |topic: &Topic| {
            let name = topic.topic_name.as_str();
            let partitions: Vec<_> = topic
                .partitions
                .iter()
                .filter(|partition| is_requested(name, partition.id))
                .filter_map(ongoing)
                .collect();
            let is_any = !partitions.is_empty();
            is_any.then(|| OngoingTopicReassignment { name: name.to_owned(), partitions })
        };
        state.topics().filter_map(|topic| moving(topic)).collect()
    });
    ListPartitionReassignmentsResponse { topics, ..ListPartitionReassignmentsResponse::default() }
}

fn ongoing(partition: &Partition) -> Option<OngoingPartitionReassignment> {
    let moving = partition.reassignment.as_ref()?;
    let ids = |brokers: &[common::BrokerId]| brokers.iter().map(|id| id.0).collect();
    Some(OngoingPartitionReassignment {
        partition_index: partition.id.0,
        // Clients derive the target, and so its preferred leader, from Kafka's order.
        replicas: ids(&[moving.target.as_slice(), &moving.removing].concat()),
        adding_replicas: ids(&moving.adding),
        removing_replicas: ids(&moving.removing),
    })
}

fn authorize(
    request: ListPartitionReassignmentsRequest,
    guard: &Guard<'_>,
) -> Verdict<ListPartitionReassignmentsRequest> {
    if guard.cluster(Operation::Describe) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(ListPartitionReassignmentsResponse { error_code, ..Default::default() })
}

fn merge_repeats(request: &mut ListPartitionReassignmentsRequest) {
    if let Some(topics) = &mut request.topics {
        merge_topics(topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
    }
}
