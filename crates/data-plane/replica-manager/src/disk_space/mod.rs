//! Keeps a reserve of bytes and inodes on each disk, because deleting records needs space, too.
//!
//! Start with `rules`, which has all decisions.
//!
//! | file | purpose |
//! |---|---|
//! | `sample` | reads the free space of a file system |
//! | `monitor` | samples each disk, and publishes the result in `disks` |
//! | `admission` | admits or refuses appends, without I/O |
//! | `withdrawals`, `handover` | take full replicas out of the ISR |
//! | `full_replicas` | reports full replicas to their leader, and speeds up its retention |
//! | `ballast` | holds space for the case that another program fills the disk |
//! | `trend` | forecasts when a disk will be full |
//! | `health` | reports the space to operators |

pub(crate) mod admission;
mod ballast;
pub(crate) mod disks;
pub(crate) mod full_replicas;
mod handover;
mod health;
mod monitor;
mod rules;
mod sample;
#[cfg(test)]
mod tests;
mod trend;
mod withdrawals;

pub use admission::{accepts_producers, admit_client_data};
pub use health::{check_disks, check_forecast, describe_disks, total_space};
pub(crate) use monitor::confirm_shortage;
pub use monitor::{release_ballast_if_needed, start};
pub use rules::MIN_FREE_BYTES_DEFAULT;
pub use sample::DiskSpace;
