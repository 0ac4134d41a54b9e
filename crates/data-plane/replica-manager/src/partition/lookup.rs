//! Finds the partition that a request names.

use std::{sync::Arc, time::Duration};

use common::{PartitionId, Topic, TopicId};
use kafka_wire::ErrorCode;
use metadata_core::State;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::{Partition, PartitionError, PartitionTable};

/// How long a request waits for a partition to take the role that the metadata assigns to it.
pub const ROLE_WAIT: Duration = Duration::from_secs(1);

/// A topic, identified by name or by id.
#[derive(Debug, Clone, Copy)]
pub enum TopicRef<'a> {
    Name(&'a str),
    Id(Uuid),
}

impl TopicRef<'_> {
    /// References a topic by id if the request version has ids, otherwise by name.
    pub fn new(by_id: bool, name: &str, id: Uuid) -> TopicRef<'_> {
        if by_id { TopicRef::Id(id) } else { TopicRef::Name(name) }
    }

    pub fn find(self, state: &State) -> Option<Arc<Topic>> {
        match self {
            TopicRef::Name(name) => state.topic(name),
            TopicRef::Id(id) => state.topic_by_id(TopicId(id)),
        }
        .cloned()
    }

    pub fn unknown_error(self) -> ErrorCode {
        match self {
            TopicRef::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            TopicRef::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
        }
    }
}

/// The leader of a partition as far as this broker knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub leader_id: i32,
    pub leader_epoch: i32,
}

impl PartitionTable {
    /// Returns this broker's replica of a partition. The metadata resolves the topic, because the
    /// replicas of a deleted one are removed later than the broker confirms the deletion.
    pub fn requested(&self, topic: TopicRef<'_>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let known = self
            .services()
            .config()
            .image()
            .read(|state| topic.find(state))
            .ok_or_else(|| topic.unknown_error())?;
        if let Some(partition) = self.get_by_id(known.topic_id, PartitionId(index)) {
            return Ok(partition);
        }
        match usize::try_from(index).ok().and_then(|index| known.partitions.get(index)) {
            // Another broker has the replica, or this broker is still creating its directory.
            Some(_) => Err(PartitionError::NotLeader.code()),
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        }
    }

    /// Like [`Self::requested`], but waits briefly if this broker is about to become the leader.
    /// This spares clients a leader lookup after a topic is created or a leader is elected.
    /// After a pause of the process, it also waits for an attempt to refresh the metadata.
    pub async fn leader_partition(
        &self,
        topic: TopicRef<'_>,
        index: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        match self.services().has_session().then(|| self.serving(topic, index)).flatten() {
            Some(partition) => Ok(partition),
            // Boxed, so that this rare case does not enlarge the future of each request.
            None => Box::pin(self.leader_partition_until(topic, index, Instant::now() + ROLE_WAIT)).await,
        }
    }

    fn serving(&self, topic: TopicRef<'_>, index: i32) -> Option<Arc<Partition>> {
        self.requested(topic, index).ok().filter(|partition| partition.serving_epoch().is_some())
    }

    /// Like [`Self::leader_partition`], but with a deadline, which all partitions of a request
    /// can share.
    pub async fn leader_partition_until(
        &self,
        topic: TopicRef<'_>,
        index: i32,
        deadline: Instant,
    ) -> Result<Arc<Partition>, ErrorCode> {
        if !self.services().has_session() {
            // Boxed, so that this rare case does not enlarge the future of each request.
            Box::pin(self.services().session.pause_gate.pass()).await;
        }
        if let Some(partition) = self.serving(topic, index) {
            return Ok(partition);
        }
        let broker_id = self.services().config().broker_id().0;
        let ready = self.wait_for(|| {
            let hint = self.leader_hint(topic, index).filter(|hint| hint.leader_id == broker_id);
            let found = self.requested(topic, index);
            match (hint, &found) {
                (Some(hint), Ok(partition)) => {
                    let leads = partition.serving_epoch().is_some_and(|epoch| epoch.0 >= hint.leader_epoch);
                    leads.then_some(found)
                }
                (Some(_), Err(code)) if *code == ErrorCode::NOT_LEADER_OR_FOLLOWER => None,
                _ => Some(found),
            }
        });
        match timeout_at(deadline, ready).await {
            Ok(found) => found,
            Err(_) => self.requested(topic, index),
        }
    }

    pub fn leader_hint(&self, topic: TopicRef<'_>, index: i32) -> Option<LeaderHint> {
        self.services().config().image().read(|state| {
            let topic = topic.find(state)?;
            let partition = topic.partitions.get(usize::try_from(index).ok()?)?;
            Some(LeaderHint { leader_id: partition.leader?.0, leader_epoch: partition.leader_epoch.0 })
        })
    }
}
