//! Whether a process can be stopped without interrupting clients.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, BrokerStatus, NodeId};
use http_api::{BrokerInfo, ClusterImage, RaftStatus};
use metadata_core::StopImpact;
use serde::Serialize;

use crate::{
    ClusterObservation, ObservedNode,
    observation::is_complete,
    partitions::min_insync_of,
    quorum::{controller, impaired, responds_to},
    text::{are, count},
};

/// Whether a process can be stopped now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StopCheck {
    /// The id of the broker or metadata node.
    pub id: u64,
    /// The process, such as `broker 102`.
    pub process: String,
    /// Whether no partition would lose a second replica, and a majority of metadata nodes would
    /// remain.
    pub can_stop: bool,
    /// Whether some writes or changes would fail without the process. A broker can be needed and
    /// still be stopped, if a partition can never spare a replica.
    #[serde(skip)]
    pub is_needed: bool,
    /// The reason, as a sentence without a full stop.
    pub reason: String,
}

/// Checks all metadata nodes and all brokers. Brokers are omitted if the user sees only part of the
/// metadata, because a hidden topic may depend on them.
pub fn stop_checks(cluster: &ClusterObservation<'_>) -> Vec<StopCheck> {
    let controller = controller(cluster.nodes);
    let impacts = stop_impacts(cluster.image);
    let nodes = cluster.nodes.iter().filter_map(|node| check_node(cluster.nodes, controller, node));
    let brokers = cluster.image.brokers.iter().filter(|_| is_complete(cluster.image));
    let brokers = brokers.map(|broker| check_broker(broker, cluster, impacts.get(&broker.broker_id)));
    nodes.chain(brokers).collect()
}

/// Adds the problem of the first impaired metadata node to the reason for a refusal.
fn with_cause(reason: &str, nodes: &[ObservedNode<'_>]) -> String {
    nodes
        .iter()
        .find_map(impaired)
        .map_or_else(|| reason.to_owned(), |cause| format!("{reason}; {}", cause.text))
}

fn check_node(
    nodes: &[ObservedNode<'_>],
    controller: Option<&RaftStatus>,
    node: &ObservedNode<'_>,
) -> Option<StopCheck> {
    let id = node.id?;
    let check = |can_stop: bool, reason: String| {
        Some(StopCheck {
            id: id.0,
            process: format!("metadata node {id}"),
            can_stop,
            is_needed: !can_stop,
            reason: if can_stop { reason } else { with_cause(&reason, nodes) },
        })
    };
    let Some(controller) = controller else {
        return check(false, "there is no controller, so each metadata node is needed".to_owned());
    };
    // A node that is unreachable only from this machine is still part of the quorum.
    if node.response.is_err() && !node.is_waiting && !responds_to(controller, id) {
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
    let total = count(voters.len(), "metadata node");
    let are = are(needed);
    if remaining < needed {
        return check(false, format!("only {remaining} of {total} would remain, and {needed} {are} needed"));
    }
    let successor = if controller.node_id == id { "; another node becomes the controller" } else { "" };
    check(true, format!("{remaining} of {total} remain, and {needed} {are} needed{successor}"))
}

fn check_broker(
    broker: &BrokerInfo,
    cluster: &ClusterObservation<'_>,
    impact: Option<&StopImpact>,
) -> StopCheck {
    let nodes = cluster.nodes;
    let is_needed = impact.is_some_and(StopImpact::interrupts_clients);
    let (can_stop, is_needed, reason) = if broker.status != BrokerStatus::Online {
        (true, false, format!("it is already {}", broker.status))
    } else if controller(nodes).is_none() {
        (
            false,
            true,
            with_cause("there is no controller, so its partitions would not get new leaders", nodes),
        )
    } else if let Some(objection) = impact.and_then(StopImpact::objection) {
        let mut others = cluster.image.brokers.iter().filter(|it| it.broker_id != broker.broker_id);
        let demoted = others.find(|it| it.demotion.as_ref().is_some_and(|it| !it.report_only));
        let cause =
            demoted.map(|it| format!(" (broker {} is demoted, and needs a repair for that)", it.broker_id));
        (false, is_needed, objection + &cause.unwrap_or_default())
    } else if let Some(warning) = impact.and_then(StopImpact::warning) {
        (true, is_needed, warning)
    } else {
        (true, is_needed, "all partitions keep enough in-sync replicas".to_owned())
    };
    let id = u64::try_from(broker.broker_id.0).unwrap_or_default();
    StopCheck { id, process: format!("broker {}", broker.broker_id), can_stop, is_needed, reason }
}

/// Applies the rule by which the controller grants shutdowns to each broker that has replicas.
fn stop_impacts(image: &ClusterImage) -> BTreeMap<BrokerId, StopImpact> {
    let online = image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let online: BTreeSet<BrokerId> = online.map(|broker| broker.broker_id).collect();
    let mut impacts: BTreeMap<BrokerId, StopImpact> = BTreeMap::new();
    // User topics make better examples than internal topics.
    let topics = |is_internal: bool| {
        image.topics.iter().filter(move |topic| topic.topic_name.is_internal() == is_internal)
    };
    for topic in topics(false).chain(topics(true)) {
        let min_insync = min_insync_of(image, topic);
        for partition in &topic.partitions {
            for broker in &partition.replicas {
                let impact = impacts.entry(*broker).or_default();
                impact.add(*broker, (&topic.topic_name, partition), min_insync, |id| online.contains(&id));
            }
        }
    }
    impacts
}
