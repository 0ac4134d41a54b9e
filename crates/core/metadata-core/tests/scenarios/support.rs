//! A generator for random commands, valid and hostile, that depend on the current state.

use std::collections::BTreeMap;

use access::{
    AclBinding, Operation, PatternType, Permission, ResourceType, RoleName, SecretBytes, TokenCredential,
    quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue},
    scram::{ScramCredential, ScramKeys, ScramMechanism},
    token::TokenKey,
    users::DecoyKey,
};
use common::{
    BrokerEpoch, BrokerId, BrokerStatus, ClusterId, Demotion, DemotionCause, DirectoryId, DirectoryStamp,
    IncarnationId, LeaderEpoch, Listener, MetadataVersion, Offset, Partition, PartitionEpoch, PartitionId,
    PrincipalName, TierPointer, TopicId, TopicName,
};
use metadata_core::{
    AppliedCommand, Command, Proposal, Record, State,
    command::{FEATURE_LEVEL_MAX, IsrChange, IsrMember, ReplicaMove, TierChange, UserChange},
};
use proptest::prelude::*;
use uuid::Uuid;

/// Topic names, some of which collide, and an internal one.
const NAMES: [&str; 8] = ["a", "b", "a.b", "a_b", "c.d_e", "c_d.e", "orders", "__consumer_offsets"];

/// The setting for the minimum session timeout of groups.
const GROUP_BOUND: &str = "group.consumer.min.session.timeout.ms";

/// The random values from which a command is created.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step {
    kind: u8,
    broker: u8,
    name: u8,
    partition: u8,
    number: u8,
    /// 0: one part of the command is made invalid.
    hostile: u8,
    seed: u64,
    /// Below 16: the command is sent with this idempotency key.
    key: u8,
    /// The change of the controller's wall clock, which may go back.
    clock: i16,
}

pub(crate) fn steps(steps_max: usize) -> impl Strategy<Value = Vec<Step>> {
    let step = (
        (0..51_u8, 0..8_u8, any::<u8>(), 0..4_u8, any::<u8>(), 0..8_u8),
        (any::<u64>(), any::<u8>(), any::<i16>()),
    );
    let step = step.prop_map(|((kind, broker, name, partition, number, hostile), (seed, key, clock))| Step {
        kind,
        broker,
        name,
        partition,
        number,
        hostile,
        seed,
        key,
        clock,
    });
    prop::collection::vec(step, 0..steps_max)
}

pub(crate) fn new_state() -> State {
    State::new(ClusterId("test".to_owned()))
}

impl Step {
    pub(crate) fn proposal(&self, state: &State, index: u64) -> Proposal {
        Proposal {
            time_ms: (index * 1_000).saturating_add_signed(i64::from(self.clock) * 10),
            author: format!("test:{}", self.kind),
            principal: self.principal(),
            sender: None,
            request_id: (self.key < 16).then(|| Uuid::from_u128(self.key.into())),
            command: self.command(state),
        }
    }

    /// A broker or one of two users.
    fn principal(&self) -> Option<PrincipalName> {
        let names = [None, Some("User:alice"), Some("User:bob")];
        let name = names[usize::from(self.partition) % names.len()];
        name.map(|name| name.parse().unwrap())
    }

    fn grant_shutdown(&self, state: &State) -> Command {
        let broker_id = self.broker_id();
        let other = BrokerId(i32::from(self.partition % 6));
        let stopping = vec![(other, self.epoch_of(state, other))];
        Command::GrantShutdown { broker_id, broker_epoch: self.epoch_of(state, broker_id), stopping }
    }

    fn command(&self, state: &State) -> Command {
        let broker_id = self.broker_id();
        let broker_epoch = self.epoch_of(state, broker_id);
        match self.kind {
            0..=5 => self.register(state),
            6..=9 => self.create(),
            10 => self.alter(),
            11 | 46 => Command::DeleteTopic {
                topic_name: self.topic_name(),
                topic_id: None,
                time_ms: (self.number > 32).then_some(self.seed % 1_000),
            },
            47 => Command::RestoreTopic {
                topic_id: self.deleted_topic(state),
                topic_name: self.topic_name(),
                always_inherits: true,
            },
            49 => Command::RaiseLeaderEpochs {
                topic_name: self.topic_name(),
                leader_epoch: LeaderEpoch(i32::from(self.number) - 9),
            },
            50 => self.publish_tier(state),
            48 => Command::PurgeTopics { topic_ids: vec![self.deleted_topic(state)] },
            12..=13 => {
                let other = BrokerId(i32::from(self.number % 6));
                let brokers = vec![(broker_id, broker_epoch), (other, self.epoch_of(state, other))];
                Command::FenceBrokers { brokers }
            }
            14 => Command::FenceBrokers { brokers: vec![(broker_id, broker_epoch)] },
            17 if self.number.is_multiple_of(2) => {
                let causes = [
                    DemotionCause::SlowDisk,
                    DemotionCause::BrokenLink,
                    DemotionCause::CannotFetch,
                    DemotionCause::UnreachableListener,
                ];
                let cause = causes.get(usize::from(self.number / 2 % 5));
                let demotion = cause.map(|&cause| Demotion { cause, ..crate::samples::demotion() });
                Command::SetDemotion { broker_id, broker_epoch, demotion }
            }
            15..=17 => Command::UnfenceBroker { broker_id, broker_epoch },
            18 if self.number.is_multiple_of(2) => self.grant_shutdown(state),
            18 => Command::DrainBroker { broker_id, broker_epoch },
            19 => Command::RemoveBroker { broker_id },
            20..=24 => self.alter_isr(state),
            25 => Command::ElectPreferredLeaders {
                partitions: match self.number % 3 {
                    0 => vec![],
                    _ => vec![(self.topic_name(), self.partition_id()); 2],
                },
            },
            28..=31 => self.reassign(state),
            32 => Command::ElectUncleanLeaders {
                partitions: match self.number % 3 {
                    0 => vec![],
                    _ => vec![(self.topic_name(), self.partition_id()); 2],
                },
            },
            33 => self.alter_rules(),
            34..=35 => self.configure(),
            36..=37 => self.configure_group(),
            38 => self.expect(),
            39 => Command::SetFeatureLevel { level: FEATURE_LEVEL_MAX, level_max: FEATURE_LEVEL_MAX },
            40..=41 => self.alter_acls(),
            42..=44 => self.alter_user(),
            45 => self.alter_quotas(),
            26 => Command::AllocateProducerIds { broker_id, broker_epoch, first_of_cluster: None },
            _ => {
                let level = if self.number < 128 { FEATURE_LEVEL_MAX } else { (self.number % 4).into() };
                Command::SetFeatureLevel { level, level_max: FEATURE_LEVEL_MAX }
            }
        }
    }

    /// A new pointer to a tier. Some skip the previous one, or move it back.
    fn publish_tier(&self, state: &State) -> Command {
        let topic_name = self.topic_name();
        let partition = self.partition_id();
        let topic = state.topic(topic_name.as_str());
        let index = usize::from(self.partition);
        let current = topic.and_then(|topic| topic.partitions.get(index));
        let previous = current.and_then(|current| current.tier.as_deref().copied());
        let broker_id = current.and_then(|current| current.leader).unwrap_or_else(|| self.broker_id());
        let start = previous.map_or(0, |previous| previous.start.0) + i64::from(self.number % 4) - 1;
        let end = previous.map_or(0, |previous| previous.end.0) + i64::from(self.number % 9);
        let next = TierPointer {
            manifest: Uuid::from_u128((self.number % 3).into()),
            manifest_epoch: LeaderEpoch(0),
            start: Offset(start),
            end: Offset(end),
            end_epoch: LeaderEpoch(0),
        };
        let change = TierChange {
            topic_name,
            topic_id: topic.map_or(TopicId(Uuid::nil()), |topic| topic.topic_id),
            partition,
            leader_epoch: current.map_or(LeaderEpoch(0), |current| current.leader_epoch),
            previous: previous.filter(|_| self.hostile != 1),
            next,
        };
        Command::PublishTier { broker_id, broker_epoch: self.epoch_of(state, broker_id), change }
    }

    /// One of the deleted topics, or an unknown one.
    fn deleted_topic(&self, state: &State) -> TopicId {
        let deleted: Vec<_> = state.deleted_topics().iter().map(|deleted| deleted.topic.topic_id).collect();
        let index = usize::from(self.number) % (deleted.len() + 1);
        deleted.get(index).copied().unwrap_or(TopicId(Uuid::from_u128(9_999)))
    }

    fn alter_acls(&self) -> Command {
        let binding = |number: u8| AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: if self.hostile == 0 { String::new() } else { format!("orders-{}", number % 4) },
            pattern_type: PatternType::VALUES[usize::from(number / 4 % 2)],
            principal: ["User:alice", "User:*"][usize::from(number / 8 % 2)].parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let first = binding(self.number);
        let second = binding(self.name);
        match self.partition {
            0 => Command::AlterAcls { added: vec![], removed: vec![first, second] },
            1 => Command::AlterAcls {
                added: vec![first.clone(), second.clone()],
                removed: vec![second, first],
            },
            _ => Command::AlterAcls { added: vec![first.clone(), first], removed: vec![second] },
        }
    }

    /// Changes one of two users. Some keys have a wrong length, and some tokens exist already.
    fn alter_user(&self) -> Command {
        let key = |byte: u8| SecretBytes::new(&vec![byte; if self.hostile == 0 { 31 } else { 32 }]);
        let mechanism = ScramMechanism::VALUES[usize::from(self.broker % 2)];
        let keys = ScramKeys { salt: key(self.name), stored_key: key(1), server_key: key(2) };
        let credential =
            ScramCredential { mechanism: ScramMechanism::Sha256, iterations: 4_096, secret: keys };
        let token_name = format!("token-{}", self.number % 2);
        let token =
            TokenCredential { expires_at_ms: self.seed, secret: TokenKey { digest: key(self.number % 4) } };
        let change = match self.partition {
            0 => UserChange::SetPassword {
                credentials: vec![credential],
                secret: DecoyKey { key: key(self.name) },
            },
            1 if self.broker < 4 => UserChange::DeletePassword { mechanism },
            1 => UserChange::DeleteToken { token_name },
            2 if self.number < 64 => UserChange::CreateToken { token_name, token },
            2 if self.name < 128 => UserChange::AddRole { role: RoleName::new("writers").unwrap() },
            2 => UserChange::RemoveRole { role: RoleName::new("writers").unwrap() },
            _ => UserChange::Delete,
        };
        Command::AlterUser { name: format!("User:{}", self.seed % 2).parse().unwrap(), change }
    }

    fn alter_quotas(&self) -> Command {
        let user = (self.hostile != 0).then_some(QuotaTarget::Default);
        let value = (self.number > 50).then(|| QuotaValue::new(f64::from(self.number) / 7.0).unwrap());
        Command::AlterQuotas {
            entity: QuotaEntity { user, ..QuotaEntity::default() },
            limits: [(QuotaKey::RequestPercentage, value)].into(),
        }
    }

    fn broker_id(&self) -> BrokerId {
        if self.hostile == 0 && self.broker == 7 { BrokerId(-1) } else { BrokerId((self.broker % 6).into()) }
    }

    fn topic_name(&self) -> TopicName {
        TopicName::new(NAMES[usize::from(self.name) % NAMES.len()]).unwrap()
    }

    fn partition_id(&self) -> PartitionId {
        PartitionId(if self.hostile == 0 { -1 } else { self.partition.into() })
    }

    fn epoch_of(&self, state: &State, id: BrokerId) -> BrokerEpoch {
        let current = state.broker(id).map_or(0, |broker| broker.broker_epoch.0);
        BrokerEpoch(if self.hostile == 0 { current - 1 } else { current })
    }

    fn register(&self, state: &State) -> Command {
        Command::RegisterBroker {
            broker_id: self.broker_id(),
            incarnation_id: IncarnationId(Uuid::from_u128((self.number % 3).into())),
            host: if self.hostile == 0 { "a/b".to_owned() } else { format!("host-{}", self.seed % 3) },
            port: 8080,
            kafka_port: Some(9092),
            listeners: self.listeners(),
            rack: (!self.seed.is_multiple_of(5)).then(|| format!("rack-{}", self.broker % 3)),
            remote_storage: self.number.is_multiple_of(2),
            capacity: None,
            public_key: None,
            directory_id: match self.seed / 5 % 8 {
                0 => None,
                1 => Some(DirectoryId(Uuid::from_u128(1))),
                _ => Some(DirectoryId(Uuid::from_u128(0))),
            },
            directory_stamps: self.stamps(state),
            previous_is_gone: self.number >= 128,
        }
    }

    /// Up to two listeners. A hostile broker can give both the same name.
    fn listeners(&self) -> Vec<Listener> {
        let second = if self.hostile == 1 { "INTERNAL" } else { "EXTERNAL" };
        let listener = |name| format!("{name}://host-{}:9092", self.number % 2).parse().unwrap();
        let count = usize::from(self.number % 3);
        ["INTERNAL", second].into_iter().take(count).map(listener).collect()
    }

    /// The stamps of an unchanged directory, of an older copy, or none.
    fn stamps(&self, state: &State) -> Vec<DirectoryStamp> {
        let new = DirectoryStamp(Uuid::from_u128(self.seed.into()));
        let last = state.broker(self.broker_id()).and_then(|broker| broker.directory_stamp);
        match self.seed / 40 % 8 {
            0 => vec![],
            1 | 2 => vec![new],
            _ => last.into_iter().chain([new]).collect(),
        }
    }

    fn expect(&self) -> Command {
        Command::ExpectBroker {
            broker_id: self.broker_id(),
            host: if self.hostile == 0 { "a/b".to_owned() } else { "host".to_owned() },
            port: 8080,
            kafka_port: Some(9092),
            listeners: Vec::new(),
            rack: (!self.seed.is_multiple_of(5)).then(|| format!("rack-{}", self.broker % 3)),
        }
    }

    fn create(&self) -> Command {
        let config = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        let assigned = self.number.is_multiple_of(4);
        Command::CreateTopic {
            topic_name: self.topic_name(),
            topic_id: TopicId(Uuid::from_u128((self.seed % 1_000).into())),
            num_partitions: if assigned { -1 } else { i32::from(self.partition) + 1 },
            replication_factor: if assigned { -1 } else { i16::from(self.number % 5) },
            configs: match self.hostile {
                0 => config("no.such.setting", "1"),
                1 => config("retention.ms", "1000"),
                2 if self.number < 64 => config("deletion.protection", "true"),
                _ => BTreeMap::new(),
            },
            assignments: assigned
                .then(|| vec![vec![self.broker_id(), BrokerId(i32::from(self.number / 4 % 6))]; 2]),
            placement_seed: self.seed,
            internal: self.number.is_multiple_of(2),
        }
    }

    fn alter(&self) -> Command {
        let value = if self.hostile == 0 { "-5" } else { "5" };
        Command::AlterTopic {
            topic_name: self.topic_name(),
            topic_id: None,
            num_partitions: self.number.is_multiple_of(2).then_some(self.partition.into()),
            configs: [(
                "retention.ms".to_owned(),
                (!self.number.is_multiple_of(3)).then(|| value.to_owned()),
            )]
            .into(),
            assignments: self.seed.is_multiple_of(5).then(|| vec![vec![self.broker_id()]; 2]),
            placement_seed: self.seed,
        }
    }

    /// Changes topic settings that affect elections.
    fn alter_rules(&self) -> Command {
        let setting = |name: &str, value: Option<String>| (name.to_owned(), value);
        let min = (!self.number.is_multiple_of(4)).then(|| (self.number % 4).to_string());
        let unclean = (self.seed.is_multiple_of(4)).then(|| "true".to_owned());
        Command::AlterTopic {
            topic_name: self.topic_name(),
            topic_id: None,
            num_partitions: None,
            configs: [
                setting("min.insync.replicas", min),
                setting("unclean.leader.election.enable", unclean),
            ]
            .into(),
            assignments: None,
            placement_seed: self.seed,
        }
    }

    /// Changes settings of all brokers, which affect elections, or of one broker. Some are invalid.
    fn configure(&self) -> Command {
        let setting = |name: &str, value: Option<String>| (name.to_owned(), value);
        let min = (!self.number.is_multiple_of(4)).then(|| (self.number % 4).to_string());
        let unclean = (self.seed.is_multiple_of(4)).then(|| "true".to_owned());
        let cluster_wide = [
            setting("min.insync.replicas", min),
            setting("unclean.leader.election.enable", unclean),
            setting("log.retention.ms", Some(i64::from(self.number).to_string())),
        ];
        let session_min =
            setting(GROUP_BOUND, (!self.number.is_multiple_of(5)).then(|| self.session_timeout()));
        let retention = (!self.number.is_multiple_of(3)).then(|| self.number.to_string());
        let name = if self.hostile == 0 { "min.insync.replicas" } else { "log.retention.ms" };
        match self.partition {
            0 => Command::AlterBrokerConfigs {
                broker_id: Some(self.broker_id()),
                configs: [setting(name, retention)].into(),
            },
            1 => Command::AlterBrokerConfigs { broker_id: None, configs: [session_min].into() },
            _ => Command::AlterBrokerConfigs { broker_id: None, configs: cluster_wide.into() },
        }
    }

    /// Changes the settings of a group. Some are outside the limits, which can also change.
    fn configure_group(&self) -> Command {
        let session = (!self.number.is_multiple_of(4)).then(|| self.session_timeout());
        let mut configs = BTreeMap::from([("consumer.session.timeout.ms".to_owned(), session)]);
        if self.hostile == 0 {
            configs.insert("consumer.heartbeat.interval.ms".to_owned(), Some("60000".to_owned()));
        }
        let group_id = if self.hostile == 1 { String::new() } else { format!("group-{}", self.name % 4) };
        Command::AlterGroupConfigs { group_id, configs }
    }

    fn session_timeout(&self) -> String {
        (40_000 + 5_000 * u32::from(self.number % 5)).to_string()
    }

    /// Moves the replicas of one partition, and cancels the move of another one or the same.
    fn reassign(&self, state: &State) -> Command {
        let name = self.topic_name();
        let current = state.topic(name.as_str()).map_or(1, |topic| topic.partitions.len());
        let partition = i32::from(self.partition) % i32::try_from(current).unwrap().max(1);
        let all = (0..6).map(BrokerId).cycle().skip(usize::from(self.broker));
        let mut target: Vec<_> = all.take(1 + usize::from(self.number % 3)).collect();
        if self.hostile == 0 {
            target.push(self.broker_id());
        }
        let replica_move = |partition, replicas| ReplicaMove {
            topic_name: name.clone(),
            topic_id: None,
            partition,
            replicas,
        };
        let start = replica_move(PartitionId(partition), Some(target));
        let cancel = replica_move(PartitionId(i32::from(self.number / 4 % 3)), None);
        let cancels = self.seed.is_multiple_of(3);
        Command::ReassignPartitions { moves: if cancels { vec![cancel, start] } else { vec![start] } }
    }

    /// Changes the ISRs of two partitions, and sometimes the first one twice. The sender is usually
    /// the leader.
    fn alter_isr(&self, state: &State) -> Command {
        let name = self.topic_name();
        let topic = state.topic(name.as_str());
        let current = topic.and_then(|topic| topic.partitions.get(usize::from(self.partition)));
        let sender = match current.and_then(|partition| partition.leader) {
            Some(leader) if self.hostile != 1 => leader,
            _ => self.broker_id(),
        };
        let change = |partition| self.isr_change(state, &name, partition, current, sender);
        Command::AlterIsr {
            broker_id: sender,
            broker_epoch: self.epoch_of(state, sender),
            changes: vec![
                change(self.partition_id()),
                change(self.partition_id()),
                change(PartitionId(self.number.into())),
            ],
        }
    }

    fn isr_change(
        &self,
        state: &State,
        name: &TopicName,
        partition: PartitionId,
        current: Option<&Partition>,
        sender: BrokerId,
    ) -> IsrChange {
        let replicas = current.map_or(&[][..], |current| &current.replicas);
        let bits = self.seed;
        let mut new_isr: Vec<_> =
            (0..).zip(replicas).filter(|(at, _)| bits >> at & 1 == 1).map(|(_, id)| *id).collect();
        if self.hostile != 2 && !new_isr.contains(&sender) {
            new_isr.push(sender);
        }
        if self.hostile == 3 {
            new_isr.push(self.broker_id());
        }
        let member = |id: &BrokerId| IsrMember { broker_id: *id, broker_epoch: self.epoch_of(state, *id) };
        let topic_id = state.topic(name.as_str()).map(|topic| topic.topic_id);
        IsrChange {
            topic_name: name.clone(),
            topic_id: topic_id.filter(|_| self.hostile != 5).unwrap_or(TopicId(Uuid::nil())),
            partition,
            leader_epoch: current.map_or(LeaderEpoch(0), |current| current.leader_epoch),
            partition_epoch: match self.hostile {
                4 => PartitionEpoch(0),
                _ => current.map_or(PartitionEpoch(0), |current| current.partition_epoch),
            },
            commit_point: None,
            new_isr: match self.hostile {
                6 if self.number < 128 => vec![],
                _ => new_isr.iter().map(member).collect(),
            },
        }
    }
}

/// Returns everything that events contain: all records except for remembered requests and the
/// digest.
pub(crate) fn image(state: &State) -> Vec<Record> {
    let records = state.records().filter(|record| !matches!(record, Record::Request { .. }));
    records
        .map(|record| match record {
            Record::Header {
                format,
                cluster_id,
                version,
                feature_level,
                next_producer_id,
                brokers,
                broker_configs,
                group_configs,
                acls,
                users,
                quotas,
                topics,
                deleted_topics,
                ..
            } => Record::Header {
                format,
                cluster_id,
                version,
                feature_level,
                next_producer_id,
                brokers,
                broker_configs,
                group_configs,
                acls,
                users,
                quotas,
                topics,
                deleted_topics,
                requests: 0,
                digest: 0,
            },
            other => other,
        })
        .collect()
}

pub(crate) fn is_online(state: &State, id: BrokerId) -> bool {
    state.broker(id).is_some_and(|broker| broker.status == BrokerStatus::Online)
}

/// Applies each step at the next index, and calls `check` with the result and the state before and
/// after.
pub(crate) fn run(
    steps: &[Step],
    mut check: impl FnMut(&State, &Proposal, &AppliedCommand, &State) -> Result<(), TestCaseError>,
) -> Result<State, TestCaseError> {
    let mut state = new_state();
    for (index, step) in (1..).zip(steps) {
        let before = state.clone();
        let proposal = step.proposal(&before, index);
        let applied = state.apply(MetadataVersion(index), &proposal);
        check(&before, &proposal, &applied, &state)?;
    }
    Ok(state)
}
