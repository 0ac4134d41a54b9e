//! [`Wakeups`]: makes processes notice some socket events late.
//!
//! Otherwise, a task with new data would always run before all other tasks of its process.

use std::task::Waker;

use fastrand::Rng;

/// One in this many wakeups is delayed.
const WAKEUPS_PER_DELAY: u8 = 4;

/// Tasks whose sockets are ready but that have not been woken yet.
#[derive(Debug)]
pub(super) struct Wakeups {
    delay_max_ms: u64,
    random: Rng,
    late: Vec<(u64, Waker)>,
}

impl Wakeups {
    /// If `delay_max_ms` is 0, no wakeup is delayed.
    pub(super) fn new(delay_max_ms: u64, random: Rng) -> Self {
        Self { delay_max_ms, random, late: Vec::new() }
    }

    /// Holds back some of `wakers`. Returns the rest, along with previously delayed ones that are
    /// now due.
    pub(super) fn delay(&mut self, now_ms: u64, wakers: Vec<Waker>) -> Vec<Waker> {
        for waker in wakers {
            let is_late = self.delay_max_ms > 0 && self.random.u8(0..WAKEUPS_PER_DELAY) == 0;
            let delay_ms = if is_late { self.random.u64(1..=self.delay_max_ms) } else { 0 };
            self.late.push((now_ms + delay_ms, waker));
        }
        self.late.extract_if(.., |(due_ms, _)| *due_ms <= now_ms).map(|(_, waker)| waker).collect()
    }
}
