//! `dmq up`: run a whole cluster with one command.
//!
//! It starts each process as a child with its own log, and waits until all are ready.
//! A child that crashes is reported and restarted.
//!
//! | module | contents |
//! |---|---|
//! | [`options`], [`run`] | the options and the order of all steps |
//! | [`console`] | the web console |
//! | [`detach`] | runs the cluster in the background |
//! | [`data_removal`] | `dmq down --delete-data` |
//! | [`restart`] | restarts all processes, one at a time |
//! | [`built_in`] | the built-in cluster, and the processes of earlier runs |
//! | `earlier_options` | keeps `--secure` and demands `--postgres` in later runs |
//! | [`plan`] | configuration, directories and ports of the cluster |
//! | [`databases`] | a Postgres database for each metadata node |
//! | [`up_cluster`] | how other commands find the running cluster |

pub mod built_in;
pub mod console;
pub mod data_removal;
pub mod databases;
pub mod detach;
mod earlier_options;
pub mod options;
pub mod plan;
pub mod restart;
pub mod run;
pub mod up_cluster;
