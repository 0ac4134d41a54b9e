//! Pauses redrives and the deliveries of delay topics while a backup reads its offsets.
//!
//! A delivery writes its records and then finishes their jobs. A backup that has only the first
//! step would deliver them again after a restore.

use std::time::Duration;

use tokio::{
    sync::{RwLock, RwLockReadGuard, watch},
    time::{Instant, timeout, timeout_at},
};

/// Separates deliveries from backups.
#[derive(Debug, Default)]
pub struct DeliveryHold {
    until: watch::Sender<Option<Instant>>,
    deliveries: RwLock<()>,
}

impl DeliveryHold {
    /// Delays new deliveries by `limit`, and waits for the running ones. Zero ends the hold.
    pub async fn begin(&self, limit: Duration) {
        self.until.send_replace(Some(Instant::now() + limit));
        // The backup needs the rest of the time. An unavailable target must not prevent it.
        let _ = timeout(limit / 2, self.deliveries.write()).await;
    }

    /// Waits until no hold is in effect. Keep the result until the jobs or letters are finished.
    pub async fn start_delivery(&self) -> RwLockReadGuard<'_, ()> {
        let mut changes = self.until.subscribe();
        loop {
            let delivery = self.deliveries.read().await;
            let until = changes.borrow_and_update().filter(|until| *until > Instant::now());
            let Some(until) = until else { return delivery };
            drop(delivery);
            let _ = timeout_at(until, changes.changed()).await;
        }
    }
}
