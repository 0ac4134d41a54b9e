//! [`FaultPoint`]: rare events that a simulation triggers frequently.
//!
//! They are not bugs: production code must handle them. Like a [`Mutant`], they can be activated
//! only by the simulator, and packages do not contain them.

use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Serialize};

use crate::Mutant;

/// An active event occurs once in this many calls.
const CALLS_PER_EVENT: u32 = 4;

/// The active events of this process, one per bit.
static ACTIVE: AtomicU32 = AtomicU32::new(0);

/// The number of calls for active events.
static CALLS: AtomicU32 = AtomicU32::new(0);

/// A rare event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultPoint {
    /// A broker does not receive the response to an ISR change that the controller has committed.
    LoseIsrResponse,
    /// The controller does not notify a broker of new metadata.
    SkipMetadataPush,
    /// A metadata node has dropped the changes that a broker requests, so the broker needs a full
    /// image.
    ForgetMetadataChanges,
}

impl FaultPoint {
    pub const ALL: [Self; 3] = [Self::LoseIsrResponse, Self::SkipMetadataPush, Self::ForgetMetadataChanges];

    /// Enables the event in this process.
    pub fn activate(self) {
        ACTIVE.fetch_or(self.bit(), Ordering::Relaxed);
    }

    /// Whether the event occurs now.
    #[inline]
    pub fn occurs(self) -> bool {
        Mutant::ARE_COMPILED
            && ACTIVE.load(Ordering::Relaxed) & self.bit() != 0
            && CALLS.fetch_add(1, Ordering::Relaxed).is_multiple_of(CALLS_PER_EVENT)
    }

    fn bit(self) -> u32 {
        1 << (self as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "tests the activation")]
    fn only_active_events_occur() {
        let count = |point: FaultPoint| (0..8).filter(|_| point.occurs()).count();
        assert_eq!(count(FaultPoint::SkipMetadataPush), 0);
        FaultPoint::SkipMetadataPush.activate();
        let expected = if Mutant::ARE_COMPILED { 2 } else { 0 };
        assert_eq!(count(FaultPoint::SkipMetadataPush), expected);
        assert_eq!(count(FaultPoint::LoseIsrResponse), 0);
    }
}
