//! [`LeaderTerm`]: the work of the controller during one term. It owns all of its futures, so
//! dropping it ends them.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, CollectTree, Endpoint, Listener, MetadataVersion, Term,
};
use futures_util::{
    StreamExt,
    future::{BoxFuture, select},
    stream::FuturesUnordered,
};
use metadata_core::{Command, Event, State, command::FEATURE_LEVEL_MAX};
use runtime::{WarningLimit, clock};
use settings::services_json::{BrokerEntry, ListenerEntry};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    context::LeaderContext,
    leader_return::LeaderReturn,
    listener_watch,
    process_watch::{self, SeenAlive},
    push::MetadataPushes,
    topic_expiry::TopicExpiry,
};
use crate::raft::{Consensus, LeaderHint};

/// The minimum time between two refreshes. Metadata changes in between are processed together.
const REFRESH_PAUSE: Duration = Duration::from_millis(20);

/// The pause before retrying a proposal whose outcome is unknown.
const PROPOSE_PAUSE: Duration = Duration::from_millis(100);

/// The interval between two judgements of the brokers' health, unless a report is suspicious.
const JUDGEMENT_INTERVAL: Duration = Duration::from_millis(500);

/// The time that a restored broker gets to join the ISRs before the next leader rebalance.
const REJOIN_TIME: Duration = Duration::from_secs(3);

/// The interval between comparisons of the nodes' clocks. Each is followed by a scan for deleted
/// topics that can no longer be restored.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The maximum number of partitions in one rebalance command. The next command follows immediately.
const REBALANCE_PARTITIONS_MAX: usize = 1_000;

/// Identifies a broker registration. Each registration has a different epoch.
type Registration = (BrokerId, BrokerEpoch);

/// A request from a REST handler.
#[derive(Debug, Clone, Copy)]
pub(super) enum LeaderRequest {
    /// Unfence an OFFLINE broker that sends heartbeats again.
    Unfence(BrokerId, BrokerEpoch),
    /// Check the process of a broker that was reported as dead.
    CheckProcess(BrokerId, BrokerEpoch),
    /// Compare the reports of the brokers now.
    JudgeHealth,
}

/// The work of the controller during one term.
pub(super) struct LeaderTerm {
    context: Arc<LeaderContext>,
    term: Term,
    watched: BTreeMap<BrokerId, WatchedBroker>,
    /// The running process watches and one-off checks. Each can yield a registration whose process
    /// has ended, with the evidence.
    process_checks: FuturesUnordered<BoxFuture<'static, Option<(Registration, String)>>>,
    /// The registrations that the next command fences.
    to_fence: BTreeSet<Registration>,
    /// The registrations that the in-flight command fences. Only one such command runs at a time.
    fencing: BTreeSet<Registration>,
    unfencing: BTreeSet<Registration>,
    proposals: FuturesUnordered<BoxFuture<'static, ProposalResult>>,
    pushes: MetadataPushes,
    /// Whether a quorum has confirmed this term. Nothing is pushed before that, because a deposed
    /// controller must not announce itself to brokers.
    confirmed: bool,
    /// The time of the next leader rebalance. `None` while one is in progress, and if rebalances
    /// are disabled.
    next_rebalance: Option<Instant>,
    leader_return: LeaderReturn,
    /// `None` while a demotion or a restoration is being proposed.
    next_judgement: Option<Instant>,
    overload_warnings: WarningLimit,
    next_clock_check: Instant,
    topic_expiry: TopicExpiry,
    /// Whether the metadata may have changed since the last refresh.
    needs_refresh: bool,
    /// The earliest time of the next refresh.
    next_refresh: Instant,
    last_step: Instant,
}

/// A registration whose process is watched.
struct WatchedBroker {
    epoch: BrokerEpoch,
    seen_alive: SeenAlive,
    /// Ends the process watch when it is dropped.
    _watch: DropGuard,
}

/// The result of one of the controller's own proposals. `done` is false if the outcome is unknown.
enum ProposalResult {
    Fenced { done: bool },
    Unfenced { registration: Registration },
    Rebalanced,
    DemotionSet { is_restored: bool },
    FeatureLevelRaised { done: bool },
    BrokersAdded { done: bool },
    ClocksCompared { unix_ms: Option<u64> },
    TopicsPurged,
}

impl LeaderTerm {
    pub(super) fn start(context: Arc<LeaderContext>, hint: &LeaderHint) -> Self {
        let controller = hint.leader.clone().expect("a node that leads is the leader that it knows");
        context.sessions.start_term(hint.term, &context.consensus);
        context.metrics.controller.terms_led.inc();
        tracing::info!(event = "controller.elected", term = %hint.term, "this node is now the controller");
        let interval = context.config.timings.leader_rebalance;
        Self {
            next_rebalance: (!interval.is_zero()).then(|| Instant::now() + interval),
            leader_return: LeaderReturn::new(context.config.timings.leader_return_delay),
            context,
            term: hint.term,
            watched: BTreeMap::new(),
            process_checks: FuturesUnordered::new(),
            to_fence: BTreeSet::new(),
            fencing: BTreeSet::new(),
            unfencing: BTreeSet::new(),
            proposals: FuturesUnordered::new(),
            pushes: MetadataPushes::new(controller, hint.term),
            confirmed: false,
            next_judgement: Some(Instant::now()),
            overload_warnings: WarningLimit::default(),
            next_clock_check: Instant::now(),
            topic_expiry: TopicExpiry::default(),
            needs_refresh: true,
            next_refresh: Instant::now(),
            last_step: Instant::now(),
        }
    }

    /// Runs until the future is dropped.
    pub(super) async fn run(mut self, requests: &mut mpsc::Receiver<LeaderRequest>) {
        let mut versions = self.context.consensus.watch_version();
        let confirmation = confirm(Arc::clone(&self.context), self.term);
        let mut confirmation = pin!(confirmation);
        if self.context.consensus.has_formed_cluster() {
            self.raise_feature_level();
        }
        self.add_configured_brokers();
        loop {
            let wake = self.step();
            tokio::select! {
                Some(result) = self.process_checks.next(), if !self.process_checks.is_empty() => {
                    self.process_checked(result);
                }
                Some(result) = self.proposals.next(), if !self.proposals.is_empty() => {
                    self.proposal_ended(result);
                }
                succeeded = self.pushes.next_result() => self.push_ended(succeeded),
                () = confirmation.as_mut(), if !self.confirmed => self.confirmed = true,
                // While a refresh is pending, further changes do not matter.
                Ok(()) = versions.changed(), if !self.needs_refresh => self.needs_refresh = true,
                Some(request) = requests.recv() => self.handle(request),
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Does everything that is due, and returns the time of the next step.
    fn step(&mut self) -> Instant {
        let now = Instant::now();
        let session_timeout = self.context.config.timings.session_timeout;
        if now.duration_since(self.last_step) > session_timeout / 2 {
            // Brokers that gave up on this node look for a controller only every few seconds, so
            // announce it again.
            tracing::warn!(
                event = "controller.held_up",
                "this node was paused; repeating the pushes to all brokers"
            );
            self.pushes.repeat();
        }
        self.last_step = now;
        if self.context.sessions.is_due() || (self.needs_refresh && self.next_refresh <= now) {
            self.needs_refresh = false;
            self.next_refresh = now + REFRESH_PAUSE;
            self.refresh();
        }
        self.fence();
        if self.next_judgement.is_some_and(|at| at <= now) {
            self.judge_health(now);
        }
        if self.next_rebalance.is_some_and(|at| at <= now) {
            self.rebalance_leaders(now);
        }
        if self.next_clock_check <= now {
            self.compare_clocks(now);
        }
        let next_push = if self.confirmed { self.pushes.start_due(&self.context) } else { None };
        let next_refresh = self.needs_refresh.then_some(self.next_refresh);
        let next_deadline = self.context.sessions.next_deadline();
        // Wake up early enough to detect that this node was paused.
        let idle = now + session_timeout / 4;
        [
            next_push,
            next_refresh,
            next_deadline,
            self.next_rebalance,
            self.next_judgement,
            Some(self.next_clock_check),
        ]
        .into_iter()
        .flatten()
        .fold(idle, Instant::min)
    }

    /// Compares the applied metadata with the sessions and the watched brokers: fences brokers with
    /// an expired session, and watches the processes of new registrations.
    fn refresh(&mut self) {
        let watched = &self.watched;
        let (expired, live, new) = self.context.consensus.read(|state| {
            let expired = self.context.sessions.expired(state);
            let live = state.brokers().filter(|broker| broker.status != BrokerStatus::Offline);
            let live: BTreeSet<Registration> =
                live.map(|broker| (broker.broker_id, broker.broker_epoch)).collect_tree();
            let is_new =
                |(id, epoch): &&Registration| watched.get(id).is_none_or(|known| known.epoch != *epoch);
            let new: Vec<Broker> =
                live.iter().filter(is_new).filter_map(|(id, _)| state.broker(*id).cloned()).collect();
            (expired, live, new)
        });
        for registration in expired {
            if !self.fencing.contains(&registration) && self.to_fence.insert(registration) {
                self.context.metrics.controller.fenced_silent.inc();
                let session_ms = clock::as_ms(self.context.config.timings.session_timeout);
                let (broker, epoch) = registration;
                tracing::warn!(
                    event = "broker.silent",
                    %broker,
                    %epoch,
                    session_ms,
                    "the broker's session expired"
                );
            }
        }
        self.watched.retain(|id, watched| live.contains(&(*id, watched.epoch)));
        for broker in new {
            self.watch_process(broker);
        }
    }

    fn watch_process(&mut self, broker: Broker) {
        let seen_alive = SeenAlive::default();
        let cancelled = CancellationToken::new();
        let watched = WatchedBroker {
            epoch: broker.broker_epoch,
            seen_alive: seen_alive.clone(),
            _watch: cancelled.clone().drop_guard(),
        };
        self.watched.insert(broker.broker_id, watched);
        let context = Arc::clone(&self.context);
        self.process_checks.push(Box::pin(async move {
            let gone = process_watch::wait_until_gone(&context, &broker, &seen_alive);
            let listeners = listener_watch::run(&context, &broker);
            let both = async { select(pin!(gone), pin!(listeners)).await.factor_first().0 };
            let proof = cancelled.run_until_cancelled_owned(both).await?;
            Some(((broker.broker_id, broker.broker_epoch), proof))
        }));
    }

    /// Handles the end of a process watch or a one-off check.
    fn process_checked(&mut self, result: Option<(Registration, String)>) {
        let Some((registration, proof)) = result else { return };
        let (broker, epoch) = registration;
        let is_watched = self.watched.get(&broker).is_some_and(|watched| watched.epoch == epoch);
        if is_watched && !self.fencing.contains(&registration) && self.to_fence.insert(registration) {
            self.context.metrics.controller.fenced_gone.inc();
            let status = self.context.consensus.read(|state| state.broker(broker).map(|it| it.status));
            if status == Some(common::BrokerStatus::Draining) {
                tracing::info!(event = "broker.gone", %broker, %epoch, %proof, "the broker has shut down");
            } else {
                tracing::warn!(event = "broker.gone", %broker, %epoch, %proof, "the broker's process has ended, or a firewall rejects its port");
            }
        }
    }

    /// Proposes one command that fences all pending registrations.
    fn fence(&mut self) {
        if self.to_fence.is_empty() || !self.fencing.is_empty() {
            return;
        }
        self.fencing = std::mem::take(&mut self.to_fence);
        let command = Command::FenceBrokers { brokers: self.fencing.iter().copied().collect() };
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            let done = context.propose(command).await;
            if !done {
                sleep(PROPOSE_PAUSE).await;
            }
            ProposalResult::Fenced { done }
        }));
    }

    /// Demotes or restores a broker if its reports call for that.
    fn judge_health(&mut self, now: Instant) {
        let context = Arc::clone(&self.context);
        let judgement = context.consensus.read(|state| context.health().judge(context.clock.now_ms(), state));
        if judgement.is_overloaded && self.overload_warnings.try_acquire() {
            tracing::warn!(
                event = "brokers.overloaded",
                "most brokers have slow disks or too little CPU time, so none is demoted"
            );
        }
        self.next_judgement = judgement.command.is_none().then_some(now + JUDGEMENT_INTERVAL);
        let Some(ref command @ Command::SetDemotion { broker_id: broker, ref demotion, .. }) =
            judgement.command
        else {
            return;
        };
        match demotion {
            Some(it) => {
                tracing::warn!(event = "broker.demoted", %broker, report_only = it.report_only, "{}", it.evidence)
            }
            None => tracing::info!(event = "broker.restored", %broker, "the demotion of the broker ends"),
        }
        let (command, is_restored) = (command.clone(), demotion.is_none());
        self.proposals.push(Box::pin(async move {
            if !context.propose(command).await {
                sleep(PROPOSE_PAUSE).await;
            }
            ProposalResult::DemotionSet { is_restored }
        }));
    }

    /// Moves leadership back to preferred leaders that are reachable and in sync again. Otherwise a
    /// broker would stay idle after a restart.
    fn rebalance_leaders(&mut self, now: Instant) {
        // The scan can be long, so it reads a copy and does not hold the lock.
        let state = self.context.consensus.read(State::clone);
        let was_reached = |broker: &Broker| {
            let watched = self.watched.get(&broker.broker_id);
            watched.is_some_and(|it| it.epoch == broker.broker_epoch && it.seen_alive.get())
                && self.context.health().may_lead(self.context.clock.now_ms(), broker)
        };
        let partitions = self.leader_return.find_due(&state, was_reached, now);
        if partitions.is_empty() {
            self.schedule_rebalance();
            return;
        }
        self.next_rebalance = None;
        tracing::info!(
            event = "leaders.given_back",
            partitions = partitions.len(),
            "returning partitions to their preferred leaders"
        );
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            for partitions in partitions.chunks(REBALANCE_PARTITIONS_MAX) {
                // After a failure, the next scan finds the remaining partitions.
                if !context.propose(Command::ElectPreferredLeaders { partitions: partitions.to_vec() }).await
                {
                    break;
                }
            }
            ProposalResult::Rebalanced
        }));
    }

    fn schedule_rebalance(&mut self) {
        let regular = Instant::now() + self.context.config.timings.leader_rebalance;
        self.next_rebalance = Some(self.leader_return.next_due().map_or(regular, |due| due.min(regular)));
    }

    fn compare_clocks(&mut self, now: Instant) {
        self.next_clock_check = now + CLOCK_CHECK_INTERVAL;
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            ProposalResult::ClocksCompared { unix_ms: context.compare_clocks().await }
        }));
    }

    /// Deletes the data of deleted topics that can no longer be restored.
    fn purge_topics(&mut self, unix_ms: u64) {
        let now = Instant::now();
        let topic_ids =
            self.context.consensus.read(|state| self.topic_expiry.find_expired(state, now, unix_ms));
        if topic_ids.is_empty() {
            return;
        }
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            // If this fails, the next scan finds the same topics.
            context.propose(Command::PurgeTopics { topic_ids }).await;
            ProposalResult::TopicsPurged
        }));
    }

    /// Gives a new cluster the highest feature level. An upgraded cluster keeps its level until the
    /// operator raises it, after all nodes have been upgraded.
    fn raise_feature_level(&mut self) {
        let level = FEATURE_LEVEL_MAX;
        if self.context.consensus.read(State::feature_level) >= level {
            return;
        }
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            let done = context.propose(Command::SetFeatureLevel { level, level_max: level }).await;
            if !done {
                sleep(PROPOSE_PAUSE).await;
            }
            ProposalResult::FeatureLevelRaised { done }
        }));
    }

    /// Adds the configured brokers that have not registered yet, so that the first topics get their
    /// full replication factor while some brokers are still starting. Brokers that an operator has
    /// removed are not added again.
    fn add_configured_brokers(&mut self) {
        let configured = &self.context.config.configured_brokers;
        let mut missing = self.context.consensus.read(|state| {
            let is_new = state.topic_count() == 0;
            let missing = configured.iter().filter(|broker| is_new && state.broker(broker.id).is_none());
            missing.collect::<Vec<_>>()
        });
        if missing.is_empty() {
            return;
        }
        let Some(removed) = removed_brokers(&self.context.consensus) else { return };
        missing.retain(|broker| !removed.contains(&broker.id));
        let commands: Vec<_> = missing.into_iter().map(expect_broker).collect();
        let context = Arc::clone(&self.context);
        self.proposals.push(Box::pin(async move {
            for command in commands {
                if !context.propose(command).await {
                    sleep(PROPOSE_PAUSE).await;
                    return ProposalResult::BrokersAdded { done: false };
                }
            }
            ProposalResult::BrokersAdded { done: true }
        }));
    }

    fn proposal_ended(&mut self, result: ProposalResult) {
        match result {
            ProposalResult::FeatureLevelRaised { done: true }
            | ProposalResult::BrokersAdded { done: false } => {
                self.add_configured_brokers();
            }
            ProposalResult::ClocksCompared { unix_ms: Some(unix_ms) } => self.purge_topics(unix_ms),
            ProposalResult::BrokersAdded { done: true }
            | ProposalResult::ClocksCompared { unix_ms: None }
            | ProposalResult::TopicsPurged => {}
            ProposalResult::FeatureLevelRaised { done: false } => self.raise_feature_level(),
            ProposalResult::Fenced { done: true } => self.fencing.clear(),
            // Fencing a broker twice has no effect.
            ProposalResult::Fenced { done: false } => self.to_fence.append(&mut self.fencing),
            ProposalResult::Unfenced { registration } => {
                self.unfencing.remove(&registration);
            }
            ProposalResult::Rebalanced => self.schedule_rebalance(),
            ProposalResult::DemotionSet { is_restored } => {
                let now = Instant::now();
                self.next_judgement = Some(now);
                if let Some(next) = self.next_rebalance.as_mut().filter(|_| is_restored) {
                    *next = (*next).min(now + REJOIN_TIME);
                }
            }
        }
    }

    fn push_ended(&mut self, succeeded: bool) {
        let metrics = &self.context.metrics.controller;
        if succeeded {
            metrics.pushes.inc()
        } else {
            metrics.pushes_failed.inc()
        };
    }

    fn handle(&mut self, request: LeaderRequest) {
        let context = Arc::clone(&self.context);
        match request {
            LeaderRequest::Unfence(broker_id, broker_epoch) => {
                let registration = (broker_id, broker_epoch);
                if self.unfencing.insert(registration) {
                    self.proposals.push(Box::pin(async move {
                        // If the proposal fails, the next heartbeat repeats the request.
                        context.propose(Command::UnfenceBroker { broker_id, broker_epoch }).await;
                        ProposalResult::Unfenced { registration }
                    }));
                }
            }
            LeaderRequest::JudgeHealth => self.next_judgement = self.next_judgement.map(|_| Instant::now()),
            LeaderRequest::CheckProcess(id, epoch) => {
                let broker = context.consensus.read(|state| state.broker(id).cloned());
                let broker = broker.filter(|broker| broker.broker_epoch == epoch);
                let seen_alive = self.watched.get(&id).map(|watched| watched.seen_alive.clone());
                if let (Some(broker), Some(seen_alive)) = (broker, seen_alive) {
                    self.process_checks.push(Box::pin(async move {
                        let proof = process_watch::check_once(&context, &broker, &seen_alive).await?;
                        Some(((id, epoch), proof))
                    }));
                }
            }
        }
    }
}

/// Returns the brokers that were removed since the cluster was formed. Returns `None` if the
/// cluster's earliest changes have been evicted from this node's memory.
fn removed_brokers(consensus: &Consensus) -> Option<BTreeSet<BrokerId>> {
    let changes = consensus.deltas_since(MetadataVersion(0))?;
    let removed = changes.iter().filter_map(|(_, event)| match **event {
        Event::BrokerRemoved { broker_id } => Some(broker_id),
        _ => None,
    });
    Some(removed.collect_tree())
}

/// Returns the command that adds a configured broker.
fn expect_broker(broker: &BrokerEntry) -> Command {
    let url = Endpoint::parse_url(&broker.url).unwrap_or_else(|| Endpoint::new(&broker.host, broker.port));
    let listeners: Vec<Listener> = broker.kafka_listeners().iter().map(ListenerEntry::advertised).collect();
    Command::ExpectBroker {
        broker_id: broker.id,
        host: url.host().to_owned(),
        port: url.port(),
        kafka_port: listeners.first().map(|listener| listener.port),
        listeners,
        rack: broker.rack.clone(),
    }
}

/// Waits until a quorum has confirmed that this node still leads in `term`.
async fn confirm(context: Arc<LeaderContext>, term: Term) {
    loop {
        let is_current = context.consensus.linearizable().await.is_ok();
        // A linearizable read also succeeds on a follower, so check that this node is the leader in
        // this term.
        let hint = context.consensus.leader();
        if is_current && hint.is_self && hint.term == term {
            return;
        }
        sleep(PROPOSE_PAUSE).await;
    }
}
