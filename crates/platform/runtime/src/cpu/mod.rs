//! Shares the CPU time of a server fairly between users.
//!
//! Tokio is fair to tasks, so a user with 1,000 busy connections would delay each step of another
//! user 1,000 times. The time of each connection is therefore charged to its user:
//!
//! - **Turns.** After a short quantum, the user's connections wait until all other ready tasks have
//!   run. This leaves no thread idle.
//! - **Pacing.** Turns cannot order the work of other threads and processes, such as syncs and
//!   replication. While the cores are overloaded, heavy users are slowed down for light ones.
//!
//! | module | contents |
//! |---|---|
//! | `meter` | measures the task of a connection, and lets it wait |
//! | `share` | the time and the queues of one user |
//! | `scheduler` | the shares of a process, and their metrics |
//! | `pacing` | decides which users are slowed down, and how much |
//! | `utilization` | reads the load of the cores |

mod meter;
mod pacing;
mod scheduler;
mod share;
#[cfg(test)]
mod tests;
mod utilization;

pub use meter::{
    charge_to, credit_login, credit_records, forfeit_credit, poll_turn, take_identified, take_turn,
};
pub(crate) use meter::{charged, metered};
pub(crate) use scheduler::{CpuScheduler, is_pacing_enabled, write_metrics};
pub(crate) use utilization::{TICKS_PER_SECOND, process_time};
