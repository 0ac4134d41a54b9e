//! [`QuotaLimiter`]: enforces quotas on the clients of a process.

use std::{
    collections::BTreeMap,
    fmt,
    future::{Future, poll_fn},
    pin::pin,
    sync::{
        Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard,
        atomic::{AtomicU8, Ordering},
    },
    time::Duration,
};

use access::{
    WorkOwner,
    quota::{EffectiveQuota, QuotaBuckets, QuotaEntity, QuotaKey, Quotas},
};
use common::PrincipalName;
use http_api::{ErrorCode, Problem};
use runtime::clock;
use tokio::time::Instant;

use crate::ClientSession;

/// The prefix of the client ids that brokers use.
pub const BROKER_CLIENT_IDS: &str = "dmq-broker-";

/// The quota keys that are set for at least one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitedKeys(u8);

impl LimitedKeys {
    fn of(quotas: &Quotas) -> Self {
        let keys = quotas.iter().flat_map(|(_, limits)| limits.keys());
        Self(keys.fold(0, |bits, key| bits | Self::bit(*key)))
    }

    /// Whether no client has a quota.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether this quota key is set for any client.
    pub fn contains(self, key: QuotaKey) -> bool {
        self.0 & Self::bit(key) != 0
    }

    fn bit(key: QuotaKey) -> u8 {
        1 << key as u8
    }
}

type OwnerPauses = BTreeMap<(QuotaKey, PrincipalName), Duration>;

/// The quotas, and how much of them the clients of this process have used.
pub struct QuotaLimiter {
    /// See [`LimitedKeys`]. In a cluster without quotas, requests read only this field.
    limited_keys: AtomicU8,
    /// Whether brokers are recognized by their client ids. This is harmless if permissions are not
    /// checked, since any client could then pick an id without a quota anyway.
    trusts_client_ids: bool,
    started_at: Instant,
    quotas: RwLock<Quotas>,
    buckets: QuotaBuckets,
    /// The time after `started_at` until which the background work of a user waits.
    owner_pauses: Mutex<OwnerPauses>,
}

impl QuotaLimiter {
    /// Creates a limiter without quotas. `trusts_client_ids` exempts clients that have the client
    /// id of a broker. It must be false if the process checks permissions.
    pub fn new(trusts_client_ids: bool) -> Self {
        Self {
            limited_keys: AtomicU8::new(0),
            trusts_client_ids,
            started_at: Instant::now(),
            quotas: RwLock::default(),
            buckets: QuotaBuckets::default(),
            owner_pauses: Mutex::default(),
        }
    }

    /// Replaces the quotas if they are different.
    pub fn update(&self, quotas: &Quotas) {
        if self.quotas().digest() != quotas.digest() {
            let mut current = self.quotas.write().unwrap_or_else(PoisonError::into_inner);
            *current = quotas.clone();
            self.limited_keys.store(LimitedKeys::of(quotas).0, Ordering::Relaxed);
        }
    }

    /// Returns the quota keys that are set for at least one client.
    pub fn limited_keys(&self) -> LimitedKeys {
        LimitedKeys(self.limited_keys.load(Ordering::Relaxed))
    }

    /// Charges a client for units that it has used. Returns how long it must wait before its next
    /// request.
    pub fn charge(&self, key: QuotaKey, client: &ClientSession, client_id: &str, units: f64) -> Duration {
        match self.effective_quota(key, client, client_id) {
            Some(quota) => self.buckets.charge(key, quota, units, self.started_at.elapsed()),
            None => Duration::ZERO,
        }
    }

    /// Charges a client in advance for `units`, unless its quota is exhausted.
    ///
    /// # Errors
    /// Returns the time after which the client can try again.
    pub fn try_charge(
        &self,
        key: QuotaKey,
        client: &ClientSession,
        client_id: &str,
        units: f64,
    ) -> Result<(), Duration> {
        match self.effective_quota(key, client, client_id) {
            Some(quota) => self.buckets.try_charge(key, quota, units, self.started_at.elapsed()),
            None => Ok(()),
        }
    }

    /// Charges background work to its owner, as if it were a REST request.
    pub fn charge_owner(&self, key: QuotaKey, owner: &WorkOwner, units: f64) {
        let wait = self.charge_user(key, owner, units);
        if !wait.is_zero() {
            let now = self.started_at.elapsed();
            let mut pauses = self.owner_pauses();
            pauses.retain(|_, end| *end > now);
            pauses.insert((key, owner.principal.clone()), now.saturating_add(wait));
        }
    }

    /// Returns how long the background work of an owner must wait. A raised quota shortens this.
    ///
    /// Like a connection, the work waits only for the debt that it has found. The bucket of a user
    /// with busy producers is never full, so waiting for it could take forever.
    pub fn owner_wait(&self, key: QuotaKey, owner: &WorkOwner) -> Duration {
        let debt = self.charge_user(key, owner, 0.0);
        if debt.is_zero() {
            return debt;
        }
        let end = self.owner_pauses().get(&(key, owner.principal.clone())).copied().unwrap_or_default();
        debt.min(end.saturating_sub(self.started_at.elapsed()))
    }

    fn charge_user(&self, key: QuotaKey, owner: &WorkOwner, units: f64) -> Duration {
        if !self.limited_keys().contains(key) {
            return Duration::ZERO;
        }
        let quota = self.quotas().effective(key, owner.principal.user(), "");
        quota
            .map_or(Duration::ZERO, |quota| self.buckets.charge(key, quota, units, self.started_at.elapsed()))
    }

    fn owner_pauses(&self) -> MutexGuard<'_, OwnerPauses> {
        // Each entry is valid on its own, even after a panic.
        self.owner_pauses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Charges a new connection against the connection rate quota for the client's address.
    ///
    /// # Errors
    /// Returns the time after which its address can connect again.
    pub fn connect(&self, client: &ClientSession, client_id: &str) -> Result<(), Duration> {
        if self.is_exempt(client, client_id) {
            return Ok(());
        }
        let per_second = self.quotas().connection_rate(client.address());
        match per_second {
            Some(per_second) => self.buckets.connect(client.address(), per_second, self.started_at.elapsed()),
            None => Ok(()),
        }
    }

    /// Returns up to `count_max` groups of clients that had to wait in the last ten seconds.
    pub fn throttled(&self, count_max: usize) -> Vec<(QuotaKey, QuotaEntity)> {
        self.buckets.throttled(&self.quotas(), count_max, self.started_at.elapsed())
    }

    /// Returns the maximum fetch response size for this client, if it has a quota.
    pub fn fetch_bytes_max(&self, client: &ClientSession, client_id: &str) -> Option<usize> {
        if self.is_exempt(client, client_id) {
            return None;
        }
        let bytes = self.quotas().fetch_bytes_max(client.principal().name().user(), client_id)?;
        Some(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    fn effective_quota(
        &self,
        key: QuotaKey,
        client: &ClientSession,
        client_id: &str,
    ) -> Option<EffectiveQuota> {
        if self.is_exempt(client, client_id) {
            return None;
        }
        self.quotas().effective(key, client.principal().name().user(), client_id)
    }

    /// Whether the client is exempt because it is a node of this cluster. A forwarded user request
    /// has already been charged by the broker that forwarded it.
    fn is_exempt(&self, client: &ClientSession, client_id: &str) -> bool {
        let has_broker_id = || {
            client_id.starts_with(BROKER_CLIENT_IDS)
                && *client.principal().name() == PrincipalName::anonymous()
        };
        client.node().is_some() || client.via().is_some() || (self.trusts_client_ids && has_broker_id())
    }

    /// Ignores lock poisoning: the quotas are replaced atomically, so they stay valid after a
    /// panic.
    fn quotas(&self) -> RwLockReadGuard<'_, Quotas> {
        self.quotas.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for QuotaLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuotaLimiter").field("limited_keys", &self.limited_keys()).finish_non_exhaustive()
    }
}

/// Returns the response for a client that has exhausted a quota.
pub fn exhausted(key: QuotaKey, wait: Duration) -> Problem {
    let wait_ms = clock::as_ms(wait).max(1);
    let detail = format!("the quota `{}` is exhausted; retry in {wait_ms} ms", key.name());
    Problem::new(ErrorCode::QuotaExceeded, detail).with("quota", key.name()).with("retryAfterMs", wait_ms)
}

/// Returns the reason for which background work waits for a quota.
pub fn owner_throttled(key: QuotaKey, owner: &WorkOwner) -> String {
    let user = &owner.principal;
    let quota = key.name();
    format!("the owner {user} has exhausted the quota `{quota}`; wait, or raise it with `dmq quota set`")
}

/// Converts processing time to units of `request_percentage`.
pub fn percent_of_a_thread(time: Duration) -> f64 {
    time.as_secs_f64() * 100.0
}

/// Runs a future. Returns its result and the time spent polling it, which excludes time spent
/// waiting.
pub async fn measure<F: Future>(future: F) -> (F::Output, Duration) {
    let mut future = pin!(future);
    let mut spent = Duration::ZERO;
    let output = poll_fn(|context| {
        let started = Instant::now();
        let polled = future.as_mut().poll(context);
        spent += started.elapsed();
        polled
    })
    .await;
    (output, spent)
}

#[cfg(test)]
mod tests {
    use access::quota::{QuotaEntity, QuotaTarget, QuotaValue};
    use common::ListenerName;

    use super::*;

    fn client() -> ClientSession {
        ClientSession::anonymous(ListenerName::PLAINTEXT, "10.0.0.1:5000".parse().unwrap())
    }

    fn quotas(entity: &QuotaEntity, key: QuotaKey) -> Quotas {
        let mut quotas = Quotas::default();
        quotas.set(entity, [(key, QuotaValue::new(1.0).unwrap())].into());
        quotas
    }

    #[tokio::test(start_paused = true)]
    async fn quotas_apply_to_clients_but_not_to_brokers() {
        let all_users = QuotaEntity { user: Some(QuotaTarget::Default), ..QuotaEntity::default() };
        let key = QuotaKey::ProducerByteRate;
        for trusts_client_ids in [false, true] {
            let limiter = QuotaLimiter::new(trusts_client_ids);
            assert!(limiter.limited_keys().is_empty());
            limiter.update(&quotas(&all_users, key));
            assert!(limiter.limited_keys().contains(key));
            assert!(!limiter.limited_keys().contains(QuotaKey::ConsumerByteRate));
            assert_eq!(limiter.charge(key, &client(), "a", 3.0), Duration::from_secs(2));
            assert_eq!(limiter.try_charge(key, &client(), "b", 1.0), Err(Duration::from_secs(2)));
            let of_broker = limiter.try_charge(key, &client(), "dmq-broker-101-gateway", 1.0);
            assert_eq!(of_broker.is_ok(), trusts_client_ids);
            limiter.update(&Quotas::default());
            assert!(limiter.limited_keys().is_empty());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn background_work_waits_for_its_debt_but_not_for_later_requests() {
        let all_users = QuotaEntity { user: Some(QuotaTarget::Default), ..QuotaEntity::default() };
        let key = QuotaKey::ProducerByteRate;
        let owner = client().work_owner().unwrap();
        let limiter = QuotaLimiter::new(true);
        limiter.update(&quotas(&all_users, key));
        limiter.charge_owner(key, &owner, 3.0);
        assert_eq!(limiter.charge(key, &client(), "", 10.0), Duration::from_secs(12));
        assert_eq!(limiter.owner_wait(key, &owner), Duration::from_secs(2));
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(limiter.owner_wait(key, &owner), Duration::ZERO);
        limiter.charge_owner(key, &owner, 1.0);
        assert_eq!(limiter.owner_wait(key, &owner), Duration::from_secs(11));
        limiter.update(&Quotas::default());
        assert_eq!(limiter.owner_wait(key, &owner), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_is_not_processing_time() {
        let (output, spent) = measure(async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            tokio::time::advance(Duration::from_secs(1)).await;
            7
        })
        .await;
        assert_eq!(output, 7);
        assert_eq!(spent, Duration::from_secs(1));
    }
}
