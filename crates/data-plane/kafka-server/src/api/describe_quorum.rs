//! DescribeQuorum (55), versions 0 to 2: shows the Raft quorum of the controllers in Kafka's
//! format.
//!
//! The only partition is `__cluster_metadata-0`. Offsets are Raft indexes, and the leader epoch is
//! the term. The controllers are the voters. In Kafka, brokers follow the same log as observers.
//! Here, the observers are derived from heartbeats: a broker with the newest metadata has all
//! applied entries.

use std::sync::Arc;

use common::Endpoint;
use http_api::{BrokerInfo, RaftMember, RaftStatus};
use kafka_wire::messages::{
    DescribeQuorumRequest, DescribeQuorumResponse,
    describe_quorum::{Listener, Node, ReplicaState, ResponsePartitionData, ResponseTopicData},
};
use metadata_client::{CallError, api};
use uuid::Uuid;

use super::prelude::*;
use crate::{Server, cost::repeats::merge};

/// The topic name that Kafka's tools use in their requests.
const TOPIC: &str = "__cluster_metadata";

/// First version that returns nodes and replica directories.
const NODES_SINCE: i16 = 2;

/// First version that returns the time of the last contact with each replica.
const TIMES_SINCE: i16 = 1;

impl Api for DescribeQuorumRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::Describe), "Describe on the cluster");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::READS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let quorum = match Quorum::fetch(&context.server, context.version()).await {
        Ok(quorum) => quorum,
        Err(error) => {
            return DescribeQuorumResponse {
                error_code: ErrorCode::REQUEST_TIMED_OUT,
                error_message: Some(error.to_string()),
                ..DescribeQuorumResponse::default()
            };
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let is_quorum = topic.topic_name == TOPIC;
        let partitions = topic.partitions.iter().map(|partition| match partition.partition_index {
            0 if is_quorum => quorum.partition(),
            partition_index => ResponsePartitionData {
                partition_index,
                error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ..ResponsePartitionData::default()
            },
        });
        ResponseTopicData { partitions: partitions.collect(), topic_name: topic.topic_name }
    });
    let members = quorum.status.members.iter().filter(|_| context.version() >= NODES_SINCE);
    DescribeQuorumResponse {
        topics: topics.collect(),
        nodes: members.filter_map(node).collect(),
        ..DescribeQuorumResponse::default()
    }
}

/// The state of the quorum, as reported by the controller.
struct Quorum {
    version: i16,
    status: RaftStatus,
    brokers: Vec<BrokerInfo>,
}

impl Quorum {
    async fn fetch(server: &Server, version: i16) -> Result<Self, CallError> {
        let http = server.http();
        let controller = server.discovery().find().await?;
        // The order matters: the applied index in the second response must not be older than the
        // versions in the first.
        let brokers = api::brokers().send(http, &controller.url).await?;
        let status = api::raft_status().send(http, &controller.url).await?;
        Ok(Self { version, status, brokers })
    }

    fn partition(&self) -> ResponsePartitionData {
        let status = &self.status;
        let leader_id = status.leader_id.map_or(-1, |leader| id(leader.0));
        if !status.is_leader {
            // Another node has just become the controller. Clients retry.
            let error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            return ResponsePartitionData { error_code, leader_id, ..ResponsePartitionData::default() };
        }
        let members =
            |voter: bool| status.members.iter().filter(move |it| it.voter == voter).map(|it| self.member(it));
        ResponsePartitionData {
            leader_id,
            leader_epoch: id(status.current_term.0),
            high_watermark: offset(status.commit_index),
            current_voters: members(true).collect(),
            observers: members(false).chain(self.brokers.iter().filter_map(|it| self.broker(it))).collect(),
            ..ResponsePartitionData::default()
        }
    }

    fn member(&self, member: &RaftMember) -> ReplicaState {
        let status = &self.status;
        let log_end = match member.node_id == status.node_id {
            true => status.last_log_index,
            false => status.replication.get(&member.node_id).copied().unwrap_or(0),
        };
        let contact = status.contacts.get(&member.node_id);
        self.replica(
            id(member.node_id.0),
            Uuid::nil(),
            log_end,
            contact.map(|it| it.last_answer),
            contact.and_then(|it| it.last_caught_up),
        )
    }

    /// Returns the state of a broker that has sent a heartbeat to this controller.
    fn broker(&self, broker: &BrokerInfo) -> Option<ReplicaState> {
        let last_heartbeat = broker.last_heartbeat?;
        let version = broker.metadata_version.unwrap_or_default();
        let is_current = version >= self.status.metadata_version;
        let log_end = if is_current { self.status.last_applied } else { version.0 };
        let directory = broker.directory_id.map_or(Uuid::nil(), |directory| directory.0);
        Some(self.replica(
            broker.broker_id.0,
            directory,
            log_end,
            Some(last_heartbeat),
            broker.last_caught_up,
        ))
    }

    fn replica(
        &self,
        replica_id: i32,
        directory: Uuid,
        log_end: u64,
        last_contact_ms: Option<u64>,
        caught_up_ms: Option<u64>,
    ) -> ReplicaState {
        let time = |at: Option<u64>| at.filter(|_| self.version >= TIMES_SINCE).map_or(-1, offset);
        ReplicaState {
            replica_id,
            replica_directory_id: if self.version >= NODES_SINCE { directory } else { Uuid::nil() },
            log_end_offset: offset(log_end),
            last_fetch_timestamp: time(last_contact_ms),
            last_caught_up_timestamp: time(caught_up_ms),
        }
    }
}

fn node(member: &RaftMember) -> Option<Node> {
    let endpoint = Endpoint::parse_url(&member.url)?;
    let name = "CONTROLLER".to_owned();
    let host = endpoint.host().to_owned();
    let listeners = vec![Listener { name, host, port: endpoint.port() }];
    Some(Node { node_id: id(member.node_id.0), listeners })
}

fn id(number: u64) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

fn offset(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn authorize(request: DescribeQuorumRequest, guard: &Guard<'_>) -> Verdict<DescribeQuorumRequest> {
    if guard.cluster(Operation::Describe) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(DescribeQuorumResponse { error_code, ..Default::default() })
}

fn merge_repeats(request: &mut DescribeQuorumRequest) {
    merge(
        &mut request.topics,
        |topic| topic.topic_name.clone(),
        |first, other| first.partitions.extend(other.partitions),
    );
    for topic in &mut request.topics {
        merge(&mut topic.partitions, |partition| partition.partition_index, |_, _| {});
    }
}
