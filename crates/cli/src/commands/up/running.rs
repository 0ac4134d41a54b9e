//! The running cluster of `dmq up`: start, supervision and stop.

use std::{collections::BTreeSet, process::ExitStatus, time::Duration};

use local_cluster::{
    ClusterError, ControlServer, LocalCluster, OutputLine, Process, Role,
    control::{Action, ControlRequest},
    process::describe_exit,
    process_search::{find_process, is_running},
};
use runtime::{StopSignal, TaskKind, Tasks};
use tokio::{sync::mpsc, time::Instant};

use super::{
    new_broker::new_broker,
    render::{LineFormatter, relative},
    supervisor::{ExitReaction, Supervisor},
    up_cluster::start_command,
};
use crate::{
    exit::{Exit, Failure},
    output::{count, say},
};

/// How long the processes may take to become ready. They normally take a fraction of a second, but
/// a database may have to recover from a crash first.
const READY_DEADLINE: Duration = Duration::from_secs(60);

pub(super) struct RunningCluster {
    pub(super) cluster: LocalCluster,
    pub(super) control: ControlServer,
    pub(super) formatter: LineFormatter,
    pub(super) supervisor: Supervisor,
    /// Processes that did not stop cleanly at shutdown.
    pub(super) not_stopped: BTreeSet<String>,
}

pub(super) type Lines = Option<mpsc::Receiver<OutputLine>>;

impl RunningCluster {
    /// Starts the processes and waits until they are ready. Returns `None` if the user interrupts
    /// the startup.
    pub(super) async fn start(
        &mut self,
        tasks: &Tasks,
        lines: &mut Lines,
    ) -> Result<Option<Duration>, Failure> {
        let config = self.cluster.config();
        say!(
            "Starting {} and {} of cluster {} ...",
            count(config.metadata_nodes.len(), "metadata node"),
            count(config.brokers.len(), "broker"),
            config.cluster_id
        );
        for warning in &config.warnings {
            say!("{} {warning}", self.formatter.warning());
        }
        let begun = Instant::now();
        tokio::select! {
            ready = start_in_order(&mut self.cluster) => ready.map_err(failure_of)?,
            // Discard startup log lines, which would bury the endpoints. They are still written to
            // the log files.
            () = discard(lines) => return Ok(None),
            _ = tasks.shutdown().requested() => return Ok(None),
        }
        for member in self.cluster.members() {
            self.supervisor.started(&member.name, Instant::now());
        }
        self.publish();
        Ok(Some(begun.elapsed()))
    }

    /// Prints log lines, restarts processes that crash, and handles requests, until Ctrl-C or until
    /// no process is left.
    pub(super) async fn run(&mut self, tasks: &Tasks, lines: &mut Lines) {
        while !self.supervisor.has_ended() {
            let next_check = self.supervisor.next_check();
            tokio::select! {
                _ = tasks.shutdown().requested() => {
                    // Includes processes that exited immediately before the signal.
                    for (name, status) in self.cluster.take_exited() {
                        self.handle_exit(&name, status);
                    }
                    return;
                }
                (name, status) = self.cluster.next_exit() => self.handle_exit(&name, status),
                line = next_line(lines) => say!("{}", self.formatter.line(&line)),
                request = self.control.next() => match request {
                    Ok(request) => self.answer(request).await,
                    Err(error) => say!("{} the control socket failed: {error}", self.formatter.warning()),
                },
                () = sleep_until(next_check) => self.restart_due().await,
            }
        }
        say!("{} no process is left", self.formatter.warning());
    }

    /// Reports the exit of a process, and whether it will be restarted.
    fn handle_exit(&mut self, name: &str, status: ExitStatus) {
        let how = describe_exit(status);
        let warning = self.formatter.warning();
        let log = match self.cluster.process(name).map(Process::member) {
            Ok(member) => relative(&member.log).display().to_string(),
            Err(_) => String::new(),
        };
        match self.supervisor.exited(name, status, Instant::now()) {
            ExitReaction::Expected => say!("{name} was stopped on request ({how})"),
            ExitReaction::Restart(pause) => {
                let seconds = pause.as_secs();
                say!("{warning} {name} exited with {how} and will be restarted in {seconds} s; see {log}");
            }
            ExitReaction::StayDown => {
                let command = self.start_command(name);
                say!("{warning} {name} exited with {how} and will not be restarted; see {log}");
                say!("         start it again with: {command}");
            }
        }
        self.publish();
    }

    /// The command that starts a process without `dmq up`.
    fn start_command(&self, name: &str) -> String {
        let member = self.cluster.process(name).map(Process::member);
        member.map(|member| start_command(&member, &self.cluster.services_file())).unwrap_or_default()
    }

    async fn answer(&mut self, request: ControlRequest) {
        let name = request.name.clone();
        let result = match request.action {
            Action::Start => {
                let started = self.start_process(&name).await;
                if let Ok(pid) = started {
                    say!("{name} was started on request (pid {pid})");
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
                    self.supervisor.stopping(&name, request.requester());
                }
                signaled
            }
            Action::Add { port, kafka_port } => {
                let added = self.add_broker(&name, port, kafka_port).await;
                if let Ok(pid) = added {
                    say!("{name} was added on request (pid {pid})");
                }
                added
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
        for name in self.supervisor.due(Instant::now(), is_running) {
            let member = self.cluster.process(&name).map(Process::member);
            if let Some(pid) = member.ok().and_then(|member| find_process(&member)) {
                say!("{name} was started by another command (pid {pid})");
                self.supervisor.ended(&name);
                continue;
            }
            match self.start_process(&name).await {
                Ok(pid) => say!("{name} was restarted (pid {pid})"),
                Err(error) => {
                    let pause = self.supervisor.start_failed(&name, Instant::now());
                    say!("{} {error}; next attempt in {} s", self.formatter.warning(), pause.as_secs());
                }
            }
        }
    }

    async fn start_process(&mut self, name: &str) -> Result<u32, String> {
        let process = self.cluster.process_mut(name).map_err(|error| error.to_string())?;
        let pid = process.start().await.map_err(|error| error.to_string())?;
        self.supervisor.started(name, Instant::now());
        self.publish();
        Ok(pid)
    }

    /// Stops the brokers first, so that they can unregister, then the metadata nodes.
    pub(super) async fn stop(&mut self, lines: Lines) {
        let running = self.cluster.members().iter().filter(|member| member.pid.is_some()).count();
        if running > 0 {
            say!("Stopping {} ...", count(running, "process"));
        }
        // Keep draining the channel; otherwise it would fill up and block the processes.
        let quiet = Tasks::new();
        if let Some(mut lines) = lines {
            quiet.spawn(TaskKind::Background, "up.discard", move |_: StopSignal| async move {
                while lines.recv().await.is_some() {}
            });
        }
        for (name, end) in self.cluster.stop_all().await {
            let how = match end {
                Ok(status) if status.success() => continue,
                Ok(status) => format!("exited with {}", describe_exit(status)),
                Err(error) => format!("must be killed: {error}"),
            };
            say!("{} {name} {how}", self.formatter.warning());
            self.not_stopped.insert(name);
        }
    }

    /// Fails if a process is still down after it crashed or refused to start, or if it did not stop
    /// cleanly at shutdown.
    pub(super) fn check_exits(&self) -> Result<(), Failure> {
        let names: BTreeSet<&str> =
            self.supervisor.missing().chain(self.not_stopped.iter().map(String::as_str)).collect();
        if names.is_empty() {
            return Ok(());
        }
        let names: Vec<&str> = names.into_iter().collect();
        Err(Failure::failed(format!("some processes did not stop cleanly: {}", names.join(", "))))
    }

    fn publish(&self) {
        if let Err(error) = self.control.publish(&self.cluster) {
            say!("{} drills cannot find this cluster: {error}", self.formatter.warning());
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

pub(super) fn failure_of(error: ClusterError) -> Failure {
    let exit = match &error {
        ClusterError::Config(_) => Exit::Usage,
        ClusterError::Ended { code: Some(2), .. } => Exit::Usage,
        ClusterError::Ended { code: Some(3), .. } => Exit::Refused,
        _ => Exit::Failed,
    };
    Failure::new(exit, error.to_string())
}
