//! Whether a process can be stopped without interrupting clients.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, BrokerStatus, NodeId};
use http_api::{BrokerInfo, ClusterImage, RaftStatus};
use serde::Serialize;

use crate::{
    ClusterObservation, ObservedNode,
    observation::is_complete,
    partitions::{min_insync_of, missing_replicas},
    quorum::{controller, responds_to},
    text::{NAMES_MAX, are, count, names},
};

/// Whether a process can be stopped now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StopCheck {
    /// The id of the broker or metadata node.
    pub id: u64,
    /// The process, such as `broker 102`.
    pub process: String,
    /// Whether all partitions would keep accepting writes, and a majority of metadata nodes would
    /// remain.
    pub can_stop: bool,
    /// The reason, as a sentence without a full stop.
    pub reason: String,
}

/// The partitions that depend on a broker.
#[derive(Default)]
struct NeededBy {
    /// Partitions whose only in-sync replica is on the broker.
    available: Examples,
    /// Partitions that have no in-sync replica to spare.
    writable: Examples,
}

/// A partition count, with the names of the first few.
#[derive(Default)]
struct Examples {
    names: Vec<String>,
    count: usize,
    /// The brokers whose replicas of these partitions are not in sync.
    missing: BTreeSet<BrokerId>,
}

impl Examples {
    fn add(&mut self, name: impl FnOnce() -> String, missing: &BTreeSet<BrokerId>) {
        self.count += 1;
        self.missing.extend(missing);
        if self.names.len() < NAMES_MAX {
            self.names.push(name());
        }
    }

    /// Returns a sentence about these partitions, if there are any.
    fn describe(&self, consequence: &str) -> Option<String> {
        let partitions = count(self.count, "partition");
        let brokers: Vec<String> = self.missing.iter().map(|id| format!("broker {id}")).collect();
        let first = match brokers.len() {
            0 => String::new(),
            number => format!("; wait until {} {} in sync", names(&brokers), are(number)),
        };
        let examples = names(&self.names);
        (self.count > 0).then(|| format!("{partitions} {consequence}, for example {examples}{first}"))
    }
}

/// Checks all metadata nodes and all brokers. Brokers are omitted if the user sees only part of the
/// metadata, because a hidden topic may depend on them.
pub fn stop_checks(cluster: &ClusterObservation<'_>) -> Vec<StopCheck> {
    let controller = controller(cluster.nodes);
    let needed = needed_brokers(cluster.image);
    let nodes = cluster.nodes.iter().filter_map(|node| check_node(cluster.nodes, controller, node));
    let brokers = cluster.image.brokers.iter().filter(|_| is_complete(cluster.image));
    let brokers =
        brokers.map(|broker| check_broker(broker, controller.is_some(), needed.get(&broker.broker_id)));
    nodes.chain(brokers).collect()
}

fn check_node(
    nodes: &[ObservedNode<'_>],
    controller: Option<&RaftStatus>,
    node: &ObservedNode<'_>,
) -> Option<StopCheck> {
    let id = node.id?;
    let check = |can_stop: bool, reason: String| {
        Some(StopCheck { id: id.0, process: format!("metadata node {id}"), can_stop, reason })
    };
    let Some(controller) = controller else {
        return check(false, "there is no controller, so each metadata node is needed".to_owned());
    };
    // A node that is unreachable only from this machine is still part of the quorum.
    if node.response.is_err() && !responds_to(controller, id) {
        return check(true, "it does not respond, so the cluster already works without it".to_owned());
    }
    let voters: Vec<NodeId> =
        controller.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect();
    if !voters.contains(&id) {
        return check(true, "it has no vote".to_owned());
    }
    let works = |status: &&RaftStatus| status.problem.is_none() && voters.contains(&status.node_id);
    let statuses = nodes.iter().filter_map(|node| node.response.ok());
    let remaining = statuses.filter(works).filter(|status| status.node_id != id).count();
    let needed = voters.len() / 2 + 1;
    let (total, are) = (count(voters.len(), "metadata node"), are(needed));
    if remaining < needed {
        return check(false, format!("only {remaining} of {total} would remain, and {needed} {are} needed"));
    }
    let successor = if controller.node_id == id { "; another node becomes the controller" } else { "" };
    check(true, format!("{remaining} of {total} remain, and {needed} {are} needed{successor}"))
}

fn check_broker(broker: &BrokerInfo, has_controller: bool, needed: Option<&NeededBy>) -> StopCheck {
    let unavailable = || needed?.available.describe("would not be available");
    let refusing = || needed?.writable.describe("would refuse writes with acks=all");
    let (can_stop, reason) = if broker.status == BrokerStatus::Offline {
        (true, "it is already OFFLINE".to_owned())
    } else if !has_controller {
        (false, "there is no controller, so its partitions would not get new leaders".to_owned())
    } else if let Some(reason) = unavailable().or_else(refusing) {
        (false, reason)
    } else {
        (true, "all partitions keep enough in-sync replicas".to_owned())
    };
    let id = u64::try_from(broker.broker_id.0).unwrap_or_default();
    StopCheck { id, process: format!("broker {}", broker.broker_id), can_stop, reason }
}

/// Finds the partitions that cannot lose another replica. Partitions that already refuse writes do
/// not count, unless they would lose their leader.
fn needed_brokers(image: &ClusterImage) -> BTreeMap<BrokerId, NeededBy> {
    let mut needed: BTreeMap<BrokerId, NeededBy> = BTreeMap::new();
    // User topics make better examples than internal topics.
    let topics = |is_internal: bool| {
        image.topics.iter().filter(move |topic| topic.topic_name.is_internal() == is_internal)
    };
    for topic in topics(false).chain(topics(true)) {
        let min_insync = min_insync_of(image, topic);
        for partition in topic.partitions.iter().filter(|partition| partition.leader.is_some()) {
            let name = || format!("{}:{}", topic.topic_name, partition.id);
            if let [broker] = partition.isr.as_slice() {
                needed.entry(*broker).or_default().available.add(name, &missing_replicas(&[partition]));
            } else if partition.isr.len() == partition.min_isr(min_insync) {
                let missing = missing_replicas(&[partition]);
                for broker in &partition.isr {
                    needed.entry(*broker).or_default().writable.add(name, &missing);
                }
            }
        }
    }
    needed
}
