//! Transactional batches and transaction markers on the leader.
//!
//! All producer checks happen in the same step as the append. A check before a network round trip
//! is valid only with a [`TransactionGuard`].

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchBuilder, BatchHeader, ControlRecord, HEADER_BYTES, InvalidBatch, LeaderTime, ProducerId,
    ProducerStamp, TransactionResult,
};

use super::{AppendedBatch, BatchRead, Log, Origin, RejectedBatch, transaction_guards::TransactionGuard};
use crate::{
    derived::{Admission, MarkerAdmission, OpenTransaction, ProducerError, TransactionVersion},
    error::LogError,
};

/// The end of a transaction in one partition (WriteTxnMarkers).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionMarker {
    pub producer: ProducerId,
    /// Epoch of the marker. In version 2, it is the epoch of the next transaction.
    pub producer_epoch: i16,
    /// Whether the transaction is committed or aborted.
    pub result: TransactionResult,
    pub coordinator_epoch: i32,
    pub version: TransactionVersion,
}

impl Log {
    /// Returns a guard for a producer whose transaction begins in this partition. Next, verify with
    /// the coordinator that the partition belongs to the transaction. Then append the batch
    /// with the guard.
    ///
    /// `producer` is the producer of the refused batch.
    pub fn transaction_guard(
        &mut self,
        producer: ProducerStamp,
        version: TransactionVersion,
    ) -> TransactionGuard {
        self.guards.get(producer, version)
    }

    /// Invalidates all guards. Call this method when the role of the replica changes.
    pub fn clear_transaction_guards(&mut self) {
        self.guards.invalidate();
    }

    /// Records that a batch was refused with a retriable error before it reached the log. Later
    /// batches of the producer then get a retriable error, too, until this one arrives.
    pub fn note_refused(&mut self, producer: ProducerStamp) {
        self.guards.get(producer, TransactionVersion::V1);
    }

    /// Refuses the first attempt of an unknown producer to begin after sequence number 0.
    ///
    /// The log may have forgotten the producer. But its first batch may also be waiting at the
    /// previous leader, and could never follow this one (KAFKA-15591). Clients retry batches in
    /// their order, so a retry has no unfinished batch before it.
    pub fn check_first_attempt(&mut self, producer: ProducerStamp) -> Result<(), ProducerError> {
        let ProducerStamp { id, base_sequence: sequence, .. } = producer;
        if sequence <= 0
            || self.derived.producers.knows_sequence(producer)
            || self.guards.has_refused(producer)
        {
            return Ok(());
        }
        self.note_refused(producer);
        Err(ProducerError::MayOvertake { id, sequence })
    }

    /// Checks whether a coordinator can append a transactional batch for this producer now.
    /// Coordinator batches always start at sequence number 0, so sequence numbers are not checked.
    pub fn check_transaction(
        &self,
        producer: ProducerStamp,
        guard: Option<&TransactionGuard>,
    ) -> Result<(), ProducerError> {
        let producers = &self.derived.producers;
        producers.check_epoch(producer.id, producer.epoch)?;
        if producers.is_in_transaction(producer.id) { Ok(()) } else { self.guards.check(producer, guard) }
    }

    /// Sets the first leader epoch after the topic was last deleted and restored. A batch counts as
    /// a retry of an earlier one only if it also has the same records.
    pub fn set_restored_in(&mut self, epoch: Option<LeaderEpoch>) {
        self.restored_in = epoch;
    }

    fn restored_end(&self) -> Offset {
        let Some(restored_in) = self.restored_in else { return Offset(0) };
        let later = self.epochs().iter().find(|(epoch, _)| *epoch >= restored_in);
        later.map_or_else(|| self.log_end(), |(_, start)| *start)
    }

    /// Plans the read without which an append of `batch` or [`Log::has_batch`] would block.
    pub fn plan_retry_read(&self, producer: ProducerId, batch: &[u8]) -> Option<Box<BatchRead>> {
        if self.restored_in.is_none() && !producer.is_of_request() {
            return None;
        }
        let mut read = None;
        let _ = self.derived.producers.check_batch(
            &BatchHeader::parse(batch).ok()?,
            self.restored_end(),
            |known| {
                read = self.plan_batch_read(known.base_offset);
                true
            },
        );
        read
    }

    /// Reads the batch at `offset`. Returns its header, and whether the rest equals that of
    /// `batch`. Only retries whose first attempt is in doubt need this read.
    fn compare_stored(&self, batch: &[u8], offset: Offset) -> Option<(BatchHeader, bool)> {
        let bytes = self.read_batch(offset)?;
        let (stored, _) = Batch::split_first(&bytes).ok()?;
        let is_equal = stored.bytes().get(HEADER_BYTES..) == batch.get(HEADER_BYTES..);
        (stored.header().base_offset == offset).then(|| (*stored.header(), is_equal))
    }

    /// Whether the batch at `offset` has the records of `batch`. In case of doubt it does not,
    /// because a duplicate is better than a loss. Each attempt of a single request has a new time.
    fn has_records_of(&self, batch: &[u8], header: &BatchHeader, offset: Offset) -> bool {
        let is_request = ProducerId(header.producer_id).is_of_request();
        self.compare_stored(batch, offset).is_some_and(|(stored, is_equal)| {
            is_equal && (is_request || stored.base_timestamp_ms == header.base_timestamp_ms)
        })
    }

    /// Whether `batch` is a retry, and has the records of the batch with its sequence numbers. The
    /// timestamps may differ, because kafkajs renews them for a retry.
    ///
    /// If that batch was compacted or is below `deleted_until`, only its timestamp is left to
    /// compare. A writer who can have a forged batch removed can remove the true one, too.
    pub fn is_true_retry(&self, batch: &[u8], deleted_until: Offset) -> bool {
        let Ok(header) = BatchHeader::parse(batch) else { return false };
        let Ok(Admission::Duplicate { base_offset, timestamp_ms, .. }) =
            self.check_producer(batch, &header, None)
        else {
            return false;
        };
        let is_removed = match self.compare_stored(batch, base_offset) {
            Some((_, true)) => return true,
            Some((stored, false)) => {
                stored.record_count < header.record_count || stored.attributes.has_delete_horizon()
            }
            None => base_offset < deleted_until || self.was_ever_compacted(),
        };
        is_removed && timestamp_ms == header.max_timestamp_ms
    }

    /// Whether a client's batch is a retry of one that the log has.
    pub fn has_batch(&self, batch: &[u8]) -> bool {
        let admission = BatchHeader::parse(batch).map(|header| self.check_producer(batch, &header, None));
        matches!(admission, Ok(Ok(Admission::Duplicate { .. })))
    }

    /// Checks the epoch, the sequence number and the transaction of a client's batch.
    pub(super) fn check_producer(
        &self,
        batch: &[u8],
        header: &BatchHeader,
        guard: Option<&TransactionGuard>,
    ) -> Result<Admission, ProducerError> {
        let Some(producer) = header.producer() else { return Ok(Admission::Append) };
        let producers = &self.derived.producers;
        let checked = producers.check_batch(header, self.restored_end(), |known| {
            self.has_records_of(batch, header, known.base_offset)
        });
        let admission = match checked {
            Err(error @ ProducerError::OutOfOrder { .. }) => {
                self.guards.check_turn(producer)?;
                return Err(error);
            }
            checked => checked?,
        };
        let begins = header.attributes.is_transactional() && !producers.is_in_transaction(producer.id);
        if begins && admission == Admission::Append {
            if !producers.knows_sequence(producer) {
                self.guards.check_first_sequence(producer)?;
            }
            self.guards.check(producer, guard)?;
        } else if !header.attributes.is_transactional()
            && admission == Admission::Append
            && let Err(overtakes) = self.guards.check_turn(producer)
            // An unknown producer can begin with any sequence number.
            && !producers.knows_sequence(producer)
        {
            return Err(overtakes);
        }
        Ok(admission)
    }

    /// Appends a marker, which ends the transaction of its producer, if one is open, and fences
    /// earlier epochs. Returns `None` if the log already contains the marker, or has a higher
    /// epoch and no open transaction. That part of the log may not be replicated yet.
    ///
    /// # Errors
    /// Returns the same errors as [`Log::append`].
    pub fn append_marker(
        &mut self,
        marker: &TransactionMarker,
        epoch: LeaderEpoch,
        now: impl Into<LeaderTime>,
    ) -> Result<Result<Option<AppendedBatch>, RejectedBatch>, LogError> {
        let now = now.into();
        let stamp = ProducerStamp { id: marker.producer, epoch: marker.producer_epoch, base_sequence: -1 };
        let control = ControlRecord { result: marker.result, coordinator_epoch: marker.coordinator_epoch };
        // A response from the coordinator that is still in flight may be older than this marker.
        self.guards.end_transaction(marker.producer);
        match self.derived.producers.check_marker(stamp, control, marker.version) {
            // There is nothing to end or to fence. Any client can raise the epoch with a
            // non-transactional batch, so an error would let it block the coordinator.
            Err(ProducerError::Fenced { .. }) if !self.is_in_transaction(marker.producer) => {
                return Ok(Ok(None));
            }
            Err(error) => return Ok(Err(error.into())),
            Ok(MarkerAdmission::Duplicate) => return Ok(Ok(None)),
            Ok(MarkerAdmission::Append) => {}
        }
        let batch = match BatchBuilder::end_transaction(stamp, control, now.ms).build(Offset(0)) {
            Ok(batch) => Bytes::from(batch),
            Err(_) => return Ok(Err(InvalidBatch::Malformed("the marker cannot be encoded").into())),
        };
        let appended = self.append(&[batch], epoch, Origin::Internal, now)?.pop();
        Ok(appended.transpose())
    }

    /// Returns the oldest open transaction, which determines the last stable offset.
    pub fn oldest_transaction(&self) -> Option<OpenTransaction> {
        let (first, producer) = self.derived.transactions.oldest()?;
        let state = self.derived.producers.open_transaction(producer);
        state.filter(|open| open.first == first)
    }

    pub fn is_in_transaction(&self, producer: ProducerId) -> bool {
        self.derived.producers.is_in_transaction(producer)
    }
}
