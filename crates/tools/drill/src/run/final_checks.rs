//! Checks of the metadata nodes at the end of a run.

use std::collections::BTreeMap;

use common::{BrokerId, MetadataVersion, NodeId};
use http_api::{
    RaftLogEntry,
    query::{HistoryQuery, RaftLogQuery},
};
use local_cluster::Observer;
use metadata_client::api;

use super::{DEADLINE, Observations};
use crate::{client::patient_client, error::DrillError, metadata::history::MetadataHistory, topics};

/// Number of log entries to compare.
const LOG_ENTRIES: u32 = 1000;

/// Number of changes in one response.
const HISTORY_PAGE: u32 = 1000;

/// Checks Raft's Log Matching property (section 5.3): committed entries with the same index are
/// equal on all nodes.
pub(super) async fn compare_raft_logs(
    observer: &Observer,
    observations: &mut Observations,
) -> Result<(), DrillError> {
    let statuses = observer.raft_statuses().await;
    let committed = statuses.values().flatten().map(|status| status.commit_index).min().unwrap_or_default();
    let first = committed.saturating_sub(LOG_ENTRIES.into()) + 1;
    let query = RaftLogQuery { from: Some(first), limit: Some(LOG_ENTRIES) };
    let mut entries: BTreeMap<u64, (NodeId, RaftLogEntry)> = BTreeMap::new();
    let mut different = Vec::new();
    for node in observer.nodes() {
        // The entries can be large.
        for entry in observer.call(node, &api::raft_log(&query).timeout(DEADLINE)).await? {
            if entry.index > committed {
                continue;
            }
            match entries.get(&entry.index) {
                Some((other, expected)) if *expected != entry => different
                    .push(format!("index {}: node {other} {expected:?}, node {node} {entry:?}", entry.index)),
                Some(_) => {}
                None => {
                    entries.insert(entry.index, (node, entry));
                }
            }
        }
    }
    observations.check("the logs of all nodes are equal", different.is_empty(), || different.join("\n"));
    Ok(())
}

/// Brokers that were marked OFFLINE after this metadata version.
pub(super) async fn offline_since(
    observer: &Observer,
    leader: NodeId,
    mut since: MetadataVersion,
) -> Result<Vec<BrokerId>, DrillError> {
    let mut found = Vec::new();
    loop {
        let query = HistoryQuery { since: Some(since), limit: Some(HISTORY_PAGE), ..HistoryQuery::default() };
        let page = observer.call(leader, &api::history(&query).timeout(DEADLINE)).await?;
        for entry in &page {
            let after = &entry.after;
            if entry.kind == "BROKER_STATUS_CHANGED"
                && after.get("status").and_then(|status| status.as_str()) == Some("OFFLINE")
                && let Some(id) = after.get("brokerId").and_then(serde_json::Value::as_i64)
            {
                found.push(BrokerId(i32::try_from(id).unwrap_or_default()));
            }
        }
        match page.last() {
            Some(last) if page.len() == HISTORY_PAGE as usize && last.version > since => since = last.version,
            _ => return Ok(found),
        }
    }
}

/// Deletes the topics of the metadata workload.
pub(super) async fn delete_topics(observer: &Observer, history: &MetadataHistory) -> Result<(), DrillError> {
    let client = patient_client(observer);
    let mut own: Vec<&str> = history.0.iter().map(|write| write.topic.as_str()).collect();
    own.sort_unstable();
    let mut found = client.call(&api::topics()).await?;
    found.retain(|topic| own.binary_search(&topic.topic_name.as_str()).is_ok());
    // Concurrent deletions share the wait for the brokers.
    for batch in found.chunks(8) {
        let deletions: Vec<_> =
            batch.iter().map(|it| topics::delete(&client, it.topic_name.as_str())).collect();
        futures_util::future::try_join_all(deletions).await?;
    }
    Ok(())
}
