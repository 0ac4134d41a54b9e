//! [`Controller`]: the interface between the REST handlers and the tasks of the controller.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use common::{Broker, BrokerEpoch, BrokerId, BrokerPublicKey, BrokerStatus, MetadataVersion, Term};
use http_api::RegisterBrokerRequest;
use metadata_client::HttpClient;
use metadata_core::{
    State,
    health::{BrokerCondition, HealthReport},
};
use runtime::{StopSignal, TaskKind, Tasks};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use super::{
    context::{ControllerConfig, LeaderContext},
    leader_term::{LeaderRequest, LeaderTerm},
    probe::ProbeResult,
    sessions::HeartbeatRecord,
};
use crate::{metrics::Metrics, raft::Consensus};

/// The maximum number of queued requests, each of which concerns one broker. Dropping a request
/// when the queue is full is safe: a returning broker's next heartbeat repeats it, and the process
/// watch detects a failed broker anyway.
const REQUESTS_MAX: usize = 4_096;

/// The minimum interval between two report-triggered checks of the same broker.
const CHECK_PAUSE: Duration = Duration::from_millis(200);

/// A handle to the controller's tasks. Cheap to clone; all clones share one state. It has no effect
/// while this node is not the controller.
#[derive(Clone)]
pub(crate) struct Controller {
    context: Arc<LeaderContext>,
    requests: mpsc::Sender<LeaderRequest>,
    /// The time of the last report-triggered check of each broker.
    recent_checks: Arc<Mutex<BTreeMap<BrokerId, Instant>>>,
    heartbeats: watch::Sender<()>,
}

impl Controller {
    /// Starts the task that does the controller's work whenever this node leads.
    pub(crate) fn start(
        consensus: Consensus,
        metrics: Arc<Metrics>,
        config: ControllerConfig,
        tasks: &Tasks,
    ) -> Self {
        let (requests, mut receiver) = mpsc::channel(REQUESTS_MAX);
        let context = Arc::new(LeaderContext::new(consensus, metrics, config));
        let task_context = Arc::clone(&context);
        tasks.spawn(TaskKind::Coordinator, "controller", |stop| async move {
            run(task_context, &mut receiver, stop).await;
        });
        Self { context, requests, recent_checks: Arc::default(), heartbeats: watch::Sender::new(()) }
    }

    /// Returns the replication factor of a new topic that asks for `requested`.
    pub(crate) fn cap_replication_factor(&self, requested: i16) -> i16 {
        self.context.config.replication_factor_cap.map_or(requested, |cap| requested.min(cap))
    }

    /// Records a heartbeat of a broker's current registration in `term`. `metadata_version` is the
    /// version that the broker reported, if any, and `newest` is the controller's current version.
    pub(crate) fn record_heartbeat(
        &self,
        term: Term,
        (broker, epoch): (BrokerId, BrokerEpoch),
        metadata_version: Option<MetadataVersion>,
        newest: MetadataVersion,
    ) {
        self.context.sessions.start_term(term, &self.context.consensus);
        self.context.sessions.record_heartbeat(broker, epoch, metadata_version, newest);
        self.context.metrics.controller.heartbeats.inc();
        self.heartbeats.send_replace(());
    }

    /// Records the measurements in a heartbeat.
    pub(crate) fn record_health(&self, registration: (BrokerId, BrokerEpoch), report: HealthReport) {
        let mut judge = self.context.health();
        judge.record(self.context.clock.now_ms(), registration, report);
        if judge.has_suspects() {
            // If the queue is full, the next heartbeat repeats the request.
            let _ = self.requests.try_send(LeaderRequest::JudgeHealth);
        }
    }

    /// Returns a receiver that is notified of each recorded heartbeat.
    pub(crate) fn watch_heartbeats(&self) -> watch::Receiver<()> {
        self.heartbeats.subscribe()
    }

    /// Returns the Unix time in ms for a command. Several nodes outvote this one's clock.
    pub(crate) fn command_time_ms(&self) -> u64 {
        self.context.command_time_ms()
    }

    pub(crate) fn session_timeout(&self) -> Duration {
        self.context.config.timings.session_timeout
    }

    /// Records that a broker has asked to shut down. Returns all brokers that have asked. A request
    /// is never withdrawn, and each heartbeat repeats it, so a new controller soon has all of them.
    pub(crate) fn record_shutdown_request(
        &self,
        broker: (BrokerId, BrokerEpoch),
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        self.context.consensus.read(|state| self.context.sessions.record_shutdown_request(state, broker))
    }

    /// Whether a broker has recently become OFFLINE without asking to shut down.
    pub(crate) fn has_recent_failure(&self, state: &State) -> bool {
        self.context.sessions.has_recent_failure(state)
    }

    /// Returns the last heartbeat of `broker`. `None` on a node that does not lead.
    pub(crate) fn last_heartbeat(&self, broker: BrokerId) -> Option<HeartbeatRecord> {
        let leads = self.context.consensus.leader().is_self;
        self.context.sessions.last_heartbeat(broker).filter(|_| leads)
    }

    /// Returns whether a broker has a symptom now. `None` on a node that does not lead.
    pub(crate) fn condition(&self, id: BrokerId) -> Option<BrokerCondition> {
        let context = &self.context;
        let broker = context.consensus.read(|state| state.broker(id).cloned())?;
        let leads = context.consensus.leader().is_self;
        context.health().condition(context.clock.now_ms(), &broker).filter(|_| leads)
    }

    /// Returns the client for requests to brokers and other nodes.
    pub(crate) fn http(&self) -> &HttpClient {
        &self.context.http
    }

    /// Requests the unfencing of an OFFLINE broker that has resumed sending heartbeats.
    pub(crate) fn request_unfence(&self, broker: BrokerId, epoch: BrokerEpoch) {
        // If the queue is full, the next heartbeat repeats the request.
        let _ = self.requests.try_send(LeaderRequest::Unfence(broker, epoch));
    }

    /// Requests a check of a broker that was reported as dead. Returns false, and skips the check,
    /// if the broker was checked recently or is already OFFLINE.
    pub(crate) fn request_check(&self, broker: &Broker) -> bool {
        if broker.status == BrokerStatus::Offline {
            return false;
        }
        let now = Instant::now();
        let mut recent_checks = self.recent_checks.lock().unwrap_or_else(PoisonError::into_inner);
        recent_checks.retain(|_, checked| now.duration_since(*checked) < CHECK_PAUSE);
        if recent_checks.contains_key(&broker.broker_id) {
            return false;
        }
        let request = LeaderRequest::CheckProcess(broker.broker_id, broker.broker_epoch);
        let accepted = self.requests.try_send(request).is_ok();
        if accepted {
            recent_checks.insert(broker.broker_id, now);
        }
        accepted
    }

    /// Whether the process that wants to register publishes `key` at a known address of the broker.
    /// No other process can respond there.
    pub(crate) async fn publishes_key(
        &self,
        holder: &Broker,
        request: &RegisterBrokerRequest,
        key: Option<BrokerPublicKey>,
    ) -> bool {
        let new_broker = Broker { host: request.host.clone(), port: request.port, ..holder.clone() };
        let url = new_broker.url();
        let configured = &self.context.config.configured_brokers;
        let configured = configured.iter().find(|broker| broker.id == request.broker_id);
        let is_known = url == holder.url() || configured.is_some_and(|broker| broker.url == url);
        is_known
            && self.context.livez(&url).await.is_some_and(|livez| {
                livez.incarnation_id == request.incarnation_id && livez.public_key == key
            })
    }

    /// Describes each process that does not support a feature level.
    pub(crate) async fn find_older_processes(&self, level: u16) -> Vec<String> {
        self.context.find_older_processes(level).await
    }

    /// Whether the process of a registration has ended, so that another process may take its id.
    /// This is the case if its session has expired, its address refuses connections, or another
    /// process responds there. If the address does not respond at all, the new process must wait
    /// until the session expires.
    pub(crate) async fn is_gone(&self, term: Term, previous: &Broker) -> bool {
        self.context.sessions.start_term(term, &self.context.consensus);
        let silence = self.context.sessions.silence_of(previous.broker_id);
        if previous.status == BrokerStatus::Offline
            || silence.is_some_and(|silence| silence >= self.context.config.timings.session_timeout)
        {
            return true;
        }
        matches!(self.context.probe(previous).await, ProbeResult::Gone(_))
    }
}

/// Runs a [`LeaderTerm`] whenever this node leads, until the node stops.
async fn run(context: Arc<LeaderContext>, requests: &mut mpsc::Receiver<LeaderRequest>, stop: StopSignal) {
    let mut hints = context.consensus.watch_leader();
    while !stop.is_requested() {
        let hint = hints.borrow_and_update().clone();
        // Discard requests from an earlier term.
        while requests.try_recv().is_ok() {}
        let ended = hint.ended(&mut hints);
        if hint.is_self {
            let leader_term = LeaderTerm::start(Arc::clone(&context), &hint);
            tokio::select! {
                () = leader_term.run(requests) => {}
                () = ended => {
                    // This node may lead again in the same term once it regains contact with a
                    // quorum. It receives no heartbeats until then.
                    context.sessions.end_term();
                    tracing::info!(
                        event = "controller.deposed",
                        term = %hint.term,
                        "this node is no longer the controller"
                    );
                }
                () = stop.requested() => {}
            }
        } else {
            let _ = stop.or(ended).await;
        }
    }
}
