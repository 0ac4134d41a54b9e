//! Problems of the metadata nodes.

use common::NodeId;
use http_api::RaftStatus;

use crate::{
    ObservedNode, Problem, ProblemKind,
    text::{are, names, shell_word, show_readiness, start_node},
};

/// A member that responded to the controller within this time is considered running. Members
/// respond several times per second.
const CONTACT_AGE_MAX_MS: u64 = 1_000;

/// The words in a node's problem that distinguish an outdated database from an empty one.
const LOST_COMMITS: &str = "has lost commits";

/// Returns the status of the controller, if it responds. A leader that cannot use its database
/// does not count, because it can change nothing.
pub(crate) fn controller<'a>(nodes: &[ObservedNode<'a>]) -> Option<&'a RaftStatus> {
    let leaders = nodes.iter().filter_map(|node| node.response.ok()).filter(|status| status.is_leader);
    leaders.filter(|status| status.problem.is_none()).max_by_key(|status| status.current_term)
}

pub(crate) fn problems(nodes: &[ObservedNode<'_>]) -> Vec<Problem> {
    let leader = controller(nodes);
    let mut problems = Vec::new();
    if leader.is_none() {
        problems.push(no_controller(nodes));
    }
    let separate = separate_quorums(nodes);
    // With several quorums, it is unknown which nodes to keep.
    let only_leader = leader.filter(|_| separate.is_none());
    problems.extend(separate);
    let lost = nodes.iter().filter(|node| is_lost(node, leader)).count();
    let is_quorum_lost = leader.is_none() && 2 * lost >= count_voters(nodes);
    for node in nodes {
        if let Some(id) = node.id.filter(|_| is_lost(node, leader)) {
            problems.push(lost_database(node, id, is_quorum_lost));
            continue;
        }
        problems.extend(impaired(node));
        match node.response {
            Ok(status) => {
                problems.extend(only_leader.and_then(|leader| without_vote(node, status, leader)));
            }
            Err(_) if node.is_waiting => {}
            Err(error) => problems.push(missing(node, error, leader)),
        }
    }
    problems
}

/// Reports leaders that cannot belong to one quorum: they have the same term, or neither is a
/// member of the other's quorum. A leader that has just been replaced meets neither condition.
pub fn separate_quorums(nodes: &[ObservedNode<'_>]) -> Option<Problem> {
    let leaders = || nodes.iter().filter_map(|node| node.response.ok()).filter(|status| status.is_leader);
    let lists = |a: &RaftStatus, b: &RaftStatus| a.members.iter().any(|member| member.node_id == b.node_id);
    let are_separate = |a: &RaftStatus, b: &RaftStatus| {
        a.node_id != b.node_id && (a.current_term == b.current_term || !(lists(a, b) || lists(b, a)))
    };
    let separate = leaders().filter(|a| leaders().any(|b| are_separate(a, b)));
    let ids: Vec<NodeId> = separate.map(|status| status.node_id).collect();
    if ids.is_empty() {
        return None;
    }
    let text = format!(
        "metadata nodes {} lead separate quorums, which do not see each other's changes; keep the quorum \
         that the brokers follow, stop the other nodes, and replace them with new ids and empty databases",
        names(&ids)
    );
    let problem = Problem::new(ProblemKind::SeparateQuorums, "controller", text);
    Some(problem.with_commands(["dmq raft status".to_owned()]))
}

/// Reports a running node that does not help the quorum to survive a failure.
fn without_vote(node: &ObservedNode<'_>, status: &RaftStatus, leader: &RaftStatus) -> Option<Problem> {
    let name = node.name();
    let id = status.node_id;
    let problem =
        |text: &str| Problem::new(ProblemKind::MetadataNodeNotVoter, &name, format!("{name} {text}"));
    let add = |url: &str| [format!("dmq raft members add {id} {}", shell_word(url))];
    Some(match leader.members.iter().find(|member| member.node_id == id) {
        Some(member) if member.voter => return None,
        Some(member) => {
            problem("is a learner and has no vote").into_warning().with_commands(add(&member.url))
        }
        None if status.members.is_empty() => {
            problem("is running, but is not a member of the quorum").with_commands(add(node.url))
        }
        None => problem(
            "was removed or belongs to another quorum; stop it, and remove it from services.json or give it \
             a new id and an empty database",
        )
        .with_commands(["dmq raft members list".to_owned()]),
    })
}

/// Returns the size of the quorum or, if no node reports it, the number of known addresses.
fn count_voters(nodes: &[ObservedNode<'_>]) -> usize {
    let voters = |status: &RaftStatus| status.members.iter().filter(|member| member.voter).count();
    let reported = nodes.iter().filter_map(|node| node.response.ok()).map(voters).max();
    reported.filter(|voters| *voters > 0).unwrap_or(nodes.len())
}

fn no_controller(nodes: &[ObservedNode<'_>]) -> Problem {
    let voters = count_voters(nodes);
    let needed = voters / 2 + 1;
    let responses = nodes.iter().filter(|node| node.response.is_ok() && node.problem().is_none()).count();
    let text = if responses < needed && nodes.iter().any(|node| node.problem().is_some()) {
        let are = are(needed);
        format!(
            "there is no controller: {responses} of {voters} metadata nodes can vote, and {needed} {are} needed"
        )
    } else if responses < needed {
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
    let name = node.name();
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

/// Whether a node waits to be replaced. If logins are required, only the leader can report it,
/// because an empty node knows no users.
fn is_lost(node: &ObservedNode<'_>, leader: Option<&RaftStatus>) -> bool {
    let mut statuses = node.response.ok().into_iter().chain(leader);
    node.id.is_some_and(|id| statuses.any(|status| status.lost_databases.contains(&id)))
}

fn lost_database(node: &ObservedNode<'_>, id: NodeId, is_quorum_lost: bool) -> Problem {
    let name = node.name();
    let (loss, remedy) = if node.problem().is_some_and(|problem| problem.contains(LOST_COMMITS)) {
        (
            format!("the database of {name} {LOST_COMMITS}"),
            "; unless you have a newer copy, restart the node with an empty one, and replace it",
        )
    } else {
        (format!("{name} has lost its database"), ", and does not vote until it is replaced")
    };
    let (remedy, command) = if is_quorum_lost {
        let remedy = "; no majority is intact, so unless you have newer copies, stop all nodes and recover";
        (remedy, "dmq metadata recover --help".to_owned())
    } else {
        (remedy, format!("dmq raft members replace {id}"))
    };
    Problem::new(ProblemKind::MetadataNodeImpaired, name, loss + remedy).with_commands([command])
}

pub(crate) fn impaired(node: &ObservedNode<'_>) -> Option<Problem> {
    let name = node.name();
    let problem = node.problem()?;
    let text = format!("{name}: {problem}");
    let problem = Problem::new(ProblemKind::MetadataNodeImpaired, name, text);
    Some(problem.with_commands([show_readiness(node.url)]))
}
