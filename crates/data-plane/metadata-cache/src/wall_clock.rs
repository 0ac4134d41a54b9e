//! Checks whether the wall clock of this machine is correct.
//!
//! A broker deletes and rejects records based on wall-clock time. A wall clock that is off by days
//! would delete fresh records, so the broker first compares it with the controllers' clocks. The
//! difference is stored relative to the monotonic clock. If the wall clock jumps later, the next
//! call of [`WallClock::now`] notices it.
//!
//! [`WallTime::confirmed_ms`] is `None` while the clocks disagree, and until a majority of the
//! controllers has responded. Meanwhile, nothing is deleted, expired or rejected by time. The
//! broker repeats the comparison every few seconds, so it recovers automatically.
//!
//! The same applies for `clock.jump.pause.ms` after all clocks have jumped together.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use metadata_client::{HttpClient, QuorumClock, quorum_clock::DIFFERENCE_MAX_MS};
use record_batch::LeaderTime;
use runtime::{
    StopSignal, TaskKind, Tasks,
    clock::{self, MonotonicClock},
};
use settings::broker_config::CLOCK_JUMP_PAUSE_MS;

use crate::{
    broker_config::LiveConfig,
    peer_time::{PeerClocks, PeerTime},
    trusted_time::{STORE_INTERVAL_MS, TimeFile, TrustedTime},
};

/// The time between two checks of the local clocks.
const TICK: Duration = Duration::from_secs(1);

/// The first pause between queries after the start. It grows to a tick while no majority responds.
/// Brokers often start with the controllers, and accept all timestamps until then.
const FIRST_PAUSE: Duration = Duration::from_millis(20);

/// The number of ticks between queries to the controllers while the clocks agree.
const TICKS_CONFIRMED: u32 = 30;

/// The number of ticks between queries while the clock is unconfirmed.
const TICKS_UNCONFIRMED: u32 = 2;

/// The value of [`Shared::trusted_offset_ms`] until a time is trusted.
const UNKNOWN: i64 = i64::MIN;

/// The wall time, and whether it is confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WallTime {
    /// The time in ms since 1970, for new records and for display. If the clocks disagree, this is
    /// the most likely time.
    pub ms: i64,
    /// Whether the wall clock agrees with the controllers' clocks.
    pub is_confirmed: bool,
}

impl WallTime {
    /// Returns the time for decisions about what is too old or too new. `None` if the clock may be
    /// wrong.
    pub fn confirmed_ms(self) -> Option<i64> {
        self.is_confirmed.then_some(self.ms)
    }
}

impl From<WallTime> for LeaderTime {
    fn from(time: WallTime) -> Self {
        Self { ms: time.ms, is_confirmed: time.is_confirmed }
    }
}

/// The result of comparing the wall clock with the controllers' clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockState {
    /// A majority of the controllers has not yet responded since the process started, or a new
    /// broker has not reached the other brokers.
    Unknown,
    /// The controllers' clocks disagree with each other.
    Disputed,
    /// The clocks agree. The difference is in ms, positive if this machine is ahead.
    Agrees(i64),
    /// The clocks disagree, by this many ms.
    Differs(i64),
    /// The clocks agree, but are this many ms ahead of the last time that this broker trusted.
    Jumped(i64),
    /// The clocks agree, but were recently behind. Records from that time can seem too old.
    Corrected,
}

impl ClockState {
    /// Whether time-based deletion and rejection are enabled.
    pub fn is_confirmed(self) -> bool {
        matches!(self, Self::Agrees(_))
    }

    /// Whether an operator should check a clock. `false` while a broker that has just started waits
    /// for responses.
    pub fn is_degraded(self) -> bool {
        matches!(self, Self::Disputed | Self::Differs(_) | Self::Jumped(_) | Self::Corrected)
    }

    /// Whether files can get, or have just got, modification times that are too early.
    fn may_be_behind(self) -> bool {
        matches!(self, Self::Disputed | Self::Differs(..0) | Self::Jumped(..0) | Self::Corrected)
    }

    /// Describes the state in a sentence.
    pub fn describe(self) -> String {
        const PAUSED: &str = "nothing is deleted or rejected by time";
        match self {
            Self::Unknown => format!("the clock has not been confirmed by the controllers yet; {PAUSED}"),
            Self::Disputed => format!("the controllers' clocks disagree; {PAUSED}: check NTP"),
            Self::Agrees(ms) => {
                format!("the clock agrees with the controllers' clocks to within {} ms", ms.abs())
            }
            Self::Jumped(ms) => {
                let minutes = ms.unsigned_abs() / 60_000;
                let event = if ms > 0 {
                    format!("the broker did not run for {minutes} minutes, or the clock has jumped ahead")
                } else {
                    format!("the clock has jumped back by {minutes} minutes")
                };
                format!("{event}; {PAUSED} until `clock.jump.pause.ms` has passed")
            }
            Self::Corrected => format!(
                "the clock was behind, so records from that time can seem older than they are; {PAUSED} \
                 until `clock.jump.pause.ms` has passed: to keep them, raise `retention.ms` of their \
                 topics by the error of the clock"
            ),
            Self::Differs(ms) => {
                let side = if ms > 0 { "ahead of" } else { "behind" };
                let seconds = ms.unsigned_abs() / 1_000;
                format!("the clock is {seconds} s {side} the controllers' clocks; {PAUSED}: check NTP")
            }
        }
    }
}

/// The wall clock of this machine, compared with the clocks of the controllers. Clones share the
/// result.
#[derive(Debug, Clone)]
pub struct WallClock {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    controllers: QuorumClock,
    /// The result of [`TrustedTime::observe`], or [`UNKNOWN`].
    trusted_offset_ms: AtomicI64,
    /// A copy of [`TrustedTime::was_behind`].
    was_behind: AtomicBool,
    last_behind_ms: AtomicI64,
}

impl WallClock {
    /// Creates a clock that no controller has confirmed.
    pub fn new(monotonic: MonotonicClock) -> Self {
        let shared = Shared {
            controllers: QuorumClock::new(monotonic),
            trusted_offset_ms: AtomicI64::new(UNKNOWN),
            was_behind: AtomicBool::new(false),
            last_behind_ms: AtomicI64::new(0),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns the current time. After all clocks have jumped back, it continues from the time
    /// before the jump, because records that are stamped too early would expire too early.
    pub fn now(&self) -> WallTime {
        self.now_at(self.monotonic_ms())
    }

    /// Like [`now`](Self::now), for a caller that has just read the same monotonic clock.
    pub fn now_at(&self, monotonic_ms: i64) -> WallTime {
        self.check_for_jump(self.agreed_time(monotonic_ms), monotonic_ms)
    }

    /// Like [`now`](Self::now), but follows a jump of all clocks at once. Otherwise, jobs would run
    /// early after the correction of a clock that was ahead.
    pub fn now_for_timers(&self) -> WallTime {
        let monotonic_ms = self.monotonic_ms();
        let agreed = self.agreed_time(monotonic_ms);
        WallTime { ms: agreed.ms, ..self.check_for_jump(agreed, monotonic_ms) }
    }

    /// Returns the last accepted time, continued on the monotonic clock, in ms since 1970.
    pub fn trusted_ms(&self) -> Option<i64> {
        self.trusted_at(self.monotonic_ms())
    }

    /// Returns the last time at which this machine's clock may have been behind, also in an earlier
    /// process. It is in ms since 1970, 0 if there is none, and never in the future.
    pub fn last_behind_ms(&self) -> i64 {
        self.shared.last_behind_ms.load(Ordering::Relaxed).min(self.now().ms)
    }

    fn trusted_at(&self, monotonic_ms: i64) -> Option<i64> {
        let offset_ms = self.shared.trusted_offset_ms.load(Ordering::Relaxed);
        (offset_ms != UNKNOWN).then(|| offset_ms.saturating_add(monotonic_ms))
    }

    fn agreed_time(&self, monotonic_ms: i64) -> WallTime {
        let controllers = &self.shared.controllers;
        likely_time(clock::timestamp_ms(), controllers.time_at(monotonic_ms), controllers.agreeing())
    }

    fn check_for_jump(&self, agreed: WallTime, monotonic_ms: i64) -> WallTime {
        let checked = likely_time(agreed.ms, self.trusted_at(monotonic_ms), 1);
        WallTime {
            is_confirmed: agreed.is_confirmed && checked.is_confirmed && !self.was_behind(),
            ..checked
        }
    }

    fn was_behind(&self) -> bool {
        self.shared.was_behind.load(Ordering::Relaxed)
    }

    /// Returns the current result of the comparison.
    pub fn state(&self) -> ClockState {
        if self.shared.controllers.is_disputed() {
            return ClockState::Disputed;
        }
        let wall_ms = clock::timestamp_ms();
        match (compare(wall_ms, self.shared.controllers.now_ms()), compare(wall_ms, self.trusted_ms())) {
            (ClockState::Agrees(_), ClockState::Agrees(_) | ClockState::Differs(0..))
                if self.was_behind() =>
            {
                ClockState::Corrected
            }
            (ClockState::Agrees(_), ClockState::Differs(ms)) => ClockState::Jumped(ms),
            (ClockState::Agrees(_), ClockState::Unknown) => ClockState::Unknown,
            (state, _) => state,
        }
    }

    /// Returns the wall clock minus the controllers' clocks in ms, also during the pause after a
    /// jump. `None` until a majority of the controllers has responded, and while they disagree.
    pub fn difference_ms(&self) -> Option<i64> {
        let controllers_ms = self.shared.controllers.now_ms()?;
        Some(clock::timestamp_ms().saturating_sub(controllers_ms))
    }

    fn update_trust(&self, trusted: &mut TrustedTime, pause: Duration) {
        let wall_ms = clock::timestamp_ms();
        let monotonic_ms = self.monotonic_ms();
        if compare(wall_ms, self.shared.controllers.time_at(monotonic_ms)).is_confirmed() {
            let offset_ms = trusted.observe(wall_ms - monotonic_ms, monotonic_ms, clock::as_signed_ms(pause));
            self.shared.trusted_offset_ms.store(offset_ms, Ordering::Relaxed);
            self.shared.was_behind.store(trusted.was_behind, Ordering::Relaxed);
        }
    }

    fn monotonic_ms(&self) -> i64 {
        self.shared.controllers.monotonic_ms()
    }

    /// Confirms the clock as it is now, for tests without controllers.
    pub fn confirm(&self) {
        self.shared.controllers.update(&[self.shared.controllers.own_offset_ms()], 1);
        self.update_trust(&mut TrustedTime::new(None), Duration::ZERO);
    }

    /// Starts the task that asks the controllers at these base URLs for the time, and stores it in
    /// `data_dir` for the next start.
    pub fn start(
        &self,
        tasks: &Tasks,
        http: &HttpClient,
        nodes: &[String],
        config: LiveConfig,
        peers: PeerClocks,
        data_dir: &Path,
    ) {
        let files = ["last-time", "last-behind"].map(|name| TimeFile::new(data_dir.join(name)));
        let clock = self.clone();
        let http = http.clone();
        let nodes = nodes.to_vec();
        tasks.spawn(TaskKind::Background, "wall-clock", move |stop| async move {
            clock.run(&stop, &http, &nodes, &config, &peers, files).await;
        });
    }

    async fn run(
        &self,
        stop: &StopSignal,
        http: &HttpClient,
        nodes: &[String],
        config: &LiveConfig,
        peers: &PeerClocks,
        [mut file, mut behind_file]: [TimeFile; 2],
    ) {
        if let Some((mut ms, _)) = behind_file.read().await {
            // The file is damaged, so the clock may have been behind until now.
            if ms == 0 {
                ms = clock::timestamp_ms();
                behind_file.update(ms, None).await;
            }
            self.shared
                .last_behind_ms
                .store(ms.saturating_add_unsigned(STORE_INTERVAL_MS), Ordering::Relaxed);
        }
        let stored = file.read().await.map(|(stored_ms, pause)| (stored_ms - self.monotonic_ms(), pause));
        let mut trusted = stored.map(|(offset_ms, pause)| TrustedTime::after_restart(offset_ms, pause));
        // Clients can write before the controllers have responded.
        self.shared.trusted_offset_ms.store(stored.map_or(UNKNOWN, |(ms, _)| ms), Ordering::Relaxed);
        self.shared.was_behind.store(trusted.as_ref().is_some_and(|it| it.was_behind), Ordering::Relaxed);
        let started = tokio::time::Instant::now();
        let mut was_confirmed = None;
        // Before the first responses, the clock is not confirmed. This is normal and not logged.
        let mut has_responses = false;
        let mut ticks = u32::MAX;
        loop {
            let interval = if self.state().is_confirmed() { TICKS_CONFIRMED } else { TICKS_UNCONFIRMED };
            if ticks >= interval || !has_responses {
                ticks = 0;
                let nodes = http.routes().nodes(nodes);
                let Some(offsets_ms) = stop.or(self.shared.controllers.ask(http, &nodes)).await else {
                    return;
                };
                has_responses |= self.shared.controllers.update(&offsets_ms, nodes.len());
            }
            let pause = config.get(CLOCK_JUMP_PAUSE_MS);
            if trusted.is_none() {
                trusted = match stop.or(peers.ask(http)).await {
                    Some(PeerTime::Known(ms)) => Some(TrustedTime::new(Some(ms - self.monotonic_ms()))),
                    Some(PeerTime::Unavailable) if started.elapsed() < pause => None,
                    Some(PeerTime::Absent | PeerTime::Unavailable) => Some(TrustedTime::new(None)),
                    None => return,
                };
                // The wait for the first metadata has probably outlasted the first election.
                if trusted.is_some() && !has_responses {
                    continue;
                }
            }
            if let Some(trusted) = &mut trusted {
                self.update_trust(trusted, pause);
            }
            if has_responses && self.state() != ClockState::Unknown {
                self.report(&mut was_confirmed);
            }
            if self.state().may_be_behind() {
                let now_ms = self.now().ms;
                let before_ms = self.shared.last_behind_ms.fetch_max(now_ms, Ordering::Relaxed);
                if now_ms > before_ms {
                    behind_file.update(now_ms, None).await;
                }
            }
            if let Some(now_ms) = self.now().confirmed_ms() {
                file.update(now_ms, None).await;
            } else if let Some(pause) = trusted.as_ref().and_then(TrustedTime::pause)
                && let Some(trusted_ms) = self.trusted_ms()
            {
                file.update(trusted_ms, Some(pause)).await;
            }
            let tick = if has_responses { TICK } else { (started.elapsed() / 16).clamp(FIRST_PAUSE, TICK) };
            if stop.or(tokio::time::sleep(tick)).await.is_none() {
                return;
            }
            ticks = ticks.saturating_add(1);
        }
    }

    /// Logs a change of the state.
    fn report(&self, was_confirmed: &mut Option<bool>) {
        let state = self.state();
        if was_confirmed.replace(state.is_confirmed()) == Some(state.is_confirmed()) {
            return;
        }
        if state.is_confirmed() {
            tracing::info!(event = "clock.confirmed", "{}", state.describe());
        } else {
            tracing::warn!(event = "clock.unconfirmed", "{}", state.describe());
        }
    }
}

fn compare(wall_ms: i64, controllers_ms: Option<i64>) -> ClockState {
    match controllers_ms.map(|controllers_ms| wall_ms.saturating_sub(controllers_ms)) {
        None => ClockState::Unknown,
        Some(ms) if ms.abs() <= DIFFERENCE_MAX_MS => ClockState::Agrees(ms),
        Some(ms) => ClockState::Differs(ms),
    }
}

/// Returns the most likely time. If the clocks disagree, two controllers that agree with each other
/// outvote this machine. With only one such controller, the later of the two times is used, because
/// records stamped too early would expire too early.
fn likely_time(wall_ms: i64, controllers_ms: Option<i64>, agreeing: u32) -> WallTime {
    let is_confirmed = compare(wall_ms, controllers_ms).is_confirmed();
    let ms = match controllers_ms {
        Some(controllers_ms) if !is_confirmed && agreeing > 1 => controllers_ms,
        Some(controllers_ms) if !is_confirmed => controllers_ms.max(wall_ms),
        _ => wall_ms,
    };
    WallTime { ms, is_confirmed }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;
    const NOW: i64 = 20_000 * DAY;

    #[test]
    fn a_clock_is_unconfirmed_until_a_majority_of_the_controllers_answers() {
        let clock = WallClock::new(MonotonicClock::start());
        let right = clock::timestamp_ms() - clock.monotonic_ms();
        assert_eq!((clock.state(), clock.now().confirmed_ms()), (ClockState::Unknown, None));
        clock.shared.controllers.update(&[right], 3);
        assert_eq!(clock.state(), ClockState::Unknown);
        clock.shared.controllers.update(&[right, right + 10], 3);
        clock.update_trust(&mut TrustedTime::new(None), Duration::ZERO);
        assert!(clock.now().confirmed_ms().is_some());
        // Missing responses do not revoke the confirmation.
        clock.shared.controllers.update(&[], 3);
        assert!(clock.now().confirmed_ms().is_some());
        clock.shared.controllers.update(&[right, right + 10 * DAY], 3);
        assert_eq!((clock.state(), clock.now().confirmed_ms()), (ClockState::Disputed, None));
    }

    #[test]
    fn a_clock_that_differs_by_minutes_is_not_confirmed() {
        for (difference_ms, agrees) in [
            (0, true),
            (-100_000, true),
            (100_000, true),
            (180_000, false),
            (-3_600_000, false),
            (10 * DAY, false),
        ] {
            let state = compare(NOW + difference_ms, Some(NOW));
            assert_eq!(state.is_confirmed(), agrees, "{state:?}");
        }
        assert!(!compare(i64::MAX, Some(i64::MIN + 1)).is_confirmed());
    }

    #[test]
    fn records_are_stamped_with_the_most_likely_time() {
        let stamp = |wall_ms, agreeing| likely_time(wall_ms, Some(NOW), agreeing);
        assert_eq!(stamp(NOW + 5, 3), WallTime { ms: NOW + 5, is_confirmed: true });
        assert_eq!(stamp(NOW + 10 * DAY, 2), WallTime { ms: NOW, is_confirmed: false });
        assert_eq!(stamp(NOW - 10 * DAY, 1), WallTime { ms: NOW, is_confirmed: false });
        assert_eq!(
            stamp(NOW + 10 * DAY, 1).ms,
            NOW + 10 * DAY,
            "records are kept too long rather than too short"
        );
        assert_eq!(likely_time(NOW, None, 0), WallTime { ms: NOW, is_confirmed: false });
    }

    #[test]
    fn the_difference_is_known_during_the_pause_after_a_jump() {
        let clock = WallClock::new(MonotonicClock::start());
        assert_eq!(clock.difference_ms(), None);
        clock.shared.controllers.update(&[clock::timestamp_ms() - clock.monotonic_ms() - 60_000], 1);
        clock.update_trust(&mut TrustedTime::new(Some(clock::timestamp_ms() + DAY)), Duration::MAX);
        assert!(matches!(clock.state(), ClockState::Jumped(_)));
        assert!(matches!(clock.difference_ms(), Some(50_000..70_000)));
    }

    #[test]
    fn only_timers_follow_a_jump_back() {
        let clock = WallClock::new(MonotonicClock::start());
        clock.confirm();
        let before_jump_ms = clock::timestamp_ms() + DAY;
        clock.update_trust(&mut TrustedTime::new(Some(before_jump_ms)), Duration::MAX);
        assert!(matches!(clock.state(), ClockState::Jumped(..0)));
        assert!(clock.now().ms >= before_jump_ms && !clock.now().is_confirmed);
        assert!(clock.now_for_timers().ms < before_jump_ms && !clock.now_for_timers().is_confirmed);
        clock.shared.controllers.update(&[0, DAY], 3);
        assert!(clock.now().ms >= before_jump_ms, "also without a time of the controllers");
    }
}
