//! Headline summaries of the metadata nodes and the brokers.

use common::BrokerStatus;
use http_api::ClusterImage;
use serde::Serialize;

use crate::{ClusterObservation, ProblemKind, StopCheck, quorum::controller, text::names};

const AFFECT_CLIENTS: [ProblemKind; 2] = [ProblemKind::WritesRefused, ProblemKind::NoLeader];

/// A headline and its details.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The headline.
    pub text: String,
    /// Details, such as which processes must not be stopped.
    pub detail: String,
}

/// Summarizes the quorum.
pub fn quorum_summary(cluster: &ClusterObservation<'_>, stops: &[StopCheck]) -> Summary {
    let (text, consequence) = match controller(cluster.nodes) {
        Some(leader) => {
            let id = leader.node_id;
            let term = leader.current_term.0;
            (format!("Node {id} is the controller in term {term}."), "")
        }
        None if crate::problems(cluster).iter().any(|it| AFFECT_CLIENTS.contains(&it.kind)) => {
            ("There is no controller.".to_owned(), "Some writes fail, and nothing can be changed. ")
        }
        None => {
            ("There is no controller.".to_owned(), "Clients can read and write, but nothing can be changed. ")
        }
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
    let needed = checks.iter().filter(|check| !check.can_stop);
    let needed: Vec<&str> = needed.map(|check| check.process.as_str()).collect();
    if checks.is_empty() {
        String::new()
    } else if needed.is_empty() {
        "Any one of them can be stopped.".to_owned()
    } else {
        format!("Do not stop {}.", names(&needed))
    }
}
