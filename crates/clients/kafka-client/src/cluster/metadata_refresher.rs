//! Decides when producers and consumers refresh their metadata.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Cluster, ClusterError, TopicMetadata};

/// Tracks the freshness of a producer's or consumer's metadata.
#[derive(Debug)]
pub struct MetadataRefresher {
    cluster: Cluster,
    /// When the metadata was last refreshed.
    refreshed_at: Instant,
    /// Whether an error has indicated that the metadata is stale.
    is_stale: bool,
    is_refreshing: bool,
    next_attempt: Instant,
    /// Consecutive attempts that failed or changed nothing.
    useless_attempts: u32,
}

/// The result of a refresh: whether it changed any metadata.
pub type RefreshResult = Result<bool, ClusterError>;

impl MetadataRefresher {
    /// Creates a refresher that treats the current metadata as fresh.
    pub fn new(cluster: Cluster) -> Self {
        let now = Instant::now();
        Self {
            cluster,
            refreshed_at: now,
            is_stale: false,
            is_refreshing: false,
            next_attempt: now,
            useless_attempts: 0,
        }
    }

    /// Marks the metadata as outdated. The next refresh starts as soon as the back-off allows.
    pub fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// When to call [`refresh`](Self::refresh); `None` while a refresh is running. `is_incomplete`
    /// means that required metadata is missing.
    pub fn next_refresh(&self, is_incomplete: bool) -> Option<Instant> {
        let at = if is_incomplete || self.is_stale {
            self.next_attempt
        } else {
            self.next_attempt.max(self.refreshed_at + self.cluster.options().metadata_max_age)
        };
        (!self.is_refreshing).then_some(at)
    }

    /// Refreshes the metadata of these topics. Pass the result to [`finish`](Self::finish).
    pub fn refresh(
        &mut self,
        topics: Vec<Arc<str>>,
        now: Instant,
    ) -> impl Future<Output = RefreshResult> + Send + use<> {
        (self.is_refreshing, self.is_stale) = (true, false);
        if now > self.next_attempt + self.cluster.options().retry_backoff_max {
            // The last attempt was long ago and is unrelated, so reset the back-off.
            self.useless_attempts = 0;
        }
        self.next_attempt = now + self.cluster.backoff(self.useless_attempts + 1);
        let cluster = self.cluster.clone();
        let known_generation = self.cluster.generation();
        async move {
            let cached = || -> Vec<Option<Arc<TopicMetadata>>> {
                topics.iter().map(|topic| cluster.known_topic(topic)).collect()
            };
            let before = cached();
            cluster.refresh(topics.iter().map(|topic| &**topic), known_generation).await?;
            Ok(cached() != before)
        }
    }

    /// Records the result of a refresh.
    pub fn finish(&mut self, result: &RefreshResult, now: Instant) {
        self.is_refreshing = false;
        match result {
            Ok(_) => self.refreshed_at = now,
            Err(_) => self.is_stale = true,
        }
        let has_changed = *result.as_ref().unwrap_or(&false);
        self.useless_attempts = if has_changed { 0 } else { self.useless_attempts.saturating_add(1) };
    }
}
