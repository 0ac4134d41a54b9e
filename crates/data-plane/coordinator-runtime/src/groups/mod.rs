//! Consumer groups on the partitions of `__consumer_offsets`.
//!
//! - [`requests`]: [`Groups`] sends requests to the coordinator of a group.
//! - [`machine`]: the `coordinator` crate as a replicated state machine. [`codec`] converts its
//!   records to Kafka's format.
//! - [`options`] provides the settings.

mod codec;
mod machine;
mod options;
mod requests;

pub(crate) use self::machine::GroupMachine;
pub use self::requests::{GroupSurvey, Groups, PendingReply};
