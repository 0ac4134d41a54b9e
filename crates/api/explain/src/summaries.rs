//! Headline summaries of the metadata nodes and the brokers.

use common::{BrokerStatus, TopicSummary};
use http_api::{ClusterImage, diagnosis::ClusterTotals};

use crate::{ClusterObservation, StopAnswer, StopCheck, Summary, quorum::controller, text::names};

pub(crate) fn totals(image: &ClusterImage) -> ClusterTotals {
    let summary = TopicSummary::of(image.topics.iter().flat_map(|topic| &topic.partitions));
    let internal_topics = image.topics.iter().filter(|topic| topic.topic_name.is_internal()).count();
    ClusterTotals {
        cluster_id: image.cluster_id.clone(),
        metadata_version: image.version,
        feature_level: image.feature_level,
        brokers: image.brokers.clone(),
        topics: image.topics.len() - internal_topics,
        internal_topics,
        partitions: summary.partitions,
        offline_partitions: summary.offline,
        under_replicated_partitions: summary.under_replicated,
    }
}

pub(crate) fn of_quorum(cluster: &ClusterObservation<'_>, stops: &[StopCheck]) -> Summary {
    let (text, consequence) = match controller(cluster.nodes) {
        Some(leader) => {
            (format!("Node {} is the controller in term {}.", leader.node_id, leader.current_term), "")
        }
        None => ("There is no controller.".to_owned(), "Nothing can be changed. "),
    };
    let running = cluster.nodes.iter().filter(|node| node.response.is_ok() || node.is_waiting).count();
    let responses = format!("{running} of {} metadata nodes respond.", cluster.nodes.len());
    let detail = format!("{consequence}{responses} {}", advice(stops, "metadata node"));
    Summary { text, detail: detail.trim_end().to_owned() }
}

/// Summarizes the brokers.
pub fn brokers_summary(image: &ClusterImage, stops: &[StopCheck]) -> Summary {
    let online = image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online).count();
    let text = format!("{online} of {} brokers are online.", image.brokers.len());
    Summary { text, detail: advice(stops, "broker") }
}

/// Names the processes of a kind that must not be stopped. Empty if that is unknown.
fn advice(stops: &[StopCheck], kind: &str) -> String {
    let checks: Vec<&StopCheck> = stops.iter().filter(|check| check.process.starts_with(kind)).collect();
    let with = |answer| checks.iter().filter(move |it| it.answer == answer).map(|it| it.process.as_str());
    let [needed, outage] = [StopAnswer::No, StopAnswer::WithOutage].map(|it| with(it).collect::<Vec<_>>());
    if checks.is_empty() {
        String::new()
    } else if !needed.is_empty() {
        format!("Do not stop {}.", names(&needed))
    } else if !outage.is_empty() {
        format!("A stop of {} causes an outage of some partitions.", names(&outage))
    } else {
        "Any one of them can be stopped.".to_owned()
    }
}
