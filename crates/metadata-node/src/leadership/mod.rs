//! The tasks of the controller, the node that leads the quorum: broker sessions, failure detection,
//! partition leaders and metadata pushes.
//!
//! | module | purpose |
//! |---|---|
//! | `controller` | [`Controller`]: the interface for REST handlers; never waits for the quorum |
//! | `leader_term` | the work during one term; dropping it ends all of its tasks |
//! | `leader_return` | decides when a preferred leader may lead again |
//! | `sessions` | the sessions and the last heartbeats of the brokers |
//! | `process_watch` | detects that a broker's process has ended |
//! | `listener_watch` | tries the advertised addresses of a broker |
//! | `probe` | asks a broker's address which process runs there |
//! | `push` | the pushes CONTROLLER_CHANGED and METADATA_CHANGED |
//! | `supported_levels` | finds processes that do not support a feature level |
//! | `context` | the state that these modules share |
//!
//! Nothing here is replicated. A new controller starts from the applied state and gives each live
//! broker a full session (KAFKA-18138), so a failover never marks live brokers OFFLINE. Pauses of
//! the controller do not count towards session timeouts. Status changes are proposed like any other
//! write, and take effect when they are committed.
//!
//! Failures are detected at two speeds. The session timeout fences a broker whose host is silent.
//! If a process crashes, the controller's connection to it breaks. If its port then refuses
//! connections, or another process responds there, the broker is fenced at once, usually within
//! milliseconds. Reports from other processes only start such a check.

mod context;
mod controller;
mod leader_return;
mod leader_term;
mod listener_watch;
mod probe;
mod process_watch;
mod push;
mod sessions;
mod supported_levels;
mod topic_expiry;

pub(crate) use context::ControllerConfig;
pub(crate) use controller::Controller;

#[cfg(test)]
mod tests;
