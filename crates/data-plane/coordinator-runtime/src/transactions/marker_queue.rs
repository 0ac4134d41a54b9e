//! The queue of markers that have not been written yet. It decides when to send them to which
//! broker, and does not perform I/O.
//!
//! Each broker can have several requests in flight, because any one of them may be blocked by a
//! slow follower. Markers that arrive in the meantime share the next request.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{BackOff, BrokerId, PartitionId};
use coordinator::transactions::Marker;
use tokio::time::Instant;

/// The maximum number of markers in a request.
const MARKERS_PER_REQUEST: usize = 1_000;

/// The maximum number of requests in flight to one broker.
const REQUESTS_PER_BROKER: usize = 4;

/// The back-off between attempts to write a marker.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(1));

/// The broker that must write a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MarkerTarget {
    Leader(BrokerId),
    /// The partition has no leader at the moment.
    NoLeader,
    /// The topic was deleted and can be restored.
    Restorable,
    /// The topic no longer exists, so the marker is complete.
    Purged,
}

/// A marker that has not been written yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PendingMarker {
    pub(super) marker: Marker,
    /// The partition of `__transaction_state` that stores the transaction.
    pub(super) coordinator: PartitionId,
    failures: u32,
}

/// All markers that have not been written yet.
#[derive(Debug, Default)]
pub(super) struct MarkerQueue {
    /// All markers that are in the queue, in flight or being reported.
    known: BTreeSet<Marker>,
    /// Markers for which a broker must be found.
    unassigned: Vec<PendingMarker>,
    waiting: BTreeMap<BrokerId, Vec<PendingMarker>>,
    /// The number of requests in flight to each broker.
    in_flight: BTreeMap<BrokerId, usize>,
    /// Markers to retry, keyed by due time. The number breaks ties.
    delayed: BTreeMap<(Instant, u64), PendingMarker>,
    delays: u64,
    /// Postponed markers whose topics are still deleted.
    dormant: Vec<PendingMarker>,
}

/// The markers that no broker can write. They stay in the queue until [`MarkerQueue::remove`] is
/// called.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct UnwritableMarkers {
    /// Their coordinators must postpone them.
    pub(super) restorable: Vec<PendingMarker>,
    pub(super) purged: Vec<PendingMarker>,
}

impl MarkerQueue {
    /// Adds a marker, unless it is in the queue already. Coordinators re-emit unfinished markers
    /// after a failure.
    pub(super) fn add(&mut self, marker: Marker, coordinator: PartitionId) {
        if self.known.insert(marker.clone()) {
            self.unassigned.push(PendingMarker { marker, coordinator, failures: 0 });
        }
    }

    /// The number of markers that have not been reported yet, except those that wait for the
    /// restoration of their topic.
    pub(super) fn len(&self) -> usize {
        self.known.len().saturating_sub(self.dormant.len())
    }

    /// Assigns all markers that can be sent now to brokers.
    pub(super) fn assign(
        &mut self,
        now: Instant,
        target: impl Fn(&Marker) -> MarkerTarget,
    ) -> UnwritableMarkers {
        while let Some(first) = self.delayed.first_entry()
            && first.key().0 <= now
        {
            self.unassigned.push(first.remove());
        }
        let mut unwritable = UnwritableMarkers::default();
        for pending in std::mem::take(&mut self.unassigned) {
            match target(&pending.marker) {
                MarkerTarget::Leader(broker) => self.waiting.entry(broker).or_default().push(pending),
                MarkerTarget::NoLeader => self.retry(pending, now),
                MarkerTarget::Restorable if pending.marker.is_postponed() => self.dormant.push(pending),
                MarkerTarget::Restorable => unwritable.restorable.push(pending),
                MarkerTarget::Purged => unwritable.purged.push(pending),
            }
        }
        unwritable
    }

    /// Reassigns all markers that are not in flight, after topics have changed.
    pub(super) fn reassign(&mut self) {
        self.unassigned.append(&mut self.dormant);
        self.unassigned.extend(std::mem::take(&mut self.waiting).into_values().flatten());
        self.unassigned.extend(std::mem::take(&mut self.delayed).into_values());
    }

    /// Takes the markers of the next request, if a broker can receive one. Call
    /// [`finish`](Self::finish) when the request is complete.
    pub(super) fn take_request(&mut self) -> Option<(BrokerId, Vec<PendingMarker>)> {
        let in_flight = |broker: &BrokerId| self.in_flight.get(broker).copied().unwrap_or(0);
        let broker = self.waiting.keys().copied().find(|broker| in_flight(broker) < REQUESTS_PER_BROKER)?;
        let mut markers = self.waiting.remove(&broker)?;
        if markers.len() > MARKERS_PER_REQUEST {
            self.waiting.insert(broker, markers.split_off(MARKERS_PER_REQUEST));
        }
        *self.in_flight.entry(broker).or_default() += 1;
        Some((broker, markers))
    }

    /// Records that a request to a broker is complete.
    pub(super) fn finish(&mut self, broker: BrokerId) {
        if let Some(requests) = self.in_flight.get_mut(&broker) {
            *requests = requests.saturating_sub(1);
        }
    }

    /// Removes a marker that was reported or is obsolete.
    pub(super) fn remove(&mut self, marker: &Marker) {
        self.known.remove(marker);
    }

    /// Schedules a marker to be resent after a back-off.
    pub(super) fn retry(&mut self, mut pending: PendingMarker, now: Instant) {
        pending.failures = pending.failures.saturating_add(1);
        self.delays += 1;
        self.delayed.insert((now + BACK_OFF.pause(pending.failures), self.delays), pending);
    }

    /// Returns the time at which the next marker must be sent again.
    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.delayed.first_key_value().map(|((at, _), _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use common::{LeaderEpoch, TopicName};
    use coordinator::{
        ProducerId,
        transactions::{ProducerIdentity, TransactionPartition, Verdict},
    };

    use super::*;

    const COORDINATOR: PartitionId = PartitionId(0);

    fn marker(partition: i32) -> Marker {
        let topic = TopicName::new("orders").unwrap();
        Marker {
            transactional_id: "id".into(),
            producer: ProducerIdentity { id: ProducerId(7), epoch: 1 },
            verdict: Verdict::Commit,
            partition: TransactionPartition {
                topic,
                topic_id: common::TopicId(uuid::Uuid::nil()),
                partition,
            },
            coordinator_epoch: LeaderEpoch(3),
            transaction_version: 2,
            decided_timestamp_ms: Some(5),
        }
    }

    fn to(broker: i32) -> impl Fn(&Marker) -> MarkerTarget {
        move |_| MarkerTarget::Leader(BrokerId(broker))
    }

    fn partitions(request: Option<(BrokerId, Vec<PendingMarker>)>) -> Option<(i32, Vec<i32>)> {
        let (broker, markers) = request?;
        Some((broker.0, markers.iter().map(|pending| pending.marker.partition.partition).collect()))
    }

    #[test]
    fn markers_share_a_request_while_their_broker_is_busy() {
        let mut queue = MarkerQueue::default();
        let now = Instant::now();
        for partition in [1, 2, 2] {
            queue.add(marker(partition), COORDINATOR);
        }
        assert_eq!(queue.assign(now, to(101)), UnwritableMarkers::default());
        assert_eq!(partitions(queue.take_request()), Some((101, vec![1, 2])), "the repeated one is ignored");
        for partition in 3..6 {
            queue.add(marker(partition), COORDINATOR);
            queue.assign(now, to(101));
            assert_eq!(partitions(queue.take_request()), Some((101, vec![partition])));
        }
        for partition in [6, 7] {
            queue.add(marker(partition), COORDINATOR);
        }
        queue.assign(now, to(101));
        queue.add(marker(8), COORDINATOR);
        queue.assign(now, to(102));
        assert_eq!(partitions(queue.take_request()), Some((102, vec![8])));
        assert_eq!(partitions(queue.take_request()), None, "broker 101 has four requests in flight");
        queue.finish(BrokerId(101));
        assert_eq!(partitions(queue.take_request()), Some((101, vec![6, 7])));
    }

    #[test]
    fn a_marker_is_retried_at_the_new_leader() {
        let mut queue = MarkerQueue::default();
        let now = Instant::now();
        queue.add(marker(1), COORDINATOR);
        queue.assign(now, to(101));
        let (broker, mut markers) = queue.take_request().unwrap();
        queue.finish(broker);
        queue.retry(markers.remove(0), now);
        queue.assign(now, to(102));
        assert_eq!(partitions(queue.take_request()), None);
        let retry_at = queue.next_retry().unwrap();
        assert_eq!(retry_at, now + BACK_OFF.pause(1));
        queue.assign(retry_at, to(102));
        queue.reassign();
        queue.assign(retry_at, to(103));
        assert_eq!(partitions(queue.take_request()), Some((103, vec![1])));
    }

    #[test]
    fn markers_wait_for_a_leader_but_not_for_a_deleted_topic() {
        let mut queue = MarkerQueue::default();
        let now = Instant::now();
        queue.add(marker(1), COORDINATOR);
        assert_eq!(queue.assign(now, |_| MarkerTarget::NoLeader), UnwritableMarkers::default());
        assert_eq!(queue.assign(now, to(101)), UnwritableMarkers::default());
        assert_eq!(partitions(queue.take_request()), None, "the marker waits");
        queue.reassign();
        let deleted = queue.assign(now, |_| MarkerTarget::Purged).purged;
        assert_eq!(deleted.len(), 1);
        queue.remove(&deleted[0].marker);
        assert!(queue.known.is_empty() && queue.next_retry().is_none());
    }
}
