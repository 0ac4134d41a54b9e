//! Replication: fetches records from partition leaders, and sends ISR changes to the controllers.
//!
//! ```text
//! partitions that follow --role changes--> router --> one fetcher per leader <-- Fetch --> leader
//! partitions that lead   --ISR changes---> isr ----> POST /api/v1/metadata/isr
//! partitions with gaps   --repairs-------> repair <-- Fetch --> any replica that has the records
//! link to the controller --last success--> session --> does the session with the controllers last?
//! ```
//!
//! - `router` assigns each partition to the fetcher of its leader.
//! - `fetcher` is the connection to one leader: fetch, append, wait for the disk, fetch again.
//!   `fetched_partitions` holds the state of its partitions, `messages` converts requests and
//!   responses. [`kafka_client::FetchSession`] omits what the leader already knows.
//! - `isr` sends ISR changes as compare-and-set operations, many partitions in one request.
//! - `repair` fetches records that bit rot has damaged on this disk.
//! - `session` tracks the session with the controllers.
//!
//! The crate `replica` decides how a response changes the log. A fetch confirms that all records
//! below its offset are durable on this broker. A partition is therefore fetched only after its
//! records have been synced.

mod fetched_partitions;
mod fetcher;
mod isr;
mod messages;
mod metrics;
mod options;
mod repair;
mod router;
mod session;

#[cfg(test)]
pub(crate) use fetched_partitions::tests::partitions_fetched_without_quota;

pub use metrics::ReplicationMetrics;
pub use options::ReplicationOptions;
pub use router::{Replication, start};
