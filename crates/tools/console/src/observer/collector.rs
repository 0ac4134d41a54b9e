//! Collects the state of the cluster from its processes.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use axum::http::{HeaderValue, StatusCode};
use common::{BrokerId, BrokerStatus, ClusterId};
use explain::{ClusterObservation, ObservedNode};
use http_api::{BrokerInfo, ClusterImage, ErrorCode, Readiness, TopicInfo, paths};
use metadata_client::survey::{NodeView, newest};
use runtime::clock;
use tokio::time::Instant;

use super::{
    Observed,
    broker_reading::{BrokerReading, PAUSE_FACTOR, SharedReading},
    findings::{Findings, FindingsBasis},
    groups::ListedGroups,
    overview::{BrokerRow, GroupsSummary, NodeRow, Overview, total_throughput},
    quorum::{LastElection, QuorumReader},
    samples::BrokerSamples,
    series::STEP_MS,
    topics::TopicTable,
};
use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream, UpstreamError},
};

/// The minimum interval between requests to the brokers.
const BROKER_INTERVAL_MIN: Duration = Duration::from_millis(STEP_MS);

/// The maximum interval between requests to the brokers. Throughput is averaged over this interval.
const BROKER_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// How long to wait after a request is denied. Each denied request is written to the audit log.
const REFUSAL_PAUSE: Duration = Duration::from_secs(60);

/// Collects the state of the cluster using one user's login.
#[derive(Debug)]
pub(super) struct Collector {
    upstream: Upstream,
    login: Login,
    quorum: QuorumReader,
    election: LastElection,
    /// The nodes that denied access to the quorum status.
    refusing_nodes: Vec<NodeView>,
    quorum_refusal: Refusal,
    image_refusal: Refusal,
    metrics_refusal: Refusal,
    image: Option<Arc<ClusterImage>>,
    /// The `ETag` of `image`.
    image_tag: Option<HeaderValue>,
    topics: TopicTable,
    /// Whether `image` has changes that `topics` does not reflect yet.
    has_new_topics: bool,
    readiness: BTreeMap<BrokerId, Result<Readiness, String>>,
    samples: BTreeMap<BrokerId, BrokerSamples>,
    shared_reading: SharedReading,
    /// The time of the last requests to all brokers, and how long the slowest one took.
    brokers_read: Option<(Instant, Duration)>,
    findings: Option<(FindingsBasis, Arc<Findings>)>,
}

/// When a request was last denied for lack of a permission.
#[derive(Debug, Clone, Copy, Default)]
struct Refusal(Option<Instant>);

impl Refusal {
    fn begin(&mut self) {
        self.0 = Some(Instant::now());
    }

    /// Whether the refusal is so recent that another request would probably be refused too.
    fn is_recent(self) -> bool {
        self.0.is_some_and(|time| time.elapsed() < REFUSAL_PAUSE)
    }
}

impl Collector {
    pub(super) fn new(upstream: Upstream, login: Login, shared_reading: SharedReading) -> Self {
        Self {
            upstream,
            login,
            quorum: QuorumReader::default(),
            election: LastElection::default(),
            refusing_nodes: Vec::new(),
            quorum_refusal: Refusal::default(),
            image_refusal: Refusal::default(),
            metrics_refusal: Refusal::default(),
            image: None,
            image_tag: None,
            topics: TopicTable::default(),
            has_new_topics: false,
            readiness: BTreeMap::new(),
            samples: BTreeMap::new(),
            shared_reading,
            brokers_read: None,
            findings: None,
        }
    }

    /// Collects the current state. Unavailable parts keep their last known state.
    ///
    /// If `is_urgent` is set, a page is waiting for the result. The broker metrics, which take
    /// longest, are then deferred to the next call.
    pub(super) async fn collect(&mut self, groups: &ListedGroups, is_urgent: bool) -> Observed {
        let nodes = self.read_quorum().await;
        self.election.update(&self.upstream, &self.login, &nodes).await;
        let interval = self.broker_interval();
        let is_round_complete = self.brokers_read.is_none_or(|(time, _)| time.elapsed() >= interval);
        let mut missing = Vec::new();
        let is_login_required = is_refused(&nodes, ErrorCode::NotAuthenticated);
        if !is_login_required && let Err(error) = self.read_image(&nodes, is_round_complete).await {
            missing.push(format!("cannot read topics and brokers: {error}"));
        }
        let image = self.image.clone().unwrap_or_else(|| Arc::new(empty_image()));
        let reads_brokers = is_round_complete && (!is_urgent || self.brokers_read.is_none());
        if reads_brokers {
            let may_describe = nodes.iter().any(|node| node.response.is_ok());
            self.read_brokers(&image.brokers, may_describe, interval).await;
        }
        let has_new_topics = mem::take(&mut self.has_new_topics);
        if has_new_topics || reads_brokers {
            self.topics.update(has_new_topics.then_some(image.topics.as_slice()), &self.samples);
        }
        self.summarize(&nodes, image, groups, missing, is_login_required)
    }

    /// Returns the time between two requests to each broker.
    fn broker_interval(&self) -> Duration {
        // The throughput is unknown until the second response.
        let has_rates = self.samples.values().all(|samples| samples.rates().is_some());
        let slowest = self.brokers_read.filter(|_| has_rates).map_or(Duration::ZERO, |(_, slowest)| slowest);
        slowest.saturating_mul(PAUSE_FACTOR).clamp(BROKER_INTERVAL_MIN, BROKER_INTERVAL_MAX)
    }

    fn summarize(
        &mut self,
        nodes: &[NodeView],
        image: Arc<ClusterImage>,
        groups: &ListedGroups,
        missing: Vec<String>,
        is_login_required: bool,
    ) -> Observed {
        let time = clock::unix_ms();
        let observed_nodes: Vec<ObservedNode<'_>> = nodes.iter().map(NodeView::observed).collect();
        let cluster = ClusterObservation {
            now_ms: time,
            nodes: &observed_nodes,
            image: &image,
            readiness: &self.readiness,
            groups: &groups.observed,
        };
        let basis = FindingsBasis::new(&image, &groups.all, nodes);
        let findings = match &self.findings {
            Some((known, findings)) if known.covers(&basis) => Arc::clone(findings),
            _ => {
                let is_visible = !is_refused(nodes, ErrorCode::PermissionDenied);
                let findings = Arc::new(Findings::new(&cluster, is_visible));
                self.findings = Some((basis, Arc::clone(&findings)));
                findings
            }
        };
        let throughput = total_throughput(self.samples.values());
        let overview = Overview {
            time,
            cluster_id: image.cluster_id.to_string(),
            version: image.version.0,
            term: newest(nodes).map(|(status, _)| status.current_term.0),
            last_election: self.election.get().cloned(),
            findings,
            nodes: NodeRow::all(nodes),
            brokers: image
                .brokers
                .iter()
                .map(|broker| BrokerRow::new(broker, self.samples.get(&broker.broker_id)))
                .collect(),
            topics: self.topics.summary(),
            groups: GroupsSummary::new(&groups.all),
            throughput,
            missing,
        };
        Observed {
            collected_at: Instant::now(),
            time_ms: time,
            json: serde_json::to_vec(&overview).unwrap_or_default().into(),
            is_login_required,
            throughput,
            broker_rates: self.broker_rates(),
            nodes: nodes.iter().map(|node| (node.id, node.url.clone())).collect(),
            image,
            readiness: self.readiness.clone(),
            findings: overview.findings,
            topics: self.topics.rows(),
            groups: Arc::clone(&groups.all),
        }
    }

    fn broker_rates(&self) -> Vec<(String, f64)> {
        let samples = self.samples.iter();
        samples.filter_map(|(id, samples)| Some((id.to_string(), samples.rates()?.records_in))).collect()
    }

    async fn read_quorum(&mut self) -> Vec<NodeView> {
        if self.quorum_refusal.is_recent() {
            return self.refusing_nodes.clone();
        }
        let nodes = self.quorum.read(&self.upstream, &self.login).await;
        if is_refused(&nodes, ErrorCode::PermissionDenied) {
            self.quorum_refusal.begin();
            self.refusing_nodes.clone_from(&nodes);
        }
        nodes
    }

    /// Reads the metadata if it has changed. If `reads_all` is set, does so even if it takes
    /// several requests.
    async fn read_image(&mut self, nodes: &[NodeView], reads_all: bool) -> Result<(), UpstreamError> {
        let Some(url) = newest(nodes).map(|(_, url)| url.to_owned()).or_else(|| readable_node(nodes)) else {
            return Ok(());
        };
        if self.image_refusal.is_recent() {
            if reads_all {
                let image = self.read_visible_topics(&url).await?;
                self.set_image(image);
            }
            return Ok(());
        }
        let tag = self.image_tag.clone();
        let read = self.upstream.get_changed::<ClusterImage>(&self.login, &url, paths::CLUSTER, tag).await;
        match read {
            Ok(None) => {}
            Ok(Some((image, tag))) => {
                self.upstream.set_brokers(&image.brokers);
                self.set_image(image);
                self.image_tag = tag;
            }
            Err(error) if error.code() == Some(ErrorCode::PermissionDenied) => {
                self.image_refusal.begin();
                let image = self.read_visible_topics(&url).await?;
                self.set_image(image);
            }
            Err(error) => return Err(error),
        }
        self.read_heartbeats(nodes).await;
        Ok(())
    }

    fn set_image(&mut self, image: ClusterImage) {
        self.image = Some(Arc::new(image));
        self.has_new_topics = true;
    }

    /// Reads the topics that a user with few permissions may see.
    async fn read_visible_topics(&self, url: &str) -> Result<ClusterImage, UpstreamError> {
        let brokers: Vec<BrokerInfo> =
            self.upstream.get(&self.login, url, paths::BROKERS, READ_TIMEOUT).await?;
        let topics: Vec<TopicInfo> = self.upstream.get(&self.login, url, paths::TOPICS, READ_TIMEOUT).await?;
        self.upstream.set_brokers(&brokers);
        let total_partitions = topics.iter().map(|topic| topic.partitions.len()).sum();
        Ok(ClusterImage { brokers, topics, total_partitions, ..empty_image() })
    }

    /// Adds the last heartbeats of OFFLINE brokers. Only the controller knows them.
    async fn read_heartbeats(&mut self, nodes: &[NodeView]) {
        let Some(image) = &mut self.image else { return };
        let Some(controller) = nodes.iter().find(|node| node.is_leader()) else { return };
        if image.brokers.iter().all(|broker| broker.status != BrokerStatus::Offline) {
            return;
        }
        let brokers =
            self.upstream.get::<Vec<BrokerInfo>>(&self.login, &controller.url, paths::BROKERS, READ_TIMEOUT);
        let Ok(mut brokers) = brokers.await else { return };
        for broker in brokers.iter_mut().filter(|broker| broker.status != BrokerStatus::Offline) {
            broker.last_heartbeat = None;
        }
        // Compare first, because modifying the image copies all topics.
        if image.brokers != brokers {
            Arc::make_mut(image).brokers = brokers;
        }
    }

    /// Reads the readiness and the metrics of all ONLINE brokers. `may_describe` indicates whether
    /// the metadata nodes let the user see the cluster state. The metrics require the same
    /// permission.
    async fn read_brokers(&mut self, brokers: &[BrokerInfo], may_describe: bool, age_max: Duration) {
        let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        let online = online.map(|broker| (broker.broker_id, broker.url())).collect();
        let has_metrics = !self.metrics_refusal.is_recent();
        let reading = if may_describe && has_metrics {
            self.shared_reading.get(&self.upstream, &self.login, online, age_max).await
        } else {
            Arc::new(BrokerReading::read(&self.upstream, &self.login, online, has_metrics).await)
        };
        self.brokers_read = Some((reading.read_at, reading.duration()));
        // The readiness can change the findings.
        self.findings = None;
        self.samples.retain(|id, _| reading.responses.iter().any(|response| response.id == *id));
        self.readiness.clear();
        for response in &reading.responses {
            self.readiness.insert(response.id, response.readiness.clone());
            match &response.counters {
                Ok(counters) => {
                    self.samples.entry(response.id).or_default().add(reading.read_at, counters.clone());
                }
                Err(status) => {
                    self.samples.remove(&response.id);
                    if *status == Some(StatusCode::FORBIDDEN) {
                        self.metrics_refusal.begin();
                    }
                }
            }
        }
    }
}

/// Whether the cluster refuses the user with this code. One node may not have the latest users and
/// permissions yet, so a successful response from any other node overrides its refusal.
fn is_refused(nodes: &[NodeView], code: ErrorCode) -> bool {
    nodes.iter().all(|node| node.response.is_err()) && nodes.iter().any(|node| node.code == Some(code))
}

/// Returns a node that denied access to the quorum status but still serves other requests.
fn readable_node(nodes: &[NodeView]) -> Option<String> {
    nodes.iter().find(|node| node.code == Some(ErrorCode::PermissionDenied)).map(|node| node.url.clone())
}

/// The metadata before any node has responded.
pub(super) fn empty_image() -> ClusterImage {
    ClusterImage {
        cluster_id: ClusterId(String::new()),
        quorum_id: None,
        changed_at: None,
        version: Default::default(),
        full: true,
        controller_leader_id: None,
        controller_info: None,
        brokers: Vec::new(),
        broker_configs: Default::default(),
        group_configs: BTreeMap::new(),
        access: Default::default(),
        feature_level: 0,
        topics: Vec::new(),
        deleted_topics: Vec::new(),
        total_partitions: 0,
        active_metadata_nodes: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use common::NodeId;
    use http_api::RaftStatus;
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_page_does_not_wait_for_new_metrics() {
        let upstream = Upstream::new(Vec::new(), None);
        let mut collector = Collector::new(upstream, Login::default(), SharedReading::default());
        let groups = ListedGroups::default();
        collector.collect(&groups, true).await;
        let first = collector.brokers_read;
        assert!(first.is_some(), "without earlier metrics, it waits");
        tokio::time::advance(BROKER_INTERVAL_MAX).await;
        collector.collect(&groups, true).await;
        assert_eq!(collector.brokers_read, first);
        collector.collect(&groups, false).await;
        assert!(collector.brokers_read > first);
    }

    #[test]
    fn a_node_with_old_metadata_does_not_log_out_users() {
        let status: RaftStatus = serde_json::from_value(json!({
            "nodeId": 1, "state": "LEADER", "isLeader": true, "currentTerm": 1, "leaderId": 1,
            "commitIndex": 5, "lastApplied": 5, "lastLogIndex": 5, "snapshotIndex": 0, "purgedIndex": 0,
            "members": [], "replication": {}, "contacts": {}, "storage": "sqlite", "stateDigest": "",
            "stateDigestIndex": 5,
        }))
        .unwrap();
        let node = |response, code| NodeView { id: Some(NodeId(1)), url: String::new(), response, code };
        let refusal = || node(Err("log in".to_owned()), Some(ErrorCode::NotAuthenticated));
        let silent = node(Err("no response".to_owned()), None);
        assert!(is_refused(&[refusal(), silent.clone()], ErrorCode::NotAuthenticated));
        assert!(!is_refused(&[refusal(), node(Ok(status), None)], ErrorCode::NotAuthenticated));
        assert!(!is_refused(&[silent], ErrorCode::NotAuthenticated));
    }
}
