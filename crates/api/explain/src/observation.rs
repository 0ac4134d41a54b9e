//! The evidence about a cluster, which a metadata node collects with the REST API.

use std::collections::BTreeMap;

use common::{BrokerId, BrokerStatus, NodeId};
use http_api::{BrokerInfo, ClusterImage, RaftStatus, diagnosis::Resource, evidence::BrokerReport};

use crate::{Component, Start};

/// The state of a cluster at one moment, for one user.
#[derive(Clone, Copy)]
pub struct ClusterObservation<'a> {
    /// The wall clock in Unix milliseconds.
    pub now_ms: u64,
    /// The metadata node that has sent the requests. `None` for a command or the console.
    pub observer: Option<NodeId>,
    /// All members of the quorum.
    pub nodes: &'a [ObservedNode<'a>],
    /// The metadata, with the topics that the user may describe. Brokers include what only the
    /// controller knows, if there is one. The cluster id is empty if the metadata is unknown.
    pub image: &'a ClusterImage,
    /// Whether the user may describe all topics.
    pub has_all_topics: bool,
    /// The evidence of the brokers, or the error if the request failed.
    pub reports: &'a BTreeMap<BrokerId, Result<BrokerReport, String>>,
    /// The processes that cannot reach a metadata node, with its URL.
    pub silent_links: &'a [(Component, String)],
    /// The recent starts of brokers and of controllers.
    pub starts: &'a [Start],
    /// Whether the user may describe a resource.
    pub sees: &'a dyn Fn(&Resource) -> bool,
}

impl<'a> ClusterObservation<'a> {
    /// Whether the brokers and topics are known.
    pub(crate) fn has_metadata(&self) -> bool {
        is_complete(self.image)
    }

    /// Returns the ONLINE brokers that have responded.
    pub(crate) fn reporting(&self) -> impl Iterator<Item = (&'a BrokerInfo, &'a BrokerReport)> + use<'a> {
        let reports = self.reports;
        let online = self.image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        online.filter_map(|broker| Some((broker, reports.get(&broker.broker_id)?.as_ref().ok()?)))
    }

    /// Returns the OFFLINE brokers that have responded. One that cannot reach a controller does not
    /// know its status, and keeps serving clients.
    pub(crate) fn running_offline(&self) -> impl Iterator<Item = (BrokerId, &'a BrokerReport)> + use<'a> {
        let reports = self.reports;
        let offline = self.image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Offline);
        offline.filter_map(|it| Some((it.broker_id, reports.get(&it.broker_id)?.as_ref().ok()?)))
    }

    pub(crate) fn observer_name(&self) -> String {
        self.observer.map_or_else(|| "this machine".to_owned(), |id| format!("metadata node {id}"))
    }
}

/// Whether the image has the settings of the cluster. The console omits them for some users.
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
