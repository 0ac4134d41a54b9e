//! The infrastructure that all processes share: tasks, memory, logs, metrics, clocks.
//!
//! | module | purpose |
//! |---|---|
//! | [`tasks`] | start, supervise and stop all tasks of a process |
//! | [`shutdown`] | request the end of a process; handle SIGINT and SIGTERM |
//! | [`executor`] | the `main` function of a server, with a tokio runtime |
//! | [`blocking`] | run blocking work outside of async tasks |
//! | [`memory`] | divide the memory limit among all pools and caches |
//! | [`budget`] | share memory fairly between clients |
//! | [`cpu`] | share CPU time fairly between clients |
//! | [`accept_connections`] | accept the connections of a listener, for all servers |
//! | [`connections`] | share the connections of a server fairly between clients |
//! | [`listen`] | open a listener |
//! | [`web`] | send HTTPS requests to servers outside the cluster |
//! | [`security`] | encrypt the connections of a server; watch its certificates |
//! | [`services_json`] | read `services.json` from disk |
//! | [`telemetry`] | write log lines as text or JSON |
//! | [`log_levels`] | change the log levels of a running process |
//! | [`WarningLimit`] | limit the rate of a warning that clients can cause |
//! | [`recent_logs`] | keep the recent log lines for the REST API |
//! | [`metrics`] | the Prometheus registry, with metrics of the process itself |
//! | [`spans`] | record requests for an OpenTelemetry collector |
//! | [`atomic_file`] | replace small files so that a crash leaves the old or the new one |
//! | [`private_directory`] | create directories that other users cannot read |
//! | [`lock`] | end the process instead of using state that a panic left inconsistent |
//! | [`clock`] | wall clock and monotonic clock in milliseconds |
//! | [`RunningClock`] | a clock for sessions, which does not count pauses of the process |
//! | [`RecentSamples`] | statistics of the last few seconds |
//! | [`worst_cases`] | select the items that metrics report when there are too many |
//! | [`open_files`] | raise and divide the limit of open files |
//! | [`termination_log`] | report fatal errors to Kubernetes |
//! | [`parent`] | end child processes when their parent dies |

mod accept;
pub mod blocking;
pub mod budget;
pub mod clock;
pub mod connections;
pub mod cpu;
pub mod executor;
pub mod listen;
pub mod lock;
pub mod log_levels;
pub mod memory;
pub mod metrics;
pub mod on_demand;
pub mod open_files;
pub mod parent;
pub mod recent_logs;
mod recent_samples;
mod running_clock;
pub mod security;
pub mod services_json;
pub mod shutdown;
pub mod spans;
mod start_error;
pub mod tasks;
pub mod telemetry;
pub mod termination_log;
mod warning_limit;
pub mod web;
pub mod worst_cases;

pub use accept::accept_connections;
pub use local_files::{atomic_file, private_directory};
pub use recent_samples::{RecentSamples, SampleSummary};
pub use running_clock::RunningClock;
pub use shutdown::{Shutdown, ShutdownReason};
pub use start_error::StartError;
pub use tasks::{StopSignal, TaskHandle, TaskKind, Tasks};
pub use warning_limit::WarningLimit;
