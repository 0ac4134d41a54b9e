//! Reports a batch's result to the callers that sent its records, and tracks memory usage.

use std::{
    any::Any,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use common::{Offset, PartitionId};
use kafka_wire::ErrorCode;
use tokio::{
    sync::{Notify, Semaphore, SetOnce},
    time::Instant,
};

use super::{ProduceError, error::NO_PRODUCER_ID};
use crate::cluster::ClusterError;

/// Confirms that a record was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    pub partition: PartitionId,
    /// The offset of the record. `None` with `acks=0`, and if the broker detects a duplicate of a
    /// batch whose offset it no longer remembers.
    pub offset: Option<Offset>,
    /// When the response arrived.
    pub at: Instant,
}

/// A handle to a record's eventual result. Dropping this does not cancel the record.
#[derive(Debug, Clone)]
pub struct Delivery {
    batch: Arc<BatchResult>,
    /// The index of the record in its batch.
    index: i32,
}

impl Delivery {
    /// Waits for the result. Cancel safe.
    ///
    /// # Errors
    /// Returns an error if the write is not confirmed. The error indicates whether the record may
    /// have been written.
    pub async fn acked(&self) -> Result<Ack, ProduceError> {
        self.ack(self.batch.outcome.wait().await)
    }

    /// The result, if it is known.
    pub fn try_acked(&self) -> Option<Result<Ack, ProduceError>> {
        self.batch.outcome.get().map(|outcome| self.ack(outcome))
    }

    /// The reason why the broker rejected this record. `None` if the batch was rejected only
    /// because of its other records, or if the broker did not name any.
    pub fn record_error(&self) -> Option<&str> {
        let errors = self.batch.record_errors.get()?;
        errors.iter().find(|(index, _)| *index == self.index).map(|(_, reason)| &**reason)
    }

    pub fn partition(&self) -> PartitionId {
        self.batch.partition
    }

    /// Keeps `value` until the record has left the producer's buffer, even if this handle is
    /// dropped. Callers that share a producer can use this to account for their memory.
    pub fn hold(&self, value: Arc<dyn Any + Send + Sync>) {
        let mut held = self.batch.held.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.batch.outcome.initialized() && !held.last().is_some_and(|last| Arc::ptr_eq(last, &value)) {
            held.push(value);
        }
    }

    fn ack(&self, outcome: &BatchOutcome) -> Result<Ack, ProduceError> {
        let written = outcome.as_ref().map_err(Clone::clone)?;
        let offset = written.base_offset.map(|base| base + i64::from(self.index));
        Ok(Ack { partition: self.batch.partition, offset, at: written.at })
    }
}

/// The last error of a batch, which explains why it expired.
#[derive(Debug, Clone)]
pub(super) struct LastError {
    reason: Arc<str>,
    /// The error code, if the error is from a broker.
    code: Option<ErrorCode>,
}

impl LastError {
    pub(super) fn from_broker(code: ErrorCode, message: Option<Arc<str>>) -> Self {
        let reason = message.map_or_else(|| code.to_string(), |message| format!("{code} ({message})"));
        Self { reason: reason.into(), code: Some(code) }
    }

    /// Wraps an error from a request that must succeed before batches can be sent. The error code
    /// is kept only for a permanent refusal.
    pub(super) fn from_cluster(error: &ClusterError) -> Self {
        let code = match error {
            ClusterError::Refused { code, .. } if !code.is_retriable() => Some(*code),
            _ => None,
        };
        Self { reason: error.to_string().into(), code }
    }

    /// A human-readable description.
    pub(super) fn reason(&self) -> &Arc<str> {
        &self.reason
    }
}

impl<T: Into<Arc<str>>> From<T> for LastError {
    fn from(reason: T) -> Self {
        Self { reason: reason.into(), code: None }
    }
}

/// Where and when a batch was written.
#[derive(Debug)]
pub(super) struct WrittenBatch {
    pub(super) base_offset: Option<Offset>,
    pub(super) at: Instant,
}

pub(super) type BatchOutcome = Result<WrittenBatch, ProduceError>;

/// The result of a batch, shared with its deliveries.
#[derive(Debug)]
struct BatchResult {
    topic: Arc<str>,
    partition: PartitionId,
    outcome: SetOnce<BatchOutcome>,
    /// See [`Delivery::record_error`]. It is set before `outcome`.
    record_errors: OnceLock<Vec<(i32, Arc<str>)>>,
    /// See [`Delivery::hold`]. It is cleared after `outcome` is set.
    held: Mutex<Vec<Arc<dyn Any + Send + Sync>>>,
}

/// The combined resource usage of a producer's unfinished batches.
#[derive(Debug)]
pub(super) struct BufferUsage {
    /// Free memory, in bytes.
    pub(super) memory: Semaphore,
    unfinished_batches: AtomicUsize,
    idle: Notify,
    /// The first error since the last [`clear_failure`](Self::clear_failure).
    failure: Mutex<Option<ProduceError>>,
}

impl BufferUsage {
    pub(super) fn new(buffer_bytes: usize) -> Self {
        Self {
            memory: Semaphore::new(buffer_bytes.min(Semaphore::MAX_PERMITS)),
            unfinished_batches: AtomicUsize::new(0),
            idle: Notify::new(),
            failure: Mutex::new(None),
        }
    }

    /// Notes that a record could not be written. A transaction with such a record cannot commit.
    pub(super) fn record_failure(&self, error: &ProduceError) {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| error.clone());
    }

    /// The first error that any record failed with.
    pub(super) fn failure(&self) -> Option<ProduceError> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn clear_failure(&self) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Waits until all batches are finished.
    pub(super) async fn wait_until_idle(&self) {
        loop {
            let idle = self.idle.notified();
            if self.unfinished_batches.load(Ordering::Acquire) == 0 {
                return;
            }
            idle.await;
        }
    }
}

/// Sets a batch's result. Dropping this without a result, for example along with the producer,
/// fails the batch.
#[derive(Debug)]
pub(super) struct BatchCompletion {
    batch: Arc<BatchResult>,
    buffer: Arc<BufferUsage>,
    memory_bytes: usize,
    /// Whether a broker may have written the batch.
    pub(super) maybe_written: bool,
}

impl BatchCompletion {
    pub(super) fn new(topic: Arc<str>, partition: PartitionId, buffer: Arc<BufferUsage>) -> Self {
        buffer.unfinished_batches.fetch_add(1, Ordering::Relaxed);
        let outcome = SetOnce::new();
        let record_errors = OnceLock::new();
        let batch =
            Arc::new(BatchResult { topic, partition, outcome, record_errors, held: Mutex::default() });
        Self { batch, buffer, memory_bytes: 0, maybe_written: false }
    }

    /// Adds a record and takes ownership of its memory reservation.
    pub(super) fn add_record(&mut self, index: i32, memory_bytes: usize) -> Delivery {
        self.memory_bytes += memory_bytes;
        Delivery { batch: self.batch.clone(), index }
    }

    /// Reports that the batch was written.
    pub(super) fn succeed(self, base_offset: Option<Offset>) {
        self.finish(Ok(WrittenBatch { base_offset, at: Instant::now() }));
    }

    /// Stores the index and the reason of each record that the broker named as invalid.
    pub(super) fn set_record_errors(&self, errors: Vec<(i32, Arc<str>)>) {
        let _ = self.batch.record_errors.set(errors);
    }

    /// Reports that the broker rejected the batch.
    pub(super) fn reject(self, code: ErrorCode, message: Option<Arc<str>>) {
        if self.maybe_written {
            return self.fail(LastError::from_broker(code, message));
        }
        let topic = self.batch.topic.clone();
        let partition = self.batch.partition;
        self.finish(Err(ProduceError::Refused { topic, partition, code, message }));
    }

    /// Fails the batch; it will not be retried.
    pub(super) fn fail(self, error: impl Into<LastError>) {
        let error = self.produce_error(error.into());
        self.finish(Err(error));
    }

    /// Fails a batch that has waited too long for a producer id.
    pub(super) fn fail_without_producer_id(self) {
        if self.maybe_written {
            return self.fail(NO_PRODUCER_ID);
        }
        let topic = self.batch.topic.clone();
        let partition = self.batch.partition;
        self.finish(Err(ProduceError::NoProducerId { topic, partition }));
    }

    fn produce_error(&self, LastError { reason, code }: LastError) -> ProduceError {
        let topic = self.batch.topic.clone();
        let partition = self.batch.partition;
        if self.maybe_written {
            ProduceError::Unknown { topic, partition, reason }
        } else {
            ProduceError::NotWritten { topic, partition, code, reason }
        }
    }

    fn finish(self, outcome: BatchOutcome) {
        if let Err(error) = &outcome {
            self.buffer.record_failure(error);
        }
        // This cannot fail: `self` is consumed, so the outcome is set only once.
        let _ = self.batch.outcome.set(outcome);
    }
}

impl Drop for BatchCompletion {
    fn drop(&mut self) {
        if !self.batch.outcome.initialized() {
            let _ = self.batch.outcome.set(Err(self.produce_error("the producer was closed".into())));
        }
        self.batch.held.lock().unwrap_or_else(PoisonError::into_inner).clear();
        self.buffer.memory.add_permits(self.memory_bytes);
        if self.buffer.unfinished_batches.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.buffer.idle.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_invalid_record_of_a_batch_has_a_reason() {
        let mut batch = BatchCompletion::new("orders".into(), PartitionId(0), Arc::new(BufferUsage::new(0)));
        let valid = batch.add_record(0, 0);
        let invalid = batch.add_record(1, 0);
        batch.set_record_errors(vec![(1, "it has no key".into())]);
        batch.reject(ErrorCode::INVALID_RECORD, None);
        assert_eq!((valid.record_error(), invalid.record_error()), (None, Some("it has no key")));
    }

    #[test]
    fn a_value_is_held_exactly_until_its_batch_is_finished() {
        let mut batch = BatchCompletion::new("orders".into(), PartitionId(0), Arc::new(BufferUsage::new(0)));
        let value = Arc::new(());
        let abandoned = batch.add_record(0, 0);
        let late = batch.add_record(1, 0);
        abandoned.hold(value.clone());
        drop(abandoned);
        assert_eq!(Arc::strong_count(&value), 2);
        batch.succeed(None);
        late.hold(value.clone());
        assert_eq!(Arc::strong_count(&value), 1);
    }
}
