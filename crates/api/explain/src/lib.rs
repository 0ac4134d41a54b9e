//! The rules that turn the evidence about a cluster into [`Problem`]s: the affected resource, the
//! value, the limit, and suggested commands.
//!
//! This crate performs no I/O and reads no clock. A metadata node collects the evidence and passes
//! it as a [`ClusterObservation`].

mod answer;
mod brokers;
mod clients;
pub mod disk;
pub mod effective_settings;
mod explanation;
mod finding;
mod flapping;
pub mod groups;
pub mod history;
mod internal_topics;
mod lag_causes;
mod observation;
mod partitions;
pub mod queues;
mod quorum;
mod stops;
pub mod streams;
mod summaries;
pub mod text;
mod workers;
mod writes;

use std::collections::BTreeMap;

pub use explanation::Explanation;
pub use finding::Component;
use finding::Finding;
pub use flapping::{FLAPPING_PERIOD_MS, Start};
use http_api::ClusterImage;
pub use http_api::diagnosis::{
    Answer, Diagnosis, Problem, ProblemKind, Severity, StopAnswer, StopCheck, Summary,
};
pub use internal_topics::replication_factors;
pub use observation::{ClusterObservation, ObservedNode};
pub use quorum::{responds_to, separate_quorums};
pub use summaries::brokers_summary;
pub use text::{start_broker, start_node};

/// Applies all rules.
pub fn diagnose(cluster: &ClusterObservation<'_>) -> Diagnosis {
    if let Some(problem) = quorum::cut_off_observer(cluster) {
        let (text, detail) =
            ("The state of the cluster is unknown.".into(), "Ask another metadata node.".into());
        let answer = Answer { healthy: false, severity: Some(Severity::Error), text, detail };
        return Diagnosis {
            node_id: cluster.observer,
            answer,
            problems: vec![problem],
            ..diagnose_quorum(&[])
        };
    }
    let image = cluster.image;
    let mut findings = quorum::problems(cluster);
    findings.extend(brokers::problems(cluster));
    findings.extend(partitions::without_leader(image, &image.topics));
    findings.extend(partitions::refused_writes(image));
    findings.extend(writes::problems(cluster, &findings));
    findings.extend(partitions::under_replicated(image, &image.topics));
    findings.extend(internal_topics::too_few_replicas(cluster).map(Finding::from));
    findings.extend(flapping::problems(cluster.starts).into_iter().map(Finding::from));
    findings.extend(groups::problems(cluster));
    findings.extend(clients::problems(cluster));
    let (stops, needed) = stops::check(cluster, &findings);
    let mut problems = finding::arrange(findings);
    let started: Vec<String> = cluster.running_offline().map(|(id, _)| start_broker(id)).collect();
    for problem in &mut problems {
        problem.next.retain(|command| !started.contains(command));
    }
    let answer = answer::answer(cluster, &problems, &needed);
    Diagnosis {
        node_id: cluster.observer,
        controller_id: quorum::controller(cluster.nodes).map(|status| status.node_id),
        quorum_summary: summaries::of_quorum(cluster, &stops),
        cluster: cluster.has_metadata().then(|| summaries::totals(image)),
        answer,
        problems,
        stops,
    }
}

/// Describes a cluster whose metadata nodes do not return their diagnosis to this machine.
pub fn diagnose_quorum(nodes: &[ObservedNode<'_>]) -> Diagnosis {
    diagnose(&ClusterObservation {
        now_ms: 0,
        observer: None,
        nodes,
        image: &ClusterImage::default(),
        has_all_topics: false,
        reports: &BTreeMap::new(),
        silent_links: &[],
        starts: &[],
        sees: &|_| false,
    })
}

/// Adds the problems of running nodes outside the quorum, which its members do not know, and
/// notes the missing nodes that the caller reaches. `nodes` are those in its configuration.
pub fn add_outsiders(diagnosis: &mut Diagnosis, nodes: &[ObservedNode<'_>]) {
    diagnosis.problems.iter_mut().for_each(|problem| quorum::add_own_view(problem, nodes));
    let is_known =
        |new: &Problem| diagnosis.problems.iter().any(|it| it.subject == new.subject && it.kind == new.kind);
    let added: Vec<Problem> = quorum::outsiders(nodes).into_iter().filter(|it| !is_known(it)).collect();
    if !added.is_empty() && diagnosis.answer.healthy {
        let text = "The cluster works, but needs attention.".to_owned();
        let detail = "Not all running metadata nodes belong to its quorum.".to_owned();
        diagnosis.answer = Answer { healthy: false, severity: Some(Severity::Error), text, detail };
    }
    diagnosis.problems.iter_mut().flat_map(|it| &mut it.caused_by).for_each(|index| *index += added.len());
    diagnosis.problems.splice(..0, added);
}

#[cfg(test)]
mod tests;
