//! The tables of the projection match the state after all kinds of commands.

use std::collections::BTreeMap;

use common::{
    BrokerEpoch, BrokerId, BrokerStatus, ClusterId, DirectoryId, IncarnationId, MetadataVersion, PartitionId,
    TopicId, TopicName,
};
use metadata_core::{Command, CommandOutcome, Proposal, State, command::ReplicaMove};
use uuid::Uuid;

use super::{RunningStore, TestDatabase, at, in_memory, on_both_databases, snapshot_at};
use crate::store::{AppliedEntry, HistoryQuery, ProjectionImage};

on_both_databases!(
    tables_match_the_state,
    history_is_filtered_by_topic_broker_and_version,
    installed_snapshot_replaces_the_projection,
    view_of_commands_contains_no_secrets,
    views_show_the_progress_of_the_key_value_store
);
in_memory!(history_is_filtered_by_topic_broker_and_version);

/// A state and the means to change it.
struct Cluster {
    state: State,
    index: u64,
    epochs: BTreeMap<i32, BrokerEpoch>,
}

impl Cluster {
    fn new() -> Self {
        Self { state: State::new(ClusterId("test".into())), index: 0, epochs: BTreeMap::new() }
    }

    /// Applies a command that must succeed.
    fn apply(&mut self, command: Command) -> AppliedEntry {
        self.index += 1;
        let proposal = Proposal {
            time_ms: 1_700_000_000_000 + self.index,
            author: "rest:test".to_owned(),
            principal: None,
            sender: None,
            request_id: Some(Uuid::from_u128(u128::from(self.index))),
            command,
        };
        let applied = self.state.apply(MetadataVersion(self.index), &proposal);
        if let CommandOutcome::Broker { broker } = applied.result.unwrap() {
            self.epochs.insert(broker.broker_id.0, broker.broker_epoch);
        }
        AppliedEntry { position: at(1, self.index), changes: applied.changes }
    }

    fn register(&mut self, id: i32) -> AppliedEntry {
        self.apply(Command::RegisterBroker {
            broker_id: BrokerId(id),
            incarnation_id: IncarnationId(Uuid::from_u128(u128::from(self.index) + 1000)),
            host: "localhost".to_owned(),
            port: 8080,
            kafka_port: (id % 2 == 0).then_some(9092),
            listeners: Vec::new(),
            rack: (id % 2 == 1).then(|| format!("rack \"{id}\"")),
            remote_storage: false,
            capacity: None,
            public_key: None,
            directory_id: (id % 2 == 0).then(|| DirectoryId(Uuid::from_u128(self.index.into()))),
            directory_stamps: Vec::new(),
            previous_is_gone: true,
        })
    }

    fn create(&mut self, name: &str, partitions: i32) -> AppliedEntry {
        self.apply(Command::CreateTopic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id: TopicId(Uuid::from_u128(u128::from(self.index) + 5000)),
            num_partitions: partitions,
            replication_factor: 2,
            configs: BTreeMap::from([("retention.ms".to_owned(), "60000".to_owned())]),
            assignments: None,
            placement_seed: self.index,
            internal: false,
        })
    }

    fn alter(&mut self, name: &str, partitions: Option<i32>, retention: Option<&str>) -> AppliedEntry {
        let configs = retention.map(|value| ("retention.ms".to_owned(), Some(value.to_owned())));
        self.apply(Command::AlterTopic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id: None,
            num_partitions: partitions,
            configs: configs.into_iter().collect(),
            assignments: None,
            placement_seed: self.index,
        })
    }

    fn delete(&mut self, name: &str) -> AppliedEntry {
        self.apply(Command::DeleteTopic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id: None,
            time_ms: None,
        })
    }

    fn fence(&mut self, id: i32) -> AppliedEntry {
        let epoch = self.epochs[&id];
        self.apply(Command::FenceBrokers { brokers: vec![(BrokerId(id), epoch)] })
    }

    /// Moves partition 0 to two other brokers, or cancels its reassignment.
    fn reassign(&mut self, name: &str, to: i32) -> AppliedEntry {
        let replicas = vec![BrokerId(103 + to % 2), BrokerId(101 + to % 2)];
        let topic_name = TopicName::new(name).unwrap();
        let requested = ReplicaMove {
            topic_name,
            topic_id: None,
            partition: PartitionId(0),
            replicas: (to % 3 > 0).then_some(replicas),
        };
        self.apply(Command::ReassignPartitions { moves: vec![requested] })
    }

    /// Registers brokers and applies `rounds` further commands of all kinds.
    fn run_commands(&mut self, rounds: u64) -> Vec<AppliedEntry> {
        let mut entries: Vec<_> = (101..=104).map(|id| self.register(id)).collect();
        for round in 0..rounds {
            let name = format!("topic-{}", round % 7);
            let exists = self.state.topic(&name).is_some();
            entries.push(match (exists, round % 6) {
                (false, _) => self.create(&name, 1 + (round % 4) as i32),
                (true, 0) => self.delete(&name),
                (true, 1) => self.alter(&name, None, Some(&format!("{}", 1000 + round))),
                (true, 2) => self.alter(&name, Some(6 + (round / 7) as i32), None),
                (true, 3) => self.fence(101 + (round % 2) as i32),
                (true, 4) => self.reassign(&name, (round / 6) as i32),
                (true, _) => self.register(101 + (round % 2) as i32),
            });
        }
        entries
    }
}

fn ids(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Returns the state in the format of [`tables`].
fn expected(state: &State) -> [String; 4] {
    let mut topics = Vec::new();
    let mut partitions = Vec::new();
    let mut replicas = Vec::new();
    for topic in state.topics() {
        let name = &topic.topic_name;
        let configs = topic.configs.get("retention.ms").cloned().unwrap_or_default();
        topics.push(format!(
            "{name}|{}|{}|{configs}|{}|{}",
            topic.topic_id,
            topic.replication_factor,
            topic.partitions.len(),
            topic.partitions.iter().filter(|partition| partition.reassignment.is_some()).count()
        ));
        for partition in &topic.partitions {
            let leader = partition.leader.map(|id| id.to_string()).unwrap_or_default();
            let epoch = partition.leader_epoch;
            let change = partition.partition_epoch;
            let all = ids(&partition.replicas);
            let isr = ids(&partition.isr);
            let eligible = ids(&partition.eligible_leader_replicas);
            let moving = partition.reassignment.as_deref();
            let target = moving.map(|it| format!("[{}]", ids(&it.target))).unwrap_or_default();
            partitions.push(format!(
                "{name}|{}|{leader}|{epoch}|{change}|[{all}]|[{isr}]|[{eligible}]|{target}",
                partition.id
            ));
            for (position, broker) in partition.replicas.iter().enumerate() {
                let in_sync = i32::from(partition.isr.contains(broker));
                let leads = i32::from(partition.leader == Some(*broker));
                let eligible = i32::from(partition.eligible_leader_replicas.contains(broker));
                let adding = i32::from(moving.is_some_and(|moving| moving.adding.contains(broker)));
                replicas.push(format!(
                    "{name}|{}|{position}|{broker}|{leads}|{in_sync}|{eligible}|{adding}",
                    partition.id
                ));
            }
        }
    }
    let broker = |broker: &common::Broker| {
        let status = match broker.status {
            BrokerStatus::Online => "ONLINE",
            BrokerStatus::Offline => "OFFLINE",
            BrokerStatus::Draining => "DRAINING",
        };
        let kafka_port = broker.kafka_port.map(|port| port.to_string()).unwrap_or_default();
        let rack = broker.rack.clone().unwrap_or_default();
        let leads = state.leader_partitions(broker.broker_id);
        let holds = state.replica_partitions(broker.broker_id);
        let disk = broker.directory_id.map(|id| id.to_string()).unwrap_or_default();
        let lost = broker.disk_lost_at.map(|epoch| epoch.to_string()).unwrap_or_default();
        let id = broker.broker_id;
        let epoch = broker.broker_epoch;
        format!("{id}|{epoch}|{kafka_port}|{rack}|{status}|{leads}|{holds}|{disk}|{lost}")
    };
    let brokers: Vec<_> = state.brokers().map(broker).collect();
    [topics.join("\n"), partitions.join("\n"), replicas.join("\n"), brokers.join("\n")]
}

/// Returns the contents of the tables and the documented views.
async fn tables(database: &TestDatabase) -> [String; 4] {
    // SQLite stores arrays as JSON, and sorts names by their bytes like the state.
    let postgres = database.postgres_name.is_some();
    let by_bytes = if postgres { " COLLATE \"C\"" } else { "" };
    let array = |column: &str| match postgres {
        true => format!("'[' || array_to_string({column}, ',') || ']'"),
        false => column.to_owned(),
    };
    let topics = format!(
        "SELECT topic_name, topic_id, replication_factor, configs ->> 'retention.ms', partitions, \
         reassigning_partitions \
         FROM topic_overview ORDER BY topic_name{by_bytes}"
    );
    let partitions = format!(
        "SELECT topic_name, partition, leader, leader_epoch, partition_epoch, {}, {}, {}, {} \
         FROM partitions ORDER BY topic_name{by_bytes}, partition",
        array("replicas"),
        array("isr"),
        array("eligible"),
        array("target")
    );
    let replicas = format!(
        "SELECT topic_name, partition, position, broker_id, CASE WHEN is_leader THEN 1 ELSE 0 END, CASE WHEN \
         in_sync THEN 1 ELSE 0 END, CASE WHEN is_eligible THEN 1 ELSE 0 END, CASE WHEN is_adding THEN 1 ELSE \
         0 END FROM replicas ORDER BY topic_name{by_bytes}, partition, position"
    );
    let brokers = "SELECT broker_id, broker_epoch, kafka_port, rack, status, leader_partitions, \
                   replica_partitions, directory_id, disk_lost_at FROM broker_overview ORDER BY broker_id";
    let mut found = Vec::new();
    for query in [topics.as_str(), &partitions, &replicas, brokers] {
        found.push(database.sql(query).await);
    }
    found.try_into().unwrap()
}

/// Uses batches of all sizes, so that different events are merged.
async fn tables_match_the_state(database: TestDatabase) {
    let mut cluster = Cluster::new();
    let entries = cluster.run_commands(300);
    let running = database.open().await;
    let mut rest = entries.as_slice();
    let mut size = 1;
    while !rest.is_empty() {
        let (now, later) = rest.split_at(size.min(rest.len()));
        running.store.project(now.to_vec()).await.unwrap();
        running.store.flush().await.unwrap();
        rest = later;
        size = size % 23 + 1;
    }
    assert_eq!(expected(&cluster.state), tables(&database).await);
    let events: usize = entries.iter().map(|entry| entry.changes.len()).sum();
    assert_eq!(events.to_string(), database.sql("SELECT count(*) FROM metadata_events").await);

    // Applying some entries again changes nothing.
    running.store.project(entries[250..].to_vec()).await.unwrap();
    let next = cluster.create("one.more", 3);
    running.store.project(vec![next]).await.unwrap();
    running.store.flush().await.unwrap();
    assert_eq!(expected(&cluster.state), tables(&database).await);
    running.close().await;

    let running = database.open().await;
    assert_eq!(Some(at(1, cluster.index)), running.opened.projected);
    running.close().await;
}

async fn versions(running: &RunningStore, query: HistoryQuery) -> Vec<(u64, String)> {
    let entries = running.store.history(query).await.unwrap();
    entries.into_iter().map(|entry| (entry.version.0, entry.kind)).collect()
}

async fn history_is_filtered_by_topic_broker_and_version(database: TestDatabase) {
    let mut cluster = Cluster::new();
    let entries = vec![
        cluster.register(101),
        cluster.register(102),
        cluster.create("a", 1),
        cluster.create("b", 1),
        cluster.alter("a", None, Some("5000")),
        cluster.delete("a"),
    ];
    let running = database.open().await;
    running.store.project(entries).await.unwrap();
    let query = |limit| HistoryQuery { limit, ..HistoryQuery::default() };
    let named = |found: &[(u64, &str)]| -> Vec<(u64, String)> {
        found.iter().map(|(version, kind)| (*version, (*kind).to_owned())).collect()
    };
    // The query itself flushes the projection.
    assert_eq!(
        named(&[(6, "TOPIC_DELETED"), (5, "TOPIC_CONFIGS_CHANGED")]),
        versions(&running, query(2)).await,
        "the newest first"
    );
    let since = HistoryQuery { since: Some(MetadataVersion(2)), ..query(2) };
    assert_eq!(named(&[(3, "TOPIC_CREATED"), (4, "TOPIC_CREATED")]), versions(&running, since).await);
    let of_a = HistoryQuery { topic: Some("a".into()), ..query(10) };
    assert_eq!(
        named(&[(6, "TOPIC_DELETED"), (5, "TOPIC_CONFIGS_CHANGED"), (3, "TOPIC_CREATED")]),
        versions(&running, of_a.clone()).await
    );
    let of_a_since = HistoryQuery { since: Some(MetadataVersion(3)), ..of_a };
    assert_eq!(
        named(&[(5, "TOPIC_CONFIGS_CHANGED"), (6, "TOPIC_DELETED")]),
        versions(&running, of_a_since).await
    );
    let before = HistoryQuery { before: Some(MetadataVersion(3)), ..query(1) };
    assert_eq!(named(&[(2, "BROKER_REGISTERED")]), versions(&running, before).await);
    let between =
        HistoryQuery { since: Some(MetadataVersion(3)), before: Some(MetadataVersion(5)), ..query(10) };
    assert_eq!(named(&[(4, "TOPIC_CREATED")]), versions(&running, between).await);
    let of_a_before = HistoryQuery { topic: Some("a".into()), before: Some(MetadataVersion(5)), ..query(10) };
    assert_eq!(named(&[(3, "TOPIC_CREATED")]), versions(&running, of_a_before).await);
    let of_broker = HistoryQuery { broker: Some(BrokerId(102)), ..query(10) };
    assert_eq!(named(&[(2, "BROKER_REGISTERED")]), versions(&running, of_broker).await);
    for (start, last) in
        [("a", (4, "TOPIC_CREATED")), ("", (2, "BROKER_REGISTERED")), ("%", (6, "TOPIC_DELETED"))]
    {
        let others = HistoryQuery { except_topics: Some(start.into()), ..query(1) };
        assert_eq!(named(&[last]), versions(&running, others).await, "{start}");
    }
    let of_kind = HistoryQuery { kind: Some("TOPIC_CREATED".into()), ..query(1) };
    assert_eq!(named(&[(4, "TOPIC_CREATED")]), versions(&running, of_kind).await);
    let from_ms = Some(1_700_000_000_005);
    let to_ms = Some(1_700_000_000_006);
    let in_time = HistoryQuery { from_ms, to_ms, ..query(10) };
    assert_eq!(named(&[(5, "TOPIC_CONFIGS_CHANGED")]), versions(&running, in_time.clone()).await);
    for (author, count) in [("st:te", 1), ("", 1), ("TEST", 0), ("%", 0)] {
        let of_author = HistoryQuery { author: Some(author.into()), ..in_time.clone() };
        assert_eq!(count, versions(&running, of_author).await.len(), "{author}");
    }

    let changed = running.store.history(HistoryQuery { topic: Some("a".into()), ..query(2) }).await.unwrap();
    let changed = &changed[1];
    assert_eq!((changed.author.as_str(), changed.time_ms), ("rest:test", 1_700_000_000_005));
    assert_eq!(Some(Uuid::from_u128(5)), changed.request_id);
    assert_eq!(r#"{"retention.ms":"60000"}"#, changed.before.as_ref().unwrap().get());
    assert!(changed.after.as_ref().unwrap().get().contains(r#""retention.ms":"5000""#));
    assert_eq!("topic:a", changed.subject);
    running.close().await;
}

async fn installed_snapshot_replaces_the_projection(database: TestDatabase) {
    let mut local = Cluster::new();
    let running = database.open().await;
    running.store.project(local.run_commands(40)).await.unwrap();
    let mut leader = Cluster::new();
    leader.run_commands(120);
    let (record, data) = snapshot_at(at(1, leader.index), 100);
    running.store.install_snapshot(record, data, ProjectionImage::of(&leader.state)).await.unwrap();
    assert_eq!(expected(&leader.state), tables(&database).await);
    let newest = HistoryQuery { limit: 1, ..HistoryQuery::default() };
    assert_eq!(vec![(leader.index, "SNAPSHOT_INSTALLED".to_owned())], versions(&running, newest).await);

    // An older snapshot, as after a restart, changes nothing.
    let (record, data) = snapshot_at(at(1, 20), 100);
    running.store.install_snapshot(record, data, ProjectionImage::of(&local.state)).await.unwrap();
    assert_eq!(expected(&leader.state), tables(&database).await);
    let (kept, _) = running.store.snapshot().await.unwrap().unwrap();
    assert_eq!(Some(at(1, leader.index)), kept.last);
    running.store.project(vec![leader.create("goes.on", 2)]).await.unwrap();
    running.store.flush().await.unwrap();
    assert_eq!(expected(&leader.state), tables(&database).await);
    running.close().await;
}

async fn view_of_commands_contains_no_secrets(database: TestDatabase) {
    database.open().await.close().await;
    let key = r#"{"salt":"planted","storedKey":"planted","serverKey":"planted"}"#;
    let credential = format!(r#"{{"mechanism":"SCRAM-SHA-256","iterations":4096,"secret":{key}}}"#);
    let changes = [
        format!(r#""credentials":[{credential},{credential}],"secret":{{"key":"planted"}}"#),
        r#""tokenName":"ci","token":{"expiresAtMs":1,"secret":{"digest":"planted"}}"#.to_owned(),
    ];
    for (index, change) in (1..).zip(changes) {
        let payload =
            format!(r#"{{"timeMs":1,"author":"a","command":{{"type":"alterUser","change":{{{change}}}}}}}"#);
        let row = format!(
            "INSERT INTO raft_log (idx, term, kind, fmt, payload) VALUES ({index}, 1, 'command', 1, '{payload}')"
        );
        database.sql(&row).await;
    }
    let batch = r#"{"batch":{"do":[{"put":{"key":"k","value":"planted\u0000"}}]}}"#;
    let put = format!(
        r#"{{"timeMs":1,"author":"a","principal":"User:planted","requestId":"planted","kv":{batch}}}"#
    );
    let columns = "INSERT INTO raft_log (idx, term, kind, fmt, payload)";
    database.sql(&format!("{columns} VALUES (3, 1, 'command', 1, '{put}')")).await;
    let shown = database.sql("SELECT command, payload FROM raft_log_commands ORDER BY idx").await;
    assert_eq!(shown.matches("keyValue|").count(), 1, "{shown}");
    let of_key = database.sql("SELECT payload FROM raft_log_commands WHERE command = 'keyValue'").await;
    assert_eq!(of_key.replace(' ', ""), r#"{"timeMs":1,"author":"a"}"#);
    assert_eq!(shown.matches("alterUser|").count(), 2, "{shown}");
    assert!(shown.contains("4096") && shown.contains("expiresAtMs") && !shown.contains("planted"), "{shown}");
}

async fn views_show_the_progress_of_the_key_value_store(database: TestDatabase) {
    database.open().await.close().await;
    let purge = r#""command":{"type":"purgeTopics","topicIds":[]}"#;
    let entries = [
        (1, 1_000, "a", r#""kv":{}"#),
        (1, 1_500, "a", r#""kv":{}"#),
        (2, 3_200, "controller:2", purge),
        (2, 3_700, "a", r#""kv":{}"#),
    ];
    for (index, (term, time_ms, author, command)) in (1..).zip(entries) {
        let payload = format!(r#"{{"timeMs":{time_ms},"author":"{author}",{command}}}"#);
        let columns = "INSERT INTO raft_log (idx, term, kind, fmt, payload)";
        database.sql(&format!("{columns} VALUES ({index}, {term}, 'command', 1, '{payload}')")).await;
    }
    let seconds = database.sql("SELECT changes FROM kv_changes_per_second ORDER BY second").await;
    assert_eq!(seconds, "2\n1");
    let leaders = database.sql("SELECT term, controller, changes FROM kv_leaders ORDER BY term").await;
    assert_eq!(leaders, "1||2\n2|controller:2|1");
    let gaps = "SELECT revision, previous_term, term, gap_ms FROM kv_gaps ORDER BY revision";
    assert_eq!(database.sql(gaps).await, "2|1|1|500\n4|1|2|2200");
    // A vote names the controller only if a quorum has granted it.
    for (committed, controller) in [(0, "1|"), (1, "1|controller:3")] {
        let vote =
            format!("UPDATE raft_state SET vote_term = 1, vote_node = 3, vote_committed = {committed}");
        database.sql(&vote).await;
        assert_eq!(database.sql("SELECT term, controller FROM kv_leaders WHERE term = 1").await, controller);
    }
}
