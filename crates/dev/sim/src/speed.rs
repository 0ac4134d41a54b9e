//! [`Speed`]: measures how fast runs execute.

use std::{fmt, time::Duration};

use nix::sys::{
    resource::{UsageWho, getrusage},
    time::TimeValLike as _,
};

use crate::report::Report;

/// The total duration of a set of runs. It is measured in CPU time, so other processes do not
/// affect it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Speed {
    runs: u64,
    simulated_ms: u64,
    cpu_ms: u64,
}

impl Speed {
    pub(crate) fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.simulated_ms += report.simulated_ms;
        self.cpu_ms += report.cpu_ms;
    }
}

impl fmt::Display for Speed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { runs, simulated_ms, cpu_ms } = *self;
        let simulated_s = Duration::from_millis(simulated_ms).as_secs_f64();
        let cpu_s = Duration::from_millis(cpu_ms.max(1)).as_secs_f64();
        let speed = simulated_s / cpu_s;
        write!(f, "{runs} runs, {simulated_s:.0} s simulated in {cpu_s:.1} s: {speed:.1} s per s and core")
    }
}

/// Returns the CPU time of this process in milliseconds.
pub(crate) fn cpu_ms() -> u64 {
    runtime::clock::as_ms(cpu_time())
}

/// Returns the CPU time of this process.
pub(crate) fn cpu_time() -> Duration {
    let Ok(usage) = getrusage(UsageWho::RUSAGE_SELF) else { return Duration::ZERO };
    Duration::from_micros((usage.user_time() + usage.system_time()).num_microseconds().unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_speed_is_the_simulated_time_per_second() {
        let mut speed = Speed::default();
        speed.add(&Report { simulated_ms: 20_000, cpu_ms: 3_000, ..Report::default() });
        speed.add(&Report { simulated_ms: 30_000, cpu_ms: 7_000, ..Report::default() });
        assert_eq!(speed.to_string(), "2 runs, 50 s simulated in 10.0 s: 5.0 s per s and core");
    }
}
