//! [`CpuTimes`]: the load of the cores that this process can use, see proc(5).

use std::{fs, time::Duration};

use nix::sys::{
    resource::{UsageWho, getrusage},
    time::TimeValLike as _,
};

/// Clock ticks per second in `/proc/<pid>/stat`. Always 100 on Linux since 2.6.
pub(crate) const TICKS_PER_SECOND: f64 = 100.0;

/// Counters of CPU time, in seconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct CpuTimes {
    pub(super) of_process: f64,
    /// The idle time of the machine, for each of its cores. `None` without `/proc`.
    pub(super) idle: Option<f64>,
}

impl CpuTimes {
    pub(super) fn read() -> Self {
        let idle = fs::read_to_string("/proc/stat").ok().and_then(|stat| idle_seconds(&stat));
        Self { of_process: process_time().as_secs_f64(), idle }
    }

    /// Returns the utilization of the machine, or that of the process's `cores` if it is higher.
    /// A cgroup can be at its limit on an idle machine.
    pub(super) fn utilization_since(self, earlier: Self, elapsed: Duration, cores: f64) -> f64 {
        let seconds = elapsed.as_secs_f64();
        let of_machine = self.idle.zip(earlier.idle).map_or(0.0, |(now, then)| 1.0 - (now - then) / seconds);
        of_machine.max((self.of_process - earlier.of_process) / seconds / cores)
    }
}

/// Returns the CPU time that all threads of this process have used.
pub(crate) fn process_time() -> Duration {
    let usage = getrusage(UsageWho::RUSAGE_SELF);
    let micros = usage.map_or(0, |it| (it.user_time() + it.system_time()).num_microseconds());
    Duration::from_micros(micros.unsigned_abs())
}

pub(super) fn idle_seconds(stat: &str) -> Option<f64> {
    let mut lines = stat.lines().take_while(|line| line.starts_with("cpu"));
    let mut fields = lines.next()?.split_whitespace().skip(4).map(|field| field.parse::<u64>().ok());
    let idle = fields.next()??;
    let waiting_for_disks = fields.next()??;
    let seconds = (idle as f64 + waiting_for_disks as f64) / TICKS_PER_SECOND / lines.count().max(1) as f64;
    // Some sandboxes report only zeros.
    (seconds > 0.0).then_some(seconds)
}
