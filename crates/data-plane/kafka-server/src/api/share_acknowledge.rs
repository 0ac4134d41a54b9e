//! ShareAcknowledge (79), versions 1 and 2: members of share groups finish, release or keep records
//! (KIP-932). The response is sent once the new record states are stored.

use std::{collections::BTreeMap, sync::Arc};

use kafka_wire::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    share_acknowledge::{LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse},
};
use replica_manager::{ROLE_WAIT, TopicRef};
use shares::{
    PendingAcknowledgement, RequestedBatch,
    sessions::{CLOSE, OPEN},
};

use super::{
    prelude::*,
    share_fetch::{find, lock_timeout_ms, reader, session_key},
    shared::topics::{Node, needs_new_leader},
};

impl Api for ShareAcknowledgeRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Read)]),
        "Read on the group and the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ShareAcknowledgeRequest) -> ShareAcknowledgeResponse {
    let groups = &context.server.shares;
    let connection = context.client.share.id;
    let epoch = request.share_session_epoch;
    let key = session_key(&context, request.group_id.as_deref(), request.member_id.as_deref());
    let begun = key.and_then(|key| {
        // Only a fetch opens a session.
        if epoch == OPEN {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        groups.sessions.begin(&key, epoch, connection)?;
        Ok(key)
    });
    let key = match begun {
        Ok(key) => key,
        Err(error_code) => {
            return ShareAcknowledgeResponse { error_code, ..ShareAcknowledgeResponse::default() };
        }
    };
    let reader = reader(&context);
    let mut pending = Vec::new();
    let mut lock_duration_ms = None;
    for topic in request.topics {
        for partition in topic.partitions {
            let batches = partition.acknowledgement_batches.into_iter();
            let batches: Vec<RequestedBatch> = batches
                .map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types))
                .collect();
            let id = (topic.topic_id, partition.partition_index);
            let started = match find(&context, &reader, &key.group_id, id, context.arrived + ROLE_WAIT).await
            {
                Ok(found) => {
                    lock_duration_ms = Some(found.settings().share.record_lock_duration_ms);
                    PendingAcknowledgement::start(&found, &reader, &key.holder, batches, request.is_renew_ack)
                }
                Err(code) => PendingAcknowledgement::Complete(code),
            };
            pending.push((id, started));
        }
    }
    if epoch == CLOSE {
        groups.close(&key, connection);
    }
    let mut topics = BTreeMap::<_, Vec<PartitionData>>::new();
    let mut nodes = BTreeMap::new();
    for ((topic_id, partition_index), started) in pending {
        let error_code = started.result().await;
        let leader = Some(error_code).filter(|code| needs_new_leader(*code));
        let leader = leader.and_then(|_| context.other_leader(TopicRef::Id(topic_id), partition_index));
        let mut current_leader = LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };
        if let Some((hint, node)) = leader {
            current_leader = LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
            nodes.insert(node.id, node);
        }
        let data = PartitionData { partition_index, error_code, current_leader, ..PartitionData::default() };
        topics.entry(topic_id).or_default().push(data);
    }
    let endpoint =
        |node: Node| NodeEndpoint { node_id: node.id, host: node.host, port: node.port, rack: node.rack };
    let topic = |(topic_id, partitions)| ShareAcknowledgeTopicResponse { topic_id, partitions };
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: lock_timeout_ms(&context, &key, lock_duration_ms),
        responses: topics.into_iter().map(topic).collect(),
        node_endpoints: nodes.into_values().map(endpoint).collect(),
        ..ShareAcknowledgeResponse::default()
    }
}

fn authorize(request: ShareAcknowledgeRequest, guard: &Guard<'_>) -> Verdict<ShareAcknowledgeRequest> {
    if guard.group(Operation::Read, request.group_id.as_deref().unwrap_or_default()) {
        return allowed(request);
    }
    Verdict::Refused(ShareAcknowledgeResponse {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ..Default::default()
    })
}
