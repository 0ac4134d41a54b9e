//! The cost of a request is bounded and reserved before its handler runs.
//!
//! The cost is an estimate of memory in bytes. Work is linear in the cost, so the cost also decides
//! whether a request leaves the threads that serve connections.

pub(crate) mod repeats;

use crate::api::shared::RequestContext;

/// A request with this cost runs outside of the threads that serve connections.
pub(crate) const LONG_WORK_BYTES: usize = 1 << 20;

/// The memory for a partition or an ACL in a listing.
pub(crate) const LISTED_BYTES: usize = 256;

/// The memory for an item that has its own call to a coordinator or the controller.
pub(crate) const CALL_BYTES: usize = 4 << 10;

/// The memory for the settings of a topic, without synonyms and documentation.
pub(crate) const SETTINGS_BYTES: usize = 8 << 10;

/// Stands for state of unknown size.
pub(crate) const UNKNOWN_STATE_BYTES: usize = 256 << 10;

/// The rule for the cost of an API's requests.
pub(crate) struct Cost<R> {
    /// The memory for an array element and its part of the response, without strings.
    pub(crate) item_bytes: usize,
    /// Whether the handler can run again. A response for which no memory is available is then
    /// discarded, and built again after a wait.
    pub(crate) is_repeatable: bool,
    /// Needed if the response to an item can be much larger than the item.
    pub(crate) merge_repeats: fn(&mut R),
    /// Returns the cost of items that need more than `item_bytes`.
    pub(crate) extra_bytes: fn(&R) -> usize,
    /// Estimates the cost that depends on the cluster. The client cannot reduce it, so it never
    /// causes a refusal.
    pub(crate) state_bytes: fn(&R, &RequestContext) -> usize,
    /// Whether the handler collects state across waits, and can exceed its cost by any amount. It
    /// then needs one of its owner's turns for descriptions. Requires `is_repeatable`.
    pub(crate) has_unknown_size: fn(&R) -> bool,
}

impl<R> Cost<R> {
    /// Each mention of an item has a small cost. Handlers refuse repetitions where Kafka does.
    pub(crate) const SMALL_ITEMS: Self = Self {
        item_bytes: 512,
        is_repeatable: false,
        merge_repeats: |_| {},
        extra_bytes: |_| 0,
        state_bytes: |_, _| 0,
        has_unknown_size: |_| false,
    };

    /// The handler prepares a call for each item.
    pub(crate) const CALLS: Self = Self { item_bytes: CALL_BYTES, ..Self::SMALL_ITEMS };

    /// The handler reads a little state for each item.
    pub(crate) const READS: Self = Self { is_repeatable: true, ..Self::SMALL_ITEMS };

    /// The handler lists metadata. The items are filters, which it treats as a set.
    pub(crate) const LISTING: Self = Self { state_bytes: |_, _| UNKNOWN_STATE_BYTES, ..Self::READS };

    /// The handler collects state of unknown size.
    pub(crate) const DESCRIPTION: Self = Self { has_unknown_size: |_| true, ..Self::LISTING };
}
