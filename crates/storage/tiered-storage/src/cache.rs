//! The cache for data that was read from object storage: manifests, footers and batches.
//!
//! Batches stay in memory until a client has read all of them, but not for longer than
//! [`PROTECTED`]. If the cache is full, further downloads wait. Concurrent reads of many partitions
//! therefore make progress, and no read evicts batches that another is about to send.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use commit_log::tier::LogObjectFooter;
use common::{LeaderEpoch, Offset};
use runtime::lock::abort_if_poisoned;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};
use uuid::Uuid;

use crate::{TierPartition, manifest::TierManifest, records::CachedBatches};

/// How long batches are protected from eviction so that clients can read them.
const PROTECTED: Duration = Duration::from_secs(10);

/// The interval between attempts to find room.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The key of a cached value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CacheKey {
    /// A manifest, by its id.
    Manifest(Uuid),
    /// The footer of a log object, by its id.
    Footer(Uuid),
    /// Batches, keyed by the reader's leader epoch and their first offset. Another leader may have
    /// deleted them and copied others.
    Batches(TierPartition, LeaderEpoch, Offset),
}

/// A cached value.
#[derive(Debug, Clone)]
pub(crate) enum CachedValue {
    Manifest(Arc<TierManifest>),
    Footer(Arc<LogObjectFooter>),
    Batches(Arc<CachedBatches>),
}

/// A cache with a limited size.
#[derive(Debug)]
pub(crate) struct Cache {
    bytes_max: usize,
    state: Mutex<CacheState>,
    /// Notified when memory may have been freed.
    released: Notify,
}

#[derive(Debug, Default)]
struct CacheState {
    entries: BTreeMap<CacheKey, Entry>,
    /// The size of all entries and reservations.
    used: usize,
    /// A counter of accesses, used for least-recently-used eviction.
    uses: u64,
}

#[derive(Debug)]
struct Entry {
    value: CachedValue,
    bytes: usize,
    last_use: u64,
    protected_until: Option<Instant>,
}

/// Memory for a value that is being read. It is released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    cache: Arc<Cache>,
    bytes: usize,
}

impl Cache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, state: Mutex::default(), released: Notify::new() }
    }

    /// Returns the size of everything in the cache.
    #[cfg(test)]
    fn used_bytes(&self) -> usize {
        self.lock().used
    }

    pub(crate) fn get(&self, key: &CacheKey) -> Option<CachedValue> {
        let mut state = self.lock();
        state.uses += 1;
        let uses = state.uses;
        let entry = state.entries.get_mut(key)?;
        entry.last_use = uses;
        Some(entry.value.clone())
    }

    /// Returns the batches that contain `offset`, with their key.
    pub(crate) fn batches_at(
        &self,
        partition: TierPartition,
        epoch: LeaderEpoch,
        offset: Offset,
    ) -> Option<(CacheKey, Arc<CachedBatches>)> {
        let mut state = self.lock();
        state.uses += 1;
        let uses = state.uses;
        let first = CacheKey::Batches(partition, epoch, Offset(i64::MIN));
        let last = CacheKey::Batches(partition, epoch, offset);
        let (key, entry) = state.entries.range_mut(first..=last).next_back()?;
        let CachedValue::Batches(batches) = &entry.value else { return None };
        if batches.end <= offset {
            return None;
        }
        entry.last_use = uses;
        Some((*key, Arc::clone(batches)))
    }

    /// Waits for free memory and reserves it. Returns `None` on timeout, which happens if clients
    /// do not read the cached batches.
    pub(crate) async fn reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let deadline = Instant::now() + PROTECTED;
        loop {
            let released = self.released.notified();
            if let Some(reservation) = self.try_reserve(bytes) {
                return Some(reservation);
            }
            if Instant::now() >= deadline {
                return None;
            }
            let _ = timeout(ROOM_CHECK_INTERVAL, released).await;
        }
    }

    /// Reserves memory, evicting the least recently used values to make room. A value that is
    /// larger than the cache gets the whole cache.
    pub(crate) fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let bytes = bytes.min(self.bytes_max);
        let now = Instant::now();
        let mut state = self.lock();
        while state.used + bytes > self.bytes_max {
            let is_free = |entry: &Entry| entry.protected_until.is_none_or(|until| until <= now);
            let free = state.entries.iter().filter(|(_, entry)| is_free(entry));
            let oldest = free.min_by_key(|(_, entry)| entry.last_use).map(|(key, _)| *key)?;
            state.remove(&oldest);
        }
        state.used += bytes;
        Some(Reservation { cache: Arc::clone(self), bytes })
    }

    /// Adds a value for which memory was reserved.
    pub(crate) fn insert(&self, key: CacheKey, value: CachedValue, mut reservation: Reservation) {
        let is_batches = matches!(value, CachedValue::Batches(_));
        let protected_until = is_batches.then(|| Instant::now() + PROTECTED);
        let mut state = self.lock();
        state.remove(&key);
        state.uses += 1;
        // From here on, the entry owns the memory.
        let bytes = std::mem::take(&mut reservation.bytes);
        let entry = Entry { value, bytes, last_use: state.uses, protected_until };
        state.entries.insert(key, entry);
    }

    /// Removes all batches of a partition.
    pub(crate) fn forget(&self, partition: TierPartition) {
        let mut state = self.lock();
        let is_of = |key: &&CacheKey| matches!(key, CacheKey::Batches(of, ..) if *of == partition);
        let keys: Vec<_> = state.entries.keys().filter(is_of).copied().collect();
        keys.iter().for_each(|key| state.remove(key));
    }

    /// Makes batches evictable once a client has read them.
    pub(crate) fn release(&self, key: &CacheKey) {
        if let Some(entry) = self.lock().entries.get_mut(key) {
            entry.protected_until = None;
        }
        self.released.notify_waiters();
    }

    fn lock(&self) -> MutexGuard<'_, CacheState> {
        abort_if_poisoned(self.state.lock())
    }
}

impl CacheState {
    fn remove(&mut self, key: &CacheKey) {
        if let Some(entry) = self.entries.remove(key) {
            self.used = self.used.saturating_sub(entry.bytes);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            let mut state = self.cache.lock();
            state.used = state.used.saturating_sub(self.bytes);
            drop(state);
            self.cache.released.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use common::{PartitionId, TopicId};

    use super::*;

    fn partition(id: i32) -> TierPartition {
        TierPartition { topic_id: TopicId(Uuid::nil()), partition: PartitionId(id) }
    }

    fn add(cache: &Arc<Cache>, id: i32, start: i64) -> Option<CacheKey> {
        let key = CacheKey::Batches(partition(id), LeaderEpoch(1), Offset(start));
        let reservation = cache.try_reserve(100)?;
        let batches = CachedBatches { end: Offset(start + 10), batches: Bytes::new(), aborted: Vec::new() };
        cache.insert(key, CachedValue::Batches(Arc::new(batches)), reservation);
        Some(key)
    }

    #[test]
    fn batches_are_found_by_partition_and_offset() {
        let cache = Arc::new(Cache::new(1_000));
        add(&cache, 1, 10);
        add(&cache, 1, 30);
        let find = |id, epoch, offset| cache.batches_at(partition(id), LeaderEpoch(epoch), Offset(offset));
        let found = |id, offset| {
            let (key, _) = find(id, 1, offset)?;
            if let CacheKey::Batches(.., start) = key { Some(start.0) } else { None }
        };
        assert_eq!([found(1, 9), found(1, 10), found(1, 19), found(1, 20)], [None, Some(10), Some(10), None]);
        assert_eq!([found(1, 35), found(0, 10), found(2, 10)], [Some(30), None, None]);
        assert!(find(1, 2, 35).is_none(), "another leader epoch");
        cache.forget(partition(1));
        assert_eq!((found(1, 35), cache.used_bytes()), (None, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn batches_stay_until_they_are_read() {
        let cache = Arc::new(Cache::new(250));
        let first = add(&cache, 1, 0).unwrap();
        add(&cache, 2, 0).unwrap();
        assert_eq!(add(&cache, 3, 0), None, "both are protected");
        cache.release(&first);
        add(&cache, 3, 0).unwrap();
        assert!(cache.get(&first).is_none());
        assert_eq!(cache.used_bytes(), 200);
        // No client reads the other ones, so the next download continues after a while.
        assert!(cache.reserve(100).await.is_some());
        assert!(cache.used_bytes() <= 200);
    }

    #[test]
    fn unused_reservations_are_returned() {
        let cache = Arc::new(Cache::new(100));
        let whole = cache.try_reserve(5_000).unwrap();
        assert!(cache.try_reserve(1).is_none());
        drop(whole);
        assert_eq!(cache.used_bytes(), 0);
    }
}
