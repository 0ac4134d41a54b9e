//! [`ClusterWatch`]: observes a cluster without a browser, for `dmq top`.

use std::sync::Arc;

use http_api::{ErrorCode, Problem};
use runtime::Tasks;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use crate::{
    login::Login,
    observer::{Observed, Observer, Observers, busiest},
    upstream::Upstream,
};

/// The maximum number of topics and groups in a [`ClusterState`].
pub const ROWS_MAX: usize = 500;

/// Observes a cluster twice per second.
#[derive(Debug)]
pub struct ClusterWatch {
    latest: watch::Receiver<Option<Arc<Observed>>>,
    /// Keeps the sender of `latest` alive.
    _observer: Arc<Observer>,
}

/// The state of a cluster at one moment, in the JSON form of the console.
#[derive(Debug, Clone)]
pub struct ClusterState {
    /// The response of `GET /api/v1/overview`.
    pub overview: Value,
    /// The topics with the highest throughput, at most [`ROWS_MAX`].
    pub topics: Vec<Value>,
    /// The number of topics that match the filter, without internal topics.
    pub topic_count: usize,
    /// The consumer groups that are furthest behind, at most [`ROWS_MAX`].
    pub groups: Vec<Value>,
    /// The number of groups that match the filter.
    pub group_count: usize,
}

impl ClusterWatch {
    /// Starts observing the cluster through these metadata nodes, using this process's
    /// certificates. `login` is a user name with a password or an API token.
    ///
    /// # Errors
    /// Returns a [`Problem`] if the name is invalid.
    pub fn start(nodes: Vec<String>, login: Option<(&str, &str)>, tasks: &Tasks) -> Result<Self, Problem> {
        let login = match login {
            None => Login::default(),
            Some((user, password)) => Login::basic(user, password)
                .ok_or_else(|| Problem::new(ErrorCode::InvalidRequest, "the user name contains a colon"))?,
        };
        let observer = Observers::new(Upstream::new(nodes, None), tasks.clone()).of(&login)?;
        Ok(Self { latest: observer.subscribe(), _observer: observer })
    }

    /// Waits for the next observation.
    ///
    /// # Errors
    /// Returns `NOT_AUTHENTICATED` if the cluster refuses the login.
    pub async fn changed(&mut self) -> Result<(), Problem> {
        let changed = self.latest.changed().await;
        match self.latest.borrow_and_update().as_ref().filter(|_| changed.is_ok()) {
            Some(observed) if !observed.is_login_required => Ok(()),
            _ => Err(Problem::new(ErrorCode::NotAuthenticated, "the cluster requires different credentials")),
        }
    }

    /// Returns the latest state, or `None` before the first observation. It has only the topics and
    /// groups whose names contain `filter`, in upper or lower case.
    pub fn state(&self, filter: &str) -> Option<ClusterState> {
        let observed = self.latest.borrow().clone()?;
        let filter = filter.to_lowercase();
        let matches = |name: &str| filter.is_empty() || name.to_lowercase().contains(&filter);
        let topics =
            observed.topics.iter().filter(|row| !row.is_internal && matches(row.topic_name.as_str()));
        let topics: Vec<_> = topics.collect();
        let groups: Vec<_> = observed.groups.iter().filter(|row| matches(&row.summary.group_id)).collect();
        Some(ClusterState {
            overview: serde_json::from_slice(&observed.json).unwrap_or_default(),
            topic_count: topics.len(),
            topics: to_values(&busiest(topics, ROWS_MAX)),
            group_count: groups.len(),
            groups: to_values(&groups),
        })
    }
}

fn to_values<T: Serialize>(rows: &[T]) -> Vec<Value> {
    rows.iter().take(ROWS_MAX).map(|row| serde_json::to_value(row).unwrap_or_default()).collect()
}
