//! Decides how a broker follows the controller, as a state machine without I/O. Time, random seeds
//! and responses are passed in, and requests are returned for [`crate::controller_link`] to send.
//!
//! ```text
//!              found                       registered
//! Discovering -------> Registering ------------------------> Following
//!      ^                 |     ^                              |  |   |
//!      |    3 failures   |     |  UNKNOWN_BROKER,             |  |   | another controller is named
//!      +-----------------+     |  STALE_BROKER_EPOCH          |  |   | by a 503 or confirmed push
//!      |                       +------------------------------+  |   v
//!      +---------------------------------------------------------+  Following
//!                         3 consecutive failures
//!
//! any phase -- fenced by another process, refused, wrong cluster, left --> Ended
//! ```
//!
//! Invariants:
//! - The broker stores the highest term in any response from a controller, and ignores responses
//!   with lower terms. The newest known version and the broker's own metadata version never
//!   decrease either.
//! - A push never changes a term, a version or an address. It only makes the broker ask the
//!   controllers immediately.
//! - At most one discovery, registration or heartbeat is in progress. In parallel, there is at most
//!   one pull and one search that a push caused, so neither delays a heartbeat.
//! - The response to an abandoned request is ignored. A request is abandoned when the controller
//!   changes.

mod catchup;
mod machine;
mod push;
mod random;
mod results;
mod shutdown_wait;
mod types;

pub use machine::LinkStateMachine;
pub use types::{
    Action, Job, JobId, JobResult, LinkConfig, LinkEnd, LinkStatus, Phase, PullFailure, PulledMetadata, Time,
};

#[cfg(test)]
mod tests;
