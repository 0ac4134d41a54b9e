//! Prepares client batches before they are appended, without the partition's lock. The records are
//! checked if the topic is compacted or limits their size. A batch whose codec differs from the
//! topic's `compression.type` is converted, as in Kafka. Followers and compaction keep the codec.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI16, Ordering},
};

use bytes::Bytes;
use commit_log::RejectedBatch;
use record_batch::{
    Batch, BatchError, BatchHeader, BatchRules, Compression, InvalidBatch, RecordCheck, TargetCodec,
    recompress, validate,
};
use settings::topic_config::{self, TopicConfig};

use crate::partition::{
    Partition, PartitionError, options::record_check, serve::decompression::DecompressionJob,
    state::PartitionState,
};

/// The sentinel for keeping the client's codec (`compression.type=producer`).
const ANY: i16 = -1;

/// Limits for a batch whose records are checked on the caller's thread: its size, its decompressed
/// size and its number of records.
pub(super) const SMALL_BYTES: usize = 64 << 10;
pub(super) const SMALL_DECOMPRESSED_BYTES: usize = 128 << 10;
pub(super) const SMALL_RECORDS: i32 = 10_000;

/// Memory that a conversion reserves for its result: the default of `max.message.bytes`.
const CONVERTED_BYTES: usize = 1 << 20;

/// The work that the topic settings require for each batch. It can be read without the partition
/// lock.
#[derive(Debug)]
pub(in crate::partition) struct RequiredWork {
    codec: AtomicI16,
    checks_records: AtomicBool,
    validates_schemas: AtomicBool,
}

/// A client's batch that is ready to be appended.
#[derive(Debug)]
pub struct PreparedBatch {
    pub(in crate::partition) batch: Bytes,
    /// How thoroughly the records were checked. `None` if the batch was not validated at all.
    pub(in crate::partition) validated: Option<RecordCheck>,
}

impl RequiredWork {
    pub(in crate::partition) fn new(config: &TopicConfig) -> Self {
        let work = Self {
            codec: AtomicI16::new(ANY),
            checks_records: AtomicBool::new(false),
            validates_schemas: AtomicBool::new(false),
        };
        work.set(config);
        work
    }

    pub(in crate::partition) fn set(&self, config: &TopicConfig) {
        let code = codec_of(config.compression).map_or(ANY, |target| target.codec.code());
        self.codec.store(code, Ordering::Relaxed);
        let checks_records = record_check(config) > RecordCheck::Header;
        self.checks_records.store(checks_records, Ordering::Relaxed);
        self.validates_schemas.store(config.schema_validation.is_enabled(), Ordering::Relaxed);
    }

    pub(super) fn validates_schemas(&self) -> bool {
        self.validates_schemas.load(Ordering::Relaxed)
    }

    /// Whether the batch's codec differs from the topic's. `false` if the header is invalid.
    fn converts(&self, batch: &[u8]) -> bool {
        let target = self.codec.load(Ordering::Relaxed);
        if target == ANY {
            return false;
        }
        let codec = BatchHeader::parse(batch).and_then(|header| header.attributes.compression());
        codec.is_ok_and(|codec| codec.code() != target)
    }
}

impl Partition {
    /// Prepares a batch if that is cheap. If this returns `None`, call
    /// [`prepare_on_thread`](Self::prepare_on_thread).
    ///
    /// # Errors
    /// Returns an error if the batch is invalid.
    pub fn prepare_if_quick(&self, batch: &Bytes) -> Result<Option<PreparedBatch>, PartitionError> {
        if self.work.converts(batch) || self.needs_timestamp_scan(batch) {
            return Ok(None);
        }
        let batch = self.correct_max_timestamp(batch.clone())?;
        if !self.work.checks_records.load(Ordering::Relaxed) {
            return Ok(Some(PreparedBatch { batch, validated: None }));
        }
        let rules = self.lock().running()?.log.options().rules;
        let header = BatchHeader::parse(&batch).map_err(invalid)?;
        let is_compressed = header.attributes.compression().is_ok_and(|codec| codec != Compression::None);
        if header.record_count > SMALL_RECORDS || (is_compressed && batch.len() > SMALL_BYTES) {
            return Ok(None);
        }
        let max_decompressed_bytes = rules.max_decompressed_bytes.min(SMALL_DECOMPRESSED_BYTES);
        let small = BatchRules { max_decompressed_bytes, ..rules };
        match self.validated(&batch, &small) {
            Err(InvalidBatch::DecompressedTooLarge { max }) if max < rules.max_decompressed_bytes => Ok(None),
            Err(error) => Err(invalid(error)),
            Ok(()) => Ok(Some(PreparedBatch { batch, validated: Some(rules.records) })),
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
        let job = DecompressionJob::Append { memory_bytes, request_bytes, partition: self.thread_permits() };
        let own = Arc::clone(self);
        let prepared = self.services.decompression.run(job, move || own.prepare(batch)).await;
        match prepared {
            Ok((prepared, _memory)) => prepared,
            Err(busy) => Err(PartitionError::NothingAppended(busy.to_string())),
        }
    }

    /// Returns the limit for the threads that the batches of this partition use.
    pub(super) fn thread_permits(&self) -> &Arc<tokio::sync::Semaphore> {
        let threads = self.services.decompression.threads_per_partition();
        self.decompressing.get_or_init(|| Arc::new(tokio::sync::Semaphore::new(threads)))
    }

    /// Prepares a batch of any size. Blocks for up to hundreds of milliseconds.
    ///
    /// # Errors
    /// Returns an error if the batch is invalid.
    pub fn prepare(&self, batch: Bytes) -> Result<PreparedBatch, PartitionError> {
        let converts = self.work.converts(&batch);
        // A conversion corrects the timestamp, too.
        let batch = if converts { batch } else { self.correct_max_timestamp(batch)? };
        if !converts && !self.work.checks_records.load(Ordering::Relaxed) {
            return Ok(PreparedBatch { batch, validated: None });
        }
        let (target, rules) = {
            let mut state = self.lock();
            let target = target_codec(&state).filter(|_| converts);
            (target, state.running()?.log.options().rules)
        };
        let batch = match target {
            Some(target) => {
                let sent = single(&batch).map_err(invalid)?;
                let made = recompress(&sent, target, &rules, self.services.now().wall);
                made.map_err(invalid)?.into()
            }
            None => {
                self.validated(&batch, &rules).map_err(invalid)?;
                batch
            }
        };
        Ok(PreparedBatch { batch, validated: Some(rules.records) })
    }

    /// Returns the maximum memory that [`prepare`](Self::prepare) takes for this batch.
    fn decompression_memory_bytes(&self, batch: &Bytes) -> usize {
        let reading = single(batch).map_or(0, |batch| batch.decompression_memory_bytes());
        // The converted batch needs memory both while it is built and when it is assembled.
        reading + if self.work.converts(batch) { 4 * batch.len().max(CONVERTED_BYTES) } else { 0 }
    }

    fn validated(&self, batch: &Bytes, rules: &BatchRules) -> Result<(), InvalidBatch> {
        validate(&single(batch)?, rules, self.services.now().wall)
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

/// Returns the codec of a `compression.type`. `None` means that batches keep their codec.
fn codec_of(compression: topic_config::Compression) -> Option<TargetCodec> {
    use topic_config::Compression as Setting;
    let (codec, level) = match compression {
        Setting::Producer => return None,
        Setting::Uncompressed => (Compression::None, None),
        Setting::Gzip { level } => (Compression::Gzip, Some(level)),
        Setting::Snappy => (Compression::Snappy, None),
        Setting::Lz4 => (Compression::Lz4, None),
        Setting::Zstd { level } => (Compression::Zstd, Some(level)),
    };
    Some(TargetCodec { codec, level })
}
