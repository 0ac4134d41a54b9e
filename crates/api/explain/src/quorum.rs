//! Problems of the metadata nodes.

use common::NodeId;
use http_api::{Check, RaftStatus, StorageKind, evidence::BrokerReport};

use crate::{
    ClusterObservation, ObservedNode, Problem, ProblemKind, Severity,
    brokers::{SHOW_DISKS, SHOW_LINKS, certificate},
    finding::{Component, Finding},
    text::{are, names, shell_word, short_time, show_readiness, start_node},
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

pub(crate) fn problems(cluster: &ClusterObservation<'_>) -> Vec<Finding> {
    let nodes = cluster.nodes;
    let leader = controller(nodes);
    let mut problems = Vec::new();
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
        problems.extend(impaired(node).or_else(|| slow_database(node)));
        match node.response {
            Ok(status) => {
                problems.extend(only_leader.and_then(|leader| without_vote(node, status, leader)));
            }
            Err(_) if node.is_waiting => {}
            Err(error) => problems.push(missing(node, error, leader, &cluster.observer_name())),
        }
    }
    // With a controller, the problem of one node explains no other one.
    let is_cause = |problem: &Problem| leader.is_none() && problem.severity == Severity::Error;
    let finding = |it| if is_cause(&it) { Finding::cause(it, [Component::Quorum]) } else { it.into() };
    let mut findings: Vec<Finding> = problems.into_iter().map(finding).collect();
    if leader.is_none() {
        findings.push(Finding::effect(no_controller(cluster), [Component::Quorum]));
    }
    for (node, status) in nodes.iter().filter_map(|node| Some((node, node.response.ok()?))) {
        let check = status.certificates.as_ref();
        let holder = format!("metadata-{}", status.node_id);
        findings.extend(check.map(|it| certificate(node.name(), it, &holder, host_of(node.url)).into()));
    }
    findings.extend(missing_links(cluster).map(Finding::from));
    findings
}

/// After a timeout, unlike a refused connection, the process may be running.
fn is_silent(node: &ObservedNode<'_>) -> bool {
    node.response.is_err_and(|error| error.contains("timed out"))
}

/// Reports a node that may be on the wrong side of a network partition, and would blame all others.
/// The brokers do not decide this: they may be silent too, or not have noticed a failure yet.
pub(crate) fn cut_off_observer(cluster: &ClusterObservation<'_>) -> Option<Problem> {
    let id = cluster.observer.filter(|_| cluster.nodes.len() > 1)?;
    let has_controller =
        |report: &BrokerReport| !report.checks.iter().any(|it| Check::LINK.contains(&it.name.as_str()));
    let is_cut_off = cluster.nodes.iter().all(|node| node.id == Some(id) || is_silent(node))
        && controller(cluster.nodes).is_none()
        && !cluster.reports.is_empty()
        && cluster.reports.values().flatten().all(has_controller);
    let name = cluster.observer_name();
    let text =
        format!("{name} reaches no other metadata node; either it is cut off, or the others have failed");
    let problem = Problem::new(ProblemKind::MetadataNodeMissing, "metadata nodes", text);
    is_cut_off.then(|| problem.with_commands(["dmq raft status".to_owned()]))
}

/// Reports the links to running metadata nodes that only a new controller would need.
pub(crate) fn missing_links(cluster: &ClusterObservation<'_>) -> Option<Problem> {
    let leader = controller(cluster.nodes)?;
    let links = cluster.silent_links.iter().filter_map(|(from, url)| {
        let to = cluster.nodes.iter().find(|it| it.url == url && it.id != Some(leader.node_id))?;
        Some((from, to.name()))
    });
    let links: Vec<_> = links.collect();
    let subject = links.first().map(|(from, to)| format!("{from} and {to}"))?;
    let links: Vec<String> = links.iter().map(|(from, to)| format!("{from} cannot reach {to}")).collect();
    let text = format!("a change of the controller can fail: {}", names(&links));
    let problem = Problem::new(ProblemKind::LinkBroken, subject, text).into_warning();
    Some(problem.with_commands([SHOW_LINKS.to_owned()]))
}

fn host_of(url: &str) -> &str {
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    address.rsplit_once(':').map_or(address, |(host, _)| host)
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

/// Whether some nodes respond, and none of them knows a quorum.
fn is_unformed(nodes: &[ObservedNode<'_>]) -> bool {
    let statuses = || nodes.iter().filter_map(|node| node.response.ok());
    statuses().next().is_some() && statuses().all(|it| it.members.is_empty() && it.problem.is_none())
}

/// Reports the nodes that the author of a diagnosis does not list as members.
pub(crate) fn outsiders(nodes: &[ObservedNode<'_>]) -> Vec<Problem> {
    if let Some(problem) = separate_quorums(nodes) {
        return vec![problem];
    }
    if is_unformed(nodes) {
        let absent = |it: &ObservedNode<'_>| {
            impaired(it).or_else(|| Some(missing(it, it.response.err()?, None, "this machine")))
        };
        return nodes.iter().filter_map(absent).collect();
    }
    let problems = nodes.iter().filter_map(|it| without_vote(it, it.response.ok()?, controller(nodes)?));
    problems.filter(|it| it.severity == Severity::Error).collect()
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

fn no_controller(cluster: &ClusterObservation<'_>) -> Problem {
    let nodes = cluster.nodes;
    let voters = count_voters(nodes);
    let needed = voters / 2 + 1;
    let responses = nodes.iter().filter(|node| node.response.is_ok() && node.problem().is_none()).count();
    let text = if responses < needed && nodes.iter().any(|node| node.problem().is_some()) {
        let are = are(needed);
        format!(
            "there is no controller: {responses} of {voters} metadata nodes can vote, and {needed} {are} needed"
        )
    } else if is_unformed(nodes) {
        "there is no controller: the metadata nodes that respond have empty databases, and wait for the \
         others; a new quorum needs all of three nodes, or four of five"
            .to_owned()
    } else if responses < needed {
        let respond = if responses == 1 { "responds" } else { "respond" };
        let view = nodes.iter().any(is_silent).then(|| format!(" to {}", cluster.observer_name()));
        format!(
            "there is no controller: {responses} of {voters} metadata nodes {respond}{}, and {needed} {} \
             needed",
            view.unwrap_or_default(),
            are(needed)
        )
    } else {
        format!(
            "there is no controller, although {responses} of {voters} metadata nodes respond; the cause is not \
             known, and an election normally takes less than 2 s"
        )
    };
    Problem::new(ProblemKind::NoController, "controller", text)
        .with_value(responses as u64, needed as u64)
        .with_commands(["dmq raft status".to_owned()])
}

fn missing(node: &ObservedNode<'_>, error: &str, leader: Option<&RaftStatus>, observer: &str) -> Problem {
    let name = node.name();
    if node.id.zip(leader).is_some_and(|(id, leader)| responds_to(leader, id)) {
        let text =
            format!("{name} takes part in the quorum, but does not return its state to {observer}: {error}");
        return Problem::new(ProblemKind::MetadataNodeMissing, name, text)
            .into_warning()
            .with_commands([show_readiness(node.url)]);
    }
    let view = if is_silent(node) { format!(" to {observer}") } else { String::new() };
    let text = format!("{name} does not respond{view}: {error}");
    Problem::new(ProblemKind::MetadataNodeMissing, name, text).with_commands(node.id.map(start_node))
}

/// Corrects the advice for a missing node that the caller reaches.
pub(crate) fn add_own_view(problem: &mut Problem, nodes: &[ObservedNode<'_>]) {
    let responds = |it: &ObservedNode<'_>| {
        it.response.is_ok() && it.id.is_some_and(|id| problem.next.contains(&start_node(id)))
    };
    if problem.kind == ProblemKind::MetadataNodeMissing && nodes.iter().any(responds) {
        problem.text += "; it responds to this machine, so check the network between the nodes";
        problem.next = vec![SHOW_LINKS.to_owned()];
    }
}

/// Whether the leader has a recent response from the node. The leader's own entry serves as the
/// current time on its clock.
pub fn responds_to(leader: &RaftStatus, id: NodeId) -> bool {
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
        (
            format!("{name} has lost its database"),
            ", and does not vote; unless it was only started with the wrong one, replace it",
        )
    };
    let (remedy, command) = if is_quorum_lost {
        let remedy = "; no majority is intact, so unless you have newer copies, stop all nodes and recover";
        (remedy, "dmq metadata recover --help".to_owned())
    } else {
        (remedy, format!("dmq raft members replace {id}"))
    };
    Problem::new(ProblemKind::MetadataNodeImpaired, name, loss + remedy).with_commands([command])
}

fn slow_database(node: &ObservedNode<'_>) -> Option<Problem> {
    let status = node.response.ok()?;
    let (name, time) = (node.name(), short_time(status.slow_commit_ms?.saturating_mul(1_000)));
    let (database, command) = match status.storage {
        StorageKind::Postgres => {
            ("Postgres", "psql -c 'TABLE pg_stat_replication'   # also check its disk and network")
        }
        StorageKind::Sqlite => ("SQLite", SHOW_DISKS),
    };
    let text = format!(
        "{name}: a commit in its {database} database takes {time}; changes and failovers wait for the \
         databases of most nodes"
    );
    let problem = Problem::new(ProblemKind::MetadataNodeImpaired, name, text).into_warning();
    Some(problem.with_commands([command.to_owned()]))
}

pub(crate) fn impaired(node: &ObservedNode<'_>) -> Option<Problem> {
    let name = node.name();
    let problem = node.problem()?;
    let text = format!("{name}: {problem}");
    let problem = Problem::new(ProblemKind::MetadataNodeImpaired, name, text);
    Some(problem.with_commands([show_readiness(node.url)]))
}
