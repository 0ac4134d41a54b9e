//! A broker's link to the controllers: registration, heartbeats and the cluster metadata.
//! `OVERVIEW.md` explains how the parts work together.
//!
//! - [`controller_link`] runs the link. [`state_machine`] decides what it does next.
//! - [`image`] is the broker's copy of the cluster metadata. [`changes`] notifies subscribers.
//! - [`startup_sync`] tracks whether the broker has joined its ISRs, which makes it ready.
//! - [`key_file`] and [`directory_stamps`] identify the broker and its disk when it registers.
//! - [`quorum_file`] binds the data directories to one quorum.
//! - [`image_file`] and [`refusal_file`] store what a recovery of the quorum needs.
//! - [`broker_config`] provides this broker's settings, under their Kafka names.
//! - [`producer_ids`] allocates ids for idempotent producers.
//! - [`wall_clock`] compares the wall clock with the clocks of the controllers.
//! - [`peer_time`] gives a new broker the time that the others trust.
//! - [`metrics`] defines the link's metrics.

pub mod broker_config;
pub mod changes;
pub mod controller_link;
pub mod directory_stamps;
pub mod image;
pub mod image_file;
pub mod inherited_denials;
pub mod key_file;
pub mod metrics;
pub mod peer_time;
pub mod producer_ids;
pub mod quorum_file;
pub mod refusal_file;
pub mod startup_sync;
pub mod state_machine;
mod trusted_time;
pub mod wall_clock;
