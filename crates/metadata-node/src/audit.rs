//! Sends this node's logins and refused requests to the audit log, which is stored on the brokers.

use std::sync::Arc;

use auth::{Authorizer, audit::deliver};
use common::{Broker, ClusterMember, topic_name::AUDIT_TOPIC};
use http_api::audit::{AppendAuditRequest, AuditEntry};
use metadata_client::{HttpClient, HttpOptions, api};
use runtime::{TaskKind, Tasks};
use settings::services_json::SecurityConfig;

use crate::raft::Consensus;

/// Starts delivering audit events if permission checks are enabled.
pub(crate) fn start(
    security: &SecurityConfig,
    consensus: &Consensus,
    authorizer: &Arc<Authorizer>,
    tasks: &Tasks,
) {
    if !security.has_audit_log() {
        return;
    }
    let options = HttpOptions { cluster_id: Some(consensus.cluster_id().clone()), ..HttpOptions::default() };
    let http = HttpClient::new(options);
    let process = ClusterMember::MetadataNode(consensus.node_id());
    let authorizer = Arc::clone(authorizer);
    let consensus = consensus.clone();
    let deliver_to = move |entries| send(http.clone(), consensus.clone(), entries);
    tasks.spawn(TaskKind::Request, "audit.delivery", |stop| deliver(authorizer, process, stop, deliver_to));
}

/// Sends entries to the leader of the audit topic. Returns whether they were appended.
async fn send(http: HttpClient, consensus: Consensus, entries: Vec<AuditEntry>) -> bool {
    let url = consensus.read(|state| {
        let leader = state.topic(AUDIT_TOPIC)?.partitions.first()?.leader?;
        state.broker(leader).map(Broker::url)
    });
    let Some(url) = url else { return false };
    let sent = api::append_audit(&AppendAuditRequest { entries }).send(&http, &url).await;
    sent.inspect_err(|error| {
        tracing::debug!(event = "audit.not_sent", url, %error, "the leader did not accept entries");
    })
    .is_ok()
}
