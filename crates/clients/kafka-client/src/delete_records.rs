//! DeleteRecords: permanently deletes the oldest records of a partition.

use std::time::Duration;

use common::Offset;
use futures_util::future::BoxFuture;
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
    },
};
use uuid::Uuid;

use crate::{
    cluster::{Cluster, ClusterError},
    offsets::TopicPartition,
};

/// How long the leader waits for its followers to delete the records too.
const REPLICAS_TIMEOUT: Duration = Duration::from_secs(5);

impl Cluster {
    /// Deletes a partition's records before the given offset. Returns the lowest log start offset
    /// among the live replicas. Retries for up to `max.block.ms`. The future is boxed, so that its
    /// code is compiled in this crate.
    ///
    /// # Errors
    /// Returns an error if the leader refuses or does not respond. The records may still have been
    /// deleted.
    pub fn delete_records<'a>(
        &'a self,
        partition: &'a TopicPartition,
        before: Offset,
    ) -> BoxFuture<'a, Result<Offset, ClusterError>> {
        Box::pin(async move {
            let mut retries = self.retries();
            let mut topic_id = None;
            loop {
                let known_generation = self.generation();
                match self.request_deletion(partition, before, &mut topic_id).await {
                    Err(error) => {
                        retries.wait_after(error).await?;
                        // If this fails, the next attempt fails as well and returns an error.
                        let _ = self.refresh([partition.topic.as_str()], known_generation).await;
                    }
                    deleted => return deleted,
                }
            }
        })
    }

    /// The first attempt sets `topic_id`. A retry must not apply the offset to a recreated topic.
    async fn request_deletion(
        &self,
        partition: &TopicPartition,
        before: Offset,
        topic_id: &mut Option<Uuid>,
    ) -> Result<Offset, ClusterError> {
        let leader = self.await_leader(&partition.topic, partition.partition).await?;
        let action = format!("deleting records of {}-{}", partition.topic, partition.partition);
        let current = self.look_up(&partition.topic).await?.id;
        if *topic_id.get_or_insert(current) != current {
            let message = Some("the topic was deleted and created again".to_owned());
            return Err(ClusterError::Refused { action, code: ErrorCode::INVALID_TOPIC_EXCEPTION, message });
        }
        let requested = DeleteRecordsPartition { partition_index: partition.partition.0, offset: before.0 };
        let topic = DeleteRecordsTopic { name: partition.topic.clone(), partitions: vec![requested] };
        let timeout_ms = i32::try_from(REPLICAS_TIMEOUT.as_millis()).unwrap_or(i32::MAX);
        let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms };
        let response = self.connection(leader.broker).await?.call(&request).await?;
        let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let code = result.as_ref().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |result| result.error_code);
        match result {
            Some(result) if code.is_none() => Ok(Offset(result.low_watermark)),
            _ => Err(ClusterError::Refused { action, code, message: None }),
        }
    }
}
