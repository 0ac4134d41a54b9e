//! [`WriteTimes`]: how long the latest produce requests have taken.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use runtime::clock::as_ms;
use tokio::time::Instant;

/// A request that takes longer is slow. Replication between regions stays below it.
const SLOW: Duration = Duration::from_millis(200);

/// Few requests end during a stall, so those of this length count by their time.
const STALL: Duration = Duration::from_secs(1);

/// A span ends after this time without a slow request, or once it is this long and mostly fast.
const SPAN_GAP: Duration = Duration::from_secs(6);

const PERIOD: Duration = Duration::from_secs(2);

/// After this time without a request, the duration is unknown.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The durations of the produce requests that have waited for durability.
#[derive(Debug, Default)]
pub struct WriteTimes(Mutex<Option<Periods>>);

#[derive(Debug)]
struct Periods {
    start: Instant,
    last: Instant,
    current: Durations,
    previous: Durations,
    span: Option<SlowSpan>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Durations {
    count: u32,
    total: Duration,
}

/// A time with slow requests.
#[derive(Debug)]
struct SlowSpan {
    since: Instant,
    until: Instant,
    slow: Durations,
    fast: u32,
    /// The time in which a request was waiting that took longer than [`STALL`].
    stalled: Duration,
    stalled_until: Instant,
}

impl Durations {
    fn add(&mut self, took: Duration) {
        *self = Self { count: self.count.saturating_add(1), total: self.total.saturating_add(took) };
    }

    fn mean_us(self) -> Option<u64> {
        self.total.checked_div(self.count)?.as_micros().try_into().ok()
    }
}

impl SlowSpan {
    fn is_slow(&self) -> bool {
        self.slow.count > self.fast || self.stalled * 3 >= self.until - self.since
    }
}

impl WriteTimes {
    /// Records a request that ends now.
    pub fn add(&self, arrived: Instant) {
        let now = Instant::now();
        let took = now.saturating_duration_since(arrived);
        let none = Durations::default();
        let mut periods = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        periods.take_if(|it| arrived > it.last + AGE_MAX);
        let new = || Periods { start: now, last: now, current: none, previous: none, span: None };
        let periods = periods.get_or_insert_with(new);
        if now >= periods.start + PERIOD {
            (periods.start, periods.previous) = (now, std::mem::take(&mut periods.current));
        }
        periods.last = now;
        periods.current.add(took);
        periods
            .span
            .take_if(|it| arrived > it.until + SPAN_GAP || (now > it.since + SPAN_GAP && !it.is_slow()));
        if took <= SLOW {
            periods.span.iter_mut().for_each(|it| it.fast = it.fast.saturating_add(1));
            return;
        }
        let span = periods.span.get_or_insert(SlowSpan {
            since: arrived,
            until: now,
            slow: none,
            fast: 0,
            stalled: Duration::ZERO,
            stalled_until: arrived,
        });
        span.until = now;
        span.slow.add(took);
        if took >= STALL {
            span.stalled += now - arrived.max(std::mem::replace(&mut span.stalled_until, now));
        }
    }

    /// Returns the mean duration in microseconds, and for how many ms requests have been slow. If
    /// they have, the mean is that of the slow ones.
    pub fn read(&self) -> (Option<u64>, u64) {
        let periods = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(periods) = periods.as_ref().filter(|it| it.last.elapsed() <= AGE_MAX) else {
            return (None, 0);
        };
        match periods.span.as_ref().filter(|it| it.is_slow() && it.until > it.since + SPAN_GAP) {
            Some(span) => (span.slow.mean_us(), as_ms(span.until - span.since)),
            None => (periods.previous.mean_us().or_else(|| periods.current.mean_us()), 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_run_of_slow_writes_has_a_duration() {
        let times = WriteTimes::default();
        let write = async |count, took_ms| {
            for _ in 0..count {
                let arrived = Instant::now();
                advance(Duration::from_millis(took_ms)).await;
                times.add(arrived);
            }
        };
        write(1, 4_000).await;
        write(500, 10).await;
        assert_eq!(times.read(), (Some(10_000), 0));
        write(200, 10).await;
        write(30, 500).await;
        assert_eq!(times.read(), (Some(500_000), 15_000));
        write(700, 10).await;
        for _ in 0..2 {
            write(1, 4_000).await;
            write(400, 10).await;
        }
        assert_eq!(times.read(), (Some(4_000_000), 12_000), "stalls repeat");
        advance(AGE_MAX * 2).await;
        assert_eq!(times.read(), (None, 0));
    }
}
