//! Reads copied records. Requests never wait for the object store: they get what is in memory,
//! and a task loads the rest.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use commit_log::{AbortedTransaction, TimestampMatch, tier::LogObjectFooter};
use common::{LeaderEpoch, Offset, TierPointer};
use object_storage::ObjectStorage;
use record_batch::{Batch, BatchError, ProducerId};
use runtime::{
    TaskKind, Tasks, blocking,
    budget::{Owner, Turns},
    connections::current_client,
    lock::abort_if_poisoned,
};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::{
    TierError, TierPartition,
    cache::{Cache, CacheKey, CachedValue},
    manifest::{TierManifest, TierObject},
    parts::{ObjectPart, parse_footer},
    records::{CachedBatches, TierRecords},
};

/// The number of bytes that are read with one request.
const PART_BYTES: u64 = 4 << 20;

/// After an error, the same offset is not requested again for this long.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// The maximum number of objects whose deletion is retried. The partition's next leader deletes any
/// others.
const LEFTOVERS_MAX: usize = 10_000;

/// The maximum number of concurrent loads. Each one holds a manifest and a footer, which do not
/// count towards the size of the cache.
const LOADS_MAX: usize = 32;

/// How long a load waits for its turn. Without a limit, loads for clients that have left would
/// delay all others.
const LOAD_WAIT_MAX: Duration = Duration::from_secs(10);

/// The maximum number of concurrent searches by timestamp for one client.
/// One more can run for another client.
const SEARCHES_MAX: usize = 4;

/// The maximum size of a batch after decompression, when it is searched for a timestamp.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// The position at which a client is reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierPosition {
    pub partition: TierPartition,
    /// The current pointer of the partition.
    pub pointer: TierPointer,
    /// The leader epoch of this broker.
    pub leader_epoch: LeaderEpoch,
    pub offset: Offset,
}

/// Reads copied records. Clones share the cache.
#[derive(Debug, Clone)]
pub struct TierReader {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    storage: ObjectStorage,
    tasks: Tasks,
    cache: Arc<Cache>,
    loads: Mutex<Loads>,
    load_turns: Turns,
    searches: Turns,
    /// The names of objects that no manifest lists, but that could not be deleted.
    leftovers: Mutex<BTreeSet<String>>,
}

#[derive(Debug, Default)]
struct Loads {
    /// Partitions for which a task is loading records.
    running: BTreeSet<TierPartition>,
    failures: BTreeMap<(TierPartition, Offset), Failure>,
}

#[derive(Debug)]
struct Failure {
    /// The manifest that the failed load used. A different manifest may still work.
    manifest: Uuid,
    at: Instant,
    error: TierError,
}

/// A guard for a running load. Dropping it allows another task to load records of the partition.
struct RunningLoad {
    shared: Arc<Shared>,
    partition: TierPartition,
}

impl Drop for RunningLoad {
    fn drop(&mut self) {
        self.shared.loads().running.remove(&self.partition);
    }
}

impl Shared {
    fn loads(&self) -> MutexGuard<'_, Loads> {
        abort_if_poisoned(self.loads.lock())
    }
}

impl TierReader {
    /// Creates a reader with a cache of this size. `tasks` runs the downloads.
    pub fn new(storage: ObjectStorage, tasks: &Tasks, cache_bytes: usize) -> Self {
        let shared = Shared {
            storage,
            tasks: tasks.clone(),
            cache: Arc::new(Cache::new(cache_bytes)),
            loads: Mutex::default(),
            load_turns: Turns::new(LOADS_MAX, LOADS_MAX),
            searches: Turns::new(SEARCHES_MAX + 1, SEARCHES_MAX),
            leftovers: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    pub fn storage(&self) -> &ObjectStorage {
        &self.shared.storage
    }

    /// Returns the batches at a position if they are in memory. Otherwise, a background task loads
    /// them and calls `on_loaded` when the caller should try again. Does not block.
    ///
    /// # Errors
    /// Returns the error from the last attempt to load the batches.
    pub fn read(
        &self,
        position: &TierPosition,
        on_loaded: impl FnOnce() + Send + 'static,
    ) -> Result<Option<TierRecords>, TierError> {
        let TierPosition { partition, pointer, leader_epoch, offset } = *position;
        let cache = &self.shared.cache;
        if let Some((key, cached)) = cache.batches_at(partition, leader_epoch, offset) {
            return Ok(Some(TierRecords { cached, cache: Arc::clone(cache), key }));
        }
        let mut loads = self.shared.loads();
        loads.failures.retain(|_, failure| failure.at.elapsed() < FAILURE_PAUSE);
        if let Some(failure) = loads.failures.get(&(partition, offset))
            && failure.manifest == pointer.manifest
        {
            return Err(failure.error.clone());
        }
        if !loads.running.insert(partition) {
            // The running task notifies only the reader that started it; this one must retry.
            return Ok(None);
        }
        drop(loads);
        let running = RunningLoad { shared: Arc::clone(&self.shared), partition };
        let reader = self.clone();
        let position = *position;
        let (owner, _) = current_client();
        self.shared.tasks.spawn(TaskKind::Background, "tier.read", move |_| async move {
            if let Err(error) = reader.load(&position, &owner).await {
                tracing::warn!(
                    event = "tier.unreadable", topic_id = %partition.topic_id,
                    partition = %partition.partition, %offset, "cannot read copied records: {error}",
                );
                let failure = Failure { manifest: pointer.manifest, at: Instant::now(), error };
                reader.shared.loads().failures.insert((partition, offset), failure);
            }
            drop(running);
            on_loaded();
        });
        Ok(None)
    }

    /// Remembers an object that no manifest lists, but that could not be deleted.
    pub(crate) fn add_leftover(&self, name: String) {
        let mut leftovers = abort_if_poisoned(self.shared.leftovers.lock());
        if leftovers.len() < LEFTOVERS_MAX {
            leftovers.insert(name);
        }
    }

    /// Retries deletions that failed earlier.
    ///
    /// # Errors
    /// Returns a [`TierError`] if an object still cannot be deleted.
    pub async fn delete_leftovers(&self) -> Result<(), TierError> {
        let names: Vec<String> = abort_if_poisoned(self.shared.leftovers.lock()).iter().cloned().collect();
        let mut result = Ok(());
        for name in names {
            match self.shared.storage.delete(&name).await {
                Ok(()) => {
                    abort_if_poisoned(self.shared.leftovers.lock()).remove(&name);
                }
                Err(error) if error.is_temporary() => return Err(error.into()),
                // The store refuses to delete this object, but may still delete the others.
                Err(error) => result = Err(error.into()),
            }
        }
        result
    }

    /// Removes the records of a partition from memory.
    pub(crate) fn forget(&self, partition: TierPartition) {
        self.shared.cache.forget(partition);
    }

    /// Loads the batches at a position into the cache.
    async fn load(&self, position: &TierPosition, owner: &Owner) -> Result<(), TierError> {
        let TierPosition { partition, pointer, leader_epoch, mut offset } = *position;
        let Ok(_turn) = timeout(LOAD_WAIT_MAX, self.shared.load_turns.take(owner)).await else {
            // The reader tries again.
            return Ok(());
        };
        let manifest = self.manifest(partition, &pointer).await?;
        loop {
            let object = *manifest.object_at(offset).ok_or(TierError::NoObject(offset))?;
            let footer = self.footer(partition, &object).await?;
            let after = footer.index.partition_point(|entry| entry.first_offset <= offset);
            let mut index = after.saturating_sub(1);
            while let Some(part) = ObjectPart::at(&footer, index, PART_BYTES) {
                index += part.entry_count();
                let position = TierPosition { partition, pointer, leader_epoch, offset };
                if self.load_part(&position, &object, &footer, &part).await? {
                    return Ok(());
                }
            }
            // The records at the end of the object were removed by compaction before the copy.
            offset = object.end;
        }
    }

    /// Loads a part of an object. Returns `false` if it ends before the position.
    async fn load_part(
        &self,
        position: &TierPosition,
        object: &TierObject,
        footer: &LogObjectFooter,
        part: &ObjectPart,
    ) -> Result<bool, TierError> {
        let TierPosition { partition, leader_epoch, offset, .. } = *position;
        let cache = &self.shared.cache;
        // If no memory is available, the reader tries again later.
        let Some(reservation) = cache.reserve(part.size_bytes()).await else { return Ok(true) };
        let name = partition.log_object(object);
        let batches = part.download(&self.shared.storage, &name).await?;
        let mut start = offset;
        let mut end = offset;
        for batch in Batch::all(&batches) {
            let batch = batch.map_err(|error| TierError::damaged(&name, error))?;
            start = start.min(batch.header().base_offset.max(object.start));
            end = batch.header().next_offset();
        }
        if end <= offset {
            return Ok(false);
        }
        let aborted = footer.aborted.iter().filter_map(|transaction| {
            let producer = ProducerId(transaction.producer_id);
            let first = transaction.first_offset;
            Some(AbortedTransaction { producer, first, last: transaction.marker_offset? })
        });
        let aborted = aborted.filter(|it| it.first < end && it.last >= start).collect();
        let batches = CachedBatches { end, batches, aborted };
        // The batches contain all records starting at `start`, although the first record can have a
        // higher offset.
        let key = CacheKey::Batches(partition, leader_epoch, start);
        cache.insert(key, CachedValue::Batches(Arc::new(batches)), reservation);
        Ok(true)
    }

    /// Returns the manifest that a pointer refers to.
    pub(crate) async fn manifest(
        &self,
        partition: TierPartition,
        pointer: &TierPointer,
    ) -> Result<Arc<TierManifest>, TierError> {
        if !pointer.has_objects() {
            return Ok(Arc::new(TierManifest::new(Vec::new())));
        }
        let key = CacheKey::Manifest(pointer.manifest);
        if let Some(CachedValue::Manifest(manifest)) = self.shared.cache.get(&key) {
            return Ok(manifest);
        }
        let (manifest, bytes) = self.download_manifest(partition, pointer).await?;
        let manifest = Arc::new(manifest);
        self.keep(key, CachedValue::Manifest(Arc::clone(&manifest)), bytes);
        Ok(manifest)
    }

    /// Reads a manifest without the cache. Also returns its size in bytes.
    pub(crate) async fn download_manifest(
        &self,
        partition: TierPartition,
        pointer: &TierPointer,
    ) -> Result<(TierManifest, usize), TierError> {
        let name = partition.manifest(pointer);
        let bytes = self.shared.storage.get(&name).await?;
        let manifest = TierManifest::parse_with_id(&bytes, pointer.manifest)
            .map_err(|reason| TierError::damaged(&name, reason))?;
        if manifest.objects.last().map(|last| last.end) != Some(pointer.end) {
            return Err(TierError::damaged(&name, "its end offset differs from the metadata"));
        }
        Ok((manifest, bytes.len()))
    }

    pub(crate) async fn footer(
        &self,
        partition: TierPartition,
        object: &TierObject,
    ) -> Result<Arc<LogObjectFooter>, TierError> {
        let key = CacheKey::Footer(object.id);
        if let Some(CachedValue::Footer(footer)) = self.shared.cache.get(&key) {
            return Ok(footer);
        }
        let name = partition.log_object(object);
        let bytes = self.shared.storage.get_range(&name, object.data_bytes..object.bytes).await?;
        let footer = Arc::new(parse_footer(&name, object, &bytes)?);
        self.keep(key, CachedValue::Footer(Arc::clone(&footer)), bytes.len());
        Ok(footer)
    }

    /// Caches a small value if there is room.
    fn keep(&self, key: CacheKey, value: CachedValue, bytes: usize) {
        if let Some(reservation) = self.shared.cache.try_reserve(bytes) {
            self.shared.cache.insert(key, value, reservation);
        }
    }

    /// Finds the first record in `range` with this timestamp or a later one.
    pub async fn find_timestamp(
        &self,
        partition: TierPartition,
        pointer: &TierPointer,
        range: Range<Offset>,
        timestamp_ms: i64,
    ) -> Result<Option<TimestampMatch>, TierError> {
        let _turn = self.shared.searches.take(&current_client().0).await;
        let manifest = self.manifest(partition, pointer).await?;
        let is_candidate = |object: &&TierObject| {
            object.end > range.start && object.start < range.end && object.max_timestamp_ms >= timestamp_ms
        };
        let candidates: Vec<TierObject> = manifest.objects.iter().filter(is_candidate).copied().collect();
        for object in &candidates {
            let footer = self.footer(partition, object).await?;
            let name = partition.log_object(object);
            for (index, entry) in footer.index.iter().enumerate() {
                if entry.max_timestamp_ms < timestamp_ms || entry.first_offset >= range.end {
                    continue;
                }
                let Some(part) = ObjectPart::at(&footer, index, 0) else { continue };
                let batches = part.download(&self.shared.storage, &name).await?;
                let searched = range.clone();
                let found = blocking::run(move || find_in(&batches, &searched, timestamp_ms)).await;
                let found = found.map_err(|error| TierError::damaged(&name, error))?;
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }
}

/// Finds the first record in `range` with this timestamp or a later one. If the records of a batch
/// cannot be read, its header is used instead.
fn find_in(
    batches: &[u8],
    range: &Range<Offset>,
    timestamp_ms: i64,
) -> Result<Option<TimestampMatch>, BatchError> {
    for batch in Batch::all(batches) {
        let batch = batch?;
        let header = batch.header();
        if header.max_timestamp_ms < timestamp_ms || header.next_offset() <= range.start {
            continue;
        }
        let leader_epoch = header.leader_epoch;
        let by_header = TimestampMatch {
            offset: header.base_offset.max(range.start),
            timestamp_ms: header.max_timestamp_ms,
            leader_epoch,
        };
        let Ok(mut records) = batch.stream(DECOMPRESSED_BYTES_MAX) else { return Ok(Some(by_header)) };
        while let Some(record) = records.next_position() {
            let Ok(record) = record else { return Ok(Some(by_header)) };
            if record.timestamp_ms >= timestamp_ms && range.contains(&record.offset) {
                let offset = record.offset;
                let timestamp_ms = record.timestamp_ms;
                return Ok(Some(TimestampMatch { offset, timestamp_ms, leader_epoch }));
            }
        }
    }
    Ok(None)
}
