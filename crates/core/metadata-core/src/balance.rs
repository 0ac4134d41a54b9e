//! Plans replica moves between brokers, either to drain a broker or to balance the cluster.
//!
//! A plan starts from the assignment that results from all moves in progress. A new plan therefore
//! continues where an interrupted one stopped.
//!
//! Replica counts and bytes are compared separately. A combined metric would make a broker with a
//! few large replicas look the same as one with many empty replicas.
//!
//! A topic can have heavy traffic but little data. Among moves with a similar benefit, the planner
//! therefore prefers those that spread the replicas and leaders of each topic.

mod topic_counts;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use common::{BrokerId, CollectTree, PartitionId, TopicId, TopicName};
use serde::Serialize;
use thiserror::Error;

use self::topic_counts::TopicCounts;

/// The average load of a broker. All loads are relative to it.
const AVERAGE_LOAD: i128 = 1 << 32;

/// Data is not copied to reduce a difference in bytes that is smaller than this.
const BYTES_TOLERANCE: i128 = AVERAGE_LOAD / 10;

/// Automatic balancing starts only if it would reduce the largest difference between brokers by at
/// least this much.
const WORTHWHILE_DIFFERENCE: i128 = AVERAGE_LOAD / 4;

/// If brokers hold less data than this on average, the planner mainly balances replica counts.
const MIN_AVERAGE_BYTES: u128 = 64 << 20;

/// The maximum number of similar partitions that the planner compares by topic distribution. This
/// bounds the planning time in large clusters.
const CHOICES_MAX: usize = 500;

/// A broker and its free space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerCapacity {
    pub broker_id: BrokerId,
    /// The rack, if it is known.
    pub rack: Option<String>,
    /// Whether the broker is live and has no cordon. Only such brokers get replicas, and a
    /// rebalance leaves the replicas of the others where they are.
    pub is_live: bool,
    /// The number of bytes that new replicas may use.
    pub free_bytes: u64,
    /// The largest replica that fits on one of its disks, in bytes.
    pub replica_bytes_max: u64,
}

/// Returns the number of bytes that new replicas may use. A tenth of the free space is reserved for
/// new records. Unknown free space counts as unlimited.
pub fn usable_bytes(free_bytes: Option<u64>) -> u64 {
    free_bytes.map_or(u64::MAX, |free| free / 10 * 9)
}

/// A partition with its size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionSize {
    pub topic_name: TopicName,
    pub topic_id: TopicId,
    pub partition: PartitionId,
    /// The replicas after the current move, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The size of one replica in bytes.
    pub bytes: u64,
}

/// A planned change to a partition's replicas or to their order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedMove {
    pub topic_name: TopicName,
    /// A plan can take hours, in which another topic may take the name.
    #[serde(skip)]
    pub topic_id: TopicId,
    pub partition: PartitionId,
    /// The replicas before the move.
    pub from: Vec<BrokerId>,
    /// The replicas after the move, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The total number of bytes to copy to the new replicas.
    pub bytes: u64,
    /// The reason for the first planned change to this partition.
    pub reason: MoveReason,
}

/// The reason for a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum MoveReason {
    /// The broker is being drained.
    Drain,
    /// Two replicas are on the same rack, and another rack has none.
    Racks,
    /// The broker has more data or more replicas than others.
    Load,
    /// The broker is the preferred leader of more partitions than others.
    Leaders,
    /// The topic gets a higher replication factor.
    Replication,
}

/// The reason why a broker cannot be drained.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DrainError {
    /// Each live broker without a cordon already has a replica of the partition.
    #[error(
        "cannot move the replica of {topic_name}:{partition} from broker {broker_id}: all other live \
         brokers already have one or are cordoned"
    )]
    TooFewBrokers { topic_name: TopicName, partition: PartitionId, broker_id: BrokerId },
    /// No broker has enough free space for the replica.
    #[error("{topic_name}:{partition} needs {bytes} bytes; the other brokers have at most {free_bytes} left")]
    TooLittleSpace {
        topic_name: TopicName,
        partition: PartitionId,
        /// The size of the replica.
        bytes: u64,
        /// The largest amount of free space on any broker that could take the replica.
        free_bytes: u64,
    },
}

/// Plans the moves that take all replicas off these brokers. The largest partitions come first,
/// because they are the hardest to place.
///
/// # Errors
/// Returns an error if a replica fits on no other broker.
pub fn drain(
    brokers: &[BrokerCapacity],
    partitions: &[PartitionSize],
    drained: &[BrokerId],
) -> Result<Vec<PlannedMove>, DrainError> {
    let mut planner = Planner::new(brokers, partitions);
    for id in drained {
        if let Some(broker) = planner.brokers.get_mut(id) {
            // Its rack must not count as taken while another replica of the same partition moves.
            (broker.is_live, broker.rack) = (false, None);
        }
    }
    let mut largest_first: Vec<(usize, &PartitionSize)> = partitions.iter().enumerate().collect();
    largest_first.sort_by_key(|(_, partition)| Reverse(partition.bytes));
    for (index, partition) in largest_first {
        for from in partition.replicas.iter().copied().filter(|id| drained.contains(id)) {
            let Some(to) = planner.destination(index, from) else {
                return Err(planner.explain_drain_error(index, partition, from));
            };
            planner.replace(index, from, to, MoveReason::Drain);
        }
    }
    Ok(planner.into_moves())
}

/// Plans the new replicas that give each partition of a topic at least `factor` replicas. The
/// existing replicas and the preferred leaders do not change.
///
/// Returns `None` if too few live brokers have space for them.
pub fn replicate(
    brokers: &[BrokerCapacity],
    partitions: &[PartitionSize],
    topic: &TopicName,
    factor: usize,
) -> Option<Vec<PlannedMove>> {
    let mut planner = Planner::new(brokers, partitions);
    for (index, partition) in partitions.iter().enumerate().filter(|(_, it)| it.topic_name == *topic) {
        for _ in partition.replicas.len()..factor {
            let candidates = planner.brokers.keys().copied().filter(|to| planner.can_hold(index, *to));
            let to = candidates
                .min_by_key(|to| (planner.shares_rack(index, *to, *to), planner.load(*to).total(), *to))?;
            planner.replicas.get_mut(index)?.push(to);
            planner.count_new_replica(index, to, MoveReason::Replication);
        }
    }
    Some(planner.into_moves())
}

/// Plans moves that spread replicas over racks, and balance data, replicas and leaders over all
/// live brokers. The most useful moves come first. The result is empty if the cluster is balanced.
pub fn rebalance(brokers: &[BrokerCapacity], partitions: &[PartitionSize]) -> Vec<PlannedMove> {
    let mut planner = Planner::new(brokers, partitions);
    planner.spread_over_racks();
    planner.balance_load();
    planner.balance_leaders();
    planner.into_moves()
}

/// Like [`rebalance`], but returns no moves unless they improve the balance significantly. Small
/// changes in data size therefore never cause moves.
pub fn rebalance_if_unequal(brokers: &[BrokerCapacity], partitions: &[PartitionSize]) -> Vec<PlannedMove> {
    let mut planner = Planner::new(brokers, partitions);
    let before = planner.largest_difference();
    planner.spread_over_racks();
    planner.balance_load();
    if before - planner.largest_difference() < WORTHWHILE_DIFFERENCE {
        return Vec::new();
    }
    planner.balance_leaders();
    planner.into_moves()
}

/// A broker's load. Each field is scaled so that the cluster average is [`AVERAGE_LOAD`].
#[derive(Debug, Clone, Copy, Default)]
struct Load {
    replicas: i128,
    bytes: i128,
}

impl Load {
    fn total(self) -> i128 {
        self.replicas + self.bytes
    }
}

/// Each broker's replicas as (byte load, partition index) pairs, smallest first.
type ReplicasBySize = BTreeMap<BrokerId, BTreeSet<(i128, usize)>>;

/// A broker during planning.
#[derive(Debug)]
struct PlannedBroker<'a> {
    rack: Option<&'a str>,
    is_live: bool,
    free_bytes: u64,
    replica_bytes_max: u64,
    load: Load,
}

impl PlannedBroker<'_> {
    /// The size of the largest replica that the broker can take, in bytes.
    fn room(&self) -> u64 {
        self.free_bytes.min(self.replica_bytes_max)
    }
}

/// The state of the cluster after the moves planned so far.
#[derive(Debug)]
struct Planner<'a> {
    brokers: BTreeMap<BrokerId, PlannedBroker<'a>>,
    partitions: &'a [PartitionSize],
    /// The replicas of each partition.
    replicas: Vec<Vec<BrokerId>>,
    /// The number of replicas of each topic on each broker.
    topic_replicas: TopicCounts,
    /// The changed partitions in the order of their first change.
    changed: Vec<(usize, MoveReason)>,
    /// The load that each replica adds to [`Load::replicas`]. At least 1.
    replica_load: i128,
    /// The average number of bytes on a broker. At least [`MIN_AVERAGE_BYTES`].
    average_bytes: u128,
}

impl<'a> Planner<'a> {
    fn new(brokers: &'a [BrokerCapacity], partitions: &'a [PartitionSize]) -> Self {
        let count: i128 = partitions.iter().map(|it| it.replicas.len() as i128).sum();
        let bytes: u128 = partitions.iter().map(|it| it.replicas.len() as u128 * u128::from(it.bytes)).sum();
        let planned = brokers.iter().map(|broker| {
            let BrokerCapacity { broker_id, rack, is_live, free_bytes, replica_bytes_max } = broker;
            let planned = PlannedBroker {
                rack: rack.as_deref(),
                is_live: *is_live,
                free_bytes: *free_bytes,
                replica_bytes_max: *replica_bytes_max,
                load: Load::default(),
            };
            (*broker_id, planned)
        });
        let mut planner = Self {
            brokers: planned.collect_tree(),
            partitions,
            replicas: partitions.iter().map(|partition| partition.replicas.clone()).collect(),
            topic_replicas: TopicCounts::new(partitions),
            changed: Vec::new(),
            replica_load: (AVERAGE_LOAD * brokers.len() as i128 / count.max(1)).max(1),
            average_bytes: (bytes / brokers.len().max(1) as u128).max(MIN_AVERAGE_BYTES),
        };
        for (index, partition) in partitions.iter().enumerate() {
            let added = planner.load_of_replica(index);
            for id in &partition.replicas {
                planner.topic_replicas.add(index, *id, 1);
                if let Some(broker) = planner.brokers.get_mut(id) {
                    broker.load.replicas += added.replicas;
                    broker.load.bytes += added.bytes;
                }
            }
        }
        planner
    }

    fn bytes(&self, index: usize) -> u64 {
        self.partitions.get(index).map_or(0, |partition| partition.bytes)
    }

    fn load_of_replica(&self, index: usize) -> Load {
        let bytes = u128::from(self.bytes(index)) * AVERAGE_LOAD.unsigned_abs() / self.average_bytes;
        Load { replicas: self.replica_load, bytes: bytes.cast_signed() }
    }

    fn replicas(&self, index: usize) -> &[BrokerId] {
        self.replicas.get(index).map(Vec::as_slice).unwrap_or_default()
    }

    fn load(&self, broker: BrokerId) -> Load {
        self.brokers.get(&broker).map(|broker| broker.load).unwrap_or_default()
    }

    fn is_live(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.is_live)
    }

    /// The largest difference between two live brokers, in replicas or in bytes.
    fn largest_difference(&self) -> i128 {
        let difference = |value: fn(Load) -> i128| {
            let live = self.brokers.values().filter(|broker| broker.is_live);
            let loads: Vec<i128> = live.map(|broker| value(broker.load)).collect();
            loads.iter().max().zip(loads.iter().min()).map_or(0, |(high, low)| high - low)
        };
        difference(|load| load.replicas).max(difference(|load| load.bytes))
    }

    /// The ids of the live brokers, sorted by ascending load.
    fn live_by_load(&self) -> Vec<BrokerId> {
        let live = self.brokers.iter().filter(|(_, broker)| broker.is_live);
        let mut by_load: Vec<(i128, BrokerId)> = live.map(|(id, it)| (it.load.total(), *id)).collect();
        by_load.sort_unstable();
        by_load.into_iter().map(|(_, id)| id).collect()
    }

    /// Whether the rack of `broker` has a replica of the partition, ignoring the one on `without`.
    fn shares_rack(&self, index: usize, without: BrokerId, broker: BrokerId) -> bool {
        let rack_of = |id: &BrokerId| self.brokers.get(id).and_then(|broker| broker.rack);
        let rack = rack_of(&broker);
        let others = self.replicas(index).iter().filter(|id| **id != without && **id != broker);
        rack.is_some() && others.map(rack_of).any(|other| other == rack)
    }

    /// Whether `to` can take a replica of the partition, ignoring rack constraints.
    fn can_hold(&self, index: usize, to: BrokerId) -> bool {
        let has_space = |broker: &PlannedBroker<'_>| broker.is_live && broker.room() >= self.bytes(index);
        self.brokers.get(&to).is_some_and(has_space) && !self.replicas(index).contains(&to)
    }

    /// Returns the best destination for the replica on `from`: the least loaded broker, preferring
    /// racks that hold no other replica of the partition.
    fn destination(&self, index: usize, from: BrokerId) -> Option<BrokerId> {
        let candidates = self.brokers.keys().copied().filter(|to| self.can_hold(index, *to));
        candidates.min_by_key(|to| (self.shares_rack(index, from, *to), self.load(*to).total(), *to))
    }

    /// Replaces a replica in place, so that the new broker also becomes the preferred leader if the
    /// old one was.
    fn replace(&mut self, index: usize, from: BrokerId, to: BrokerId, reason: MoveReason) {
        let moved = self.load_of_replica(index);
        let replicas = self.replicas.get_mut(index);
        let Some(replica) = replicas.and_then(|replicas| replicas.iter_mut().find(|id| **id == from)) else {
            return;
        };
        *replica = to;
        self.topic_replicas.add(index, from, -1);
        if let Some(broker) = self.brokers.get_mut(&from) {
            broker.load.replicas -= moved.replicas;
            broker.load.bytes -= moved.bytes;
        }
        self.count_new_replica(index, to, reason);
    }

    /// Adds a new replica to the load of its broker, and marks the partition as changed.
    fn count_new_replica(&mut self, index: usize, to: BrokerId, reason: MoveReason) {
        let added = self.load_of_replica(index);
        let bytes = self.bytes(index);
        self.topic_replicas.add(index, to, 1);
        if let Some(broker) = self.brokers.get_mut(&to) {
            broker.load.replicas += added.replicas;
            broker.load.bytes += added.bytes;
            broker.free_bytes = broker.free_bytes.saturating_sub(bytes);
        }
        self.changed.push((index, reason));
    }

    /// Moves replicas that share a rack to racks that have none.
    fn spread_over_racks(&mut self) {
        for index in 0..self.partitions.len() {
            // Iterate in reverse, so that the preferred leader moves only as a last resort.
            for from in self.replicas(index).to_vec().into_iter().rev() {
                if !self.is_live(from) || !self.shares_rack(index, from, from) {
                    continue;
                }
                let to = self.destination(index, from);
                if let Some(to) = to.filter(|to| !self.shares_rack(index, from, *to)) {
                    self.replace(index, from, to, MoveReason::Racks);
                }
            }
        }
    }

    /// Moves replicas until no single move improves the balance.
    fn balance_load(&mut self) {
        let mut by_size = ReplicasBySize::new();
        for (index, replicas) in self.replicas.iter().enumerate() {
            for id in replicas {
                by_size.entry(*id).or_default().insert((self.load_of_replica(index).bytes, index));
            }
        }
        // A move can make other moves useful, even between brokers that had none before. Each move
        // reduces the sum of the squared loads, so the loop terminates.
        while self.move_useful_replicas(&mut by_size) {}
    }

    /// Moves replicas from heavily loaded brokers to lightly loaded ones, until no unbalanced pair
    /// has a useful move left. Returns whether any replica moved.
    fn move_useful_replicas(&mut self, by_size: &mut ReplicasBySize) -> bool {
        let mut has_moved = false;
        let mut exhausted = BTreeSet::new();
        while let Some((from, to)) = self.unbalanced_pair(&exhausted) {
            let replicas = by_size.entry(from).or_default();
            let Some(replica) = self.most_useful_replica(replicas, from, to) else {
                exhausted.insert((from, to));
                continue;
            };
            replicas.remove(&replica);
            by_size.entry(to).or_default().insert(replica);
            self.replace(replica.1, from, to, MoveReason::Load);
            has_moved = true;
        }
        has_moved
    }

    /// Returns a pair of brokers where the first has more replicas or more bytes than the second.
    /// The second has the lowest possible total load.
    fn unbalanced_pair(&self, exhausted: &BTreeSet<(BrokerId, BrokerId)>) -> Option<(BrokerId, BrokerId)> {
        let by_load: Vec<(BrokerId, Load)> =
            self.live_by_load().into_iter().map(|id| (id, self.load(id))).collect();
        let is_unbalanced = |from: Load, to: Load| {
            from.replicas > to.replicas + self.replica_load || from.bytes > to.bytes + BYTES_TOLERANCE
        };
        for (to, low) in &by_load {
            for (from, high) in by_load.iter().rev() {
                if is_unbalanced(*high, *low) && !exhausted.contains(&(*from, *to)) {
                    return Some((*from, *to));
                }
            }
        }
        None
    }

    /// Half the reduction in the sum of squared loads from moving a replica, minus the cost of
    /// copying it. A move is useful if this is positive.
    fn benefit(&self, replica_bytes: i128, from: Load, to: Load) -> i128 {
        self.replica_load * (from.replicas - to.replicas - self.replica_load)
            + replica_bytes * (from.bytes - to.bytes - replica_bytes - BYTES_TOLERANCE)
    }

    /// Returns the replica whose move from `from` to `to` has the highest benefit, or a similar
    /// replica of a less evenly spread topic. Returns `None` if no move is useful. A move must not
    /// reduce the number of racks that a partition spans.
    fn most_useful_replica(
        &self,
        replicas: &BTreeSet<(i128, usize)>,
        from: BrokerId,
        to: BrokerId,
    ) -> Option<(i128, usize)> {
        let high = self.load(from);
        let low = self.load(to);
        let is_useful = |(bytes, _): &&(i128, usize)| self.benefit(*bytes, high, low) > 0;
        let is_possible = |(_, index): &&(i128, usize)| {
            self.can_hold(*index, to)
                && (!self.shares_rack(*index, from, to) || self.shares_rack(*index, from, from))
        };
        // The benefit is highest at this size, and falls in both directions.
        let best = ((high.bytes - low.bytes - BYTES_TOLERANCE).max(0) / 2, usize::MAX);
        let smaller = replicas.range(..=best).rev().take_while(is_useful).find(is_possible);
        let larger = replicas.range((Bound::Excluded(best), Bound::Unbounded));
        let larger = larger.take_while(is_useful).find(is_possible);
        let benefit = |(bytes, _): &(i128, usize)| self.benefit(*bytes, high, low);
        // On a tie, the last candidate wins, which is the smaller replica.
        let most_useful = larger.into_iter().chain(smaller).max_by_key(|replica| benefit(replica))?;

        let is_similar = |replica: &&(i128, usize)| 2 * benefit(replica) >= benefit(most_useful);
        let smaller = replicas.range(..=best).rev().take_while(is_similar).take(CHOICES_MAX);
        let larger = replicas.range((Bound::Excluded(best), Bound::Unbounded));
        let similar = larger.take_while(is_similar).take(CHOICES_MAX).chain(smaller);
        let topic_gain = |(_, index): &(i128, usize)| self.topic_replicas.relative_gain(*index, from, to);
        let other = similar.filter(is_possible).max_by_key(|replica| (topic_gain(replica), benefit(replica)));
        other.filter(|other| topic_gain(other) > topic_gain(most_useful)).or(Some(most_useful)).copied()
    }

    /// Reorders replicas so that each live broker is the preferred leader for about the same number
    /// of partitions, both overall and per topic. This copies no data.
    fn balance_leaders(&mut self) {
        let mut leaders = PreferredLeaders {
            partitions: self.live_by_load().into_iter().map(|id| (id, BTreeSet::new())).collect_tree(),
            topics: TopicCounts::new(self.partitions),
        };
        for (index, replicas) in self.replicas.iter().enumerate() {
            let Some(id) = replicas.first() else { continue };
            if let Some(partitions) = leaders.partitions.get_mut(id) {
                partitions.insert(index);
                leaders.topics.add(index, *id, 1);
            }
        }
        // A swap can enable further moves. It preserves the totals and spreads topics more evenly,
        // so the loop terminates.
        while self.move_leaders(&mut leaders) || self.exchange_leaders(&mut leaders) {}
    }

    /// Moves preferred leaders until no unequal pair of brokers has a possible move left. Returns
    /// whether any leader moved.
    fn move_leaders(&mut self, leaders: &mut PreferredLeaders) -> bool {
        let mut has_moved = false;
        let mut exhausted = BTreeSet::new();
        while let Some((from, to)) = leaders.unequal_pair(&exhausted) {
            let possible = leaders.of(from).filter(|index| self.replicas(*index).contains(&to));
            let topic_gain =
                |index: &usize| (leaders.topics.relative_gain(*index, from, to), Reverse(*index));
            let Some(index) = possible.take(CHOICES_MAX).max_by_key(topic_gain) else {
                exhausted.insert((from, to));
                continue;
            };
            self.change_leader(index, from, to, leaders);
            has_moved = true;
        }
        has_moved
    }

    /// Swaps the preferred leaders of partitions of two topics, if this spreads the topics more
    /// evenly. Returns whether a leader was changed.
    fn exchange_leaders(&mut self, leaders: &mut PreferredLeaders) -> bool {
        let mut has_changed = false;
        let mut exhausted = BTreeSet::new();
        for index in 0..self.partitions.len() {
            let Some((from, followers)) = self.replicas(index).split_first() else { continue };
            let from = *from;
            let is_unequal = |to: &BrokerId| leaders.topics.gain(index, from, *to) > 0;
            let exchange = followers.iter().copied().filter(is_unequal).find_map(|to| {
                if exhausted.contains(&(from, to)) {
                    return None;
                }
                let is_possible = |other: &usize| {
                    leaders.topics.gain(*other, to, from) >= 0 && self.replicas(*other).contains(&from)
                };
                let other = leaders.of(to).take(CHOICES_MAX).find(is_possible);
                if other.is_none() {
                    exhausted.insert((from, to));
                }
                Some((to, other?))
            });
            let Some((to, other)) = exchange else { continue };
            self.change_leader(index, from, to, leaders);
            self.change_leader(other, to, from, leaders);
            has_changed = true;
        }
        has_changed
    }

    /// Makes `to`, which has a replica, the preferred leader in place of `from`.
    fn change_leader(&mut self, index: usize, from: BrokerId, to: BrokerId, leaders: &mut PreferredLeaders) {
        if let Some(replicas) = self.replicas.get_mut(index) {
            replicas.retain(|id| *id != to);
            replicas.insert(0, to);
        }
        leaders.partitions.entry(from).or_default().remove(&index);
        leaders.partitions.entry(to).or_default().insert(index);
        leaders.topics.add(index, from, -1);
        leaders.topics.add(index, to, 1);
        self.changed.push((index, MoveReason::Leaders));
    }

    fn explain_drain_error(
        &self,
        index: usize,
        partition: &PartitionSize,
        broker_id: BrokerId,
    ) -> DrainError {
        let PartitionSize { topic_name, partition, bytes, .. } = partition.clone();
        let others = self.brokers.iter().filter(|(id, it)| it.is_live && !self.replicas(index).contains(id));
        match others.map(|(_, broker)| broker.room()).max() {
            Some(free_bytes) => DrainError::TooLittleSpace { topic_name, partition, bytes, free_bytes },
            None => DrainError::TooFewBrokers { topic_name, partition, broker_id },
        }
    }

    fn into_moves(self) -> Vec<PlannedMove> {
        let mut planned = BTreeSet::new();
        let changed = self.changed.iter().filter(|(index, _)| planned.insert(*index));
        let moves = changed.filter_map(|(index, reason)| {
            let partition = self.partitions.get(*index)?;
            let replicas = self.replicas(*index);
            let new = replicas.iter().filter(|id| !partition.replicas.contains(id)).count();
            (replicas != partition.replicas).then(|| PlannedMove {
                topic_name: partition.topic_name.clone(),
                topic_id: partition.topic_id,
                partition: partition.partition,
                from: partition.replicas.clone(),
                replicas: replicas.to_vec(),
                bytes: partition.bytes.saturating_mul(new as u64),
                reason: *reason,
            })
        });
        moves.collect()
    }
}

/// The preferred leaders of all partitions.
#[derive(Debug)]
struct PreferredLeaders {
    /// The partitions for which each live broker is the preferred leader.
    partitions: BTreeMap<BrokerId, BTreeSet<usize>>,
    /// The number of partitions of each topic that each broker leads.
    topics: TopicCounts,
}

impl PreferredLeaders {
    fn of(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        self.partitions.get(&broker).into_iter().flatten().copied()
    }

    /// Returns a pair of brokers where the first leads at least two more partitions than the
    /// second.
    fn unequal_pair(&self, exhausted: &BTreeSet<(BrokerId, BrokerId)>) -> Option<(BrokerId, BrokerId)> {
        let mut by_count: Vec<(usize, BrokerId)> =
            self.partitions.iter().map(|(id, it)| (it.len(), *id)).collect();
        by_count.sort_unstable();
        let mut pairs = by_count.iter().flat_map(|(low, to)| {
            let is_far = move |(high, _): &&(usize, BrokerId)| *high >= *low + 2;
            by_count.iter().rev().take_while(is_far).map(move |(_, from)| (*from, *to))
        });
        pairs.find(|pair| !exhausted.contains(pair))
    }
}

#[cfg(test)]
mod tests;
