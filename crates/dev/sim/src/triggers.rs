//! Faults that are triggered by a server event.
//!
//! Many bugs require a second fault within milliseconds, for example immediately after an election.
//! Randomly timed faults rarely achieve that.

use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Serialize};

use crate::faults::{Fault, PlannedFault};

/// The triggers that were logged since the last call of [`Logged::take`], one per bit.
static LOGGED: AtomicU32 = AtomicU32::new(0);

/// A server event after which a fault is especially dangerous.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Trigger {
    ControllerElected,
    SnapshotInstalled,
    /// A broker has become the leader of a partition, or has stepped down.
    RoleChanged,
    IsrChanged,
    CoordinatorLoaded,
    /// A coordinator writes the next generation of a group.
    GenerationWritten,
}

impl Trigger {
    pub(crate) const ALL: [Self; 6] = [
        Self::ControllerElected,
        Self::SnapshotInstalled,
        Self::RoleChanged,
        Self::IsrChanged,
        Self::CoordinatorLoaded,
        Self::GenerationWritten,
    ];

    /// Returns the name of the log event.
    pub(crate) fn event(self) -> &'static str {
        match self {
            Self::ControllerElected => "controller.elected",
            Self::SnapshotInstalled => "raft.snapshot_installed",
            Self::RoleChanged => "partition.role",
            Self::IsrChanged => "replication.isr_changed",
            Self::CoordinatorLoaded => "coordinator.loaded",
            Self::GenerationWritten => "group.generation",
        }
    }

    fn bit(self) -> u32 {
        1 << (self as u32)
    }
}

/// A fault that hits the first server to log a given event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TriggeredFault {
    /// Events before this time do not trigger the fault.
    pub(crate) from_ms: u64,
    pub(crate) trigger: Trigger,
    /// The time between the event and the fault.
    pub(crate) delay_ms: u64,
    pub(crate) fault: Fault,
}

/// A set of triggers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Logged(u32);

impl Logged {
    /// Records that the current server has logged the event with this name.
    pub(crate) fn add(event: &str) {
        if let Some(trigger) = Trigger::ALL.into_iter().find(|trigger| trigger.event() == event) {
            LOGGED.fetch_or(trigger.bit(), Ordering::Relaxed);
        }
    }

    /// Returns the triggers since the last call.
    pub(crate) fn take() -> Self {
        Self(LOGGED.swap(0, Ordering::Relaxed))
    }
}

/// The faults of a run that have not begun.
#[derive(Debug)]
pub(crate) struct Schedule {
    /// Sorted by time.
    planned: Vec<PlannedFault>,
    triggered: Vec<TriggeredFault>,
}

impl Schedule {
    pub(crate) fn new(planned: Vec<PlannedFault>, triggered: Vec<TriggeredFault>) -> Self {
        Self { planned, triggered }
    }

    /// Schedules the first fault that is waiting for one of the events that `server` has logged.
    pub(crate) fn observe(&mut self, now_ms: u64, server: u16, logged: Logged) {
        let is_due = |fault: &TriggeredFault| fault.from_ms <= now_ms && logged.0 & fault.trigger.bit() != 0;
        let Some(position) = self.triggered.iter().position(is_due) else { return };
        let TriggeredFault { delay_ms, fault, .. } = self.triggered.remove(position);
        let at_ms = now_ms + delay_ms;
        let position = self.planned.partition_point(|planned| planned.at_ms <= at_ms);
        self.planned.insert(position, PlannedFault { at_ms, server, fault });
    }

    /// Removes the next fault if its time has come.
    pub(crate) fn next(&mut self, now_ms: u64) -> Option<PlannedFault> {
        let is_due = self.planned.first().is_some_and(|planned| planned.at_ms <= now_ms);
        is_due.then(|| self.planned.remove(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_triggered_fault_affects_the_first_server_with_its_event() {
        let trigger = Trigger::IsrChanged;
        let fault = Fault::Restart;
        let later = PlannedFault { at_ms: 300, server: 1, fault };
        let triggered = TriggeredFault { from_ms: 100, trigger, delay_ms: 5, fault };
        let mut schedule = Schedule::new(vec![later], vec![triggered]);
        schedule.observe(99, 101, Logged(trigger.bit()));
        schedule.observe(100, 101, Logged(Trigger::RoleChanged.bit()));
        schedule.observe(200, 102, Logged(trigger.bit()));
        schedule.observe(201, 103, Logged(trigger.bit()));
        assert_eq!(schedule.next(204), None);
        assert_eq!(schedule.next(205), Some(PlannedFault { at_ms: 205, server: 102, fault }));
        assert_eq!(schedule.next(300), Some(later));
        assert_eq!(schedule.next(u64::MAX), None);
    }
}
