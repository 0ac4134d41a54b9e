//! OffsetForLeaderEpoch (23), versions 2 to 4: returns the end offset of a leader epoch. Consumers
//! use it to detect truncated logs (KIP-320).

use std::sync::Arc;

use access::binding::CLUSTER_NAME;
use common::LeaderEpoch;
use kafka_wire::messages::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    offset_for_leader_epoch::{EpochEndOffset, OffsetForLeaderPartition, OffsetForLeaderTopicResult},
};
use replica_manager::TopicRef;

use super::{prelude::*, shared::fields::known_epoch};

impl Api for OffsetForLeaderEpochRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AnyOf(&[Need::Topic(Operation::Describe), Need::Cluster(Operation::ClusterAction)]),
        "Describe on the topics, or ClusterAction on the cluster",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let find = |topic: &str, requested: &OffsetForLeaderPartition| {
        let partition = context.server.partitions.requested(TopicRef::Name(topic), requested.partition)?;
        partition
            .end_of_epoch(LeaderEpoch(requested.leader_epoch), known_epoch(requested.current_leader_epoch))
            .map_err(|error| error.code())
    };
    let respond = |topic: &str, requested: &OffsetForLeaderPartition| {
        let found = find(topic, requested);
        let end = found.ok().flatten();
        EpochEndOffset {
            error_code: found.err().unwrap_or(ErrorCode::NONE),
            partition: requested.partition,
            leader_epoch: end.map_or(-1, |end| end.epoch.0),
            end_offset: end.map_or(-1, |end| end.end.0),
        }
    };
    let topics = request.topics.into_iter().map(|topic| OffsetForLeaderTopicResult {
        partitions: topic.partitions.iter().map(|requested| respond(&topic.topic, requested)).collect(),
        topic: topic.topic,
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..OffsetForLeaderEpochResponse::default() }
}

fn authorize(
    mut request: OffsetForLeaderEpochRequest,
    guard: &Guard<'_>,
) -> Verdict<OffsetForLeaderEpochRequest> {
    // Most clients lack this permission and do not need it, so its absence is not reported as a
    // denial.
    if guard
        .permissions()
        .with_gate(|gate| gate.sees(Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME))
    {
        return allowed(request);
    }
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.topic));
    request.topics = allowed;
    let partition = |partition| EpochEndOffset {
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        partition,
        leader_epoch: -1,
        end_offset: -1,
    };
    let refused = denied.into_iter().map(|topic| OffsetForLeaderTopicResult {
        topic: topic.topic,
        partitions: topic.partitions.into_iter().map(|it| partition(it.partition)).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}
