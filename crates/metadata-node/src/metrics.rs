//! The Prometheus metrics of a metadata node. Metrics that Kafka's exporters also provide keep
//! their names, labels and meaning. Other names start with `dmq_`. Units are seconds and bytes.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::http::StatusCode;
use common::BrokerStatus;
use runtime::{
    budget::PoolCollector,
    metrics::{Counter, Family, Histogram, Scrape, scrape_process},
};

use crate::{
    raft::{Consensus, Role},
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
    requests: Family<RequestLabels, Histogram>,
    /// The pools are created after the store, which needs its metrics first.
    pools: OnceLock<PoolCollector>,
    pub(crate) controller: ControllerMetrics,
    pub(crate) store: Arc<StoreMetrics>,
}

type RequestLabels = [(&'static str, String); 2];

/// The metrics of one path of the REST API.
pub(crate) struct RouteMetrics {
    api: String,
    family: Family<RequestLabels, Histogram>,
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
            let labels = [("api", self.api.clone()), ("status", format!("{class}xx"))];
            self.family.get_or_create(&labels).clone()
        });
        histogram.observe(elapsed.as_secs_f64());
    }
}

#[derive(Default)]
pub(crate) struct ControllerMetrics {
    pub(crate) heartbeats: Counter,
    pub(crate) fenced_silent: Counter,
    pub(crate) fenced_gone: Counter,
    pub(crate) terms_led: Counter,
    pub(crate) pushes: Counter,
    pub(crate) pushes_failed: Counter,
}

/// The metrics of the store's writer.
pub(crate) struct StoreMetrics {
    commit_seconds: Histogram,
    commit_rows: Histogram,
    reconnects: Counter,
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
        Self {
            requests: Family::new_with_constructor(|| Histogram::new(REQUEST_SECONDS)),
            pools: OnceLock::new(),
            controller: ControllerMetrics::default(),
            store: Arc::default(),
        }
    }
}

impl Metrics {
    pub(crate) fn route(&self, api: &str) -> Arc<RouteMetrics> {
        let classes = std::array::from_fn(|_| OnceLock::new());
        Arc::new(RouteMetrics { api: api.to_owned(), family: self.requests.clone(), classes })
    }

    /// Adds the metrics of the pools. Later calls have no effect.
    pub(crate) fn report_pools(&self, pools: PoolCollector) {
        self.pools.get_or_init(|| pools);
    }

    /// Returns the text of `GET /metrics`.
    pub(crate) fn scrape(&self, consensus: &Consensus, store: &Store) -> Scrape {
        let mut scrape = scrape_process();
        scrape.recorded(
            "dmq_request_duration_seconds",
            "Response times of REST requests, by path and class of status.",
            &self.requests,
        );
        write_metadata(&mut scrape, consensus);
        write_quorum(&mut scrape, consensus, store);
        consensus.raft_metrics().write_metrics(&mut scrape);
        self.controller.write_metrics(&mut scrape);
        self.store.write_metrics(&mut scrape);
        if let Some(pools) = self.pools.get() {
            pools.write_metrics(&mut scrape);
        }
        scrape
    }
}

fn write_metadata(scrape: &mut Scrape, consensus: &Consensus) {
    let leads = consensus.leader().is_self;
    scrape.gauge(
        "kafka_controller_kafkacontroller_activecontrollercount",
        "1 on the controller, 0 elsewhere.",
        leads,
    );
    consensus.read(|state| {
        let count = |status| state.brokers().filter(|it| it.status == status).count();
        // Dashboards for kafka_exporter expect this series only once in a cluster.
        scrape.gauge(
            "kafka_brokers",
            "Brokers that are not OFFLINE; only the controller exposes this metric",
            leads.then(|| state.broker_count() - count(BrokerStatus::Offline)),
        );
        scrape.gauge(
            "dmq_brokers_registered",
            "Registered brokers, including OFFLINE ones.",
            state.broker_count(),
        );
        scrape.gauge("dmq_brokers_online", "Brokers that are ONLINE.", count(BrokerStatus::Online));
        let demoted = state.brokers().filter(|it| it.status == BrokerStatus::Online && it.demotion.is_some());
        scrape.gauge(
            "dmq_brokers_demoted",
            "ONLINE brokers that are slow or half connected.",
            demoted.count(),
        );
        scrape.gauge("dmq_topics", "Topics.", state.topic_count());
        scrape.gauge("dmq_partitions", "Partitions of all topics.", state.total_partitions());
        scrape.gauge(
            "kafka_controller_kafkacontroller_offlinepartitionscount",
            "Partitions without a leader.",
            state.offline_partitions(),
        );
        scrape.gauge(
            "dmq_under_replicated_partitions",
            "Partitions whose ISR lacks a replica.",
            state.under_replicated_partitions(),
        );
        scrape.gauge(
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
            "Partitions not led by their preferred leader.",
            state.non_preferred_partitions(),
        );
        scrape.gauge("dmq_metadata_version", "Raft index of the last metadata change.", state.version().0);
    });
    consensus.read_keys(|kv, _| {
        scrape.gauge("dmq_kv_keys", "Keys in the key-value store.", kv.len());
        scrape.gauge("dmq_kv_size_bytes", "Size of all keys and values in the key-value store.", kv.bytes());
        scrape.gauge("dmq_kv_sessions", "Sessions of the key-value store.", kv.session_count());
    });
}

fn write_quorum(scrape: &mut Scrape, consensus: &Consensus, store: &Store) {
    let status = consensus.status();
    let role = match status.role {
        Role::Learner => "observer",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    };
    scrape.each(&[role], |role| vec![("current_state", (*role).to_owned())]).gauge(
        "kafka_server_raftmetrics_current_state",
        "Always 1; the label is the role: leader, follower, candidate, or observer for a learner",
        |_| 1,
    );
    scrape.gauge(
        "kafka_server_raftmetrics_current_leader",
        "Node id of the known leader, -1 if none is known.",
        status.leader_id.map_or(-1, |id| i64::try_from(id.0).unwrap_or(i64::MAX)),
    );
    scrape.gauge("kafka_server_raftmetrics_current_epoch", "Raft term.", status.current_term.0);
    scrape.gauge(
        "kafka_server_raftmetrics_high_watermark",
        "Last Raft index known to be committed.",
        status.commit_index,
    );
    scrape.gauge(
        "kafka_server_raftmetrics_log_end_offset",
        "Last Raft index in the log.",
        status.last_log_index,
    );
    scrape.gauge("dmq_raft_snapshot_index", "Last Raft index of the newest snapshot.", status.snapshot_index);
    scrape.gauge(
        "dmq_raft_apply_lag",
        "Committed entries not yet applied.",
        status.commit_index.saturating_sub(status.last_applied),
    );
    scrape.gauge(
        "dmq_raft_election_timeout_seconds",
        "Longest election timeout at present; above the configured one while the quorum is slow.",
        consensus.election_timeout().as_secs_f64(),
    );
    scrape.gauge(
        "dmq_sql_available",
        "1 if the database accepts writes, 0 if the node waits for it or has refused it.",
        store.is_working(),
    );
    scrape.gauge(
        "dmq_sql_queue_length",
        "Operations that wait for the writer of the database.",
        store.gauges().queue_length(),
    );
    scrape.gauge(
        "dmq_sql_projection_lag",
        "Applied entries whose changes are not in the SQL tables yet.",
        status.last_applied.saturating_sub(store.gauges().projected_index()),
    );
}

impl ControllerMetrics {
    fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.counter("dmq_heartbeats", "Heartbeats received from brokers.", self.heartbeats.get());
        scrape.counter(
            "dmq_brokers_fenced_silent",
            "Brokers fenced because their session expired.",
            self.fenced_silent.get(),
        );
        scrape.counter(
            "dmq_brokers_fenced_gone",
            "Brokers fenced because their process had ended.",
            self.fenced_gone.get(),
        );
        scrape.counter(
            "dmq_controller_reigns",
            "Times this node became the controller.",
            self.terms_led.get(),
        );
        scrape.counter("dmq_pushes", "Successful pushes to brokers.", self.pushes.get());
        scrape.counter(
            "dmq_pushes_failed",
            "Failed pushes to brokers; brokers also pull the metadata.",
            self.pushes_failed.get(),
        );
    }
}

impl StoreMetrics {
    fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.recorded("dmq_sql_commit_seconds", "Commit times of the database.", &self.commit_seconds);
        scrape.recorded("dmq_sql_commit_rows", "Rows per commit.", &self.commit_rows);
        scrape.counter("dmq_sql_reconnects", "Restored connections to the database.", self.reconnects.get());
    }
}
