//! Access to the offsets of share groups, for administrators.

use std::sync::Arc;

use common::{PartitionId, Topic, TopicId};
use coordinator::{
    GroupError, GroupState,
    api::{ChangeShareStates, ShareGroupDescribe, ShareGroupDescription},
    share_records::SharedTopic,
};
use kafka_wire::{
    ErrorCode,
    messages::{
        ListOffsetsRequest,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
    },
};

use super::RequestContext;
use crate::errors;

/// The `Timestamp` of ListOffsets that means the end of the partition.
const LATEST: i64 = -1;

/// `ReplicaId` of consumers.
const CONSUMER: i32 = -1;

pub(crate) type Failure = (ErrorCode, Option<String>);

/// Converts an error to its code and message.
fn failure(error: &GroupError) -> Failure {
    (errors::from_group_error(error), Some(error.to_string()))
}

impl RequestContext {
    /// Returns a share group, with the current names of its topics.
    ///
    /// # Errors
    /// Returns GROUP_ID_NOT_FOUND if no share group has this id, or the coordinator's error.
    pub(crate) async fn share_group(&self, group_id: &str) -> Result<ShareGroupDescription, Failure> {
        let describe = ShareGroupDescribe { group_id: group_id.into() };
        match self.call_coordinator(group_id, describe).await {
            Ok(Ok(mut group)) => {
                for topic in &mut group.topics {
                    topic.name = self.server.image.current_name(topic.topic_id, &topic.name);
                }
                Ok(group)
            }
            Ok(Err(error)) => Err(failure(&error)),
            Err(error) => Err((errors::from_coordinator_error(error), Some(error.to_string()))),
        }
    }

    /// Returns a share group, which must have no members.
    ///
    /// # Errors
    /// Returns the same errors as [`share_group`](Self::share_group), and NON_EMPTY_GROUP.
    pub(crate) async fn empty_share_group(&self, group_id: &str) -> Result<ShareGroupDescription, Failure> {
        let group = self.share_group(group_id).await?;
        if group.state == GroupState::Empty { Ok(group) } else { Err(failure(&GroupError::NonEmptyGroup)) }
    }

    /// Changes the list of partitions that may have state.
    ///
    /// # Errors
    /// Returns the coordinator's error.
    pub(crate) async fn change_share_states(
        &self,
        group_id: &str,
        added: Vec<SharedTopic>,
        removed: Vec<TopicId>,
    ) -> Result<(), Failure> {
        let change = ChangeShareStates { group_id: group_id.into(), added, removed };
        match self.call_coordinator(group_id, change).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(failure(&error)),
            Err(error) => Err((errors::from_coordinator_error(error), Some(error.to_string()))),
        }
    }

    pub(crate) fn topic_named(&self, name: &str) -> Option<Arc<Topic>> {
        self.server.image.read(|state| state.topic(name).cloned())
    }

    /// Returns the high watermark of a partition on any broker, or `None` if its leader does not
    /// respond.
    pub(crate) async fn latest_offset(&self, topic: &Topic, partition: i32) -> Option<i64> {
        let index = usize::try_from(partition).ok()?;
        let leader = topic.partitions.get(index)?.leader?;
        if leader == self.server.settings.broker_id {
            let replica = self.server.partitions.get_by_id(topic.topic_id, PartitionId(partition))?;
            return replica.high_watermark().map(|offset| offset.0);
        }
        let requested = ListOffsetsPartition {
            partition_index: partition,
            timestamp: LATEST,
            ..ListOffsetsPartition::default()
        };
        let name = topic.topic_name.as_str().to_owned();
        let request = ListOffsetsRequest {
            replica_id: CONSUMER,
            topics: vec![ListOffsetsTopic { name, partitions: vec![requested] }],
            ..ListOffsetsRequest::default()
        };
        let mut response = self.server.shares.share_client.call(leader, &request).await.ok()?;
        let found = response.topics.pop()?.partitions.pop()?;
        found.error_code.is_none().then_some(found.offset)
    }
}
