//! Whether a process can be stopped without interrupting clients.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, BrokerStatus, NodeId};
use http_api::{BrokerInfo, ClusterImage, RaftStatus};
use metadata_core::StopImpact;

use crate::{
    ClusterObservation, ObservedNode, StopAnswer, StopCheck,
    finding::{Component, Finding},
    partitions::min_insync_of,
    quorum::{controller, impaired, missing_links, responds_to},
    text::{are, count},
};

/// Checks all metadata nodes and all brokers. Brokers are omitted if the user sees only part of the
/// metadata, because a hidden topic may depend on them. Also returns the processes without which
/// some writes or changes would fail.
pub(crate) fn check(cluster: &ClusterObservation<'_>, findings: &[Finding]) -> (Vec<StopCheck>, Vec<String>) {
    let controller = controller(cluster.nodes);
    let mut checks: Vec<_> =
        cluster.nodes.iter().filter_map(|node| check_node(cluster.nodes, controller, node)).collect();
    if let Some((controller, links)) = controller.zip(missing_links(cluster))
        && let Some(check) = checks.iter_mut().find(|check| check.id == controller.node_id.0)
    {
        (check.answer, check.reason) = (StopAnswer::No, links.text);
    }
    let needed = checks.iter().filter(|check| check.answer == StopAnswer::No);
    let mut needed: Vec<String> = needed.map(|check| check.process.clone()).collect();
    let impacts = stop_impacts(cluster.image);
    let doubts = doubts(cluster.image, findings);
    for broker in cluster.image.brokers.iter().filter(|_| cluster.has_all_topics) {
        let id = broker.broker_id;
        let (answer, reason) = check_broker(broker, cluster, impacts.get(&id), doubts.get(&id).copied());
        let process = format!("broker {id}");
        if broker.status == BrokerStatus::Online
            && impacts.get(&id).is_some_and(StopImpact::interrupts_clients)
        {
            needed.push(process.clone());
        }
        checks.push(StopCheck { id: u64::try_from(id.0).unwrap_or_default(), process, answer, reason });
    }
    (checks, needed)
}

/// Returns for each broker the problem of another one in one of its ISRs. The metadata still counts
/// on that one, but it may be unable to take over.
fn doubts<'a>(image: &ClusterImage, findings: &'a [Finding]) -> BTreeMap<BrokerId, &'a str> {
    let problem_of = |id| findings.iter().find(|it| it.blames(Component::Broker(id)));
    let faulty: Vec<(BrokerId, &Finding)> =
        image.brokers.iter().filter_map(|it| Some((it.broker_id, problem_of(it.broker_id)?))).collect();
    let mut doubts = BTreeMap::new();
    for partition in image.topics.iter().flat_map(|topic| &topic.partitions) {
        for (id, finding) in faulty.iter().filter(|(id, _)| partition.isr.contains(id)) {
            for other in partition.isr.iter().filter(|other| *other != id) {
                doubts.entry(*other).or_insert(finding.problem.text.as_str());
            }
        }
    }
    doubts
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
            answer: if can_stop { StopAnswer::Yes } else { StopAnswer::No },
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
    let works = |status: &&RaftStatus| {
        status.problem.is_none()
            && voters.contains(&status.node_id)
            && (status.node_id == controller.node_id || responds_to(controller, status.node_id))
    };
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
    doubt: Option<&str>,
) -> (StopAnswer, String) {
    let id = broker.broker_id;
    let mut partitions = cluster.image.topics.iter().flat_map(|topic| &topic.partitions);
    if cluster.running_offline().any(|(running, _)| running == id)
        && partitions.any(|it| it.is_offline() && it.replicas.contains(&id))
    {
        let reason = "it is OFFLINE, but is running and may still serve partitions that have no new leader";
        (StopAnswer::No, reason.to_owned())
    } else if broker.status != BrokerStatus::Online {
        (StopAnswer::Yes, format!("it is already {}", broker.status))
    } else if controller(cluster.nodes).is_none() {
        let reason = "there is no controller, so its partitions would not get new leaders";
        (StopAnswer::No, with_cause(reason, cluster.nodes))
    } else if let Some(objection) = impact.and_then(StopImpact::objection) {
        let mut others = cluster.image.brokers.iter().filter(|it| it.broker_id != broker.broker_id);
        let demoted = others.find(|it| it.demotion.as_ref().is_some_and(|it| !it.report_only));
        let cause =
            demoted.map(|it| format!(" (broker {} is demoted, and needs a repair for that)", it.broker_id));
        (StopAnswer::No, objection + &cause.unwrap_or_default())
    } else if let Some(problem) = doubt {
        (StopAnswer::No, format!("its partitions would depend on a broker with a problem: {problem}"))
    } else if let Some(warning) = impact.and_then(StopImpact::warning) {
        (StopAnswer::WithOutage, warning)
    } else {
        (StopAnswer::Yes, "all partitions keep enough in-sync replicas".to_owned())
    }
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
