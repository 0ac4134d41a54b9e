//! The state of a cluster in one sentence.

use common::{BrokerStatus, TopicSummary};
use http_api::ClusterImage;
use serde::Serialize;

use crate::{
    ClusterObservation, Problem, ProblemKind, Severity, StopCheck,
    observation::is_complete,
    partitions::blocked_writes,
    text::{NAMES_MAX, count, names},
};

/// The state of a cluster: a headline and a sentence with its consequence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Answer {
    /// The highest severity of all problems. `None` if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// The headline.
    pub text: String,
    /// Describes the replicas and which failures the cluster can tolerate.
    pub detail: String,
}

/// Summarizes the problems and the [`stop_checks`](crate::stop_checks) of a cluster.
pub fn answer(cluster: &ClusterObservation<'_>, problems: &[Problem], stops: &[StopCheck]) -> Answer {
    let severity = problems.iter().map(|problem| problem.severity).min();
    if cluster.nodes.iter().all(|node| node.response.is_err()) {
        let is_waiting = cluster.nodes.iter().any(|node| node.is_waiting);
        let works = if is_waiting { "has opened its database" } else { "responds" };
        return Answer {
            severity,
            text: format!("No metadata node {works}, so the state of the cluster is unknown."),
            detail: "Partitions remain available while all their in-sync replicas are running.".to_owned(),
        };
    }
    if !cluster.has_metadata() {
        return Answer {
            severity: severity.or(Some(Severity::Warning)),
            text: "The state of the brokers and topics is unknown.".to_owned(),
            detail: "No metadata node has returned it yet.".to_owned(),
        };
    }
    if cluster.image.brokers.iter().all(|broker| broker.status == BrokerStatus::Offline) {
        return Answer {
            severity,
            text: "No broker is running.".to_owned(),
            detail: "Clients can neither read nor write.".to_owned(),
        };
    }
    let detail = if blocked_writes(cluster).is_some() {
        "There is no controller, so brokers that are down cannot be replaced.".to_owned()
    } else if is_complete(cluster.image) {
        format!("{} {}", replicas(cluster.image), tolerance(stops))
    } else {
        "This covers only the topics that you may see, so it is unknown which brokers can be stopped."
            .to_owned()
    };
    Answer { severity, text: headline(problems), detail }
}

fn headline(problems: &[Problem]) -> String {
    let has = |kind: ProblemKind| problems.iter().any(|problem| problem.kind == kind);
    let errors = problems.iter().filter(|problem| problem.severity == Severity::Error).count();
    if has(ProblemKind::NoLeader) {
        return "Some partitions are not available.".to_owned();
    }
    if has(ProblemKind::WritesRefused) {
        return "Some topics refuse writes.".to_owned();
    }
    if has(ProblemKind::NoController) {
        return "There is no controller. Clients can read and write, but nothing can be changed.".to_owned();
    }
    if errors > 0 {
        return degraded(problems);
    }
    let groups = problems.iter().filter(|problem| problem.kind == ProblemKind::GroupBehind).count();
    match (problems.len(), groups) {
        (0, _) => "Healthy.".to_owned(),
        (1, 1) => "Healthy. One consumer group is behind.".to_owned(),
        (all, groups) if all == groups => "Healthy. Several consumer groups are behind.".to_owned(),
        (all, _) => format!("Healthy, with {}.", count(all, "warning")),
    }
}

/// The headline for a cluster whose errors do not affect clients yet.
fn degraded(problems: &[Problem]) -> String {
    let is_gone = |problem: &&Problem| {
        problem.severity == Severity::Error
            && matches!(problem.kind, ProblemKind::BrokerOffline | ProblemKind::MetadataNodeMissing)
    };
    let gone: Vec<&str> = problems.iter().filter(is_gone).map(|problem| problem.subject.as_str()).collect();
    // Name only short lists, because a longer one can end with a summary entry instead of a
    // process.
    if (1..=NAMES_MAX).contains(&gone.len()) {
        return format!("The cluster works without {}.", names(&gone));
    }
    "The cluster works, but needs attention.".to_owned()
}

fn replicas(image: &ClusterImage) -> String {
    let summary = TopicSummary::of(image.topics.iter().flat_map(|topic| &topic.partitions));
    match (summary.under_replicated, summary.partitions) {
        (_, 0) => "There are no partitions yet.".to_owned(),
        (0, _) => "All replicas are in sync.".to_owned(),
        (missing, all) => format!("Replicas are missing from {missing} of {all} partitions."),
    }
}

/// Describes which failures the cluster can tolerate. Unresponsive processes are ignored, because
/// they are already reported as problems.
fn tolerance(stops: &[StopCheck]) -> String {
    let needed: Vec<String> =
        stops.iter().filter(|check| check.is_needed).map(|check| check.process.clone()).collect();
    if needed.is_empty() {
        return "The cluster tolerates the loss of any one process.".to_owned();
    }
    format!("It needs {} to accept all writes and changes.", names(&needed))
}
