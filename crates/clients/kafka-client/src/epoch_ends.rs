//! OffsetForLeaderEpoch: finds out whether a log still has the records that were read from it.

use common::{LeaderEpoch, Offset};
use kafka_wire::messages::{
    OffsetForLeaderEpochRequest,
    offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic},
};

use crate::{
    cluster::{Cluster, ClusterError},
    offsets::TopicPartition,
};

impl Cluster {
    /// Returns the offset after the last record of a leader epoch. `None` if the log has no records
    /// of this epoch or an earlier one. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if the leader does not respond.
    pub async fn end_of_epoch(
        &self,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
    ) -> Result<Option<Offset>, ClusterError> {
        let mut retries = self.retries();
        loop {
            let known_generation = self.generation();
            match self.request_end_of_epoch(partition, epoch).await {
                Err(error) => {
                    retries.wait_after(error).await?;
                    // If this fails, the next attempt fails as well and returns an error.
                    let _ = self.refresh([partition.topic.as_str()], known_generation).await;
                }
                found => return found,
            }
        }
    }

    async fn request_end_of_epoch(
        &self,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
    ) -> Result<Option<Offset>, ClusterError> {
        let leader = self.await_leader(&partition.topic, partition.partition).await?;
        let requested = OffsetForLeaderPartition {
            partition: partition.partition.0,
            current_leader_epoch: leader.epoch.0,
            leader_epoch: epoch.0,
        };
        let topic = OffsetForLeaderTopic { topic: partition.topic.clone(), partitions: vec![requested] };
        let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] };
        let response = self.connection(leader.broker).await?.call(&request).await?;
        let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let code = result.as_ref().map(|result| result.error_code).unwrap_or_default();
        if !code.is_none() {
            let action =
                format!("finding the end of an epoch in {}-{}", partition.topic, partition.partition);
            return Err(ClusterError::Refused { action, code, message: None });
        }
        Ok(result.map(|result| Offset(result.end_offset)).filter(|end| end.0 >= 0))
    }
}
