//! Repeats an assignment until the member confirms it.

use common::Now;

/// The interval at which an unconfirmed assignment is sent again, in ms. This equals the heartbeat
/// interval of a stable group. Clients that repeat all fields after a lost response receive it
/// earlier.
const RESEND_INTERVAL_MS: i64 = 5_000;

/// Whether a member has received its current assignment. Responses can be lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::group) enum Delivery {
    /// This coordinator has not sent the assignment yet.
    #[default]
    NotSent,
    /// Last sent at this time (monotonic clock, in ms) and not yet confirmed.
    Sent(i64),
    /// The member has reported that it owns this assignment.
    Confirmed,
}

impl Delivery {
    /// Returns whether the response must contain the assignment. `is_reported` is true if the
    /// heartbeat reports exactly this assignment.
    ///
    /// The assignment is sent when it changes, and then periodically until the member confirms it.
    /// Kafka sends it only once. After a lost response, the client is expected to repeat all
    /// fields. Not all clients do: librdkafka repeats the last heartbeat unchanged.
    pub(in crate::group) fn advance(&mut self, now: Now, is_new: bool, is_reported: bool) -> bool {
        if !is_new && is_reported {
            *self = Self::Confirmed;
        }
        let is_due = match *self {
            Self::NotSent => true,
            Self::Sent(at_ms) => now.monotonic_ms.saturating_sub(at_ms) >= RESEND_INTERVAL_MS,
            Self::Confirmed => false,
        };
        if is_new || is_due {
            *self = Self::Sent(now.monotonic_ms);
        }
        is_new || is_due
    }
}
