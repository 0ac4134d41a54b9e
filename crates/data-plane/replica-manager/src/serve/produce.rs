//! Appends the batches of producers and reports when they are durable.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::{AppendedBatch, Log, Origin, RejectedBatch, TransactionGuard};
use common::{LeaderEpoch, Offset};
use replica::{AckStatus, Acks, Leader, Replica};
use runtime::connections::current_client;

use super::{
    prepare::{ClientBatch, PreparedBatch, producer_of},
    retry_read::RetryRead,
};
use crate::{
    disk_space::admission::{admit_produced, admit_to_memory},
    partition::{
        Partition, PartitionError,
        acks::{AckCondition, PendingAck},
        producer_memory::RETRIES_MS,
        state::Running,
    },
};

/// An appended batch.
#[derive(Debug)]
pub struct ProducedBatch {
    /// Offsets and timestamp of the batch.
    pub appended: AppendedBatch,
    /// The epoch in which the leader appended it.
    pub leader_epoch: LeaderEpoch,
    pub log_start: Offset,
    /// Completes when the batch has the durability that the producer requested. `None` if it
    /// already does, or if `acks=0`.
    pub ack: Option<PendingAck>,
}

impl Partition {
    /// Prepares and appends one client batch. Blocks if the batch is large, see
    /// [`ClientBatch::prepare_if_quick`].
    ///
    /// # Errors
    /// Returns [`PartitionError`]. Nothing was appended, unless the error is
    /// [`PartitionError::Storage`], in which case the outcome is unknown.
    pub fn produce(self: &Arc<Self>, batch: Bytes, acks: Acks) -> Result<ProducedBatch, PartitionError> {
        self.produce_prepared(ClientBatch::new(self, &batch).prepare()?, acks, None)
    }

    /// Appends one client batch in memory. [`ProducedBatch::ack`] completes when the batch
    /// is durable. The first batch of a transaction needs a [`guard`](Self::transaction_guard).
    ///
    /// # Errors
    /// Returns the same errors as [`produce`](Self::produce).
    pub async fn produce_async(
        self: &Arc<Self>,
        prepared: PreparedBatch,
        acks: Acks,
        guard: Option<&TransactionGuard>,
    ) -> Result<ProducedBatch, PartitionError> {
        let origin = prepared.validated.map_or(Origin::Client, Origin::Validated);
        RetryRead::repeat(self, |retry| self.append(&prepared.batch, acks, origin, None, guard, retry)).await
    }

    /// Like [`produce_async`](Self::produce_async), but blocks if a retry needs a read.
    pub(crate) fn produce_prepared(
        self: &Arc<Self>,
        prepared: PreparedBatch,
        acks: Acks,
        guard: Option<&TransactionGuard>,
    ) -> Result<ProducedBatch, PartitionError> {
        let origin = prepared.validated.map_or(Origin::Client, Origin::Validated);
        RetryRead::repeat_blocking(|retry| self.append(&prepared.batch, acks, origin, None, guard, retry))
    }

    /// Appends one batch. If `epoch` is given, it must be the current leader epoch. Starting a
    /// transaction requires a `guard`.
    pub(crate) fn append(
        self: &Arc<Self>,
        batch: &Bytes,
        acks: Acks,
        origin: Origin,
        epoch: Option<LeaderEpoch>,
        guard: Option<&TransactionGuard>,
        retry: &mut RetryRead,
    ) -> Result<ProducedBatch, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let is_client = matches!(origin, Origin::Client | Origin::Validated(_));
        if is_client && state.desired.config.read_only {
            return Err(PartitionError::ReadOnly);
        }
        let producer = producer_of(batch).filter(|_| is_client);
        let running = state.running_for(|| producer)?;
        let may_be_retry = now.monotonic_ms - running.in_role_since_ms < RETRIES_MS;
        if let Some(producer) = producer.filter(|producer| !producer.id.is_of_request()) {
            // This replica may serve the next batch. If that is out of order, librdkafka raises its
            // epoch, and writes the batches with an unknown outcome again.
            let serves = running.serving_leader(&self.services.session, now).map(drop);
            serves.inspect_err(|_| running.log.note_refused(producer))?;
            let Running { log, producers, .. } = &mut *running;
            let client = current_client();
            // With a guard, the coordinator has confirmed that the id belongs to this client.
            if guard.is_none() {
                producers.check_user(producer.id, &client.0)?;
            }
            producers.admit(&self.services.producers, log, producer, &client, now.monotonic_ms)?;
            log.check_first_attempt(producer).map_err(RejectedBatch::from)?;
        }
        let (log, leader) = running.serving_leader(&self.services.session, now)?;
        if epoch.is_some_and(|epoch| epoch != leader.leader_epoch()) {
            return Err(PartitionError::NotLeader);
        }
        let admit = || {
            leader.check_produce(acks, now.monotonic_ms)?;
            if let Some(fence) = log.fence() {
                return Err(PartitionError::NothingAppended(fence.to_string()));
            }
            if producer.is_some() && may_be_retry && leader.isr().len() > 1 && log.has_unapplied_loss() {
                let why = "lost records are being restored, and this batch may be one of them; retry";
                return Err(PartitionError::NothingAppended(why.to_owned()));
            }
            if is_client { admit_produced(self, log, leader, batch.len()) } else { admit_to_memory(self) }
        };
        admit().inspect_err(|_| producer.into_iter().for_each(|producer| log.note_refused(producer)))?;
        retry.prepare(log, producer, batch)?;
        let appended = log
            .append_guarded(batch, leader.leader_epoch(), origin, guard, now.wall)
            .map_err(|error| PartitionError::from(error).before_append())??;
        let leader_epoch = leader.leader_epoch();
        let log_start = log.log_start();
        let end = appended.last_offset + 1;
        let condition = ack_condition(log, leader, acks, end);
        if appended.duplicate
            && let Some(producer) = producer
        {
            let epoch_start = leader.epoch_start();
            let deleted_until = state.desired.tier().log_start(log_start);
            let Running { log, producers, .. } = state.running()?;
            if producers.must_compare(producer, appended.base_offset, epoch_start) {
                retry.require(log.plan_batch_read(appended.base_offset))?;
            }
            let is_retry = || log.is_true_retry(batch, deleted_until);
            let checked = producers.check_duplicate(producer, appended.base_offset, epoch_start, is_retry);
            checked.map_err(RejectedBatch::from)?;
        }
        // Added before the lock is released, because a flush thread could complete it at once.
        let ack = condition.map(|condition| state.acks.add(condition, end, now.monotonic_ms));
        self.handle_append(&mut state);
        Ok(ProducedBatch { appended, leader_epoch, log_start, ack })
    }

    /// Returns the error for a producer whose timeout expires before its batch is committed.
    pub fn ack_timeout_error(&self) -> PartitionError {
        match self.lock().running() {
            _ if self.disk().is_stalled() => self.stall_error(),
            Ok(Running { replica: Replica::Leader(leader), .. }) if leader.is_under_min_isr() => {
                PartitionError::NotEnoughReplicasAfterAppend
            }
            _ => PartitionError::TimedOut,
        }
    }
}

/// Returns what must happen before the records below `end` are acknowledged, if anything.
pub(crate) fn ack_condition(log: &Log, leader: &Leader, acks: Acks, end: Offset) -> Option<AckCondition> {
    match acks {
        Acks::None => None,
        Acks::Leader => (log.acknowledged() < end).then_some(AckCondition::LocalLog),
        Acks::All => (leader.ack_status(Offset(end.0 - 1)) != AckStatus::Committed)
            .then_some(AckCondition::HighWatermark),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use commit_log::{ProducerError, disk::sim::SimDisk};
    use record_batch::{BatchBuilder, ProducerId, ProducerStamp};

    use super::*;
    use crate::{
        recovery::repair::Replacement,
        testing::{SyncNow as _, leader_with},
    };

    /// A batch of one producer. Four of them fill a segment.
    fn batch(base_sequence: i32, offset: i64) -> Bytes {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
        let mut builder = BatchBuilder::default().producer(stamp);
        builder.record(1_000, None, Some(&[7; 900]));
        builder.build(Offset(offset)).unwrap().into()
    }

    /// A leader whose log lost the second batch of a producer before its producer state was stored.
    fn leader_with_lost_batch(isr: &[i32]) -> Arc<Partition> {
        let disk = SimDisk::new();
        let settings = [("segment.bytes", "4096")];
        let partition = leader_with(&disk, &settings, isr);
        for sequence in 0..6 {
            partition.produce(batch(sequence, 0), Acks::All).unwrap();
            while partition.flush() {}
        }
        let first_segment = Path::new("orders-0").join("00000000000000000000.log");
        disk.damage(&first_segment, |bytes| bytes[batch(0, 0).len() + 100] ^= 1).unwrap();
        leader_with(&disk, &settings, isr)
    }

    /// Returns the number of offsets that `read_committed` consumers cannot read, if all replicas
    /// have the log.
    fn held_back(partition: &Partition) -> i64 {
        let mut state = partition.lock();
        let log = &state.running().unwrap().log;
        log.log_end() - log.last_stable(log.log_end())
    }

    #[test]
    fn idempotent_batches_are_refused_until_lost_records_are_restored() {
        let partition = leader_with_lost_batch(&[1, 2]);
        assert_eq!(crate::testing::missing_range(&partition), Some(Offset(1)..Offset(2)));
        let send = |sequence| partition.produce(batch(sequence, 0), Acks::All);
        assert!(matches!(send(1), Err(PartitionError::NothingAppended(_))));
        assert!(matches!(send(6), Err(PartitionError::NothingAppended(_))), "batches stay in order");
        let unnumbered = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        assert!(
            partition.produce(unnumbered, Acks::All).is_ok(),
            "a batch without a sequence number cannot be recognized"
        );
        partition.run_periodic(0);
        assert!(held_back(&partition) >= 5, "a transaction may have ended in the lost batch");
        Replacement { range: Offset(1)..Offset(2), records: batch(1, 1), is_compacted: false }
            .install(&partition)
            .unwrap();
        assert_eq!(crate::testing::missing_range(&partition), None);
        assert_eq!(held_back(&partition), 0);
        let again = send(1).unwrap().appended;
        assert!(again.duplicate && again.base_offset == Offset(1));
        assert!(!send(6).unwrap().appended.duplicate);
    }

    #[test]
    fn a_batch_does_not_overtake_a_refused_one() {
        let partition = leader_with_lost_batch(&[1, 2]);
        let send = |base_sequence| {
            let stamp = ProducerStamp { id: ProducerId(8), epoch: 0, base_sequence };
            let mut builder = BatchBuilder::default().producer(stamp);
            let batch = builder.record(1_000, None, None).build(Offset(0)).unwrap();
            partition.produce(batch.into(), Acks::All).unwrap_err()
        };
        assert!(matches!(send(0), PartitionError::NothingAppended(_)));
        Replacement { range: Offset(1)..Offset(2), records: batch(1, 1), is_compacted: false }
            .install(&partition)
            .unwrap();
        assert_eq!(crate::testing::missing_range(&partition), None);
        let refused = ProducerError::EarlierBatchRefused { id: ProducerId(8), sequence: 1, expected: 0 };
        assert_eq!(send(1), PartitionError::Refused(refused.into()));
    }

    #[test]
    fn a_batch_does_not_overtake_one_that_arrived_before_the_election() {
        let partition = leader_with(&SimDisk::new(), &[], &[1]);
        let replicas = [common::BrokerId(2), crate::testing::ME];
        let follower = crate::testing::partition(&SimDisk::new(), &[].into(), &[], &replicas, &replicas);
        let swap_roles = || {
            let (mut one, mut other) = (partition.lock(), follower.lock());
            std::mem::swap(&mut one.running().unwrap().replica, &mut other.running().unwrap().replica);
        };
        let send = |sequence| partition.produce(batch(sequence, 0), Acks::All).err();
        assert_eq!(send(0), None);
        swap_roles();
        assert_eq!(send(1), Some(PartitionError::NotLeader));
        swap_roles();
        let refused = ProducerError::EarlierBatchRefused { id: ProducerId(7), sequence: 2, expected: 1 };
        assert_eq!([2, 1, 2].map(send), [Some(PartitionError::Refused(refused.into())), None, None]);
    }

    #[tokio::test]
    async fn a_retry_is_compared_with_a_batch_that_is_only_on_disk() {
        let partition = leader_with(&SimDisk::new(), &[], &[1]);
        partition.produce(batch(0, 0), Acks::All).unwrap();
        while partition.flush() {}
        partition.lock().running().unwrap().log.set_restored_in(Some(LeaderEpoch(1)));
        partition.lock().running().unwrap().log.release_memory();
        let mut other = BatchBuilder::default().producer(producer_of(&batch(0, 0)).unwrap());
        let other = other.record(1_000, None, None).build(Offset(0)).unwrap().into();
        for (sent, is_retry) in [(batch(0, 0), true), (other, false)] {
            let prepared = ClientBatch::new(&partition, &sent).prepare().unwrap();
            let produced = partition.produce_async(prepared, Acks::All, None).await.unwrap();
            assert_eq!(produced.appended.duplicate, is_retry);
        }
    }

    #[test]
    fn lost_records_do_not_block_producers_without_another_replica() {
        let partition = leader_with_lost_batch(&[1]);
        assert!(crate::testing::missing_range(&partition).is_some());
        assert!(partition.produce(batch(6, 0), Acks::All).is_ok());
        assert!(held_back(&partition) >= 5);
        partition.run_periodic(0);
        assert_eq!(held_back(&partition), 0, "the loss is final");
    }
}
