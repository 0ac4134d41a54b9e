//! CreatePartitions (37), versions 0 to 3: adds partitions to topics. Unless the request assigns
//! the replicas, the controller does.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{BrokerId, TopicName, text};
use http_api::AlterTopicRequest;
use kafka_wire::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse,
    create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic, CreatePartitionsTopicResult},
};
use metadata_client::api;
use metadata_core::Command;
use tokio::time::timeout_at;

use super::{
    create_topics::decide,
    prelude::*,
    shared::{
        Refusal, error_fields,
        request_items::{duplicate_item, find_duplicates, run_concurrently},
    },
};
use crate::{cost::CALL_BYTES, errors};

impl Api for CreatePartitionsRequest {
    const PERMISSION: Permission = Permission::new(Need::Topic(Operation::Alter), "Alter on the topics");
    const COST: Cost<Self> = Cost { extra_bytes, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let duplicates = find_duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
    let results = request.topics.iter().map(async |topic| {
        let timed_out = Refusal::new(
            ErrorCode::REQUEST_TIMED_OUT,
            "timed out waiting for the new partitions to appear in this broker's metadata",
        );
        let created = if duplicates.contains(topic.name.as_str()) {
            Err(duplicate_item())
        } else {
            let created = timeout_at(deadline, create(&context, topic, request.validate_only));
            created.await.unwrap_or(Err(timed_out))
        };
        let (error_code, error_message) = error_fields(created);
        CreatePartitionsTopicResult { name: topic.name.clone(), error_code, error_message }
    });
    CreatePartitionsResponse {
        results: run_concurrently(results.collect()).await,
        ..CreatePartitionsResponse::default()
    }
}

async fn create(
    context: &RequestContext,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<(), Refusal> {
    let server = &context.server;
    let name = topic.name.as_str();
    let found = server.image.read(|state| state.topic(name).map(|it| (it.topic_id, it.partitions.len())));
    let Some((topic_id, partitions)) = found else {
        let message = format!("topic `{name}` does not exist");
        return Err(Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
    };
    let added = usize::try_from(topic.count).unwrap_or(0).saturating_sub(partitions);
    if added == 0 {
        let message = format!(
            "`{name}` already has {}; the requested count {} must be greater",
            text::count(partitions, "partition"),
            topic.count
        );
        return Err(Refusal::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let brokers =
            |it: &CreatePartitionsAssignment| it.broker_ids.iter().map(|id| BrokerId(*id)).collect();
        assignments.iter().map(brokers).collect::<Vec<Vec<BrokerId>>>()
    });
    if validate_only {
        let topic_name = TopicName::new(name)
            .map_err(|error| Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, error.to_string()))?;
        let num_partitions = Some(topic.count);
        let command = Command::AlterTopic {
            topic_name,
            topic_id: None,
            num_partitions,
            configs: BTreeMap::new(),
            assignments,
            placement_seed: 0,
        };
        return decide(server, &command).map(drop);
    }
    let num_partitions = Some(topic.count.into());
    let request = AlterTopicRequest {
        topic_id: Some(topic_id),
        num_partitions,
        assignments,
        ..AlterTopicRequest::default()
    };
    context.charge_partitions(added)?;
    let altered = context.call_controller(api::alter_topic(name, &request)).await;
    let altered = altered.inspect_err(|_| context.refund_partitions(added));
    let info = altered.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
    let is_known = |topic: &common::Topic| topic.partitions.len() >= info.num_partitions;
    let wait = server
        .image
        .wait_for(|state| state.topic_by_id(info.topic_id).is_none_or(|it| is_known(it)).then_some(()));
    wait.await;
    Ok(())
}

fn authorize(mut request: CreatePartitionsRequest, guard: &Guard<'_>) -> Verdict<CreatePartitionsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Alter, &topic.name));
    request.topics = allowed;
    let refused = denied.into_iter().map(|topic| CreatePartitionsTopicResult {
        name: topic.name,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.results.extend(refused)))
}

fn extra_bytes(request: &CreatePartitionsRequest) -> usize {
    request.topics.len() * CALL_BYTES
}
