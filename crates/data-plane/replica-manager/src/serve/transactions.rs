//! Transactional batches and transaction markers.
//!
//! The first batch of each transaction in this partition needs a guard, which the transaction
//! coordinator has to confirm:
//!
//! ```text
//! transaction_guard(producer) -> guard
//!   ... ask the coordinator ...
//! produce_async(batch, guard)
//! ```
//!
//! With [`ProducerError::TransactionEnding`], the marker of the last transaction has not arrived
//! yet. [`Partition::await_marker`] waits for it.

use std::sync::Arc;

use commit_log::{ProducerError, TransactionGuard, TransactionMarker, TransactionVersion};
use common::LeaderEpoch;
use record_batch::{ProducerId, ProducerStamp};
use replica::Acks;
use runtime::connections::current_client;
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::produce::ack_condition;
use crate::partition::{Partition, PartitionError, PartitionEvent, acks::PendingAck, state::Running};

impl Partition {
    /// Returns a guard for the transaction of this producer. Verify the transaction with its
    /// coordinator after this call, not before. Returns `None` if the transaction is already open
    /// here.
    ///
    /// # Errors
    /// Returns [`PartitionError::Refused`] if the producer is fenced or its last transaction is
    /// still ending, [`PartitionError::NothingAppended`] if the client exceeds its
    /// share of producers, and [`PartitionError::NotLeader`].
    pub fn transaction_guard(
        &self,
        producer: ProducerStamp,
        version: TransactionVersion,
    ) -> Result<Option<TransactionGuard>, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let running = state.running_for(|| Some(producer))?;
        let serving = running.serving_leader(&self.services.session, now).map(drop);
        let Running { log, producers, .. } = running;
        let pools = &self.services.producers;
        producers.update(pools, log);
        if let Err(refused) = serving {
            // This broker may have become the leader by the time the connection's next batch
            // arrives.
            log.transaction_guard(producer, version);
            return Err(refused);
        }
        match log.check_transaction(producer, None) {
            Ok(()) => Ok(None),
            Err(ProducerError::Unverified { .. }) => {
                if version == TransactionVersion::V1 {
                    log.check_first_attempt(producer)
                        .map_err(|error| PartitionError::Refused(error.into()))?;
                }
                // After a refusal, the unused guard keeps the order of the producer's batches.
                let guard = log.transaction_guard(producer, version);
                let client = current_client();
                pools.admit_transaction(&client)?;
                // The id of another user passes to this one only after the coordinator's check.
                if producers.check_user(producer.id, &client.0).is_ok() {
                    producers.admit(pools, log, producer, &client, now.monotonic_ms)?;
                }
                Ok(Some(guard))
            }
            Err(error) => {
                if let ProducerError::TransactionEnding { .. } = error {
                    // Later batches must not overtake this one once the marker arrives.
                    log.transaction_guard(producer, version);
                }
                Err(PartitionError::Refused(error.into()))
            }
        }
    }

    /// Ends the transaction of a producer in this partition. If `epoch` is given, it must be the
    /// current leader epoch. The marker is committed once the returned acknowledgement completes.
    /// If none is returned, the marker is already committed. This also applies to a marker that was
    /// written earlier.
    ///
    /// # Errors
    /// Returns [`PartitionError`]. The coordinator sends the marker again.
    pub fn write_marker(
        self: &Arc<Self>,
        marker: &TransactionMarker,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Option<PendingAck>, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let (log, leader) = state.running()?.serving_leader(&self.services.session, now)?;
        if epoch.is_some_and(|epoch| epoch != leader.leader_epoch()) {
            return Err(PartitionError::NotLeader);
        }
        leader.check_produce(Acks::All, now.monotonic_ms)?;
        if let Some(fence) = log.fence() {
            return Err(PartitionError::Storage(fence.to_string()).before_append());
        }
        if log.awaits_restore() {
            let why = "lost records are being restored, and the marker may be one of them; retry";
            return Err(PartitionError::NothingAppended(why.to_owned()));
        }
        let appended = log
            .append_marker(marker, leader.leader_epoch(), now.wall)
            .map_err(|error| PartitionError::from(error).before_append())??;
        // The position of an earlier marker is not known, but it is below the end of the log.
        let log_end = log.log_end();
        let end = appended.map_or(log_end, |appended| appended.last_offset + 1);
        let condition = ack_condition(log, leader, Acks::All, end);
        let ack = condition.map(|condition| state.acks.add(condition, end, now.monotonic_ms));
        if marker.result == record_batch::TransactionResult::Abort {
            let Running { log, producers, .. } = state.running()?;
            producers.update_aborted(&self.services.producers, log, Some(marker.producer));
        }
        self.handle_append(&mut state);
        Ok(ack)
    }

    /// Waits until the producer has no open transaction in this partition. Returns `false` if
    /// `until` passes first, or if this broker no longer leads.
    pub async fn await_marker(&self, producer: ProducerId, until: Instant) -> bool {
        let appended = Arc::new(Notify::new());
        let _watch = self.watch(PartitionEvent::Appended, &appended);
        loop {
            match self.is_in_transaction(producer) {
                Ok(true) => {}
                Ok(false) => return true,
                Err(_) => return false,
            }
            if timeout_at(until, appended.notified()).await.is_err() {
                return false;
            }
        }
    }

    fn is_in_transaction(&self, producer: ProducerId) -> Result<bool, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let (log, _) = state.running()?.serving_leader(&self.services.session, now)?;
        Ok(log.is_in_transaction(producer))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use commit_log::{RejectedBatch, TransactionVersion::V2, disk::sim::SimDisk};
    use common::{BrokerId, Offset};
    use record_batch::{BatchBuilder, TransactionResult};
    use replica::{Isolation, LeaderResponse};

    use super::*;
    use crate::{
        partition::state::DesiredState,
        replication::follow::NextFetch,
        serve::{
            fetch::Reader,
            offsets::{OffsetLookup, OffsetSpec},
            prepare::ClientBatch,
        },
        testing::{ME, SyncNow as _, leader, partition},
    };

    fn stamp(epoch: i16, base_sequence: i32) -> ProducerStamp {
        ProducerStamp { id: ProducerId(7), epoch, base_sequence }
    }

    fn batch(producer: ProducerStamp) -> Bytes {
        let mut builder = BatchBuilder::default().producer(producer).transactional();
        builder.record(1_000, Some(b"key"), Some(b"value")).build(Offset(0)).unwrap().into()
    }

    fn send(
        partition: &Arc<Partition>,
        producer: ProducerStamp,
        guard: Option<&TransactionGuard>,
    ) -> Result<Offset, PartitionError> {
        let prepared = ClientBatch::new(partition, &batch(producer)).prepare()?;
        let produced = partition.produce_prepared(prepared, Acks::All, guard)?;
        while partition.flush() {}
        Ok(produced.appended.base_offset)
    }

    fn marker(producer_epoch: i16, result: TransactionResult) -> TransactionMarker {
        let producer = ProducerId(7);
        TransactionMarker { producer, producer_epoch, result, coordinator_epoch: 1, version: V2 }
    }

    fn latest(partition: &Arc<Partition>, isolation: Isolation) -> Offset {
        match partition.offset(OffsetSpec::Latest, isolation, None).unwrap() {
            OffsetLookup::Known(offset, _) => offset,
            OffsetLookup::Search(_) => panic!("the end of the log needs no search"),
        }
    }

    fn is_unverified(error: &PartitionError) -> bool {
        matches!(error, PartitionError::Refused(RejectedBatch::Producer(ProducerError::Unverified { .. })))
    }

    #[test]
    fn consumers_read_a_transaction_after_its_marker_is_committed() {
        let partition = leader(&SimDisk::new(), &[]);
        assert!(is_unverified(&send(&partition, stamp(0, 0), None).unwrap_err()));
        let guard = partition.transaction_guard(stamp(0, 0), V2).unwrap();
        assert_eq!(send(&partition, stamp(0, 0), guard.as_ref()), Ok(Offset(0)));
        assert!(partition.transaction_guard(stamp(0, 1), V2).unwrap().is_none(), "the transaction is open");
        assert_eq!(latest(&partition, Isolation::ReadCommitted), Offset(0));
        assert_eq!(latest(&partition, Isolation::ReadUncommitted), Offset(1));
        let mut ack = partition.write_marker(&marker(1, TransactionResult::Abort), None).unwrap().unwrap();
        let mut repeated =
            partition.write_marker(&marker(1, TransactionResult::Abort), None).unwrap().unwrap();
        assert!(ack.try_recv().is_err() && repeated.try_recv().is_err(), "the marker is not durable");
        while partition.flush() {}
        assert_eq!((ack.try_recv(), repeated.try_recv()), (Ok(Ok(())), Ok(Ok(()))));
        assert!(partition.write_marker(&marker(1, TransactionResult::Abort), None).unwrap().is_none());
        assert_eq!(latest(&partition, Isolation::ReadCommitted), Offset(2));
        let reader = Reader {
            isolation: Isolation::ReadCommitted,
            leader_epoch: None,
            last_fetched_epoch: None,
            from_follower: false,
        };
        let aborted = |from| partition.plan_read(reader, from, 1).unwrap().read().unwrap().aborted.unwrap();
        assert_eq!(aborted(Offset(0)).len(), 1);
        assert_eq!(aborted(Offset(2)), []);
    }

    /// After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka can lose half a transaction (its issue 3575).
    #[test]
    fn a_batch_does_not_overtake_one_that_was_refused_before_the_election() {
        let replicas = [BrokerId(2), ME];
        let follower = partition(&SimDisk::new(), &Default::default(), &[], &replicas, &replicas);
        assert_eq!(follower.transaction_guard(stamp(0, 0), V2).unwrap_err(), PartitionError::NotLeader);
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let other = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(1), log_start: Offset(0) };
        follower.apply_fetch(&position, &response, &other).unwrap();
        let DesiredState { mut metadata, config } = follower.lock().desired.clone();
        (metadata.partition.leader, metadata.partition.leader_epoch) = (Some(ME), LeaderEpoch(1));
        follower.assign(DesiredState { metadata, config });

        let begin = |sequence| {
            let guard = follower.transaction_guard(stamp(0, sequence), V2).unwrap();
            send(&follower, stamp(0, sequence), guard.as_ref())
        };
        let refused = ProducerError::EarlierBatchRefused { id: ProducerId(7), sequence: 1, expected: 0 };
        assert_eq!(begin(1), Err(PartitionError::Refused(refused.into())));
        assert_eq!((begin(0), begin(1)), (Ok(Offset(1)), Ok(Offset(2))));
    }

    #[test]
    fn a_batch_does_not_overtake_one_that_waits_at_the_previous_leader() {
        for is_transactional in [false, true] {
            let write = |partition: &Arc<Partition>, sequence| {
                let producer = stamp(0, sequence);
                if is_transactional {
                    let guard = partition.transaction_guard(producer, TransactionVersion::V1)?;
                    return send(partition, producer, guard.as_ref());
                }
                let batch = BatchBuilder::default().producer(producer).record(0, None, None).build(Offset(0));
                partition.produce(batch.unwrap().into(), Acks::All).map(|it| it.appended.base_offset)
            };
            let offsets = |sequences: [i32; 5]| {
                let partition = leader(&SimDisk::new(), &[]);
                sequences.map(|sequence| write(&partition, sequence).map_or(-1, |offset| offset.0))
            };
            assert_eq!(offsets([2, 1, 0, 1, 2]), [-1, -1, 0, 1, 2]);
            assert_eq!(offsets([5, 6, 5, 6, 7]), [-1, -1, 0, 1, 2], "a forgotten producer continues");
        }
    }

    #[tokio::test]
    async fn the_next_transaction_waits_for_the_marker() {
        let partition = leader(&SimDisk::new(), &[]);
        let guard = partition.transaction_guard(stamp(0, 0), V2).unwrap();
        send(&partition, stamp(0, 0), guard.as_ref()).unwrap();
        let refused = partition.transaction_guard(stamp(1, 0), V2).unwrap_err();
        assert!(matches!(
            refused,
            PartitionError::Refused(RejectedBatch::Producer(ProducerError::TransactionEnding { .. }))
        ));
        assert!(!partition.await_marker(ProducerId(7), Instant::now()).await);
        let waiting = partition.await_marker(ProducerId(7), Instant::now() + Duration::from_secs(60));
        let writing = async { partition.write_marker(&marker(1, TransactionResult::Commit), None).is_ok() };
        assert_eq!(tokio::join!(waiting, writing), (true, true));
        let guard = partition.transaction_guard(stamp(1, 0), V2).unwrap();
        assert_eq!(send(&partition, stamp(1, 0), guard.as_ref()), Ok(Offset(2)));
    }
}
