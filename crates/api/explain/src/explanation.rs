//! [`Explanation`]: the result of the rules for the cluster, one topic or one broker.

use std::slice;

use http_api::{BrokerInfo, ClusterImage, TopicInfo, diagnosis::Resource};
use serde::Serialize;

use crate::{
    Diagnosis, Problem, ProblemKind, Severity, StopCheck, observation::is_complete, partitions, text::count,
};

/// The state of a resource. The first three fields are the same as in a group's explanation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// Whether none of the problems is an error.
    pub healthy: bool,
    /// The answer, without a full stop.
    pub text: String,
    /// The suggested commands for the first problem.
    pub next: Vec<String>,
    /// All problems of the resource, errors first.
    pub problems: Vec<Problem>,
    /// Whether a broker can be stopped now. `None` for other resources.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopCheck>,
}

impl Explanation {
    /// Explains a cluster.
    pub fn of_cluster(Diagnosis { answer, problems, .. }: &Diagnosis) -> Self {
        Self {
            healthy: answer.healthy,
            text: format!("{} {}", answer.text, answer.detail.trim_end_matches('.')),
            next: problems.first().map(|first| first.next.clone()).unwrap_or_default(),
            problems: problems.clone(),
            stop: None,
        }
    }

    /// Explains a topic, which can be newer than `image` and than the problems of the `cluster`.
    pub fn of_topic(image: &ClusterImage, topic: &TopicInfo, cluster: &[Problem]) -> Self {
        let topics = slice::from_ref(topic);
        let mut findings = partitions::without_leader(image, topics);
        // `min.insync.replicas` is unknown without the complete image. The affected partitions are
        // still reported as under-replicated.
        if is_complete(image) {
            findings.extend(partitions::refused_writes_of(image, topic));
        }
        findings.extend(partitions::under_replicated(image, topics));
        let resource = Some(Resource::topic(topic.topic_name.as_str()));
        let refusals =
            cluster.iter().filter(|it| it.kind == ProblemKind::ClientRefused && it.resource == resource);
        let problems = findings.into_iter().map(|it| it.problem).chain(refusals.cloned()).collect();
        let size = count(topic.partitions.len(), "partition");
        Self::new(problems, format!("{} has {size}, and all replicas are in sync", topic.topic_name))
    }

    /// Explains a broker with its problems and their consequences.
    pub fn of_broker(image: &ClusterImage, broker: &BrokerInfo, cluster: &Diagnosis) -> Self {
        let name = format!("broker {}", broker.broker_id);
        let is_own = |problem: &Problem| problem.subject == name;
        let cause_of = |problem: &Problem| cluster.problems.get(problem.caused_by?);
        let partitions = || image.topics.iter().flat_map(|topic| &topic.partitions);
        let is_missing =
            partitions().any(|it| partitions::missing_replicas(&[it]).contains(&broker.broker_id));
        let problems = cluster.problems.iter().filter(|it| {
            is_own(it)
                || cause_of(it).is_some_and(is_own)
                || (is_missing && it.kind == ProblemKind::UnderReplicated)
        });
        let text =
            format!("{name} is {} and leads {}", broker.status, count(broker.leader_partitions, "partition"));
        let stop = cluster.stops.iter().find(|check| check.process == name).cloned();
        Self { stop, ..Self::new(problems.cloned().collect(), text) }
    }

    /// Creates an explanation from the most severe problem, or from `text` if there are none.
    fn new(mut problems: Vec<Problem>, text: String) -> Self {
        problems.sort_by_key(|problem| problem.severity);
        problems.iter_mut().for_each(|problem| problem.caused_by = None);
        let (text, next) = match problems.first() {
            Some(first) => (first.text.clone(), first.next.clone()),
            None => (text, Vec::new()),
        };
        let healthy = problems.iter().all(|problem| problem.severity != Severity::Error);
        Self { healthy, text, next, problems, stop: None }
    }
}
