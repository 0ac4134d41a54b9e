//! Prepares client batches before they are appended, without the partition's lock. The records are
//! checked, unless the topic has disabled that. A batch whose codec differs from the topic's
//! `compression.type` is converted, as in Kafka. Followers and compaction keep the codec.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::RejectedBatch;
use metadata_cache::wall_clock::WallTime;
use record_batch::{
    Batch, BatchError, BatchHeader, BatchRules, Compression, InvalidBatch, ProducerStamp, RecordCheck,
    correct_max_timestamp, recompress, validate,
};

use crate::partition::{Partition, PartitionError, decompression::DecompressionJob, required_work::codec_of};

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

/// A batch as a client sent it to a partition.
#[derive(Debug, Clone, Copy)]
pub struct ClientBatch<'a> {
    partition: &'a Arc<Partition>,
    sent: &'a Bytes,
}

impl<'a> ClientBatch<'a> {
    pub fn new(partition: &'a Arc<Partition>, sent: &'a Bytes) -> Self {
        Self { partition, sent }
    }

    /// Prepares the batch if that is cheap. If this returns `None`, call
    /// [`prepare_on_thread`](Self::prepare_on_thread).
    ///
    /// # Errors
    /// Returns an error if the batch is invalid.
    pub fn prepare_if_quick(self) -> Result<Option<PreparedBatch>, PartitionError> {
        let work = &self.partition.work;
        if work.converts(self.sent) {
            return Ok(None);
        }
        let rules = work.rules();
        if rules.records == RecordCheck::Header {
            let now = self.now();
            return (!self.needs_timestamp_scan(now)).then(|| self.unvalidated(&rules, now)).transpose();
        }
        let header = BatchHeader::parse(self.sent).map_err(invalid)?;
        let is_compressed = header.attributes.compression().is_ok_and(|codec| codec != Compression::None);
        let bytes = self.sent.len();
        let is_large = is_compressed && (bytes > SMALL_BYTES || work.predict_large_batch(bytes));
        if is_large || header.record_count > SMALL_RECORDS {
            return Ok(None);
        }
        let max_decompressed_bytes = rules.max_decompressed_bytes.min(SMALL_DECOMPRESSED_BYTES);
        let small = BatchRules { max_decompressed_bytes, ..rules };
        match self.validated(&small) {
            Err(InvalidBatch::DecompressedTooLarge { max }) if max < rules.max_decompressed_bytes => {
                work.note_large_batch(bytes);
                Ok(None)
            }
            Err(error) => Err(invalid(error)),
            Ok(batch) => Ok(Some(PreparedBatch { batch, validated: Some(rules.records) })),
        }
    }

    /// Prepares a batch of any size on a thread that may block. `request_bytes` is the memory that
    /// the request holds.
    ///
    /// # Errors
    /// Returns an error if the batch is invalid, or too many are being prepared.
    pub async fn prepare_on_thread(self, request_bytes: usize) -> Result<PreparedBatch, PartitionError> {
        let threads = &self.partition.services.decompression;
        let permits = self.partition.work.thread_permits(threads);
        let job =
            DecompressionJob::Append { memory_bytes: self.memory_bytes(), request_bytes, partition: permits };
        let partition = Arc::clone(self.partition);
        let sent = self.sent.clone();
        match threads.run(job, move || ClientBatch::new(&partition, &sent).prepare()).await {
            Ok((prepared, _memory)) => prepared,
            Err(busy) => {
                // The producer's next batch must not overtake the retry of this one.
                if let Some(producer) = producer_of(self.sent)
                    && let Ok(running) = self.partition.lock().running_for(|| Some(producer))
                {
                    running.log.note_refused(producer);
                }
                Err(PartitionError::NothingAppended(busy.to_string()))
            }
        }
    }

    /// Prepares a batch of any size. Blocks for up to hundreds of milliseconds.
    pub(crate) fn prepare(self) -> Result<PreparedBatch, PartitionError> {
        let converts = self.partition.work.converts(self.sent);
        let rules = self.partition.work.rules();
        if !converts && rules.records == RecordCheck::Header {
            return self.unvalidated(&rules, self.now());
        }
        let target = if converts { codec_of(self.partition.lock().desired.config.compression) } else { None };
        let batch = match target {
            Some(target) => {
                let sent = single(self.sent).map_err(invalid)?;
                recompress(&sent, target, &rules, self.now()).map_err(invalid)?.into()
            }
            None => self.validated(&rules).map_err(invalid)?,
        };
        Ok(PreparedBatch { batch, validated: Some(rules.records) })
    }

    /// Returns the maximum memory that [`prepare`](Self::prepare) takes.
    fn memory_bytes(self) -> usize {
        let reading = single(self.sent).map_or(0, |batch| batch.decompression_memory_bytes());
        // The converted batch needs memory both while it is built and when it is assembled.
        let converted = 4 * self.sent.len().max(CONVERTED_BYTES);
        reading + if self.partition.work.converts(self.sent) { converted } else { 0 }
    }

    /// Whether the records must be decompressed to find their largest timestamp.
    fn needs_timestamp_scan(self, now: WallTime) -> bool {
        BatchHeader::parse(self.sent).is_ok_and(|header| {
            header.attributes.compression() != Ok(Compression::None) && header.needs_timestamp_check(now)
        })
    }

    /// Only corrects the maximum timestamp. The log checks the header and the CRC.
    fn unvalidated(self, rules: &BatchRules, now: WallTime) -> Result<PreparedBatch, PartitionError> {
        let corrected = match single(self.sent) {
            Ok(sent) if sent.header().needs_timestamp_check(now) => {
                correct_max_timestamp(&sent, rules.max_decompressed_bytes).map_err(invalid)?
            }
            _ => None,
        };
        Ok(PreparedBatch { batch: corrected.map_or_else(|| self.sent.clone(), Bytes::from), validated: None })
    }

    /// Checks the batch. As in Kafka, a wrong maximum timestamp is corrected.
    fn validated(self, rules: &BatchRules) -> Result<Bytes, InvalidBatch> {
        let sent = single(self.sent)?;
        match validate(&sent, rules, self.now()) {
            Err(InvalidBatch::WrongMaxTimestamp { actual_ms }) => {
                Ok(sent.with_max_timestamp(actual_ms).into())
            }
            result => result.map(|()| self.sent.clone()),
        }
    }

    fn now(self) -> WallTime {
        self.partition.services.wall_clock().now()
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

/// Returns the producer of a batch that has a sequence number, and may therefore be sent again.
pub(super) fn producer_of(batch: &Bytes) -> Option<ProducerStamp> {
    BatchHeader::parse(batch).ok()?.producer()
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use kafka_wire::ErrorCode;
    use record_batch::{BatchBuilder, HEADER_BYTES, ProducerId};
    use replica::Acks;

    use super::*;
    use crate::testing::leader;

    /// Returns a batch with the timestamps 1,000 and 2,000, a changed header and a matching CRC.
    fn two_records(codec: Compression, change: fn(&mut BatchHeader)) -> Bytes {
        let mut builder = BatchBuilder::new(codec);
        let bytes = builder.record(1_000, None, None).record(2_000, None, None).build(Offset(0)).unwrap();
        let mut header = BatchHeader::parse(&bytes).unwrap();
        let payload = &bytes[HEADER_BYTES..];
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
                assert_eq!(
                    ClientBatch::new(&partition, &batch).prepare_if_quick().unwrap_err().code(),
                    ErrorCode::INVALID_RECORD
                );
                assert_eq!(
                    ClientBatch::new(&partition, &batch).prepare().unwrap_err().code(),
                    ErrorCode::INVALID_RECORD
                );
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
                assert_eq!(
                    ClientBatch::new(&partition, &batch).prepare_if_quick().unwrap().unwrap().batch,
                    correct
                );
                assert_eq!(ClientBatch::new(&partition, &batch).prepare().unwrap().batch, correct);
            }
        }
    }

    #[test]
    fn batches_that_expand_too_much_are_rarely_decompressed_twice() {
        let partition = leader(&SimDisk::new(), &[]);
        let zeros = vec![0; 2 * SMALL_DECOMPRESSED_BYTES];
        let large: Bytes = BatchBuilder::new(Compression::Snappy)
            .record(1_000, None, Some(&zeros))
            .build(Offset(0))
            .unwrap()
            .into();
        assert!(ClientBatch::new(&partition, &large).prepare_if_quick().unwrap().is_none());
        let small = two_records(Compression::Snappy, |_| ());
        assert!(ClientBatch::new(&partition, &small).prepare_if_quick().unwrap().is_some());
        let skipped = (0..1_000).filter(|_| partition.work.predict_large_batch(large.len())).count();
        assert!((50..100).contains(&skipped), "{skipped}");
    }

    #[test]
    fn records_are_checked_without_the_partition_lock() {
        let partition = leader(&SimDisk::new(), &[]);
        let batch = two_records(Compression::Lz4, |_| ());
        let _locked = partition.lock();
        assert!(ClientBatch::new(&partition, &batch).prepare_if_quick().unwrap().is_some());
        assert!(ClientBatch::new(&partition, &batch).prepare().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_does_not_overtake_one_that_got_no_thread() {
        let partition = leader(&SimDisk::new(), &[]);
        let batch = |base_sequence| -> Bytes {
            let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
            BatchBuilder::default().producer(stamp).record(1_000, None, None).build(Offset(0)).unwrap().into()
        };
        partition.work.thread_permits(&partition.services.decompression).forget_permits(usize::MAX);
        let busy = ClientBatch::new(&partition, &batch(0)).prepare_on_thread(0).await.unwrap_err();
        assert!(matches!(busy, PartitionError::NothingAppended(_)), "{busy}");
        assert!(partition.produce(batch(1), Acks::All).is_err());
        for sequence in 0..2 {
            let appended = partition.produce(batch(sequence), Acks::All).unwrap().appended;
            assert_eq!(appended.base_offset, Offset(sequence.into()));
        }
    }
}
