//! `POST /api/v1/metadata/heartbeat/{brokerId}`, the most frequent request. It reads the applied
//! state and the broker sessions, and does not wait for the quorum, so that a busy quorum does not
//! expire the sessions of live brokers (KAFKA-15019). Only a broker that shuts down waits until its
//! partitions have new leaders.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::{BrokerId, BrokerStatus};
use http_api::{HeartbeatRequest, HeartbeatResponse, Problem, paths, query::WriteQuery};
use http_server::OptionalJsonBody;
use metadata_core::{Command, Rejection};
use runtime::clock;

use super::{
    api::Api, brokers::unknown_broker, params::PathParams, problem_response::ApiResult, proposer::Proposer,
    responses::WriteProblems, sender_proof::SenderProof,
};

/// Send the heartbeat of a broker
///
/// An empty body counts as a heartbeat for the current broker epoch. A broker that registered with
/// a key must sign its heartbeats. Heartbeats without a valid signature receive a response, but do
/// not extend the session.
#[utoipa::path(
    post, operation_id = "heartbeat", path = paths::HEARTBEAT, tag = "brokers",
    params(WriteQuery, ("brokerId" = BrokerId, Path)),
    request_body(content = Option<HeartbeatRequest>, content_type = "application/json"),
    responses(
        (status = 200, body = HeartbeatResponse),
        (status = 403, description = "`wantShutdown` was not sent by the broker itself",
         body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "No such broker; register first",
         body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "Another registration replaced this one",
         body = Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
pub(super) async fn post(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    PathParams(broker_id): PathParams<BrokerId>,
    OptionalJsonBody(request): OptionalJsonBody<HeartbeatRequest>,
) -> ApiResult<Json<HeartbeatResponse>> {
    let (known, version) = api.consensus.read(|state| {
        let known = state.broker(broker_id);
        (known.map(|broker| (broker.broker_epoch, broker.status, broker.public_key)), state.version())
    });
    let (broker_epoch, mut status, key) = known.ok_or_else(|| unknown_broker(broker_id))?;
    if let Some(given) = request.as_ref().map(|request| request.broker_epoch)
        && given != broker_epoch
    {
        return Err(Rejection::StaleBrokerEpoch { broker_id, given, current: broker_epoch }.into());
    }
    let term = proposer.term();
    let mut metadata_version = version;
    let want_shutdown = request.as_ref().is_some_and(|request| request.want_shutdown);
    let is_from_broker = sender.is_broker(&api, broker_id, key);
    if is_from_broker {
        let has = request.as_ref().and_then(|request| request.metadata_version);
        api.controller.record_heartbeat(term, (broker_id, broker_epoch), has, version);
    } else if want_shutdown {
        sender.require_broker(&api, broker_id)?;
    }
    match status {
        _ if !is_from_broker => {}
        BrokerStatus::Online if want_shutdown => {
            let command = Command::DrainBroker { broker_id, broker_epoch };
            (_, metadata_version) = proposer.for_broker(broker_id).propose(command).await?;
            status = BrokerStatus::Draining;
        }
        // The response does not wait until the broker is unfenced. A later response shows the new
        // status.
        BrokerStatus::Offline if !want_shutdown => api.controller.request_unfence(broker_id, broker_epoch),
        BrokerStatus::Online | BrokerStatus::Offline | BrokerStatus::Draining => {}
    }
    Ok(Json(HeartbeatResponse {
        success: true,
        metadata_version,
        controller_id: api.node_id,
        controller_term: term,
        broker_status: status,
        timestamp: clock::unix_ms(),
    }))
}
