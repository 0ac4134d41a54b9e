//! Replication: streams records to followers, and sends ISR changes to the controllers.
//!
//! ```text
//! partitions that follow --role changes--> router --> one fetcher per leader
//!                                                     receiver <== one connection ==> sender
//! partitions that lead   --ISR changes---> isr ----> POST /api/v1/metadata/isr
//! partitions with gaps   --repairs-------> repair <-- Fetch --> any replica that has the records
//! link to the controller --last success--> session --> does the session with the controllers last?
//! ```
//!
//! - `messages` is the protocol (ADR 0009), and `frames` has the buffers of a connection.
//! - On a follower, `router` adds each partition to the `assignment` of its leader. `fetcher` is
//!   the connection to that leader, and `receiver` appends and confirms the records.
//! - On a leader, `stream` is the connection of one follower, and `sender` decides what it receives
//!   next. Both sides keep the partitions that have work in `turns`.
//! - `follow` and `lead` are the steps of both sides under the lock of a partition.
//! - `isr` sends ISR changes as compare-and-set operations, many partitions in one request.
//! - `repair` fetches records that bit rot has damaged on this disk.
//! - `retry` has the back-off after a failure.
//! - `session` tracks the session with the controllers.
//!
//! The crate `replica` decides which positions count, and how a message changes the log.

mod assignment;
mod fetcher;
pub(crate) mod follow;
mod frames;
mod isr;
mod lead;
mod messages;
mod metrics;
mod options;
mod receiver;
mod repair;
mod retry;
mod router;
mod sender;
mod session;
mod stream;
#[cfg(test)]
pub(crate) mod tests;
mod turns;

pub use messages::{FollowerMessage, FollowerReport, LeaderMessage};
pub use metrics::ReplicationMetrics;
pub use options::ReplicationOptions;
pub use router::{Replication, start};
pub use stream::{FollowerHandshake, LeaderHost, serve_follower};
