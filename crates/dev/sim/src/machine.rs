//! [`Machine`]: a simulated machine that runs one server, and the faults common to all servers.

use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use metadata_node::simulation::{NodeProbe, NodeState};
use runtime::{ShutdownReason, StartError, Tasks};

use crate::{
    effects::Effect,
    events::Event,
    host::Host,
    network::Network,
    servers::{DiskContent, Server, ServerMain},
};

/// The delay before a supervisor restarts a process that has exited.
const RESTART_PAUSE_MS: u64 = 500;

/// A machine with one server of the cluster.
pub(crate) struct Machine {
    pub(crate) id: u16,
    pub(crate) host: Host,
    pub(crate) server: Server,
    network: Arc<Network>,
    process: Process,
    /// The time at which the process restarts, if it is not running.
    start_at_ms: u64,
    /// The delay before a process that has exited starts again.
    pub(crate) restart_pause_ms: u64,
    paused_until_ms: u64,
    /// The period of a starved process, and the end of that fault.
    pub(crate) starvation: (u64, u64),
    /// The time until which a metadata node uses a substitute database, if it does.
    other_database_until_ms: Option<u64>,
}

/// The process of a server, and what it reports.
#[derive(Default, Clone)]
pub(crate) struct Process {
    pub(crate) tasks: Tasks,
    report: Arc<Mutex<ProcessReport>>,
}

#[derive(Default)]
struct ProcessReport {
    probe: Option<NodeProbe>,
    ended: Option<Result<(), StartError>>,
}

impl Process {
    fn report(&self) -> MutexGuard<'_, ProcessReport> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Exposes a metadata node's state to the simulation.
    pub(crate) fn observe(&self, probe: NodeProbe) {
        // Holding on to a probe would delay the shutdown.
        if !self.tasks.shutdown().is_requested() {
            self.report().probe = Some(probe);
        }
    }
}

impl Machine {
    /// Creates a machine whose server starts in the first step.
    pub(crate) fn new(id: u16, address: Ipv4Addr, network: &Arc<Network>, server: Server) -> Self {
        Self {
            id,
            host: Host::new(address, Arc::clone(network)),
            server,
            network: Arc::clone(network),
            process: Process::default(),
            start_at_ms: 0,
            restart_pause_ms: RESTART_PAUSE_MS,
            paused_until_ms: 0,
            starvation: (0, 0),
            other_database_until_ms: None,
        }
    }

    /// Returns the state of a metadata node, if it has started.
    pub(crate) fn state(&self) -> Option<NodeState> {
        self.process.report().probe.as_ref().map(NodeProbe::state)
    }

    /// Ends faults that have expired, and runs the process for 1 ms. Returns an event if the
    /// process has started or ended.
    ///
    /// # Errors
    /// Returns an error if the process has exited unexpectedly.
    pub(crate) fn step(&mut self, now_ms: u64) -> Result<Option<Event>, String> {
        self.server.end_faults(now_ms);
        if self.other_database_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some() {
            self.crash(now_ms, 0);
            self.server.return_database();
        }
        let mut event = None;
        if !self.host.is_running() && self.start_at_ms <= now_ms {
            self.start().map_err(|error| format!("cannot start {}: {error}", self.id))?;
            event = Some(format!("{} starts", self.id).into());
        }
        let (period_ms, starved_until_ms) = self.starvation;
        let is_starved = now_ms < starved_until_ms && now_ms % period_ms >= period_ms / 10;
        self.host.step(now_ms, is_starved || now_ms < self.paused_until_ms);
        // Until the end of this step, the process has only seen errors of its disk.
        if self.server.has_lost_power() {
            self.cut_power(now_ms, self.restart_pause_ms);
            return Ok(Some(format!("{} has lost power", self.id).into()));
        }
        let ended = self.process.report().ended.take();
        let Some(result) = ended else { return Ok(event) };
        let may_fail = self.server.may_fail();
        self.crash(now_ms, self.restart_pause_ms);
        match result {
            Ok(()) => Ok(Some(format!("{} has shut down", self.id).into())),
            Err(StartError::Refused(reason)) if self.server.has_altered_files() => {
                Effect::StartsRefused.count(1);
                self.server.replace_disk(DiskContent::Empty).map_err(|error| error.to_string())?;
                let text = format!("the start of {} is refused, so its directory is emptied", self.id);
                Ok(Some(Event::with_reason(text, reason)))
            }
            Err(error) if may_fail => {
                Ok(Some(Event::with_reason(format!("{} has failed", self.id), error.to_string())))
            }
            Err(error) => Err(format!("{} exited unexpectedly: {error}", self.id)),
        }
    }

    fn start(&mut self) -> io::Result<()> {
        self.network.power_on(self.host.address());
        self.process = Process::default();
        let process = self.process.clone();
        let main: ServerMain = self.server.start(&process)?;
        self.host.start(async move {
            let result = main.await;
            process.report().ended = Some(result);
        })
    }

    /// Kills the process, as SIGKILL would. It restarts after `for_ms`.
    pub(crate) fn crash(&mut self, now_ms: u64, for_ms: u64) {
        self.server.crash(false);
        self.end_process(now_ms, for_ms);
    }

    /// Cuts the power. The server restarts after `for_ms`.
    pub(crate) fn cut_power(&mut self, now_ms: u64, for_ms: u64) {
        self.network.power_off(self.host.address());
        self.server.crash(true);
        self.end_process(now_ms, for_ms);
    }

    /// Kills the process. After `for_ms`, the server restarts with a different disk.
    ///
    /// # Errors
    /// Returns an error if the files of the disk cannot be replaced.
    pub(crate) fn replace_disk(&mut self, now_ms: u64, for_ms: u64, content: DiskContent) -> io::Result<()> {
        self.crash(now_ms, for_ms);
        self.server.replace_disk(content)
    }

    /// Restarts a metadata node with an empty database, which it uses until `until_ms`.
    pub(crate) fn replace_database(&mut self, now_ms: u64, until_ms: u64) {
        self.crash(now_ms, 0);
        self.server.replace_database();
        self.other_database_until_ms = Some(until_ms);
    }

    fn end_process(&mut self, now_ms: u64, for_ms: u64) {
        let probe = self.process.report().probe.take();
        self.host.run(|| drop(probe));
        self.host.kill();
        self.start_at_ms = now_ms + for_ms;
    }

    /// Requests a graceful shutdown. The server restarts afterwards.
    pub(crate) fn shut_down(&mut self) {
        let probe = self.process.report().probe.take();
        self.host.run(|| {
            drop(probe);
            self.process.tasks.shutdown().request(ShutdownReason::Requested("a planned restart".to_owned()));
        });
    }

    /// Starts a process in the next step, unless one is running.
    pub(crate) fn start_soon(&mut self) {
        self.start_at_ms = 0;
    }

    pub(crate) fn pause(&mut self, until_ms: u64) {
        self.paused_until_ms = until_ms.max(self.paused_until_ms);
    }

    /// Ends all faults of the machine.
    pub(crate) fn repair(&mut self, now_ms: u64) {
        self.start_at_ms = self.start_at_ms.min(now_ms);
        self.paused_until_ms = self.paused_until_ms.min(now_ms);
        self.other_database_until_ms = self.other_database_until_ms.map(|until_ms| until_ms.min(now_ms));
        self.starvation = (0, 0);
        self.host.slow_down_syncs(0, 0);
        self.host.correct_clock();
        self.server.end_faults(u64::MAX);
        self.server.cancel_disk_fault();
    }
}
