//! The rules that turn the observed state of a cluster into [`Problem`]s: the affected resource,
//! the value, the limit, and suggested commands.
//!
//! This crate performs no I/O and reads no clock. Its caller collects the state with the REST API
//! and passes it as a [`ClusterObservation`].

mod answer;
mod brokers;
pub mod disk;
pub mod effective_settings;
mod explanation;
pub mod groups;
pub mod history;
mod internal_topics;
mod observation;
mod partitions;
mod problem;
pub mod queues;
mod quorum;
mod stops;
pub mod streams;
mod summaries;
pub mod text;
mod workers;

pub use answer::{Answer, answer};
pub use explanation::Explanation;
pub use internal_topics::broker_for_settings;
pub use observation::{ClusterObservation, ObservedGroups, ObservedNode};
pub use problem::{Problem, ProblemKind, Severity};
pub use quorum::separate_quorums;
pub use stops::{StopCheck, stop_checks};
pub use summaries::{Summary, brokers_summary, quorum_summary};
pub use text::{start_broker, start_node};

/// Returns the cluster's problems. Errors come first, and client-visible symptoms come before their
/// causes.
pub fn problems(cluster: &ClusterObservation<'_>) -> Vec<Problem> {
    let ClusterObservation { now_ms, nodes, image, readiness, startup_settings, groups } = *cluster;
    let mut problems = quorum::problems(nodes);
    problems.extend(partitions::blocked_writes(cluster));
    problems.extend(partitions::refused_writes(image));
    problems.extend(partitions::without_leader(image, &image.topics));
    if cluster.has_metadata() {
        let has_controller = quorum::controller(cluster.nodes).is_some();
        problems.extend(brokers::problems(&image.brokers, readiness, has_controller, now_ms));
    }
    problems.extend(partitions::under_replicated(image, &image.topics, |_| true));
    problems.extend(internal_topics::too_few_replicas(image, startup_settings));
    problems.extend(groups::problems(groups, now_ms));
    problems.sort_by_key(|problem| problem.severity);
    problems
}

#[cfg(test)]
mod tests;
