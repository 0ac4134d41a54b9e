//! [`Observer`]: observes the cluster with one login.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http_api::{ErrorCode, Problem};
use runtime::clock;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

use super::{
    Observed, SeriesInfo, Trend, TrendKind,
    collector::Collector,
    groups::{Coordinators, ListedGroups},
    series::Series,
    trends::Trends,
};
use crate::{login::Login, read_memory::ReadMemory};

/// The interval between observations while a page is open.
const ACTIVE_INTERVAL: Duration = Duration::from_millis(500);

/// The interval between observations while no page is open. These observations keep the history
/// continuous.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// How long a page is considered open after its last request.
const USE_TIME: Duration = Duration::from_secs(15);

/// How long the observer of a logged-in user is kept without an open page or a request.
const UNUSED_TIME_MAX: Duration = Duration::from_secs(3600);

/// The maximum age of an observation that is returned.
const AGE_MAX: Duration = Duration::from_secs(3);

/// How long a request waits for a recent observation. This allows for several unresponsive
/// processes.
const RECENT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the first observation after an idle period waits for the current lag of the groups.
const GROUPS_PATIENCE: Duration = Duration::from_millis(500);

/// Observes the cluster with one login.
#[derive(Debug)]
pub(crate) struct Observer {
    latest: watch::Sender<Option<Arc<Observed>>>,
    groups: Mutex<ListedGroups>,
    coordinators: watch::Sender<Coordinators>,
    lags: Mutex<Trends>,
    topic_rates: Mutex<Trends>,
    broker_rates: Mutex<Trends>,
    series: Mutex<Series>,
    used_at: Mutex<Instant>,
    used: Notify,
    /// When a request last ended an idle period, in which the lag is read only once a minute.
    woken_at: Mutex<Option<Instant>>,
    /// Whether the user has logged out.
    has_ended: AtomicBool,
    memory: ReadMemory,
}

impl Observer {
    pub(super) fn new(memory: ReadMemory) -> Self {
        Self {
            latest: watch::Sender::new(None),
            groups: Mutex::default(),
            coordinators: watch::Sender::default(),
            lags: Mutex::new(Trends::new(memory.clone())),
            topic_rates: Mutex::new(Trends::new(memory.clone())),
            broker_rates: Mutex::new(Trends::new(memory.clone())),
            series: Mutex::default(),
            used_at: Mutex::new(Instant::now()),
            used: Notify::new(),
            woken_at: Mutex::default(),
            has_ended: AtomicBool::new(false),
            memory,
        }
    }

    /// Observes the cluster until the login is refused or no longer used.
    pub(super) async fn run(&self, mut collector: Collector, login: &Login) {
        let mut is_urgent = false;
        let unused_time_max = || if self.memory.is_scarce() { USE_TIME } else { UNUSED_TIME_MAX };
        while login.is_anonymous() || self.is_watched() || self.unused_time() < unused_time_max() {
            let started = Instant::now();
            let groups = self.current_groups().await;
            let observed = collector.collect(&groups, is_urgent).await;
            if self.has_ended.load(Ordering::Relaxed) {
                return;
            }
            let is_refused = observed.is_login_required;
            let coordinators = Coordinators::of(&observed);
            if *self.coordinators.borrow() != coordinators {
                self.coordinators.send_replace(coordinators);
            }
            self.add_to_history(&observed);
            self.latest.send_replace(Some(Arc::new(observed)));
            if is_refused {
                // Stop, because further attempts would look like an attack. The next request starts
                // a new observer.
                return;
            }
            sleep(ACTIVE_INTERVAL.saturating_sub(started.elapsed())).await;
            is_urgent = self.wait_for_use(IDLE_INTERVAL).await;
        }
    }

    /// Returns the groups. After an idle period, waits briefly until they are listed again.
    async fn current_groups(&self) -> ListedGroups {
        loop {
            let groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let oldest_ms = clock::unix_ms().saturating_sub(clock::as_ms(AGE_MAX));
            let is_waiting = self.woken_at().is_some_and(|time| time.elapsed() < GROUPS_PATIENCE)
                && groups.all.iter().any(|it| !it.is_outdated && it.measured_at < oldest_ms);
            if !is_waiting {
                return groups;
            }
            sleep(GROUPS_PATIENCE / 50).await;
        }
    }

    fn woken_at(&self) -> Option<Instant> {
        *self.woken_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add_to_history(&self, observed: &Observed) {
        let time = observed.time_ms;
        self.series.lock().unwrap_or_else(PoisonError::into_inner).add(time, observed.throughput);
        let brokers = observed.broker_rates.iter().map(|(id, rate)| (id.as_str(), *rate));
        self.trends(TrendKind::Broker).add(time, brokers);
        let mut trends = self.trends(TrendKind::Topic);
        // Update only when a value is due, because a cluster can have 100,000 topics.
        if trends.is_due(time) {
            let topics = observed.topics.iter().filter(|row| !row.is_partial);
            trends
                .add(time, topics.filter_map(|row| Some((row.topic_name.as_str(), row.metrics.records_in?))));
        }
    }

    fn trends(&self, kind: TrendKind) -> MutexGuard<'_, Trends> {
        let trends = match kind {
            TrendKind::Group => &self.lags,
            TrendKind::Topic => &self.topic_rates,
            TrendKind::Broker => &self.broker_rates,
        };
        trends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits up to `limit` for a page to be opened, or returns immediately if one is open. Returns
    /// whether a request ended the wait.
    pub(super) async fn wait_for_use(&self, limit: Duration) -> bool {
        let used = self.used.notified();
        self.is_idle() && timeout(limit, used).await.is_ok()
    }

    fn is_idle(&self) -> bool {
        !self.is_watched() && self.unused_time() > USE_TIME
    }

    /// Whether a page or `dmq top` is subscribed to the observations.
    pub(super) fn is_watched(&self) -> bool {
        self.latest.receiver_count() > 0
    }

    pub(super) fn use_now(&self) {
        if self.is_idle() {
            *self.woken_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        }
        *self.used_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        self.used.notify_waiters();
    }

    /// Stops observing and closes all of the user's streams.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
        self.latest.send_replace(None);
        self.used.notify_waiters();
    }

    /// The time of the last request.
    pub(super) fn used_at(&self) -> Instant {
        *self.used_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unused_time(&self) -> Duration {
        self.used_at().elapsed()
    }

    pub(super) fn set_groups(&self, groups: ListedGroups) {
        let lags = groups.all.iter().filter(|group| !group.is_outdated).filter_map(|group| {
            // Durations are capped at 49 days.
            let lag_ms = u32::try_from(group.lag_ms?.max(0)).unwrap_or(u32::MAX);
            Some((group.summary.group_id.as_str(), f64::from(lag_ms)))
        });
        self.trends(TrendKind::Group).add(clock::unix_ms(), lags);
        *self.groups.lock().unwrap_or_else(PoisonError::into_inner) = groups;
    }

    /// Returns a receiver for the brokers that coordinate groups.
    pub(super) fn coordinators(&self) -> watch::Receiver<Coordinators> {
        self.coordinators.subscribe()
    }

    /// Returns a receiver for all future observations.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Arc<Observed>>> {
        self.latest.subscribe()
    }

    /// Returns a recent observation, or the last one if processes respond too slowly.
    ///
    /// # Errors
    /// Returns `NOT_AUTHENTICATED` if the user has to log in.
    pub(crate) async fn recent(&self) -> Result<Arc<Observed>, Problem> {
        let mut latest = self.subscribe();
        let woken_at = self.woken_at();
        let is_recent = |observed: &Option<Arc<Observed>>| {
            let collected_at = observed.as_ref().map(|observed| observed.collected_at);
            collected_at >= woken_at && collected_at.is_some_and(|time| time.elapsed() < AGE_MAX)
        };
        let waiting = async { latest.wait_for(is_recent).await.ok().and_then(|observed| observed.clone()) };
        let recent = timeout(RECENT_TIMEOUT, waiting).await;
        match recent.unwrap_or_else(|_| self.latest.borrow().clone()) {
            Some(observed) if observed.is_login_required => {
                Err(Problem::new(ErrorCode::NotAuthenticated, "log in to see this cluster"))
            }
            Some(observed) => Ok(observed),
            None => Err(Problem::new(
                ErrorCode::NotReady,
                "the console has not received the state of the cluster yet",
            )),
        }
    }

    /// Like [`recent`](Self::recent), for a list that would look empty without the metadata.
    pub(crate) async fn recent_with_metadata(&self) -> Result<Arc<Observed>, Problem> {
        let observed = self.recent().await?;
        if !observed.has_metadata {
            let detail = "the console could not read the metadata yet; the overview shows the reason";
            return Err(Problem::new(ErrorCode::NotReady, detail));
        }
        Ok(observed)
    }

    /// Returns the throughput since this time in Unix milliseconds, up to one hour back.
    pub(crate) fn series_since(&self, from_ms: u64) -> SeriesInfo {
        self.series.lock().unwrap_or_else(PoisonError::into_inner).since(from_ms)
    }

    /// Returns a trend since this time in Unix milliseconds, up to one hour back.
    pub(crate) fn trend_since(&self, kind: TrendKind, name: &str, from_ms: u64) -> Trend {
        self.trends(kind).since(name, from_ms)
    }
}
