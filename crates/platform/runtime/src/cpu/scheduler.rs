//! [`CpuScheduler`]: the shares of all users of a process.

use std::{
    collections::BTreeMap,
    env,
    num::NonZero,
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use common::pool::{Class, Owner};
use tokio::{runtime::Handle, time::Instant};

use super::{
    pacing::{PERIOD, Pacer, PeriodWork, UserLoad},
    share::CpuShare,
    utilization::CpuTimes,
};
use crate::{blocking, lock::abort_if_poisoned, metrics::scrape::Scrape};

/// The environment variable that disables pacing with the value `off`.
const PACING_VARIABLE: &str = "DMQ_CPU_PACING";

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// All servers of a process use the same threads.
static OF_PROCESS: LazyLock<Arc<CpuScheduler>> =
    LazyLock::new(|| Arc::new(CpuScheduler::new(is_pacing_enabled() == Ok(true))));

#[derive(Debug)]
pub(crate) struct CpuScheduler {
    is_pacing_enabled: bool,
    cores: f64,
    created: Instant,
    /// The beginning of the current period, in ms since `created`.
    period_start_ms: AtomicU64,
    state: Mutex<SchedulerState>,
}

#[derive(Debug, Default)]
struct SchedulerState {
    users: BTreeMap<(Owner, Class), (Arc<CpuShare>, UserLoad)>,
    pacer: Pacer,
    times: Option<CpuTimes>,
    /// The length of all periods in which a request had to pause.
    paced_time: Duration,
    last_warning: Option<Instant>,
}

/// Reads [`PACING_VARIABLE`]. The error explains an invalid value.
pub(crate) fn is_pacing_enabled() -> Result<bool, String> {
    match &*env::var_os(PACING_VARIABLE).unwrap_or_default().to_string_lossy() {
        "" | "on" => Ok(true),
        "off" => Ok(false),
        other => Err(format!("`{PACING_VARIABLE}` is `{other}`; it must be `on` or `off`")),
    }
}

impl CpuScheduler {
    /// Returns `None` in a simulation, where computing takes no time.
    pub(crate) fn of_process() -> Option<Arc<Self>> {
        blocking::has_threads().then(|| Arc::clone(&OF_PROCESS))
    }

    pub(super) fn new(is_pacing_enabled: bool) -> Self {
        Self {
            is_pacing_enabled,
            cores: thread::available_parallelism().map_or(1, NonZero::get) as f64,
            created: Instant::now(),
            period_start_ms: AtomicU64::new(0),
            state: Mutex::default(),
        }
    }

    /// Returns `None` for nodes, which never wait.
    pub(super) fn share_of(&self, owner: &Owner, class: Class) -> Option<Arc<CpuShare>> {
        if matches!(owner, Owner::Cluster | Owner::Follower(_)) {
            return None;
        }
        let mut state = abort_if_poisoned(self.state.lock());
        let (share, _) = state.users.entry((owner.clone(), class)).or_insert_with(|| {
            let threads = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
            (Arc::new(CpuShare::new(owner.clone(), class, threads)), UserLoad::new(owner, class))
        });
        Some(Arc::clone(share))
    }

    /// Sets new limits at the end of a period. Connections call it, so an idle server has no timer.
    pub(super) fn adjust_if_due(&self, now: Instant) {
        let now_ms = u64::try_from((now - self.created).as_millis()).unwrap_or(u64::MAX);
        let since = |start_ms| Duration::from_millis(now_ms.saturating_sub(start_ms));
        let next_period = |start_ms| (since(start_ms) >= PERIOD).then_some(now_ms);
        if let Ok(start_ms) =
            self.period_start_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, next_period)
        {
            self.adjust(since(start_ms), now);
        }
    }

    fn adjust(&self, elapsed: Duration, now: Instant) {
        let state = &mut *abort_if_poisoned(self.state.lock());
        // Nothing ends the periods in which all users are idle.
        let idle_periods = (elapsed.div_duration_f64(PERIOD) as u32).saturating_sub(1).min(32);
        let mut paused_user = None;
        state.users.retain(|(owner, _), (share, load)| {
            let work = share.end_period();
            (0..idle_periods).for_each(|_| load.record(PeriodWork::default(), PERIOD));
            load.record(work, elapsed);
            if work.has_paused {
                paused_user.get_or_insert_with(|| owner.clone());
            }
            Arc::strong_count(share) > 1 || !load.is_idle()
        });
        let loads = state.users.values().map(|(_, load)| load);
        let times = (self.is_pacing_enabled && loads.clone().any(UserLoad::is_light)).then(CpuTimes::read);
        let samples = times.zip(std::mem::replace(&mut state.times, times));
        let utilization = samples.map_or(0.0, |(now, then)| now.utilization_since(then, elapsed, self.cores));
        let active_users = loads.clone().filter(|load| load.is_active()).count();
        let limit = state.pacer.next_limit(loads, utilization, self.cores);
        for (share, load) in state.users.values() {
            share.set_alone(active_users == 1 && load.is_active());
            share.set_limit(limit.filter(|_| load.is_paced()), now);
        }
        let Some(user) = paused_user else { return };
        state.paced_time += elapsed.min(2 * PERIOD);
        if state.last_warning.is_none_or(|at| now - at >= WARNING_INTERVAL) {
            state.last_warning = Some(now);
            tracing::warn!(
                event = "cpu.paced", %user,
                "the cores are overloaded, so this user's requests are slowed down; see \"CPU time\" in \
                 docs/develop/untrusted-input.md"
            );
        }
    }
}

/// Reports the pacing of this process.
pub(crate) fn write_metrics(scrape: &mut Scrape) {
    let paced = CpuScheduler::of_process().map(|it| abort_if_poisoned(it.state.lock()).paced_time);
    scrape.counter(
        "dmq_cpu_paced_seconds",
        "Time in which a user was slowed down because the cores were overloaded",
        paced.unwrap_or_default().as_secs_f64(),
    );
}
