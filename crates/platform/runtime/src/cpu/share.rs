//! [`CpuShare`]: the time that the connections of one user have computed, and their queues.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::pool::{Class, Owner};
use tokio::{
    sync::Semaphore,
    task::yield_now,
    time::{Instant, sleep_until},
};

use super::pacing::{PERIOD, PeriodWork};
use crate::lock::abort_if_poisoned;

/// The time that a user computes on each thread before the other tasks run.
const QUANTUM: Duration = Duration::from_micros(250);

/// The factor for the turns of the only active user. They still end, for nodes and new users.
const QUANTA_IF_ALONE: u32 = 8;

/// Shorter pauses add up first, because timers have a resolution of one millisecond.
const PAUSE_MIN: Duration = Duration::from_millis(4);

/// The longest pause after an expensive request. The user's heartbeats wait for it, too.
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct CpuShare {
    owner: Owner,
    class: Class,
    quantum: Duration,
    /// One place for each thread, so that a single user can use all of them.
    turns: Semaphore,
    /// Separate from `turns`, so that records do not wait behind paced requests.
    paced: Semaphore,
    time: Mutex<ChargedTime>,
}

#[derive(Debug, Default)]
struct ChargedTime {
    of_turn: Duration,
    of_period: PeriodWork,
    /// Whether no other user has worked in the previous period.
    is_alone: bool,
    /// The number of threads that the user may keep busy, and the end of its pause.
    pace: Option<(f64, Instant)>,
}

impl ChargedTime {
    fn is_turn_over(&self, quantum: Duration) -> bool {
        self.of_turn >= if self.is_alone { quantum * QUANTA_IF_ALONE } else { quantum }
    }

    fn pause_end(&mut self, now: Instant) -> Option<Instant> {
        let end = self.pace.map(|(_, end)| end).filter(|end| *end > now + PAUSE_MIN);
        self.of_period.has_paused |= end.is_some();
        end
    }
}

impl CpuShare {
    pub(super) fn new(owner: Owner, class: Class, threads: usize) -> Self {
        Self {
            owner,
            class,
            quantum: QUANTUM * u32::try_from(threads).unwrap_or(1),
            turns: Semaphore::new(threads),
            paced: Semaphore::new(1),
            time: Mutex::default(),
        }
    }

    pub(super) fn is_of(&self, owner: &Owner, class: Class) -> bool {
        self.class == class && self.owner == *owner
    }

    /// Adds work that has ended at `now`. The part `exempt` counts only for turns.
    pub(super) fn charge(&self, spent: Duration, exempt: Duration, now: Instant) {
        let mut time = self.lock();
        let paced = spent.saturating_sub(exempt);
        time.of_turn += spent;
        time.of_period.total += spent;
        time.of_period.paced += paced;
        if let Some((threads, end)) = &mut time.pace {
            let start = now.checked_sub(spent).map_or(*end, |start| start.max(*end));
            *end = (start + paced.div_f64(*threads)).min(now + PAUSE_MAX);
        }
    }

    pub(super) fn must_wait(&self, is_paced: bool, now: Instant) -> bool {
        let mut time = self.lock();
        // New requests would otherwise overtake the paused ones for as long as they keep coming.
        time.is_turn_over(self.quantum)
            || (is_paced && (time.pause_end(now).is_some() || self.paced.available_permits() == 0))
    }

    pub(super) async fn wait_for_turn(self: Arc<Self>, is_paced: bool) {
        let mut _paced = None;
        if is_paced && self.lock().pace.is_some() {
            _paced = Some(self.paced.acquire().await);
            while let Some(end) = self.pause_end() {
                // The limit can end in the meantime.
                sleep_until(end.min(Instant::now() + PERIOD)).await;
            }
        }
        let _turn = self.turns.acquire().await;
        if self.lock().is_turn_over(self.quantum) {
            // Tokio first runs the other ready tasks, and polls the sockets and timers.
            yield_now().await;
            self.lock().of_turn = Duration::ZERO;
        }
    }

    pub(super) fn end_period(&self) -> PeriodWork {
        std::mem::take(&mut self.lock().of_period)
    }

    pub(super) fn set_alone(&self, is_alone: bool) {
        self.lock().is_alone = is_alone;
    }

    /// Sets the number of threads that the user may keep busy.
    pub(super) fn set_limit(&self, threads: Option<f64>, now: Instant) {
        let pace = &mut self.lock().pace;
        *pace = threads.map(|threads| (threads, pace.map_or(now, |(_, end)| end)));
    }

    fn pause_end(&self) -> Option<Instant> {
        self.lock().pause_end(Instant::now())
    }

    fn lock(&self) -> MutexGuard<'_, ChargedTime> {
        abort_if_poisoned(self.time.lock())
    }
}
