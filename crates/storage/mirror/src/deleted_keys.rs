//! Finds keys that the source has deleted, but whose tombstones never reached the copy.
//!
//! The current settings of the source do not show whether this has happened: the topic may have
//! been compacted for a while, with any `delete.retention.ms`. However, a removed tombstone always
//! leaves a gap in the offsets. The copier marks partitions with gaps, and this module compares
//! their keys in the background. A promotion waits for the result.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use kafka_client::{Cluster, OffsetSpec, Record, TopicPartition};
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep};

use crate::{
    Mirror, MirrorError,
    buffers::BufferSizes,
    definition::{MirroredTopic, Phase},
    record_scan::{offset, scan},
};

/// The minimum pause between two searches for marked partitions.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// How often the records are read that have arrived during a comparison.
const ROUNDS: usize = 3;

/// Compares marked partitions, one at a time. Never returns.
pub(crate) async fn watch(mirror: &Mirror) {
    loop {
        let started = Instant::now();
        // The follower reports errors of the store.
        for (topic, state) in mirror.store.topics(&mirror.name).await.unwrap_or_default() {
            let state = state.value;
            for (id, end) in state.unverified.iter().filter(|_| state.phase == Phase::Copying) {
                if let Err(error) = verify(mirror, &topic, &state, *id, *end).await {
                    let mirror = &mirror.name;
                    tracing::warn!(event = "mirror.keys_not_compared", %mirror, %topic, "{error}");
                }
            }
        }
        // Comparisons take at most half of the time, even if they keep failing.
        sleep(SEARCH_INTERVAL.max(started.elapsed())).await;
    }
}

/// Compares a partition if it has been copied up to `end`, and stores the result.
async fn verify(
    mirror: &Mirror,
    topic: &str,
    state: &MirroredTopic,
    id: PartitionId,
    end: Offset,
) -> Result<(), MirrorError> {
    let here = TopicPartition::new(state.name.clone(), id);
    let there = TopicPartition::new(topic, id);
    let topic_id = async || mirror.target.cluster.look_up(&state.name).await.map(|found| found.id);
    let compared = topic_id().await?;
    if offset(&mirror.target.cluster, &here, OffsetSpec::Latest).await? < end {
        return Ok(());
    }
    let mut revived = 0;
    let mut next_hash = Some(0);
    while let Some(first) = next_hash {
        let mut keys = LiveKeys::new(first, BufferSizes::current().keys);
        compare((&mirror.target.cluster, &here), (&mirror.source.cluster, &there), &mut keys).await?;
        // Retention has removed earlier records, not a tombstone.
        let start = offset(&mirror.source.cluster, &there, OffsetSpec::Earliest).await?;
        revived += keys.offsets.values().filter(|offset| **offset >= start).count();
        next_hash = keys.end;
    }
    mirror.target.cluster.refresh_all().await?;
    if topic_id().await? != compared {
        return Ok(());
    }
    let store = |state: &mut MirroredTopic| {
        if state.unverified.get(&id) == Some(&end) {
            state.unverified.remove(&id);
            state.revived_keys.insert(id, revived);
            state.revived_keys.retain(|_, keys| *keys > 0);
        }
    };
    mirror.store.update_topic(&mirror.name, topic, store).await.map(drop)
}

/// Returns the source offsets of up to `limit` values whose keys have no record in this cluster.
pub(crate) async fn find_at_source(
    mirror: &Mirror,
    here: &TopicPartition,
    there: &TopicPartition,
    is_compared: &dyn Fn(&Offset) -> bool,
    limit: usize,
) -> Result<Vec<Offset>, MirrorError> {
    let mut found = Vec::new();
    let mut next_hash = Some(0);
    while let Some(first) = next_hash.filter(|_| found.len() < limit) {
        let mut keys = LiveKeys::new(first, BufferSizes::current().keys);
        compare((&mirror.source.cluster, there), (&mirror.target.cluster, here), &mut keys).await?;
        next_hash = keys.end;
        found.extend(keys.offsets.into_values().filter(is_compared).take(limit - found.len()));
    }
    found.sort_unstable();
    Ok(found)
}

/// Leaves those keys in `keys` that have a value in the copy, and no record in the original.
async fn compare(
    (receiver, copy): (&Cluster, &TopicPartition),
    (sender, original): (&Cluster, &TopicPartition),
    keys: &mut LiveKeys,
) -> Result<(), MirrorError> {
    let mut next_copy = scan(receiver, copy, Offset(0), &mut |record| keys.apply(&record)).await?;
    let mut next_original = Offset(0);
    for _ in 0..ROUNDS {
        if keys.offsets.is_empty() {
            break;
        }
        next_original = scan(sender, original, next_original, &mut |record| keys.remove(&record)).await?;
        next_copy = scan(receiver, copy, next_copy, &mut |record| keys.remove(&record)).await?;
    }
    Ok(())
}

/// The keys with a value, within a range of hashes. The range shrinks when it has too many keys.
struct LiveKeys {
    /// The offset of the last value, by the hash of its key.
    offsets: BTreeMap<u128, Offset>,
    first: u128,
    /// The first hash that is left to the next pass.
    end: Option<u128>,
    keys_max: usize,
}

impl LiveKeys {
    fn new(first: u128, keys_max: usize) -> Self {
        Self { offsets: BTreeMap::new(), first, end: None, keys_max }
    }

    fn apply(&mut self, record: &Record<'_>) {
        match record.key.zip(record.value) {
            Some((key, _)) => self.insert(hash(key), record.offset),
            None => self.remove(record),
        }
    }

    fn insert(&mut self, hash: u128, offset: Offset) {
        if hash >= self.first && self.end.is_none_or(|end| hash < end) {
            self.offsets.insert(hash, offset);
        }
        if self.offsets.len() > self.keys_max {
            self.end = self.offsets.pop_last().map(|(hash, _)| hash);
        }
    }

    fn remove(&mut self, record: &Record<'_>) {
        if let Some(key) = record.key {
            self.offsets.remove(&hash(key));
        }
    }
}

fn hash(key: &[u8]) -> u128 {
    let digest: [u8; 32] = Sha256::digest(key).into();
    digest.first_chunk().copied().map_or(0, u128::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use record_batch::{Batch, BatchBuilder};

    use super::*;

    #[test]
    fn gaps_before_and_between_batches_are_found() {
        let batches = |offsets: [i64; 2]| {
            let batch = |offset| {
                let mut builder = BatchBuilder::default();
                builder.record(0, Some(b"key"), None);
                builder.build(Offset(offset)).unwrap()
            };
            offsets.map(batch).concat()
        };
        assert!(!Batch::has_gaps(Offset(5), &batches([5, 6])));
        assert!(Batch::has_gaps(Offset(4), &batches([5, 6])));
        assert!(Batch::has_gaps(Offset(5), &batches([5, 7])));
    }

    #[test]
    fn passes_with_limited_memory_cover_each_key_once() {
        let mut found = Vec::new();
        let mut next = Some(0);
        while let Some(first) = next {
            let mut keys = LiveKeys::new(first, 7);
            (0..100_u8).for_each(|key| keys.insert(hash(&[key % 50]), Offset(key.into())));
            assert!(keys.offsets.len() <= 7);
            found.extend(keys.offsets.values().map(|offset| offset.0));
            next = keys.end;
        }
        found.sort_unstable();
        assert_eq!(found, (50..100).collect::<Vec<_>>());
    }
}
