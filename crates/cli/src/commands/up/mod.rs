//! `dmq up`: run a whole cluster with one command.
//!
//! It starts each process as a child with its own log, waits until all are ready, and prints
//! examples. A child that crashes is reported and restarted.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the flags and the order of all steps |
//! | [`console`] | the web console |
//! | [`built_in`] | the built-in cluster, and the processes of earlier runs |
//! | [`earlier_options`] | keeps `--secure` and demands `--postgres` in later runs |
//! | [`plan`] | configuration, directories and ports of the cluster |
//! | [`ports`] | checks whether the ports are free |
//! | [`databases`] | a Postgres database for each metadata node |
//! | [`running`] | the running cluster |
//! | [`new_broker`] | the configuration of a broker that joins the running cluster |
//! | [`supervisor`] | decides when a process that has exited is restarted |
//! | [`render`] | the printed endpoints and log lines |
//! | [`secure`] | certificates and files for clients |
//! | [`up_cluster`] | how other commands find the running cluster |

mod built_in;
mod command;
mod console;
mod databases;
mod earlier_options;
mod new_broker;
mod plan;
mod ports;
mod render;
mod running;
mod secure;
mod supervisor;
mod up_cluster;

pub(crate) use built_in::{built_in_broker, port_offset};
pub(crate) use command::UpCommand;
pub(crate) use plan::{CLUSTER_DIRECTORY, SERVICES_FILE};
pub(crate) use up_cluster::UpCluster;
