//! Lookup of topics, partitions and leaders.

use std::time::Duration;

use common::{Broker, BrokerId, BrokerStatus, ListenerName};
use kafka_wire::ErrorCode;
use metadata_core::State;
use replica_manager::{LeaderHint, TopicRef};

use super::RequestContext;

/// How long a response that lists brokers waits for at least one broker to be available.
const BROKERS_WAIT: Duration = Duration::from_secs(5);

/// Controller id in a response without brokers.
const NO_CONTROLLER: i32 = -1;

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
        let host = address.host().to_owned();
        let rack = broker.rack.clone();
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

impl RequestContext {
    /// Returns the leader of a partition if it is another broker that the client can reach. This is
    /// a hint for clients that contacted the wrong broker (KIP-951).
    pub(crate) fn other_leader(&self, topic: TopicRef<'_>, index: i32) -> Option<(LeaderHint, Node)> {
        let hint = self.server.partitions.leader_hint(topic, index)?;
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
