//! [`SpaceTrend`]: forecasts from the free bytes of a disk when it will be full. No I/O.
//!
//! There is a forecast if the disk has lost most of its space within a minute, or if it loses space
//! steadily. A steady loss is judged by the lowest value of each period, because retention frees
//! space in steps.

use std::collections::VecDeque;

use http_api::storage::DiskForecast;

const MINUTE: usize = 60;

/// A sawtooth with a longer period causes a forecast only if less than one tooth is free.
const MINUTES_MAX: usize = 8 * 60;

/// A loss is steady if each of this many consecutive periods reaches a new low.
const PERIODS: usize = 4;

/// The length of a period, and how far ahead it forecasts, in minutes.
const SCALES: [(usize, u64); 3] = [(1, 15), (5, 4 * 60), (30, 6 * 60)];

/// The recent free bytes of a disk.
#[derive(Debug, Default)]
pub(super) struct SpaceTrend {
    /// One value for each second of the last minute, including both ends. Oldest first.
    seconds: VecDeque<u64>,
    /// The lowest value of each complete minute. Oldest first.
    minutes: VecDeque<u64>,
    next_second: u64,
    forecast: Option<DiskForecast>,
}

impl SpaceTrend {
    /// Adds a sample. `now_ms` is on a monotonic clock that starts with the first one. The disk is
    /// full if only `reserve` bytes are free.
    pub(super) fn record(&mut self, now_ms: u64, free: u64, reserve: u64) {
        while self.next_second <= now_ms / 1_000 {
            push(&mut self.seconds, free, MINUTE + 1);
            if self.next_second.is_multiple_of(MINUTE as u64) {
                push(&mut self.minutes, self.seconds.iter().copied().fold(free, u64::min), MINUTES_MAX);
            }
            self.next_second += 1;
        }
        self.forecast = free.checked_sub(reserve).and_then(|usable| {
            let steady = || SCALES.into_iter().find_map(|scale| self.steady_loss(scale, usable, reserve));
            let (lost, seconds) = self.sudden_loss(free, usable).or_else(steady)?;
            let bytes_per_second = lost.checked_div(seconds)?;
            let full_in_ms = usable.saturating_mul(1_000).checked_div(bytes_per_second)?;
            Some(DiskForecast {
                full_in_ms,
                bytes_per_second,
                observed_ms: seconds * 1_000,
                free_bytes: free,
            })
        });
    }

    pub(super) fn forecast(&self) -> Option<DiskForecast> {
        self.forecast
    }

    /// Returns the bytes per second that the disk has lost in the last minute.
    pub(super) fn growth(&self) -> Option<i64> {
        let lost = self.seconds.front()?.checked_signed_diff(*self.seconds.back()?)?;
        lost.checked_div(i64::try_from(self.seconds.len() - 1).ok()?)
    }

    /// Returns the lost bytes and the seconds that this took, if they are most of the free space.
    fn sudden_loss(&self, free: u64, usable: u64) -> Option<(u64, u64)> {
        let (at, peak) = self.seconds.iter().enumerate().max_by_key(|(_, free)| **free)?;
        let lost = peak.saturating_sub(free);
        // At the rate of the last 10 s, the disk is full within 5 minutes.
        let continues = self.seconds.iter().rev().take(11).max()?.saturating_sub(free) > usable / 30;
        (lost > free && continues).then_some((lost, (self.seconds.len() - 1 - at).max(1) as u64))
    }

    /// Returns the lost bytes and the seconds that this took, if even the slowest period fills the
    /// disk within the horizon.
    fn steady_loss(&self, (period, horizon): (usize, u64), usable: u64, reserve: u64) -> Option<(u64, u64)> {
        let low_of = |index: usize, minutes: usize| {
            self.minutes.iter().rev().skip(index * period).take(minutes).copied().min()
        };
        let lows: Vec<u64> = (0..=PERIODS).map(|index| low_of(index, period)).collect::<Option<_>>()?;
        let slowest =
            lows.iter().zip(lows.iter().skip(1)).map(|(new, old)| old.saturating_sub(*new)).min()?;
        let (newest, oldest) = (*lows.first()?, *lows.last()?);
        // The lows do not show space that was just freed.
        let lost = oldest.checked_sub(newest).filter(|_| usable + reserve < oldest)?;
        // A forecast near the horizon must not flap.
        let horizon = if self.forecast.is_some() { horizon + horizon / 2 } else { horizon };
        let fills = slowest.saturating_mul(horizon) / period as u64 > usable;
        // The disk has recovered from such a level before, without getting close to its reserve.
        let earlier = low_of(PERIODS, MINUTES_MAX)?;
        let is_sawtooth = earlier.saturating_sub(newest) < lost / 2 && earlier / 2 > reserve;
        (fills && !is_sawtooth).then_some((lost, (PERIODS * period * MINUTE) as u64))
    }
}

fn push(values: &mut VecDeque<u64>, value: u64, capacity: usize) {
    if values.len() == capacity {
        values.pop_front();
    }
    values.push_back(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;
    const GB: u64 = 1_000 * MB;
    const HOUR: u64 = 3_600;
    const RESERVE: u64 = 16 * MB;

    /// Samples `free` each `step` seconds. Returns the times at which a forecast begins or ends.
    fn changes(seconds: u64, step: usize, free: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut trend = SpaceTrend::default();
        let changes = (0..=seconds).step_by(step).filter(|second| {
            let before = trend.forecast().is_some();
            trend.record(second * 1_000, free(*second), RESERVE);
            before != trend.forecast().is_some()
        });
        let changes = changes.collect();
        assert!(trend.seconds.len() <= MINUTE + 1 && trend.minutes.len() <= MINUTES_MAX);
        changes
    }

    #[test]
    fn a_steady_loss_has_a_forecast_after_20_minutes() {
        let mut trend = SpaceTrend::default();
        for second in 0..=1_200 {
            assert_eq!(trend.forecast(), None);
            trend.record(second * 1_000, 12 * GB + (1_200 - second) * 1_100_000, RESERVE);
        }
        assert_eq!(trend.growth(), Some(1_100_000));
        assert_eq!(
            explain::disk::forecast_check("/data", trend.forecast().unwrap()).detail,
            "the disk of /data will be full in about 3 h: 12 GB are free, and it has lost 1.1 MB/s for 20 min"
        );
    }

    #[test]
    fn a_forecast_begins_earlier_the_faster_the_disk_fills() {
        assert_eq!(changes(500, 1, |second| (600 - second) * GB), [240]);
        assert_eq!(changes(9 * HOUR, 10, |second| (10 * HOUR - second) * MB), [4 * HOUR - 10]);
    }

    #[test]
    fn a_sudden_loss_has_a_forecast_until_it_stops_or_the_disk_is_full() {
        let free = |seconds: u64| (0..seconds).fold(600 * MB, |free, _| free - free / 6);
        assert_eq!(changes(HOUR, 1, |second| free(second.saturating_sub(100).min(30))), [104, 120]);
        assert_eq!(changes(HOUR, 1, |second| free(second.saturating_sub(100).min(6))), [104, 116]);
    }

    #[test]
    fn a_burst_or_a_benchmark_has_no_forecast() {
        assert_eq!(changes(HOUR, 1, |second| 100 * GB - second.min(30) * GB), [0; 0]);
        assert_eq!(changes(3 * HOUR, 5, |second| 1_000 * GB - second.min(900) * 400 * MB), [0; 0]);
    }

    #[test]
    fn a_sawtooth_has_no_forecast_after_its_first_tooth() {
        for period in [300, 420, 1_700, HOUR, 5 * HOUR] {
            let changes = changes(20 * HOUR, 20, |second| (period + HOUR - second % period) * MB);
            assert!(changes.len() % 2 == 0 && changes.iter().all(|at| *at <= period + 1_800), "{changes:?}");
            assert!(period > 420 || changes.is_empty(), "{changes:?}");
        }
    }

    #[test]
    fn a_sawtooth_that_sinks_has_one_forecast() {
        let changes = changes(4 * HOUR, 10, |second| (5 * HOUR - second - second % 420 * 4) * MB);
        assert!(matches!(changes[..], [at] if at <= 2 * HOUR), "{changes:?}");
    }

    #[test]
    fn a_disk_that_was_full_has_a_forecast_when_it_fills_again() {
        assert_eq!(changes(HOUR + 1_800, 10, |second| (HOUR - second % HOUR) * MB).len(), 3);
    }
}
