//! Circuit breakers for partition leaders and metadata nodes. After repeated failures, requests to
//! a server are rejected immediately for a while. Callers pass the current time as an argument.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// Number of consecutive failures that open a circuit breaker.
const FAILURES_MAX: u32 = 3;

/// How long a circuit breaker stays open. Then a single request tests whether the server responds.
const PAUSE: Duration = Duration::from_secs(2);

/// One circuit breaker for each server that has failed.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreakers<K: Ord> {
    failing: Mutex<BTreeMap<K, FailingServer>>,
}

#[derive(Debug, Clone, Copy)]
struct FailingServer {
    failures: u32,
    /// No requests are admitted before this time. After it, a single request probes the server.
    open_until: Option<Instant>,
}

impl<K: Ord> CircuitBreakers<K> {
    /// Admits a request to a server, or returns how long to wait.
    pub(crate) fn admit(&self, server: K, now: Instant) -> Result<(), Duration> {
        let mut failing = self.lock();
        let Some(FailingServer { open_until: Some(until), .. }) = failing.get_mut(&server) else {
            return Ok(());
        };
        if now < *until {
            return Err(until.duration_since(now));
        }
        // This request tests the server. Others wait for its result.
        *until = now + PAUSE;
        Ok(())
    }

    /// Whether a request would be admitted. Changes nothing.
    pub(crate) fn would_admit(&self, server: K, now: Instant) -> bool {
        let open_until = self.lock().get(&server).and_then(|failing| failing.open_until);
        open_until.is_none_or(|until| now >= until)
    }

    /// Records a response from the server, even if it is an error.
    pub(crate) fn record_response(&self, server: K) {
        self.lock().remove(&server);
    }

    /// Records that a request received no response.
    pub(crate) fn record_failure(&self, server: K, now: Instant) {
        let mut failing = self.lock();
        let server = failing.entry(server).or_insert(FailingServer { failures: 0, open_until: None });
        server.failures += 1;
        if server.failures >= FAILURES_MAX {
            server.open_until = Some(now + PAUSE);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, FailingServer>> {
        self.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use common::BrokerId;

    use super::*;

    const BROKER: BrokerId = BrokerId(101);

    #[test]
    fn requests_are_rejected_after_failures_until_a_test_succeeds() {
        let (breakers, start) = (CircuitBreakers::default(), Instant::now());
        for _ in 0..FAILURES_MAX {
            assert!(breakers.admit(BROKER, start).is_ok());
            breakers.record_failure(BROKER, start);
        }
        assert_eq!(breakers.admit(BROKER, start), Err(PAUSE));
        assert!(breakers.admit(BrokerId(102), start).is_ok(), "other brokers are not affected");
        let later = start + PAUSE;
        assert!(
            !breakers.would_admit(BROKER, start) && breakers.would_admit(BROKER, later),
            "this check changes nothing"
        );
        assert!(breakers.admit(BROKER, later).is_ok(), "one request tests the broker");
        assert!(breakers.admit(BROKER, later).is_err(), "only one request tests the broker");
        breakers.record_failure(BROKER, later);
        assert!(breakers.admit(BROKER, later + PAUSE / 2).is_err());
        assert!(breakers.admit(BROKER, later + PAUSE).is_ok());
        breakers.record_response(BROKER);
        assert!(breakers.admit(BROKER, later + PAUSE).is_ok());
        assert!(breakers.lock().is_empty());
    }

    #[test]
    fn response_resets_the_number_of_failures() {
        let (breakers, now) = (CircuitBreakers::default(), Instant::now());
        for _ in 0..10 {
            breakers.record_failure(BROKER, now);
            breakers.record_failure(BROKER, now);
            breakers.record_response(BROKER);
            assert!(breakers.admit(BROKER, now).is_ok());
        }
    }
}
