//! How current the metadata of the replicas is. Replication renews the deadline.

use std::sync::atomic::{AtomicU64, Ordering};

use common::MetadataVersion;
use runtime::clock::MonotonicClock;
use tokio::{sync::watch, time::Instant};

use super::pause_gate::PauseGate;

/// The session of this broker with the controllers. Requests read it without a lock.
#[derive(Debug)]
pub(crate) struct Session {
    clock: MonotonicClock,
    began_ms: AtomicU64,
    ends_ms: AtomicU64,
    pub(super) metadata_version: watch::Sender<MetadataVersion>,
    pub(crate) pause_gate: PauseGate,
}

impl Session {
    /// Creates a session without a deadline.
    pub(super) fn new(clock: MonotonicClock) -> Self {
        Self {
            clock,
            began_ms: AtomicU64::new(0),
            ends_ms: AtomicU64::new(u64::MAX),
            metadata_version: watch::Sender::default(),
            pause_gate: PauseGate::default(),
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.clock.now_ms() < self.ends_ms.load(Ordering::Acquire)
    }

    /// Returns the time for which the session has been valid without a gap.
    pub(crate) fn age_ms(&self) -> u64 {
        if !self.is_valid() {
            return 0;
        }
        self.clock.now_ms().saturating_sub(self.began_ms.load(Ordering::Relaxed))
    }

    /// Returns a lower bound on the metadata version that every partition has applied.
    pub(crate) fn metadata_version(&self) -> MetadataVersion {
        *self.metadata_version.borrow()
    }

    pub(crate) fn set_metadata_version(&self, version: MetadataVersion) {
        self.metadata_version.send_modify(|applied| *applied = version.max(*applied));
    }

    /// Sets the end of the session: the time until which the controllers are guaranteed to consider
    /// this broker alive. `None` means that the session may have ended.
    ///
    /// The argument is a point in time, not a duration. If the process is paused, the session still
    /// expires on time.
    pub(crate) fn set_end(&self, ends: Option<Instant>) {
        if !self.is_valid() {
            self.began_ms.store(self.clock.now_ms(), Ordering::Relaxed);
        }
        self.ends_ms.store(ends.map_or(0, |at| self.clock.ms_at(at)), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_session_ends_on_time_even_if_its_end_is_set_late() {
        let session = Session::new(MonotonicClock::start());
        let ends = Instant::now();
        // The process was paused between computing the end and setting it.
        session.set_end(Some(ends));
        assert!(!session.is_valid());
        session.set_end(Some(ends + Duration::from_secs(3_600)));
        assert!(session.is_valid());
        session.set_end(None);
        assert!(!session.is_valid());
    }
}
