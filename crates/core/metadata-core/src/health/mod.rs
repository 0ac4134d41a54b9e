//! Finds brokers that are slow or half connected (ADR 0013).
//!
//! | module | purpose |
//! |---|---|
//! | `report` | the measurements that a broker sends with each heartbeat |
//! | `symptoms` | compares the disks, processes and listeners of the brokers at one moment |
//! | `links` | attributes failing links to one of their ends |
//! | `judge` | decides from the history of the symptoms when to demote and to restore |

mod judge;
mod links;
mod report;
mod symptoms;
#[cfg(test)]
mod tests;

pub use judge::{BrokerCondition, HealthJudge, Judgement};
pub use report::{DiskReport, HealthReport, LinkReport, ListenerProbe, ProcessReport};
