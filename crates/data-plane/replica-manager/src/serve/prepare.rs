//! Prepares client batches before they are appended, without the partition's lock. The records are
//! checked, unless the topic has disabled that. A batch whose codec differs from the topic's
//! `compression.type` is converted, as in Kafka. Followers and compaction keep the codec.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::RejectedBatch;
use record_batch::{
    Batch, BatchError, BatchHeader, BatchRules, Compression, InvalidBatch, RecordCheck, TargetCodec,
    recompress, validate,
};

use crate::partition::{
    Partition, PartitionError, decompression::DecompressionJob, required_work::codec_of,
    state::PartitionState,
};

/// Limits for a batch whose records are checked on the caller's thread: its size, its decompressed
/// size and its number of records.
pub(super) const SMALL_BYTES: usize = 64 << 10;
pub(super) const SMALL_DECOMPRESSED_BYTES: usize = 128 << 10;
pub(super) const SMALL_RECORDS: i32 = 10_000;

/// Memory that a conversion reserves for its result: the default of `max.message.bytes`.
const CONVERTED_BYTES: usize = 1 << 20;

/// A client's batch that is ready to be appended.
#[derive(Debug)]
pub struct PreparedBatch {
    pub(crate) batch: Bytes,
    /// How thoroughly the records were checked. `None` if the batch was not validated at all.
    pub(crate) validated: Option<RecordCheck>,
}

impl Partition {
    /// Prepares a batch if that is cheap. If this returns `None`, call
    /// [`prepare_on_thread`](Self::prepare_on_thread).
    ///
    /// # Errors
    /// Returns an error if the batch is invalid.
    pub fn prepare_if_quick(&self, batch: &Bytes) -> Result<Option<PreparedBatch>, PartitionError> {
        if self.work.converts(batch) {
            return Ok(None);
        }
        if !self.work.checks_records() {
            return (!self.needs_timestamp_scan(batch)).then(|| self.unvalidated(batch.clone())).transpose();
        }
        let rules = self.batch_rules()?;
        let header = BatchHeader::parse(batch).map_err(invalid)?;
        let is_compressed = header.attributes.compression().is_ok_and(|codec| codec != Compression::None);
        if header.record_count > SMALL_RECORDS || (is_compressed && batch.len() > SMALL_BYTES) {
            return Ok(None);
        }
        let max_decompressed_bytes = rules.max_decompressed_bytes.min(SMALL_DECOMPRESSED_BYTES);
        let small = BatchRules { max_decompressed_bytes, ..rules };
        match self.validated(batch, &small) {
            Err(InvalidBatch::DecompressedTooLarge { max }) if max < rules.max_decompressed_bytes => Ok(None),
            Err(error) => Err(invalid(error)),
            Ok(batch) => Ok(Some(PreparedBatch { batch, validated: Some(rules.records) })),
        }
    }

    /// Prepares a batch of any size on a thread that may block. `request_bytes` is the memory that
    /// the request holds.
    ///
    /// # Errors
    /// Returns an error if the batch is invalid, or too many are being prepared.
    pub async fn prepare_on_thread(
        self: &Arc<Self>,
        batch: Bytes,
        request_bytes: usize,
    ) -> Result<PreparedBatch, PartitionError> {
        let memory_bytes = self.decompression_memory_bytes(&batch);
        let job = DecompressionJob::Append {
            memory_bytes,
            request_bytes,
            partition: self.work.thread_permits(&self.services.decompression),
        };
        let producer = BatchHeader::parse(&batch).ok().and_then(|header| header.producer());
        let own = Arc::clone(self);
        let prepared = self.services.decompression.run(job, move || own.prepare(batch)).await;
        match prepared {
            Ok((prepared, _memory)) => prepared,
            Err(busy) => {
                // The producer's next batch must not overtake the retry of this one.
                if let (Some(producer), Ok(running)) = (producer, self.lock().running()) {
                    running.log.note_refused_producer(producer);
                }
                Err(PartitionError::NothingAppended(busy.to_string()))
            }
        }
    }

    /// Prepares a batch of any size. Blocks for up to hundreds of milliseconds.
    ///
    /// # Errors
    /// Returns an error if the batch is invalid.
    pub fn prepare(&self, batch: Bytes) -> Result<PreparedBatch, PartitionError> {
        let converts = self.work.converts(&batch);
        if !converts && !self.work.checks_records() {
            return self.unvalidated(batch);
        }
        let rules = self.batch_rules()?;
        let target = target_codec(&self.lock()).filter(|_| converts);
        let batch = match target {
            Some(target) => {
                let sent = single(&batch).map_err(invalid)?;
                let made = recompress(&sent, target, &rules, self.services.now().wall);
                made.map_err(invalid)?.into()
            }
            None => self.validated(&batch, &rules).map_err(invalid)?,
        };
        Ok(PreparedBatch { batch, validated: Some(rules.records) })
    }

    /// Returns the maximum memory that [`prepare`](Self::prepare) takes for this batch.
    fn decompression_memory_bytes(&self, batch: &Bytes) -> usize {
        let reading = single(batch).map_or(0, |batch| batch.decompression_memory_bytes());
        // The converted batch needs memory both while it is built and when it is assembled.
        reading + if self.work.converts(batch) { 4 * batch.len().max(CONVERTED_BYTES) } else { 0 }
    }

    pub(super) fn batch_rules(&self) -> Result<BatchRules, PartitionError> {
        Ok(self.lock().running().map_err(PartitionError::before_append)?.log.options().rules)
    }

    /// Leaves the checks of the header and the CRC to the log.
    fn unvalidated(&self, batch: Bytes) -> Result<PreparedBatch, PartitionError> {
        Ok(PreparedBatch { batch: self.correct_max_timestamp(batch)?, validated: None })
    }

    /// Checks a batch. As in Kafka, a wrong maximum timestamp is corrected.
    fn validated(&self, batch: &Bytes, rules: &BatchRules) -> Result<Bytes, InvalidBatch> {
        let sent = single(batch)?;
        match validate(&sent, rules, self.services.now().wall) {
            Err(InvalidBatch::WrongMaxTimestamp { actual_ms }) => {
                Ok(sent.with_max_timestamp(actual_ms).into())
            }
            result => result.map(|()| batch.clone()),
        }
    }
}

pub(super) fn invalid(error: impl Into<InvalidBatch>) -> PartitionError {
    PartitionError::Refused(RejectedBatch::Invalid(error.into()))
}

/// Returns the only batch in `bytes`.
pub(super) fn single(bytes: &Bytes) -> Result<Batch<'_>, InvalidBatch> {
    match Batch::split_first(bytes) {
        Ok((batch, [])) => Ok(batch),
        Ok(_) => Err(InvalidBatch::Malformed("it contains more than one batch")),
        Err(error) => Err(BatchError::into(error)),
    }
}

fn target_codec(state: &PartitionState) -> Option<TargetCodec> {
    codec_of(state.desired.config.compression)
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use kafka_wire::ErrorCode;
    use record_batch::{BatchBuilder, HEADER_BYTES, ProducerId, ProducerStamp};
    use replica::Acks;

    use super::*;
    use crate::testing::leader;

    /// Returns a batch with the timestamps 1,000 and 2,000, a changed header and a matching CRC.
    fn two_records(codec: Compression, change: fn(&mut BatchHeader)) -> Bytes {
        let mut builder = BatchBuilder::new(codec);
        let bytes = builder.record(1_000, None, None).record(2_000, None, None).build(Offset(0)).unwrap();
        let (mut header, payload) = (BatchHeader::parse(&bytes).unwrap(), &bytes[HEADER_BYTES..]);
        change(&mut header);
        header.crc = header.compute_crc(payload);
        [&header.encode()[..], payload].concat().into()
    }

    /// A consumer continues after the last record of a batch. A record that the header does not
    /// count would therefore hide the first record of the next batch.
    #[test]
    fn records_that_contradict_their_header_are_refused_by_default() {
        let partition = leader(&SimDisk::new(), &[]);
        let changes: [fn(&mut BatchHeader); 3] = [
            |header| (header.record_count, header.last_offset_delta) = (1, 0),
            |header| (header.record_count, header.last_offset_delta) = (3, 2),
            |header| header.attributes = header.attributes.with_compression(Compression::Gzip),
        ];
        for codec in [Compression::None, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            for batch in changes.map(|change| two_records(codec, change)) {
                assert_eq!(partition.prepare_if_quick(&batch).unwrap_err().code(), ErrorCode::INVALID_RECORD);
                assert_eq!(partition.prepare(batch).unwrap_err().code(), ErrorCode::INVALID_RECORD);
            }
        }
    }

    #[test]
    fn each_wrong_maximum_timestamp_is_corrected() {
        let partition = leader(&SimDisk::new(), &[]);
        let changes: [fn(&mut BatchHeader); 3] = [
            |header| header.max_timestamp_ms = -1,
            |header| header.max_timestamp_ms = 1_500,
            |header| header.max_timestamp_ms = i64::MAX,
        ];
        for codec in [Compression::None, Compression::Zstd] {
            let correct = two_records(codec, |_| ());
            for batch in changes.map(|change| two_records(codec, change)) {
                assert_eq!(partition.prepare_if_quick(&batch).unwrap().unwrap().batch, correct);
                assert_eq!(partition.prepare(batch).unwrap().batch, correct);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_does_not_overtake_one_that_got_no_thread() {
        let partition = leader(&SimDisk::new(), &[]);
        let batch = |base_sequence| -> Bytes {
            let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
            BatchBuilder::default().producer(stamp).record(1_000, None, None).build(Offset(0)).unwrap().into()
        };
        partition.work.thread_permits(&partition.services.decompression).forget_permits(usize::MAX);
        let busy = partition.prepare_on_thread(batch(0), 0).await.unwrap_err();
        assert!(matches!(busy, PartitionError::NothingAppended(_)), "{busy}");
        assert!(partition.produce(batch(1), Acks::All).is_err());
        for sequence in 0..2 {
            let appended = partition.produce(batch(sequence), Acks::All).unwrap().appended;
            assert_eq!(appended.base_offset, Offset(sequence.into()));
        }
    }
}
