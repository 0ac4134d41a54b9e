//! Collects the state of the cluster from its processes.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use axum::http::{HeaderValue, StatusCode};
use common::{BrokerId, BrokerStatus, pool::Charge};
use explain::Diagnosis;
use http_api::{BrokerInfo, ClusterImage, ErrorCode, TopicInfo, routes};
use metadata_client::{
    HttpError,
    survey::{NodeView, newest},
};
use runtime::{Tasks, clock};
use tokio::time::Instant;

use super::{
    Observed,
    broker_reading::{
        BrokerReadings, BrokerResponse, BrokerUrl, INTERVAL_MIN, NoCounters, Reader, online_brokers,
    },
    features::UsedFeatures,
    findings::DiagnosisReader,
    groups::ListedGroups,
    overview::{BrokerRow, Findings, GroupsSummary, NodeRow, Overview, total_throughput},
    quorum::{LastElection, QuorumReader},
    samples::BrokerSamples,
    topics::TopicTable,
};
use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream, UpstreamError},
};

/// How long an observation waits for the brokers. The next one includes later responses.
const BROKER_PATIENCE: Duration = Duration::from_millis(200);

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
    /// The memory of `image` and of its rows in `topics`.
    _image_memory: Option<Charge>,
    /// When the metadata last did not fit into memory. Each attempt is expensive for the node.
    memory_refusal: Refusal,
    /// The `ETag` of `image`.
    image_tag: Option<HeaderValue>,
    features: Option<UsedFeatures>,
    topics: TopicTable,
    /// Whether `image` has changes that `topics` does not reflect yet.
    has_new_topics: bool,
    /// The last response of each ONLINE broker.
    responses: BTreeMap<BrokerId, Arc<BrokerResponse>>,
    samples: BTreeMap<BrokerId, BrokerSamples>,
    shared_readings: BrokerReadings,
    /// Replaces `shared_readings` if the user may not see the state of the cluster.
    own_readings: BrokerReadings,
    /// When the metadata was last read even if that takes several requests.
    fully_read_at: Option<Instant>,
    diagnoses: DiagnosisReader,
}

/// When a request was last denied for lack of a permission or of memory.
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
    pub(super) fn new(
        upstream: Upstream,
        login: Login,
        shared_readings: BrokerReadings,
        tasks: Tasks,
    ) -> Self {
        Self {
            upstream,
            login,
            quorum: QuorumReader::new(tasks.clone()),
            election: LastElection::default(),
            diagnoses: DiagnosisReader::new(tasks.clone()),
            refusing_nodes: Vec::new(),
            quorum_refusal: Refusal::default(),
            image_refusal: Refusal::default(),
            metrics_refusal: Refusal::default(),
            image: None,
            _image_memory: None,
            memory_refusal: Refusal::default(),
            image_tag: None,
            features: None,
            topics: TopicTable::default(),
            has_new_topics: false,
            responses: BTreeMap::new(),
            samples: BTreeMap::new(),
            shared_readings,
            own_readings: BrokerReadings::new(tasks),
            fully_read_at: None,
        }
    }

    /// Collects the current state. Unavailable parts keep their last known state.
    ///
    /// If `is_urgent` is set, a page is waiting for the result. New broker metrics, which take
    /// longest, are then left to the next call.
    pub(super) async fn collect(&mut self, groups: &ListedGroups, is_urgent: bool) -> Observed {
        let nodes = self.read_quorum().await;
        self.election.update(&self.upstream, &self.login, &nodes).await;
        let interval = self.responses.values().map(|it| it.interval()).min().unwrap_or(INTERVAL_MIN);
        let reads_all = self.fully_read_at.is_none_or(|time| time.elapsed() >= interval);
        if reads_all {
            self.fully_read_at = Some(Instant::now());
        }
        let mut missing = Vec::new();
        let is_login_required = is_refused(&nodes, ErrorCode::NotAuthenticated);
        if self.memory_refusal.is_recent() {
            missing.push("cannot read topics and brokers: the console needs more memory".to_owned());
        } else if !is_login_required && let Err(error) = self.read_image(&nodes, reads_all).await {
            if matches!(error, UpstreamError::NoResponse(HttpError::BodyTooLarge { .. })) {
                self.memory_refusal.begin();
            }
            missing.push(format!("cannot read topics and brokers: {error}"));
        }
        let image = self.image.clone().unwrap_or_default();
        let online = online_brokers(&image);
        let may_describe = nodes.iter().any(|node| node.response.is_ok());
        let patience = if is_urgent { Duration::ZERO } else { BROKER_PATIENCE };
        let has_new_metrics = self.read_brokers(&online, may_describe, patience).await;
        let has_new_topics = mem::take(&mut self.has_new_topics);
        if has_new_topics || has_new_metrics {
            let has_rates = |id: &BrokerId| self.samples.get(id).is_some_and(|it| it.rates().is_some());
            let unmeasured = online.iter().map(|(id, _)| *id).filter(|id| !has_rates(id)).collect();
            self.topics.update(&image.topics, has_new_topics, &self.samples, &unmeasured);
        }
        let silent = online.iter().filter(|(id, _)| self.is_silent(*id));
        missing
            .extend(silent.map(|(id, _)| format!("broker {id} does not respond; totals do not include it")));
        missing.extend(groups.error.clone());
        let diagnosis = self.diagnoses.read(&self.upstream, &self.login, &nodes).await;
        // The rules would report the quorum as missing.
        let diagnosis = (!is_refused(&nodes, ErrorCode::PermissionDenied)).then_some(diagnosis);
        self.summarize(&nodes, image, groups, diagnosis, missing, is_login_required)
    }

    /// Whether the last request for the metrics of a broker failed.
    fn is_silent(&self, id: BrokerId) -> bool {
        self.responses.get(&id).is_some_and(|it| matches!(it.counters, Err(NoCounters::Failed)))
    }

    fn summarize(
        &mut self,
        nodes: &[NodeView],
        image: Arc<ClusterImage>,
        groups: &ListedGroups,
        diagnosis: Option<Arc<Diagnosis>>,
        missing: Vec<String>,
        is_login_required: bool,
    ) -> Observed {
        let time = clock::unix_ms();
        let throughput = total_throughput(self.samples.values(), online_brokers(&image).len());
        let overview = Overview {
            time,
            cluster_id: image.cluster_id.to_string(),
            version: image.version.0,
            term: newest(nodes).map(|(status, _)| status.current_term.0),
            last_election: self.election.get().cloned(),
            findings: Findings::new(diagnosis.as_deref(), &image),
            features: self.features,
            nodes: NodeRow::all(nodes),
            brokers: image
                .brokers
                .iter()
                .map(|broker| self.broker_row(broker, diagnosis.as_deref()))
                .collect(),
            topics: self.topics.summary(),
            groups: GroupsSummary::new(groups),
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
            has_metadata: self.image.is_some(),
            image,
            silent_brokers: self.responses.iter().filter(|(_, it)| !it.responds).map(|(id, _)| *id).collect(),
            diagnosis,
            topics: self.topics.rows(),
            groups: Arc::clone(&groups.all),
            counters: self.samples.values().filter_map(BrokerSamples::newest).cloned().collect(),
        }
    }

    fn broker_row(&self, broker: &BrokerInfo, diagnosis: Option<&Diagnosis>) -> BrokerRow {
        // The image has no heartbeats.
        let mut known = diagnosis.and_then(|it| it.cluster.as_ref()).into_iter().flat_map(|it| &it.brokers);
        let known = known.find(|it| it.broker_id == broker.broker_id && it.status == BrokerStatus::Offline);
        let broker = &BrokerInfo { last_heartbeat: known.and_then(|it| it.last_heartbeat), ..broker.clone() };
        BrokerRow::new(broker, self.samples.get(&broker.broker_id), self.is_silent(broker.broker_id))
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
                let (image, memory) = self.read_visible_topics(&url).await?;
                self.set_image(image, memory);
            }
            return Ok(());
        }
        let tag = self.image_tag.clone();
        let read =
            self.upstream.get_changed::<ClusterImage>(&self.login, &url, routes::GET_CLUSTER.path, tag).await;
        match read {
            Ok(None) => {}
            Ok(Some((image, memory, tag))) => {
                self.upstream.set_brokers(&image.brokers);
                self.set_image(image, memory);
                self.image_tag = tag;
            }
            Err(error) if error.code() == Some(ErrorCode::PermissionDenied) => {
                self.image_refusal.begin();
                let (image, memory) = self.read_visible_topics(&url).await?;
                self.set_image(image, memory);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn set_image(&mut self, image: ClusterImage, memory: Charge) {
        self._image_memory = Some(memory);
        self.features = UsedFeatures::of(&image);
        self.image = Some(Arc::new(image));
        self.has_new_topics = true;
    }

    /// Reads the topics that a user with few permissions may see.
    async fn read_visible_topics(&self, url: &str) -> Result<(ClusterImage, Charge), UpstreamError> {
        let brokers: Vec<BrokerInfo> =
            self.upstream.get(&self.login, url, routes::LIST_BROKERS.path, READ_TIMEOUT).await?;
        let (topics, memory): (Vec<TopicInfo>, _) =
            self.upstream.get_charged(&self.login, url, routes::LIST_TOPICS.path, READ_TIMEOUT).await?;
        self.upstream.set_brokers(&brokers);
        let total_partitions = topics.iter().map(|topic| topic.partitions.len()).sum();
        Ok((ClusterImage { brokers, topics, total_partitions, ..ClusterImage::default() }, memory))
    }

    /// Takes over the latest metrics of the brokers, and returns whether any changed.
    /// `may_describe` indicates whether the metadata nodes let the user see the cluster state. The
    /// metrics require the same permission.
    async fn read_brokers(&mut self, online: &[BrokerUrl], may_describe: bool, patience: Duration) -> bool {
        let has_metrics = !self.metrics_refusal.is_recent() && !self.quorum_refusal.is_recent();
        let reader = Reader { upstream: self.upstream.clone(), login: self.login.clone(), has_metrics };
        let readings = if may_describe && has_metrics { &self.shared_readings } else { &self.own_readings };
        // The throughput is unknown until the second response.
        let is_hurried = |id| self.samples.get(&id).is_none_or(|samples| samples.rates().is_none());
        let responses = readings.get(&reader, online, is_hurried, patience).await;
        let known = self.responses.len();
        self.responses.retain(|id, _| online.iter().any(|(other, _)| other == id));
        self.samples.retain(|id, _| self.responses.contains_key(id));
        let mut has_changed = self.responses.len() < known;
        for (id, response) in responses {
            if self.responses.get(&id).is_some_and(|known| known.read_at >= response.read_at) {
                continue;
            }
            match &response.counters {
                Ok(counters) => {
                    self.samples.entry(id).or_default().add(response.read_at, Arc::clone(counters))
                }
                Err(reason) => {
                    self.samples.remove(&id);
                    if matches!(reason, NoCounters::Refused(_, StatusCode::FORBIDDEN)) {
                        self.metrics_refusal.begin();
                    }
                }
            }
            self.responses.insert(id, response);
            has_changed = true;
        }
        has_changed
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

#[cfg(test)]
mod tests {
    use std::future::pending;

    use axum::{Router, extract::Request};
    use common::NodeId;
    use http_api::RaftStatus;
    use http_server::{HttpLimits, KnownHosts};
    use serde_json::{Value, json};
    use tokio::time::timeout;

    use super::*;

    /// Like a broker next to one that hangs: it responds only if it needs no other broker.
    async fn respond(request: Request) -> &'static str {
        if request.uri().path() == routes::METRICS.path && request.uri().query() != Some("local=true") {
            pending::<()>().await;
        }
        "dmq_log_size_bytes 7"
    }

    /// A collector for brokers on these ports. Each leads one topic.
    fn collector(ports: [u16; 2], tasks: &Tasks) -> Collector {
        let uuid = "00000000-0000-0000-0000-000000000001";
        let mut image = ClusterImage::default();
        for (id, port) in (101..).zip(ports) {
            let broker = json!({
                "brokerId": id, "brokerEpoch": 1, "incarnationId": uuid, "host": "127.0.0.1", "port": port,
                "status": "ONLINE", "leaderPartitions": 1, "replicaPartitions": 1,
            });
            let topic = json!({
                "topicName": format!("t{id}"), "topicId": uuid, "numPartitions": 1, "replicationFactor": 1,
                "partitions": [{
                    "id": 0, "leader": id, "leaderEpoch": 1, "partitionEpoch": 1, "replicas": [id], "isr": [id],
                }],
            });
            image.brokers.push(serde_json::from_value(broker).unwrap());
            image.topics.push(serde_json::from_value(topic).unwrap());
        }
        let upstream = Upstream::new(Vec::new(), None);
        let shared = BrokerReadings::new(tasks.clone());
        let mut collector = Collector::new(upstream, Login::default(), shared, tasks.clone());
        let memory = collector.upstream.memory().try_charge(0).unwrap();
        collector.set_image(image, memory);
        collector
    }

    #[tokio::test]
    async fn a_hung_broker_removes_only_its_own_figures() {
        let tasks = Tasks::new();
        let groups = ListedGroups::default();
        let working = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let hung = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let mut collector = collector([&working, &hung].map(|it| it.local_addr().unwrap().port()), &tasks);
        let router = Router::new().fallback(respond);
        http_server::serve(&tasks, working, router, HttpLimits::default(), KnownHosts::default());

        collector.collect(&groups, true).await;
        assert!(collector.responses.is_empty(), "a page does not wait for new metrics");
        let observe = async {
            loop {
                let observed = collector.collect(&groups, false).await;
                if collector.is_silent(BrokerId(102)) && observed.throughput.records_in.is_some() {
                    break observed;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let observed = timeout(Duration::from_secs(60), observe).await.expect("broker 101 has figures");
        let overview: Value = serde_json::from_slice(&observed.json).unwrap();
        let sizes = [0, 1].map(|index| overview["brokers"][index]["sizeBytes"].as_f64());
        assert_eq!(sizes, [Some(7.0), None]);
        assert_eq!(overview["throughput"]["isPartial"], true);
        assert_eq!(overview["missing"], json!(["broker 102 does not respond; totals do not include it"]));
        assert_eq!(observed.topics.iter().map(|row| row.is_partial).collect::<Vec<_>>(), [false, true]);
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
