//! [`Pacer`]: decides which users are slowed down. Loads and limits are numbers of busy threads.

use std::time::Duration;

use common::pool::{Class, Owner};

/// The time between two decisions.
pub(super) const PERIOD: Duration = Duration::from_millis(100);

/// Above this utilization of the cores, threads wait much longer than they run.
const OVERLOADED: f64 = 0.85;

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

/// If the cores stay saturated for this many periods, the load has another source.
const FUTILE_PERIODS: u16 = 15;

/// The number of periods without pacing that follow.
const SUSPENDED_PERIODS: u16 = 300;

/// The recent work of a user.
#[derive(Debug, Default)]
pub(super) struct UserLoad {
    has_login: bool,
    is_guest: bool,
    is_exempt: bool,
    latest: f64,
    average: f64,
    /// One bit for each recent period with work.
    activity: u16,
    heavy_periods: u8,
}

impl UserLoad {
    pub(super) fn new(owner: &Owner, class: Class) -> Self {
        let (has_login, is_guest) = (matches!(owner, Owner::User(_)), class == Class::Guest);
        // Without logins, an address can also be that of a broker, which works for all clients.
        let is_exempt = !(is_guest || (has_login && class == Class::Ordinary));
        Self { has_login, is_guest, is_exempt, ..Self::default() }
    }

    /// Adds a period. `load` is `None` if the user was idle.
    pub(super) fn record(&mut self, load: Option<f64>, has_paused: bool) {
        self.activity = self.activity << 1 | u16::from(load.is_some());
        let load = load.unwrap_or(0.0);
        let is_heavy = has_paused || load.min(self.latest).max(load / 2.0) > HEAVY_LOAD;
        self.heavy_periods = if is_heavy { HEAVY_PERIODS } else { self.heavy_periods.saturating_sub(1) };
        self.average += (load - self.average) / 16.0;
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
        self.has_login && !self.is_guest && self.heavy_periods == 0 && is_steady
    }

    pub(super) fn is_idle(&self) -> bool {
        self.activity == 0
    }
}

/// Searches for the highest limit with which the cores are not overloaded.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    limit: Option<f64>,
    saturated_periods: u16,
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
        let is_saturated = utilization >= SATURATED;
        self.saturated_periods =
            if is_saturated && previous.is_some() { self.saturated_periods + 1 } else { 0 };
        self.suspended_periods = match self.saturated_periods {
            FUTILE_PERIODS.. => SUSPENDED_PERIODS,
            _ => self.suspended_periods.saturating_sub(1),
        };
        if self.suspended_periods > 0 || !users.clone().any(UserLoad::is_heavy) {
            return None;
        }
        let light_load = users.filter(|it| it.is_light()).map(|it| it.average).reduce(f64::max)?;
        let limit = match previous {
            // Queues have already formed, and only a deep cut drains them.
            None if is_saturated => 0.0,
            None => return None,
            Some(limit) if utilization > OVERLOADED => limit * 0.7,
            Some(limit) => limit * 1.04,
        };
        // A heavy user never gets less than a light one.
        self.limit = Some(limit.max(light_load).max(LIMIT_MIN_PER_CORE * cores)).filter(|it| *it < cores);
        self.limit
    }
}
