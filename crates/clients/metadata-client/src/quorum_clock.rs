//! [`QuorumClock`]: the time on which most metadata nodes agree.

use std::{
    sync::atomic::{AtomicI64, AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use runtime::clock::{self, MonotonicClock};

use crate::{HttpClient, api};

/// Two clocks agree if they differ by at most this much, in ms.
pub const DIFFERENCE_MAX_MS: i64 = 120_000;

/// The timeout for a request to a node. A comparison is off by at most half of this.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The offset until a majority of the nodes has responded.
const UNKNOWN: i64 = i64::MIN;

/// The offset while no majority of the clocks agrees.
const DISPUTED: i64 = i64::MIN + 1;

/// The result of the latest comparison of the nodes' clocks. It continues on the monotonic clock,
/// so a later jump of this machine's wall clock does not affect it.
///
/// An *offset* is a wall time minus the monotonic time, in ms.
#[derive(Debug)]
pub struct QuorumClock {
    monotonic: MonotonicClock,
    offset_ms: AtomicI64,
    agreeing: AtomicU32,
}

impl QuorumClock {
    /// Creates a clock whose time is unknown.
    pub fn new(monotonic: MonotonicClock) -> Self {
        Self { monotonic, offset_ms: AtomicI64::new(UNKNOWN), agreeing: AtomicU32::new(0) }
    }

    /// Returns the monotonic time in ms.
    pub fn monotonic_ms(&self) -> i64 {
        i64::try_from(self.monotonic.now_ms()).unwrap_or(i64::MAX)
    }

    /// Returns the Unix time in ms at this monotonic time. `None` until a majority has responded,
    /// and while the clocks are disputed.
    pub fn time_at(&self, monotonic_ms: i64) -> Option<i64> {
        let offset_ms = self.offset_ms.load(Relaxed);
        (offset_ms > DISPUTED).then(|| offset_ms.saturating_add(monotonic_ms))
    }

    /// Like [`time_at`](Self::time_at), for the present.
    pub fn now_ms(&self) -> Option<i64> {
        self.time_at(self.monotonic_ms())
    }

    /// Whether a majority has responded, but no majority agrees.
    pub fn is_disputed(&self) -> bool {
        self.offset_ms.load(Relaxed) == DISPUTED
    }

    /// The number of nodes that agree on the time.
    pub fn agreeing(&self) -> u32 {
        self.agreeing.load(Relaxed)
    }

    /// Returns the offset of this machine's wall clock.
    pub fn own_offset_ms(&self) -> i64 {
        clock::timestamp_ms().saturating_sub(self.monotonic_ms())
    }

    /// Asks the nodes at these base URLs in parallel. Returns the offsets of those that respond.
    pub async fn ask(&self, http: &HttpClient, nodes: &[String]) -> Vec<i64> {
        let requests = nodes.iter().map(|node| async {
            let sent_ms = self.monotonic_ms();
            let response = api::controller().timeout(ASK_TIMEOUT).send(http, node).await.ok()?;
            let middle_ms = i64::midpoint(sent_ms, self.monotonic_ms());
            Some(i64::try_from(response.timestamp).ok()?.saturating_sub(middle_ms))
        });
        let responses: FuturesUnordered<_> = requests.collect();
        responses.filter_map(std::future::ready).collect().await
    }

    /// Compares the offsets from a quorum of `nodes`. Returns whether they come from a majority. If
    /// not, the previous result stays valid.
    pub fn update(&self, offsets_ms: &[i64], nodes: usize) -> bool {
        let majority = nodes / 2 + 1;
        if offsets_ms.len() < majority {
            return false;
        }
        let (offset_ms, agreeing) = majority_time(offsets_ms, majority).unwrap_or((DISPUTED, 0));
        self.agreeing.store(agreeing, Relaxed);
        self.offset_ms.store(offset_ms, Relaxed);
        true
    }
}

/// Returns the time on which at least `majority` clocks agree, and the number of clocks that do.
fn majority_time(offsets_ms: &[i64], majority: usize) -> Option<(i64, u32)> {
    let near = |of: i64| {
        let mut near: Vec<i64> = offsets_ms
            .iter()
            .copied()
            .filter(|other| other.saturating_sub(of).saturating_abs() <= DIFFERENCE_MAX_MS)
            .collect();
        near.sort_unstable();
        near
    };
    let best = offsets_ms.iter().map(|offset_ms| near(*offset_ms)).max_by_key(Vec::len)?;
    let median_ms = best.get(best.len() / 2).copied()?;
    (best.len() >= majority).then(|| (median_ms, u32::try_from(best.len()).unwrap_or(u32::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;
    const NOW: i64 = 20_000 * DAY;

    #[test]
    fn one_node_with_a_wrong_clock_is_outvoted() {
        let offset = |offsets: &[i64]| majority_time(offsets, 2).map(|(offset_ms, _)| offset_ms);
        assert_eq!(offset(&[NOW, NOW + 5, NOW + 10 * DAY]), Some(NOW + 5));
        assert_eq!(offset(&[NOW - 10 * DAY, NOW, NOW + 5]), Some(NOW + 5));
        assert_eq!(offset(&[NOW, NOW + 10 * DAY]), None, "a majority needs two equal clocks");
        assert_eq!(offset(&[NOW, i64::MAX, i64::MIN]), None);
        assert_eq!(offset(&[]), None);
    }
}
