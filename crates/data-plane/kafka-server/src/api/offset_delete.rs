//! OffsetDelete (47), version 0: deletes committed offsets of topics to which the group is not
//! subscribed.

use std::{collections::BTreeMap, sync::Arc};

use common::{CollectTree, TopicName};
use coordinator::api::{CommittedTopic, OffsetDelete, OffsetFetchTopic};
use kafka_wire::messages::{
    OffsetDeleteRequest, OffsetDeleteResponse,
    offset_delete::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic},
};

use super::prelude::*;
use crate::errors;

/// Partition results by topic.
type PartitionResults = BTreeMap<String, Vec<OffsetDeleteResponsePartition>>;

impl Api for OffsetDeleteRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Delete), Need::Topic(Operation::Read)]),
        "Delete on the group, Read on the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let mut results = PartitionResults::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        if results.contains_key(&topic.name) {
            continue;
        }
        let count =
            context.server.image.read(|state| state.topic(&topic.name).map_or(0, |it| it.partitions.len()));
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        let (known, unknown): (Vec<i32>, Vec<i32>) =
            indexes.partition(|index| usize::try_from(*index).is_ok_and(|index| index < count));
        if let Some(name) = TopicName::new(&topic.name).ok().filter(|_| !known.is_empty()) {
            topics.push(OffsetFetchTopic { name, partitions: known });
        }
        let unknown_partition = |index| partition(index, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        results.insert(topic.name, unknown.into_iter().map(unknown_partition).collect());
    }
    let audit = |topic: &OffsetFetchTopic| {
        context.audit(format_args!("topic {}, group {}", topic.name, request.group_id))
    };
    let mut audited: BTreeMap<_, _> =
        topics.iter().map(|topic| (topic.name.clone(), audit(topic))).collect_tree();
    let delete = OffsetDelete { group_id: request.group_id.as_str().into(), topics };
    let error_code = match context.call_coordinator(&request.group_id, delete).await {
        Ok(Ok(deleted)) => {
            for topic in deleted {
                if let Some(audited) = audited.remove(&topic.name) {
                    let is_deleted = topic.partitions.iter().any(|partition| partition.result.is_ok());
                    audited.finish(if is_deleted {
                        ErrorCode::NONE
                    } else {
                        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
                    });
                }
                add_results(&mut results, topic);
            }
            let topic = |(name, partitions)| OffsetDeleteResponseTopic { name, partitions };
            let topics = results.into_iter().map(topic).collect();
            return OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() };
        }
        Ok(Err(error)) => errors::from_group_error(&error),
        Err(error) => errors::from_coordinator_error(error),
    };
    audited.into_values().for_each(|audited| audited.finish(error_code));
    OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() }
}

fn add_results(results: &mut PartitionResults, topic: CommittedTopic) {
    let partitions = topic.partitions.into_iter().map(|deleted| {
        let error_code =
            deleted.result.err().map_or(ErrorCode::NONE, |error| errors::from_group_error(&error));
        partition(deleted.partition, error_code)
    });
    results.entry(topic.name.as_str().to_owned()).or_default().extend(partitions);
}

fn partition(partition_index: i32, error_code: ErrorCode) -> OffsetDeleteResponsePartition {
    OffsetDeleteResponsePartition { partition_index, error_code }
}

fn authorize(mut request: OffsetDeleteRequest, guard: &Guard<'_>) -> Verdict<OffsetDeleteRequest> {
    if !guard.group(Operation::Delete, &request.group_id) {
        return Verdict::Refused(OffsetDeleteResponse {
            error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ..OffsetDeleteResponse::default()
        });
    }
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.name));
    request.topics = allowed;
    let refused = denied.into_iter().map(|topic| OffsetDeleteResponseTopic {
        name: topic.name,
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            })
            .collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}
