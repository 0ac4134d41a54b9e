//! The attempts to create internal topics.
//!
//! The coordinator has no permissions of its own. It selects one heartbeat at a time, whose handler
//! creates the topics as that client and reports the result.

use common::Now;

use super::group::{StreamsGroup, TopicCreation};

/// The time after which an attempt without a result counts as failed, in ms.
const ATTEMPT_TIMEOUT_MS: i64 = 10_000;

/// The range of the pause after an attempt, in ms. A successful attempt needs one too, because the
/// coordinator learns of the new topics later.
const BACKOFF_MIN_MS: i64 = 1_000;
const BACKOFF_MAX_MS: i64 = 10_000;

/// The maximum length of the error in a status, in bytes.
const ERROR_BYTES_MAX: usize = 1_024;

impl StreamsGroup {
    /// Starts an attempt if topics are missing and one is due. Returns whether it did.
    pub(super) fn start_creation(&mut self, now: Now) -> bool {
        let is_due = !self.layout.missing_topics.is_empty()
            && self.creation.next_ms.is_none_or(|next_ms| next_ms <= now.monotonic_ms);
        if is_due {
            self.creation.next_ms = Some(now.monotonic_ms.saturating_add(ATTEMPT_TIMEOUT_MS));
        }
        is_due
    }

    /// Ends the current attempt.
    pub(crate) fn finish_creation(&mut self, error: Option<&str>, now: Now) {
        if self.layout.missing_topics.is_empty() {
            return;
        }
        let doubled_ms = if error.is_some() { 2 * self.creation.backoff_ms } else { 0 };
        let backoff_ms = doubled_ms.clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
        let shortened = |text: &str| text.get(..text.floor_char_boundary(ERROR_BYTES_MAX)).map(str::to_owned);
        self.creation = TopicCreation {
            next_ms: Some(now.monotonic_ms.saturating_add(backoff_ms)),
            backoff_ms,
            error: error.and_then(shortened),
        };
    }
}
