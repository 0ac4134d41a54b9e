//! [`LeaderContext`]: the state that the REST handlers and the tasks of the controller share.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::Broker;
use http_api::{Livez, routes};
use metadata_client::{
    HttpClient, HttpOptions, HttpRequest, PeerWatch, PeerWatchOptions, QuorumClock,
    quorum_clock::DIFFERENCE_MAX_MS,
};
use metadata_core::{Command, Proposal, health::HealthJudge};
use runtime::{
    clock::{self, MonotonicClock},
    lock::abort_if_poisoned,
};
use settings::services_json::{BrokerEntry, BrokerTimings};

use super::{
    probe::{ProbeResult, probe},
    sessions::SessionTracker,
};
use crate::{
    metrics::Metrics,
    raft::{Consensus, ProposeError},
};

/// How long to wait for a broker to respond to a probe.
const PROBE_TIMEOUT_MAX: Duration = Duration::from_millis(500);

/// The configuration of the controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ControllerConfig {
    pub(crate) timings: BrokerTimings,
    /// The brokers in `services.json`. A new cluster contains them even before they register.
    pub(crate) configured_brokers: Vec<BrokerEntry>,
    /// New topics that ask for more replicas get this many. Only `dmq dev` sets it.
    pub(crate) replication_factor_cap: Option<i16>,
}

/// The state that the REST handlers and the tasks of the controller share.
pub(super) struct LeaderContext {
    pub(super) consensus: Consensus,
    pub(super) metrics: Arc<Metrics>,
    pub(super) sessions: SessionTracker,
    pub(super) http: HttpClient,
    pub(super) peers: PeerWatch,
    pub(super) config: ControllerConfig,
    /// The clock of the judge. It keeps its reports between terms, until they are too old.
    pub(super) clock: MonotonicClock,
    quorum_clock: QuorumClock,
    health: Mutex<HealthJudge>,
}

impl LeaderContext {
    pub(super) fn new(consensus: Consensus, metrics: Arc<Metrics>, config: ControllerConfig) -> Self {
        let http_options = HttpOptions {
            connect_timeout: PROBE_TIMEOUT_MAX,
            cluster_id: Some(consensus.cluster_id().clone()),
            ..HttpOptions::default()
        };
        Self {
            sessions: SessionTracker::new(config.timings.session_timeout, consensus.session_clock()),
            consensus,
            metrics,
            http: HttpClient::new(http_options),
            peers: PeerWatch::new(PeerWatchOptions::default()),
            clock: MonotonicClock::start(),
            quorum_clock: QuorumClock::new(MonotonicClock::start()),
            health: Mutex::new(HealthJudge::new(clock::as_ms(config.timings.session_timeout))),
            config,
        }
    }

    /// Lock order: the applied state first, then the judge.
    pub(super) fn health(&self) -> MutexGuard<'_, HealthJudge> {
        abort_if_poisoned(self.health.lock())
    }

    /// Compares the clocks of all nodes. Returns the Unix time in ms on which most of them agree.
    pub(super) async fn compare_clocks(&self) -> Option<u64> {
        let this = self.consensus.node_id();
        let others = self.consensus.status().members.into_iter().filter(|node| node.node_id != this);
        let others: Vec<String> = others.map(|node| node.url).collect();
        let mut offsets_ms = self.quorum_clock.ask(&self.http, &others).await;
        offsets_ms.push(self.quorum_clock.own_offset_ms());
        self.quorum_clock.update(&offsets_ms, others.len() + 1);
        self.quorum_clock.now_ms()?.try_into().ok()
    }

    /// Returns the Unix time in ms for a command. Several nodes outvote this one's clock.
    pub(super) fn command_time_ms(&self) -> u64 {
        let own_ms = clock::unix_ms();
        let agreed_ms = self.quorum_clock.now_ms().filter(|_| self.quorum_clock.agreeing() > 1);
        let agreed_ms = agreed_ms.and_then(|ms| u64::try_from(ms).ok());
        agreed_ms.filter(|ms| ms.abs_diff(own_ms) > DIFFERENCE_MAX_MS.unsigned_abs()).unwrap_or(own_ms)
    }

    /// Probes the address of `broker` to check whether the registered process is still running.
    pub(super) async fn probe(&self, broker: &Broker) -> ProbeResult {
        let timeout = PROBE_TIMEOUT_MAX.min(self.config.timings.session_timeout / 2);
        probe(&self.http, broker, timeout).await
    }

    /// Requests the identity of the process at this URL.
    pub(super) async fn livez(&self, url: &str) -> Option<Livez> {
        let url = format!("{url}{}", routes::LIVEZ.path);
        let response = self.http.send(HttpRequest::get(url).timeout(PROBE_TIMEOUT_MAX)).await.ok()?;
        response.json().ok()
    }

    /// Proposes a command on the controller's own behalf. Returns whether its outcome is known.
    pub(super) async fn propose(&self, command: Command) -> bool {
        let proposal = Proposal {
            time_ms: self.command_time_ms(),
            author: format!("controller:{}", self.consensus.node_id()),
            principal: None,
            sender: None,
            request_id: None,
            command,
        };
        match self.consensus.propose(proposal).await {
            Ok(decided) => {
                if let Err(rejection) = decided.result {
                    tracing::info!(
                        event = "controller.rejected",
                        %rejection,
                        "a command of the controller was rejected, because the metadata has changed"
                    );
                }
                true
            }
            // The term is about to end.
            Err(ProposeError::NotController(_)) => false,
            Err(error) => {
                tracing::warn!(
                    event = "controller.no_outcome",
                    %error,
                    "a command of the controller failed, or its outcome is unknown"
                );
                false
            }
        }
    }
}
