//! The result of a run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::effects::EffectCounts;

/// The result of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// `None` if the run has passed.
    pub(crate) failure: Option<Failure>,
    /// The hash of all events, which is identical in every run of a plan.
    pub(crate) hash: u64,
    pub(crate) simulated_ms: u64,
    /// The CPU time of the run.
    pub(crate) cpu_ms: u64,
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    /// Acknowledged records.
    pub(crate) records: usize,
    /// The number of records that were acknowledged before the repair.
    pub(crate) records_during_faults: usize,
    pub(crate) elections: usize,
    /// The rare situations that the run has reached.
    pub(crate) reached: BTreeSet<String>,
    pub(crate) effects: EffectCounts,
    /// The last events, oldest first.
    pub(crate) events: Vec<String>,
}

/// The reason why a run has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) at_ms: u64,
    pub(crate) message: String,
}

/// The kind of a failure. Shrinking a plan preserves the kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureKind {
    /// A client received a wrong response.
    WrongResponse,
    /// Nodes contradict each other.
    Inconsistent,
    /// A process exited unexpectedly.
    Ended,
    /// Code has panicked.
    Panic,
    /// The cluster did not recover after everything was repaired.
    NotRecovered,
    /// The run tested too little.
    Vacuous,
    /// Two runs of the plan had different events.
    NotReproducible,
    /// The simulation process exited prematurely or timed out.
    Simulator,
}

impl FailureKind {
    /// Whether the cluster violated an invariant. Any other failure means that the run was
    /// inconclusive.
    pub(crate) fn is_violation(self) -> bool {
        match self {
            Self::WrongResponse | Self::Inconsistent | Self::Ended | Self::Panic | Self::NotRecovered => true,
            Self::Vacuous | Self::NotReproducible | Self::Simulator => false,
        }
    }
}

impl Report {
    /// Returns the report for a run in which the simulator itself failed.
    pub(crate) fn of_simulator(message: String) -> Self {
        let failure = Failure { kind: FailureKind::Simulator, at_ms: 0, message };
        Self { failure: Some(failure), ..Self::default() }
    }
}
