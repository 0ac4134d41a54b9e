//! The public handle of a producer.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicUsize, Ordering},
};

use common::PartitionId;
use record_batch::NewRecord;
use tokio::{sync::Notify, task::JoinSet};

use super::{
    Delivery, ProduceError, ProducerOptions, accumulator::Accumulator, delivery::BufferUsage,
    queue::estimate_size, sender::Sender, transactions::CurrentTransaction,
};
use crate::{cluster::Cluster, offsets::TopicPartition};

/// Writes records. Cheap to clone; clones share queues and connections. When the last clone is
/// dropped, unfinished records fail; call [`Producer::flush`] first.
#[derive(Debug, Clone)]
pub struct Producer {
    state: Arc<ProducerState>,
    /// Aborts the sender when the last handle is dropped.
    _sender: Arc<JoinSet<()>>,
}

/// State that the handles and the sender share.
#[derive(Debug)]
pub(super) struct ProducerState {
    pub(super) cluster: Cluster,
    pub(super) options: ProducerOptions,
    accumulator: Mutex<Accumulator>,
    pub(super) buffer: Arc<BufferUsage>,
    /// Wakes the sender.
    pub(super) wake: Notify,
    /// The current transaction of a [`TransactionalProducer`](super::TransactionalProducer).
    pub(super) transaction: Option<Arc<CurrentTransaction>>,
    /// The number of flushes in progress. Batches do not linger while this is nonzero.
    flushing: AtomicUsize,
}

impl ProducerState {
    pub(super) fn accumulator(&self) -> MutexGuard<'_, Accumulator> {
        self.accumulator.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_flushing(&self) -> bool {
        self.flushing.load(Ordering::Acquire) > 0
    }
}

impl Producer {
    /// Creates a producer. It connects when the first record is sent.
    pub fn new(cluster: Cluster, options: ProducerOptions) -> Self {
        Self::with_transaction(cluster, options, None)
    }

    /// Creates a producer whose batches belong to `transaction`.
    pub(super) fn with_transaction(
        cluster: Cluster,
        options: ProducerOptions,
        transaction: Option<Arc<CurrentTransaction>>,
    ) -> Self {
        let state = Arc::new(ProducerState {
            cluster,
            accumulator: Mutex::new(Accumulator::new(transaction.is_some())),
            buffer: Arc::new(BufferUsage::new(options.buffer_bytes)),
            wake: Notify::new(),
            flushing: AtomicUsize::new(0),
            options,
            transaction,
        });
        let mut sender = JoinSet::new();
        sender.spawn(Sender::new(state.clone()).run());
        Self { state, _sender: Arc::new(sender) }
    }

    /// Queues a record for `partition` or, if that is `None`, for the partition chosen from its
    /// key. Waits until buffer memory is available; the [`Delivery`] reports the result. Within a
    /// partition, records are written in call order.
    ///
    /// # Errors
    /// Returns an error if the record is too large or its partition is not available.
    pub async fn send(
        &self,
        topic: &str,
        partition: Option<PartitionId>,
        record: &NewRecord<'_>,
    ) -> Result<Delivery, ProduceError> {
        let ProducerState { options, buffer, .. } = &*self.state;
        let size = estimate_size(record);
        let request_bytes_max = options.request_bytes_max.min(options.buffer_bytes);
        let permits = u32::try_from(size).ok().filter(|_| size <= request_bytes_max);
        let permits = permits.ok_or(ProduceError::TooLarge { size_bytes: size, request_bytes_max })?;
        let memory = buffer.memory.acquire_many(permits).await;
        let mut has_looked_up = false;
        loop {
            let appended = self.state.accumulator().append(topic, partition, record, size, options, buffer);
            if let Some(appended) = appended.filter(|appended| appended.is_ok() || has_looked_up) {
                let (delivery, wake_sender) = appended?;
                // The batch now owns the memory and will release it. The semaphore is never closed.
                if let Ok(memory) = memory {
                    memory.forget();
                }
                if wake_sender {
                    self.state.wake.notify_one();
                }
                return Ok(delivery);
            }
            // Boxed, so that this rare case does not enlarge the future of each record.
            let metadata =
                Box::pin(self.state.cluster.topic_with(topic, partition.unwrap_or_default())).await?;
            has_looked_up = true;
            self.state.accumulator().register(metadata);
        }
    }

    /// The error that is causing batches to be retried, with its partition.
    pub fn retry_reason(&self) -> Option<String> {
        let mut accumulator = self.state.accumulator();
        let failing = accumulator
            .queues()
            .find_map(|(id, _, queue)| Some((id, queue.retry_reason()?.reason().clone())));
        let (id, reason) = failing?;
        let TopicPartition { topic, partition } = accumulator.topic_partition(id)?;
        Some(format!("{topic}-{partition}: {reason}"))
    }

    /// The state that this handle shares with the sender.
    pub(super) fn state(&self) -> &Arc<ProducerState> {
        &self.state
    }

    /// Sends all queued records and waits for their results.
    pub async fn flush(&self) {
        let _flushing = FlushGuard::new(&self.state);
        self.state.wake.notify_one();
        self.state.buffer.wait_until_idle().await;
    }
}

/// Counts a flush as in progress until dropped, so that the count stays correct on cancellation.
struct FlushGuard<'a>(&'a ProducerState);

impl<'a> FlushGuard<'a> {
    fn new(state: &'a ProducerState) -> Self {
        state.flushing.fetch_add(1, Ordering::AcqRel);
        Self(state)
    }
}

impl Drop for FlushGuard<'_> {
    fn drop(&mut self) {
        self.0.flushing.fetch_sub(1, Ordering::AcqRel);
    }
}
