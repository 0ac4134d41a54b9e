//! Checks that a deposed controller accepts nothing and names its successor.

use std::time::Instant;

use common::NodeId;
use http_api::{CreateTopicRequest, ErrorCode, Problem, headers, routes};
use local_cluster::Leadership;
use metadata_client::{HttpRequest, HttpResponse};

use super::DrillRun;
use crate::{
    error::DrillError,
    metadata::history::{CompletedWrite, Write, WriteOutcome},
};

const NAMES_SUCCESSOR: &str = "the former controller refuses with 503 and names its successor";

impl DrillRun<'_> {
    /// Sends a single topic creation request to one node, and records the result for the checker.
    pub(crate) async fn try_write(&mut self, node: NodeId) -> Result<HttpResponse, String> {
        let topic = format!("drill-probe-{}", uuid::Uuid::new_v4().simple());
        let request = CreateTopicRequest {
            topic_name: topic.clone(),
            num_partitions: Some(1),
            replication_factor: Some(1),
            ..CreateTopicRequest::default()
        };
        let url = format!("{}{}", self.observer.url(node), routes::LIST_TOPICS.path);
        let request = HttpRequest::post_json(url, &request).timeout(self.cluster.timeouts().refusal);
        let begun = Instant::now();
        let reply = self.observer.http().send(request).await;
        let outcome = match &reply {
            Ok(reply) if reply.status.is_success() => match reply.json::<http_api::TopicInfo>() {
                Ok(topic) => WriteOutcome::Acknowledged(topic.topic_id),
                Err(_) => WriteOutcome::Unknown,
            },
            Ok(reply) if reply.status.as_u16() == 503 => WriteOutcome::Refused(reply.status.to_string()),
            Ok(_) => WriteOutcome::Unknown,
            Err(error) if error.was_not_received() => WriteOutcome::Refused(error.to_string()),
            Err(_) => WriteOutcome::Unknown,
        };
        let ended = Instant::now();
        let node = self.observer.url(node).to_owned();
        self.own_writes.push(CompletedWrite { topic, write: Write::Create, node, begun, ended, outcome });
        reply.map_err(|error| error.to_string())
    }

    /// Sends writes and heartbeats to a former controller until it refuses both with 503 and the
    /// leader's name.
    ///
    /// Before that, it may respond that the leader is unknown (503 without a name, 504), but it
    /// must never accept a request.
    pub(crate) async fn wait_until_refused(
        &mut self,
        former: NodeId,
        leader: &Leadership,
    ) -> Result<(), DrillError> {
        let begun = Instant::now();
        let brokers = self.cluster.brokers()?;
        let deadline = self.cluster.timeouts().refusal;
        loop {
            let write = self.try_write(former).await;
            self.check_not_accepted("the former controller acknowledges no write", &write);
            let mut replies = vec![write];
            if let Some(broker) = brokers.first() {
                let url = format!("{}{}", self.observer.url(former), routes::HEARTBEAT.path_with(&[&broker]));
                let heartbeat = HttpRequest::new(http::Method::POST, url).timeout(deadline);
                let reply = self.observer.http().send(heartbeat).await.map_err(|error| error.to_string());
                self.check_not_accepted("the former controller accepts no heartbeat", &reply);
                replies.push(reply);
            }
            if replies.iter().all(|reply| reply.as_ref().is_ok_and(|reply| names_leader(reply, leader))) {
                self.add_timing("former controller names the new one after", begun.elapsed());
                self.check(NAMES_SUCCESSOR, true, String::new);
                return Ok(());
            }
            if begun.elapsed() > deadline {
                let detail = || replies.iter().map(describe).collect::<Vec<_>>().join("; ");
                self.check(NAMES_SUCCESSOR, false, detail);
                return Ok(());
            }
        }
    }

    fn check_not_accepted(&mut self, name: &'static str, reply: &Result<HttpResponse, String>) {
        let accepted = reply.as_ref().is_ok_and(|reply| reply.status.is_success());
        self.check(name, !accepted, || describe(reply));
    }
}

fn describe(reply: &Result<HttpResponse, String>) -> String {
    match reply {
        Ok(reply) => format!(
            "{} {}: {} {}",
            reply.status,
            headers::CONTROLLER_LEADER,
            reply.header(headers::CONTROLLER_LEADER).unwrap_or("-"),
            String::from_utf8_lossy(&reply.body)
        ),
        Err(error) => error.clone(),
    }
}

/// Whether the reply is a refusal that names `leader` as the current leader.
fn names_leader(reply: &HttpResponse, leader: &Leadership) -> bool {
    reply.status.as_u16() == 503
        && reply.header(headers::CONTROLLER_LEADER) == Some(&leader.id.to_string())
        && reply.header(headers::CONTROLLER_URL).is_some()
        && reply.json::<Problem>().is_ok_and(|problem| problem.code == ErrorCode::NotController)
}
