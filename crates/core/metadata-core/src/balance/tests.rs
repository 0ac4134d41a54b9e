//! Plans for small clusters, and properties of plans for any cluster.

use proptest::prelude::*;

use super::*;

const GIB: u64 = 1 << 30;

/// Live brokers with these ids and racks, and with enough space.
fn brokers(racks: &[(i32, Option<&str>)]) -> Vec<BrokerCapacity> {
    let broker = |(id, rack): &(i32, Option<&str>)| BrokerCapacity {
        broker_id: BrokerId(*id),
        rack: rack.map(str::to_owned),
        is_live: true,
        free_bytes: u64::MAX,
        replica_bytes_max: u64::MAX,
    };
    racks.iter().map(broker).collect()
}

/// Partitions of one topic with these sizes and replicas.
fn partitions(described: &[(u64, &[i32])]) -> Vec<PartitionSize> {
    let partition = |(id, (bytes, replicas)): (i32, &(u64, &[i32]))| PartitionSize {
        topic_name: TopicName::new("orders").unwrap(),
        topic_id: common::TopicId(Default::default()),
        partition: PartitionId(id),
        replicas: replicas.iter().map(|id| BrokerId(*id)).collect(),
        bytes: *bytes,
    };
    (0..).zip(described).map(partition).collect()
}

/// The partitions after the moves.
fn moved(partitions: &[PartitionSize], moves: &[PlannedMove]) -> Vec<PartitionSize> {
    let mut after = partitions.to_vec();
    for planned in moves {
        let partition = after.iter_mut().find(|it| it.partition == planned.partition).unwrap();
        assert_eq!(partition.replicas, planned.from);
        partition.replicas = planned.replicas.clone();
    }
    after
}

/// The number of replicas of each broker, and the number of partitions that prefer it as leader.
fn counts(partitions: &[PartitionSize]) -> BTreeMap<i32, (usize, usize)> {
    let mut counts: BTreeMap<i32, (usize, usize)> = BTreeMap::new();
    for partition in partitions {
        for (position, id) in partition.replicas.iter().enumerate() {
            let count = counts.entry(id.0).or_default();
            count.0 += 1;
            count.1 += usize::from(position == 0);
        }
    }
    counts
}

#[test]
fn added_replicas_go_to_other_racks_with_enough_space() {
    let mut brokers = brokers(&[(1, Some("a")), (2, Some("a")), (3, Some("b")), (4, Some("b"))]);
    let partitions = partitions(&[(GIB, &[1]), (GIB, &[1]), (GIB, &[1, 2])]);
    let topic = &partitions[0].topic_name;
    let moves = replicate(&brokers, &partitions, topic, 2).unwrap();
    let replicas: Vec<&[BrokerId]> = moves.iter().map(|it| it.replicas.as_slice()).collect();
    assert_eq!(replicas, [[1, 3].map(BrokerId), [1, 4].map(BrokerId)]);
    assert!(replicate(&brokers, &partitions, topic, 4).is_some());
    brokers[3].free_bytes = 2 * GIB;
    assert_eq!(replicate(&brokers, &partitions, topic, 4), None);
}

#[test]
fn a_new_broker_gets_its_part_of_the_replicas_and_leaders() {
    let rotations = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
    let described: Vec<(u64, &[i32])> =
        rotations.iter().cycle().take(24).map(|replicas| (GIB, replicas.as_slice())).collect();
    let before = partitions(&described);
    let brokers = brokers(&[(1, None), (2, None), (3, None), (4, None)]);
    let moves = rebalance(&brokers, &before);
    let after = moved(&before, &moves);
    assert_eq!(counts(&after), BTreeMap::from([1, 2, 3, 4].map(|id| (id, (18, 6)))));
    assert_eq!(
        moves.iter().map(|planned| planned.bytes).sum::<u64>(),
        18 * GIB,
        "only new replicas copy data"
    );
    assert_eq!(rebalance(&brokers, &after), []);
}

#[test]
fn a_replica_must_fit_on_one_disk() {
    let mut brokers = brokers(&[(1, None), (2, None)]);
    brokers[1].replica_bytes_max = GIB;
    let large = drain(&brokers, &partitions(&[(2 * GIB, &[1])]), &[BrokerId(1)]);
    assert!(matches!(large, Err(DrainError::TooLittleSpace { free_bytes: GIB, .. })), "{large:?}");
    assert!(drain(&brokers, &partitions(&[(GIB, &[1]), (GIB, &[1])]), &[BrokerId(1)]).is_ok());
}

#[test]
fn automatic_balancing_ignores_small_differences() {
    let brokers = brokers(&[(1, None), (2, None), (3, None)]);
    let sizes = |extra: u64| {
        let replicas: [&[i32]; 3] = [&[1], &[2], &[3]];
        let mut described: Vec<(u64, &[i32])> =
            replicas.iter().cycle().take(30).map(|replicas| (GIB, *replicas)).collect();
        described.extend((0..extra).map(|_| (GIB, replicas[0])));
        partitions(&described)
    };
    assert_eq!(rebalance_if_unequal(&brokers, &sizes(2)), []);
    let unequal = sizes(12);
    let moves = rebalance_if_unequal(&brokers, &unequal);
    assert_eq!(moves, rebalance(&brokers, &unequal));
    assert!(!moves.is_empty());
    assert_eq!(rebalance_if_unequal(&brokers, &moved(&unequal, &moves)), []);
}

#[test]
fn data_is_balanced_even_if_the_numbers_of_replicas_are_equal() {
    let before =
        partitions(&[(80 * GIB, &[1]), (80 * GIB, &[1]), (GIB, &[2]), (GIB, &[2]), (GIB, &[1]), (GIB, &[2])]);
    let moves = rebalance(&brokers(&[(1, None), (2, None)]), &before);
    let after = moved(&before, &moves);
    let large = after.iter().filter(|partition| partition.bytes > GIB);
    let on: BTreeSet<_> = large.map(|partition| partition.replicas[0]).collect();
    assert_eq!(on.len(), 2, "{moves:?}");
    assert_eq!(moves[0].reason, MoveReason::Load);
}

#[test]
fn replicas_on_one_rack_are_spread_first() {
    let brokers = brokers(&[(1, Some("a")), (2, Some("a")), (3, Some("b"))]);
    let moves = rebalance(&brokers, &partitions(&[(0, &[1, 2])]));
    assert_eq!(moves.len(), 1);
    assert_eq!(
        (moves[0].replicas.as_slice(), moves[0].reason),
        (&[BrokerId(1), BrokerId(3)][..], MoveReason::Racks)
    );
}

#[test]
fn a_drained_broker_is_replaced_on_its_rack_and_in_its_role() {
    let brokers = brokers(&[(1, Some("a")), (2, Some("b")), (3, Some("b")), (4, Some("a"))]);
    let moves = drain(&brokers, &partitions(&[(GIB, &[1, 2]), (0, &[2, 4])]), &[BrokerId(1)]).unwrap();
    assert_eq!(moves.len(), 1);
    assert_eq!((moves[0].replicas.as_slice(), moves[0].bytes), (&[BrokerId(4), BrokerId(2)][..], GIB));
}

#[test]
fn a_drain_that_is_not_possible_is_refused() {
    let before = partitions(&[(5 * GIB, &[1, 2])]);
    let mut three = brokers(&[(1, None), (2, None), (3, None)]);
    let refused = drain(&three[..2], &before, &[BrokerId(1)]).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "cannot move the replica of orders:0 from broker 1: all other live brokers already have one or are cordoned"
    );
    three[2].free_bytes = 4 * GIB;
    let refused = drain(&three, &before, &[BrokerId(1)]).unwrap_err();
    assert!(matches!(refused, DrainError::TooLittleSpace { free_bytes, .. } if free_bytes == 4 * GIB));
    three[2].free_bytes = 5 * GIB;
    assert_eq!(drain(&three, &before, &[BrokerId(1)]).unwrap().len(), 1);
    three[2].is_live = false;
    assert!(matches!(drain(&three, &before, &[BrokerId(1)]), Err(DrainError::TooFewBrokers { .. })));
}

#[test]
fn brokers_that_are_drained_together_get_no_replicas_of_each_other() {
    let racks = [(1, Some("a")), (2, Some("b")), (3, Some("c")), (4, Some("a")), (5, Some("b"))];
    let before = partitions(&[(GIB, &[4, 5, 3]), (GIB, &[1, 5]), (GIB, &[4])]);
    let drained = [BrokerId(4), BrokerId(5)];
    let moves = drain(&brokers(&racks), &before, &drained).unwrap();
    assert_eq!(moves.iter().map(|planned| planned.bytes).collect::<Vec<_>>(), [2 * GIB, GIB, GIB]);
    let after = moved(&before, &moves);
    assert_eq!(after[0].replicas.iter().map(|id| id.0).collect::<BTreeSet<_>>(), [1, 2, 3].into());
    assert_eq!(counts(&after).into_keys().collect::<Vec<_>>(), [1, 2, 3]);
    let refused = drain(&brokers(&racks[1..]), &before[..1], &drained);
    assert!(matches!(refused, Err(DrainError::TooFewBrokers { broker_id: BrokerId(5), .. })), "{refused:?}");
}

/// Replicas of 1 to 3 of the brokers 0 to `size - 1`, with any size.
fn any_partition(size: i32) -> impl Strategy<Value = (u64, Vec<i32>)> {
    let ids: Vec<i32> = (0..size).collect();
    (prop_oneof![Just(0), 0..100 * GIB, Just(u64::MAX)], prop::sample::subsequence(ids, 1..=3).prop_shuffle())
}

/// The number of racks with a replica. A broker without a rack counts as its own rack.
fn racks(brokers: &[BrokerCapacity], partition: &PartitionSize) -> usize {
    let rack_of = |id: &BrokerId| {
        let broker = brokers.iter().find(|broker| broker.broker_id == *id).unwrap();
        (broker.rack.clone(), broker.rack.is_none().then_some(*id))
    };
    partition.replicas.iter().map(rack_of).collect::<BTreeSet<_>>().len()
}

/// Brokers 101 and 104 on rack `a`, 102 on `b` and 103 on `c`.
fn four_brokers_on_three_racks() -> Vec<BrokerCapacity> {
    brokers(&[(101, Some("a")), (102, Some("b")), (103, Some("c")), (104, Some("a"))])
}

/// Checks that brokers 101 and 104 have equally many replicas after a plan, and that a second plan
/// is empty. Returns the partitions after the plan.
fn assert_new_broker_gets_half_of_its_rack(before: &[PartitionSize]) -> Vec<PartitionSize> {
    let brokers = four_brokers_on_three_racks();
    let after = moved(before, &rebalance(&brokers, before));
    let all = before.len();
    let half = before.len() / 2;
    let replicas: Vec<usize> = counts(&after).into_values().map(|(replicas, _)| replicas).collect();
    assert_eq!(replicas, [half, all, all, half]);
    assert!(after.iter().all(|partition| racks(&brokers, partition) == 3));
    assert_eq!(rebalance(&brokers, &after), []);
    after
}

#[test]
fn a_broker_with_all_data_also_gets_empty_replicas() {
    // 50 partitions of `__consumer_offsets`, one of another topic, and 3 of `orders` with all data.
    let empty = [[101, 102, 103], [102, 103, 101], [103, 101, 102]];
    let full = [[104, 102, 103], [104, 103, 102], [104, 102, 103]];
    for bytes in [0, GIB / 50, 20 * GIB] {
        let offsets = empty.iter().cycle().take(51).map(|replicas| (0, replicas.as_slice()));
        let orders = full.iter().map(|replicas| (bytes, replicas.as_slice()));
        let before = partitions(&offsets.chain(orders).collect::<Vec<(u64, &[i32])>>());
        assert_eq!(
            counts(&before),
            BTreeMap::from([(101, (51, 17)), (102, (54, 17)), (103, (54, 17)), (104, (3, 3))])
        );
        let after = assert_new_broker_gets_half_of_its_rack(&before);
        let leaders: Vec<usize> = counts(&after).into_values().map(|(_, leaders)| leaders).collect();
        assert!(leaders.iter().all(|count| (12..=15).contains(count)), "{leaders:?}");
        let with_data = after.iter().filter(|partition| partition.bytes > 0);
        let moved_back = with_data.filter(|partition| partition.replicas.contains(&BrokerId(101))).count();
        assert_eq!(moved_back, usize::from(bytes > 0), "the data is shared, too");
    }
}

/// Gives the partitions to these topics in turn. Their ids stay unique.
fn rename_topics(partitions: &mut [PartitionSize], names: &[&str]) {
    for (partition, name) in partitions.iter_mut().zip(names.iter().cycle()) {
        partition.topic_name = TopicName::new(name).unwrap();
    }
}

#[test]
fn a_new_broker_gets_replicas_and_leaders_of_each_topic() {
    let rotations = [[101, 102, 103], [102, 103, 101], [103, 101, 102]];
    for bytes in [0, GIB / 1000, GIB / 100] {
        let replicas = || rotations.iter().cycle().map(|replicas| replicas.as_slice());
        let offsets = replicas().take(50).map(|replicas| (0, replicas));
        let orders = replicas().take(6).map(|replicas| (bytes, replicas));
        let mut before = partitions(&offsets.chain(orders).collect::<Vec<(u64, &[i32])>>());
        rename_topics(&mut before[..50], &["__consumer_offsets"]);
        let after = assert_new_broker_gets_half_of_its_rack(&before);
        assert_eq!(
            counts(&after[50..]),
            BTreeMap::from([(101, (3, 1)), (102, (6, 2)), (103, (6, 2)), (104, (3, 1))]),
            "{bytes} bytes"
        );
    }
}

#[test]
fn brokers_exchange_leaders_of_unequal_topics() {
    let mut before = partitions(&[(0, &[1, 2]), (0, &[1, 2]), (0, &[2, 1]), (0, &[2, 1])]);
    rename_topics(&mut before[..2], &["orders"]);
    rename_topics(&mut before[2..], &["visits"]);
    let brokers = brokers(&[(1, None), (2, None)]);
    let after = moved(&before, &rebalance(&brokers, &before));
    for topic in [&after[..2], &after[2..]] {
        assert_eq!(counts(topic), BTreeMap::from([(1, (2, 1)), (2, (2, 1))]));
    }
    assert_eq!(rebalance(&brokers, &after), []);
}

#[test]
fn a_new_broker_gets_half_of_the_replicas_on_its_rack() {
    let rotations = [[101, 102, 103], [102, 103, 101], [103, 101, 102]];
    for (size, bytes) in [(54, 0), (54, GIB / 50), (54, 20 * GIB), (6, 0), (6, GIB / 50), (6, 20 * GIB)] {
        // Only the first 3 partitions have data.
        let sizes = [bytes; 3].into_iter().chain(std::iter::repeat(0));
        let replicas = rotations.iter().cycle().take(size).map(|replicas| replicas.as_slice());
        let described: Vec<(u64, &[i32])> = sizes.zip(replicas).collect();
        assert_new_broker_gets_half_of_its_rack(&partitions(&described));
    }
}

#[test]
fn a_broker_in_a_small_cluster_also_gets_empty_replicas() {
    for bytes in [0, GIB / 50, 20 * GIB] {
        let before = partitions(&[
            (0, &[101, 102, 103]),
            (0, &[102, 103, 101]),
            (0, &[103, 101, 102]),
            (bytes, &[101, 102, 103]),
            (bytes, &[102, 103, 104]),
            (bytes, &[103, 104, 102]),
        ]);
        let replicas: Vec<usize> = counts(&before).into_values().map(|(replicas, _)| replicas).collect();
        assert_eq!(replicas, [4, 6, 6, 2]);
        assert_new_broker_gets_half_of_its_rack(&before);
    }
}

/// All moves of one replica to another live broker that use at least as many racks.
fn single_moves(
    brokers: &[BrokerCapacity],
    partitions: &[PartitionSize],
) -> Vec<(usize, BrokerId, BrokerId)> {
    let mut moves = Vec::new();
    for (index, partition) in partitions.iter().enumerate() {
        for (position, from) in partition.replicas.iter().enumerate() {
            for to in brokers.iter().map(|broker| broker.broker_id) {
                let mut changed = partition.clone();
                changed.replicas[position] = to;
                if !partition.replicas.contains(&to) && racks(brokers, &changed) >= racks(brokers, partition)
                {
                    moves.push((index, *from, to));
                }
            }
        }
    }
    moves
}

proptest! {
    #[test]
    fn moves_keep_the_number_of_replicas_and_never_use_fewer_racks(
        described in prop::collection::vec(any_partition(6), 0..40),
        rack_of in prop::collection::vec(prop::option::of(0..3_usize), 6),
        live in prop::collection::vec(prop::bool::weighted(0.8), 6),
        drained in 0..6_i32,
    ) {
        const NAMES: [&str; 3] = ["a", "b", "c"];
        let racks_of: Vec<(i32, Option<&str>)> =
            (0..).zip(&rack_of).map(|(id, rack)| (id, rack.map(|rack| NAMES[rack]))).collect();
        let mut brokers = brokers(&racks_of);
        brokers.iter_mut().zip(&live).for_each(|(broker, live)| broker.is_live = *live);
        let described: Vec<(u64, &[i32])> =
            described.iter().map(|(bytes, replicas)| (*bytes, replicas.as_slice())).collect();
        let before = partitions(&described);
        let balanced = moved(&before, &rebalance(&brokers, &before));
        let emptied = drain(&brokers, &before, &[BrokerId(drained)]).map(|moves| moved(&before, &moves));
        for after in [Some(&balanced), emptied.as_ref().ok()].into_iter().flatten() {
            for (old, new) in before.iter().zip(after) {
                prop_assert_eq!(old.replicas.len(), new.replicas.iter().collect::<BTreeSet<_>>().len());
                let mut added = new.replicas.iter().filter(|id| !old.replicas.contains(id));
                prop_assert!(added.all(|id| live[usize::try_from(id.0).unwrap()]), "{:?} {:?}", old, new);
            }
        }
        for (old, new) in before.iter().zip(&balanced) {
            prop_assert!(racks(&brokers, new) >= racks(&brokers, old), "{:?} {:?}", old, new);
        }
        if let Ok(emptied) = emptied {
            prop_assert!(emptied.iter().all(|partition| !partition.replicas.contains(&BrokerId(drained))));
        }
    }

    #[test]
    fn no_single_move_improves_a_balanced_cluster(
        described in prop::collection::vec(any_partition(5), 0..40),
        rack_of in prop::collection::vec(0..4_usize, 5),
        is_empty in any::<bool>(),
    ) {
        const NAMES: [&str; 4] = ["a", "b", "c", "d"];
        let racks_of: Vec<(i32, Option<&str>)> =
            (0..).zip(&rack_of).map(|(id, rack)| (id, Some(NAMES[*rack]))).collect();
        let brokers = brokers(&racks_of);
        // Smaller than the free space, also after all moves.
        let size = |bytes: u64| if is_empty { 0 } else { bytes.min(100 * GIB) };
        let described: Vec<(u64, &[i32])> =
            described.iter().map(|(bytes, replicas)| (size(*bytes), replicas.as_slice())).collect();
        let mut before = partitions(&described);
        rename_topics(&mut before, &["orders", "visits", "clicks"]);
        let after = moved(&before, &rebalance(&brokers, &before));
        let planner = Planner::new(&brokers, &after);
        let counts = counts(&after);
        let replicas_on = |id: BrokerId| counts.get(&id.0).map_or(0, |(replicas, _)| *replicas);
        for (index, from, to) in single_moves(&brokers, &after) {
            let bytes = planner.load_of_replica(index).bytes;
            let benefit = planner.benefit(bytes, planner.load(from), planner.load(to));
            prop_assert!(benefit <= 0, "{} {} {}", index, from, to);
            if is_empty {
                prop_assert!(replicas_on(from) <= replicas_on(to) + 1, "{} {} {}", index, from, to);
            }
        }
        prop_assert!(rebalance(&brokers, &after).is_empty());
    }
}
