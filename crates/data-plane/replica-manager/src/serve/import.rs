//! Imports batches of another log into a read-only topic. They keep their offsets, timestamps and
//! leader epochs.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::{TransactionMarker, TransactionVersion};
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchBuilder, CompactedBatchBuilder, InvalidBatch, TransactionResult, buffer_bytes_max,
    encode_without_records,
};

use super::prepare::invalid;
use crate::{
    disk_space::admission::admit_produced,
    durability::{flush::Flush, log_start::LogStartChange},
    partition::{
        Partition, PartitionError,
        options::retention_limits,
        state::{LogView, StateGuard},
    },
};

/// An import into one partition: append all batches, finish it, and then set the start.
#[derive(Debug, Clone)]
pub struct Import {
    partition: Arc<Partition>,
}

impl Import {
    pub fn new(partition: &Arc<Partition>) -> Self {
        Self { partition: Arc::clone(partition) }
    }

    /// Appends batches at their original offsets. `end` is the log end offset that the caller
    /// expects. If the log ends elsewhere, another caller has changed it, and nothing is appended.
    /// Returns the new log end offset. Blocks.
    ///
    /// # Errors
    /// Returns [`PartitionError::NotReadOnly`], or another [`PartitionError`].
    pub fn append(&self, end: Offset, records: &Bytes) -> Result<Offset, PartitionError> {
        let now = self.partition.services.now();
        let mut state = self.lock_if_read_only()?;
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        if log.log_end() != end {
            return Ok(log.log_end());
        }
        let new = new_batches(records, log.log_end(), leader.leader_epoch())?;
        if !new.is_empty() {
            admit_produced(&self.partition, log, leader, new.len())?;
            log.append_replicated(&new)
                .map_err(|error| PartitionError::not_copied(self.partition.name(), error))?;
        }
        let end = log.log_end();
        self.partition.handle_append(&mut state);
        Ok(end)
    }

    /// Removes the records below `start` from the first batch that a protected topic imports. The
    /// source has deleted them, and the protection would keep them after the import. Blocks.
    pub fn trim_first(&self, end: Offset, start: Offset, records: Bytes) -> Bytes {
        if end > Offset(0) || !self.partition.lock().desired.config.deletion_protection {
            return records;
        }
        trim_first_batch(&records, start).unwrap_or(records)
    }

    /// Returns the leader epoch of the last record.
    ///
    /// # Errors
    /// Returns [`PartitionError`] if the log is not open.
    pub fn latest_epoch(&self) -> Result<Option<LeaderEpoch>, PartitionError> {
        Ok(self.partition.lock().running()?.log.latest_epoch())
    }

    /// Ends an import whose last record is before `end`: aborts the open transactions, and appends
    /// a batch that clears the state of the imported producers. The next record gets an offset
    /// above `end`. Returns the new log end offset. Blocks.
    ///
    /// # Errors
    /// Returns the same errors as [`append`](Self::append).
    pub fn finish(&self, end: Offset) -> Result<Offset, PartitionError> {
        let now = self.partition.services.now();
        let mut state = self.lock_if_read_only()?;
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        let epoch = leader.leader_epoch();
        let producers = log.producers();
        for producer in producers.iter().filter(|producer| producer.open_transaction.is_some()) {
            let marker = TransactionMarker {
                producer: producer.producer_id,
                producer_epoch: producer.epoch,
                result: TransactionResult::Abort,
                coordinator_epoch: producer.coordinator_epoch.max(0),
                version: TransactionVersion::V1,
            };
            log.append_marker(&marker, epoch, now.wall)??;
        }
        let end = end.max(log.log_end());
        let batch = BatchBuilder::end_import(now.wall.ms).leader_epoch(epoch).build(end);
        let batch =
            batch.map_err(|_| invalid(InvalidBatch::Malformed("the end of the import cannot be encoded")))?;
        log.append_replicated(&batch.into())
            .map_err(|error| PartitionError::not_copied(self.partition.name(), error))?;
        let end = log.log_end();
        self.partition.handle_append(&mut state);
        Ok(end)
    }

    /// Returns the highest start offset up to `start` that `deletion.protection` allows. A
    /// protected topic loses only records that exceed its own retention limits. Blocks.
    ///
    /// # Errors
    /// Returns the same errors as [`append`](Self::append).
    pub fn allowed_start(&self, start: Offset) -> Result<Offset, PartitionError> {
        self.partition.load_write_times();
        let mut state = self.partition.lock_with_log();
        if !state.desired.config.deletion_protection {
            return Ok(start);
        }
        let now = self.partition.services.now();
        let retention = retention_limits(&state.desired.config);
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        let expired_end = match retention.filter(|_| self.partition.services.has_session()) {
            Some(retention) => log.expired_end(&retention, now.wall.confirmed_ms(), leader.high_watermark()),
            None => log.log_start(),
        };
        if start <= expired_end.max(log.log_start()) {
            return Ok(start);
        }
        // The start can skip the offsets before the first record, which may have empty batches.
        let (mut skipped, high_watermark) = (log.log_start(), leader.high_watermark());
        drop(state);
        while skipped < start {
            let plan = self.partition.lock_with_log().running()?.log.plan_read(skipped, high_watermark, 1)?;
            match first_record_offset(&plan.read()?.pieces.concat()) {
                Some(first) if first > skipped => skipped = first,
                _ => return Ok(expired_end),
            }
        }
        Ok(start)
    }

    /// Sets the start offset of an imported log, which may fall inside its first batch. All records
    /// must be committed. The start moves only [as far as allowed](Self::allowed_start).
    /// Blocks.
    ///
    /// # Errors
    /// Returns the same errors as [`append`](Self::append).
    pub fn set_start(&self, start: Offset) -> Result<(), PartitionError> {
        let now = self.partition.services.now();
        let config = Arc::clone(&self.lock_if_read_only()?.desired.config);
        let start = self.allowed_start(start)?;
        Flush::sync_until(&self.partition, start)?;
        let mut state = self.lock_if_read_only()?;
        if state.desired.config != config {
            // The topic may have become protected.
            drop(state);
            return self.set_start(start);
        }
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        let high_watermark = leader.high_watermark();
        if start > high_watermark.min(log.durable().offset()) {
            return Err(PartitionError::OffsetOutOfRange {
                offset: start,
                range: log.log_start()..high_watermark,
            });
        }
        let job = log.plan_stored_log_start(start);
        drop(state);
        if !matches!(job, Ok(None)) {
            LogStartChange { partition: &self.partition, job }.run()?;
        }
        Ok(())
    }

    /// Whether all in-sync replicas have stored the leader's log start. Until then, a failover can
    /// bring back the records before it.
    ///
    /// # Errors
    /// Returns [`PartitionError`] if this broker does not lead the partition.
    pub fn is_start_replicated(&self) -> Result<bool, PartitionError> {
        let now = self.partition.services.now();
        let mut state = self.partition.lock();
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        let mut in_sync = leader.followers().filter(|(id, _)| leader.may_be_in_isr(*id));
        Ok(!in_sync.any(|(_, follower)| leader.would_revive(follower, &LogView(log))))
    }

    fn lock_if_read_only(&self) -> Result<StateGuard<'_>, PartitionError> {
        let state = self.partition.lock_with_log();
        if state.desired.config.read_only { Ok(state) } else { Err(PartitionError::NotReadOnly) }
    }
}

/// Returns the offset of the first record, or the end of the first batch if it is empty.
fn first_record_offset(records: &[u8]) -> Option<Offset> {
    let (batch, _) = Batch::split_first(records).ok()?;
    let mut stream = batch.stream(buffer_bytes_max()).ok()?;
    let first = stream.next().transpose().ok()?;
    Some(first.map_or_else(|| batch.header().next_offset(), |record| record.offset))
}

/// Returns `None` unless the first batch is readable and spans `start`.
fn trim_first_batch(records: &[u8], start: Offset) -> Option<Bytes> {
    let (batch, rest) = Batch::split_first(records).ok()?;
    let header = batch.header();
    batch.check_crc().ok()?;
    header.check_offsets().ok()?;
    if start <= header.base_offset || header.last_offset() < start {
        return None;
    }
    let mut builder = CompactedBatchBuilder::new(header, None).ok()?;
    let mut is_empty = true;
    let mut stream = batch.stream(buffer_bytes_max()).ok()?;
    while let Some(record) = stream.next_with_bytes() {
        let (record, bytes) = record.ok()?;
        if record.offset >= start {
            builder.keep(&record, bytes).ok()?;
            is_empty = false;
        }
    }
    let mut trimmed = if is_empty { encode_without_records(header).ok()? } else { builder.build().ok()? };
    trimmed.extend_from_slice(rest);
    Some(trimmed.into())
}

/// Returns the batches that begin at `end` or later.
fn new_batches(records: &Bytes, end: Offset, epoch: LeaderEpoch) -> Result<Bytes, PartitionError> {
    let mut known_bytes = 0;
    for batch in Batch::all(records) {
        let batch = batch.map_err(invalid)?;
        let requested = batch.header().leader_epoch;
        if requested > epoch {
            // The leader epoch was bumped before the import, but this broker has not received the
            // change yet.
            return Err(PartitionError::UnknownLeaderEpoch { requested, current: epoch });
        }
        if batch.header().base_offset < end {
            known_bytes += batch.bytes().len();
        }
    }
    Ok(records.slice(known_bytes..))
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use record_batch::{ProducerId, ProducerStamp};
    use replica::{Acks, Isolation};
    use settings::Configs;

    use super::*;
    use crate::{
        serve::offsets::{OffsetLookup, OffsetSpec},
        testing::{ME, SyncNow as _, leader, partition},
    };

    fn read_only() -> Arc<Partition> {
        let settings: Configs = [("read.only".to_owned(), "true".to_owned())].into();
        partition(&SimDisk::new(), &settings, &[], &[ME], &[ME])
    }

    /// A batch of producer 7, as another log stored it.
    fn stored(offset: i64, sequence: i32, transactional: bool) -> Vec<u8> {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: sequence };
        let builder = BatchBuilder::default().leader_epoch(LeaderEpoch(0)).producer(stamp);
        let mut builder = if transactional { builder.transactional() } else { builder };
        builder.record(1_000, None, Some(b"value")).build(Offset(offset)).unwrap()
    }

    #[test]
    fn a_start_is_not_replicated_while_an_in_sync_replica_lacks_it() {
        let settings: Configs = [("read.only".to_owned(), "true".to_owned())].into();
        let replicas = [ME, common::BrokerId(2)];
        for (isr, expected) in [(&replicas[..], false), (&[ME], true)] {
            let partition = partition(&SimDisk::new(), &settings, &[], &replicas, isr);
            Import::new(&partition).append(Offset(0), &stored(5, 0, false).into()).unwrap();
            while partition.flush() {}
            assert_eq!(Import::new(&partition).is_start_replicated(), Ok(true));
            let job = partition.lock().running().unwrap().log.plan_log_start(Offset(5));
            LogStartChange { partition: &partition, job }.run().unwrap();
            assert_eq!(Import::new(&partition).is_start_replicated(), Ok(expected));
        }
    }

    #[test]
    fn records_keep_their_offsets_and_repeated_ones_are_skipped() {
        let partition = read_only();
        let first: Bytes = [stored(5, 0, false), stored(7, 1, false)].concat().into();
        assert_eq!(Import::new(&partition).append(Offset(0), &first), Ok(Offset(8)));
        let again: Bytes = [stored(7, 1, false), stored(8, 2, false)].concat().into();
        assert_eq!(Import::new(&partition).append(Offset(8), &again), Ok(Offset(9)));
        assert_eq!(
            Import::new(&partition).append(Offset(12), &stored(12, 3, false).into()),
            Ok(Offset(9)),
            "no gap"
        );
        assert_eq!(
            Import::new(&partition).append(Offset(8), &stored(9, 3, false).into()),
            Ok(Offset(9)),
            "no old request"
        );
        assert_eq!(Import::new(&partition).latest_epoch(), Ok(Some(LeaderEpoch(0))));
        let refused = partition.produce(stored(0, 3, false).into(), Acks::All).unwrap_err();
        assert_eq!(refused, PartitionError::ReadOnly);
        assert_eq!(Import::new(&partition).finish(Offset(20)), Ok(Offset(21)));
        while partition.flush() {}
        assert_eq!(Import::new(&partition).set_start(Offset(7)), Ok(()));
        assert_eq!(partition.lock().running().unwrap().log.log_start(), Offset(7));
    }

    #[test]
    fn a_copy_can_begin_at_an_offset_above_32_bits() {
        const START: Offset = Offset(5_000_000_000);
        for protection in ["false", "true"] {
            let settings =
                [("read.only", "true"), ("deletion.protection", protection), ("retention.ms", "-1")];
            let partition = leader(&SimDisk::new(), &settings);
            let import = Import::new(&partition);
            let batch = stored(START.0, 0, false);
            assert_eq!(import.append(Offset(0), &batch.clone().into()), Ok(START + 1));
            assert_eq!(import.finish(START + 1), Ok(START + 2));
            while partition.flush() {}
            assert_eq!(import.set_start(START), Ok(()));
            let plan = {
                let mut state = partition.lock();
                let log = &state.running().unwrap().log;
                assert_eq!(log.log_start(), START);
                log.plan_read(START, START + 1, 1).unwrap()
            };
            assert_eq!(plan.read().unwrap().pieces.concat(), batch);
        }
    }

    #[test]
    fn transactions_end_and_producers_are_forgotten() {
        let partition = read_only();
        Import::new(&partition).append(Offset(0), &stored(0, 5, true).into()).unwrap();
        Import::new(&partition).finish(Offset(1)).unwrap();
        while partition.flush() {}
        let latest = partition.offset(OffsetSpec::Latest, Isolation::ReadCommitted, None).unwrap();
        assert!(matches!(latest, OffsetLookup::Known(Offset(3), _)), "no transaction is open");
        let mut state = partition.lock();
        assert!(state.running().unwrap().log.producers().is_empty());
    }

    #[test]
    fn a_protected_copy_begins_inside_its_first_batch_only_at_the_start_of_its_source() {
        let settings = [("read.only", "true"), ("deletion.protection", "true"), ("retention.ms", "-1")];
        let partition = leader(&SimDisk::new(), &settings);
        let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(0));
        for _ in 0..10 {
            builder.record(1_000, None, Some(b"value"));
        }
        let records = builder.build(Offset(20)).unwrap().into();
        Import::new(&partition)
            .append(Offset(0), &Import::new(&partition).trim_first(Offset(0), Offset(25), records))
            .unwrap();
        while partition.flush() {}
        for start in [26, 30] {
            assert!(Import::new(&partition).allowed_start(Offset(start)).unwrap() <= Offset(20));
        }
        assert_eq!(Import::new(&partition).set_start(Offset(25)), Ok(()));
        assert_eq!(Import::new(&partition).allowed_start(Offset(27)), Ok(Offset(25)));
    }

    #[test]
    fn a_protected_topic_loses_only_records_beyond_its_retention() {
        let start_with = |setting: (&str, &str)| {
            let protected =
                [("read.only", "true"), ("deletion.protection", "true"), ("segment.bytes", "1024")];
            let partition =
                leader(&SimDisk::new(), &[&protected[..], &[("retention.ms", "-1"), setting]].concat());
            for sequence in 0..100 {
                let offset = i64::from(sequence);
                Import::new(&partition)
                    .append(Offset(offset), &stored(offset, sequence, false).into())
                    .unwrap();
                while partition.flush() {}
            }
            assert_eq!(Import::new(&partition).set_start(Offset(100)), Ok(()));
            let mut state = partition.lock();
            state.running().unwrap().log.log_start().0
        };
        assert_eq!(start_with(("retention.bytes", "-1")), 0);
        assert_eq!(start_with(("cleanup.policy", "compact")), 0);
        assert!((1..90).contains(&start_with(("retention.bytes", "2048"))));
        assert_eq!(start_with(("deletion.protection", "false")), 100);
    }

    #[test]
    fn other_topics_accept_no_import() {
        let partition = partition(&SimDisk::new(), &Configs::new(), &[], &[ME], &[ME]);
        let refused = Import::new(&partition).append(Offset(0), &stored(0, 0, false).into());
        assert_eq!(refused, Err(PartitionError::NotReadOnly));
    }
}
