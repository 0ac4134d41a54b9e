//! Quotas of Kafka clients (KIP-13, KIP-124, KIP-219, KIP-599, KIP-612).
//!
//! - A request that exhausts a quota is still executed. Its response contains the time for which
//!   the client must not send requests. During this time, the broker reads no further requests from
//!   the connection.
//! - A fetch with an exhausted quota gets a response without records.
//! - Connections from an address that connects too often are closed after a delay.
//! - Quotas do not apply to the cluster's own nodes.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicI32, Ordering},
    },
    time::Duration,
};

use access::quota::QuotaKey;
use auth::{ClientSession, LimitedKeys, QuotaLimiter, quotas::percent_of_a_thread};
use tokio::time::{Instant, sleep_until};

use super::Server;

/// The time until which the broker reads no requests from a connection.
#[derive(Debug, Default)]
pub(crate) struct ConnectionPause(Mutex<Option<Instant>>);

impl ConnectionPause {
    /// Waits until the next request can be read. Returns the quotas that can affect it.
    pub(crate) async fn next_request(self: &Arc<Self>, quotas: &QuotaLimiter) -> RequestQuota {
        let limited_keys = quotas.limited_keys();
        if limited_keys.is_empty() {
            return RequestQuota::default();
        }
        while let Some(end) = self.end() {
            sleep_until(end).await;
        }
        RequestQuota { limited_keys, pause: Some(Arc::clone(self)), throttle_time_ms: AtomicI32::new(0) }
    }

    /// Returns the end of the pause, or `None` if it is over.
    fn end(&self) -> Option<Instant> {
        self.lock().filter(|end| *end > Instant::now())
    }

    fn extend(&self, wait: Duration) {
        let end = Instant::now() + wait;
        let mut current = self.lock();
        *current = (*current).max(Some(end));
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        // The value is valid even if the lock is poisoned.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The quotas that can affect a request, and their effect.
#[derive(Debug, Default)]
pub(crate) struct RequestQuota {
    limited_keys: LimitedKeys,
    /// The connection's pause. `None` if no quotas are set.
    pause: Option<Arc<ConnectionPause>>,
    throttle_time_ms: AtomicI32,
}

impl RequestQuota {
    /// Whether any client has a quota for `key`.
    pub(crate) fn is_limited(&self, key: QuotaKey) -> bool {
        self.limited_keys.contains(key)
    }

    /// Pauses the connection after this request.
    pub(crate) fn throttle(&self, wait: Duration) {
        if let Some(pause) = self.pause.as_ref().filter(|_| !wait.is_zero()) {
            pause.extend(wait);
            // Rounded up, because clients treat an empty response with a throttle time of 0 as an
            // error.
            let wait_ms = i32::try_from(wait.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX);
            self.throttle_time_ms.fetch_max(wait_ms, Ordering::Relaxed);
        }
    }

    /// Returns the connection's pause if any client has a quota on processing time.
    pub(crate) fn timed_pause(&self) -> Option<Arc<ConnectionPause>> {
        self.pause.as_ref().filter(|_| self.is_limited(QuotaKey::RequestPercentage)).cloned()
    }

    /// Returns the time for which the client must not send requests.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        self.throttle_time_ms.load(Ordering::Relaxed)
    }
}

/// Charges the processing time of a request to its client.
pub(crate) struct TimeCharge {
    pub(crate) server: Arc<Server>,
    pub(crate) session: Arc<ClientSession>,
    pub(crate) client_id: String,
    pub(crate) pause: Arc<ConnectionPause>,
}

impl TimeCharge {
    /// Charges the client for the time that threads have spent on the request.
    pub(crate) fn charge(self, spent: Duration) {
        let key = QuotaKey::RequestPercentage;
        let units = percent_of_a_thread(spent);
        self.pause.extend(self.server.quotas().charge(key, &self.session, &self.client_id, units));
    }
}

impl Server {
    /// Returns the delay after which a new connection must be closed, if its address connects too
    /// often. If there are several listeners, the first is the inter-broker listener and has no
    /// limit.
    pub(super) fn refusal_delay(&self, session: &ClientSession) -> Option<Duration> {
        if !self.quotas().limited_keys().contains(QuotaKey::ConnectionCreationRate) {
            return None;
        }
        let is_internal = match self.settings.listeners.as_slice() {
            [first, _, ..] => first.name == *session.listener(),
            _ => false,
        };
        if is_internal { None } else { self.quotas().connect(session, "").err() }
    }
}

#[cfg(test)]
mod tests {
    use access::quota::{QuotaEntity, QuotaTarget, QuotaValue, Quotas};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_pauses_for_the_longest_time() {
        let pause = Arc::<ConnectionPause>::default();
        let limiter = QuotaLimiter::new(false);
        let entity = QuotaEntity { user: Some(QuotaTarget::Default), ..QuotaEntity::default() };
        let mut quotas = Quotas::default();
        quotas.set(&entity, [(QuotaKey::ProducerByteRate, QuotaValue::new(1.0).unwrap())].into());
        limiter.update(&quotas);
        let started = Instant::now();
        let request = pause.next_request(&limiter).await;
        assert_eq!((request.throttle_time_ms(), started.elapsed()), (0, Duration::ZERO));
        for wait_us in [0, 2_000_001, 1_000] {
            request.throttle(Duration::from_micros(wait_us));
        }
        assert_eq!(request.throttle_time_ms(), 2_001);
        pause.next_request(&limiter).await;
        assert!(started.elapsed() >= Duration::from_secs(2), "{:?}", started.elapsed());

        // If all quotas are removed, the pause ends.
        request.throttle(Duration::from_secs(60));
        limiter.update(&Quotas::default());
        let resumed = Instant::now();
        assert!(!pause.next_request(&limiter).await.is_limited(QuotaKey::ProducerByteRate));
        assert_eq!(resumed.elapsed(), Duration::ZERO);
    }
}
