//! DeleteShareGroupState (86), version 0: removes the states of share partitions. Only brokers send
//! it, both to the owner of the state and to the partition leader.

use std::sync::Arc;

use common::TopicId;
use kafka_wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse,
    delete_share_group_state::{DeleteStateData, DeleteStateResult, PartitionData, PartitionResult},
};
use share::StateKey;

use super::shared::{RequestContext, request_items::run_concurrently, share_states::flatten};

pub(super) async fn handle(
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
