//! `POST /api/v1/groups/{group}/partitions`: the requests that brokers send to each other for
//! polls, acknowledgements and dead letters.
//!
//! The leader of a partition knows which reader holds which record. The broker that receives a
//! client's request sends the relevant part to each leader, possibly including itself.

use std::{sync::Arc, time::Duration};

use access::Operation;
use axum::{
    extract::{FromRequest, Request, State},
    http::{HeaderMap, HeaderValue, Method, header, request::Parts},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use common::{BrokerId, pool::Charge};
use http_api::{
    ErrorCode, Problem,
    group_reading::{GroupPartitionsRequest, RecordWait},
    headers, paths,
    records::WAIT_MS_MAX,
};
use kafka_server::ShareReader;
use runtime::{
    ClientSession, Permissions,
    http::{JsonBody, JsonBytesMax, NoQueryParams, PathParams, ProblemResponse},
};
use serde::Serialize;

use super::{ack, leader, poll, start};
use crate::{context::Context, forward};

/// Maximum request size in bytes. This is enough for 1,000 records from topics with long names.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The memory of a waiting request without its names and partitions.
const WAIT_BYTES: usize = 2 << 10;

/// A waiting request has its names in its body, its queue, and its requests to leaders.
const NAME_COPIES: usize = 4;

/// The memory of a waiting request for each partition.
const WAIT_PARTITION_BYTES: usize = 256;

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
        poll::check_topic_count(request.topics.len(), 0)?;
        sender.require_topics(&request.topics)?;
        start::start(&sender, request, super::requests::requester()).await?;
        return Ok(json(Bytes::from_static(b"{}")));
    }
    Ok(json(sender.process(&request).await?))
}

/// Returns a response with this JSON text.
pub(super) fn json(text: Bytes) -> Response {
    ([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], text).into_response()
}

/// Serializes a value as JSON. This cannot fail for the API's own types.
fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// Sends group requests to partition leaders on behalf of a client.
#[derive(Debug, Clone)]
pub(super) struct GroupSender {
    pub(super) context: Arc<Context>,
    pub(super) group_id: String,
    /// The headers of the client's request.
    pub(super) headers: HeaderMap,
    pub(super) permissions: Permissions,
    /// The client, as the owner of memory and dead letters.
    pub(super) reader: ShareReader,
}

impl GroupSender {
    pub(super) fn new(
        context: Arc<Context>,
        group_id: String,
        permissions: Permissions,
        received: &Parts,
    ) -> Self {
        let reader = ShareReader::new(forward::work_owner(&context, received), permissions.budget_class());
        let mut headers = received.headers.clone();
        // Without authorization, the header is not set yet, but quotas and shares need the user.
        if !headers.contains_key(headers::FORWARDED_BY)
            && let Some(session) =
                received.extensions.get::<Arc<ClientSession>>().filter(|it| it.node().is_none())
            && let Ok(user) = HeaderValue::from_bytes(session.to_forwarded_user().to_string().as_bytes())
        {
            headers.insert(headers::ON_BEHALF_OF, user);
        }
        Self { context, group_id, headers, permissions, reader }
    }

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
        let records = &self.context.records;
        records.admit(broker)?;
        let path = paths::group_partitions(&self.group_id);
        let created = forward::request(&self.context, broker, Method::POST, &path, &self.headers);
        let mut sent = created.map_err(|problem| unreachable(problem.detail))?.timeout(timeout);
        sent.body = Some(to_json(request));
        let reply = records.send(broker, sent).await;
        let reply = reply.map_err(|error| {
            unreachable(format!("the request to a partition leader (broker {broker}) failed: {error}"))
        })?;
        if reply.status.is_success() {
            return Ok(reply.body);
        }
        let invalid = |_| unreachable(format!("broker {broker} sent an invalid response"));
        Err(reply.json().unwrap_or_else(invalid))
    }

    /// Processes a request as the leader of partitions.
    async fn process(&self, request: &GroupPartitionsRequest) -> Result<Bytes, Problem> {
        match request {
            GroupPartitionsRequest::Start(_) => {
                let detail = "a `start` request must be sent to the group coordinator";
                Err(Problem::new(ErrorCode::InvalidRequest, detail))
            }
            GroupPartitionsRequest::Wait(wait) => {
                poll::check_topic_count(wait.topics.len(), 1)?;
                self.require_topics(&wait.topics)?;
                let max_wait_ms = wait.max_wait_ms.min(WAIT_MS_MAX);
                let wait = RecordWait { max_wait_ms, ..wait.clone() };
                Ok(to_json(&leader::wait(self, &wait).await?))
            }
            GroupPartitionsRequest::Lease(request) => {
                poll::check(request)?;
                self.require_topics(&request.topics)?;
                let (response, _memory) = leader::lease(self, request).await?;
                Ok(to_json(&response))
            }
            GroupPartitionsRequest::GiveBack(unused) => {
                leader::give_back(self, unused).await?;
                Ok(Bytes::from_static(b"{}"))
            }
            GroupPartitionsRequest::Acknowledge(request) => {
                ack::check(request)?;
                Ok(to_json(&leader::acknowledge(self, request).await?))
            }
            GroupPartitionsRequest::Finish(finished) => {
                self.permissions.require_topic(Operation::Read, &finished.topic)?;
                leader::finish_records(self, finished).await?;
                Ok(Bytes::from_static(b"{}"))
            }
        }
    }

    /// Checks that the user may read the group and all of these topics.
    pub(super) fn require_topics(&self, topics: &[String]) -> Result<(), Problem> {
        self.require_group()?;
        topics.iter().try_for_each(|topic| self.permissions.require_topic(Operation::Read, topic))
    }

    /// Checks that the user may still read the group.
    pub(super) fn require_group(&self) -> Result<(), Problem> {
        if self.permissions.group(Operation::Read, &self.group_id) {
            return Ok(());
        }
        let detail = format!("you have lost the permission for Read on group `{}`", self.group_id);
        Err(Problem::new(ErrorCode::PermissionDenied, detail))
    }

    /// Charges the memory of a request that waits for records of these topics and partitions.
    pub(super) fn charge_wait(&self, topics: &[String], partitions: usize) -> Result<Charge, Problem> {
        let names =
            self.group_id.len() + topics.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>();
        let bytes = WAIT_BYTES + NAME_COPIES * names + partitions * WAIT_PARTITION_BYTES;
        self.context.kafka.charge_waiting_poll(&self.reader, bytes).ok_or_else(|| {
            let detail = "the user's share of the pool `share_sessions` is full; use fewer waiting polls, or \
                          another broker";
            Problem::new(ErrorCode::Overloaded, detail)
        })
    }
}
