//! The state of a cluster in one sentence.

use common::{BrokerStatus, TopicSummary};
use http_api::ClusterImage;

use crate::{
    Answer, ClusterObservation, Problem, ProblemKind, Severity,
    brokers::UNSURE_CHECK,
    quorum::controller,
    text::{NAMES_MAX, count, duration, names},
    writes,
};

/// The errors that can affect clients although no write waits.
const AFFECT_CLIENTS: [ProblemKind; 4] = [
    ProblemKind::BrokerSlow,
    ProblemKind::BrokerImpaired,
    ProblemKind::CertificateExpires,
    ProblemKind::DiskFull,
];

const INTERRUPT_WRITES: [ProblemKind; 3] =
    [ProblemKind::NoLeader, ProblemKind::WritesBlocked, ProblemKind::WritesRefused];

/// Summarizes the problems. Some writes or changes would fail without the processes in `needed`.
pub(crate) fn answer(cluster: &ClusterObservation<'_>, problems: &[Problem], needed: &[String]) -> Answer {
    let severity = problems.iter().map(|problem| problem.severity).min();
    let unhealthy = |text: &str, detail: &str| Answer {
        healthy: false,
        severity: severity.or(Some(Severity::Warning)),
        text: text.to_owned(),
        detail: detail.to_owned(),
    };
    if cluster.nodes.iter().all(|node| node.response.is_err()) {
        let is_waiting = cluster.nodes.iter().any(|node| node.is_waiting);
        let works = if is_waiting { "has opened its database" } else { "responds" };
        return unhealthy(
            &format!("No metadata node {works}, so the state of the cluster is unknown."),
            "Partitions remain available while all their in-sync replicas are running.",
        );
    }
    if !cluster.has_metadata() {
        return unhealthy(
            "The state of the brokers and topics is unknown.",
            "No metadata node has returned it yet.",
        );
    }
    let is_running = cluster.reports.values().any(Result::is_ok);
    // A broker can run without a registration. If it has partitions, it may still serve them.
    if (!is_running || cluster.image.topics.is_empty())
        && cluster.image.brokers.iter().all(|broker| broker.status == BrokerStatus::Offline)
    {
        return unhealthy("No broker is ONLINE.", "Clients can neither read nor write.");
    }
    let is_silent = |it: &&Problem| it.kind == ProblemKind::BrokerUnreachable;
    let silent: Vec<&str> = problems.iter().filter(is_silent).map(|it| it.subject.as_str()).collect();
    let detail = if controller(cluster.nodes).is_none() {
        "Without a controller, nothing can be changed, and brokers that fail cannot be replaced.".to_owned()
    } else if !cluster.has_all_topics {
        "This covers only the topics that you may see, so it is unknown which brokers can be stopped."
            .to_owned()
    } else if !silent.is_empty() {
        format!("The writes, clients and groups of {} are not included.", names(&silent))
    } else if needed.is_empty() && problems.iter().any(|it| INTERRUPT_WRITES.contains(&it.kind)) {
        replicas(cluster.image)
    } else {
        format!("{} {}", replicas(cluster.image), tolerance(needed))
    };
    let healthy = silent.is_empty() && severity != Some(Severity::Error);
    Answer { healthy, severity, text: headline(cluster, problems, &silent), detail }
}

fn headline(cluster: &ClusterObservation<'_>, problems: &[Problem], silent: &[&str]) -> String {
    let of_kind = |kind: ProblemKind| problems.iter().filter(move |problem| problem.kind == kind);
    let has = |kind| of_kind(kind).next().is_some();
    if has(ProblemKind::NoLeader) && cluster.running_offline().any(|(_, it)| it.writes.mean_us.is_some()) {
        return "Some partitions have no leader, although OFFLINE brokers have just served writes."
            .to_owned();
    }
    // An unsure leader serves neither reads nor writes.
    let mut checks = cluster.reporting().flat_map(|(_, report)| &report.checks);
    if has(ProblemKind::NoLeader) || checks.any(|it| it.name == UNSURE_CHECK && it.has_problem()) {
        return "Some partitions are not available.".to_owned();
    }
    if has(ProblemKind::WritesBlocked) {
        let partitions = of_kind(ProblemKind::WritesBlocked).filter_map(|it| it.value).max().unwrap_or(0);
        return format!("Writes are blocked in at least {}.", count(partitions, "partition"));
    }
    if has(ProblemKind::WritesRefused) {
        return "Some topics refuse writes.".to_owned();
    }
    if !silent.is_empty() {
        return format!("The state of {} is unknown.", names(silent));
    }
    if let Some(ms) = of_kind(ProblemKind::WritesSlow).find_map(|problem| problem.value) {
        return format!(
            "Writes are slow: they take {}.",
            if ms < 1_000 { format!("{ms} ms") } else { duration(ms) }
        );
    }
    if has(ProblemKind::NoController) {
        return format!("There is no controller. {}", writes::describe(cluster));
    }
    if problems.iter().any(|problem| problem.severity == Severity::Error) {
        return degraded(problems);
    }
    if let Some(Problem { subject, .. }) = of_kind(ProblemKind::ConnectionsFail).next() {
        return format!("Some connections of clients to {subject} keep failing.");
    }
    let refused: Vec<&str> = of_kind(ProblemKind::ClientRefused).map(|it| it.subject.as_str()).collect();
    if let Some(first) = refused.first() {
        let clients = if refused.iter().all(|it| it == first) { first } else { "several clients" };
        return format!("The cluster works, but keeps refusing {clients}.");
    }
    match (problems.len(), of_kind(ProblemKind::GroupBehind).count()) {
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
    let is_harmless = |it: &Problem| it.severity == Severity::Warning || !AFFECT_CLIENTS.contains(&it.kind);
    let text = if problems.iter().all(is_harmless) { "works, but needs" } else { "needs" };
    format!("The cluster {text} attention.")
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
fn tolerance(needed: &[String]) -> String {
    if needed.is_empty() {
        return "The cluster tolerates the loss of any one process.".to_owned();
    }
    format!("It needs {} to accept all writes and changes.", names(needed))
}
