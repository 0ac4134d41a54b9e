//! Pauses compaction during backups. A backup copies a log up to a fixed offset. If compaction
//! removed a record in favor of one beyond that offset, the backup would contain neither.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;
use uuid::Uuid;

/// How long the broker remembers that a pause has expired.
const REMEMBERED: Duration = Duration::from_secs(24 * 3_600);

/// The pauses requested by backups. No compaction starts while any pause is active.
#[derive(Debug, Default)]
pub struct CompactionPauses {
    ends: Mutex<BTreeMap<Uuid, Instant>>,
}

impl CompactionPauses {
    /// Starts or extends a pause, or ends it if `limit` is zero. Returns whether the pause had
    /// already expired.
    pub fn set(&self, id: Uuid, limit: Duration) -> bool {
        let now = Instant::now();
        let mut ends = abort_if_poisoned(self.ends.lock());
        ends.retain(|_, end| now.saturating_duration_since(*end) < REMEMBERED);
        let previous = if limit.is_zero() { ends.remove(&id) } else { ends.insert(id, now + limit) };
        previous.is_some_and(|end| end <= now)
    }

    pub(crate) fn is_paused(&self) -> bool {
        let now = Instant::now();
        abort_if_poisoned(self.ends.lock()).values().any(|end| *end > now)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn compaction_continues_after_the_last_pause() {
        let pauses = CompactionPauses::default();
        let limit = Duration::from_secs(60);
        let first = Uuid::from_u128(1);
        let second = Uuid::from_u128(2);
        assert!(!pauses.set(first, limit) && !pauses.set(second, limit));
        assert!(!pauses.set(first, Duration::ZERO));
        assert!(pauses.is_paused(), "another backup is running");
        advance(limit).await;
        assert!(!pauses.is_paused(), "it may have been killed");
        assert!(pauses.set(second, Duration::ZERO), "it learns that its pause has expired");
    }
}
