//! Selects brokers for the replicas of new partitions: Kafka's rack-aware round robin
//! (`AdminUtils`, KIP-36).
//!
//! Leaders rotate through the brokers. The shift between a leader and its followers increases by
//! one with each round, so that the partitions of a lost broker spread over all others. With racks,
//! brokers are taken from the racks in turn, and a rack gets a second replica of a partition only
//! after each rack has one.
//!
//! Absent brokers get replicas too, as in Kafka (`StripedReplicaPlacer`). A partition has its full
//! replication factor from the start, and the absent replicas catch up when their brokers return.
//! The first replica is always on a live broker. The other replicas prefer live brokers, but racks
//! take precedence.

use std::collections::{BTreeMap, BTreeSet};

use common::BrokerId;

/// A broker that may get replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate<'a> {
    pub broker_id: BrokerId,
    /// The rack, if it is known.
    pub rack: Option<&'a str>,
    /// Whether the broker is live, so that it can lead new partitions.
    pub is_live: bool,
}

/// The partitions to place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlacementRequest {
    /// The id of the first new partition: 0 for a new topic, else the number of existing
    /// partitions.
    pub first_partition: usize,
    /// The number of new partitions.
    pub partitions: usize,
    /// The number of replicas of each partition. At least 1, at most the number of candidates.
    pub replication_factor: usize,
    /// The starting position of the first round.
    pub seed: u64,
}

/// Returns the replicas of each new partition, with the preferred leader first. Racks are used only
/// if every candidate has one.
///
/// The result is empty if the replication factor is 0 or exceeds the number of candidates, or if no
/// candidate is live.
pub fn place(candidates: &[Candidate<'_>], request: PlacementRequest) -> Vec<Vec<BrokerId>> {
    if request.replication_factor == 0 || request.replication_factor > candidates.len() {
        return Vec::new();
    }
    let ring = Ring::new(candidates);
    let leaders: Vec<usize> = ring
        .brokers
        .iter()
        .enumerate()
        .filter(|(_, slot)| slot.is_live)
        .map(|(position, _)| position)
        .collect();
    let round = leaders.len();
    if round == 0 {
        return Vec::new();
    }
    let start = remainder(request.seed, round);
    let first_shift = remainder(request.seed / round as u64, round);
    (request.first_partition..request.first_partition + request.partitions)
        .filter_map(|partition| {
            let rounds = partition / round - request.first_partition / round;
            let leader = *leaders.get((partition + start) % round)?;
            Some(ring.replicas(leader, first_shift + rounds, request.replication_factor))
        })
        .collect()
}

/// The position of a broker in the ring.
#[derive(Debug, Clone, Copy)]
struct Slot {
    broker_id: BrokerId,
    /// The index of the broker's rack. If racks are not used, each broker counts as its own rack.
    rack: usize,
    is_live: bool,
}

/// The brokers in the order in which leaders rotate.
struct Ring {
    /// Never empty.
    brokers: Vec<Slot>,
    /// The number of positions by which the followers' distance grows with each round. With racks,
    /// it is the number of racks, so that whole racks are skipped.
    stride: usize,
}

impl Ring {
    fn new(candidates: &[Candidate<'_>]) -> Self {
        let mut by_rack: BTreeMap<Option<&str>, Vec<(BrokerId, bool)>> = BTreeMap::new();
        for candidate in candidates {
            by_rack.entry(candidate.rack).or_default().push((candidate.broker_id, candidate.is_live));
        }
        let slot = |(broker_id, is_live), rack| Slot { broker_id, rack, is_live };
        for brokers in by_rack.values_mut() {
            brokers.sort_unstable();
        }
        if by_rack.contains_key(&None) {
            let mut all: Vec<_> = by_rack.into_values().flatten().collect();
            all.sort_unstable();
            let brokers = all.into_iter().enumerate().map(|(rack, broker)| slot(broker, rack)).collect();
            return Self { stride: 1, brokers };
        }
        // Take one broker from each rack, then a second from each, and so on until none is left.
        let racks: Vec<_> = by_rack.into_values().collect();
        let longest = racks.iter().map(Vec::len).max().unwrap_or(0);
        let brokers = (0..longest)
            .flat_map(|row| {
                let in_row = move |(rack, brokers): (usize, &Vec<_>)| Some(slot(*brokers.get(row)?, rack));
                racks.iter().enumerate().filter_map(in_row)
            })
            .collect();
        Self { brokers, stride: racks.len() }
    }

    /// Returns the broker at position `leader`, followed by its followers at increasing ring
    /// distances, starting at `shift`.
    ///
    /// Brokers on racks without a replica come first. Among those, live brokers are preferred to
    /// absent ones.
    fn replicas(&self, leader: usize, shift: usize, replication_factor: usize) -> Vec<BrokerId> {
        let size = self.brokers.len();
        // Visit each distance from 1 to size - 1 once, so that all other brokers are considered.
        let distances = (0..size.saturating_sub(1)).map(|k| 1 + (shift * self.stride + k) % (size - 1));
        let others = distances.filter_map(|distance| self.brokers.get((leader + distance) % size));
        let order: Vec<Slot> = self.brokers.get(leader).into_iter().chain(others).copied().collect();

        let mut racks = BTreeSet::new();
        let mut chosen = Vec::with_capacity(size);
        for live in [true, false] {
            let of_kind = order.iter().enumerate().filter(|(_, slot)| slot.is_live == live);
            chosen.extend(of_kind.filter(|(_, slot)| racks.insert(slot.rack)).map(|(position, _)| position));
        }
        // Every rack has a replica. The remaining brokers follow in ring order, after the last one
        // that was chosen.
        let last = chosen.iter().copied().max().unwrap_or(0);
        let mut rest: Vec<usize> =
            (last + 1..size).chain(0..last).filter(|at| !chosen.contains(at)).collect();
        rest.sort_by_key(|position| order.get(*position).is_none_or(|slot| !slot.is_live));
        chosen.extend(rest);
        chosen.truncate(replication_factor);
        chosen.into_iter().filter_map(|position| order.get(position)).map(|slot| slot.broker_id).collect()
    }
}

fn remainder(value: u64, size: usize) -> usize {
    usize::try_from(value % size as u64).expect("the remainder is below a usize")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Creates live brokers on these racks, except for the absent ones.
    fn candidates<'a>(racks: &[Option<&'a str>], absent: &[i32]) -> Vec<Candidate<'a>> {
        let candidate = |(id, rack): (i32, &Option<&'a str>)| Candidate {
            broker_id: BrokerId(id),
            rack: *rack,
            is_live: !absent.contains(&id),
        };
        (0..).zip(racks).map(candidate).collect()
    }

    fn placed(racks: &[Option<&str>], request: PlacementRequest) -> Vec<Vec<i32>> {
        placed_without(&[], racks, request)
    }

    fn placed_without(absent: &[i32], racks: &[Option<&str>], request: PlacementRequest) -> Vec<Vec<i32>> {
        let partitions = place(&candidates(racks, absent), request);
        partitions.into_iter().map(|replicas| replicas.into_iter().map(|id| id.0).collect()).collect()
    }

    /// The example in the documentation of Kafka's `AdminUtils`: 5 brokers, 10 partitions and 3
    /// replicas.
    #[test]
    fn placement_without_racks_matches_kafka() {
        let request = PlacementRequest { first_partition: 0, partitions: 10, replication_factor: 3, seed: 0 };
        let expected = [
            [0, 1, 2],
            [1, 2, 3],
            [2, 3, 4],
            [3, 4, 0],
            [4, 0, 1],
            [0, 2, 3],
            [1, 3, 4],
            [2, 4, 0],
            [3, 0, 1],
            [4, 1, 2],
        ];
        assert_eq!(placed(&[None; 5], request), expected);
    }

    /// The other example there: racks 0: (0, 3), 1: (4, 1)... as a list that alternates between
    /// racks.
    #[test]
    fn brokers_alternate_between_racks() {
        let racks = ["a", "b", "c", "c", "a", "b"].map(Some);
        let ring = Ring::new(&candidates(&racks, &[]));
        let order: Vec<_> = ring.brokers.iter().map(|slot| slot.broker_id.0).collect();
        assert_eq!(order, [0, 1, 2, 4, 5, 3]);
        let request = PlacementRequest { first_partition: 0, partitions: 6, replication_factor: 3, seed: 0 };
        let expected = [[0, 1, 2], [1, 2, 4], [2, 4, 5], [4, 5, 3], [5, 3, 0], [3, 0, 1]];
        assert_eq!(placed(&racks, request), expected);
    }

    #[test]
    fn impossible_placements_are_empty() {
        let request = |replication_factor| PlacementRequest {
            first_partition: 0,
            partitions: 1,
            replication_factor,
            seed: 0,
        };
        assert!(placed(&[None; 2], request(3)).is_empty());
        assert!(placed(&[None; 2], request(0)).is_empty());
        assert_eq!(placed(&[None], request(1)), [[0]]);
        assert!(placed_without(&[0, 1], &[None; 2], request(1)).is_empty(), "no live broker");
    }

    #[test]
    fn absent_brokers_follow_and_never_lead() {
        let request = |replication_factor| PlacementRequest {
            first_partition: 0,
            partitions: 4,
            replication_factor,
            seed: 0,
        };
        let three = placed_without(&[2], &[None; 3], request(3));
        assert_eq!(three, [[0, 1, 2], [1, 0, 2], [0, 1, 2], [1, 0, 2]]);
        // Two live brokers are enough for two replicas.
        assert_eq!(placed_without(&[2], &[None; 3], request(2)), [[0, 1], [1, 0], [0, 1], [1, 0]]);
        // One live broker is enough for any number of replicas.
        assert!(placed_without(&[0, 2], &[None; 3], request(3)).iter().all(|it| it[0] == 1 && it.len() == 3));
    }

    /// All brokers of rack b are absent. They are still preferred to a second replica on rack a.
    #[test]
    fn racks_take_precedence_over_liveness() {
        let racks = ["a", "a", "b", "b"].map(Some);
        let request = |replication_factor| PlacementRequest {
            first_partition: 0,
            partitions: 2,
            replication_factor,
            seed: 0,
        };
        assert_eq!(placed_without(&[2, 3], &racks, request(2)), [[0, 2], [1, 3]]);
        // On the same rack, the live broker is preferred.
        for replicas in placed_without(&[2], &racks, request(2)) {
            assert!(!replicas.contains(&2), "{replicas:?}");
        }
        assert_eq!(placed_without(&[2], &racks, request(3))[0], [0, 3, 1]);
    }

    proptest! {
        #[test]
        fn placements_are_valid_balanced_and_spread_over_racks(
            racks in prop::collection::vec(0..5_usize, 1..20),
            has_racks in any::<bool>(),
            first_partition in 0..100_usize,
            rounds in 1..8_usize,
            factor in 1..20_usize,
            seed in any::<u64>(),
            absent in any::<u32>(),
        ) {
            const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
            let rack_of = |rack: usize| has_racks.then_some(NAMES[rack]);
            let brokers: Vec<_> = racks.iter().map(|rack| rack_of(*rack)).collect();
            let size = brokers.len();
            let factor = factor.min(brokers.len());
            // At least one broker is live.
            let absent: Vec<i32> = (1..i32::try_from(size).unwrap()).filter(|id| absent >> id & 1 == 1).collect();
            let live = size - absent.len();
            let partitions = rounds * live;
            let request = PlacementRequest { first_partition, partitions, replication_factor: factor, seed };
            let placed = placed_without(&absent, &brokers, request);
            prop_assert_eq!(placed.len(), partitions);

            let mut leaders = vec![0; size];
            let racks_total = racks.iter().collect::<BTreeSet<_>>().len();
            for replicas in &placed {
                let distinct: BTreeSet<_> = replicas.iter().collect();
                prop_assert_eq!((replicas.len(), distinct.len()), (factor, factor));
                let used: BTreeSet<_> = replicas.iter().map(|id| racks[usize::try_from(*id).unwrap()]).collect();
                if has_racks {
                    prop_assert_eq!(used.len(), factor.min(racks_total));
                }
                leaders[usize::try_from(replicas[0]).unwrap()] += 1;
            }
            // After whole rounds, each live broker leads equally often, and absent brokers never
            // lead.
            for (id, led) in (0..).zip(leaders) {
                prop_assert_eq!(led, if absent.contains(&id) { 0 } else { rounds });
            }
            // Absent brokers get a replica only if there are not enough live brokers or not enough
            // racks with live brokers.
            if !has_racks && factor <= live {
                prop_assert!(placed.iter().flatten().all(|id| !absent.contains(id)));
            }
        }
    }
}
