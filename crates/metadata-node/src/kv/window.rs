//! [`Window`]: the number of commands that may be in flight in the Raft core.

use std::time::Duration;

use tokio::time::Instant;

/// The smallest window. With fewer commands, the per-batch overhead reduces throughput.
const COMMANDS_MIN: usize = 32;

/// The largest window. One AppendEntries carries up to 300 entries.
const COMMANDS_MAX: usize = 256;

/// The number of batches between window adjustments. The latency of a single batch is too noisy to
/// act on.
const ROUND_BATCHES: u32 = 8;

/// The interval at which the window is reset to its smallest size.
const RESTART_INTERVAL: Duration = Duration::from_secs(30);

/// A metadata change waits behind the commands in the Raft core. If the CPU is the bottleneck, the
/// wait grows with the number of commands, and more commands do not increase throughput. If the
/// disk or the network is the bottleneck, the wait hardly depends on their number.
///
/// The window therefore grows only while its batches take at most 25% longer than with the smallest
/// window.
#[derive(Debug)]
pub(super) struct Window {
    commands: usize,
    /// The number of batches in the current round, and their total time.
    round: (u32, Duration),
    /// The total time of a round with the smallest window.
    baseline: Option<Duration>,
    restart_at: Instant,
}

impl Window {
    pub(super) fn new(now: Instant) -> Self {
        let restart_at = now + RESTART_INTERVAL;
        Self { commands: COMMANDS_MIN, round: (0, Duration::ZERO), baseline: None, restart_at }
    }

    /// Returns the maximum number of commands in the Raft core.
    pub(super) fn commands(&self) -> usize {
        self.commands
    }

    /// Records the latency of a batch that ran while other commands were waiting for the window.
    pub(super) fn record(&mut self, now: Instant, elapsed: Duration) {
        let batches = self.round.0 + 1;
        let total = self.round.1.saturating_add(elapsed);
        self.round = (batches, total);
        if batches < ROUND_BATCHES {
            return;
        }
        if now >= self.restart_at {
            *self = Self::new(now);
            return;
        }
        self.round = (0, Duration::ZERO);
        let baseline = *self.baseline.get_or_insert(total);
        let step = self.commands / 4;
        self.commands = if total > baseline.saturating_add(baseline / 4) {
            (self.commands - step).max(COMMANDS_MIN)
        } else {
            (self.commands + step).min(COMMANDS_MAX)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of all batches in two minutes. `elapsed_us` is the time of a batch of this
    /// size.
    fn batch_sizes(elapsed_us: impl Fn(u64) -> u64) -> Vec<usize> {
        let start = Instant::now();
        let mut now = start;
        let mut window = Window::new(start);
        let mut sizes = Vec::new();
        while now < start + Duration::from_secs(120) {
            let elapsed = Duration::from_micros(elapsed_us(window.commands() as u64));
            now += elapsed;
            sizes.push(window.commands());
            window.record(now, elapsed);
        }
        sizes
    }

    #[test]
    fn batches_stay_small_on_a_busy_machine() {
        let sizes = batch_sizes(|commands| 1_000 + 220 * commands);
        let largest = sizes.into_iter().max().unwrap();
        assert!(largest < 2 * COMMANDS_MIN, "{largest}");
    }

    #[test]
    fn batches_grow_on_a_slow_disk() {
        let sizes = batch_sizes(|commands| 10_000 + 10 * commands);
        let large = sizes.iter().filter(|size| **size == COMMANDS_MAX).count();
        assert!(large * 10 > sizes.len() * 9, "{large} of {}", sizes.len());
    }
}
