//! [`Explanation`]: the result of the rules for the cluster, one topic or one broker.

use std::{collections::BTreeMap, slice};

use common::{BrokerId, Partition};
use http_api::{BrokerInfo, ClusterImage, Readiness, TopicInfo};
use serde::Serialize;

use crate::{
    Answer, Problem, Severity, StopCheck, brokers, observation::is_complete, partitions, text::count,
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
    /// Explains a cluster with its [`answer`](crate::answer()) and its
    /// [`problems`](crate::problems). It is not healthy while its metadata is unknown.
    pub fn of_cluster(image: &ClusterImage, answer: &Answer, problems: &[Problem]) -> Self {
        let mut explanation = Self::new(problems.to_vec(), String::new());
        explanation.healthy &= is_complete(image);
        explanation.text = format!("{} {}", answer.text, answer.detail.trim_end_matches('.'));
        explanation
    }

    /// Explains a topic, which can be newer than `image`.
    pub fn of_topic(image: &ClusterImage, topic: &TopicInfo) -> Self {
        let topics = slice::from_ref(topic);
        let mut problems = partitions::without_leader(image, topics);
        // `min.insync.replicas` is unknown without the complete image. The affected partitions are
        // still reported as under-replicated.
        if is_complete(image) {
            problems.extend(partitions::refused_writes_of(image, topic));
        }
        problems.extend(partitions::under_replicated(image, topics, |_| true));
        let size = count(topic.partitions.len(), "partition");
        Self::new(problems, format!("{} has {size}, and all replicas are in sync", topic.topic_name))
    }

    /// Explains a broker. `stops` are the [`stop_checks`](crate::stop_checks) of the cluster.
    pub fn of_broker(
        image: &ClusterImage,
        broker: &BrokerInfo,
        readiness: &BTreeMap<BrokerId, Result<Readiness, String>>,
        stops: &[StopCheck],
        now_ms: u64,
    ) -> Self {
        let id = broker.broker_id;
        let mut problems = brokers::problems(slice::from_ref(broker), readiness, true, now_ms);
        let is_missing = |partition: &Partition| partitions::missing_replicas(&[partition]).contains(&id);
        problems.extend(partitions::under_replicated(image, &image.topics, is_missing));
        let name = format!("broker {id}");
        let text = format!("{name} is ONLINE and leads {}", count(broker.leader_partitions, "partition"));
        let stop = stops.iter().find(|check| check.process == name).cloned();
        Self { stop, ..Self::new(problems, text) }
    }

    /// Creates an explanation from the most severe problem, or from `text` if there are none.
    fn new(mut problems: Vec<Problem>, text: String) -> Self {
        problems.sort_by_key(|problem| problem.severity);
        let (text, next) = match problems.first() {
            Some(first) => (first.text.clone(), first.next.clone()),
            None => (text, Vec::new()),
        };
        let healthy = problems.iter().all(|problem| problem.severity != Severity::Error);
        Self { healthy, text, next, problems, stop: None }
    }
}
