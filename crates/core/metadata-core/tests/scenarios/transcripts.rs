//! Transcripts of commands in `testdata/*.txt`: commands, a line `----`, and their results up to a
//! blank line.
//!
//! `UPDATE_FIXTURES=1 cargo test -p metadata-core --test scenarios transcripts` writes the current
//! results. Review the difference like any change of behavior.
//!
//! A broker id such as `3` stands for the current registration. `3@7` sets its epoch. A request can
//! start with its idempotency key and its user: `key=7 user=alice delete orders`.

use std::{collections::BTreeMap, convert::Infallible, env, fmt::Write, fs, path::Path};

use access::{
    AclBinding, Operation, PatternType, Permission, ResourceType, RoleName, SecretBytes, TokenCredential,
    quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue},
    scram::{ScramCredential, ScramKeys, ScramMechanism},
    token::TokenKey,
    users::DecoyKey,
};
use common::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, DirectoryStamp, IncarnationId, LeaderEpoch, Listener,
    MetadataVersion, Offset, Partition, PartitionEpoch, PartitionId, TierPointer, TopicId, TopicName,
};
use metadata_core::{
    AppliedCommand, Command, CommandOutcome, Event, Proposal, Rejection, State,
    command::{FEATURE_LEVEL_MAX, IsrChange, IsrMember, ReplicaMove, TierChange, UserChange},
    outcome::Election,
};
use uuid::Uuid;

#[test]
fn transcripts_match() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut paths: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    for path in paths {
        let expected = fs::read_to_string(&path).unwrap();
        let actual = Transcript::new().run(&expected);
        if env::var_os("UPDATE_FIXTURES").is_some() {
            fs::write(&path, &actual).unwrap();
        } else {
            assert!(actual == expected, "{} has changed:\n{actual}", path.display());
        }
    }
}

struct Transcript {
    state: State,
    index: u64,
    /// Gives a topic that is created again another id.
    topics_created: u128,
}

impl Transcript {
    fn new() -> Self {
        Self { state: State::new(ClusterId("test".to_owned())), index: 0, topics_created: 0 }
    }

    /// Returns the text of a transcript with current results.
    fn run(&mut self, expected: &str) -> String {
        let mut actual = String::new();
        let mut results = String::new();
        let mut in_results = false;
        for line in expected.lines() {
            match line {
                "----" => {
                    writeln!(actual, "----\n{}", results.trim_end()).unwrap();
                    results.clear();
                    in_results = true;
                }
                "" => {
                    actual.push('\n');
                    in_results = false;
                }
                _ if in_results => {}
                comment if comment.starts_with('#') => writeln!(actual, "{comment}").unwrap(),
                command => {
                    writeln!(actual, "{command}").unwrap();
                    self.step(command, &mut results);
                    self.state.check_invariants().unwrap();
                }
            }
        }
        assert!(results.is_empty(), "commands without `----` at the end");
        actual
    }

    fn step(&mut self, line: &str, results: &mut String) {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        match words[0] {
            "show" => return self.show(results),
            "can-stop" => {
                return match self.state.check_shutdown(self.broker(words[1]).0, &[]) {
                    Ok(None) => writeln!(results, "yes").unwrap(),
                    Ok(Some(warning)) => writeln!(results, "yes, but {warning}").unwrap(),
                    Err(objection) => writeln!(results, "no: {objection}").unwrap(),
                };
            }
            "restart" => {
                let records = self.state.records().map(Ok::<_, Infallible>);
                self.state = State::from_records(records).unwrap();
                return writeln!(results, "restored from a snapshot").unwrap();
            }
            _ => {}
        }
        self.index += 1;
        let request_id = words[0].strip_prefix("key=").map(|key| Uuid::from_u128(key.parse().unwrap()));
        if request_id.is_some() {
            words.remove(0);
        }
        let principal = words[0].strip_prefix("user=").map(|user| format!("User:{user}").parse().unwrap());
        if principal.is_some() {
            words.remove(0);
        }
        let command = self.command(&Words(words));
        let proposal =
            Proposal { time_ms: 0, author: "test".to_owned(), principal, sender: None, request_id, command };
        let applied = self.state.apply(MetadataVersion(self.index), &proposal);
        print_result(&applied, results);
        match applied.unclean_elections(&proposal.command) {
            0 => {}
            unclean => writeln!(results, "unclean elections: {unclean}").unwrap(),
        }
    }

    /// `shutdown BROKER [OTHER STOPPING BROKER]...`
    fn grant_shutdown(&self, words: &Words<'_>) -> Command {
        let (broker_id, broker_epoch) = self.broker(words.at(1));
        let stopping = words.0[2..].iter().map(|word| self.broker(word)).collect();
        Command::GrantShutdown { broker_id, broker_epoch, stopping }
    }

    fn command(&mut self, words: &Words<'_>) -> Command {
        let broker = || self.broker(words.at(1));
        match words.at(0) {
            "register" => self.register(words),
            "expect" => Command::ExpectBroker {
                broker_id: broker().0,
                host: "localhost".to_owned(),
                port: 8081,
                kafka_port: None,
                listeners: words.listeners(),
                rack: words.value("rack").map(str::to_owned),
            },
            "fence" => {
                Command::FenceBrokers { brokers: words.0[1..].iter().map(|word| self.broker(word)).collect() }
            }
            "unfence" => Command::UnfenceBroker { broker_id: broker().0, broker_epoch: broker().1 },
            "demote" => {
                let cause = words.value("cause").map(|it| serde_json::from_value(it.into()).unwrap());
                let demotion = cause.map(|cause| common::Demotion { cause, ..crate::samples::demotion() });
                Command::SetDemotion { broker_id: broker().0, broker_epoch: broker().1, demotion }
            }
            "drain" => Command::DrainBroker { broker_id: broker().0, broker_epoch: broker().1 },
            "shutdown" => self.grant_shutdown(words),
            "remove" => Command::RemoveBroker { broker_id: broker().0 },
            "producer-ids" => Command::AllocateProducerIds {
                broker_id: broker().0,
                broker_epoch: broker().1,
                first_of_cluster: None,
            },
            "create" => self.create(words),
            "alter" => self.alter(words),
            "configure" => self.configure(words),
            "configure-group" => Self::configure_group(words),
            "acl" => Self::acl(words),
            "user" => Self::user(words),
            "quota" => Self::quota(words),
            "delete" => Command::DeleteTopic {
                topic_name: name(words.at(1)),
                topic_id: None,
                time_ms: words.value("time").map(|ms| ms.parse().unwrap()),
            },
            "restore" => Command::RestoreTopic {
                topic_id: TopicId(Uuid::from_u128(words.at(1).parse().unwrap())),
                topic_name: name(words.at(2)),
                always_inherits: false,
            },
            "purge" => {
                let id = |word: &&str| TopicId(Uuid::from_u128(word.parse().unwrap()));
                Command::PurgeTopics { topic_ids: words.0[1..].iter().map(id).collect() }
            }
            "isr" => self.isr(words),
            "raise-epochs" => Command::RaiseLeaderEpochs {
                topic_name: name(words.at(1)),
                leader_epoch: LeaderEpoch(words.at(2).parse().unwrap()),
            },
            "tier" => self.publish_tier(words),
            "elect-preferred" => Command::ElectPreferredLeaders {
                partitions: words.0[1..].iter().map(|word| topic_partition(word)).collect(),
            },
            "elect-unclean" => Command::ElectUncleanLeaders {
                partitions: words.0[1..].iter().map(|word| topic_partition(word)).collect(),
            },
            "move" => Command::ReassignPartitions {
                moves: words.0[1..].iter().map(|it| replica_move(it)).collect(),
            },
            "feature-level" => {
                Command::SetFeatureLevel { level: words.at(1).parse().unwrap(), level_max: FEATURE_LEVEL_MAX }
            }
            other => panic!("unknown command: {other}"),
        }
    }

    /// Parses `3` or `3@7`.
    fn broker(&self, word: &str) -> (BrokerId, BrokerEpoch) {
        let (id, epoch) = word.split_once('@').map_or((word, None), |(id, epoch)| (id, Some(epoch)));
        let id = BrokerId(id.parse().unwrap());
        let current = || self.state.broker(id).map_or(BrokerEpoch(0), |broker| broker.broker_epoch);
        (id, epoch.map_or_else(current, |epoch| BrokerEpoch(epoch.parse().unwrap())))
    }

    /// `register ID PROCESS [gone] [storage] [disk=D] [stamps=A,B] [host=H] [rack=R] [kafka-port=P]
    /// [listeners=NAME://H:P,...]`
    fn register(&self, words: &Words<'_>) -> Command {
        Command::RegisterBroker {
            broker_id: self.broker(words.at(1)).0,
            incarnation_id: IncarnationId(Uuid::from_u128(to_number(words.at(2)))),
            host: words.value("host").unwrap_or("localhost").to_owned(),
            port: 8081,
            kafka_port: words.value("kafka-port").map(|port| port.parse().unwrap()),
            listeners: words.listeners(),
            rack: words.value("rack").map(str::to_owned),
            remote_storage: words.0.contains(&"storage"),
            capacity: None,
            public_key: None,
            directory_id: words.value("disk").map(|disk| DirectoryId(Uuid::from_u128(to_number(disk)))),
            directory_stamps: words.value("stamps").map_or_else(Vec::new, |stamps| {
                stamps.split(',').map(|stamp| DirectoryStamp(Uuid::from_u128(to_number(stamp)))).collect()
            }),
            previous_is_gone: words.0.contains(&"gone"),
        }
    }

    /// `create NAME 1,2,3 2,3,1 ...` (the replicas of each partition) or
    /// `create NAME partitions=N rf=R`
    fn create(&mut self, words: &Words<'_>) -> Command {
        self.topics_created += 1;
        let assignments: Vec<_> = words.0[2..].iter().filter(|word| !word.contains('=')).collect();
        let replicas = |list: &&&str| list.split(',').map(|id| BrokerId(id.parse().unwrap())).collect();
        Command::CreateTopic {
            topic_name: name(words.at(1)),
            topic_id: TopicId(Uuid::from_u128(self.topics_created)),
            num_partitions: words.value("partitions").map_or(-1, |n| n.parse().unwrap()),
            replication_factor: words.value("rf").map_or(-1, |n| n.parse().unwrap()),
            configs: words
                .value("set")
                .and_then(|set| set.split_once(':'))
                .into_iter()
                .map(to_owned_pair)
                .collect(),
            assignments: (!assignments.is_empty()).then(|| assignments.iter().map(replicas).collect()),
            placement_seed: 0,
            internal: words.value("by") == Some("system"),
        }
    }

    /// `alter NAME [partitions=N [on=1,2/2,3]] [set=NAME:VALUE] [unset=NAME]`
    fn alter(&self, words: &Words<'_>) -> Command {
        Command::AlterTopic {
            topic_name: name(words.at(1)),
            topic_id: None,
            num_partitions: words.value("partitions").map(|n| n.parse().unwrap()),
            configs: words.settings(),
            assignments: words.value("on").map(|on| on.split('/').map(ids).collect()),
            placement_seed: self.index,
        }
    }

    /// `configure [BROKER] [set=NAME:VALUE] [unset=NAME]`
    fn configure(&self, words: &Words<'_>) -> Command {
        let broker_id = words.at(1).parse().ok().map(BrokerId);
        Command::AlterBrokerConfigs { broker_id, configs: words.settings() }
    }

    /// `configure-group GROUP [set=NAME:VALUE] [unset=NAME]`
    fn configure_group(words: &Words<'_>) -> Command {
        Command::AlterGroupConfigs { group_id: words.at(1).to_owned(), configs: words.settings() }
    }

    /// `acl add|remove PRINCIPAL OPERATION TOPIC`, where `TOPIC..` is a prefix
    fn acl(words: &Words<'_>) -> Command {
        let name = words.at(4);
        let acl = AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: name.trim_end_matches("..").to_owned(),
            pattern_type: if name.ends_with("..") { PatternType::Prefixed } else { PatternType::Literal },
            principal: format!("User:{}", words.at(2)).parse().unwrap(),
            host: "*".to_owned(),
            operation: *Operation::VALUES.iter().find(|it| it.to_string() == words.at(3)).unwrap(),
            permission: Permission::Allow,
        };
        match words.at(1) {
            "add" => Command::AlterAcls { added: vec![acl], removed: vec![] },
            _ => Command::AlterAcls { added: vec![], removed: vec![acl] },
        }
    }

    /// `user NAME password [iterations=N]|no-password|token TOKEN|no-token TOKEN|role ROLE|no-role
    /// ROLE|delete`
    fn user(words: &Words<'_>) -> Command {
        let key = |text: &str| SecretBytes::new(format!("{text:>32}").as_bytes());
        let mechanism = ScramMechanism::Sha256;
        let token_name = words.0.get(3).map(|word| (*word).to_owned()).unwrap_or_default();
        let change = match words.at(2) {
            "password" => {
                let iterations = words.value("iterations").map_or(4_096, |n| n.parse().unwrap());
                let secret = ScramKeys { salt: key("a"), stored_key: key("b"), server_key: key("c") };
                let credential = ScramCredential { mechanism, iterations, secret };
                UserChange::SetPassword { credentials: vec![credential], secret: DecoyKey { key: key("d") } }
            }
            "no-password" => UserChange::DeletePassword { mechanism },
            "token" => {
                let secret = TokenKey { digest: key(&token_name) };
                UserChange::CreateToken { token_name, token: TokenCredential { expires_at_ms: 1, secret } }
            }
            "no-token" => UserChange::DeleteToken { token_name },
            "role" => UserChange::AddRole { role: RoleName::new(&token_name).unwrap() },
            "no-role" => UserChange::RemoveRole { role: RoleName::new(&token_name).unwrap() },
            _ => UserChange::Delete,
        };
        Command::AlterUser { name: format!("User:{}", words.at(1)).parse().unwrap(), change }
    }

    /// `quota [user=NAME] [client=ID] [ip=ADDRESS] [set=KEY:VALUE] [unset=KEY]`
    fn quota(words: &Words<'_>) -> Command {
        let target = |key| words.value(key).map(|text| QuotaTarget::from(text.to_owned()));
        let limit = |(name, value): (String, Option<String>)| {
            let value = value.map(|value| QuotaValue::new(value.parse().unwrap()).unwrap());
            (QuotaKey::from_name(&name).unwrap(), value)
        };
        Command::AlterQuotas {
            entity: QuotaEntity { user: target("user"), client_id: target("client"), ip: target("ip") },
            limits: words.settings().into_iter().map(limit).collect(),
        }
    }

    /// `isr SENDER TOPIC-PARTITION=1,2 ... [leader-epoch=E] [partition-epoch=E] [topic-id=N]`
    /// `tier 1 orders-0 from=0,10 to=0,20`: the previous and the new range. `epoch=` is the leader
    /// epoch.
    fn publish_tier(&self, words: &Words<'_>) -> Command {
        let (broker_id, broker_epoch) = self.broker(words.at(1));
        let (topic_name, partition) = topic_partition(words.at(2));
        let pointer = |range: &str| {
            let (start, end) = range.split_once(',').unwrap();
            let start = start.parse().unwrap();
            let end = end.parse().unwrap();
            let mut pointer = TierPointer::empty(Offset(start));
            if end > start {
                (pointer.manifest, pointer.end) = (Uuid::from_u128(1), Offset(end));
            }
            pointer
        };
        let change = TierChange {
            topic_id: self.state.topic(topic_name.as_str()).unwrap().topic_id,
            topic_name,
            partition,
            leader_epoch: LeaderEpoch(words.value("epoch").map_or(0, |epoch| epoch.parse().unwrap())),
            previous: words.value("from").map(pointer),
            next: pointer(words.value("to").unwrap()),
        };
        Command::PublishTier { broker_id, broker_epoch, change }
    }

    fn isr(&self, words: &Words<'_>) -> Command {
        let (broker_id, broker_epoch) = self.broker(words.at(1));
        let requested = words.0[2..].iter().filter_map(|word| word.split_once('='));
        let requested = requested.filter(|(key, _)| !key.ends_with("-epoch") && *key != "topic-id");
        let changes = requested.map(|(partition, isr)| {
            let (topic_name, partition) = topic_partition(partition);
            let known = self.partition(&topic_name, partition);
            let epoch = |key, current| words.value(key).map_or(current, |epoch| epoch.parse().unwrap());
            let member = |word| {
                let (broker_id, broker_epoch) = self.broker(word);
                IsrMember { broker_id, broker_epoch }
            };
            IsrChange {
                leader_epoch: LeaderEpoch(epoch("leader-epoch", known.map_or(0, |p| p.leader_epoch.0))),
                partition_epoch: PartitionEpoch(epoch(
                    "partition-epoch",
                    known.map_or(0, |p| p.partition_epoch.0),
                )),
                commit_point: None,
                new_isr: isr.split(',').filter(|word| !word.is_empty()).map(member).collect(),
                topic_id: words.value("topic-id").map_or_else(
                    || {
                        self.state
                            .topic(topic_name.as_str())
                            .map_or(TopicId(Uuid::nil()), |topic| topic.topic_id)
                    },
                    |id| TopicId(Uuid::from_u128(id.parse().unwrap())),
                ),
                topic_name,
                partition,
            }
        });
        Command::AlterIsr { broker_id, broker_epoch, changes: changes.collect() }
    }

    fn partition(&self, topic: &TopicName, id: PartitionId) -> Option<&Partition> {
        self.state.topic(topic.as_str())?.partitions.get(usize::try_from(id.0).unwrap())
    }

    fn show(&self, results: &mut String) {
        for broker in self.state.brokers() {
            let id = broker.broker_id;
            let epoch = broker.broker_epoch;
            let status = broker.status;
            let leads = self.state.leader_partitions(id);
            let replicas = self.state.replica_partitions(id);
            writeln!(results, "broker {id}: {status}, epoch {epoch}, leads {leads} of {replicas}").unwrap();
        }
        for topic in self.state.topics() {
            topic
                .partitions
                .iter()
                .for_each(|partition| print_partition(&topic.topic_name, partition, results));
        }
    }
}

/// The words of a command line.
struct Words<'a>(Vec<&'a str>);

impl<'a> Words<'a> {
    fn at(&self, position: usize) -> &'a str {
        self.0[position]
    }

    /// Parses `set=NAME:VALUE` and `unset=NAME`.
    fn settings(&self) -> BTreeMap<String, Option<String>> {
        let set = self.value("set").and_then(|set| set.split_once(':')).map(to_owned_pair);
        let set = set.into_iter().map(|(name, value)| (name, Some(value)));
        set.chain(self.value("unset").map(|name| (name.to_owned(), None))).collect()
    }

    /// Parses `listeners=NAME://HOST:PORT,...`.
    fn listeners(&self) -> Vec<Listener> {
        let list = self.value("listeners").unwrap_or_default();
        list.split(',').filter(|text| !text.is_empty()).map(|text| text.parse().unwrap()).collect()
    }

    /// Returns the value of `key=value`.
    fn value(&self, key: &str) -> Option<&'a str> {
        self.0.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
    }
}

fn to_owned_pair((a, b): (&str, &str)) -> (String, String) {
    (a.to_owned(), b.to_owned())
}

fn name(word: &str) -> TopicName {
    TopicName::new(word).unwrap()
}

fn to_number(word: &str) -> u128 {
    word.bytes().map(u128::from).sum()
}

/// Parses `1,2,3`.
fn ids(list: &str) -> Vec<BrokerId> {
    list.split(',').filter(|id| !id.is_empty()).map(|id| BrokerId(id.parse().unwrap())).collect()
}

/// Parses `orders-0=1,2,3`, or `orders-0=cancel` to cancel a move.
fn replica_move(word: &str) -> ReplicaMove {
    let (partition, replicas) = word.split_once('=').unwrap();
    let (topic_name, partition) = topic_partition(partition);
    ReplicaMove {
        topic_name,
        topic_id: None,
        partition,
        replicas: (replicas != "cancel").then(|| ids(replicas)),
    }
}

/// Parses `orders-0`.
fn topic_partition(word: &str) -> (TopicName, PartitionId) {
    let (topic, partition) = word.rsplit_once('-').unwrap();
    (name(topic), PartitionId(partition.parse().unwrap()))
}

fn print_result(applied: &AppliedCommand, results: &mut String) {
    match &applied.result {
        Ok(CommandOutcome::Elections { results: elections, .. }) => {
            for election in elections {
                let topic = &election.topic_name;
                let partition = election.partition;
                match election.result {
                    Election::Elected => {}
                    Election::NotNeeded => {
                        writeln!(results, "{topic}-{partition}: election not needed").unwrap()
                    }
                    Election::NotAvailable => {
                        writeln!(results, "{topic}-{partition}: no replica available").unwrap()
                    }
                }
            }
        }
        Ok(
            CommandOutcome::IsrChanges { results: changes }
            | CommandOutcome::Reassignments { results: changes },
        ) => {
            for change in changes {
                if let Err(rejection) = &change.result {
                    print_rejection(rejection, results);
                }
            }
        }
        Ok(CommandOutcome::ProducerIds { first, count }) => {
            writeln!(results, "producer ids {first} to {}", first + i64::from(*count) - 1).unwrap();
        }
        Ok(CommandOutcome::Broker { broker }) => {
            writeln!(results, "epoch {} for broker {}", broker.broker_epoch, broker.broker_id).unwrap();
        }
        Ok(_) => {}
        Err(rejection) => print_rejection(rejection, results),
    }
    if applied.changes.is_empty() && applied.result.is_ok() {
        writeln!(results, "nothing changes").unwrap();
    }
    applied.changes.iter().for_each(|change| print_event(&change.event, results));
}

fn print_rejection(rejection: &Rejection, results: &mut String) {
    let json = serde_json::to_value(rejection).unwrap();
    writeln!(results, "{}: {rejection}", json["code"].as_str().unwrap()).unwrap();
}

fn print_event(event: &Event, results: &mut String) {
    match event {
        Event::TopicCreated { topic } => {
            writeln!(results, "topic {} created {:?}", topic.topic_name, topic.configs).unwrap();
            topic
                .partitions
                .iter()
                .for_each(|partition| print_partition(&topic.topic_name, partition, results));
        }
        Event::TopicConfigsChanged { topic_name, configs, .. } => {
            writeln!(results, "topic {topic_name} has settings {configs:?}").unwrap();
        }
        Event::PartitionsAdded { topic_name, partitions, .. }
        | Event::PartitionsChanged { topic_name, partitions, .. } => {
            partitions.iter().for_each(|partition| print_partition(topic_name, partition, results));
        }
        Event::TopicDeleted { topic_name, restorable_until_ms: None, .. } => {
            writeln!(results, "topic {topic_name} deleted").unwrap();
        }
        Event::TopicDeleted { topic_name, restorable_until_ms: Some(time_ms), .. } => {
            writeln!(results, "topic {topic_name} deleted, restorable until {time_ms}").unwrap();
        }
        Event::TopicPurged { topic_name, .. } => writeln!(results, "topic {topic_name} purged").unwrap(),
        Event::BrokerRegistered { broker } => {
            let id = broker.broker_id;
            let host = &broker.host;
            let status = broker.status;
            writeln!(results, "broker {id} at {host} registered, {status}").unwrap();
            for name in broker.listeners.iter().map(|listener| &listener.name) {
                let address = broker.listener_address(name).unwrap();
                writeln!(results, "  {name} clients use {address}").unwrap();
            }
            if let Some(address) = broker.inter_broker_address() {
                writeln!(results, "  brokers use {address}").unwrap();
            }
        }
        Event::BrokerStatusChanged { broker_id, status, .. } => {
            writeln!(results, "broker {broker_id} is {status}").unwrap();
        }
        Event::BrokerDemotionChanged { broker_id, demotion, .. } => {
            writeln!(results, "broker {broker_id} is demoted for {:?}", demotion.as_ref().map(|it| it.cause))
                .unwrap();
        }
        Event::BrokerConfigsChanged { broker_id: None, configs } => {
            writeln!(results, "all brokers have settings {configs:?}").unwrap();
        }
        Event::BrokerConfigsChanged { broker_id: Some(id), configs } => {
            writeln!(results, "broker {id} has settings {configs:?}").unwrap();
        }
        Event::GroupConfigsChanged { group_id, configs } => {
            writeln!(results, "group {group_id} has settings {configs:?}").unwrap();
        }
        Event::AclsChanged { added, removed } => {
            for (what, acls) in [("added", added), ("removed", removed)] {
                for acl in acls {
                    let AclBinding { principal, operation, pattern_type, resource_name, .. } = acl;
                    writeln!(results, "ACL {what}: {principal} {operation} {pattern_type} {resource_name}")
                        .unwrap();
                }
            }
        }
        Event::UserChanged { name, user } => {
            let tokens: Vec<_> = user.tokens.keys().collect();
            let roles: String = user.roles.iter().map(|role| format!(" and {role}")).collect();
            let passwords = user.credentials.len();
            writeln!(results, "{name} has {passwords} passwords and the tokens {tokens:?}{roles}").unwrap();
        }
        Event::QuorumIdAssigned { quorum_id } => writeln!(results, "quorum id {quorum_id}").unwrap(),
        Event::DecoyKeyCreated { .. } => writeln!(results, "secret for unknown users created").unwrap(),
        Event::QuotasChanged { limits, .. } => writeln!(results, "quotas are {limits:?}").unwrap(),
        Event::BrokerRemoved { broker_id } => writeln!(results, "broker {broker_id} removed").unwrap(),
        Event::ProducerIdsAllocated { next_producer_id, .. } => {
            writeln!(results, "next producer id {next_producer_id}").unwrap();
        }
        Event::FeatureLevelChanged { level } => writeln!(results, "feature level {level}").unwrap(),
    }
}

fn print_partition(topic: &TopicName, partition: &Partition, results: &mut String) {
    let ids = |ids: &[BrokerId]| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let leader = partition.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    write!(
        results,
        "{topic}-{}: leader {leader}, ISR {} of {}",
        partition.id,
        if partition.isr.is_empty() { "none".to_owned() } else { ids(&partition.isr) },
        ids(&partition.replicas),
    )
    .unwrap();
    if !partition.eligible_leader_replicas.is_empty() {
        write!(results, ", eligible {}", ids(&partition.eligible_leader_replicas)).unwrap();
    }
    if let Some(tier) = &partition.tier {
        write!(results, ", tier {} to {}", tier.start, tier.end).unwrap();
    }
    if let Some(moving) = &partition.reassignment {
        write!(results, ", moving to {}", ids(&moving.target)).unwrap();
    }
    if let Some(epoch) = partition.restored_in {
        write!(results, ", restored in epoch {epoch}").unwrap();
    }
    let leader_epoch = partition.leader_epoch;
    let partition_epoch = partition.partition_epoch;
    writeln!(results, " (leader epoch {leader_epoch}, partition epoch {partition_epoch})").unwrap();
}
