//! The cost of a request is bounded and reserved before its handler runs.
//!
//! The dispatcher accepts only requests that implement [`Bounded`], so an API without an entry in
//! `apis` does not compile. The cost is an estimate of memory in bytes. Work is linear in the cost,
//! so the cost also decides whether a request leaves the threads that serve connections.

mod admission;
mod apis;
mod repeats;

pub(crate) use admission::{DecodedRequest, RequestBody, StartedRequest, admit};
use kafka_wire::Request;

use crate::api::RequestContext;

/// A request with this cost runs outside of the threads that serve connections.
pub(crate) const LONG_WORK_BYTES: usize = 1 << 20;

/// A request whose cost is known before it runs.
pub(crate) trait Bounded: Request + Send + 'static {
    /// The memory for an array element and its part of the response, without strings.
    const ITEM_BYTES: usize = 512;

    /// Whether the handler can run again. A response for which no memory is available is then
    /// discarded, and built again after a wait.
    const IS_REPEATABLE: bool = false;

    /// Merges repeated items, if the response to an item can be much larger than the item.
    fn merge_repeats(&mut self) {}

    /// Returns the cost of items that need more than [`Self::ITEM_BYTES`].
    fn extra_bytes(&self) -> usize {
        0
    }

    /// Estimates the cost that depends on the cluster. The client cannot reduce it, so it never
    /// causes a refusal.
    fn state_bytes(&self, _context: &RequestContext) -> usize {
        0
    }

    /// Whether the handler collects state across waits, and can exceed its cost by any amount. It
    /// then needs one of its owner's turns for descriptions. Requires [`Self::IS_REPEATABLE`].
    fn has_unknown_size(&self) -> bool {
        false
    }
}
