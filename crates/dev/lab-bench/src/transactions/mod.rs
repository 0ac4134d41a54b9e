//! Benchmarks of transactions from the perspective of producers, in any cluster that supports
//! Kafka's protocol. They use this project's own client.
//!
//! | module | contents |
//! |---|---|
//! | `parts` | the parts, the options, and the measurement |
//! | `small` | transactions per second, and the time of a commit |
//! | `throughput` | records per second with and without transactions |
//! | `outage` | time until the next commit after the coordinator was killed |

mod outage;
mod parts;
mod small;
mod throughput;

pub use self::parts::{TransactionsOptions, TransactionsPart, measure};
