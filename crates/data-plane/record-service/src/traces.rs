//! Remembers which clients wrote the latest batches. The log itself has only the ids of idempotent
//! producers.
//!
//! Tracing is always on, because operators ask about a record only after it was written. It is
//! cheap: each batch takes one rarely contended lock, with no allocation and no clock read.

use std::sync::Arc;

use common::{LeaderEpoch, Offset, PartitionId, TopicId};
use replica_manager::{PartitionHistory, PartitionName, ProducedBatch};
use runtime::clock::{self, MonotonicClock};
use tokio::time::Instant;

use crate::clients::ClientIdentity;

/// A batch that this broker has received from a client.
#[derive(Debug, Clone)]
pub struct BatchTrace {
    pub topic_id: TopicId,
    pub partition: PartitionId,
    /// The epoch in which this broker led the partition.
    pub leader_epoch: LeaderEpoch,
    pub first: Offset,
    pub last: Offset,
    /// When its request arrived, in Unix milliseconds.
    pub received_at_ms: u64,
    /// The arrival time on the monotonic clock.
    pub arrived: Instant,
    pub writer: Arc<ClientIdentity>,
}

/// The latest batches written to a subset of a topic's partitions.
#[derive(Debug, Clone)]
pub struct RecentBatches {
    /// The period in which they were written, in ms. Never 0.
    pub period_ms: u64,
    /// The batches, newest first.
    pub batches: Vec<BatchTrace>,
}

/// The latest batches of all partitions. They use up to 17 MB, or 150 MB if each batch comes from a
/// different client. A memory limit lowers their number.
#[derive(Debug)]
pub struct Traces {
    clock: MonotonicClock,
    history: PartitionHistory<StoredBatch>,
}

/// A stored batch trace. Its arrival time is converted to wall clock time only when it is read.
#[derive(Debug)]
struct StoredBatch {
    topic_id: TopicId,
    partition: PartitionId,
    leader_epoch: LeaderEpoch,
    first: Offset,
    last: Offset,
    /// When the request arrived.
    arrived: Instant,
    writer: Arc<ClientIdentity>,
}

impl StoredBatch {
    /// `started_at_ms` is the wall clock time at which `clock` was 0.
    fn to_trace(&self, clock: MonotonicClock, started_at_ms: u64) -> BatchTrace {
        BatchTrace {
            topic_id: self.topic_id,
            partition: self.partition,
            leader_epoch: self.leader_epoch,
            first: self.first,
            last: self.last,
            received_at_ms: started_at_ms.saturating_add(clock.ms_at(self.arrived)),
            arrived: self.arrived,
            writer: Arc::clone(&self.writer),
        }
    }
}

impl Default for Traces {
    fn default() -> Self {
        Self { clock: MonotonicClock::start(), history: PartitionHistory::default() }
    }
}

impl Traces {
    /// Remembers which client wrote a new batch, and evicts the oldest batch if there are too many.
    /// `arrived` is when its request arrived.
    pub fn add(
        &self,
        partition: &PartitionName,
        batch: &ProducedBatch,
        writer: Arc<ClientIdentity>,
        arrived: Instant,
    ) {
        self.history.add(partition, || StoredBatch {
            topic_id: partition.topic_id,
            partition: partition.partition,
            leader_epoch: batch.leader_epoch,
            first: batch.appended.base_offset,
            last: batch.appended.last_offset,
            arrived,
            writer,
        });
    }

    /// Returns the latest batch that was written at this offset.
    pub fn find(&self, partition: &PartitionName, offset: Offset) -> Option<BatchTrace> {
        let is_here = |batch: &&StoredBatch| {
            (batch.first..=batch.last).contains(&offset)
                && batch.partition == partition.partition
                && batch.topic_id == partition.topic_id
        };
        let started_at_ms = self.started_at_ms();
        let list = self.history.list_of(partition);
        list.iter().rev().find(is_here).map(|batch| batch.to_trace(self.clock, started_at_ms))
    }

    /// Returns the batches of a topic that were written in the last `period_ms`.
    pub fn recent(&self, topic_id: TopicId, period_ms: u64) -> Vec<RecentBatches> {
        let now = self.clock.now_ms();
        let started_at_ms = self.started_at_ms();
        let start = now.saturating_sub(period_ms);
        let arrived_ms = |batch: &StoredBatch| self.clock.ms_at(batch.arrived);
        let recent = self.history.lists().map(|list| {
            // A full list may have evicted batches from this period.
            let oldest = list.front().filter(|_| list.len() == self.history.entries_max()).map(arrived_ms);
            let start = oldest.map_or(start, |oldest| oldest.max(start));
            let batches = list.iter().rev().take_while(|&batch| arrived_ms(batch) >= start);
            let batches = batches.filter(|batch| batch.topic_id == topic_id);
            let batches = batches.map(|batch| batch.to_trace(self.clock, started_at_ms)).collect();
            RecentBatches { period_ms: now.saturating_sub(start).max(1), batches }
        });
        recent.collect()
    }

    /// Returns the wall clock time at which `clock` was 0. The result changes when the wall clock
    /// is adjusted.
    fn started_at_ms(&self) -> u64 {
        clock::unix_ms().saturating_sub(self.clock.now_ms())
    }
}

#[cfg(test)]
mod tests {
    use auth::ClientSession;
    use commit_log::AppendedBatch;
    use common::{ListenerName, TopicName};
    use uuid::Uuid;

    use super::*;

    fn partition(index: i32) -> PartitionName {
        let topic = TopicName::new("orders").unwrap();
        PartitionName { topic, topic_id: TopicId(Uuid::nil()), partition: PartitionId(index) }
    }

    fn batch(first: i64, last: i64) -> ProducedBatch {
        let base_offset = Offset(first);
        let last_offset = Offset(last);
        let appended = AppendedBatch { base_offset, last_offset, log_append_time_ms: -1, duplicate: false };
        ProducedBatch { appended, leader_epoch: LeaderEpoch(3), log_start: Offset(0), ack: None }
    }

    fn writer(client_id: &str) -> Arc<ClientIdentity> {
        let session = ClientSession::anonymous(ListenerName::PLAINTEXT, "10.0.0.7:5000".parse().unwrap());
        Arc::new(ClientIdentity::new(&session, client_id))
    }

    #[test]
    fn the_latest_writer_of_an_offset_is_found() {
        let traces = Traces::default();
        let add = |index, first, last, client: &str| {
            traces.add(&partition(index), &batch(first, last), writer(client), Instant::now());
        };
        let find = |index, offset| {
            let found = traces.find(&partition(index), Offset(offset));
            found.map(|batch| batch.writer.client_id.clone())
        };
        add(0, 0, 4, "checkout");
        add(0, 5, 5, "billing");
        // Partitions 0 and 16 share a list.
        add(16, 0, 9, "other");
        assert_eq!(find(0, 4).as_deref(), Some("checkout"));
        assert_eq!(find(0, 5).as_deref(), Some("billing"));
        assert_eq!((find(0, 6), find(1, 0)), (None, None));
        assert_eq!(find(16, 5).as_deref(), Some("other"));
        add(0, 4, 5, "replacement");
        assert_eq!(find(0, 4).as_deref(), Some("replacement"));
    }

    #[test]
    fn times_are_in_unix_milliseconds() {
        let traces = Traces::default();
        let before = clock::unix_ms();
        traces.add(&partition(0), &batch(0, 0), writer("checkout"), Instant::now());
        let received_at_ms = traces.find(&partition(0), Offset(0)).unwrap().received_at_ms;
        // Both clocks are rounded down to milliseconds.
        assert!((before - 2..=clock::unix_ms() + 2).contains(&received_at_ms), "{before} {received_at_ms}");
    }

    #[test]
    fn old_batches_are_forgotten() {
        let traces = Traces::default();
        let writer = writer("checkout");
        let newest = i64::try_from(traces.history.entries_max()).unwrap();
        for offset in 0..=newest {
            traces.add(&partition(0), &batch(offset, offset), Arc::clone(&writer), Instant::now());
        }
        assert!(traces.find(&partition(0), Offset(0)).is_none());
        assert!(traces.find(&partition(0), Offset(1)).is_some());
        let count = |topic| traces.recent(topic, 60_000).iter().map(|list| list.batches.len()).sum::<usize>();
        assert_eq!(count(TopicId(Uuid::nil())), traces.history.entries_max());
        assert_eq!(count(TopicId(Uuid::max())), 0);
    }
}
