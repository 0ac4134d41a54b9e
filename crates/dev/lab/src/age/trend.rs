//! [`Trend`]: decides whether a series of samples levels off. It has no side effects.
//!
//! It compares two windows late in the run. A series grows if both its floor and its ceiling are
//! higher in the second window. A sawtooth keeps both, and a warm-up has already reached its
//! ceiling in the first window.

use std::ops::Range;

use serde::Serialize;

/// The windows, as fractions of the run. In two hours, each is longer than the time between two
/// Raft snapshots, which is the slowest sawtooth.
const WINDOWS: [Range<f64>; 2] = [0.4..0.65, 0.75..1.0];

/// The quantiles that count as floor and ceiling. Samples beyond them are outliers of faults.
const FLOOR: f64 = 0.1;
const CEILING: f64 = 0.9;

/// A window rarely contains whole periods of a sawtooth. This moves its quantiles by less than this
/// fraction of the distance between them.
const PHASE_ERROR: f64 = 0.2;

/// The minimum number of samples in each window.
const SAMPLES_MIN: usize = 5;

/// The growth between the windows that counts as noise.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tolerance {
    /// A fraction of the earlier value.
    pub(super) relative: f64,
    /// In the unit of the series. It is added to the fraction.
    pub(super) absolute: f64,
}

/// The range of a series in a window, without outliers.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Level {
    pub(super) floor: f64,
    pub(super) ceiling: f64,
}

/// The levels of a series in both windows.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Trend {
    pub(super) earlier: Level,
    pub(super) later: Level,
    pub(super) grows: bool,
}

impl Trend {
    /// Judges samples of the form (seconds, value) from a run of `seconds`. Returns `None` if a
    /// window has too few samples.
    pub(super) fn of(samples: &[(f64, f64)], seconds: f64, tolerance: Tolerance) -> Option<Self> {
        let [earlier, later] = WINDOWS.map(|window| {
            let inside = samples.iter().filter(|(at, _)| window.contains(&(at / seconds)));
            let mut values: Vec<f64> = inside.map(|(_, value)| *value).collect();
            if values.len() < SAMPLES_MIN {
                return None;
            }
            Some(Level { floor: quantile(&mut values, FLOOR)?, ceiling: quantile(&mut values, CEILING)? })
        });
        let (earlier, later) = (earlier?, later?);
        let noise = tolerance.absolute + PHASE_ERROR * (earlier.ceiling - earlier.floor);
        let rises = |from: f64, to: f64| to > from * (1.0 + tolerance.relative) + noise;
        let grows = rises(earlier.floor, later.floor) && rises(earlier.ceiling, later.ceiling);
        Some(Self { earlier, later, grows })
    }
}

/// Sorts the values, and returns the one with the nearest rank.
pub(super) fn quantile(values: &mut [f64], fraction: f64) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let rank = (values.len().checked_sub(1)? as f64 * fraction).round();
    values.get(rank as usize).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Tolerance = Tolerance { relative: 0.05, absolute: 1.0 };

    /// Judges a function of the minute, with a sample every 10 s for two hours.
    fn grows(mut value: impl FnMut(f64) -> f64) -> bool {
        let seconds = (0..720).map(|number| f64::from(number) * 10.0);
        let samples: Vec<_> = seconds.map(|at| (at, value(at / 60.0))).collect();
        Trend::of(&samples, 7200.0, TOLERANCE).unwrap().grows
    }

    #[test]
    fn a_slow_leak_grows_also_under_noise_and_a_sawtooth() {
        let leak = |minute: f64| 100.0 + minute / 3.0;
        let mut random = fastrand::Rng::with_seed(1);
        assert!(grows(leak));
        assert!(grows(|minute| leak(minute) + 20.0 * random.f64()));
        assert!(grows(|minute| leak(minute) + 5.0 * (minute % 3.0)));
    }

    #[test]
    fn a_leak_in_steps_grows() {
        for step in 1..=30 {
            assert!(grows(|minute| 100.0 * (minute / f64::from(step)).floor()), "{step}");
        }
    }

    #[test]
    fn a_sawtooth_levels_off_in_each_phase() {
        for period in 1..=30 {
            for phase in 0..period {
                let sawtooth = |minute: f64| (minute + f64::from(phase)) % f64::from(period);
                assert!(!grows(|minute| 100.0 * sawtooth(minute)), "{period} {phase}");
            }
        }
    }

    #[test]
    fn a_warm_up_levels_off() {
        assert!(!grows(|minute| 10.0 * minute.min(70.0)));
        assert!(!grows(|minute| 500.0 * (1.0 - (-minute / 20.0).exp())));
    }

    #[test]
    fn outliers_do_not_count() {
        assert!(!grows(|minute| if minute > 118.0 { 1e6 } else { 100.0 }));
        assert!(grows(|minute| if (50.0..52.0).contains(&minute) { 1e6 } else { minute }));
    }

    #[test]
    fn a_series_that_ends_early_has_no_trend() {
        let samples: Vec<_> = (0..500).map(|number| (f64::from(number) * 10.0, 1.0)).collect();
        assert_eq!(Trend::of(&samples, 7200.0, TOLERANCE), None);
    }
}
