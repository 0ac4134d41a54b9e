//! The observed state of a cluster, which the caller collects with the REST API.

use std::collections::BTreeMap;

use common::{BrokerId, NodeId};
use http_api::{ClusterImage, RaftStatus, Readiness, groups::GroupInfo};
use settings::Configs;

/// The state of a cluster at one moment, as seen from one machine.
#[derive(Debug, Clone, Copy)]
pub struct ClusterObservation<'a> {
    /// The wall clock in Unix milliseconds.
    pub now_ms: u64,
    /// All members of the quorum.
    pub nodes: &'a [ObservedNode<'a>],
    /// The metadata. Brokers include their last heartbeat time if the controller returned it. The
    /// cluster id is empty until the metadata has been received.
    pub image: &'a ClusterImage,
    /// The readiness of at least the ONLINE brokers, or the error if the request failed.
    pub readiness: &'a BTreeMap<BrokerId, Result<Readiness, String>>,
    /// The start options of the broker that [`broker_for_settings`](crate::broker_for_settings)
    /// selects. Empty if they are unknown.
    pub startup_settings: &'a Configs,
    /// The consumer groups that are behind.
    pub groups: &'a ObservedGroups,
}

impl ClusterObservation<'_> {
    /// Whether the brokers and topics are known.
    pub(crate) fn has_metadata(&self) -> bool {
        !self.image.cluster_id.0.is_empty() || !self.image.brokers.is_empty()
    }
}

/// Whether the image has all topics and settings. Users with limited permissions see only part of
/// it.
pub(crate) fn is_complete(image: &ClusterImage) -> bool {
    !image.cluster_id.0.is_empty()
}

/// A metadata node and its response.
#[derive(Debug, Clone, Copy)]
pub struct ObservedNode<'a> {
    /// Id of the node. `None` if no node responds and only the address is known.
    pub id: Option<NodeId>,
    /// Base URL.
    pub url: &'a str,
    /// The node's status, or the error if the request failed.
    pub response: Result<&'a RaftStatus, &'a str>,
    /// Whether the node runs, but cannot open its database. The error is then its own reason.
    pub is_waiting: bool,
}

impl ObservedNode<'_> {
    /// Returns the node's own reason why it cannot take part in the quorum.
    pub fn problem(&self) -> Option<&str> {
        match self.response {
            Ok(status) => status.problem.as_deref(),
            Err(reason) => self.is_waiting.then_some(reason),
        }
    }

    /// Returns a name such as `metadata node 2`.
    pub fn name(&self) -> String {
        match self.id {
            Some(id) => format!("metadata node {id}"),
            None => format!("metadata node at {}", self.url),
        }
    }
}

/// The consumer groups that are [behind](crate::groups::is_behind).
#[derive(Debug, Clone, Default)]
pub struct ObservedGroups {
    /// The groups that are furthest behind, followed by streams groups that are not ready.
    pub behind: Vec<GroupInfo>,
    /// When `behind` was read, in Unix milliseconds, if that was before the rest of the
    /// observation. Later commits are unknown, so durations end at this time.
    pub read_at_ms: Option<u64>,
    /// The number of additional groups that are behind.
    pub others: usize,
    /// Why the groups could not be listed.
    pub error: Option<String>,
}
