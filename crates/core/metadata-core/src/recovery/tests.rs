//! Recoveries from copies and logs that disagree.

use common::ClusterId;

use super::*;
use crate::{Command, Proposal};

const TOPIC: TopicId = TopicId(Uuid::from_u128(7));

fn name(topic: &str) -> TopicName {
    TopicName::new(topic).unwrap()
}

/// A broker with logs of partitions: (id, last epoch, end).
fn broker(id: i32, logs: &[(i32, i32, i64)]) -> BrokerLogs {
    let log = |(partition, epoch, end): &(i32, i32, i64)| StoredLog {
        topic_name: name("orders"),
        topic_id: TOPIC,
        partition: PartitionId(*partition),
        last_epoch: Some(LeaderEpoch(*epoch)),
        log_start: Offset(0),
        high_watermark: Offset(0),
        log_end: Offset(*end),
        leads_in: None,
        tier_start: None,
        inconsistent: false,
    };
    let logs = logs.iter().map(log).collect();
    BrokerLogs { broker_id: BrokerId(id), host: "localhost".to_owned(), port: 8081, directory_id: None, logs }
}

/// A copy with the brokers 1 to 3 and the topic `orders`, which has one partition on 1 and 2.
fn copy() -> State {
    let mut state = State::new(ClusterId("test".to_owned()));
    for id in 1..=3 {
        let registered = Broker {
            broker_epoch: BrokerEpoch(id.into()),
            directory_id: Some(common::DirectoryId(Uuid::from_u128(1))),
            status: BrokerStatus::Online,
            ..new_broker(&broker(id, &[]))
        };
        state.evolve(MetadataVersion(9), &Event::BrokerRegistered { broker: registered });
    }
    let replicas = vec![BrokerId(1), BrokerId(2)];
    let partition = Partition {
        leader: Some(BrokerId(1)),
        leader_epoch: LeaderEpoch(4),
        isr: replicas.clone(),
        replicas,
        ..Partition::default()
    };
    let topic = Topic {
        topic_name: name("orders"),
        topic_id: TOPIC,
        replication_factor: 2,
        configs: BTreeMap::new(),
        partitions: vec![partition],
    };
    state.evolve(MetadataVersion(9), &Event::TopicCreated { topic: Arc::new(topic) });
    state.check_invariants().unwrap();
    state
}

/// Registers a broker as a new process with another disk.
fn register(state: &mut State, id: i32) {
    let command = Command::RegisterBroker {
        broker_id: BrokerId(id),
        incarnation_id: IncarnationId(Uuid::from_u128(5)),
        host: "localhost".to_owned(),
        port: 8081,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        directory_id: Some(common::DirectoryId(Uuid::from_u128(2))),
        public_key: None,
        directory_stamps: Vec::new(),
        previous_is_gone: false,
    };
    let proposal = Proposal {
        time_ms: 1,
        author: "test".into(),
        principal: None,
        sender: None,
        request_id: None,
        command,
    };
    let index = MetadataVersion(state.version().0 + 1);
    state.apply(index, &proposal).result.unwrap();
    state.check_invariants().unwrap();
}

#[test]
fn the_replica_with_the_most_recent_log_leads() {
    let brokers = [broker(1, &[(0, 4, 90)]), broker(2, &[(0, 6, 80)]), broker(3, &[])];
    let recovered = copy().recover(MetadataVersion(20), 5_000, &brokers).unwrap();
    assert!(recovered.silent_brokers.is_empty() && recovered.missing_logs.is_empty());
    let mut state = recovered.state;
    state.check_invariants().unwrap();
    assert!(state.version().0 > 100_000_000_000, "brokers that did not respond can have newer versions");
    register(&mut state, 1);
    assert_eq!(state.topic("orders").unwrap().partitions[0].leader, None, "it lacks records");
    register(&mut state, 2);
    let partition = &state.topic("orders").unwrap().partitions[0];
    assert_eq!((partition.leader, &partition.isr), (Some(BrokerId(2)), &vec![BrokerId(2)]));
    assert!(partition.leader_epoch > LeaderEpoch(6), "clients ignore lower epochs");
}

/// Returns the leader and the number of outdated partitions. Broker 1 is in sync in epoch 4,
/// and broker 3 is not. Each log is (last epoch, start, high watermark, end).
fn elect(logs: [(Option<i32>, i64, i64, i64); 2]) -> (i32, usize) {
    let brokers = [1, 3].into_iter().zip(logs).map(|(id, (epoch, start, committed, end))| {
        let mut found = broker(id, &[(0, 0, end)]);
        let log = &mut found.logs[0];
        (log.last_epoch, log.log_start) = (epoch.map(LeaderEpoch), Offset(start));
        log.high_watermark = Offset(committed);
        found
    });
    let recovered = copy().recover(MetadataVersion(9), 0, &brokers.collect::<Vec<_>>()).unwrap();
    (recovered.state.topic("orders").unwrap().partitions[0].isr[0].0, recovered.outdated_logs.len())
}

#[test]
fn an_in_sync_replica_is_preferred_to_one_that_only_seems_as_recent() {
    assert_eq!(elect([(Some(4), 60, 100, 100), (Some(4), 0, 100, 100)]), (1, 0), "3 has missed a trim");
    assert_eq!(elect([(None, 100, 100, 100), (Some(4), 0, 50, 50)]), (1, 0), "all records have expired");
    assert_eq!(elect([(Some(2), 0, 1, 3), (Some(3), 0, 1, 3)]), (1, 0), "3 has uncommitted records");
}

#[test]
fn an_inconsistent_log_is_the_last_choice() {
    let mut brokers = [broker(1, &[(0, 4, 90)]), broker(2, &[(0, 4, 80)])];
    brokers[0].logs[0].inconsistent = true;
    let chosen = |brokers| {
        let recovered = copy().recover(MetadataVersion(9), 0, brokers).unwrap();
        recovered.state.topic("orders").unwrap().partitions[0].isr[0]
    };
    assert_eq!([chosen(&brokers[..]), chosen(&brokers[..1])], [BrokerId(2), BrokerId(1)]);
}

#[test]
fn logs_overrule_a_copy_that_they_contradict() {
    assert_eq!(elect([(Some(4), 0, 50, 50), (Some(4), 0, 0, 90)]), (3, 0), "3 has joined later");
    assert_eq!(elect([(Some(2), 0, 10, 10), (Some(3), 0, 90, 90)]), (3, 0), "1 has an older disk");
    assert_eq!(elect([(Some(4), 0, 50, 50), (None, 100, 100, 100)]).1, 1, "offsets would be used again");
}

#[test]
fn logs_that_the_copy_does_not_know_are_kept() {
    // Since the copy, the replica on broker 1 has moved to the new broker 4, and the topic has
    // another partition.
    let mut newest = broker(4, &[(0, 7, 100), (1, 7, 10)]);
    let unknown = StoredLog { topic_id: TopicId(Uuid::from_u128(8)), ..newest.logs[0].clone() };
    newest.logs.push(StoredLog { topic_name: name("new"), ..unknown });
    let brokers = [broker(1, &[]), broker(2, &[(0, 7, 99)]), newest];
    let recovered = copy().recover(MetadataVersion(9), 5_000, &brokers).unwrap();
    let topic = recovered.state.topic("orders").unwrap();
    assert_eq!(topic.partitions[0].replicas, [BrokerId(1), BrokerId(2), BrokerId(4)]);
    assert_eq!(topic.partitions[0].isr, [BrokerId(4)]);
    assert_eq!((topic.partitions.len(), &topic.partitions[1].replicas), (2, &vec![BrokerId(4)]));
    assert_eq!(recovered.unknown_topics, [(name("new"), TopicId(Uuid::from_u128(8)))].into());
    recovered.state.check_invariants().unwrap();
}

#[test]
fn brokers_that_do_not_respond_are_reported() {
    let recovered = copy().recover(MetadataVersion(9), 5_000, &[broker(2, &[])]).unwrap();
    assert_eq!(recovered.silent_brokers, [(BrokerId(1), 1)].into());
    assert_eq!(recovered.missing_logs, [(name("orders"), PartitionId(0))]);
}

#[test]
fn copies_without_secrets_can_be_used() {
    let state = copy();
    let records: Vec<Record> = state.records().collect();
    let copied = State::from_copy(records.clone()).unwrap();
    assert_eq!(copied.digest(), state.digest());
    assert!(State::from_copy(records.into_iter().skip(1)).is_err());
}

#[test]
fn the_first_quorum_id_survives_snapshots_and_a_recovery() {
    let [first, second] = [1, 2].map(|id| common::QuorumId(Uuid::from_u128(id)));
    let mut state = State::new(ClusterId("test".to_owned()));
    for (index, quorum_id) in [(MetadataVersion(1), first), (MetadataVersion(2), second)] {
        let (_, events) = state.decide(index, &Command::AssignQuorumId { quorum_id }).unwrap();
        events.iter().for_each(|event| state.evolve(index, event));
    }
    let state = State::from_records(state.records().map(Ok::<_, Infallible>)).unwrap();
    let recovered = State::from_copy(state.records()).unwrap().recover(MetadataVersion(2), 0, &[]);
    assert_eq!(recovered.unwrap().state.quorum_id(), Some(first));
}

#[test]
fn a_topic_that_was_restored_after_the_copy_keeps_its_new_records() {
    let recover = |brokers: &[BrokerLogs]| {
        let mut state = copy();
        let deleted = Event::TopicDeleted {
            topic_name: name("orders"),
            topic_id: TOPIC,
            restorable_until_ms: Some(50),
        };
        state.evolve(MetadataVersion(9), &deleted);
        let recovered = state.recover(MetadataVersion(9), 5_000, brokers).unwrap();
        recovered.state.check_invariants().unwrap();
        assert!(recovered.unknown_topics.is_empty());
        (recovered.state.deleted_topics().get(TOPIC).unwrap().clone(), recovered.restored_topics)
    };
    let (deleted, restored) = recover(&[broker(1, &[(0, 4, 10)])]);
    assert_eq!((deleted.restorable_until_ms, restored.len()), (50, 0));

    let (deleted, restored) = recover(&[broker(1, &[(0, 4, 10)]), broker(3, &[(0, 7, 90), (1, 0, 5)])]);
    assert_eq!((deleted.restorable_until_ms, restored.len()), (NEVER_MS, 1));
    let isrs: Vec<_> = deleted.topic.partitions.iter().map(|partition| partition.isr.clone()).collect();
    assert_eq!(isrs, [[BrokerId(3)], [BrokerId(3)]]);
    assert!(deleted.topic.partitions[0].leader_epoch > LeaderEpoch(7));
}

#[test]
fn an_outdated_log_of_a_deleted_topic_is_reported() {
    let mut state = copy();
    let deleted =
        Event::TopicDeleted { topic_name: name("orders"), topic_id: TOPIC, restorable_until_ms: Some(50) };
    state.evolve(MetadataVersion(9), &deleted);
    let recovered = state.recover(MetadataVersion(9), 0, &[broker(1, &[]), broker(3, &[(0, 4, 2)])]).unwrap();
    assert_eq!(recovered.outdated_logs, [(name("orders"), PartitionId(0))]);
}

#[test]
fn a_broker_is_expected_with_the_disk_that_it_has_reported() {
    let directory_id = Some(DirectoryId(Uuid::from_u128(5)));
    let brokers = [BrokerLogs { directory_id, ..broker(1, &[(0, 4, 10)]) }];
    let recovered = copy().recover(MetadataVersion(9), 0, &brokers).unwrap();
    assert_eq!(recovered.state.broker(BrokerId(1)).unwrap().directory_id, directory_id);
}

#[test]
fn a_partition_without_the_log_of_an_in_sync_replica_is_reported() {
    for (holder, epoch, outdated) in [(3, 4, 1), (3, 5, 0), (2, 4, 0)] {
        let brokers = [broker(1, &[]), broker(holder, &[(0, epoch, 2)])];
        let recovered = copy().recover(MetadataVersion(9), 0, &brokers).unwrap();
        assert_eq!(recovered.outdated_logs.len(), outdated, "{holder}, {epoch}");
    }
}

#[test]
fn manifests_are_searched_only_if_the_logs_may_lack_records() {
    let recover = |state: State, starts: &[i64]| {
        let brokers = (1..).zip(starts).map(|(id, start)| {
            let mut found = broker(id, &[(0, 6, 90)]);
            found.logs[0].log_start = Offset(*start);
            found
        });
        state.recover(MetadataVersion(9), 0, &brokers.collect::<Vec<_>>()).unwrap().state
    };
    let search = |state: State| {
        let partition = &state.topic("orders").unwrap().partitions[0];
        let recovery = partition.tier_recovery.as_deref()?;
        assert_eq!(recovery.end_epoch, partition.leader_epoch);
        Some((recovery.first_epoch.0, recovery.log_start))
    };
    assert_eq!(search(recover(copy(), &[0, 0])), None);
    assert_eq!(search(recover(copy(), &[10, 20])), Some((4, Some(Offset(20)))));
    assert_eq!(search(recover(copy(), &[0])), Some((4, None)), "a replica has not responded");
    assert_eq!(search(recover(recover(copy(), &[20, 20]), &[20, 20])), Some((4, Some(Offset(20)))));

    let mut tiered = copy();
    let mut topic = Topic::clone(tiered.topic("orders").unwrap());
    let pointer = common::TierPointer { end: Offset(50), ..common::TierPointer::empty(Offset(0)) };
    topic.partitions[0].tier = Some(Box::new(pointer));
    tiered.evolve(MetadataVersion(9), &Event::TopicCreated { topic: Arc::new(topic) });
    assert_eq!(search(recover(tiered, &[20, 20])), Some((4, Some(Offset(20)))), "it may have been trimmed");
}

#[test]
fn tier_records_that_were_deleted_after_the_copy_stay_deleted() {
    let recover = |last_epoch, tier_start, log_start| {
        let mut state = copy();
        let mut topic = Topic::clone(state.topic("orders").unwrap());
        let pointer = TierPointer { manifest: Uuid::max(), end: Offset(50), ..TierPointer::empty(Offset(5)) };
        topic.partitions[0].tier = Some(Box::new(pointer));
        state.evolve(MetadataVersion(9), &Event::TopicCreated { topic: Arc::new(topic) });
        let mut brokers = [broker(1, &[(0, 6, 90)]), broker(2, &[(0, last_epoch, 80)])];
        brokers[0].logs[0].log_start = Offset(log_start);
        brokers[1].logs[0].tier_start = Some(Offset(tier_start));
        let state = state.recover(MetadataVersion(9), 0, &brokers).unwrap().state;
        let partition = &state.topic("orders").unwrap().partitions[0];
        let tier = partition.tier.as_deref().unwrap();
        (tier.start.0..tier.end.0, partition.tier_recovery.is_some())
    };
    assert_eq!(recover(6, 10, 40), (10..50, true), "trimmed");
    assert_eq!(recover(6, 40, 40), (40..40, false), "disabled");
    assert_eq!(recover(6, 60, 70), (60..60, true), "later copies are searched");
    assert_eq!(recover(6, 45, 40), (40..40, false), "local records remain");
    assert_eq!(recover(6, 2, 40), (5..50, true), "the copy is newer");
    assert_eq!(recover(5, 10, 40), (5..50, true), "the replica is outdated");
}

#[test]
fn a_tier_that_is_disabled_in_the_copy_is_not_deleted() {
    for is_enabled in [false, true] {
        let mut state = copy();
        let mut topic = Topic::clone(state.topic("orders").unwrap());
        topic.configs.insert("remote.storage.enable".to_owned(), is_enabled.to_string());
        topic.configs.insert(DELETE_ON_DISABLE.to_owned(), "true".to_owned());
        state.evolve(MetadataVersion(9), &Event::TopicCreated { topic: Arc::new(topic) });
        let recovered = state.recover(MetadataVersion(9), 0, &[]).unwrap();
        let configs = &recovered.state.topic("orders").unwrap().configs;
        assert_eq!(configs.contains_key(DELETE_ON_DISABLE), is_enabled);
        assert_eq!(recovered.kept_tiers.is_empty(), is_enabled);
    }
}
