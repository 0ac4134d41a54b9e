//! A hash of what happened during an execution.

use std::hash::{DefaultHasher, Hash, Hasher};

/// Collects events of an execution. Ignores numbers in messages, because they differ for each
/// input.
#[derive(Default)]
pub(super) struct Fingerprint(DefaultHasher);

impl Fingerprint {
    pub(super) fn add(&mut self, what: impl Hash) {
        what.hash(&mut self.0);
    }

    pub(super) fn add_message(&mut self, message: &str) {
        for byte in message.bytes().filter(|byte| !byte.is_ascii_digit() && *byte != b'-') {
            byte.hash(&mut self.0);
        }
    }

    /// Adds the magnitude of a count: 0, 1, 2-3, 4-7 and so on.
    pub(super) fn add_count(&mut self, count: usize) {
        self.add(count.checked_ilog2());
    }

    pub(super) fn finish(self) -> u64 {
        self.0.finish()
    }
}
