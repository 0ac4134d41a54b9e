//! Decides when a process that has exited is restarted.

use std::{collections::BTreeMap, process::ExitStatus, time::Duration};

use common::BackOff;
use tokio::time::Instant;

/// The back-off between restarts of a process that crashes repeatedly.
const BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(60));

/// After this time without a crash, the back-off is reset.
const STABLE_AFTER: Duration = Duration::from_secs(120);

/// Interval at which to check whether the process that requested a stop is still running.
const REQUESTER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Exit codes after which a process is not restarted: normal shutdown, invalid configuration,
/// refused to start.
const FINAL_EXIT_CODES: [i32; 3] = [0, 2, 3];

/// The process that requested a stop, if it is known.
type Requester = Option<u32>;

/// The states of all processes.
#[derive(Debug, Default)]
pub(crate) struct RestartPolicy {
    processes: BTreeMap<String, SupervisedProcess>,
}

#[derive(Debug)]
struct SupervisedProcess {
    /// The time of the last start.
    started: Instant,
    /// The number of consecutive crashes with no stable run in between.
    crashes: u32,
    state: ProcessState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Running,
    /// The process was sent a signal on request and has not exited yet.
    Stopping(Requester),
    /// The process exited on request. It is restarted on request, or once the requester has exited.
    /// The `Instant` is the time of the next check for the requester.
    Stopped(Requester, Instant),
    /// The process crashed and will be restarted at the given time.
    Crashed(Instant),
    /// The process exited cleanly, or is running outside this supervisor. It is restarted only on
    /// request.
    Ended,
    /// The process refused to start. It is restarted only on request.
    Refused,
}

/// The action to take after a process has exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExitReaction {
    /// The exit was requested.
    Expected,
    /// The process is restarted after this pause.
    Restart(Duration),
    /// The process is not restarted.
    StayDown,
}

impl RestartPolicy {
    pub(crate) fn started(&mut self, name: &str, now: Instant) {
        let new = || SupervisedProcess { started: now, crashes: 0, state: ProcessState::Running };
        let process = self.processes.entry(name.to_owned()).or_insert_with(new);
        (process.started, process.state) = (now, ProcessState::Running);
    }

    /// Records that a process was signaled on request. Its exit does not count as a crash.
    pub(crate) fn stopping(&mut self, name: &str, requester: Requester) {
        if let Some(process) = self.processes.get_mut(name) {
            process.state = ProcessState::Stopping(requester);
        }
    }

    /// Records the exit of a process and decides whether it is restarted.
    pub(crate) fn exited(&mut self, name: &str, status: ExitStatus, now: Instant) -> ExitReaction {
        let Some(process) = self.processes.get_mut(name) else { return ExitReaction::StayDown };
        if let ProcessState::Stopping(requester) = process.state {
            process.state = ProcessState::Stopped(requester, now + REQUESTER_CHECK_INTERVAL);
            return ExitReaction::Expected;
        }
        if status.code().is_some_and(|code| FINAL_EXIT_CODES.contains(&code)) {
            process.state = if status.success() { ProcessState::Ended } else { ProcessState::Refused };
            return ExitReaction::StayDown;
        }
        ExitReaction::Restart(process.crashed(now))
    }

    /// Records that a process could not be started. Returns the pause before the next attempt.
    pub(crate) fn start_failed(&mut self, name: &str, now: Instant) -> Duration {
        self.processes.get_mut(name).map_or(Duration::ZERO, |process| process.crashed(now))
    }

    /// Records that a process will not be restarted.
    pub(crate) fn ended(&mut self, name: &str) {
        if let Some(process) = self.processes.get_mut(name) {
            process.state = ProcessState::Ended;
        }
    }

    /// Returns the processes to restart now. `is_running` reports whether a process id belongs to a
    /// running process.
    pub(crate) fn due(&mut self, now: Instant, is_running: impl Fn(u32) -> bool) -> Vec<String> {
        let mut due = Vec::new();
        for (name, process) in &mut self.processes {
            match &mut process.state {
                ProcessState::Stopped(Some(requester), check) if *check <= now && is_running(*requester) => {
                    *check = now + REQUESTER_CHECK_INTERVAL;
                }
                ProcessState::Crashed(time) | ProcessState::Stopped(Some(_), time) if *time <= now => {
                    due.push(name.clone());
                }
                _ => {}
            }
        }
        due
    }

    /// Returns the next time at which [`RestartPolicy::due`] can return a process.
    pub(crate) fn next_check(&self) -> Option<Instant> {
        let check = |process: &SupervisedProcess| match process.state {
            ProcessState::Crashed(time) | ProcessState::Stopped(Some(_), time) => Some(time),
            _ => None,
        };
        self.processes.values().filter_map(check).min()
    }

    /// Whether all processes have ended and none will be restarted.
    pub(crate) fn has_ended(&self) -> bool {
        let has_ended = |state: ProcessState| matches!(state, ProcessState::Ended | ProcessState::Refused);
        self.processes.values().all(|process| has_ended(process.state))
    }

    /// The processes that are still down after they crashed or refused to start.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &str> {
        let is_missing =
            |state: ProcessState| matches!(state, ProcessState::Crashed(_) | ProcessState::Refused);
        let missing = self.processes.iter().filter(move |(_, process)| is_missing(process.state));
        missing.map(|(name, _)| name.as_str())
    }
}

impl SupervisedProcess {
    /// Schedules the next start. Returns the pause before it.
    fn crashed(&mut self, now: Instant) -> Duration {
        if now.duration_since(self.started) >= STABLE_AFTER {
            self.crashes = 0;
        }
        self.crashes = self.crashes.saturating_add(1);
        let pause = BACK_OFF.pause(self.crashes);
        self.state = ProcessState::Crashed(now + pause);
        pause
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    const NAME: &str = "broker-101";

    fn killed() -> ExitStatus {
        ExitStatus::from_raw(9)
    }

    fn exit_code(code: i32) -> ExitStatus {
        ExitStatus::from_raw(code << 8)
    }

    fn running(now: Instant) -> RestartPolicy {
        let mut supervisor = RestartPolicy::default();
        supervisor.started(NAME, now);
        supervisor
    }

    #[test]
    fn the_pause_grows_until_a_process_is_stable() {
        let mut now = Instant::now();
        let mut supervisor = running(now);
        let seconds = |reaction| match reaction {
            ExitReaction::Restart(pause) => pause.as_secs(),
            other => panic!("{other:?}"),
        };
        for expected in [1, 2, 4, 8] {
            assert_eq!(seconds(supervisor.exited(NAME, killed(), now)), expected);
            assert_eq!(supervisor.due(now, |_| true), [""; 0]);
            now = supervisor.next_check().unwrap();
            assert_eq!(supervisor.due(now, |_| true), [NAME]);
            supervisor.started(NAME, now);
        }
        now += STABLE_AFTER;
        assert_eq!(seconds(supervisor.exited(NAME, exit_code(1), now)), 1);
        assert_eq!(supervisor.missing().collect::<Vec<_>>(), [NAME]);
    }

    #[test]
    fn a_process_that_was_stopped_on_request_waits_for_the_requester() {
        let now = Instant::now();
        let mut supervisor = running(now);
        supervisor.stopping(NAME, Some(7));
        assert_eq!(supervisor.exited(NAME, killed(), now), ExitReaction::Expected);
        assert_eq!(supervisor.missing().count(), 0);
        let later = now + Duration::from_secs(3600);
        assert_eq!(supervisor.due(later, |pid| pid == 7), [""; 0]);
        let later = later + REQUESTER_CHECK_INTERVAL;
        assert_eq!(supervisor.due(later, |_| false), [NAME], "the requester has exited");
        supervisor.started(NAME, later);
        assert!(matches!(supervisor.exited(NAME, killed(), later), ExitReaction::Restart(_)));
    }

    #[test]
    fn a_process_that_stops_properly_or_refuses_to_start_stays_down() {
        for code in FINAL_EXIT_CODES {
            let now = Instant::now();
            let mut supervisor = running(now);
            assert!(!supervisor.has_ended());
            assert_eq!(supervisor.exited(NAME, exit_code(code), now), ExitReaction::StayDown);
            assert!(supervisor.has_ended() && supervisor.next_check().is_none());
            assert_eq!(supervisor.missing().count(), usize::from(code != 0), "exit code {code}");
        }
    }
}
