//! How a broker follows the controller: [`discovery`], [`registration`], [`heartbeat`],
//! [`metadata_pull`], [`controller_changed`] and [`shutdown`].
//!
//! Each of these files has its request and its decisions. The decisions are methods of one
//! [`state_machine`] without I/O, which gets time, random seeds and responses from the [`task`].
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
mod controller_changed;
mod discovery;
mod heartbeat;
mod link;
mod metadata_pull;
mod metrics;
mod random;
mod rate_limit;
mod registration;
mod search;
mod shutdown;
mod state_machine;
mod task;
mod types;

pub(crate) use controller_changed::push_route;
pub(crate) use link::ControllerLink;
pub(crate) use metrics::LinkMetrics;
pub(crate) use task::ControllerLinkTask;
pub(crate) use types::{LinkConfig, LinkEnd};

#[cfg(test)]
mod tests;
