//! Consumer groups on the partitions of `__consumer_offsets`.
//!
//! - [`requests`]: [`Groups`] sends requests to the coordinator of a group.
//! - [`machine`]: the `coordinator` crate as a replicated state machine. [`codec`] converts its
//!   records to Kafka's format.
//! - [`options`] provides the settings and [`collector`] the metrics.

mod codec;
mod collector;
mod machine;
mod options;
mod requests;

pub use self::{
    collector::GroupCollector,
    requests::{GroupSurvey, Groups, PendingReply},
};
pub(crate) use self::{collector::encode_stages, machine::GroupMachine};
