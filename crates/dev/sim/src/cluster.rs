//! The addresses and the configuration of the cluster.

use std::{net::Ipv4Addr, time::Duration};

use common::NodeId;
use kafka_client::Address;
use settings::services_json::{BrokerEntry, ClusterConfig};

use crate::plan::Plan;

/// The machine on which all clients run.
pub(crate) const CLIENTS: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 1);

/// The port of each server's REST API.
const PORT: u16 = 9091;

/// The port on which each broker serves Kafka clients.
pub(crate) const KAFKA_PORT: u16 = 9092;

pub(crate) fn address(id: u16) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + u32::from(id))
}

/// Returns the base URL of the server with this id.
pub(crate) fn url(id: u16) -> String {
    format!("http://{}:{PORT}", address(id))
}

pub(crate) fn kafka_addresses(brokers: &[u16]) -> Vec<Address> {
    brokers.iter().map(|id| Address::new(address(*id).to_string(), KAFKA_PORT)).collect()
}

/// Returns the configuration with which the cluster starts.
pub(crate) fn config(plan: &Plan) -> ClusterConfig {
    config_with_nodes(plan, 1..=plan.nodes)
}

/// Returns the configuration of a cluster whose metadata nodes have these ids.
pub(crate) fn config_with_nodes(plan: &Plan, ids: impl Iterator<Item = u16>) -> ClusterConfig {
    let mut config = ClusterConfig::local(plan.nodes, 0);
    for (id, node) in ids.zip(&mut config.metadata_nodes) {
        node.id = NodeId(id.into());
        (node.host, node.port, node.url) = (address(id).to_string(), PORT, url(id));
    }
    config.broker.leader_rebalance = Duration::from_millis(plan.leader_rebalance_ms);
    // Keep the same ratios between these timeouts as the defaults have.
    config.broker.session_timeout = Duration::from_millis(plan.session_ms);
    config.broker.heartbeat = config.broker.session_timeout / 6;
    config.broker.request_timeout = config.broker.session_timeout / 3;
    config.brokers = plan.broker_ids().map(broker_entry).collect();
    config
}

/// Returns the entry of a broker in `services.json`.
pub(crate) fn broker_entry(id: u16) -> BrokerEntry {
    BrokerEntry {
        host: address(id).to_string(),
        url: url(id),
        ..BrokerEntry::local(id.into(), PORT, Some(KAFKA_PORT))
    }
}
