//! The Prometheus metrics of a metadata node. Metrics that Kafka's exporters also provide keep
//! their names, labels and meaning. Other names start with `dmq_`. Units are seconds and bytes.

use std::{
    fmt,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use axum::http::StatusCode;
use common::BrokerStatus;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric},
    metrics::{
        MetricType,
        counter::Counter,
        family::{Family, MetricConstructor},
        gauge::{ConstGauge, Gauge},
        histogram::Histogram,
    },
    registry::Registry,
};
use runtime::budget::PoolCollector;

use crate::{
    raft::{Consensus, ProposalRates, Role},
    store::{Store, StoreObserver},
};

/// The bucket upper bounds for request latency, in seconds.
const REQUEST_SECONDS: [f64; 12] =
    [0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 5.0];

/// The bucket upper bounds for commit latency, in seconds.
const COMMIT_SECONDS: [f64; 11] = [0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.1, 0.5, 2.0];

/// The bucket upper bounds for rows per commit.
const COMMIT_ROWS: [f64; 8] = [1.0, 2.0, 5.0, 10.0, 50.0, 100.0, 500.0, 2_000.0];

/// All metrics of a node.
pub(crate) struct Metrics {
    process: runtime::metrics::Metrics,
    requests: Family<RequestLabels, Histogram, RequestHistogram>,
    state: StateGauges,
    pools: NodePools,
    pub(crate) controller: ControllerMetrics,
    pub(crate) store: Arc<StoreMetrics>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    api: String,
    status: String,
}

#[derive(Clone)]
struct RequestHistogram;

impl MetricConstructor<Histogram> for RequestHistogram {
    fn new_metric(&self) -> Histogram {
        Histogram::new(REQUEST_SECONDS)
    }
}

/// The metrics of one path of the REST API.
pub(crate) struct RouteMetrics {
    api: String,
    family: Family<RequestLabels, Histogram, RequestHistogram>,
    /// The histograms of the status classes 1xx to 5xx. Each is created with its first response.
    classes: [OnceLock<Histogram>; 5],
}

impl RouteMetrics {
    /// Records a response.
    pub(crate) fn observe(&self, status: StatusCode, elapsed: Duration) {
        let class = usize::from(status.as_u16() / 100);
        let Some(slot) = self.classes.get(class.saturating_sub(1)) else {
            return;
        };
        let histogram = slot.get_or_init(|| {
            let labels = RequestLabels { api: self.api.clone(), status: format!("{class}xx") };
            self.family.get_or_create(&labels).clone()
        });
        histogram.observe(elapsed.as_secs_f64());
    }
}

/// Gauges and counters that are read from the state of the node at each scrape.
#[derive(Default)]
struct StateGauges {
    live_brokers: LiveBrokers,
    brokers_registered: Gauge,
    brokers_online: Gauge,
    topics: Gauge,
    partitions: Gauge,
    offline_partitions: Gauge,
    under_replicated_partitions: Gauge,
    non_preferred_partitions: Gauge,
    metadata_version: Gauge,
    active_controller: Gauge,
    raft_state: RaftState,
    raft_leader: Gauge,
    raft_term: Gauge,
    raft_commit_index: Gauge,
    raft_last_log_index: Gauge,
    raft_snapshot_index: Gauge,
    raft_apply_lag: Gauge,
    store_available: Gauge,
    store_queue: Gauge,
    projection_lag: Gauge,
    kv_keys: Gauge,
    kv_bytes: Gauge,
    kv_sessions: Gauge,
    proposals: Counter,
    proposals_unknown: Counter,
    commit_seconds: Counter<f64, AtomicU64>,
    leader_changes: Counter,
    early_elections: Counter,
    rpcs_refused: Counter,
    snapshots_installed: Counter,
    unclean_elections: Counter,
    election_timeout: Gauge<f64, AtomicU64>,
    append_records_rate: Gauge<f64, AtomicU64>,
    commit_latency_avg: Gauge<f64, AtomicU64>,
}

/// The metric `kafka_brokers`, which kafka_exporter also has. All nodes know the number, but only
/// the controller exposes it. This keeps sums over all nodes correct, as well as dashboards that
/// expect one exporter per cluster.
#[derive(Debug, Clone)]
struct LiveBrokers(Arc<AtomicI64>);

impl LiveBrokers {
    const NOT_EXPOSED: i64 = -1;

    fn set(&self, count: Option<usize>) {
        let count = count.map(|count| i64::try_from(count).unwrap_or(i64::MAX));
        self.0.store(count.unwrap_or(Self::NOT_EXPOSED), Ordering::Relaxed);
    }
}

impl Default for LiveBrokers {
    fn default() -> Self {
        Self(Arc::new(AtomicI64::new(Self::NOT_EXPOSED)))
    }
}

impl Collector for LiveBrokers {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let count = self.0.load(Ordering::Relaxed);
        if count == Self::NOT_EXPOSED {
            return Ok(());
        }
        let help = "Brokers that are not OFFLINE; only the controller exposes this metric";
        let metric = encoder.encode_descriptor("kafka_brokers", help, None, MetricType::Gauge)?;
        ConstGauge::new(count).encode(metric)
    }
}

/// The role of the node in the quorum. As in Kafka's JMX exporters, it is a label.
#[derive(Debug, Clone, Default)]
struct RaftState(Arc<Mutex<&'static str>>);

impl RaftState {
    fn set(&self, role: Role) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = match role {
            Role::Learner => "observer",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        };
    }
}

impl Collector for RaftState {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let labels = [("current_state", *self.0.lock().unwrap_or_else(PoisonError::into_inner))];
        let name = "kafka_server_raftmetrics_current_state";
        let help = "Always 1; the label is the role: leader, follower, candidate, or observer for a learner";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(1_i64).encode(family.encode_family(&labels)?)
    }
}

/// The pools of the node. They are created after the registry, which the store needs first.
#[derive(Debug, Clone, Default)]
struct NodePools(Arc<OnceLock<PoolCollector>>);

impl Collector for NodePools {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0.get().map_or(Ok(()), |pools| pools.encode(encoder))
    }
}

#[derive(Default)]
pub(crate) struct ControllerMetrics {
    /// Received heartbeats.
    pub(crate) heartbeats: Counter,
    /// Brokers that were fenced because their session expired.
    pub(crate) fenced_silent: Counter,
    /// Brokers that were fenced because their process had ended.
    pub(crate) fenced_gone: Counter,
    /// The number of times that this node has become the controller.
    pub(crate) terms_led: Counter,
    /// Successful pushes.
    pub(crate) pushes: Counter,
    pub(crate) pushes_failed: Counter,
}

/// The metrics of the store's writer.
pub(crate) struct StoreMetrics {
    commit_seconds: Histogram,
    commit_rows: Histogram,
    reconnects: Counter<u64, AtomicU64>,
}

impl Default for StoreMetrics {
    fn default() -> Self {
        Self {
            commit_seconds: Histogram::new(COMMIT_SECONDS),
            commit_rows: Histogram::new(COMMIT_ROWS),
            reconnects: Counter::default(),
        }
    }
}

impl StoreObserver for StoreMetrics {
    #[expect(clippy::cast_precision_loss, reason = "rows of one transaction are few")]
    fn committed(&self, elapsed: Duration, rows: usize) {
        self.commit_seconds.observe(elapsed.as_secs_f64());
        self.commit_rows.observe(rows as f64);
    }

    fn reconnected(&self) {
        self.reconnects.inc();
    }
}

impl Default for Metrics {
    fn default() -> Self {
        let requests = Family::new_with_constructor(RequestHistogram);
        let state = StateGauges::default();
        let controller = ControllerMetrics::default();
        let store = Arc::new(StoreMetrics::default());
        let pools = NodePools::default();
        let process = runtime::metrics::Metrics::new(|registry| {
            registry.register(
                "dmq_request_duration_seconds",
                "Response times of REST requests, by path and class of status",
                requests.clone(),
            );
            state.register(registry);
            controller.register(registry);
            store.register(registry);
            registry.register_collector(Box::new(pools.clone()));
        });
        Self { process, requests, state, pools, controller, store }
    }
}

impl Metrics {
    pub(crate) fn route(&self, api: &str) -> Arc<RouteMetrics> {
        let classes = std::array::from_fn(|_| OnceLock::new());
        Arc::new(RouteMetrics { api: api.to_owned(), family: self.requests.clone(), classes })
    }

    /// Adds the metrics of the pools. Later calls have no effect.
    pub(crate) fn report_pools(&self, pools: PoolCollector) {
        self.pools.0.get_or_init(|| pools);
    }

    /// Returns the text of `GET /metrics`.
    pub(crate) fn encode(&self, consensus: &Consensus, store: &Store) -> String {
        self.state.read(consensus, store);
        self.process.encode()
    }
}

impl StateGauges {
    fn register(&self, registry: &mut Registry) {
        let mut gauge = |name: &str, help: &str, gauge: &Gauge| registry.register(name, help, gauge.clone());
        gauge(
            "dmq_brokers_registered",
            "Registered brokers, including OFFLINE ones",
            &self.brokers_registered,
        );
        gauge("dmq_brokers_online", "Brokers that are ONLINE", &self.brokers_online);
        gauge("dmq_topics", "Topics", &self.topics);
        gauge("dmq_partitions", "Partitions of all topics", &self.partitions);
        gauge(
            "kafka_controller_kafkacontroller_activecontrollercount",
            "1 on the controller, 0 elsewhere",
            &self.active_controller,
        );
        gauge(
            "kafka_controller_kafkacontroller_offlinepartitionscount",
            "Partitions without a leader",
            &self.offline_partitions,
        );
        gauge(
            "dmq_under_replicated_partitions",
            "Partitions whose ISR lacks a replica",
            &self.under_replicated_partitions,
        );
        gauge(
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
            "Partitions not led by their preferred leader",
            &self.non_preferred_partitions,
        );
        gauge("dmq_metadata_version", "Raft index of the last metadata change", &self.metadata_version);
        gauge(
            "kafka_server_raftmetrics_current_leader",
            "Node id of the known leader, -1 if none is known",
            &self.raft_leader,
        );
        gauge("kafka_server_raftmetrics_current_epoch", "Raft term", &self.raft_term);
        gauge(
            "kafka_server_raftmetrics_high_watermark",
            "Last Raft index known to be committed",
            &self.raft_commit_index,
        );
        gauge(
            "kafka_server_raftmetrics_log_end_offset",
            "Last Raft index in the log",
            &self.raft_last_log_index,
        );
        gauge("dmq_raft_snapshot_index", "Last Raft index of the newest snapshot", &self.raft_snapshot_index);
        gauge("dmq_raft_apply_lag", "Committed entries not yet applied", &self.raft_apply_lag);
        gauge(
            "dmq_sql_available",
            "1 if the database accepts writes, 0 if the node waits for it or has refused it",
            &self.store_available,
        );
        gauge(
            "dmq_sql_queue_length",
            "Operations that wait for the writer of the database",
            &self.store_queue,
        );
        gauge(
            "dmq_sql_projection_lag",
            "Applied entries whose changes are not in the SQL tables yet",
            &self.projection_lag,
        );
        self.register_key_values(registry);
        self.register_raft_counters(registry);
        self.register_times(registry);
        registry.register_collector(Box::new(self.live_brokers.clone()));
        registry.register_collector(Box::new(self.raft_state.clone()));
    }

    fn register_key_values(&self, registry: &mut Registry) {
        let mut gauge = |name: &str, help: &str, gauge: &Gauge| registry.register(name, help, gauge.clone());
        gauge("dmq_kv_keys", "Keys in the key-value store", &self.kv_keys);
        gauge("dmq_kv_size_bytes", "Size of all keys and values in the key-value store", &self.kv_bytes);
        gauge("dmq_kv_sessions", "Sessions of the key-value store", &self.kv_sessions);
    }

    fn register_raft_counters(&self, registry: &mut Registry) {
        let mut counter =
            |name: &str, help: &str, counter: &Counter| registry.register(name, help, counter.clone());
        counter("dmq_raft_proposals", "Proposals with an outcome", &self.proposals);
        counter("dmq_raft_proposals_unknown", "Proposals whose outcome is unknown", &self.proposals_unknown);
        counter("dmq_raft_leader_changes", "Changes of the leader or its term", &self.leader_changes);
        counter(
            "dmq_raft_early_elections",
            "Elections started early because the leader's process had ended",
            &self.early_elections,
        );
        counter("dmq_raft_rpcs_refused", "RPCs from other nodes that were refused", &self.rpcs_refused);
        counter(
            "dmq_raft_snapshots_installed",
            "Snapshots from a leader that replaced this node's state",
            &self.snapshots_installed,
        );
        counter(
            "kafka_controller_controllerstats_uncleanleaderelections",
            "Elected leaders that may lack acknowledged records; the controller that proposed the election \
             exposes this metric",
            &self.unclean_elections,
        );
    }

    fn register_times(&self, registry: &mut Registry) {
        registry.register(
            "dmq_raft_commit_seconds",
            "Total time from proposal to outcome",
            self.commit_seconds.clone(),
        );
        registry.register(
            "dmq_raft_election_timeout_seconds",
            "Longest election timeout at present; above the configured one while the quorum is slow",
            self.election_timeout.clone(),
        );
        registry.register(
            "kafka_server_raftmetrics_append_records_rate",
            "Entries per second that this node proposed as leader, over the last 30 to 60 s",
            self.append_records_rate.clone(),
        );
        registry.register(
            "kafka_server_raftmetrics_commit_latency_avg",
            "Average time in ms from proposal to outcome, over the last 30 to 60 s; NaN if nothing was \
             proposed",
            self.commit_latency_avg.clone(),
        );
    }

    fn read(&self, consensus: &Consensus, store: &Store) {
        let leads = consensus.leader().is_self;
        consensus.read(|state| {
            let count = |is: fn(BrokerStatus) -> bool| state.brokers().filter(|it| is(it.status)).count();
            let online = count(|status| status == BrokerStatus::Online);
            let live = count(|status| status != BrokerStatus::Offline);
            self.live_brokers.set(leads.then_some(live));
            set(&self.brokers_registered, state.broker_count());
            set(&self.brokers_online, online);
            set(&self.topics, state.topic_count());
            set(&self.partitions, state.total_partitions());
            set(&self.offline_partitions, state.offline_partitions());
            set(&self.under_replicated_partitions, state.under_replicated_partitions());
            set(&self.non_preferred_partitions, state.non_preferred_partitions());
            set(&self.metadata_version, state.version().0);
        });
        consensus.read_keys(|kv, _| {
            set(&self.kv_keys, kv.len());
            set(&self.kv_bytes, kv.bytes());
            set(&self.kv_sessions, kv.session_count());
        });
        let status = consensus.status();
        self.active_controller.set(i64::from(leads));
        self.raft_state.set(status.role);
        self.raft_leader.set(status.leader_id.map_or(-1, |id| i64::try_from(id.0).unwrap_or(i64::MAX)));
        set(&self.raft_term, status.current_term.0);
        set(&self.raft_commit_index, status.commit_index);
        set(&self.raft_last_log_index, status.last_log_index);
        set(&self.raft_snapshot_index, status.snapshot_index);
        set(&self.raft_apply_lag, status.commit_index.saturating_sub(status.last_applied));
        let gauges = store.gauges();
        set(&self.store_available, u64::from(store.is_working()));
        set(&self.store_queue, gauges.queue_length());
        set(&self.projection_lag, status.last_applied.saturating_sub(gauges.projected_index()));
        let raft_metrics = consensus.raft_metrics();
        let count = |counter: &Counter, value| counter.inner().store(value, Ordering::Relaxed);
        count(&self.proposals, raft_metrics.proposals());
        count(&self.proposals_unknown, raft_metrics.proposals_unknown());
        count(&self.leader_changes, raft_metrics.leader_changes());
        count(&self.early_elections, raft_metrics.early_elections());
        count(&self.rpcs_refused, raft_metrics.rpcs_refused());
        count(&self.snapshots_installed, raft_metrics.snapshots_installed());
        count(&self.unclean_elections, raft_metrics.unclean_elections());
        // A counter of floats stores the bits of its value.
        let commit_seconds = Duration::from_micros(raft_metrics.commit_micros()).as_secs_f64();
        self.commit_seconds.inner().store(commit_seconds.to_bits(), Ordering::Relaxed);
        self.election_timeout.set(consensus.election_timeout().as_secs_f64());
        let ProposalRates { per_second, latency_avg } = raft_metrics.recent_rates();
        self.append_records_rate.set(per_second);
        self.commit_latency_avg.set(latency_avg.map_or(f64::NAN, |avg| avg.as_secs_f64() * 1_000.0));
    }
}

/// Sets a gauge. The value saturates at `i64::MAX`, because gauges are signed.
fn set<N: TryInto<i64>>(gauge: &Gauge, value: N) {
    gauge.set(value.try_into().unwrap_or(i64::MAX));
}

impl ControllerMetrics {
    fn register(&self, registry: &mut Registry) {
        let mut counter =
            |name: &str, help: &str, counter: &Counter| registry.register(name, help, counter.clone());
        counter("dmq_heartbeats", "Heartbeats received from brokers", &self.heartbeats);
        counter(
            "dmq_brokers_fenced_silent",
            "Brokers fenced because their session expired",
            &self.fenced_silent,
        );
        counter(
            "dmq_brokers_fenced_gone",
            "Brokers fenced because their process had ended",
            &self.fenced_gone,
        );
        counter("dmq_controller_reigns", "Times this node became the controller", &self.terms_led);
        counter("dmq_pushes", "Successful pushes to brokers", &self.pushes);
        counter(
            "dmq_pushes_failed",
            "Failed pushes to brokers; brokers also pull the metadata",
            &self.pushes_failed,
        );
    }
}

impl StoreMetrics {
    fn register(&self, registry: &mut Registry) {
        registry.register(
            "dmq_sql_commit_seconds",
            "Commit times of the database",
            self.commit_seconds.clone(),
        );
        registry.register("dmq_sql_commit_rows", "Rows per commit", self.commit_rows.clone());
        registry.register(
            "dmq_sql_reconnects",
            "Restored connections to the database",
            self.reconnects.clone(),
        );
    }
}
