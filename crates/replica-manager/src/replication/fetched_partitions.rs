//! The partitions of one fetcher, and the time at which each can be fetched again.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::{BackOff, BrokerId, PartitionId, TopicId};
use kafka_wire::ErrorCode;
use replica::FetchPosition;
use runtime::lock::abort_if_poisoned;
use tokio::{sync::Notify, time::Instant};

use super::{ReplicationOptions, messages::RequestedPartition};
use crate::partition::{NextFetch, Partition, PartitionEvent, Quota, Revision, Watch};

/// The back-off before a partition is fetched again after an unusable response
/// (`replica.fetch.backoff.ms`). A new leader or leader epoch ends the back-off.
pub(super) const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(1));

/// The back-off while a new leader may still be starting up. It only has to open the log.
const NEW_LEADER_BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_millis(100));

/// The maximum number of partitions in one request.
const PARTITIONS_MAX: usize = 2_000;

/// The maximum number of out-of-sync replicas that receive records in a request that also contains
/// ISR members, because producers wait for the ISR members. The others only report their positions,
/// so that a replica that has caught up rejoins the ISR after one round trip.
const CATCHING_UP_MAX: usize = 4;

/// The maximum fetch wait time if the request does not include all partitions, or if more
/// partitions are expected.
const SHORT_WAIT: Duration = Duration::from_millis(10);

/// How long to expect more partitions after one is added. The partitions of a new topic or of a
/// failed leader arrive one by one.
const EXPECTS_MORE_FOR: Duration = Duration::from_millis(500);

pub(super) type Key = (TopicId, PartitionId);

/// The requested position of each partition, and whether its topic throttles it.
pub(super) type RequestedPositions = BTreeMap<Key, (Arc<Partition>, FetchPosition, bool)>;

/// The partitions that one fetcher fetches. The router adds and removes them.
#[derive(Debug, Default)]
pub(super) struct FetchedPartitions {
    partitions: Mutex<BTreeMap<Key, Entry>>,
    /// Notified when a partition may have a new position to fetch.
    changed: Arc<Notify>,
}

#[derive(Debug)]
struct Entry {
    partition: Arc<Partition>,
    /// The time at which the partition was added, with the current leader epoch.
    since: Instant,
    failures: u32,
    retry_at: Option<Instant>,
    /// The revision whose position the latest round has. `None` unless that round has the replica
    /// as a member of the ISR, and its response was usable.
    in_round: Option<Revision>,
    _watch: Watch,
}

/// The content of the next fetch.
#[derive(Debug, Default)]
pub(super) struct FetchRound {
    /// The partitions, those in the ISR first.
    pub(super) requested: Vec<RequestedPartition>,
    /// Whether `requested` has only the partitions that may have changed since the previous fetch.
    /// The fetch session repeats the other `partitions`.
    pub(super) is_update: bool,
    pub(super) partitions: RequestedPositions,
    /// Whether some partitions are waiting for a sync. They are fetched together with the others,
    /// so that none has to wait for a fetch that started without it.
    pub(super) awaits_flush: bool,
    /// The earliest time at which a delayed partition can be fetched.
    pub(super) due_at: Option<Instant>,
    /// How long the leader may delay the response.
    pub(super) wait: Duration,
    /// Whether more partitions are expected soon. They must wait for this fetch to complete, so its
    /// wait time is short. If each new partition instead canceled the fetch and closed its
    /// connection, no fetch would finish while partitions keep arriving.
    pub(super) expects_more: bool,
}

impl FetchedPartitions {
    /// Adds a partition that follows the leader of this fetcher, possibly in a new leader epoch.
    pub(super) fn add(&self, partition: &Arc<Partition>) {
        let watch = partition.watch(PartitionEvent::Appended, &self.changed);
        let entry = Entry {
            partition: Arc::clone(partition),
            since: Instant::now(),
            failures: 0,
            retry_at: None,
            in_round: None,
            _watch: watch,
        };
        self.lock().insert(key(partition), entry);
        self.changed.notify_one();
    }

    /// Removes a partition and wakes the fetcher. It may be waiting for this partition's sync, and
    /// would no longer be notified of its end.
    pub(super) fn remove(&self, partition: &Arc<Partition>) {
        if self.lock().remove(&key(partition)).is_some() {
            self.changed.notify_one();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Waits until a partition may have a new position to fetch.
    pub(super) async fn wait_for_change(&self) {
        self.changed.notified().await;
    }

    /// Waits until `leader` has a partition to fetch that is not in `requested`, or is in it with
    /// another leader epoch. `requested` must belong to the latest round.
    pub(super) async fn new_partition(&self, leader: BrokerId, requested: &RequestedPositions) {
        let is_new = |(key, entry): (&Key, &Entry)| match entry.partition.next_fetch() {
            NextFetch::Fetch { position, .. } if position.leader == leader && entry.retry_at.is_none() => {
                requested.get(key).is_none_or(|(_, known, _)| known.leader_epoch != position.leader_epoch)
            }
            _ => false,
        };
        while !self.lock().iter().filter(|(_, entry)| !entry.is_unchanged()).any(is_new) {
            self.wait_for_change().await;
        }
    }

    /// Returns the next fetch from `leader`. `turn` changes with each call, so that partitions that
    /// do not fit are included in a later fetch.
    pub(super) fn round(
        &self,
        leader: BrokerId,
        options: &ReplicationOptions,
        quota: &Quota,
        turn: usize,
        now: Instant,
    ) -> FetchRound {
        let mut round = FetchRound { wait: options.fetch_wait_max, ..FetchRound::default() };
        let (mut catching_up, mut throttled_partitions) = (Vec::new(), Vec::new());
        let mut entries = self.lock();
        for (key, entry) in rotated(&mut entries, turn) {
            entry.in_round = None;
            if entry.retry_at.is_some_and(|at| at > now) {
                round.delay_until(entry.retry_at);
                continue;
            }
            let revision = entry.partition.revision();
            match entry.partition.next_fetch() {
                NextFetch::Fetch { position, in_isr, throttled } if position.leader == leader => {
                    entry.in_round = in_isr.then_some(revision);
                    round.expects_more |= now.saturating_duration_since(entry.since) < EXPECTS_MORE_FOR;
                    let name = entry.partition.name().clone();
                    let requested =
                        RequestedPartition { name, position, bytes_max: options.partition_bytes_max };
                    let listed = match (in_isr, throttled) {
                        (true, _) => &mut round.requested,
                        (false, false) => &mut catching_up,
                        (false, true) => &mut throttled_partitions,
                    };
                    listed.push(requested);
                    round.partitions.insert(*key, (Arc::clone(&entry.partition), position, throttled));
                }
                NextFetch::AwaitFlush => round.awaits_flush = true,
                NextFetch::Fetch { .. } | NextFetch::Idle => {}
            }
        }
        drop(entries);
        if round.expects_more {
            round.wait = round.wait.min(SHORT_WAIT);
        }
        if !throttled_partitions.is_empty() {
            match quota.allowance(now) {
                Ok(allowance) => {
                    let bytes_max = i32::try_from(allowance.unwrap_or(u64::MAX)).unwrap_or(i32::MAX);
                    throttled_partitions
                        .iter_mut()
                        .for_each(|requested| requested.bytes_max = requested.bytes_max.min(bytes_max));
                    catching_up.append(&mut throttled_partitions);
                }
                Err(at) => round.delay_until(Some(at)),
            }
        }
        round.add_catching_up(catching_up);
        round
    }

    /// Turns the latest round, which the leader's session has, into the next one. Unlike
    /// [`round`](Self::round), this does not lock or copy partitions that have not changed.
    ///
    /// Returns `None` unless both rounds have all partitions as members of the ISR.
    pub(super) fn update(
        &self,
        leader: BrokerId,
        options: &ReplicationOptions,
        mut round: FetchRound,
    ) -> Option<FetchRound> {
        let mut entries = self.lock();
        if round.expects_more || entries.len() != round.partitions.len() || entries.len() > PARTITIONS_MAX {
            return None;
        }
        round.requested.clear();
        (round.is_update, round.awaits_flush, round.due_at) = (true, false, None);
        let mut changed = Vec::new();
        for (key, entry) in entries.iter_mut() {
            if entry.in_round.as_ref()?.is_current() {
                continue;
            }
            let revision = entry.partition.revision();
            match entry.partition.next_fetch() {
                NextFetch::Fetch { position, in_isr: true, throttled } if position.leader == leader => {
                    changed.push((key, entry, revision, position, throttled));
                }
                NextFetch::AwaitFlush => round.awaits_flush = true,
                NextFetch::Fetch { .. } | NextFetch::Idle => return None,
            }
        }
        if round.awaits_flush {
            // This round is not sent, so the next call must find the same changes.
            return Some(round);
        }
        for (key, entry, revision, position, throttled) in changed {
            entry.in_round = Some(revision);
            let name = entry.partition.name().clone();
            round.requested.push(RequestedPartition {
                name,
                position,
                bytes_max: options.partition_bytes_max,
            });
            round.partitions.insert(*key, (Arc::clone(&entry.partition), position, throttled));
        }
        Some(round)
    }

    /// Records that the response for this partition was applied.
    pub(super) fn record_progress(&self, key: &Key) {
        if let Some(entry) = self.lock().get_mut(key) {
            (entry.failures, entry.retry_at) = (0, None);
        }
    }

    /// Records an error or an unusable response for this partition. Returns whether the previous
    /// response was usable.
    pub(super) fn record_failure(&self, key: &Key, error: Option<ErrorCode>, now: Instant) -> bool {
        let mut entries = self.lock();
        let Some(entry) = entries.get_mut(key) else { return false };
        let back_off = if error.is_some_and(is_temporary) { NEW_LEADER_BACK_OFF } else { BACK_OFF };
        entry.in_round = None;
        entry.failures = entry.failures.saturating_add(1);
        entry.retry_at = Some(now + back_off.pause(entry.failures));
        entry.failures == 1
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Entry>> {
        abort_if_poisoned(self.partitions.lock())
    }
}

impl Entry {
    /// Whether the latest round has the current position of the replica.
    fn is_unchanged(&self) -> bool {
        self.in_round.as_ref().is_some_and(Revision::is_current)
    }
}

impl FetchRound {
    fn delay_until(&mut self, at: Option<Instant>) {
        self.due_at = [self.due_at, at].into_iter().flatten().min();
    }

    /// Appends the out-of-sync replicas after the ISR members. If the request has ISR members, only
    /// a few of the others receive records.
    fn add_catching_up(&mut self, mut others: Vec<RequestedPartition>) {
        if !self.requested.is_empty() {
            others.iter_mut().skip(CATCHING_UP_MAX).for_each(|requested| requested.bytes_max = 0);
        }
        let room = PARTITIONS_MAX - others.len().min(CATCHING_UP_MAX);
        if self.requested.len() + others.len() > PARTITIONS_MAX {
            self.wait = SHORT_WAIT;
        }
        self.requested.truncate(room);
        self.requested.append(&mut others);
        self.requested.truncate(PARTITIONS_MAX);
    }
}

/// Returns all entries, starting with a different one each turn.
fn rotated(entries: &mut BTreeMap<Key, Entry>, turn: usize) -> Vec<(&Key, &mut Entry)> {
    let first = turn.checked_rem(entries.len()).unwrap_or_default();
    let mut rotated: Vec<_> = entries.iter_mut().collect();
    rotated.rotate_left(first);
    rotated
}

/// Whether the error disappears once the leader has the current metadata.
fn is_temporary(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::UNKNOWN_LEADER_EPOCH | ErrorCode::UNKNOWN_TOPIC_ID
    )
}

fn key(partition: &Partition) -> Key {
    let name = partition.name();
    (name.topic_id, name.partition)
}

#[cfg(test)]
pub(super) mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use futures_util::FutureExt as _;
    use record_batch::BatchBuilder;
    use replica::LeaderResponse;
    use settings::Configs;

    use super::*;
    use crate::{
        partition::testing::{self, ME},
        replication::messages,
    };

    const LEADER: BrokerId = BrokerId(2);

    fn options() -> ReplicationOptions {
        ReplicationOptions::new(ME, Duration::from_secs(3))
    }

    /// Returns a follower, the partitions of its fetcher, and their first round.
    fn first_round(isr: &[BrokerId]) -> (Arc<Partition>, FetchedPartitions, FetchRound) {
        let follower = testing::partition(&SimDisk::new(), &Configs::default(), &[], &[LEADER, ME], isr);
        let partitions = FetchedPartitions::default();
        partitions.add(&follower);
        assert!(partitions.wait_for_change().now_or_never().is_some());
        let quota = &follower.services().throttles().follower;
        let round = partitions.round(LEADER, &options(), quota, 0, Instant::now() + EXPECTS_MORE_FOR);
        assert_eq!((round.requested.len(), round.is_update), (1, false));
        (follower, partitions, round)
    }

    #[test]
    fn an_update_has_only_new_positions_that_are_durable() {
        let (follower, partitions, round) = first_round(&[LEADER, ME]);
        let position = round.requested[0].position;
        let update = |round| partitions.update(LEADER, &options(), round).unwrap();
        let round = update(round);
        assert!(round.is_update && round.requested.is_empty() && !round.awaits_flush);

        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
        follower.apply_fetch(&position, &response, &batch).unwrap();
        assert!(partitions.wait_for_change().now_or_never().is_some());
        let round = update(update(round));
        assert!(round.awaits_flush);

        testing::flush(&follower);
        assert!(partitions.wait_for_change().now_or_never().is_some());
        let round = update(round);
        assert!(!round.awaits_flush);
        assert_eq!(round.requested[0].position.fetch_offset, Offset(1));
        assert_eq!(round.partitions[&key(&follower)].1, round.requested[0].position);
        assert!(update(round).requested.is_empty());
    }

    /// The leader changes while the fetcher waits for a sync. Its other partitions must continue.
    #[test]
    fn removing_a_partition_ends_the_wait_for_its_sync() {
        let (follower, partitions, round) = first_round(&[LEADER, ME]);
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
        follower.apply_fetch(&round.requested[0].position, &response, &batch).unwrap();
        assert!(partitions.wait_for_change().now_or_never().is_some());
        assert!(partitions.update(LEADER, &options(), round).unwrap().awaits_flush);

        partitions.remove(&follower);
        testing::flush(&follower);
        assert!(partitions.wait_for_change().now_or_never().is_some());
    }

    /// The session would repeat the old position, which confirms records.
    #[test]
    fn a_round_is_not_updated_if_a_partition_must_leave_the_session() {
        let is_updated_after = |isr: &[BrokerId], event: &dyn Fn(&Arc<Partition>, &FetchedPartitions)| {
            let (follower, partitions, round) = first_round(isr);
            event(&follower, &partitions);
            partitions.update(LEADER, &options(), round).is_some()
        };
        let isr = [LEADER, ME];
        assert!(is_updated_after(&isr, &|_, _| {}));
        assert!(!is_updated_after(&[LEADER], &|_, _| {}), "the replica may be throttled");
        assert!(!is_updated_after(&isr, &|follower, partitions| partitions.remove(follower)));
        assert!(!is_updated_after(&isr, &|follower, partitions| partitions.add(follower)));
        assert!(!is_updated_after(&isr, &|follower, _| testing::close(follower)));
        assert!(!is_updated_after(&isr, &|follower, partitions| {
            partitions.record_failure(&key(follower), None, Instant::now());
        }));
    }

    /// Returns how many partitions are fetched from the leader after the bandwidth of throttled
    /// replicas is used up.
    pub(crate) fn partitions_fetched_without_quota(follower: &Arc<Partition>, leader: BrokerId) -> usize {
        let now = Instant::now();
        let partitions = FetchedPartitions::default();
        partitions.add(follower);
        let quota = &follower.services().throttles().follower;
        quota.spend(1 << 20, now);
        let options = ReplicationOptions::new(BrokerId(1), Duration::from_secs(3));
        let round = partitions.round(leader, &options, quota, 0, now);
        assert!(round.expects_more && round.wait == SHORT_WAIT, "more partitions are expected");
        let later = partitions.round(leader, &options, quota, 0, Instant::now() + EXPECTS_MORE_FOR);
        assert!(!later.expects_more && later.wait == options.fetch_wait_max);
        assert_eq!(
            round.due_at.is_some(),
            round.requested.is_empty(),
            "a delayed partition is fetched later"
        );
        round.requested.len()
    }

    #[test]
    fn only_some_replicas_outside_of_the_isr_receive_records() {
        let requested =
            |count| (0..count).map(|partition| messages::tests::requested(1, partition, None)).collect();
        let round = |in_isr, others| {
            let mut round = FetchRound {
                requested: requested(in_isr),
                wait: Duration::from_secs(1),
                ..FetchRound::default()
            };
            round.add_catching_up(requested(others));
            let with_records = round.requested.iter().filter(|requested| requested.bytes_max > 0).count();
            (round.requested.len(), with_records, round.wait == SHORT_WAIT)
        };
        assert_eq!(round(1, 900), (901, 5, false));
        assert_eq!(round(0, 900), (900, 900, false), "all receive records if none is in the ISR");
        assert_eq!(round(1_999, 900), (PARTITIONS_MAX, PARTITIONS_MAX, true));
        assert_eq!(
            round(5_000, 1),
            (PARTITIONS_MAX, PARTITIONS_MAX, true),
            "replicas outside of the ISR always have room"
        );
    }
}
