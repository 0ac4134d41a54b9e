//! A broker's copy of the cluster metadata, which all parts of the data plane read.
//! `OVERVIEW.md` explains how the parts work together.
//!
//! - [`controller_handle`] signs requests to the controller, and has the status of the link.
//! - [`image`] is the broker's copy of the cluster metadata. [`changes`] notifies subscribers.
//! - [`startup_sync`] tracks whether the broker has joined its ISRs, which makes it ready.
//! - [`image_file`] and [`tier_starts`] store what a recovery of the quorum needs.
//! - [`broker_config`] provides this broker's settings, under their Kafka names.
//! - [`producer_ids`] allocates ids for idempotent producers.
//! - [`wall_clock`] compares the wall clock with the clocks of the controllers.
//! - [`peer_time`] gives a new broker the time that the others trust.

pub mod broker_config;
pub mod changes;
pub mod controller_handle;
pub mod image;
pub mod image_file;
pub mod inherited_denials;
pub mod peer_time;
pub mod producer_ids;
pub mod startup_sync;
pub mod tier_starts;
mod trusted_time;
pub mod wall_clock;
