//! [`QuotaBuckets`]: how much of their quotas the clients of a process have used.

use std::{
    array,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use super::{
    EffectiveQuota, QuotaBucket, QuotaEntity, QuotaKey, QuotaTarget, QuotaValue, Quotas, Rate, TokenBucket,
};

/// The number of shards for client buckets. Each has its own lock, so requests from different
/// clients rarely contend.
const SHARDS: usize = 16;

/// The map size that triggers the first removal of full buckets.
const SWEEP_LEN_MIN: usize = 1_000;

/// The maximum number of buckets. Clients choose their own ids, so they could otherwise exhaust
/// memory. If a map has reached its share of this limit, the buckets of client ids are reset. This
/// does not weaken the quotas, because a client that changes its id gets a new bucket anyway.
const BUCKETS_MAX: usize = 50_000;

/// The maximum time for which a client must wait. After this time, the client can send one request,
/// even if its bucket is still negative.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The maximum time for which a client must wait because of `request_percentage`, as in Kafka.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(1);

/// Clients count as throttled for this time after they had to wait.
const THROTTLED_TIME: Duration = Duration::from_secs(10);

/// One token bucket for each group of clients that shares a quota.
///
/// Times come from any monotonic clock, as the duration since a fixed point.
#[derive(Debug)]
pub struct QuotaBuckets {
    /// Sharded by the hash of the bucket's key.
    clients: [Mutex<BucketMap<(QuotaKey, QuotaBucket)>>; SHARDS],
    addresses: Mutex<BucketMap<IpAddr>>,
}

impl Default for QuotaBuckets {
    fn default() -> Self {
        Self {
            clients: array::from_fn(|_| {
                Mutex::new(BucketMap::new(BUCKETS_MAX / SHARDS, |(_, bucket): &(QuotaKey, QuotaBucket)| {
                    bucket.client_id.is_some()
                }))
            }),
            addresses: Mutex::new(BucketMap::new(BUCKETS_MAX, |_| true)),
        }
    }
}

impl QuotaBuckets {
    /// Subtracts units that a client with this quota has used. Returns the time that it must wait
    /// before its next request.
    pub fn charge(&self, key: QuotaKey, quota: EffectiveQuota, units: f64, now: Duration) -> Duration {
        let rate = rate(key, quota.value);
        let bucket = (key, quota.bucket);
        let wait = lock(self.shard(&bucket)).bucket(bucket, rate, now).charge(rate, units, now);
        wait.min(wait_max(key))
    }

    /// Subtracts units that a client with this quota wants to use, if the quota is not exhausted.
    ///
    /// # Errors
    /// Returns the time after which the client can try again.
    pub fn try_charge(
        &self,
        key: QuotaKey,
        quota: EffectiveQuota,
        units: f64,
        now: Duration,
    ) -> Result<(), Duration> {
        let rate = rate(key, quota.value);
        let bucket = (key, quota.bucket);
        let charged = lock(self.shard(&bucket)).bucket(bucket, rate, now).try_charge(rate, units, now);
        charged.map_err(|wait| wait.min(wait_max(key)))
    }

    /// Counts a new connection from an address, which can open `per_second` connections per second.
    ///
    /// # Errors
    /// Returns the time after which the address can connect again.
    pub fn connect(&self, address: IpAddr, per_second: QuotaValue, now: Duration) -> Result<(), Duration> {
        let rate = rate(QuotaKey::ConnectionCreationRate, per_second);
        let mut addresses = lock(&self.addresses);
        let bucket = addresses.bucket(address.to_canonical(), rate, now);
        bucket.try_charge(rate, 1.0, now).map_err(|wait| wait.min(WAIT_MAX))
    }

    /// Returns up to `count_max` groups of clients that one of `quotas` has throttled in the last
    /// ten seconds.
    pub fn throttled(
        &self,
        quotas: &Quotas,
        count_max: usize,
        now: Duration,
    ) -> Vec<(QuotaKey, QuotaEntity)> {
        let mut found = Vec::new();
        for shard in &self.clients {
            let shard = lock(shard);
            // A bucket outlives the quota that it was created for.
            let current = shard.throttled(now).filter(|(key, bucket)| {
                let [user, client_id] =
                    [&bucket.user, &bucket.client_id].map(|it| it.as_deref().unwrap_or(""));
                quotas.effective(*key, user, client_id).is_some_and(|quota| quota.bucket == *bucket)
            });
            let entities = current.take(count_max - found.len()).map(|(key, bucket)| {
                let [user, client_id] =
                    [&bucket.user, &bucket.client_id].map(|it| it.clone().map(QuotaTarget::Named));
                (*key, QuotaEntity { user, client_id, ip: None })
            });
            found.extend(entities);
        }
        let addresses = lock(&self.addresses);
        let current = addresses.throttled(now).filter(|address| quotas.connection_rate(**address).is_some());
        found.extend(current.take(count_max - found.len()).map(|address| {
            let ip = Some(QuotaTarget::Named(address.to_string()));
            (QuotaKey::ConnectionCreationRate, QuotaEntity { ip, ..QuotaEntity::default() })
        }));
        found
    }

    fn shard(&self, key: &(QuotaKey, QuotaBucket)) -> &Mutex<BucketMap<(QuotaKey, QuotaBucket)>> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let index = usize::try_from(hasher.finish() % SHARDS as u64).unwrap_or(0);
        let [first, ..] = &self.clients;
        self.clients.get(index).unwrap_or(first)
    }
}

/// Locks the map and ignores poisoning. The buckets stay valid after a panic, because each change
/// affects a single value.
fn lock<K>(buckets: &Mutex<BucketMap<K>>) -> MutexGuard<'_, BucketMap<K>> {
    buckets.lock().unwrap_or_else(PoisonError::into_inner)
}

fn rate(key: QuotaKey, value: QuotaValue) -> Rate {
    let burst = match key {
        // Allow a longer burst, as Kafka does, because administrators often change several topics
        // at once.
        QuotaKey::ControllerMutationRate => Duration::from_secs(11),
        QuotaKey::ProducerByteRate
        | QuotaKey::ConsumerByteRate
        | QuotaKey::RequestPercentage
        | QuotaKey::ConnectionCreationRate => Duration::from_secs(1),
    };
    Rate { per_second: value.get(), burst }
}

fn wait_max(key: QuotaKey) -> Duration {
    if key == QuotaKey::RequestPercentage { REQUEST_WAIT_MAX } else { WAIT_MAX }
}

/// Token buckets with their most recent rates. Full buckets are removed, because they are
/// equivalent to new ones.
#[derive(Debug)]
struct BucketMap<K> {
    buckets: BTreeMap<K, (Rate, TokenBucket)>,
    /// The map size that triggers the next removal of full buckets.
    sweep_len: usize,
    len_max: usize,
    /// Whether a client can choose this key freely.
    is_chosen: fn(&K) -> bool,
}

impl<K: Ord> BucketMap<K> {
    fn new(len_max: usize, is_chosen: fn(&K) -> bool) -> Self {
        Self { buckets: BTreeMap::new(), sweep_len: SWEEP_LEN_MIN, len_max, is_chosen }
    }

    fn bucket(&mut self, key: K, rate: Rate, now: Duration) -> &mut TokenBucket {
        if self.buckets.len() >= self.sweep_len && !self.buckets.contains_key(&key) {
            self.sweep(now);
        }
        let (last_rate, bucket) =
            self.buckets.entry(key).or_insert_with(|| (rate, TokenBucket::new(rate, now)));
        *last_rate = rate;
        bucket
    }

    fn throttled(&self, now: Duration) -> impl Iterator<Item = &K> {
        let all = self.buckets.iter();
        all.filter(move |(_, (rate, bucket))| bucket.throttles(*rate, THROTTLED_TIME, now))
            .map(|(key, _)| key)
    }

    fn sweep(&mut self, now: Duration) {
        self.buckets.retain(|_, (rate, bucket)| !bucket.is_full(*rate, now));
        if self.buckets.len() >= self.len_max {
            self.buckets.retain(|key, _| !(self.is_chosen)(key));
        }
        if self.buckets.len() >= self.len_max {
            self.buckets.clear();
        }
        self.sweep_len = (2 * self.buckets.len()).clamp(SWEEP_LEN_MIN, self.len_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRODUCED: QuotaKey = QuotaKey::ProducerByteRate;

    #[test]
    fn clients_count_as_throttled_until_ten_seconds_after_their_last_wait() {
        let of_client =
            |id: &str| QuotaEntity { client_id: Some(id.to_owned().into()), ..QuotaEntity::default() };
        let buckets = QuotaBuckets::default();
        let mut quotas = Quotas::default();
        quotas.set(&of_client("<default>"), [(PRODUCED, QuotaValue::new(100.0).unwrap())].into());
        for (id, units) in [("calm", 50.0), ("brief", 200.0), ("greedy", 5_000.0)] {
            buckets.charge(PRODUCED, quota(id, 100.0), units, Duration::ZERO);
        }
        let at = |quotas: &Quotas, seconds| buckets.throttled(quotas, 10, Duration::from_secs(seconds));
        assert_eq!(at(&quotas, 10).len(), 2);
        assert_eq!(buckets.throttled(&quotas, 1, Duration::ZERO).len(), 1);
        assert_eq!(at(&quotas, 11), [(PRODUCED, of_client("greedy"))]);
        assert_eq!(at(&quotas, 60), []);
        assert_eq!(at(&Quotas::default(), 1), []);
    }

    /// Returns the quota of a client id with its own bucket.
    fn quota(client_id: &str, value: f64) -> EffectiveQuota {
        let bucket = QuotaBucket { user: None, client_id: Some(client_id.to_owned()) };
        EffectiveQuota { value: QuotaValue::new(value).unwrap(), bucket }
    }

    fn len(buckets: &QuotaBuckets) -> usize {
        buckets.clients.iter().map(|shard| lock(shard).buckets.len()).sum()
    }

    #[test]
    fn clients_wait_for_their_own_debt() {
        let buckets = QuotaBuckets::default();
        let second = Duration::from_secs(1);
        assert_eq!(buckets.charge(PRODUCED, quota("a", 1_000.0), 3_000.0, second), 2 * second);
        assert_eq!(buckets.try_charge(PRODUCED, quota("a", 1_000.0), 1.0, 2 * second), Err(second));
        assert_eq!(buckets.try_charge(PRODUCED, quota("b", 1_000.0), 1.0, second), Ok(()));
        let consumed = QuotaKey::ConsumerByteRate;
        assert_eq!(buckets.charge(consumed, quota("a", 1_000.0), 1_000.0, second), Duration::ZERO);
        // A higher quota applies to the same bucket.
        assert_eq!(buckets.charge(PRODUCED, quota("a", 2_000.0), 0.0, second), second / 2);
        assert_eq!(buckets.charge(PRODUCED, quota("a", 1_000.0), 1e9, second), WAIT_MAX);
    }

    #[test]
    fn connections_are_counted_by_address() {
        let buckets = QuotaBuckets::default();
        let per_second = QuotaValue::new(2.0).unwrap();
        let [a, mapped, b]: [IpAddr; 3] =
            ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"].map(|text| text.parse().unwrap());
        let now = Duration::from_secs(5);
        for address in [a, mapped, a] {
            assert_eq!(buckets.connect(address, per_second, now), Ok(()));
        }
        assert_eq!(buckets.connect(mapped, per_second, now), Err(Duration::from_millis(500)));
        assert_eq!(buckets.connect(b, per_second, now), Ok(()));
        assert_eq!(buckets.connect(a, per_second, now + Duration::from_millis(500)), Ok(()));
    }

    #[test]
    fn invented_client_ids_use_bounded_memory() {
        let buckets = QuotaBuckets::default();
        let of_user = || {
            let bucket = QuotaBucket { user: Some("alice".to_owned()), client_id: None };
            EffectiveQuota { bucket, ..quota("", 1.0) }
        };
        buckets.charge(PRODUCED, of_user(), 100.0, Duration::ZERO);
        for id in 0..2 * BUCKETS_MAX {
            buckets.charge(PRODUCED, quota(&format!("{id}"), 1.0), 100.0, Duration::ZERO);
        }
        assert!(len(&buckets) <= BUCKETS_MAX);
        assert!(
            buckets.try_charge(PRODUCED, of_user(), 1.0, Duration::ZERO).is_err(),
            "a user keeps its debt"
        );
        // After this time, all buckets are full.
        let later = Duration::from_secs(200);
        for id in 0..BUCKETS_MAX {
            buckets.charge(PRODUCED, quota(&format!("later {id}"), 1.0), 0.0, later);
        }
        assert!(len(&buckets) <= SHARDS * SWEEP_LEN_MIN);
    }
}
