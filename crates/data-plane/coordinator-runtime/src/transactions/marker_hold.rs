//! Delays the markers of new transactions while a backup reads its offsets.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// The request to delay markers.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Hold {
    number: u64,
    /// When the hold expires.
    pub(super) until: Option<Instant>,
}

/// The state of the marker sender.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// The latest hold that the sender has seen.
    hold: u64,
    /// The number of markers that have not been written yet, excluding the delayed ones.
    pending: usize,
}

/// Passes hold requests to the marker sender, and its progress back.
#[derive(Debug, Default)]
pub(super) struct MarkerHold {
    hold: watch::Sender<Hold>,
    progress: watch::Sender<Progress>,
}

impl MarkerHold {
    /// Begins a hold, and waits until all earlier markers are written. Returns whether they were
    /// written in time. If `limit` is zero, ends the hold and returns whether it was still in
    /// effect; another backup may have ended it.
    pub(super) async fn begin(&self, limit: Duration) -> bool {
        let now = Instant::now();
        let until = now + limit;
        let mut number = 0;
        let mut has_lasted = false;
        self.hold.send_modify(|hold| {
            has_lasted = hold.until.is_some_and(|until| until > now);
            hold.number += 1;
            hold.until = (!limit.is_zero()).then_some(until);
            number = hold.number;
        });
        if limit.is_zero() {
            return has_lasted;
        }
        let mut progress = self.progress.subscribe();
        let written = progress.wait_for(|progress| progress.hold >= number && progress.pending == 0);
        matches!(timeout_at(until, written).await, Ok(Ok(_)))
    }

    /// Returns a receiver through which the marker sender learns of holds.
    pub(super) fn watch(&self) -> watch::Receiver<Hold> {
        self.hold.subscribe()
    }

    /// Reports the sender's state. `hold` is the latest hold that the sender has seen.
    pub(super) fn report(&self, hold: Hold, pending: usize) {
        self.progress.send_if_modified(|progress| {
            let is_new = progress.hold != hold.number || progress.pending != pending;
            *progress = Progress { hold: hold.number, pending };
            is_new
        });
    }

    /// The number of markers that have not been written yet.
    pub(super) fn pending(&self) -> usize {
        self.progress.borrow().pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hold_begins_when_earlier_markers_are_written() {
        let markers = MarkerHold::default();
        let mut holds = markers.watch();
        markers.report(*holds.borrow_and_update(), 2);
        let sender = async {
            holds.changed().await.unwrap();
            let hold = *holds.borrow_and_update();
            assert!(hold.until.is_some());
            markers.report(hold, 2);
            tokio::task::yield_now().await;
            markers.report(hold, 0);
        };
        let (is_complete, ()) = tokio::join!(markers.begin(Duration::from_secs(1)), sender);
        assert!(is_complete);
        assert!(markers.begin(Duration::ZERO).await);
        assert!(!markers.begin(Duration::ZERO).await, "another backup has ended the hold");
        assert!(!markers.begin(Duration::from_secs(1)).await, "the sender does not respond in time");
        assert!(!markers.begin(Duration::ZERO).await, "the hold has reached its limit");
        assert!(holds.borrow_and_update().until.is_none());
    }
}
