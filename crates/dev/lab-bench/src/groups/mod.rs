//! Benchmarks of consumer groups, as their members see them, in any cluster that speaks Kafka's
//! protocol. The members use this project's own client.
//!
//! | module | contents |
//! |---|---|
//! | `parts` | the parts, the options, and the measurement |
//! | `rebalance` | time until all members have their partitions after a start or a join |
//! | `outage` | time until all members commit again after their coordinator was killed |
//! | `commits` | commits per second of a coordinator, and the time to load a million offsets |

mod commits;
mod outage;
mod parts;
mod rebalance;

pub use self::parts::{BROKER_SETTINGS, GroupsOptions, GroupsPart, measure};
