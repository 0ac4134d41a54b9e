//! Commands that exceed a limit.

use std::convert::Infallible;

use common::{
    BrokerCapacity, BrokerEpoch, BrokerId, ClusterId, IncarnationId, LeaderEpoch, MetadataVersion, Offset,
    PartitionEpoch, PartitionId, TierPointer, TopicId, TopicName,
    limits::{
        BROKERS_MAX, DELETED_TOPICS_MAX, ELECTIONS_PER_COMMAND_MAX, GROUPS_WITH_CONFIGS_MAX,
        ISR_CHANGES_PER_COMMAND_MAX, REASSIGNMENTS_PER_COMMAND_MAX,
    },
};
use metadata_core::{
    Allowance, BrokerPool, Command, CommandOutcome, MetadataPool, Proposal, Rejection, Sender, State,
    command::{IsrChange, ReplicaMove, TierChange},
};
use uuid::Uuid;

/// Creates a cluster with the maximum number of brokers.
fn full() -> State {
    let mut state = State::new(ClusterId("full".to_owned()));
    (0..BROKERS_MAX).for_each(|id| drop(apply(&mut state, register(id)).unwrap()));
    state
}

fn register(id: usize) -> Command {
    Command::RegisterBroker {
        broker_id: BrokerId(i32::try_from(id).unwrap()),
        incarnation_id: IncarnationId(Uuid::from_u128(id as u128)),
        host: "localhost".to_owned(),
        port: 8081,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        public_key: None,
        directory_id: None,
        directory_stamps: Vec::new(),
        previous_is_gone: false,
    }
}

fn apply(state: &mut State, command: Command) -> Result<CommandOutcome, Rejection> {
    let proposal = Proposal {
        time_ms: 0,
        author: "test".to_owned(),
        principal: None,
        sender: None,
        request_id: None,
        command,
    };
    let next = MetadataVersion(state.version().0 + 1);
    state.apply(next, &proposal).result
}

fn value_and_limit(result: Result<CommandOutcome, Rejection>) -> (u64, u64) {
    match result {
        Err(Rejection::LimitExceeded { value, bound, .. }) => (value, bound),
        other => panic!("the command did not exceed a limit: {other:?}"),
    }
}

#[test]
fn number_of_brokers_is_limited() {
    let mut state = full();
    assert_eq!(value_and_limit(apply(&mut state, register(BROKERS_MAX))), (1_001, 1_000));
    // Existing brokers can still register, and a removed broker makes room for another one.
    apply(&mut state, register(7)).unwrap();
    apply(&mut state, Command::RemoveBroker { broker_id: BrokerId(7) }).unwrap();
    apply(&mut state, register(BROKERS_MAX)).unwrap();
}

#[test]
fn number_of_groups_with_settings_is_limited() {
    let mut state = State::new(ClusterId("full".to_owned()));
    let set = |number: usize, value: Option<&str>| Command::AlterGroupConfigs {
        group_id: format!("group-{number}"),
        configs: [("consumer.session.timeout.ms".to_owned(), value.map(str::to_owned))].into(),
    };
    for number in 0..GROUPS_WITH_CONFIGS_MAX {
        apply(&mut state, set(number, Some("50000"))).unwrap();
    }
    assert_eq!(
        value_and_limit(apply(&mut state, set(GROUPS_WITH_CONFIGS_MAX, Some("50000")))),
        (10_001, 10_000)
    );
    // Existing settings can still change, and a group without settings makes room for another one.
    apply(&mut state, set(7, Some("51000"))).unwrap();
    apply(&mut state, set(7, None)).unwrap();
    apply(&mut state, set(GROUPS_WITH_CONFIGS_MAX, Some("50000"))).unwrap();
    state.check_invariants().unwrap();
}

#[test]
fn elements_of_one_command_are_limited() {
    let mut state = full();
    let broker_id = BrokerId(0);
    let broker_epoch = BrokerEpoch(1);
    let topic_name = TopicName::new("orders").unwrap();
    let change = IsrChange {
        topic_name: topic_name.clone(),
        topic_id: TopicId(Uuid::nil()),
        partition: PartitionId(0),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        commit_point: None,
        new_isr: Vec::new(),
    };
    let changes = vec![change; ISR_CHANGES_PER_COMMAND_MAX + 1];
    let alter = Command::AlterIsr { broker_id, broker_epoch, changes };
    assert_eq!(value_and_limit(apply(&mut state, alter)), (10_001, 10_000));

    let partitions = vec![(topic_name.clone(), PartitionId(0)); ELECTIONS_PER_COMMAND_MAX + 1];
    let elect = Command::ElectPreferredLeaders { partitions: partitions.clone() };
    assert_eq!(value_and_limit(apply(&mut state, elect)), (10_001, 10_000));
    let elect = Command::ElectUncleanLeaders { partitions };
    assert_eq!(value_and_limit(apply(&mut state, elect)), (10_001, 10_000));

    let cancel = ReplicaMove { topic_name, topic_id: None, partition: PartitionId(0), replicas: None };
    let reassign = Command::ReassignPartitions { moves: vec![cancel; REASSIGNMENTS_PER_COMMAND_MAX + 1] };
    assert_eq!(value_and_limit(apply(&mut state, reassign)), (10_001, 10_000));

    let fence = Command::FenceBrokers { brokers: vec![(broker_id, broker_epoch); BROKERS_MAX + 1] };
    assert_eq!(value_and_limit(apply(&mut state, fence)), (1_001, 1_000));
}

/// AutoMQ#3477: the controllers store one pointer for a partition, however many objects it has.
#[test]
fn uploads_do_not_enlarge_the_metadata() {
    const PARTITIONS: i32 = 100;
    let mut state = State::new(ClusterId("tiered".to_owned()));
    apply(&mut state, register(1)).unwrap();
    let broker_id = BrokerId(1);
    let broker_epoch = state.brokers().next().unwrap().broker_epoch;
    let topic_name = TopicName::new("orders").unwrap();
    let topic_id = TopicId(Uuid::from_u128(1));
    let create = Command::CreateTopic {
        topic_name: topic_name.clone(),
        topic_id,
        num_partitions: PARTITIONS,
        replication_factor: 1,
        configs: [].into(),
        assignments: None,
        placement_seed: 0,
        internal: false,
    };
    apply(&mut state, create).unwrap();

    let mut previous = None;
    let mut sizes = Vec::new();
    for upload in 1..=30_u8 {
        let manifest = Uuid::from_u128(upload.into());
        let end = Offset(1_000 + i64::from(upload));
        let next = TierPointer { manifest, end, ..TierPointer::empty(Offset(0)) };
        for partition in (0..PARTITIONS).map(PartitionId) {
            let topic_name = topic_name.clone();
            let leader_epoch = LeaderEpoch(0);
            let change = TierChange { topic_name, topic_id, partition, leader_epoch, previous, next };
            apply(&mut state, Command::PublishTier { broker_id, broker_epoch, change }).unwrap();
        }
        previous = Some(next);
        let snapshot = state.records().map(|record| serde_json::to_string(&record).unwrap().len());
        sizes.push(snapshot.sum::<usize>());
    }
    // Only the epochs and the versions get more digits.
    assert!(sizes.iter().all(|size| *size <= sizes[0] + sizes[0] / 20), "{sizes:?}");
}

#[test]
fn no_deleted_topic_makes_room_for_another_while_the_cleanup_is_paused() {
    let mut state = State::new(ClusterId("test".to_owned()));
    apply(&mut state, register(1)).unwrap();
    let topic_name = TopicName::new("orders").unwrap();
    let delete = || Command::DeleteTopic { topic_name: topic_name.clone(), topic_id: None, time_ms: Some(1) };
    let pause = |value: &str| Command::AlterBrokerConfigs {
        broker_id: None,
        configs: [("log.cleanup.paused".to_owned(), Some(value.to_owned()))].into(),
    };
    apply(&mut state, pause("true")).unwrap();
    for number in 0..=DELETED_TOPICS_MAX {
        let create = Command::CreateTopic {
            topic_name: topic_name.clone(),
            topic_id: TopicId(Uuid::from_u128(number as u128 + 1)),
            num_partitions: 1,
            replication_factor: 1,
            configs: [].into(),
            assignments: None,
            placement_seed: 0,
            internal: false,
        };
        apply(&mut state, create).unwrap();
        if number < DELETED_TOPICS_MAX {
            apply(&mut state, delete()).unwrap();
        }
    }
    assert_eq!(value_and_limit(apply(&mut state, delete())), (1_001, 1_000));
    apply(&mut state, pause("false")).unwrap();
    apply(&mut state, delete()).unwrap();
    assert_eq!(state.deleted_topics().len(), DELETED_TOPICS_MAX);
}

/// A cluster with one broker, whose commands come from ordinary users and from `admin`.
struct SharedCluster {
    state: State,
    topics: u128,
}

impl SharedCluster {
    fn new() -> Self {
        let mut state = State::new(ClusterId("shared".to_owned()));
        apply(&mut state, register(1)).unwrap();
        Self { state, topics: 0 }
    }

    fn set_capacity(&mut self, broker: usize, memory_bytes: usize, user_replicas: usize) {
        let mut command = register(broker);
        if let Command::RegisterBroker { capacity, .. } = &mut command {
            *capacity = Some(BrokerCapacity { memory_bytes, replica_bytes: 10_000, user_replicas });
        }
        apply(&mut self.state, command).unwrap();
    }

    fn send(&mut self, user: &str, command: Command) -> Result<CommandOutcome, Rejection> {
        let allowance = if user == "admin" { Allowance::Reserve } else { Allowance::Share };
        let sender = Some(Sender { owner: format!("User:{user}").parse().unwrap(), allowance });
        let author = user.to_owned();
        let proposal = Proposal { time_ms: 0, author, principal: None, sender, request_id: None, command };
        self.state.apply(MetadataVersion(self.state.version().0 + 1), &proposal).result
    }

    fn create(&mut self, user: &str, num_partitions: i32) -> Result<(TopicName, TopicId), Rejection> {
        self.topics += 1;
        let topic_name = TopicName::new(&format!("{user}-{}", self.topics)).unwrap();
        let topic_id = TopicId(Uuid::from_u128(self.topics));
        let create = Command::CreateTopic {
            topic_name: topic_name.clone(),
            topic_id,
            num_partitions,
            replication_factor: 1,
            configs: [].into(),
            assignments: None,
            placement_seed: 0,
            internal: false,
        };
        self.send(user, create).map(|_| (topic_name, topic_id))
    }

    fn create_and_delete(&mut self, user: &str, num_partitions: i32) -> Result<TopicId, Rejection> {
        let (topic_name, topic_id) = self.create(user, num_partitions)?;
        self.send(user, Command::DeleteTopic { topic_name, topic_id: None, time_ms: Some(1) })
            .map(|_| topic_id)
    }

    /// Replaces the state by its snapshot.
    fn restart(&mut self) {
        let loaded = State::from_records(self.state.records().map(Ok::<_, Infallible>)).unwrap();
        for pool in MetadataPool::ALL {
            assert_eq!(loaded.pool_usage(pool), self.state.pool_usage(pool), "{pool:?}");
        }
        for pool in BrokerPool::ALL {
            assert_eq!(loaded.broker_pool_usage(pool), self.state.broker_pool_usage(pool), "{pool:?}");
        }
        self.state = loaded;
    }
}

#[test]
fn a_user_neither_purges_the_deleted_topics_of_others_nor_blocks_their_deletions() {
    let mut cluster = SharedCluster::new();
    let of_alice: Vec<_> = (0..600).map(|_| cluster.create_and_delete("alice", 1).unwrap()).collect();
    cluster.restart();
    let of_eve: Vec<_> = (0..500).map(|_| cluster.create_and_delete("eve", 1).unwrap()).collect();
    for _ in 0..5 {
        cluster.create_and_delete("eve", 10_000).unwrap();
    }
    let deleted = cluster.state.deleted_topics();
    assert!(of_alice.iter().all(|id| deleted.get(*id).is_some()));
    assert!(deleted.get(of_eve[0]).is_none());

    let mut cluster = SharedCluster::new();
    let configs = [("log.cleanup.paused".to_owned(), Some("true".to_owned()))].into();
    apply(&mut cluster.state, Command::AlterBrokerConfigs { broker_id: None, configs }).unwrap();
    let refusal = (0..DELETED_TOPICS_MAX).find_map(|_| cluster.create_and_delete("eve", 1).err()).unwrap();
    assert!(MetadataPool::DeletedTopics.has_caused(&refusal), "{refusal}");
    cluster.create_and_delete("bob", 1).unwrap();
    cluster.restart();
}

/// A user without room lost her previous topic with each deletion.
#[test]
fn a_modest_user_can_undo_deletions_in_a_crowded_pool() {
    let mut cluster = SharedCluster::new();
    let of_eve: Vec<_> = (0..990).map(|_| cluster.create_and_delete("eve", 1).unwrap()).collect();
    let of_alice: Vec<_> = (0..20).map(|_| cluster.create_and_delete("alice", 1).unwrap()).collect();
    let kept =
        |ids: &[TopicId]| ids.iter().filter(|id| cluster.state.deleted_topics().get(**id).is_some()).count();
    assert_eq!((kept(&of_alice), kept(&of_eve)), (20, 980));
}

#[test]
fn a_user_leaves_partitions_and_settings_of_groups_for_others() {
    let mut cluster = SharedCluster::new();
    let topics: Vec<_> = (0..70).map(|_| cluster.create("eve", 10_000).unwrap()).collect();
    assert_eq!(value_and_limit(Err(cluster.create("eve", 10_000).unwrap_err())), (710_000, 703_125));
    let (of_alice, _) = cluster.create("alice", 1).unwrap();
    let grow = Command::AlterTopic {
        topic_name: of_alice,
        topic_id: None,
        num_partitions: Some(10_000),
        configs: [].into(),
        assignments: None,
        placement_seed: 0,
    };
    assert!(MetadataPool::Partitions.has_caused(&cluster.send("eve", grow.clone()).unwrap_err()));
    cluster
        .send("eve", Command::DeleteTopic { topic_name: topics[0].0.clone(), topic_id: None, time_ms: None })
        .unwrap();
    cluster.send("eve", grow).unwrap();

    let mut cluster = SharedCluster::new();
    let set = |number: usize, value: Option<&str>| Command::AlterGroupConfigs {
        group_id: format!("group-{number}"),
        configs: [("consumer.session.timeout.ms".to_owned(), value.map(str::to_owned))].into(),
    };
    let refused = (0..GROUPS_WITH_CONFIGS_MAX).find(|n| cluster.send("eve", set(*n, Some("50000"))).is_err());
    assert_eq!(refused, Some(7_031));
    cluster.restart();
    cluster.send("alice", set(8_000, Some("50000"))).unwrap();
    cluster.send("eve", set(8_000, Some("51000"))).unwrap();
    cluster.send("eve", set(0, None)).unwrap();
}

#[test]
fn users_share_the_replicas_of_each_broker() {
    let mut cluster = SharedCluster::new();
    cluster.set_capacity(1, usize::MAX, 100);
    let (topic_name, _) = cluster.create("eve", 75).unwrap();
    assert_eq!(
        cluster.create("eve", 1).unwrap_err().to_string(),
        "replicas of partitions in your share of broker 1 (delete topics, or raise `max.user.replicas`): 76 \
         exceeds the maximum of 75"
    );
    cluster.create("alice", 18).unwrap();
    cluster.create("admin", 1_000).unwrap();

    // A move is never refused, and its replica counts against the owner of the topic.
    cluster.set_capacity(1, usize::MAX, 10_000);
    cluster.set_capacity(2, usize::MAX, 0);
    let replicas = Some(vec![BrokerId(2)]);
    let moves = vec![ReplicaMove { topic_name, topic_id: None, partition: PartitionId(0), replicas }];
    cluster.send("admin", Command::ReassignPartitions { moves }).unwrap();
    assert_eq!(value_and_limit(Err(cluster.create("eve", 2).unwrap_err())), (2, 1));
    cluster.restart();
}

#[test]
fn partitions_fit_into_the_memory_of_brokers() {
    let mut cluster = SharedCluster::new();
    cluster.set_capacity(1, 4 << 20, usize::MAX);
    for user in ["eve", "alice", "bob", "admin"] {
        cluster.create(user, 5).unwrap();
        let refusal = (0..1_000).find_map(|_| cluster.create(user, 1).err()).unwrap();
        assert!(BrokerPool::Memory.has_caused(&refusal), "{refusal}");
    }
    assert!(cluster.state.broker_pool_usage(BrokerPool::Memory).bytes <= 4 << 20);
    let alter = |num_partitions, throttled: usize| Command::AlterTopic {
        topic_name: TopicName::new("eve-1").unwrap(),
        topic_id: None,
        num_partitions,
        configs: [(
            "leader.replication.throttled.replicas".to_owned(),
            Some(vec!["0:1"; throttled].join(",")),
        )]
        .into(),
        assignments: None,
        placement_seed: 0,
    };
    for growth in [alter(Some(6), 1), alter(None, 1_000)] {
        assert!(BrokerPool::Memory.has_caused(&cluster.send("eve", growth).unwrap_err()));
    }
    cluster.send("eve", alter(None, 1)).unwrap();
    let internal = Command::CreateTopic {
        topic_name: TopicName::new("__consumer_offsets").unwrap(),
        topic_id: TopicId(Uuid::max()),
        num_partitions: 50,
        replication_factor: 1,
        configs: [].into(),
        assignments: None,
        placement_seed: 0,
        internal: true,
    };
    apply(&mut cluster.state, internal).unwrap();
    cluster.set_capacity(1, 8 << 20, usize::MAX);
    cluster.send("eve", alter(None, 1_000)).unwrap();
    cluster.restart();
}

#[test]
fn deleted_topics_take_memory_until_they_are_purged() {
    let mut cluster = SharedCluster::new();
    cluster.set_capacity(1, 4 << 20, usize::MAX);
    let topic_ids: Vec<_> = (0..500).map_while(|_| cluster.create_and_delete("eve", 100).ok()).collect();
    assert_eq!(topic_ids.len(), 35);
    cluster.restart();
    cluster.create("alice", 100).unwrap();
    let restore = Command::RestoreTopic {
        topic_id: topic_ids[0],
        topic_name: TopicName::new("again").unwrap(),
        always_inherits: true,
    };
    assert!(BrokerPool::Memory.has_caused(&cluster.send("eve", restore).unwrap_err()));
    cluster.send("admin", Command::PurgeTopics { topic_ids }).unwrap();
    cluster.create("eve", 100).unwrap();
}

#[test]
fn an_administrator_can_undo_a_deletion_on_a_full_broker() {
    let mut cluster = SharedCluster::new();
    cluster.set_capacity(1, 1 << 20, usize::MAX);
    let topic_id = cluster.create_and_delete("admin", 80).unwrap();
    cluster.create("eve", 50).unwrap();
    let restore = Command::RestoreTopic {
        topic_id,
        topic_name: TopicName::new("again").unwrap(),
        always_inherits: true,
    };
    cluster.send("admin", restore).unwrap();
    assert_eq!(value_and_limit(Err(cluster.create("admin", 1).unwrap_err())).1, 1 << 20);
}

#[test]
fn large_settings_count_against_their_sender() {
    let mut cluster = SharedCluster::new();
    cluster.set_capacity(1, 4 << 20, usize::MAX);
    let (topic_name, _) = cluster.create("alice", 1).unwrap();
    cluster.create("eve", 1).unwrap();
    for (user, throttled, eve_owns_all) in [("eve", 1, false), ("eve", 1_000, true), ("alice", 500, true)] {
        let value = Some(vec!["0:1"; throttled].join(","));
        let alter = Command::AlterTopic {
            topic_name: topic_name.clone(),
            topic_id: None,
            num_partitions: None,
            configs: [("leader.replication.throttled.replicas".to_owned(), value)].into(),
            assignments: None,
            placement_seed: 0,
        };
        cluster.send(user, alter).unwrap();
        let usage = cluster.state.broker_pool_usage(BrokerPool::Memory);
        assert_eq!(usage.largest_share_bytes == usage.bytes, eve_owns_all, "{user}, {throttled}");
    }
    cluster.restart();
}
