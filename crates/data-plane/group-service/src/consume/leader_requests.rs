//! The requests that brokers send to each other for polls, acknowledgements and dead letters.
//!
//! The leader of a partition knows which reader holds which record. The broker that receives a
//! client's request sends the relevant part to each leader, possibly including itself.

use std::time::Duration;

use access::Operation;
use bytes::Bytes;
use common::BrokerId;
use futures_util::future::BoxFuture;
use http::Method;
use http_api::{
    ErrorCode, Problem,
    group_reading::{GroupPartitionsRequest, PollRequest, RecordWait},
    records::WAIT_MS_MAX,
    routes,
};
use record_service::{Peers, problems};
use serde::Deserialize;

use crate::{
    consume::{
        leader, limits,
        sender::{GroupSender, to_json},
        start,
    },
    requests,
};

/// The field of a `PollResponse` that shows whether there are records.
#[derive(Deserialize)]
struct LeaseField {
    lease: Option<String>,
}

/// A leader's response to a poll. The client receives its text unchanged.
pub(crate) struct LeaseResponse {
    /// `None` without records.
    pub(crate) lease: Option<String>,
    pub(crate) json: Bytes,
}

impl GroupSender {
    /// Handles the request of another broker, and returns the JSON text of the response.
    pub fn serve(&self, request: GroupPartitionsRequest) -> BoxFuture<'_, Result<Bytes, Problem>> {
        Box::pin(async move {
            if let GroupPartitionsRequest::Start(request) = &request {
                limits::check_topic_count(request.topics.len(), 0)?;
                self.require_topics(&request.topics)?;
                start::start(self, request, requests::requester()).await?;
                return Ok(Bytes::from_static(b"{}"));
            }
            self.process(&request).await
        })
    }

    /// Sends a request to a broker, which can be this one. Returns the JSON text of the response.
    ///
    /// # Errors
    /// Returns LEADER_UNREACHABLE if the broker does not respond, or the problem that the broker
    /// returned.
    pub(crate) async fn send(
        &self,
        broker: BrokerId,
        request: &GroupPartitionsRequest,
        timeout: Duration,
    ) -> Result<Bytes, Problem> {
        if broker == self.service.broker_id {
            return self.process(request).await;
        }
        let unreachable = |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail);
        let mut sent = Peers::request(
            Method::POST,
            &routes::LEAD_GROUP_PARTITIONS.path_with(&[&self.group_id]),
            &self.headers,
        )
        .timeout(timeout);
        sent.body = Some(to_json(request));
        let reply = self.service.records.peers.send(broker, sent).await;
        let reply =
            reply.map_err(|error| problems::no_response(ErrorCode::LeaderUnreachable, broker, &error))?;
        if reply.status.is_success() {
            return Ok(reply.body);
        }
        let invalid = |_| unreachable(format!("broker {broker} sent an invalid response"));
        Err(reply.json().unwrap_or_else(invalid))
    }

    /// Leases records from a leader, which can be this broker.
    pub(crate) async fn lease(
        &self,
        leader: BrokerId,
        request: PollRequest,
        timeout: Duration,
    ) -> Result<LeaseResponse, Problem> {
        if leader == self.service.broker_id {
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
                limits::check_ack(request)?;
                Ok(to_json(&leader::acknowledge(self, request).await?))
            }
            GroupPartitionsRequest::Activity => {
                Ok(to_json(&self.service.group_workers.report(&self.group_id)))
            }
            GroupPartitionsRequest::Finish(finished) => {
                self.permissions.require_topic(Operation::Read, &finished.topic)?;
                leader::finish_records(self, finished).await?;
                Ok(Bytes::from_static(b"{}"))
            }
        }
    }
}
