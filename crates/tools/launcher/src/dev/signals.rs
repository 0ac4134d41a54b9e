//! Receives the signals that would otherwise end this process. Unlike tokio's handlers, these
//! report the sender.

use std::{fs, io};

use nix::sys::signal::Signal;
use runtime::{TaskKind, Tasks};
use signal_hook::iterator::{Handle, SignalsInfo, exfiltrator::WithOrigin};
use tokio::sync::mpsc;

/// The signals that stop a cluster without a command.
const STOP_SIGNALS: [Signal; 4] = [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM];

/// The signals that only the user's command can interpret.
const USER_SIGNALS: [Signal; 2] = [Signal::SIGUSR1, Signal::SIGUSR2];

/// A signal that this process has received.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReceivedSignal {
    pub(super) signal: Signal,
    /// Whether a key such as Ctrl-C caused it. The terminal sends these signals to the whole
    /// process group.
    pub(super) is_from_keyboard: bool,
}

/// The signals of this process.
pub(super) struct Signals {
    received: mpsc::Receiver<ReceivedSignal>,
    handle: Handle,
}

impl Signals {
    /// Installs the handlers.
    pub(super) fn watch(tasks: &Tasks) -> io::Result<Self> {
        let watched = STOP_SIGNALS.into_iter().chain(USER_SIGNALS);
        // A handler would undo `nohup`, also for the user's command.
        let watched = watched.filter(|signal| *signal != Signal::SIGHUP || !is_hangup_ignored());
        let mut signals = SignalsInfo::<WithOrigin>::new(watched.map(|signal| signal as i32))?;
        let handle = signals.handle();
        let (sender, received) = mpsc::channel(1);
        tasks.spawn_blocking(TaskKind::Observer, "dev.signals", move |_stop| {
            for origin in &mut signals {
                let Ok(signal) = Signal::try_from(origin.signal) else { continue };
                // On Linux, pid 0 is a sender outside the container, such as `docker kill`.
                let has_sender = origin.process.is_some_and(|it| cfg!(target_os = "linux") || it.pid != 0);
                let is_from_keyboard = matches!(signal, Signal::SIGINT | Signal::SIGQUIT) && !has_sender;
                if sender.blocking_send(ReceivedSignal { signal, is_from_keyboard }).is_err() {
                    break;
                }
            }
        });
        Ok(Self { received, handle })
    }

    /// Waits for a signal. Cancel safe.
    pub(super) async fn next(&mut self) -> ReceivedSignal {
        match self.received.recv().await {
            Some(received) => received,
            None => std::future::pending().await,
        }
    }

    /// Waits for a signal that asks this process to stop.
    pub(super) async fn next_stop(&mut self) {
        while !STOP_SIGNALS.contains(&self.next().await.signal) {}
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        self.handle.close();
    }
}

/// Reads the mask of ignored signals, see `proc_pid_status(5)`. False on systems without `/proc`.
fn is_hangup_ignored() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (Signal::SIGHUP as i32 - 1)) != 0)
}
