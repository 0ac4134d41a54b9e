//! The replicas on the disk of one broker. `OVERVIEW.md` explains how the parts work together.
//!
//! - [`data_dir`] locks the data directory and checks that it belongs to this broker.
//! - [`data_dirs`] does so for all data directories, and starts without those that have failed.
//! - [`directories`] creates and removes the directories of replicas to match the cluster metadata.
//! - [`partition`] is one replica: produce, fetch, durability and maintenance.
//! - [`replication`] fetches from partition leaders and sends ISR changes to the controllers.

pub mod data_dir;
pub mod data_dirs;
pub mod directories;
pub mod disk_health;
pub mod partition;
pub mod replication;
