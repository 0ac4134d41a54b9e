//! DeleteTopics (20), versions 1 to 6: deletes topics. The controller responds once each broker
//! has applied the deletion or is fenced.

use std::{sync::Arc, time::Duration};

use common::Topic;
use kafka_wire::messages::{
    DeleteTopicsRequest, DeleteTopicsResponse,
    delete_topics::{DeletableTopicResult, DeleteTopicState},
};
use metadata_client::api;
use replica_manager::TopicRef;
use tokio::time::{error::Elapsed, timeout_at};

use super::{
    prelude::*,
    shared::{
        Refusal, error_fields,
        request_items::{duplicate_item, find_duplicates, run_in_batches},
    },
};
use crate::errors;

/// First version that can identify topics by id.
const TOPIC_IDS_SINCE: i16 = 6;

impl Api for DeleteTopicsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AnyOf(&[Need::Topic(Operation::Delete), Need::Cluster(Operation::Delete)]),
        "Delete on the topics or the cluster",
    );
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let requested = if context.version() >= TOPIC_IDS_SINCE {
        request.topics
    } else {
        let by_name = |name| DeleteTopicState { name: Some(name), ..DeleteTopicState::default() };
        request.topic_names.into_iter().map(by_name).collect()
    };
    let requested = requested.into_iter().map(|topic| {
        let name = topic.name.as_deref().unwrap_or_default();
        let topic_ref = TopicRef::new(topic.name.is_none(), name, topic.topic_id);
        let found =
            context.server.image.read(|state| topic_ref.find(state)).ok_or_else(|| topic_ref.unknown_error());
        (found, topic)
    });
    let requested: Vec<_> = requested.collect();
    let duplicates =
        find_duplicates(requested.iter().filter_map(|(found, _)| Some(found.as_ref().ok()?.topic_id)));
    let context = &*context;
    let duplicates = &duplicates;
    let responses = requested.into_iter().map(|(found, topic)| async move {
        let found = match found {
            Ok(found) => found,
            Err(error_code) => {
                let DeleteTopicState { name, topic_id, .. } = topic;
                return DeletableTopicResult { name, topic_id, error_code, error_message: None };
            }
        };
        let deleted = if duplicates.contains(&found.topic_id) {
            Err(duplicate_item())
        } else {
            // Boxed, so that only the items in progress take the memory of a call.
            timeout_at(deadline, Box::pin(delete(context, &found))).await.unwrap_or_else(timed_out)
        };
        let (mut error_code, error_message) = error_fields(deleted);
        if error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION && topic.name.is_none() {
            error_code = ErrorCode::UNKNOWN_TOPIC_ID;
        }
        let name = Some(found.topic_name.as_str().to_owned());
        DeletableTopicResult { name, topic_id: found.topic_id.0, error_code, error_message }
    });
    DeleteTopicsResponse {
        responses: run_in_batches(responses.collect()).await,
        ..DeleteTopicsResponse::default()
    }
}

async fn delete(context: &RequestContext, topic: &Topic) -> Result<(), Refusal> {
    context.charge_partitions(topic.partitions.len())?;
    let call = api::delete_topic_by_id(topic.topic_name.as_str(), topic.topic_id, false);
    let deleted = context.call_controller(call).await;
    let deleted = deleted.inspect_err(|_| context.refund_partitions(topic.partitions.len()));
    deleted.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))
}

fn timed_out(_: Elapsed) -> Result<(), Refusal> {
    let message = "timed out waiting for the brokers to apply the deletion";
    Err(Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message))
}

fn authorize(mut request: DeleteTopicsRequest, guard: &Guard<'_>) -> Verdict<DeleteTopicsRequest> {
    let mut refused = Vec::new();
    let mut is_allowed = |topic: &DeleteTopicState| {
        let found = match &topic.name {
            Some(name) => Some(name.clone()),
            None => guard.topic_name(topic.topic_id),
        };
        let Some(name) = found else {
            // The topic could appear before the handler looks it up.
            refused.push(DeletableTopicResult {
                name: None,
                topic_id: topic.topic_id,
                error_code: ErrorCode::UNKNOWN_TOPIC_ID,
                error_message: None,
            });
            return false;
        };
        if guard.permissions().may_delete_topic(&name) {
            return true;
        }
        let is_visible = guard.sees_topic(&name);
        let is_missing = is_visible && guard.state().topic(&name).is_none();
        refused.push(DeletableTopicResult {
            name: (is_visible || topic.name.is_some()).then_some(name),
            topic_id: topic.topic_id,
            error_code: if is_missing {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            } else {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED
            },
            ..DeletableTopicResult::default()
        });
        false
    };
    if guard.version() < TOPIC_IDS_SINCE {
        request.topic_names.retain(|name| {
            is_allowed(&DeleteTopicState { name: Some(name.clone()), ..DeleteTopicState::default() })
        });
    } else {
        request.topics.retain(is_allowed);
    }
    Verdict::Allowed(request, Box::new(|response, _| response.responses.extend(refused)))
}
