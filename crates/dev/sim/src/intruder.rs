//! A client that impersonates servers and sends requests with absurd numbers. The other clients and
//! the invariants verify that these requests have no effect.

use std::time::Duration;

use common::{ClusterId, MetadataVersion, NodeId, Term};
use http_api::{MetadataPush, UpdateType, routes};
use metadata_client::{HttpClient, HttpRequest};
use serde_json::json;
use tokio::time::sleep;

use crate::cluster::url;

/// The longest pause between two requests.
const PAUSE_MS: u64 = 500;

const TIMEOUT: Duration = Duration::from_secs(1);

/// A metadata node that does not exist.
const UNKNOWN_NODE: u64 = 77;

/// A database that does not exist.
const UNKNOWN_DATABASE: &str = "00000000-0000-0000-0000-000000000000";

/// A URL that belongs to no server.
const UNKNOWN_URL: &str = "http://10.0.9.9:9091";

/// Sends requests to these metadata nodes and brokers until the process ends.
pub(crate) async fn attack(cluster_id: ClusterId, nodes: u16, brokers: Vec<u16>) {
    let http = HttpClient::default();
    loop {
        let number = fastrand::choice([1_000, 1 << 40, 1 << 62, u64::MAX]).unwrap_or(u64::MAX);
        let request = match fastrand::choice(&brokers).filter(|_| fastrand::bool()) {
            Some(broker) => push(*broker, number),
            None => vote(&cluster_id, fastrand::u16(1..=nodes.max(1)), number),
        };
        if let Err(error) = http.send(request.timeout(TIMEOUT)).await {
            tracing::debug!("a forged request has no response: {error}");
        }
        sleep(Duration::from_millis(fastrand::u64(1..=PAUSE_MS))).await;
    }
}

/// Announces an unknown controller to a broker.
fn push(broker: u16, number: u64) -> HttpRequest {
    let push = MetadataPush {
        update_type: UpdateType::ControllerChanged,
        version: MetadataVersion(number),
        controller_id: NodeId(UNKNOWN_NODE),
        controller_url: UNKNOWN_URL.to_owned(),
        controller_term: Term(number),
        timestamp: number,
    };
    HttpRequest::post_json(format!("{}{}", url(broker), routes::PUSH_METADATA.path), &push)
}

/// Asks a metadata node to vote for an unknown node.
fn vote(cluster_id: &ClusterId, node: u16, number: u64) -> HttpRequest {
    let header = json!({
        "version": 1, "clusterId": cluster_id, "from": UNKNOWN_NODE, "storageId": UNKNOWN_DATABASE,
        "to": node,
    });
    let vote = json!({ "term": number, "node": UNKNOWN_NODE, "committed": false });
    let last = json!({ "term": number, "index": number });
    let body = json!({ "vote": vote, "lastLogId": last, "leadershipTransfer": true });
    let url = format!("{}/api/v1/raft/request-vote", url(node));
    HttpRequest::post_json(url, &json!({ "header": header, "body": body }))
}
