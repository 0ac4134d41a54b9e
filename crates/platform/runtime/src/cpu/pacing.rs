//! [`Pacer`]: decides which users are slowed down. Loads and limits are numbers of busy threads.

use std::time::Duration;

use common::pool::{Class, Owner};

/// The time between two decisions.
pub(super) const PERIOD: Duration = Duration::from_millis(100);

/// Above this utilization of the cores, threads wait much longer than they run.
const OVERLOADED: f64 = 0.85;

/// Below this average utilization, an overloaded period is a burst, which anyone can cause.
const BUSY: f64 = 0.6;

/// The utilization of cores without idle time. Only this starts the pacing.
const SATURATED: f64 = 0.95;

/// A user is heavy after two periods with this load, or after one with twice as much.
const HEAVY_LOAD: f64 = 0.2;

/// The number of periods for which a user stays heavy after its last high load or pause.
const HEAVY_PERIODS: u8 = 20;

/// A light user must work in this many of the last 16 periods. Metrics scrapes and the polls of an
/// idle consumer are rarer.
const STEADY_PERIODS: u32 = 10;

/// The lowest limit, for each core.
const LIMIT_MIN_PER_CORE: f64 = 0.02;

/// If the cores stay overloaded for this many periods, the load has another source.
const FUTILE_PERIODS: u16 = 30;

/// The number of periods without pacing that follow.
const SUSPENDED_PERIODS: u16 = 300;

/// The work of a user in one period.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeriodWork {
    pub(super) total: Duration,
    /// The part that is subject to pacing.
    pub(super) paced: Duration,
    /// Whether a request had to pause.
    pub(super) has_paused: bool,
}

/// The recent work of a user.
#[derive(Debug, Default)]
pub(super) struct UserLoad {
    has_login: bool,
    is_guest: bool,
    is_exempt: bool,
    latest: f64,
    /// Unlike `latest`, this includes the work that is exempt from pacing.
    average: f64,
    /// The exempt part of `average`.
    exempt_average: f64,
    /// One bit for each recent period with work.
    activity: u16,
    heavy_periods: u8,
}

impl UserLoad {
    pub(super) fn new(owner: &Owner, class: Class) -> Self {
        let has_login = matches!(owner, Owner::User(_));
        let is_guest = class == Class::Guest;
        // Without logins, an address can also be that of a broker, which works for all clients.
        let is_exempt = !(is_guest || (has_login && class == Class::Ordinary));
        Self { has_login, is_guest, is_exempt, ..Self::default() }
    }

    pub(super) fn record(&mut self, work: PeriodWork, length: Duration) {
        self.activity = self.activity << 1 | u16::from(!work.total.is_zero());
        let load = work.paced.div_duration_f64(length);
        let is_heavy = work.has_paused || load.min(self.latest).max(load / 2.0) > HEAVY_LOAD;
        self.heavy_periods = if is_heavy { HEAVY_PERIODS } else { self.heavy_periods.saturating_sub(1) };
        let total = work.total.div_duration_f64(length);
        self.average += (total - self.average) / 16.0;
        self.exempt_average += (total - load - self.exempt_average) / 16.0;
        self.latest = load;
    }

    /// Whether the limit applies to this user.
    pub(super) fn is_paced(&self) -> bool {
        self.is_guest || self.is_heavy()
    }

    fn is_heavy(&self) -> bool {
        !self.is_exempt && self.heavy_periods > 0
    }

    /// Whether others are slowed down for this user.
    pub(super) fn is_light(&self) -> bool {
        let is_steady = self.activity.count_ones() >= STEADY_PERIODS;
        self.has_login && !self.is_guest && self.heavy_periods == 0 && self.average < HEAVY_LOAD && is_steady
    }

    /// Whether the user has worked in the latest period.
    pub(super) fn is_active(&self) -> bool {
        self.activity & 1 == 1
    }

    pub(super) fn is_idle(&self) -> bool {
        self.activity == 0
    }
}

/// Searches for the highest limit with which the cores are not overloaded.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    limit: Option<f64>,
    average_utilization: f64,
    futile_periods: u16,
    suspended_periods: u16,
}

impl Pacer {
    /// Returns the limit of each paced user for the next period. `utilization` is between 0 and 1.
    pub(super) fn next_limit<'a>(
        &mut self,
        users: impl Iterator<Item = &'a UserLoad> + Clone,
        utilization: f64,
        cores: f64,
    ) -> Option<f64> {
        let previous = self.limit.take();
        self.average_utilization += (utilization - self.average_utilization) / 8.0;
        let is_futile = previous.is_some() && self.average_utilization > OVERLOADED;
        self.futile_periods = if is_futile { self.futile_periods + 1 } else { 0 };
        self.suspended_periods = match self.futile_periods {
            FUTILE_PERIODS.. => SUSPENDED_PERIODS,
            _ => self.suspended_periods.saturating_sub(1),
        };
        let has_conflict = users.clone().any(UserLoad::is_heavy) && users.clone().any(UserLoad::is_light);
        if self.suspended_periods > 0 || !has_conflict {
            return None;
        }
        let limit = match previous {
            // Queues have already formed, and only a deep cut drains them.
            None if utilization >= SATURATED => 0.0,
            None => return None,
            Some(limit) if utilization > OVERLOADED && self.average_utilization > BUSY => limit * 0.7,
            // Each search for the highest limit ends with an overload, so it must be rare.
            Some(limit) if self.average_utilization > BUSY => limit * 1.01,
            Some(limit) => limit * 1.04,
        };
        // Otherwise, a client with exempt work could push a paced user out.
        let unpaced: f64 = users.map(|it| if it.is_paced() { it.exempt_average } else { it.average }).sum();
        let limit_min = unpaced.max(LIMIT_MIN_PER_CORE * cores);
        self.limit = Some(limit.max(limit_min)).filter(|it| *it < cores);
        self.limit
    }
}
