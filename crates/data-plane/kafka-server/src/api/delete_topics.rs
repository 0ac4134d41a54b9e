//! DeleteTopics (20), versions 1 to 6: deletes topics. The response is sent once the deletion
//! appears in this broker's metadata.

use std::{sync::Arc, time::Duration};

use common::Topic;
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteTopicsRequest, DeleteTopicsResponse,
        delete_topics::{DeletableTopicResult, DeleteTopicState},
    },
};
use metadata_client::api;
use replica_manager::TopicRef;
use tokio::time::{error::Elapsed, timeout_at};

use super::shared::{
    Refusal, RequestContext, error_fields,
    request_items::{duplicate_item, find_duplicates, run_in_two_steps},
};
use crate::errors;

/// First version that can identify topics by id.
const TOPIC_IDS_SINCE: i16 = 6;

#[expect(clippy::async_yields_async, reason = "`run_in_two_steps` awaits both futures")]
pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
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
    let (context, duplicates) = (&*context, &duplicates);
    let responses = requested.into_iter().map(|(found, topic)| async move {
        let mut deleted = match &found {
            Ok(found) if duplicates.contains(&found.topic_id) => Err(duplicate_item()),
            // Boxed, so that only the items in progress take the memory of a call.
            Ok(found) => {
                timeout_at(deadline, Box::pin(delete(context, found))).await.unwrap_or_else(timed_out)
            }
            Err(_) => Ok(()),
        };
        async move {
            let found = match found {
                Ok(found) => found,
                Err(error_code) => {
                    let (name, topic_id) = (topic.name, topic.topic_id);
                    return DeletableTopicResult { name, topic_id, error_code, error_message: None };
                }
            };
            if deleted.is_ok() {
                let gone = context
                    .server
                    .image
                    .wait_for(|state| state.topic_by_id(found.topic_id).is_none().then_some(()));
                deleted = timeout_at(deadline, gone).await.or_else(timed_out);
            }
            let (error_code, error_message) = error_fields(deleted);
            let name = Some(found.topic_name.as_str().to_owned());
            DeletableTopicResult { name, topic_id: found.topic_id.0, error_code, error_message }
        }
    });
    DeleteTopicsResponse {
        responses: run_in_two_steps(responses.collect()).await,
        ..DeleteTopicsResponse::default()
    }
}

async fn delete(context: &RequestContext, topic: &Topic) -> Result<(), Refusal> {
    context.charge_partitions(topic.partitions.len())?;
    let deleted = context.call_controller(api::delete_topic(topic.topic_name.as_str())).await;
    let deleted = deleted.inspect_err(|_| context.refund_partitions(topic.partitions.len()));
    deleted.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))
}

fn timed_out(_: Elapsed) -> Result<(), Refusal> {
    let message = "timed out waiting for the deletion to appear in this broker's metadata";
    Err(Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message))
}
