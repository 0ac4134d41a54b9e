//! DeleteShareGroupState (86), version 0: removes the states of share partitions. Only brokers send
//! it, both to the owner of the state and to the partition leader.

use std::sync::Arc;

use common::TopicId;
use kafka_wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse,
    delete_share_group_state::{DeleteStateData, DeleteStateResult, PartitionData, PartitionResult},
};
use share::StateKey;

use super::{
    prelude::*,
    shared::{request_items::run_concurrently, share_states::flatten},
};

impl Api for DeleteShareGroupStateRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::ClusterAction), "ClusterAction on the cluster");
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::Dispatcher;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DeleteShareGroupStateRequest,
) -> DeleteShareGroupStateResponse {
    let DeleteShareGroupStateRequest { group_id, topics } = request;
    let mut results = Vec::with_capacity(topics.len());
    for DeleteStateData { topic_id, partitions } in topics {
        let delete = |PartitionData { partition }: PartitionData| {
            let key = StateKey::new(&group_id, TopicId(topic_id), partition);
            let context = Arc::clone(&context);
            context.server.shares.forget_share_state(&key, None);
            async move {
                let result = flatten(context.server.shares.share_states.delete(key).await);
                let (error_code, error_message) = result.err().unwrap_or_default();
                PartitionResult { partition, error_code, error_message }
            }
        };
        let partitions = run_concurrently(partitions.into_iter().map(delete).collect()).await;
        results.push(DeleteStateResult { topic_id, partitions });
    }
    DeleteShareGroupStateResponse { results }
}

fn authorize(
    request: DeleteShareGroupStateRequest,
    guard: &Guard<'_>,
) -> Verdict<DeleteShareGroupStateRequest> {
    if guard.cluster(Operation::ClusterAction) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let refuse = |partition| PartitionResult { partition, error_code, ..Default::default() };
    let topics = request.topics.iter().map(|topic| DeleteStateResult {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|data| refuse(data.partition)).collect(),
    });
    Verdict::Refused(DeleteShareGroupStateResponse { results: topics.collect() })
}
