//! The running cluster of `dmq up`: start, supervision and stop.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

use explain::text::count;
use futures_util::future::OptionFuture;
use runtime::{ShutdownReason, Tasks};
use tokio::{sync::mpsc, time::Instant};

use crate::{
    ClusterError, ControlServer, LocalCluster, Member, OutputLine, Process, Role,
    control::{Action, ControlRequest},
    new_broker::new_broker,
    process::describe_exit,
    process_search::{find_process, is_running},
    restart_policy::{ExitReaction, RestartPolicy},
    sidecar::{Sidecar, SidecarEvent},
};

/// How long the processes may take to become ready. They normally take a fraction of a second, but
/// a database may have to recover from a crash first.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// Shows the events of a [`Supervisor`] to the user.
pub trait Reporter {
    fn inform(&self, text: &str);
    fn warn(&self, text: &str);
    /// Shows a line from the log of a process.
    fn log(&self, line: &OutputLine);
}

/// Runs the processes of a cluster, and restarts those that crash.
pub struct Supervisor {
    pub cluster: LocalCluster,
    control: ControlServer,
    reporter: Box<dyn Reporter>,
    restarts: RestartPolicy,
    sidecar: Option<Sidecar>,
    /// Processes that did not stop cleanly at shutdown.
    not_stopped: BTreeSet<String>,
    /// The request of `dmq down`. It is answered when the processes have stopped.
    down: Option<ControlRequest>,
}

/// The log lines of all processes. `None` if they are not shown.
pub type Lines = Option<mpsc::Receiver<OutputLine>>;

impl Supervisor {
    pub fn new(cluster: LocalCluster, control: ControlServer, reporter: Box<dyn Reporter>) -> Self {
        Self {
            cluster,
            control,
            reporter,
            restarts: RestartPolicy::default(),
            not_stopped: BTreeSet::new(),
            down: None,
            sidecar: None,
        }
    }

    /// Sends all further events to another reporter.
    pub fn set_reporter(&mut self, reporter: Box<dyn Reporter>) {
        self.reporter = reporter;
    }

    /// Adds a process that [`run`](Self::run) starts.
    pub fn set_sidecar(&mut self, sidecar: Sidecar) {
        self.sidecar = Some(sidecar);
    }

    /// Starts the processes and waits until they are ready. Returns `None` if the user interrupts
    /// the startup.
    pub async fn start(
        &mut self,
        tasks: &Tasks,
        lines: &mut Lines,
    ) -> Result<Option<Duration>, ClusterError> {
        let config = self.cluster.config();
        self.reporter.inform(&format!(
            "Starting {} and {} of cluster {} ...",
            count(config.metadata_nodes.len(), "metadata node"),
            count(config.brokers.len(), "broker"),
            config.cluster_id
        ));
        for warning in &config.warnings {
            self.reporter.warn(&warning.to_string());
        }
        let begun = Instant::now();
        tokio::select! {
            ready = start_in_order(&mut self.cluster) => ready?,
            // Discard startup log lines, which would bury the endpoints. They are still written to
            // the log files.
            () = discard(lines) => return Ok(None),
            _ = tasks.shutdown().requested() => return Ok(None),
        }
        for member in self.cluster.members() {
            self.restarts.started(&member.name, Instant::now());
        }
        self.publish();
        Ok(Some(begun.elapsed()))
    }

    /// Prints log lines, restarts processes that crash, and handles requests, until Ctrl-C or
    /// `dmq down`, or until no process is left.
    pub async fn run(&mut self, tasks: &Tasks, lines: &mut Lines) {
        while !self.restarts.has_ended() {
            let next_check = self.restarts.next_check();
            tokio::select! {
                _ = tasks.shutdown().requested() => {
                    // Includes processes that exited immediately before the signal.
                    for (name, status) in self.cluster.take_exited() {
                        self.handle_exit(&name, status);
                    }
                    return;
                }
                (name, status) = self.cluster.next_exit() => self.handle_exit(&name, status),
                line = next_line(lines) => self.reporter.log(&line),
                request = self.control.next() => match request {
                    Ok(request) => self.answer(request, tasks).await,
                    Err(error) => self.reporter.warn(&format!("the control socket failed: {error}")),
                },
                () = sleep_until(next_check) => self.restart_due().await,
                Some(event) = OptionFuture::from(self.sidecar.as_mut().map(Sidecar::next_event)) => {
                    self.handle_sidecar(event).await;
                }
            }
        }
        self.reporter.warn("no process is left");
    }

    async fn handle_sidecar(&mut self, event: SidecarEvent) {
        let Some(sidecar) = &mut self.sidecar else { return };
        if let Some(warning) = sidecar.handle(event).await {
            self.reporter.warn(&warning);
        }
        if sidecar.has_ended() {
            self.sidecar = None;
        }
    }

    /// Reports the exit of a process, and whether it will be restarted.
    fn handle_exit(&mut self, name: &str, status: ExitStatus) {
        let how = describe_exit(status);

        let log = match self.cluster.process(name).map(Process::member) {
            Ok(member) => relative(&member.log).display().to_string(),
            Err(_) => String::new(),
        };
        match self.restarts.exited(name, status, Instant::now()) {
            ExitReaction::Expected => self.reporter.inform(&format!("{name} was stopped on request ({how})")),
            ExitReaction::Restart(pause) => {
                let seconds = pause.as_secs();
                self.reporter.warn(&format!(
                    "{name} exited with {how} and will be restarted in {seconds} s; see {log}"
                ));
            }
            ExitReaction::StayDown => {
                let command = self.start_command(name);
                self.reporter.warn(&format!("{name} exited with {how} and will not be restarted; see {log}"));
                self.reporter.inform(&format!("         start it again with: {command}"));
            }
        }
        self.publish();
    }

    /// The command that starts a process without `dmq up`.
    fn start_command(&self, name: &str) -> String {
        let member = self.cluster.process(name).map(Process::member);
        member.map(|member| start_command(&member, &self.cluster.services_file())).unwrap_or_default()
    }

    async fn answer(&mut self, request: ControlRequest, tasks: &Tasks) {
        let name = request.name.clone();
        let result = match request.action {
            Action::Start => {
                let started = self.start_process(&name).await;
                if let Ok(pid) = started {
                    self.reporter.inform(&format!("{name} was started on request (pid {pid})"));
                }
                started
            }
            Action::Stop(signal) => {
                let process = self.cluster.process(&name).map_err(|error| error.to_string());
                let signaled = process.and_then(|process| {
                    process.signal(signal).map_err(|error| error.to_string())?;
                    Ok(process.pid().unwrap_or_default())
                });
                if signaled.is_ok() {
                    self.restarts.stopping(&name, request.requester());
                }
                signaled
            }
            Action::Add { port, kafka_port } => {
                let added = self.add_broker(&name, port, kafka_port).await;
                if let Ok(pid) = added {
                    self.reporter.inform(&format!("{name} was added on request (pid {pid})"));
                }
                added
            }
            Action::Down => {
                tasks.shutdown().request(ShutdownReason::Requested("dmq down".to_owned()));
                self.down = Some(request);
                return;
            }
            Action::Forget => {
                let forgotten = self.cluster.forget_broker(&name);
                forgotten.map(|()| std::process::id()).map_err(|error| error.to_string())
            }
        };
        request.answer(result).await;
    }

    async fn add_broker(&mut self, name: &str, port: u16, kafka_port: u16) -> Result<u32, String> {
        let broker = new_broker(name, port, kafka_port, &self.cluster)?;
        self.cluster.add_broker(broker).map_err(|error| error.to_string())?;
        self.start_process(name).await
    }

    /// Restarts the processes whose back-off has elapsed. A process that was started manually in
    /// the meantime continues to run.
    async fn restart_due(&mut self) {
        for name in self.restarts.due(Instant::now(), is_running) {
            let member = self.cluster.process(&name).map(Process::member);
            if let Some(pid) = member.ok().and_then(|member| find_process(&member)) {
                self.reporter.inform(&format!("{name} was started by another command (pid {pid})"));
                self.restarts.ended(&name);
                continue;
            }
            match self.start_process(&name).await {
                Ok(pid) => self.reporter.inform(&format!("{name} was restarted (pid {pid})")),
                Err(error) => {
                    let pause = self.restarts.start_failed(&name, Instant::now());
                    self.reporter.warn(&format!("{error}; next attempt in {} s", pause.as_secs()));
                }
            }
        }
    }

    async fn start_process(&mut self, name: &str) -> Result<u32, String> {
        let process = self.cluster.process_mut(name).map_err(|error| error.to_string())?;
        let pid = process.start().await.map_err(|error| error.to_string())?;
        self.restarts.started(name, Instant::now());
        self.publish();
        Ok(pid)
    }

    /// Stops the brokers first, so that they can unregister, then the metadata nodes.
    pub async fn stop(&mut self, lines: Lines) {
        let running = self.cluster.members().iter().filter(|member| member.pid.is_some()).count();
        if running > 0 {
            self.reporter.inform(&format!("Stopping {} ...", count(running, "process")));
        }
        // The lines are still written to the logs. A full channel would block the processes.
        drop(lines);
        let sidecar = OptionFuture::from(self.sidecar.take().map(Sidecar::stop));
        let (ends, _) = tokio::join!(self.cluster.stop_all(), sidecar);
        for (name, end) in ends {
            let how = match end {
                Ok(status) if status.success() => continue,
                Ok(status) => format!("exited with {}", describe_exit(status)),
                Err(error) => format!("must be killed: {error}"),
            };
            self.reporter.warn(&format!("{name} {how}"));
            self.not_stopped.insert(name);
        }
        if let Some(request) = self.down.take() {
            request.answer(self.check_exits().map(|()| std::process::id())).await;
        }
    }

    /// Fails if a process is still down after it crashed or refused to start, or if it did not stop
    /// cleanly at shutdown.
    pub fn check_exits(&self) -> Result<(), String> {
        let names: BTreeSet<&str> =
            self.restarts.missing().chain(self.not_stopped.iter().map(String::as_str)).collect();
        if names.is_empty() {
            return Ok(());
        }
        let names: Vec<&str> = names.into_iter().collect();
        Err(format!("some processes did not stop cleanly: {}", names.join(", ")))
    }

    fn publish(&self) {
        if let Err(error) = self.control.publish(&self.cluster) {
            self.reporter.warn(&format!("drills cannot find this cluster: {error}"));
        }
    }
}

/// Starts the metadata nodes first, so that brokers find a controller immediately.
async fn start_in_order(cluster: &mut LocalCluster) -> Result<(), ClusterError> {
    for role in [Role::Metadata, Role::Broker] {
        cluster.start_role(role).await?;
        cluster.wait_until_ready(READY_DEADLINE).await?;
    }
    Ok(())
}

/// Waits until `time`. Never resolves if it is `None`.
async fn sleep_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

/// Waits for the next log line. Never resolves if log lines are not printed.
async fn next_line(lines: &mut Lines) -> OutputLine {
    match lines {
        Some(lines) => match lines.recv().await {
            Some(line) => line,
            None => std::future::pending().await,
        },
        None => std::future::pending().await,
    }
}

/// Discards log lines forever.
async fn discard(lines: &mut Lines) {
    loop {
        next_line(lines).await;
    }
}

/// The command that starts a process without `dmq up`.
pub fn start_command(member: &Member, services: &Path) -> String {
    let command = match member.role {
        Role::Broker => "broker",
        Role::Metadata => "metadata-node",
    };
    let services = std::path::absolute(services).unwrap_or_else(|_| services.to_owned());
    format!("dmq {command} --id {} --services {}", member.id, relative(&services).display())
}

/// The path relative to the working directory, if it is inside that directory.
pub fn relative(path: &Path) -> PathBuf {
    let here = std::env::current_dir().ok();
    here.and_then(|here| path.strip_prefix(here).ok()).unwrap_or(path).to_owned()
}
