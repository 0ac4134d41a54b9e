//! Lookup of topics, partitions and leaders.

use std::{sync::Arc, time::Duration};

use common::{Broker, BrokerId, BrokerStatus, ListenerName, PartitionId, Topic, TopicId};
use kafka_wire::ErrorCode;
use metadata_core::State;
use replica_manager::partition::{Partition, PartitionError};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::RequestContext;
use crate::{Server, errors};

/// How long a request waits for a partition to take the role that the metadata assigns to it.
pub(crate) const ROLE_WAIT: Duration = Duration::from_secs(1);

/// How long a response that lists brokers waits for at least one broker to be available.
const BROKERS_WAIT: Duration = Duration::from_secs(5);

/// Controller id in a response without brokers.
const NO_CONTROLLER: i32 = -1;

/// A topic, identified by name or by id.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TopicRef<'a> {
    Name(&'a str),
    Id(Uuid),
}

/// The leader of a partition as far as this broker knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeaderHint {
    pub(crate) leader_id: i32,
    pub(crate) leader_epoch: i32,
}

/// A broker, as advertised to the clients of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) id: i32,
    pub(crate) host: String,
    pub(crate) port: i32,
    pub(crate) rack: Option<String>,
}

impl Node {
    /// Returns a broker if it is not offline and has this listener.
    pub(crate) fn find(state: &State, id: BrokerId, listener: &ListenerName) -> Option<Self> {
        let broker = state.broker(id).filter(|broker| is_available(broker, listener))?;
        let address = broker.listener_address(listener)?;
        let (host, rack) = (address.host().to_owned(), broker.rack.clone());
        Some(Self { id: id.0, host, port: address.port().into(), rack })
    }
}

/// Whether this broker is advertised to the clients of a listener.
pub(crate) fn is_listed(state: &State, id: BrokerId, listener: &ListenerName) -> bool {
    state.broker(id).is_some_and(|broker| is_available(broker, listener))
}

fn is_available(broker: &Broker, listener: &ListenerName) -> bool {
    broker.status != BrokerStatus::Offline && broker.has_listener(listener)
}

/// Waits briefly until the metadata lists a broker. All brokers can be offline for a moment, for
/// example after the machine was suspended. Some clients do not retry after a response without
/// brokers.
pub(crate) async fn wait_for_brokers(context: &RequestContext) {
    let is_any =
        |state: &State| state.brokers().any(|broker| is_available(broker, context.listener())).then_some(());
    // After the timeout, the response lists no brokers.
    let _ = tokio::time::timeout(BROKERS_WAIT, context.server.image.wait_for(is_any)).await;
}

/// Chooses the controller id for a response: this broker if it is in the list, otherwise another
/// broker in the list. Every broker forwards changes to the controllers. If the controller is not
/// in the list, librdkafka waits for its next metadata refresh, which takes 5 minutes.
pub(crate) fn choose_controller(broker_id: BrokerId, listed: impl Iterator<Item = i32>) -> i32 {
    listed.min_by_key(|id| (*id < broker_id.0, *id)).unwrap_or(NO_CONTROLLER)
}

impl TopicRef<'_> {
    /// References a topic by id if the request version has ids, otherwise by name.
    pub(crate) fn new(by_id: bool, name: &str, id: Uuid) -> TopicRef<'_> {
        if by_id { TopicRef::Id(id) } else { TopicRef::Name(name) }
    }

    pub(crate) fn find(self, state: &State) -> Option<Arc<Topic>> {
        match self {
            TopicRef::Name(name) => state.topic(name),
            TopicRef::Id(id) => state.topic_by_id(TopicId(id)),
        }
        .cloned()
    }

    /// Returns the error code for an unknown topic.
    pub(crate) fn unknown_error(self) -> ErrorCode {
        match self {
            TopicRef::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            TopicRef::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
        }
    }
}

impl Server {
    /// Returns this broker's replica of a partition.
    pub(crate) fn partition(&self, topic: TopicRef<'_>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let id = PartitionId(index);
        let found = match topic {
            TopicRef::Name(name) => self.partitions.get(name, id),
            TopicRef::Id(topic) => self.partitions.get_by_id(TopicId(topic), id),
        };
        if let Some(partition) = found {
            return Ok(partition);
        }
        let known = self.image.read(|state| topic.find(state)).ok_or_else(|| topic.unknown_error())?;
        match usize::try_from(index).ok().and_then(|index| known.partitions.get(index)) {
            // Another broker has the replica, or this broker is still creating its directory.
            Some(_) => Err(errors::from_partition_error(&PartitionError::NotLeader)),
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        }
    }

    /// Like [`Server::partition`], but waits briefly if this broker is about to become the leader.
    /// This spares clients a leader lookup after a topic is created or a leader is elected.
    pub(crate) async fn leader_partition(
        &self,
        topic: TopicRef<'_>,
        index: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        self.leader_partition_until(topic, index, Instant::now() + ROLE_WAIT).await
    }

    /// Like [`Server::leader_partition`], but with a deadline, which all partitions of a request
    /// can share.
    pub(crate) async fn leader_partition_until(
        &self,
        topic: TopicRef<'_>,
        index: i32,
        deadline: Instant,
    ) -> Result<Arc<Partition>, ErrorCode> {
        if let Ok(partition) = self.partition(topic, index)
            && partition.leader_epoch().is_some_and(|(_, leads)| leads)
        {
            return Ok(partition);
        }
        let broker_id = self.settings.broker_id.0;
        let ready = self.partitions.wait_for(|| {
            let hint = self.leader_hint(topic, index).filter(|hint| hint.leader_id == broker_id);
            let found = self.partition(topic, index);
            match (hint, &found) {
                (Some(hint), Ok(partition)) => {
                    let leads = partition
                        .leader_epoch()
                        .is_some_and(|(epoch, leads)| leads && epoch.0 >= hint.leader_epoch);
                    leads.then_some(found)
                }
                (Some(_), Err(code)) if *code == ErrorCode::NOT_LEADER_OR_FOLLOWER => None,
                _ => Some(found),
            }
        });
        match timeout_at(deadline, ready).await {
            Ok(found) => found,
            Err(_) => self.partition(topic, index),
        }
    }

    /// Returns the leader of a partition.
    fn leader_hint(&self, topic: TopicRef<'_>, index: i32) -> Option<LeaderHint> {
        self.image.read(|state| {
            let topic = topic.find(state)?;
            let partition = topic.partitions.get(usize::try_from(index).ok()?)?;
            Some(LeaderHint { leader_id: partition.leader?.0, leader_epoch: partition.leader_epoch.0 })
        })
    }
}

impl RequestContext {
    /// Returns the leader of a partition if it is another broker that the client can reach. This is
    /// a hint for clients that contacted the wrong broker (KIP-951).
    pub(crate) fn other_leader(&self, topic: TopicRef<'_>, index: i32) -> Option<(LeaderHint, Node)> {
        let hint = self.server.leader_hint(topic, index)?;
        let leader = BrokerId(hint.leader_id);
        if leader == self.server.settings.broker_id {
            return None;
        }
        let node = self.server.image.read(|state| Node::find(state, leader, self.listener()))?;
        Some((hint, node))
    }
}

/// Whether a client that receives this code searches for another leader.
pub(crate) fn needs_new_leader(code: ErrorCode) -> bool {
    code == ErrorCode::NOT_LEADER_OR_FOLLOWER || code == ErrorCode::FENCED_LEADER_EPOCH
}
