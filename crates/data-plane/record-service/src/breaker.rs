//! Circuit breakers for partition leaders and metadata nodes. After repeated failures, requests to
//! a server are rejected immediately for a while. Callers pass the current time as an argument.
//!
//! Each client has its own breakers, because a request can cause its own failure, for example by
//! waiting for the memory of its user. It must not make the server unavailable to others.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::pool::Owner;
use tokio::time::Instant;

/// Number of consecutive failures that open a circuit breaker.
const FAILURES_MAX: u32 = 3;

/// How long a circuit breaker stays open. Then a single request tests whether the server responds.
const PAUSE: Duration = Duration::from_secs(2);

/// Maximum number of clients whose failures are remembered for one server.
const CLIENTS_MAX: usize = 10_000;

/// One circuit breaker for each server that has failed, and each client that has noticed it.
#[derive(Debug, Default)]
pub struct CircuitBreakers<K: Ord> {
    failing: Mutex<BTreeMap<K, BTreeMap<Owner, FailingServer>>>,
}

#[derive(Debug, Clone, Copy)]
struct FailingServer {
    failures: u32,
    /// No requests are admitted before this time. After it, a single request probes the server.
    open_until: Option<Instant>,
}

impl<K: Ord> CircuitBreakers<K> {
    /// Admits a request to a server, or returns how long to wait.
    pub fn admit(&self, server: K, client: &Owner, now: Instant) -> Result<(), Duration> {
        let mut failing = self.lock();
        let breaker = failing.get_mut(&server).and_then(|clients| clients.get_mut(client));
        let Some(FailingServer { open_until: Some(until), .. }) = breaker else {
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
    pub fn would_admit(&self, server: K, client: &Owner, now: Instant) -> bool {
        let open_until = self.lock().get(&server).and_then(|clients| clients.get(client)?.open_until);
        open_until.is_none_or(|until| now >= until)
    }

    /// Records a response from the server, even if it is an error. Closes all its breakers.
    pub fn record_response(&self, server: K) {
        self.lock().remove(&server);
    }

    /// Records that a request received no response.
    pub fn record_failure(&self, server: K, client: &Owner, now: Instant) {
        let mut failing = self.lock();
        let clients = failing.entry(server).or_default();
        if clients.len() >= CLIENTS_MAX {
            clients.pop_first();
        }
        let server = clients.entry(client.clone()).or_insert(FailingServer { failures: 0, open_until: None });
        server.failures += 1;
        if server.failures >= FAILURES_MAX {
            server.open_until = Some(now + PAUSE);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, BTreeMap<Owner, FailingServer>>> {
        self.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use common::BrokerId;

    use super::*;

    const BROKER: BrokerId = BrokerId(101);
    const CLIENT: &Owner = &Owner::Cluster;

    #[test]
    fn failures_of_one_client_do_not_affect_others() {
        let breakers = CircuitBreakers::default();
        let now = Instant::now();
        let [failing, other]: [Owner; 2] = ["User:eve", "User:bob"].map(|user| user.parse().unwrap());
        for _ in 0..FAILURES_MAX {
            breakers.record_failure(BROKER, &failing, now);
        }
        assert!(breakers.admit(BROKER, &failing, now).is_err());
        assert!(breakers.would_admit(BROKER, &other, now) && breakers.admit(BROKER, &other, now).is_ok());
    }

    #[test]
    fn requests_are_rejected_after_failures_until_a_test_succeeds() {
        let breakers = CircuitBreakers::default();
        let start = Instant::now();
        for _ in 0..FAILURES_MAX {
            assert!(breakers.admit(BROKER, CLIENT, start).is_ok());
            breakers.record_failure(BROKER, CLIENT, start);
        }
        assert_eq!(breakers.admit(BROKER, CLIENT, start), Err(PAUSE));
        assert!(breakers.admit(BrokerId(102), CLIENT, start).is_ok(), "other brokers are not affected");
        let later = start + PAUSE;
        assert!(
            !breakers.would_admit(BROKER, CLIENT, start) && breakers.would_admit(BROKER, CLIENT, later),
            "this check changes nothing"
        );
        assert!(breakers.admit(BROKER, CLIENT, later).is_ok(), "one request tests the broker");
        assert!(breakers.admit(BROKER, CLIENT, later).is_err(), "only one request tests the broker");
        breakers.record_failure(BROKER, CLIENT, later);
        assert!(breakers.admit(BROKER, CLIENT, later + PAUSE / 2).is_err());
        assert!(breakers.admit(BROKER, CLIENT, later + PAUSE).is_ok());
        breakers.record_response(BROKER);
        assert!(breakers.admit(BROKER, CLIENT, later + PAUSE).is_ok());
        assert!(breakers.lock().is_empty());
    }

    #[test]
    fn response_resets_the_number_of_failures() {
        let breakers = CircuitBreakers::default();
        let now = Instant::now();
        for _ in 0..10 {
            breakers.record_failure(BROKER, CLIENT, now);
            breakers.record_failure(BROKER, CLIENT, now);
            breakers.record_response(BROKER);
            assert!(breakers.admit(BROKER, CLIENT, now).is_ok());
        }
    }
}
