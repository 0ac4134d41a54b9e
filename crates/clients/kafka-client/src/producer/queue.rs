//! The batches of one partition: their order, retries and sequence numbers. No I/O.
//!
//! Batches are sent in creation order. A batch that must be retried goes back to its original
//! position, and nothing is sent until all in-flight requests have completed. This restores the
//! order, regardless of each batch's result.
//!
//! An idempotent producer numbers its records (KIP-98). A batch keeps its sequence numbers as long
//! as it may have been written with them. If the broker rejects the oldest batch's numbers, either
//! earlier batches have expired or the broker has lost the producer's state. The producer then
//! bumps its epoch and renumbers all queued batches (KIP-360).

use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use common::{Mutant, Offset};
use record_batch::{Batch as BatchView, BatchBuilder, BuildError, NewRecord, ProducerId, ProducerStamp};
use tokio::time::{Duration, Instant};

use super::delivery::{BatchCompletion, Delivery, LastError};

/// The number of recent batches that a broker remembers per producer and partition to detect
/// duplicates. A batch is sent only if it is within this many batches of the oldest unfinished one.
/// After a leader change, that oldest batch may still be pending at the former leader, and the new
/// leader must recognize its retry regardless of what it has written since.
const DEDUPLICATED_BATCHES: u64 = 5;

/// The id and epoch of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProducerIdentity {
    pub(super) id: ProducerId,
    pub(super) epoch: i16,
}

/// A batch of records for one partition.
#[derive(Debug)]
pub(super) struct Batch {
    /// The position in the queue; later batches have higher numbers.
    number: u64,
    content: Content,
    records: i32,
    /// The estimated size of the records before compression.
    pub(super) size: usize,
    /// The sequence numbers, assigned when the batch is first sent.
    stamp: Option<ProducerStamp>,
    /// When the first record was added.
    pub(super) created: Instant,
    pub(super) completion: BatchCompletion,
    /// Dropped with the batch, when its result is known. See [`PartitionQueue::unfinished`].
    unfinished: Arc<()>,
}

#[derive(Debug)]
enum Content {
    Records(BatchBuilder),
    /// The encoded batch.
    Bytes(Bytes),
}

impl Batch {
    /// Returns the encoded batch.
    pub(super) fn bytes(&mut self) -> Result<Bytes, BuildError> {
        if let Content::Records(builder) = &mut self.content {
            let mut builder = std::mem::take(builder);
            if let Some(stamp) = self.stamp {
                builder = builder.producer(stamp);
            }
            self.content = Content::Bytes(builder.build(Offset(0))?.into());
        }
        match &self.content {
            Content::Bytes(bytes) => Ok(bytes.clone()),
            Content::Records(_) => Ok(Bytes::new()),
        }
    }

    /// Removes the sequence numbers, so that new ones are assigned.
    fn clear_stamp(&mut self) {
        self.stamp = None;
    }

    fn set_stamp(&mut self, stamp: ProducerStamp) {
        self.stamp = Some(stamp);
        if let Content::Bytes(bytes) = &self.content
            && let Ok((batch, _)) = BatchView::split_first(bytes)
        {
            self.content = Content::Bytes(batch.with_producer(stamp).into());
        }
    }
}

/// A batch that still accepts records.
#[derive(Debug)]
struct OpenBatch {
    builder: BatchBuilder,
    bytes: usize,
    created: Instant,
    completion: BatchCompletion,
}

/// The producer identity and the next sequence number of a partition.
#[derive(Debug, Clone, Copy)]
struct SequenceState {
    identity: ProducerIdentity,
    next_number: i32,
}

/// When the next batch can be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Readiness {
    /// The queue is empty, or the next batch must wait for batches in flight.
    NotReady,
    /// Now.
    Ready,
    /// At this time.
    ReadyAt(Instant),
}

/// The batches of one partition.
#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    open: Option<OpenBatch>,
    /// Complete batches, and batches to retry.
    waiting: VecDeque<Batch>,
    in_flight: usize,
    /// Numbers of the batches that were sent and may still need a retry, oldest first. The weak
    /// reference expires when the batch is finished.
    unfinished: VecDeque<(u64, Weak<()>)>,
    /// Set when a batch must be retried. All in-flight batches must complete before sending
    /// resumes.
    is_recovering: bool,
    /// Send one batch at a time until one is written. This is necessary in three cases:
    ///
    /// - No batch has been written with this producer identity. The broker accepts any sequence
    ///   number from an unknown producer, so it must not receive a later batch before the first.
    ///   See [`forget_sequence`](Self::forget_sequence) for an exception.
    /// - A batch was out of order.
    /// - The next batch is a retry. The broker remembers only [`DEDUPLICATED_BATCHES`]. If others
    ///   were written between the retries, it would not recognize a duplicate.
    one_at_a_time: bool,
    not_before: Option<Instant>,
    /// Consecutive failures. Batches that were in flight at the same time count once.
    failures: u32,
    created_batches: u64,
    sequence: Option<SequenceState>,
    /// The last error of a batch or of its broker.
    pub(super) last_error: Option<LastError>,
}

impl PartitionQueue {
    /// Adds a record to the open batch or to a new one. The flag is true if the sender must be
    /// woken.
    #[allow(
        clippy::too_many_arguments,
        reason = "called for each record; a parameter struct would only be taken apart again"
    )]
    pub(super) fn append(
        &mut self,
        record: &NewRecord<'_>,
        size: usize,
        batch_bytes: usize,
        builder: impl FnOnce() -> BatchBuilder,
        now: Instant,
        completion: impl FnOnce() -> BatchCompletion,
    ) -> (Delivery, bool) {
        let is_full = self.open.as_ref().is_some_and(|open| open.bytes + size > batch_bytes);
        if is_full {
            self.close_batch();
        }
        let is_new = self.open.is_none();
        let open = self.open.get_or_insert_with(|| OpenBatch {
            builder: builder(),
            bytes: 0,
            created: now,
            completion: completion(),
        });
        let index = open.builder.record_count();
        open.builder.push(record);
        open.bytes += size;
        let delivery = open.completion.add_record(index, size);
        if open.bytes >= batch_bytes {
            self.close_batch();
        }
        (delivery, is_new || is_full)
    }

    fn close_batch(&mut self) {
        if let Some(OpenBatch { builder, bytes: size, created, completion }) = self.open.take() {
            let records = builder.record_count();
            let content = Content::Records(builder);
            let number = self.created_batches;
            self.created_batches += 1;
            self.waiting.push_back(Batch {
                number,
                content,
                records,
                size,
                stamp: None,
                created,
                completion,
                unfinished: Arc::default(),
            });
        }
    }

    /// When the next batch can be sent. `linger` is how long an open batch waits for more records.
    pub(super) fn readiness(&self, now: Instant, linger: Duration) -> Readiness {
        if (self.is_recovering || self.one_at_a_time) && self.in_flight > 0 {
            return Readiness::NotReady;
        }
        let is_limited = self.sequence.is_some() && !Mutant::LimitBatchesPerLeader.is_active();
        if is_limited && !self.can_deduplicate_oldest() {
            return Readiness::NotReady;
        }
        let complete = (!self.waiting.is_empty()).then_some(now);
        let Some(at) = complete.or_else(|| self.open.as_ref().map(|open| open.created + linger)) else {
            return Readiness::NotReady;
        };
        let at = self.not_before.map_or(at, |not_before| at.max(not_before));
        if at <= now { Readiness::Ready } else { Readiness::ReadyAt(at) }
    }

    /// Whether a broker could still deduplicate the oldest unfinished batch after writing the next
    /// one.
    fn can_deduplicate_oldest(&self) -> bool {
        let next = self.waiting.front().map_or(self.created_batches, |batch| batch.number);
        let oldest = self.unfinished.iter().find(|(_, batch)| batch.strong_count() > 0);
        oldest.is_none_or(|(oldest, _)| next < oldest + DEDUPLICATED_BATCHES)
    }

    /// Removes the next batch to send it. Call this when [`readiness`](Self::readiness) allows it.
    /// With an `identity`, the batch gets sequence numbers; a partition that already has an
    /// identity keeps it.
    pub(super) fn take_batch(&mut self, identity: Option<ProducerIdentity>) -> Option<Batch> {
        if self.waiting.is_empty() {
            self.close_batch();
        }
        let mut batch = self.waiting.pop_front()?;
        if self.in_flight == 0 {
            self.is_recovering = false;
        }
        self.not_before = None;
        self.one_at_a_time |= batch.stamp.is_some();
        if batch.stamp.is_none()
            && let Some(identity) = identity
        {
            self.one_at_a_time |= self.sequence.is_none();
            let sequence = self.sequence.get_or_insert(SequenceState { identity, next_number: 0 });
            let ProducerIdentity { id, epoch } = sequence.identity;
            let base_sequence = sequence.next_number;
            sequence.next_number = sequence_after(base_sequence, batch.records);
            batch.set_stamp(ProducerStamp { id, epoch, base_sequence });
        }
        self.in_flight += 1;
        self.unfinished.retain(|(_, batch)| batch.strong_count() > 0);
        if self.unfinished.back().is_none_or(|(last, _)| *last < batch.number) {
            self.unfinished.push_back((batch.number, Arc::downgrade(&batch.unfinished)));
        }
        Some(batch)
    }

    /// Records that a batch in flight was written.
    pub(super) fn batch_written(&mut self) {
        self.one_at_a_time = false;
        self.batch_finished();
    }

    /// Records that a batch in flight needs no retry.
    pub(super) fn batch_finished(&mut self) {
        self.failures = 0;
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// The consecutive failure count that would result if an in-flight batch failed now.
    pub(super) fn failures(&self) -> u32 {
        self.failures.saturating_add(u32::from(!self.is_recovering))
    }

    /// The last error, if a batch must be retried because of it.
    pub(super) fn retry_reason(&self) -> Option<&LastError> {
        let is_retrying = self.failures > 0 && (self.in_flight > 0 || !self.waiting.is_empty());
        self.last_error.as_ref().filter(|_| is_retrying)
    }

    /// Puts an in-flight batch back in its original position, to be retried no earlier than
    /// `not_before`.
    pub(super) fn requeue(&mut self, batch: Batch, not_before: Instant) {
        self.failures = self.failures();
        self.in_flight = self.in_flight.saturating_sub(1);
        let index = self.waiting.partition_point(|other| other.number < batch.number);
        self.waiting.insert(index, batch);
        self.is_recovering = true;
        self.not_before = self.not_before.max(Some(not_before));
    }

    /// Requeues a batch for which the broker expects different sequence numbers. Returns whether it
    /// is the oldest batch. If so, retrying earlier batches cannot help, and the partition needs
    /// new numbers.
    pub(super) fn requeue_out_of_order(&mut self, batch: Batch, not_before: Instant) -> bool {
        let is_oldest = self.is_oldest(&batch);
        self.one_at_a_time = true;
        self.requeue(batch, not_before);
        is_oldest
    }

    /// Whether this in-flight batch is the oldest: no earlier batch is waiting or in flight.
    pub(super) fn is_oldest(&self, batch: &Batch) -> bool {
        self.in_flight <= 1 && self.waiting.front().is_none_or(|other| other.number > batch.number)
    }

    /// The producer identity of the partition's sequence numbers.
    pub(super) fn identity(&self) -> Option<ProducerIdentity> {
        self.sequence.map(|sequence| sequence.identity)
    }

    /// Restarts the sequence numbers at 0 with a new identity. No batch may be in flight.
    pub(super) fn restart_sequence(&mut self, identity: ProducerIdentity) {
        self.sequence = Some(SequenceState { identity, next_number: 0 });
        self.one_at_a_time = true;
        self.waiting.iter_mut().for_each(Batch::clear_stamp);
    }

    /// Resets the sequence numbers. The next batch gets an identity and starts at 0. All batches
    /// must have finished before this is called.
    ///
    /// `checked` is the next identity, given only if brokers require its first batch to start at 0
    /// (KIP-890). Later batches then cannot overtake the first, so they need not wait for its
    /// response.
    pub(super) fn forget_sequence(&mut self, checked: Option<ProducerIdentity>) {
        let identity = self.sequence.and(checked);
        self.sequence = identity.map(|identity| SequenceState { identity, next_number: 0 });
    }

    /// Removes waiting batches that were created at `deadline` or earlier.
    pub(super) fn take_expired(&mut self, deadline: Instant) -> Vec<Batch> {
        if self.open.as_ref().is_some_and(|open| open.created <= deadline) {
            self.close_batch();
        }
        let mut expired = Vec::new();
        while self.waiting.front().is_some_and(|batch| batch.created <= deadline) {
            expired.extend(self.waiting.pop_front());
        }
        expired
    }

    /// When the oldest waiting batch was created.
    pub(super) fn oldest_batch_time(&self) -> Option<Instant> {
        let waiting = self.waiting.front().map(|batch| batch.created);
        waiting.or_else(|| self.open.as_ref().map(|open| open.created))
    }
}

/// The sequence number after a batch. Sequence numbers wrap from 2^31-1 to 0.
fn sequence_after(base: i32, records: i32) -> i32 {
    let next = (i64::from(base) + i64::from(records)) % (i64::from(i32::MAX) + 1);
    i32::try_from(next).unwrap_or_default()
}

/// Estimates the size of a record in a batch. The estimate is never too low.
pub fn estimate_size(record: &NewRecord<'_>) -> usize {
    /// Length, attributes, timestamp, offset, key length, value length, number of headers.
    const FIXED_BYTES: usize = 5 + 1 + 10 + 5 + 5 + 5 + 5;
    const HEADER_FIXED_BYTES: usize = 5 + 5;
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers =
        record.headers.iter().map(|header| HEADER_FIXED_BYTES + header.key.len() + length(header.value));
    FIXED_BYTES + length(record.key) + length(record.value) + headers.sum::<usize>()
}

#[cfg(test)]
mod tests;
