//! Clusters of real processes on this machine, for `dmq up`, tests and drills.
//!
//! | module | contents |
//! |---|---|
//! | [`spec`] | describes a cluster on free ports in its own directory, for tests and drills |
//! | [`launch`] | starts the processes of a configuration |
//! | [`cluster`] | the running cluster |
//! | [`process`] | a process of the cluster: start, SIGTERM, SIGKILL, SIGSTOP, SIGCONT |
//! | [`control`] | state file and socket through which drills reach the cluster of `dmq up` |
//! | [`supervisor`] | runs the cluster of `dmq up`, and restarts processes that crash |
//! | [`sidecar`] | a supervised process that the cluster does not need: the console |
//! | [`log_files`] | writes, rotates and reads the logs of the processes |
//! | [`port_check`] | checks whether the ports of a cluster are free |
//! | [`client_files`] | certificates and configuration files for clients |
//! | [`process_search`] | finds members that were started manually |
//! | [`observe`] | an outside view of the metadata nodes: leader and metadata |
//! | [`ready`], [`wait`] | wait for readiness, or for any condition, with a deadline |
//! | [`fault_proxy`] | breaks the network between nodes and brokers |
//! | [`skewed_clock`] | changes the wall clock of a process |
//! | [`ports`] | reserves ports that stay free while a process is down |
//!
//! This crate does not link any server. Tests therefore run the program that users run.

pub mod certificates;
pub mod client_files;
pub mod cluster;
pub mod control;
pub mod fault_proxy;
pub mod launch;
pub mod log_files;
mod new_broker;
pub mod observe;
pub mod port_check;
pub mod ports;
pub mod process;
pub mod process_search;
pub mod ready;
mod restart_policy;
pub mod sidecar;
pub mod skewed_clock;
pub mod spec;
pub mod supervisor;
pub mod wait;

pub use certificates::create_certificates;
pub use cluster::{ClusterError, LocalCluster, sync_delay_file};
pub use control::{ClusterState, ControlClient, ControlError, ControlServer};
pub use fault_proxy::{Fault, FaultProxy};
pub use launch::LaunchOptions;
pub use observe::{Leadership, Observer};
pub use process::{Member, OutputLine, Process, ProcessError, Role};
pub use ready::{NotReadyError, wait_until_ready};
pub use skewed_clock::SkewedClock;
pub use spec::{BrokerTimings, ClusterSpec, Database};
pub use wait::{WaitError, wait_for};
