//! Share groups (KIP-932): several consumers read the same partitions, and each record goes to one
//! of them, which acknowledges it.
//!
//! | module | contents |
//! |---|---|
//! | `consumer` | [`ShareConsumer`], the public handle: records, acknowledgements, closing |
//! | `member` | [`ShareMember`]: heartbeats and the assignment |
//! | `leaders` | the state of each broker, and the requests to it |
//! | `responses` | applies the responses of brokers |
//! | `session` | the partitions that a broker remembers for the consumer; no I/O |
//! | `acknowledged_offsets` | acknowledgements that are not sent yet; no I/O |
//! | `acquired_records` | records with their number of deliveries; no I/O |
//!
//! A consumer has at most one request to each broker in flight, because the fetches and
//! acknowledgements of a session have consecutive epochs.

mod acknowledged_offsets;
mod acquired_records;
mod consumer;
mod error;
mod leaders;
mod member;
mod options;
mod responses;
mod session;
mod share_partition;

pub use acknowledged_offsets::Acknowledgement;
pub use acquired_records::{AcquiredRange, AcquiredRecords};
pub use consumer::{AcknowledgeResults, ShareConsumer};
pub use error::ShareError;
pub use member::ShareMember;
pub use options::{AcknowledgementMode, AcquireMode, ShareConsumerOptions};

#[cfg(test)]
mod tests;
