//! `POST /api/v1/metadata/internal-topics`.

use std::sync::Arc;

use auth::Permissions;
use axum::{extract::State, http::StatusCode, response::Response};
use common::TopicId;
use http_api::{ErrorCode, Problem, internal_topics::CreateInternalTopicRequest};
use http_server::JsonBody;
use metadata_core::{Command, Rejection};
use uuid::Uuid;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
    proposer::Proposer,
    sender_proof::SenderProof,
    topics,
};

/// Handles `CREATE_INTERNAL_TOPIC`.
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    permissions: Permissions,
    JsonBody(request): JsonBody<CreateInternalTopicRequest>,
) -> ApiResult<Response> {
    let CreateInternalTopicRequest { broker_id, broker_epoch: given, topic_name, .. } = request;
    let current = api.consensus.read(|state| state.broker(broker_id).map(|broker| broker.broker_epoch));
    match current {
        None => return Err(Rejection::UnknownBroker { broker_id }.into()),
        Some(current) if current != given => {
            return Err(Rejection::StaleBrokerEpoch { broker_id, given, current }.into());
        }
        Some(_) => sender.require_broker(&api, broker_id)?,
    }
    if !topic_name.is_internal() {
        let detail = format!("topic `{topic_name}` is not an internal topic");
        return Err(ProblemResponse::new(
            Problem::new(ErrorCode::InvalidTopicName, detail).with("field", "topicName"),
        ));
    }
    let command = Command::CreateTopic {
        topic_name,
        topic_id: TopicId(Uuid::new_v4()),
        num_partitions: topics::num_partitions(request.num_partitions.into())?,
        replication_factor: topics::replication_factor(request.replication_factor.into())?,
        configs: request.configs,
        assignments: None,
        placement_seed: topics::placement_seed(),
        internal: true,
    };
    let (outcome, _) = proposer.for_broker(broker_id).propose(command).await?;
    topics::topic_response(outcome, StatusCode::CREATED, &permissions)
}
