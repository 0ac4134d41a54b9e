//! Reads metadata changes and their authors from the metadata nodes.

use common::MetadataVersion;
use http_api::{HistoryEntry, query::HistoryQuery};
use metadata_client::{HttpClient, api};

/// The maximum number of changes that are read at once. This many fit into one batch.
const CHANGES_MAX: u32 = 250;

/// The events that mark a gap in a node's history.
const GAPS: [&str; 2] = ["SNAPSHOT_INSTALLED", "HISTORY_TRIMMED"];

/// A client for the metadata history, which any metadata node can serve.
#[derive(Debug, Clone)]
pub(super) struct ChangeHistory {
    pub(super) http: HttpClient,
    /// The base URLs of the metadata nodes.
    pub(super) nodes: Vec<String>,
}

impl ChangeHistory {
    /// Returns the first changes after `since`, never splitting a version. Returns `None` if there
    /// may be changes but no node can currently return them.
    pub(super) async fn after(&self, since: MetadataVersion) -> Option<Vec<HistoryEntry>> {
        let query = HistoryQuery { since: Some(since), limit: Some(CHANGES_MAX), ..HistoryQuery::default() };
        let call = api::history(&query);
        let mut incomplete = None;
        let mut has_failed = false;
        for node in &*self.http.routes().nodes(&self.nodes) {
            match call.send(&self.http, node).await {
                // The node may be behind.
                Ok(changes) if changes.is_empty() => {}
                Ok(changes) if changes.iter().any(|change| GAPS.contains(&change.kind.as_str())) => {
                    incomplete = incomplete.or(Some(changes));
                }
                Ok(changes) => return Some(whole_versions(changes)),
                Err(error) => {
                    has_failed = true;
                    tracing::debug!(event = "audit.no_history", node, %error, "cannot read the history");
                }
            }
        }
        match incomplete {
            // The audit log records the gap.
            Some(changes) => Some(whole_versions(changes)),
            None if has_failed => None,
            None => Some(Vec::new()),
        }
    }
}

/// Removes the last version from a full page, because some of its changes may be on the next page.
fn whole_versions(mut changes: Vec<HistoryEntry>) -> Vec<HistoryEntry> {
    let is_full = changes.len() >= usize::try_from(CHANGES_MAX).unwrap_or(usize::MAX);
    let versions = changes.first().zip(changes.last()).map(|(first, last)| (first.version, last.version));
    if let Some((first, last)) = versions
        && is_full
        && first < last
    {
        changes.retain(|change| change.version < last);
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_never_split() {
        let changes = |count: usize, version_of: fn(usize) -> u64| {
            let change = |index| HistoryEntry {
                version: MetadataVersion(version_of(index)),
                time: 0,
                author: String::new(),
                request_id: None,
                kind: String::new(),
                subject: String::new(),
                before: Default::default(),
                after: Default::default(),
            };
            whole_versions((0..count).map(change).collect()).len()
        };
        let full = usize::try_from(CHANGES_MAX).unwrap();
        assert_eq!(changes(full - 1, |index| index as u64 / 3), full - 1);
        assert_eq!(changes(full, |index| index as u64 / 3), full - 1);
        assert_eq!(changes(full, |_| 7), full, "one version cannot be read in parts");
    }
}
