//! `dmq broker drain` and `dmq cluster rebalance`: move replicas between brokers.
//!
//! [`metadata_core::balance`] plans the moves. A command starts them in batches and waits for each
//! batch to complete. It does not store any state: after an interruption, the next run plans the
//! remaining moves from the state of the cluster.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the flags and the order of all steps |
//! | [`disks`] | reads the sizes of replicas and the free space of brokers |
//! | [`plan`] | reads the cluster and plans the moves |
//! | [`mover`] | starts the moves and waits for them |
//! | [`racks`] | explains why brokers have different numbers of replicas |
//! | [`throttle`] | limits the rate of the moves |
//! | [`progress`] | the copied data and the remaining time |

mod command;
mod disks;
mod mover;
mod plan;
mod progress;
mod racks;
mod throttle;

pub(crate) use command::MoveArgs;
pub(crate) use plan::Goal;

use http_api::query::{Consistency, ReadQuery};

/// A read that includes all acknowledged changes.
const LINEARIZABLE: ReadQuery = ReadQuery { consistency: Consistency::Linearizable };
