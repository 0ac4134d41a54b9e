//! The feature levels that the processes of the cluster support. A node stops when it encounters an
//! unknown level, so the level is raised only if all processes support it.

use futures_util::future::join_all;
use http_api::Livez;

use super::context::LeaderContext;

impl LeaderContext {
    /// Describes each process that does not support a feature level, or does not respond.
    pub(super) async fn find_older_processes(&self, level: u16) -> Vec<String> {
        let this = self.consensus.node_id();
        let nodes = self.consensus.status().members.into_iter().filter(|node| node.node_id != this);
        let nodes = nodes.map(|node| (format!("metadata node {}", node.node_id), node.url));
        let mut processes: Vec<(String, String)> = nodes.collect();
        self.consensus.read(|state| {
            let brokers = state.brokers().map(|it| (format!("broker {}", it.broker_id), it.url()));
            processes.extend(brokers);
        });
        let requests = processes.into_iter().map(|(process, url)| async move {
            let reason = missing_support(self.livez(&url).await.as_ref(), level)?;
            Some(format!("{process} {reason}"))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }
}

/// Returns the reason why a process does not support a feature level, if it does not.
fn missing_support(livez: Option<&Livez>, level: u16) -> Option<String> {
    let Some(livez) = livez else { return Some("does not respond".to_owned()) };
    match livez.max_feature_level {
        None => Some("runs an earlier release".to_owned()),
        Some(max) if max < level => Some(format!("supports level {max}")),
        Some(_) => None,
    }
}
