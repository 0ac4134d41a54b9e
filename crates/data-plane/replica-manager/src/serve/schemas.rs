//! Validates client batches against their schemas, without the partition's lock. A
//! [`RecordValidator`] knows the schemas, and this module provides the threads and the memory.
//! Replicated and imported batches are never validated.

use std::{
    fmt::Debug,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use common::TopicName;
use futures_util::future::BoxFuture;
use record_batch::{Batch, BatchError, InvalidBatch, RecordStream};
use settings::topic_config::{SchemaValidation, ValidationMode};
use tokio::{sync::Semaphore, time::Instant};

use super::prepare::{
    PreparedBatch, SMALL_BYTES, SMALL_DECOMPRESSED_BYTES, SMALL_RECORDS, invalid, producer_of, single,
};
use super::retry_read::RetryRead;
use crate::partition::{
    Partition, PartitionError,
    decompression::{Decompression, DecompressionJob},
    error::InvalidRecord,
};

/// The most invalid records that are listed for one batch. Validation stops at that count.
pub const INVALID_RECORDS_MAX: usize = 100;

/// How long the batches of a request wait for the registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The largest uncompressed batch that is validated on the caller's thread, in bytes.
const QUICK_BYTES_MAX: usize = 2 << 20;

/// The largest size of a compressed record, and of all in a batch, after decompression.
const RECORD_BYTES_MAX: usize = 16 << 20;
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// The size of compressed records is not known in advance. Their memory assumes this ratio.
const COMPRESSION_RATIO: usize = 256;

/// The first reservation for the tree of a JSON document: for each of its bytes, and at most. A
/// larger tree is not built before its memory is reserved; see [`ValidationVerdict::NeedsMemory`].
const TREE_FACTOR: usize = 64;
const TREE_BYTES_MAX: usize = 16 << 20;

/// The steps that the batches of a request share. They take less than a second of CPU time.
const REQUEST_STEPS: u64 = 8_000_000;

/// The work that the batches of one request share.
#[derive(Debug, Default)]
pub struct ValidationAllowance {
    used: AtomicU64,
}

impl ValidationAllowance {
    /// The reason for work that is refused because the allowance is used up.
    pub const USED_UP: &str =
        "the request needs too much work for its schemas; retry the rest, or send smaller requests";

    /// Returns the most steps for the next batch, or `None` if the allowance is used up. It does
    /// not limit the first batch, so each retry makes progress.
    pub fn offer(&self) -> Option<u64> {
        match self.used.load(Ordering::Relaxed) {
            0 => Some(u64::MAX),
            REQUEST_STEPS.. => None,
            used => Some(REQUEST_STEPS - used),
        }
    }

    /// Counts the `steps` of a batch.
    pub fn charge(&self, steps: u64) {
        self.used.fetch_add(steps, Ordering::Relaxed);
    }
}

/// Checks records against the schemas that they name.
pub trait RecordValidator: Debug + Send + Sync {
    /// Begins the validation of one batch.
    fn begin(&self, topic: &TopicName, settings: SchemaValidation) -> Box<dyn BatchValidation>;
}

/// The validation of one batch. It keeps the schemas that it has loaded.
pub trait BatchValidation: Send {
    /// Checks the records without waiting. Repeated checks of the batch share their steps.
    ///
    /// # Errors
    /// The records cannot be read.
    fn check(
        &mut self,
        records: RecordStream<'_>,
        effort: ValidationEffort,
    ) -> Result<ValidationVerdict, BatchError>;

    /// Returns the steps that all checks have taken since the previous call.
    fn take_used_steps(&mut self) -> u64;

    /// Loads the schemas that the last check has missed. An error is the reason for the producer.
    fn load(&mut self, deadline: Instant) -> BoxFuture<'_, Result<(), String>>;

    /// Whether invalid records are only reported, because the registry may be incomplete.
    fn is_suspended(&self) -> BoxFuture<'_, bool>;
}

/// How much work a check may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValidationEffort {
    /// It runs on a thread that serves connections.
    Quick,
    /// It may block, in proportion to the size of the batch as it was sent.
    Full {
        bytes: usize,
        /// The steps that the request has left for this batch.
        steps_max: u64,
        /// The memory that is reserved for the tree of a document.
        tree_bytes: usize,
    },
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValidationVerdict {
    /// The batch is valid if the list is empty.
    Checked(Vec<InvalidRecord>),
    /// Call [`BatchValidation::load`], and check again.
    NeedsSchemas,
    /// Check again with [`ValidationEffort::Full`].
    NeedsThread,
    /// Check again with this many bytes for a tree.
    NeedsMemory(usize),
    /// The batch needs more than `steps_max`, but it may pass in another request.
    NeedsSteps,
}

/// The request whose batches are validated.
#[derive(Debug, Clone, Copy)]
pub struct SchemaCheck<'a> {
    pub validator: &'a dyn RecordValidator,
    pub arrived: Instant,
    /// The memory that the request holds.
    pub request_bytes: usize,
    pub allowance: &'a ValidationAllowance,
}

impl SchemaCheck<'_> {
    /// Returns the schema settings if the topic validates records. Other topics need no lock.
    pub fn required_by(partition: &Partition) -> Option<SchemaValidation> {
        partition.work.validates_schemas().then(|| partition.lock().desired.config.schema_validation)
    }

    /// Validates a batch as it was `sent`, before it is appended in its `prepared` form. A batch
    /// that the log already has always passes.
    ///
    /// # Errors
    /// Returns the same errors as [`SchemaCheck::run`].
    pub async fn run_before_append(
        self,
        partition: &Partition,
        settings: SchemaValidation,
        sent: &Bytes,
        prepared: &PreparedBatch,
    ) -> Result<Vec<InvalidRecord>, PartitionError> {
        let decompression = &partition.services.decompression;
        let threads = (decompression, partition.work.thread_permits(decompression));
        let error = match self.run(&partition.name().topic, settings, sent, threads).await {
            Ok(reported) => return Ok(reported),
            Err(error) => error,
        };
        RetryRead::repeat(partition, |retry| {
            let now = partition.services.now();
            let mut state = partition.lock();
            if state.desired.config.read_only {
                return Err(PartitionError::ReadOnly);
            }
            // Only the leader can know that the batch is not a retry.
            let running = state.running_for(|| producer_of(sent))?;
            let (log, _) = running.serving_leader(&partition.services.session, now)?;
            retry.prepare(log, producer_of(sent), &prepared.batch)?;
            if log.has_batch(&prepared.batch) {
                return Ok(Vec::new());
            }
            // The producer's next batch must not overtake the retry of this one.
            if matches!(error, PartitionError::NothingAppended(_))
                && let Some(producer) = producer_of(sent)
            {
                log.note_refused(producer);
            }
            Err(error.clone())
        })
        .await
    }

    /// Validates one batch. Returns the invalid records that are accepted and must be reported.
    /// `permits` limits the threads.
    ///
    /// # Errors
    /// Returns [`PartitionError::InvalidRecords`], [`PartitionError::Refused`] for a batch that
    /// cannot be read, or [`PartitionError::NothingAppended`] if a retry may succeed.
    pub async fn run(
        self,
        topic: &TopicName,
        settings: SchemaValidation,
        batch: &Bytes,
        (threads, permits): (&Decompression, &Arc<Semaphore>),
    ) -> Result<Vec<InvalidRecord>, PartitionError> {
        let is_enforced = settings.mode != ValidationMode::Report;
        let parsed = single(batch).map_err(invalid)?;
        let mut validation = self.validator.begin(topic, settings);
        let mut is_quick = is_small(&parsed);
        let mut is_late = false;
        let unavailable = |reason: String| match is_enforced {
            true => Err(PartitionError::NothingAppended(reason)),
            false => Ok(Vec::new()),
        };
        let used_up = || unavailable(ValidationAllowance::USED_UP.to_owned());
        let Some(steps_max) = self.allowance.offer() else { return used_up() };
        let (reading_bytes, mut tree_bytes) = memory_bytes(&parsed, settings.mode);
        let records = loop {
            let verdict;
            if is_quick {
                verdict = check(validation.as_mut(), batch, ValidationEffort::Quick);
            } else {
                let effort = ValidationEffort::Full { bytes: batch.len(), steps_max, tree_bytes };
                let job = DecompressionJob::Append {
                    memory_bytes: reading_bytes + tree_bytes,
                    request_bytes: self.request_bytes,
                    partition: permits,
                };
                let batch = batch.clone();
                match threads.run(job, move || (check(validation.as_mut(), &batch, effort), validation)).await
                {
                    Ok((checked, _)) => (verdict, validation) = checked,
                    Err(busy) => return unavailable(busy.to_string()),
                }
            }
            self.allowance.charge(validation.take_used_steps());
            match verdict {
                Ok(ValidationVerdict::Checked(records)) => break records,
                Ok(ValidationVerdict::NeedsThread) | Err(InvalidBatch::DecompressedTooLarge { .. })
                    if is_quick =>
                {
                    is_quick = false;
                }
                Ok(ValidationVerdict::NeedsMemory(more)) if more > tree_bytes => tree_bytes = more,
                Ok(ValidationVerdict::NeedsSteps) => return used_up(),
                Ok(_) if is_late => return unavailable("the schemas could not be loaded in time".to_owned()),
                Ok(_) => {
                    let deadline = self.arrived + REGISTRY_TIMEOUT;
                    is_late = Instant::now() >= deadline;
                    if let Err(reason) = validation.load(deadline).await {
                        return unavailable(reason);
                    }
                }
                Err(error) if is_enforced => return Err(invalid(error)),
                Err(error) => break vec![InvalidRecord { index: 0, reason: error.to_string() }],
            }
        };
        if records.is_empty() {
            return Ok(records);
        }
        // Clients retry a batch that was damaged on its way.
        parsed.check_crc().map_err(invalid)?;
        if is_enforced && !validation.is_suspended().await {
            return Err(PartitionError::InvalidRecords(records));
        }
        Ok(records)
    }
}

fn is_small(batch: &Batch<'_>) -> bool {
    let bytes_max = if batch.decompression_memory_bytes() > 0 { SMALL_BYTES } else { QUICK_BYTES_MAX };
    batch.header().record_count <= SMALL_RECORDS && batch.bytes().len() <= bytes_max
}

/// Returns the memory of a batch on a blocking thread: for reading it, and for a tree.
fn memory_bytes(batch: &Batch<'_>, mode: ValidationMode) -> (usize, usize) {
    let (bytes, reading_bytes) = match batch.decompression_memory_bytes() {
        0 => (batch.bytes().len(), 0),
        window => (batch.bytes().len().saturating_mul(COMPRESSION_RATIO), window + RECORD_BYTES_MAX),
    };
    let tree_bytes = if mode == ValidationMode::Id { 0 } else { bytes.saturating_mul(TREE_FACTOR) };
    (reading_bytes, tree_bytes.min(TREE_BYTES_MAX))
}

fn check(
    validation: &mut dyn BatchValidation,
    batch: &Bytes,
    effort: ValidationEffort,
) -> Result<ValidationVerdict, InvalidBatch> {
    let batch = single(batch)?;
    let (bytes_max, record_bytes_max) = match effort {
        _ if batch.decompression_memory_bytes() == 0 => (usize::MAX, usize::MAX),
        ValidationEffort::Quick => (SMALL_DECOMPRESSED_BYTES, SMALL_DECOMPRESSED_BYTES),
        ValidationEffort::Full { .. } => (DECOMPRESSED_BYTES_MAX, RECORD_BYTES_MAX),
    };
    let records = batch.stream(bytes_max).map(|records| records.with_record_bytes_max(record_bytes_max));
    records.and_then(|records| validation.check(records, effort)).map_err(|error| match error {
        BatchError::DecompressedTooLarge { limit, .. } | BatchError::RecordTooLarge { limit, .. } => {
            InvalidBatch::DecompressedTooLarge { max: limit }
        }
        error => InvalidBatch::Corrupt(error),
    })
}

#[cfg(test)]
mod tests;
