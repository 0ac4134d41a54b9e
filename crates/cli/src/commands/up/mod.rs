//! `dmq up`: run a whole cluster with one command.
//!
//! It starts each process as a child with its own log, waits until all are ready, and prints
//! examples. A child that crashes is reported and restarted.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the flags and the order of all steps |
//! | [`console`] | the web console |
//! | [`detach`] | runs the cluster in the background |
//! | [`down`], [`data_removal`] | `dmq down` and its `--delete-data` |
//! | [`built_in`] | the built-in cluster, and the processes of earlier runs |
//! | [`earlier_options`] | keeps `--secure` and demands `--postgres` in later runs |
//! | [`plan`] | configuration, directories and ports of the cluster |
//! | [`databases`] | a Postgres database for each metadata node |
//! | [`render`] | the printed endpoints and log lines |
//! | [`up_cluster`] | how other commands find the running cluster |

mod built_in;
mod command;
mod console;
mod data_removal;
mod databases;
mod detach;
mod down;
mod earlier_options;
mod plan;
mod render;
mod up_cluster;

pub(crate) use built_in::{built_in_broker, port_offset};
pub(crate) use command::{ECHO_LINES, UpCommand, failure_of};
pub(crate) use down::DownCommand;
pub(crate) use render::LineFormatter;
pub(crate) use up_cluster::{UpCluster, find_cluster_directory};
