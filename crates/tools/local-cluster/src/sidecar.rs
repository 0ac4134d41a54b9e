//! A process that runs next to a cluster, such as its web console.
//!
//! It is restarted like a member. But the cluster does not wait for it, and its failures change
//! neither the lifetime nor the exit code of the supervisor.

use std::{io, process::ExitStatus, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use runtime::parent::PARENT_PID_VAR;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep_until, timeout},
};

use crate::{
    process::{describe_exit, spawn_on_lasting_thread},
    restart_policy::{ExitReaction, RestartPolicy},
};

/// The time between SIGTERM and SIGKILL. It is short, because a sidecar stores no data.
const STOP_PATIENCE: Duration = Duration::from_secs(2);

/// A child process that the cluster does not need. Dropping it kills the process.
pub struct Sidecar {
    name: &'static str,
    command: Box<dyn Fn() -> io::Result<Command>>,
    child: Option<Child>,
    restarts: RestartPolicy,
}

pub(crate) enum SidecarEvent {
    StartDue,
    Exited(io::Result<ExitStatus>),
}

impl Sidecar {
    /// Does not start the process. `command` is called for each start.
    pub fn new(name: &'static str, command: impl Fn() -> io::Result<Command> + 'static) -> Self {
        Self { name, command: Box::new(command), child: None, restarts: RestartPolicy::default() }
    }

    /// Cancel safe.
    pub(crate) async fn next_event(&mut self) -> SidecarEvent {
        if let Some(child) = &mut self.child {
            return SidecarEvent::Exited(child.wait().await);
        }
        if let Some(time) = self.restarts.next_check() {
            sleep_until(time).await;
        }
        SidecarEvent::StartDue
    }

    /// Returns a warning unless the process runs afterwards.
    pub(crate) async fn handle(&mut self, event: SidecarEvent) -> Option<String> {
        let name = self.name;
        self.child = None;
        let error = match event {
            SidecarEvent::StartDue => self.start().await.err()?,
            SidecarEvent::Exited(Err(error)) => error,
            SidecarEvent::Exited(Ok(status)) => {
                let next = match self.restarts.exited(name, status, Instant::now()) {
                    ExitReaction::Restart(pause) => format!("will be restarted in {} s", pause.as_secs()),
                    ExitReaction::Expected | ExitReaction::StayDown => "will not be restarted".to_owned(),
                };
                return Some(format!("{name} exited with {} and {next}", describe_exit(status)));
            }
        };
        let pause = self.restarts.start_failed(name, Instant::now());
        Some(format!("cannot run {name}: {error}; next attempt in {} s", pause.as_secs()))
    }

    /// Whether the last event has ended the process for good.
    pub(crate) fn has_ended(&self) -> bool {
        self.restarts.has_ended()
    }

    async fn start(&mut self) -> io::Result<()> {
        self.restarts.started(self.name, Instant::now());
        let mut command = (self.command)()?;
        command.env(PARENT_PID_VAR, std::process::id().to_string()).process_group(0).kill_on_drop(true);
        self.child = Some(spawn_on_lasting_thread(command).await?);
        Ok(())
    }

    pub(crate) async fn stop(self) {
        let Some(mut child) = self.child else { return };
        // The signals fail only if the process has ended.
        if let Some(pid) = child.id() {
            let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGTERM);
        }
        if timeout(STOP_PATIENCE, child.wait()).await.is_err() {
            let _ = child.kill().await;
        }
    }
}
