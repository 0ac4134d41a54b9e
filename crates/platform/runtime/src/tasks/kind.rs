//! The kinds of tasks and the steps of a shutdown.

/// The purpose of a task. It determines when the task stops and what its failure means.
///
/// | kind | at shutdown | failure |
/// |---|---|---|
/// | `Background` | aborted first | logged |
/// | `Listener` | signaled in step 1 | ends the process |
/// | `Connection` | signaled in step 1 | logged |
/// | `Request` | completes during step 1 | logged |
/// | `Coordinator` | signaled in step 2 | ends the process |
/// | `Group` | signaled in step 2 | logged |
/// | `Replication` | signaled in step 3 | ends the process |
/// | `LogFlush` | signaled in step 4 | ends the process |
/// | `Raft` | signaled in step 5 | ends the process |
/// | `Storage` | signaled in step 6 | ends the process |
/// | `Observer` | aborted last | logged |
///
/// A step begins when all tasks of the previous step have ended, so tasks outlive everything that
/// depends on them. An aborted task is dropped at its next `await`.
///
/// If a failure of this kind of task ends the process, the task must keep running until shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskKind {
    /// Optional work without a waiting caller, such as notifications and prefetches.
    Background,
    /// Accepts connections.
    Listener,
    Connection,
    /// Completes a request whose client may have disconnected.
    Request,
    /// Makes decisions and reconciles: broker sessions, registration, heartbeats.
    Coordinator,
    /// Manages one group or its state, until it is no longer used.
    Group,
    /// Replicates records.
    Replication,
    /// Makes records durable.
    LogFlush,
    /// Participates in the Raft quorum.
    Raft,
    /// Owns a database or a file.
    Storage,
    /// Observes the process itself: signals and metrics.
    Observer,
}

/// The steps of a shutdown, in order, with their names in logs.
pub(super) const SHUTDOWN_STEPS: [(ShutdownStep, &str); 8] = [
    (ShutdownStep::Background, "background"),
    (ShutdownStep::Listeners, "listeners"),
    (ShutdownStep::Coordinators, "coordinators"),
    (ShutdownStep::Replication, "replication"),
    (ShutdownStep::LogFlush, "log flush"),
    (ShutdownStep::Raft, "raft"),
    (ShutdownStep::Storage, "storage"),
    (ShutdownStep::Observers, "observers"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ShutdownStep {
    Background,
    Listeners,
    Coordinators,
    Replication,
    LogFlush,
    Raft,
    Storage,
    Observers,
}

impl TaskKind {
    pub(super) fn step(self) -> ShutdownStep {
        match self {
            Self::Background => ShutdownStep::Background,
            Self::Listener | Self::Connection | Self::Request => ShutdownStep::Listeners,
            Self::Coordinator | Self::Group => ShutdownStep::Coordinators,
            Self::Replication => ShutdownStep::Replication,
            Self::LogFlush => ShutdownStep::LogFlush,
            Self::Raft => ShutdownStep::Raft,
            Self::Storage => ShutdownStep::Storage,
            Self::Observer => ShutdownStep::Observers,
        }
    }

    /// Whether the process cannot continue without the task.
    pub(super) fn is_critical(self) -> bool {
        match self {
            Self::Background | Self::Connection | Self::Request | Self::Group | Self::Observer => false,
            Self::Listener
            | Self::Coordinator
            | Self::Replication
            | Self::LogFlush
            | Self::Raft
            | Self::Storage => true,
        }
    }
}
