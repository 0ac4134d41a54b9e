//! The current time. Pure crates take the time as an argument instead of reading it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use transport::simulation;

/// Returns the wall clock time in Unix milliseconds, or 0 before 1970.
///
/// Use it for records and for display. Use [`MonotonicClock`] for timeouts, and
/// [`RunningClock`](crate::RunningClock) for the sessions of clients.
pub fn unix_ms() -> u64 {
    if let Some(host) = simulation::current_host() {
        return host.unix_ms();
    }
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, as_ms)
}

/// Returns the wall clock time as a record timestamp.
pub fn timestamp_ms() -> i64 {
    i64::try_from(unix_ms()).unwrap_or(i64::MAX)
}

/// Returns the wall clock time in Unix microseconds, or 0 before 1970. Use it for events whose
/// times operators compare.
pub fn unix_us() -> u64 {
    if let Some(host) = simulation::current_host() {
        return host.unix_ms().saturating_mul(1_000);
    }
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_micros()).unwrap_or(u64::MAX)
}

/// Returns a duration in whole milliseconds, or `u64::MAX` if it is too long.
pub fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Like [`as_ms`], but signed, as in the Kafka protocol and the REST API.
pub fn as_signed_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// A clock that counts milliseconds and never jumps. It does not advance while the machine is
/// suspended. In tests, it follows tokio's paused time.
#[derive(Debug, Clone, Copy)]
pub struct MonotonicClock {
    origin: Instant,
}

impl MonotonicClock {
    /// Starts the clock at 0.
    pub fn start() -> Self {
        Self { origin: Instant::now() }
    }

    /// Returns the milliseconds elapsed since the clock was started.
    pub fn now_ms(&self) -> u64 {
        as_ms(self.origin.elapsed())
    }

    /// Returns the value that [`MonotonicClock::now_ms`] had at `moment`, or 0 before the start.
    pub fn ms_at(&self, moment: Instant) -> u64 {
        as_ms(moment.saturating_duration_since(self.origin))
    }
}

#[cfg(test)]
mod tests {
    use std::{io, net::SocketAddr, sync::Arc};

    use transport::simulation::{Connecting, SimulatedHost, SimulatedListener, run_on};

    use super::*;

    /// A simulated host without a network.
    #[derive(Debug)]
    struct StoppedClock;

    impl SimulatedHost for StoppedClock {
        fn connect(&self, _host: &str, _port: u16) -> Connecting {
            Box::pin(async { Err(io::Error::from(io::ErrorKind::Unsupported)) })
        }

        fn listen(&self, _address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn unix_ms(&self) -> u64 {
            42
        }
    }

    #[test]
    fn simulated_processes_read_only_the_clock_of_their_host() {
        assert_eq!(run_on(Arc::new(StoppedClock), || (unix_ms(), unix_us())), (42, 42_000));
        assert!(unix_ms() > 42 && unix_us() > 42_000);
    }
}
