//! Problems of the metadata nodes.

use common::NodeId;
use http_api::RaftStatus;

use crate::{
    ObservedNode, Problem, ProblemKind,
    text::{are, show_readiness, start_node},
};

/// A member that responded to the controller within this time is considered running. Members
/// respond several times per second.
const CONTACT_AGE_MAX_MS: u64 = 1_000;

/// Returns the status of the controller, if it responds.
pub(crate) fn controller<'a>(nodes: &[ObservedNode<'a>]) -> Option<&'a RaftStatus> {
    let leaders = nodes.iter().filter_map(|node| node.response.ok()).filter(|status| status.is_leader);
    leaders.max_by_key(|status| status.current_term)
}

pub(crate) fn problems(nodes: &[ObservedNode<'_>]) -> Vec<Problem> {
    let leader = controller(nodes);
    let mut problems = Vec::new();
    if leader.is_none() {
        problems.push(no_controller(nodes));
    }
    for node in nodes {
        match node.response {
            Ok(status) => problems.extend(impaired(node, status)),
            Err(error) => problems.push(missing(node, error, leader)),
        }
    }
    problems
}

fn no_controller(nodes: &[ObservedNode<'_>]) -> Problem {
    let responding: Vec<&RaftStatus> = nodes.iter().filter_map(|node| node.response.ok()).collect();
    let voters = |status: &&RaftStatus| status.members.iter().filter(|member| member.voter).count();
    // If no node responds, fall back to the number of known addresses.
    let voters = responding.iter().map(voters).max().unwrap_or(nodes.len());
    let (responses, needed) = (responding.len(), voters / 2 + 1);
    let text = if responses < needed {
        let respond = if responses == 1 { "responds" } else { "respond" };
        format!(
            "there is no controller: {responses} of {voters} metadata nodes {respond}, and {needed} {} \
             needed",
            are(needed)
        )
    } else {
        format!(
            "there is no controller, although {responses} of {voters} metadata nodes respond: an election is \
             in progress, or they cannot reach each other"
        )
    };
    Problem::new(ProblemKind::NoController, "controller", text)
        .with_value(responses as u64, needed as u64)
        .with_commands(["dmq raft status".to_owned()])
}

fn missing(node: &ObservedNode<'_>, error: &str, leader: Option<&RaftStatus>) -> Problem {
    let name = name(node);
    if node.id.zip(leader).is_some_and(|(id, leader)| responds_to(leader, id)) {
        let text = format!("{name} responds to the controller, but not to this machine: {error}");
        return Problem::new(ProblemKind::MetadataNodeMissing, name, text)
            .into_warning()
            .with_commands([show_readiness(node.url)]);
    }
    let text = format!("{name} does not respond: {error}");
    Problem::new(ProblemKind::MetadataNodeMissing, name, text).with_commands(node.id.map(start_node))
}

/// Whether the leader has a recent response from the node. The leader's own entry serves as the
/// current time on its clock.
pub(crate) fn responds_to(leader: &RaftStatus, id: NodeId) -> bool {
    let now_ms = leader.contacts.values().map(|contact| contact.last_answer).max().unwrap_or(0);
    let contact = leader.contacts.get(&id);
    contact.is_some_and(|contact| now_ms.saturating_sub(contact.last_answer) <= CONTACT_AGE_MAX_MS)
}

fn impaired(node: &ObservedNode<'_>, status: &RaftStatus) -> Option<Problem> {
    let (name, problem) = (name(node), status.problem.as_ref()?);
    let text = format!("{name}: {problem}");
    let problem = Problem::new(ProblemKind::MetadataNodeImpaired, name, text);
    Some(problem.with_commands([show_readiness(node.url)]))
}

fn name(node: &ObservedNode<'_>) -> String {
    match node.id {
        Some(id) => format!("metadata node {id}"),
        None => format!("metadata node at {}", node.url),
    }
}
