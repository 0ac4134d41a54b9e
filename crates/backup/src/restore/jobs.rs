//! Lets restored queues resume reading their delay topics.
//!
//! `__jobs` is restored like any other topic. However, a position's key contains the delay topic's
//! id, which changes when that topic is restored. Without a position for the new id, the queue
//! would redeliver all records.

use std::collections::BTreeMap;

use common::{LeaderEpoch, Offset};
use metadata_client::api;
use record_batch::{Batch, BatchBuilder};
use uuid::Uuid;

use crate::{BackupError, cut::Controllers, import::ImportBatches, manifest::Manifest};

/// The prefix of a position key in `__jobs`. It is followed by `QUEUE/TOPIC ID/PARTITION`.
const POSITION_KEY: [u8; 2] = 4_u16.to_be_bytes();

/// The maximum size of a record after decompression.
const RECORD_BYTES_MAX: usize = 100 << 20;

/// Maps the topic ids in the backup to those in this cluster, for all topics that can be delay
/// topics.
#[derive(Debug)]
pub(super) struct DelayTopics(BTreeMap<Uuid, Uuid>);

impl DelayTopics {
    /// Looks up the new topic ids. Call this after all other topics have been restored.
    pub(super) async fn find(controllers: &Controllers, manifest: &Manifest) -> Result<Self, BackupError> {
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let existing: BTreeMap<&str, Uuid> =
            existing.iter().map(|topic| (topic.topic_name.as_str(), topic.topic_id.0)).collect();
        let ids = manifest.topics.iter().filter_map(|topic| Some((topic.id, *existing.get(&*topic.name)?)));
        Ok(Self(ids.collect()))
    }

    /// Begins to collect the positions in a partition of `__jobs`.
    pub(super) fn positions(&self) -> DelayPositions<'_> {
        DelayPositions { topics: self, values: BTreeMap::new(), last_batch: (LeaderEpoch(0), 0) }
    }

    /// If `key` is a position key, returns it with the new topic id.
    fn new_key(&self, key: &[u8]) -> Option<Vec<u8>> {
        let (queue, rest) = std::str::from_utf8(key.strip_prefix(&POSITION_KEY)?).ok()?.split_once('/')?;
        let (id, partition) = rest.split_once('/')?;
        let id = self.0.get(&id.parse().ok()?)?;
        Some([POSITION_KEY.as_slice(), format!("{queue}/{id}/{partition}").as_bytes()].concat())
    }
}

/// The latest positions in a partition of `__jobs`.
#[derive(Debug)]
pub(super) struct DelayPositions<'a> {
    topics: &'a DelayTopics,
    /// The values, indexed by their new keys.
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The last batch's leader epoch and timestamp in milliseconds.
    last_batch: (LeaderEpoch, i64),
}

impl DelayPositions<'_> {
    /// Reads the next batches of the partition.
    pub(super) fn replay(&mut self, batches: &[u8]) -> Result<(), String> {
        for batch in Batch::all(batches).flatten() {
            self.last_batch = (batch.header().leader_epoch, batch.header().max_timestamp_ms);
            if batch.header().attributes.is_control() {
                continue;
            }
            let mut records = batch.stream(RECORD_BYTES_MAX).map_err(|error| error.to_string())?;
            while let Some(record) = records.next() {
                let record = record.map_err(|error| error.to_string())?;
                let Some(key) = record.key.and_then(|key| self.topics.new_key(key)) else { continue };
                match record.value {
                    Some(value) => self.values.insert(key, value.to_vec()),
                    None => self.values.remove(&key),
                };
            }
        }
        Ok(())
    }

    /// Returns a batch at `offset` with the positions for the new topic ids, if there are any.
    pub(super) fn into_batch(self, offset: Offset) -> Result<Option<ImportBatches>, String> {
        if self.values.is_empty() {
            return Ok(None);
        }
        let (epoch, time_ms) = self.last_batch;
        let mut builder = BatchBuilder::default().leader_epoch(epoch);
        for (key, value) in &self.values {
            builder.record(time_ms, Some(key), Some(value));
        }
        let batch = builder
            .build(offset)
            .map_err(|error| format!("cannot encode the positions in delay topics: {error}"))?;
        Ok(ImportBatches::divide(&batch.into()).pop())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_continue_in_the_epoch_of_an_earlier_restore() {
        let topics = DelayTopics(BTreeMap::new());
        let mut positions = topics.positions();
        positions
            .replay(&BatchBuilder::end_import(7).leader_epoch(LeaderEpoch(3)).build(Offset(0)).unwrap())
            .unwrap();
        assert_eq!(positions.last_batch, (LeaderEpoch(3), 7));
    }
}
