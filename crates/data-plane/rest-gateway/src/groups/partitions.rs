//! `POST /api/v1/groups/{group}/partitions`: the requests that brokers send to each other for
//! polls, acknowledgements and dead letters.
//!
//! The leader of a partition knows which reader holds which record. The broker that receives a
//! client's request sends the relevant part to each leader, possibly including itself.

use std::{sync::Arc, time::Duration};

use access::Operation;
use auth::Permissions;
use axum::{
    extract::{FromRequest, Request, State},
    http::{HeaderValue, Method, header},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use common::BrokerId;
use http_api::{
    ErrorCode, Problem,
    group_reading::{GroupPartitionsRequest, PollRequest, RecordWait},
    paths,
    records::WAIT_MS_MAX,
};
use http_server::{JsonBody, JsonBytesMax, NoQueryParams, PathParams, ProblemResponse};
use record_service::{Peers, problems};
use serde::{Deserialize, Serialize};

use super::{ack, leader, limits, sender::GroupSender, start};
use crate::context::Context;

/// Maximum request size in bytes. This is enough for 1,000 records from topics with long names.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Handle an inter-broker request
///
/// Brokers use this endpoint to lease and acknowledge records for share groups. Clients should use
/// `poll` and `ack` instead.
#[utoipa::path(
    post,
    path = paths::GROUP_PARTITIONS,
    tag = "groups",
    operation_id = "leadGroupPartitions",
    params(("group" = String, Path, description = "The group's id")),
    request_body = GroupPartitionsRequest,
    responses(
        (status = 200, description = "The result, which depends on the request"),
        (status = 404, description = "The group has not started in the topics", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn partitions(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    mut request: Request,
) -> Result<Response, ProblemResponse> {
    request.extensions_mut().insert(JsonBytesMax(BODY_BYTES_MAX));
    let (received, body) = request.into_parts();
    let sender = GroupSender::new(context, group_id, permissions, &received);
    let request = Request::from_parts(received, body);
    let JsonBody(request): JsonBody<GroupPartitionsRequest> = JsonBody::from_request(request, &()).await?;
    if let GroupPartitionsRequest::Start(request) = &request {
        limits::check_topic_count(request.topics.len(), 0)?;
        sender.require_topics(&request.topics)?;
        start::start(&sender, request, super::requests::requester()).await?;
        return Ok(json(Bytes::from_static(b"{}")));
    }
    Ok(json(sender.process(&request).await?))
}

pub(super) fn json(text: Bytes) -> Response {
    ([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], text).into_response()
}

/// Serializes a value as JSON. This cannot fail for the API's own types.
pub(super) fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// The field of a `PollResponse` that shows whether there are records.
#[derive(Deserialize)]
struct LeaseField {
    lease: Option<String>,
}

/// A leader's response to a poll. The client receives its text unchanged.
pub(super) struct LeaseResponse {
    /// `None` without records.
    pub(super) lease: Option<String>,
    pub(super) json: Bytes,
}

impl GroupSender {
    /// Sends a request to a broker, which can be this one. Returns the JSON text of the response.
    ///
    /// # Errors
    /// Returns LEADER_UNREACHABLE if the broker does not respond, or the problem that the broker
    /// returned.
    pub(super) async fn send(
        &self,
        broker: BrokerId,
        request: &GroupPartitionsRequest,
        timeout: Duration,
    ) -> Result<Bytes, Problem> {
        if broker == self.context.broker_id {
            return self.process(request).await;
        }
        let unreachable = |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail);
        let mut sent = Peers::request(Method::POST, &paths::group_partitions(&self.group_id), &self.headers)
            .timeout(timeout);
        sent.body = Some(to_json(request));
        let reply = self.context.records.peers.send(broker, sent).await;
        let reply =
            reply.map_err(|error| problems::no_response(ErrorCode::LeaderUnreachable, broker, &error))?;
        if reply.status.is_success() {
            return Ok(reply.body);
        }
        let invalid = |_| unreachable(format!("broker {broker} sent an invalid response"));
        Err(reply.json().unwrap_or_else(invalid))
    }

    /// Leases records from a leader, which can be this broker.
    pub(super) async fn lease(
        &self,
        leader: BrokerId,
        request: PollRequest,
        timeout: Duration,
    ) -> Result<LeaseResponse, Problem> {
        if leader == self.context.broker_id {
            return self.lease_here(&request).await;
        }
        let json = self.send(leader, &GroupPartitionsRequest::Lease(request), timeout).await?;
        let LeaseField { lease } = serde_json::from_slice(&json).map_err(|error| {
            Problem::new(
                ErrorCode::LeaderUnreachable,
                format!("broker {leader} sent an invalid response: {error}"),
            )
        })?;
        Ok(LeaseResponse { lease, json })
    }

    async fn lease_here(&self, request: &PollRequest) -> Result<LeaseResponse, Problem> {
        limits::check_poll(request)?;
        self.require_topics(&request.topics)?;
        let (response, _memory) = leader::lease(self, request).await?;
        Ok(LeaseResponse { json: to_json(&response), lease: response.lease })
    }

    /// Processes a request as the leader of partitions.
    async fn process(&self, request: &GroupPartitionsRequest) -> Result<Bytes, Problem> {
        match request {
            GroupPartitionsRequest::Start(_) => {
                let detail = "a `start` request must be sent to the group coordinator";
                Err(Problem::new(ErrorCode::InvalidRequest, detail))
            }
            GroupPartitionsRequest::Wait(wait) => {
                limits::check_topic_count(wait.topics.len(), 1)?;
                self.require_topics(&wait.topics)?;
                let max_wait_ms = wait.max_wait_ms.min(WAIT_MS_MAX);
                let wait = RecordWait { max_wait_ms, ..wait.clone() };
                Ok(to_json(&leader::wait(self, &wait).await?))
            }
            GroupPartitionsRequest::Lease(request) => Ok(self.lease_here(request).await?.json),
            GroupPartitionsRequest::GiveBack(unused) => {
                leader::give_back(self, unused).await?;
                Ok(Bytes::from_static(b"{}"))
            }
            GroupPartitionsRequest::Acknowledge(request) => {
                ack::check(request)?;
                Ok(to_json(&leader::acknowledge(self, request).await?))
            }
            GroupPartitionsRequest::Activity => {
                Ok(to_json(&self.context.group_workers.report(&self.group_id)))
            }
            GroupPartitionsRequest::Finish(finished) => {
                self.permissions.require_topic(Operation::Read, &finished.topic)?;
                leader::finish_records(self, finished).await?;
                Ok(Bytes::from_static(b"{}"))
            }
        }
    }
}
