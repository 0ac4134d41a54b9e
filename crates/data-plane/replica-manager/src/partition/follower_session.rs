//! The heartbeats of a follower, as its leader receives them.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::Duration,
};

use common::{BrokerEpoch, BrokerId};
use replica::Leader;
use runtime::clock;

/// The connection of a follower. All partitions that it follows share it, so a heartbeat visits
/// none of them.
#[derive(Debug)]
pub(crate) struct FollowerSession {
    pub(crate) broker_id: BrokerId,
    pub(crate) broker_epoch: BrokerEpoch,
    /// The time of the latest heartbeat, on the monotonic clock. Negative before the first one.
    heartbeat_ms: AtomicI64,
}

impl FollowerSession {
    pub(crate) fn new(broker_id: BrokerId, broker_epoch: BrokerEpoch) -> Self {
        Self { broker_id, broker_epoch, heartbeat_ms: AtomicI64::new(i64::MIN) }
    }

    /// Whether the follower has sent heartbeats, but none within `timeout`.
    pub(crate) fn is_silent(&self, timeout: Duration, now_ms: i64) -> bool {
        let Ok(heartbeat_ms) = u64::try_from(self.heartbeat_ms.load(Ordering::Relaxed)) else { return false };
        now_ms.unsigned_abs() > heartbeat_ms.saturating_add(clock::as_ms(timeout))
    }

    pub(crate) fn record_heartbeat(&self, now_ms: i64) {
        self.heartbeat_ms.store(now_ms, Ordering::Relaxed);
    }

    pub(super) fn report_to(&self, leader: &mut Leader) {
        leader.on_heartbeat(self.broker_id, self.broker_epoch, self.heartbeat_ms.load(Ordering::Relaxed));
    }
}
