//! Drains brokers and rebalances clusters, for `dmq` and for the console. Start with `OVERVIEW.md`
//! in this crate.
//!
//! | module | contents |
//! |---|---|
//! | `mover` | [`ReplicaMover`], with the steps of a drain or a rebalance |
//! | `plan` | reads the cluster and plans the moves |
//! | `disks` | reads the sizes of replicas and the free space of brokers |
//! | [`cordon`] | keeps new replicas away from brokers |
//! | `batches` | starts the moves and waits for them |
//! | `throttle` | limits the rate of the moves |
//! | `progress` | the copied data and the remaining time |
//! | `racks` | explains why brokers have different numbers of replicas |

mod batches;
pub mod cordon;
mod disks;
mod error;
mod mover;
mod plan;
mod progress;
mod racks;
mod throttle;

use http_api::query::{Consistency, ReadQuery};

pub use disks::{CopyProgress, DiskReader};
pub use error::MoveError;
pub use mover::{MoveOptions, MoveReport, ReplicaMover};
pub use plan::{BrokerChange, BrokerLoad, Goal, MovePlan, name_brokers};
pub use progress::MoveProgress;
pub use throttle::{DEFAULT_THROTTLE, THROTTLE_MAX};

/// A read that includes all acknowledged changes.
const LINEARIZABLE: ReadQuery = ReadQuery { consistency: Consistency::Linearizable };
