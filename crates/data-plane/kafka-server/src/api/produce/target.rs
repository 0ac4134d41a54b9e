//! Finds the partition to which a batch is appended.

use std::sync::Arc;

use access::{Allowed, operations::Write};
use kafka_wire::ErrorCode;
use replica_manager::{Partition, PartitionError, TopicRef};

use crate::{api::shared::RequestContext, rights::NamedTopic};

/// A topic to which the client may write.
pub(super) type AllowedTopic<'a> = Allowed<Write, NamedTopic<'a>>;

/// The reason why a batch was not appended.
pub(super) type AppendError = (ErrorCode, Option<PartitionError>);

/// Returns a partition that this broker leads and to which clients can write.
pub(super) async fn find_partition(
    context: &RequestContext,
    topic: TopicRef<'_>,
    index: i32,
) -> Result<Arc<Partition>, AppendError> {
    let partition =
        context.server.partitions.leader_partition(topic, index).await.map_err(|code| (code, None))?;
    if partition.name().topic.is_internal() {
        return Err((ErrorCode::INVALID_TOPIC_EXCEPTION, None));
    }
    Ok(partition)
}
