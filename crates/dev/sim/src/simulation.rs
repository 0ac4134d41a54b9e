//! [`run`]: executes a plan.

use std::{
    fs, io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::Arc,
};

use commit_log::disk::sim::Fault as DiskFault;
use fastrand::Rng;
use metadata_node::simulation::{MemoryDatabase, MemoryFault, NodeState};

use crate::{
    clients,
    cluster::{self, CLIENTS, address},
    coverage,
    durability::SyncedRecords,
    effects,
    events::{Event, EventLog},
    faults::{Fault, PlannedFault},
    features::Feature,
    gray_failures::Demotions,
    host::Host,
    invariants::Invariants,
    logs,
    machine::Machine,
    network::Network,
    panics,
    plan::{Plan, longest_calm_ms, stream},
    report::{Failure, FailureKind, Report},
    servers::{BrokerServer, DiskContent, MetadataServer, Server, broker, object_store::Bucket},
    speed,
    triggers::{Logged, Schedule},
    workload::{History, Phase, Progress},
};

/// After the repair, each step of the recovery must succeed within this time.
const RECOVERY_MS: u64 = 30_000;

/// A fault stays in the reports of the brokers for this long, and can still cause a demotion.
const REPORT_MS: u64 = 3_500;

/// After the repair, each demotion must end within this time.
const RESTORATION_MS: u64 = 120_000;

/// The minimum number of writes that must be acknowledged during the faults for a run to count.
const WRITES_MIN: u64 = 10;

/// A cluster that is free of faults for this long must acknowledge records, even right after it
/// starts.
const CALM_MS: u64 = 10_000;

/// The time at which a spare metadata node starts. The others have formed a cluster by then.
const SPARE_START_MS: u64 = 2_000;

/// The file that records the simulated time in milliseconds, for detecting and diagnosing a hung
/// run.
pub(crate) const PROGRESS: &str = "simulated_ms";

/// Executes a plan. The process can do this only once, because tokio and `std` keep random state.
/// `directory` is an empty directory for [`PROGRESS`] and the small files of brokers.
///
/// # Errors
/// Returns an error if the simulation cannot start.
pub(crate) fn run(plan: &Plan, directory: &Path) -> Result<Report, String> {
    let mut simulation = Simulation::new(plan, directory)?;
    let failure = simulation.run().err();
    let progress = simulation.history.progress();
    Ok(Report {
        failure,
        hash: simulation.events.hash([simulation.network.hash()]),
        simulated_ms: simulation.now_ms,
        cpu_ms: speed::cpu_ms(),
        writes: progress.writes.values().sum(),
        reads: progress.reads,
        records: progress.records.unwrap_or(0),
        records_during_faults: progress.records_during_faults,
        elections: simulation.invariants.elections(),
        reached: coverage::reached(),
        effects: effects::counts(),
        events: simulation.events.into_last(),
    })
}

/// A cluster and its clients. [`run`] or a scenario advances it step by step.
pub(crate) struct Simulation<'a> {
    pub(crate) plan: &'a Plan,
    directory: &'a Path,
    pub(crate) now_ms: u64,
    pub(crate) network: Arc<Network>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) clients: Host,
    history: History,
    pub(crate) synced: SyncedRecords,
    pub(crate) invariants: Invariants,
    demotions: Demotions,
    pub(crate) events: EventLog,
    /// Determines the order of the hosts in each step.
    order: Rng,
    schedule: Schedule,
    /// The number of faults that hit a running server.
    effective_faults: usize,
}

fn data_dir(directory: &Path, broker: u16) -> PathBuf {
    directory.join(format!("broker-{broker}"))
}

fn machines(
    plan: &Plan,
    directory: &Path,
    network: &Arc<Network>,
    synced: &SyncedRecords,
) -> Result<Vec<Machine>, String> {
    let config = cluster::config(plan);
    let services = directory.join("services.json");
    let written = fs::write(&services, config.to_json());
    written.map_err(|error| format!("cannot write {}: {error}", services.display()))?;
    let mut machines = Vec::new();
    for id in 1..=plan.nodes {
        let server = Server::Metadata(Box::new(MetadataServer::new(id, &config, plan)));
        machines.push(Machine::new(id, address(id), network, server));
    }
    if let Some(id) = plan.spare_node() {
        let config = cluster::config_with_nodes(plan, plan.final_nodes());
        let server = Server::Metadata(Box::new(MetadataServer::new(id, &config, plan)));
        let mut machine = Machine::new(id, address(id), network, server);
        machine.crash(0, SPARE_START_MS);
        machines.push(machine);
    }
    let bucket = Bucket::default();
    for id in plan.broker_ids() {
        let data_dir = data_dir(directory, id);
        let mut settings = broker::load_settings(id, &services, &data_dir, broker::settings_of_plan(plan))?;
        settings.simulated_store = plan.has(Feature::Tiers).then(|| bucket.connect());
        let server = Server::Broker(Box::new(BrokerServer::new(id, plan, settings, synced.clone())));
        machines.push(Machine::new(id, address(id), network, server));
    }
    Ok(machines)
}

impl<'a> Simulation<'a> {
    pub(crate) fn new(plan: &'a Plan, directory: &'a Path) -> Result<Self, String> {
        let (fastest_ms, slowest_ms) = plan.latency_ms;
        let network = Arc::new(Network::new(fastest_ms..=slowest_ms.max(fastest_ms), stream(plan.seed, 2)));
        network.delay_wakeups(plan.wakeup_delay_ms, stream(plan.seed, 4));
        let synced = SyncedRecords::default();
        Ok(Self {
            plan,
            directory,
            now_ms: 0,
            machines: machines(plan, directory, &network, &synced)?,
            clients: Host::new(CLIENTS, Arc::clone(&network)),
            network,
            history: History::default(),
            synced,
            invariants: Invariants::new(plan.steady_brokers()),
            demotions: Demotions::default(),
            events: EventLog::default(),
            order: stream(plan.seed, 3),
            schedule: Schedule::new(plan.faults.clone(), plan.triggered_faults.clone()),
            effective_faults: 0,
        })
    }

    fn run(&mut self) -> Result<(), Failure> {
        self.start_clients()?;
        while self.now_ms < self.plan.duration_ms {
            while let Some(planned) = self.schedule.next(self.now_ms) {
                self.history.add_fault(planned);
                self.apply(&planned)
                    .map_err(|error| self.failure(FailureKind::Simulator, error.to_string()))?;
            }
            self.step()?;
        }
        let during_faults = self.history.progress();
        if self.plan.has(Feature::OneSickBroker) && self.demotions.count != 1 && !self.plan.faults.is_empty()
        {
            let message = format!("one broker is sick, but there were {} demotions", self.demotions.count);
            return Err(self.failure(FailureKind::Inconsistent, message));
        }
        self.repair();
        self.check_recovery(&during_faults)?;
        self.check_coverage(&during_faults).map_err(|message| self.failure(FailureKind::Vacuous, message))
    }

    /// Checks that the clients and faults did enough before the repair to make the run meaningful.
    fn check_coverage(&self, during_faults: &Progress) -> Result<(), String> {
        let writes: u64 = during_faults.writes.values().sum();
        if writes < WRITES_MIN {
            return Err(format!("only {writes} writes were acknowledged during the faults"));
        }
        if self.effective_faults == 0 && !self.plan.faults.is_empty() {
            return Err("no fault affected a running server".to_owned());
        }
        let calm_ms = longest_calm_ms(&self.history.faults(), self.plan.duration_ms);
        let records = self.history.progress().records_during_faults;
        if self.plan.brokers > 0 && records == 0 && calm_ms >= CALM_MS {
            return Err(format!(
                "no record was acknowledged before the repair, not even in {calm_ms} ms without faults"
            ));
        }
        Ok(())
    }

    fn failure(&self, kind: FailureKind, message: String) -> Failure {
        Failure { kind, at_ms: self.now_ms, message }
    }

    fn start_clients(&mut self) -> Result<(), Failure> {
        let clients = clients::run(self.plan.clone(), self.history.clone(), self.synced.clone());
        let started = self.clients.start_script(clients);
        started
            .map_err(|error| self.failure(FailureKind::Simulator, format!("cannot start a runtime: {error}")))
    }

    /// Advances the cluster by 1 ms.
    pub(crate) fn step(&mut self) -> Result<(), Failure> {
        if self.now_ms.is_multiple_of(1_000) {
            // A failure to write this file does not affect the result of the run.
            let _ = fs::write(self.directory.join(PROGRESS), self.now_ms.to_string());
        }
        logs::set_source(self.now_ms, Ipv4Addr::UNSPECIFIED);
        self.synced.set_time(self.now_ms);
        self.network.step(self.now_ms);
        let mut order: Vec<usize> = (0..=self.machines.len()).collect();
        self.order.shuffle(&mut order);
        for position in order {
            let Some(machine) = self.machines.get_mut(position) else {
                self.clients.step(self.now_ms, false);
                continue;
            };
            // Discard earlier events, which came from the clients or from a killed process.
            Logged::take();
            let id = machine.id;
            let event = machine.step(self.now_ms);
            self.schedule.observe(self.now_ms, id, Logged::take());
            let state = machine.state();
            let event = event.map_err(|message| self.failure(FailureKind::Ended, message))?;
            // The scripts of scenarios decide themselves which demotions they expect.
            if let Some(state) = state.as_ref().filter(|_| self.plan.brokers > 0) {
                let checked = self.demotions.observe(self.plan, self.now_ms, state);
                checked.map_err(|message| self.failure(FailureKind::Inconsistent, message))?;
            }
            let elected = state.map_or(Ok(None), |state| self.invariants.observe(id, state));
            let elected = elected.map_err(|message| self.failure(FailureKind::Inconsistent, message))?;
            for event in event.into_iter().chain(elected.map(Event::from)) {
                self.events.add(self.now_ms, event);
            }
        }
        if let Some(message) = panics::first() {
            return Err(self.failure(FailureKind::Panic, message));
        }
        if let Some(message) = self.history.violation() {
            return Err(self.failure(FailureKind::WrongResponse, message));
        }
        self.now_ms += 1;
        Ok(())
    }

    /// Begins a fault.
    ///
    /// # Errors
    /// Returns an error if the files of a broker cannot be replaced or damaged.
    pub(crate) fn apply(&mut self, planned: &PlannedFault) -> io::Result<()> {
        let now_ms = self.now_ms;
        let hosts: Vec<Ipv4Addr> =
            self.machines.iter().map(|machine| machine.host.address()).chain([CLIENTS]).collect();
        let brokers = self.machines.iter().filter(|machine| matches!(machine.server, Server::Broker(_)));
        let brokers: Vec<u16> = brokers.map(|machine| machine.id).collect();
        let Some(machine) = self.machines.iter_mut().find(|machine| machine.id == planned.server) else {
            return Ok(());
        };
        let own = machine.host.address();
        let others = hosts.into_iter().filter(|host| *host != own);
        let network = &self.network;
        let separate = |other: Ipv4Addr, for_ms: u64| {
            network.block(own, other, now_ms + for_ms);
            network.block(other, own, now_ms + for_ms);
        };
        let data_dirs: Vec<_> = self.plan.broker_ids().map(|id| data_dir(self.directory, id)).collect();
        self.effective_faults += usize::from(machine.host.is_running());
        let end_ms = now_ms + planned.fault.duration_ms();
        match planned.fault {
            Fault::Crash { for_ms } => machine.crash(now_ms, for_ms),
            Fault::PowerCut { for_ms } => machine.cut_power(now_ms, for_ms),
            Fault::Restart => machine.shut_down(),
            Fault::Pause { for_ms } => machine.pause(now_ms + for_ms),
            Fault::Isolate { for_ms } => others.for_each(|other| separate(other, for_ms)),
            Fault::SeparateFromServers { for_ms } => {
                others.filter(|host| *host != CLIENTS).for_each(|other| separate(other, for_ms));
            }
            Fault::Deafen { for_ms } => others.for_each(|other| network.block(other, own, now_ms + for_ms)),
            Fault::Mute { for_ms } => others.for_each(|other| network.block(own, other, now_ms + for_ms)),
            Fault::HoldResponses { for_ms } => network.block(own, CLIENTS, now_ms + for_ms),
            Fault::Separate { other, for_ms } => {
                others.filter(|host| *host == address(other)).for_each(|host| separate(host, for_ms));
            }
            Fault::Delay { latency_ms, for_ms } => {
                others.for_each(|other| network.slow_down(own, other, latency_ms, now_ms + for_ms));
            }
            Fault::LosePackets { .. } => others.for_each(|other| network.lose_packets(own, other, end_ms)),
            Fault::LoseLargePackets { .. } => {
                let servers = others.filter(|host| *host != CLIENTS);
                servers.for_each(|other| network.lose_large_packets(other, own, end_ms));
            }
            Fault::Firewall { from, .. } => {
                let clients =
                    from.map_or(brokers, |id| vec![id]).into_iter().filter(|id| *id != planned.server);
                clients.for_each(|id| network.filter(address(id), own, end_ms));
            }
            Fault::Starve { period_ms, .. } => machine.starvation = (period_ms, end_ms),
            Fault::SlowSyncs { sync_ms, .. } => machine.host.slow_down_syncs(sync_ms, end_ms),
            Fault::ResetConnections => network.reset_connections(own),
            Fault::SlowDisk { commit_ms, for_ms } => machine.server.slow_disk(commit_ms, now_ms + for_ms),
            Fault::FullDisk { for_ms } => machine.server.fill_disk(now_ms + for_ms),
            Fault::DiskError { after_calls } => machine.server.fail_disk(after_calls, DiskFault::Broken),
            Fault::PowerCutInDiskCall { after_calls } => {
                machine.server.fail_disk(after_calls, DiskFault::PowerCut);
            }
            Fault::ObjectStore { fault, for_ms } => machine.server.disturb_store(fault, now_ms + for_ms),
            Fault::BitRot => machine.server.damage_record(false),
            Fault::BitRotAtEnd => machine.server.damage_record(true),
            Fault::SegmentRot { seed } => {
                if let Server::Broker(broker) = &machine.server {
                    broker.closed_segments(&data_dirs)?.flip_bits(&mut Rng::with_seed(seed.into()))?;
                }
            }
            Fault::LostSegment { seed, for_ms } => {
                machine.cut_power(now_ms, for_ms);
                if let Server::Broker(broker) = &machine.server {
                    broker.closed_segments(&data_dirs)?.lose_one(&mut Rng::with_seed(seed.into()))?;
                }
            }
            Fault::CopyFiles => {
                if let Server::Broker(broker) = &mut machine.server {
                    broker.keep_copy()?;
                }
            }
            Fault::AlterFiles(alteration) => {
                if let Server::Broker(broker) = &mut machine.server {
                    broker.alter_before_start(alteration);
                }
            }
            Fault::LostDatabase { .. } => machine.server.fail_database(MemoryFault::Disconnected, end_ms),
            Fault::HungDatabase { .. } => machine.server.fail_database(MemoryFault::Hung, end_ms),
            Fault::ReadOnlyDatabase { .. } => machine.server.fail_database(MemoryFault::ReadOnly, end_ms),
            Fault::LostStandby { .. } => machine.server.fail_database(MemoryFault::StandbyAway, end_ms),
            Fault::ResetDatabaseConnection => machine.server.with_database(MemoryDatabase::break_connection),
            Fault::DatabaseFailover => machine.server.with_database(MemoryDatabase::fail_over),
            Fault::MoveClock { by_ms } => machine.host.move_clock(by_ms),
            Fault::EmptyDatabase { for_ms } => machine.replace_database(now_ms, now_ms + for_ms),
            Fault::LostDisk { for_ms } => machine.replace_disk(now_ms, for_ms, DiskContent::Empty)?,
            Fault::OldDisk { for_ms } => machine.replace_disk(now_ms, for_ms, DiskContent::Copy)?,
        }
        self.events.add(now_ms, format!("{}: {:?}", planned.server, planned.fault));
        Ok(())
    }

    /// Ends all faults.
    fn repair(&mut self) {
        self.network.repair();
        for machine in &mut self.machines {
            machine.repair(self.now_ms);
        }
        self.history.begin(Phase::Repaired);
        self.events.add(self.now_ms, "everything is repaired".to_owned());
    }

    /// Checks that all clients make progress again, that all nodes converge on the same state, and
    /// that nothing acknowledged is missing.
    fn check_recovery(&mut self, during_faults: &Progress) -> Result<(), Failure> {
        let writers = self.plan.writers;
        let has_brokers = self.plan.brokers > 0;
        self.wait("the clients made no progress", |simulation| {
            let progress = simulation.history.progress();
            progress.is_complete_since(during_faults, writers) && progress.has_records == has_brokers
        })?;
        let end_ms = self.plan.duration_ms;
        self.wait_until("a demoted broker was not restored", end_ms + RESTORATION_MS, |simulation| {
            !has_brokers || simulation.now_ms >= end_ms + REPORT_MS && simulation.demotions.is_empty()
        })?;
        self.history.begin(Phase::Last);
        self.wait("the nodes did not converge, or a broker did not become ONLINE,", Self::is_settled)?;
        // Each reader may still have one earlier read in progress.
        let reads = self.history.progress().reads + u64::from(self.plan.readers);
        self.wait("the final reads did not finish", |simulation| {
            let progress = simulation.history.progress();
            progress.reads > reads && progress.records.is_some() == has_brokers
        })?;
        while let Some(client) = self.history.running_client() {
            self.wait(&format!("the client `{client}` did not finish"), |simulation| {
                simulation.history.running_client() != Some(client)
            })?;
        }
        self.wait("a replica did not rejoin the ISR", |simulation| {
            simulation.final_states().all(|state| state.under_replicated == 0)
        })
    }

    /// Whether one node leads, all nodes have applied the same entries, and all brokers are ONLINE.
    fn is_settled(&self) -> bool {
        let states: Vec<_> = self.final_states().collect();
        let applied = states.iter().map(|state| state.applied).max();
        states.len() == usize::from(self.plan.nodes)
            && states.iter().all(|state| state.online_brokers.len() == usize::from(self.plan.brokers))
            && states.iter().all(|state| Some(state.applied) == applied)
            && states.iter().filter(|state| state.is_leader).count() == 1
    }

    /// Returns the states of the running metadata nodes, except for one that is replaced.
    fn final_states(&self) -> impl Iterator<Item = NodeState> {
        let kept = self.machines.iter().filter(|machine| Some(machine.id) != self.plan.replaced_node);
        kept.filter_map(Machine::state)
    }

    /// Runs the cluster until `condition` holds, for at most [`RECOVERY_MS`].
    fn wait(&mut self, problem: &str, condition: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        self.wait_until(problem, self.now_ms + RECOVERY_MS, condition)
    }

    fn wait_until(
        &mut self,
        problem: &str,
        end_ms: u64,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<(), Failure> {
        let limit_ms = end_ms.saturating_sub(self.now_ms);
        while !condition(self) {
            if self.now_ms >= end_ms {
                let message = format!("{problem} within {limit_ms} ms");
                return Err(self.failure(FailureKind::NotRecovered, message));
            }
            self.step()?;
        }
        Ok(())
    }
}
