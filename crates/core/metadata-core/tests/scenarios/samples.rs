//! At least one sample for each variant of the stored types.

use std::{collections::BTreeMap, sync::Arc};

use access::{
    AclBinding, Operation, PatternType, Permission, ResourceType, RoleName, SecretBytes, TokenCredential,
    User,
    quota::{QuotaEntity, QuotaKey, QuotaLimits, QuotaTarget, QuotaValue},
    scram::{ScramCredential, ScramKeys, ScramMechanism},
    token::TokenKey,
    users::DecoyKey,
};
use common::{
    Broker, BrokerEpoch, BrokerId, BrokerPublicKey, BrokerStatus, ClusterId, DirectoryId, DirectoryStamp,
    IncarnationId, LeaderEpoch, Listener, MetadataVersion, Offset, Partition, PartitionEpoch, PartitionId,
    PrincipalName, QuorumId, Reassignment, TierPointer, Topic, TopicId, TopicName, pool::Owner,
};
use metadata_core::{
    Command, CommandOutcome, DeletedTopic, Event, OwnedObject, PreviousValue, Record, Rejection,
    command::{IsrChange, IsrMember, ReplicaMove, TierChange, UserChange},
    outcome::{Election, ElectionResult, PartitionResult},
};
use settings::Configs;
use uuid::Uuid;

/// Defines the list of an enum's variants, and a function that returns the name of a value's
/// variant. A new variant does not compile until it is listed here. The tests then fail until it
/// has a sample.
macro_rules! variants {
    ($list:ident, $name_of:ident, $type:ident: $($variant:ident)*) => {
        pub(crate) const $list: &[&str] = &[$(stringify!($variant)),*];

        pub(crate) fn $name_of(value: &$type) -> &'static str {
            match value {
                $($type::$variant { .. } => stringify!($variant),)*
            }
        }
    };
}

variants!(COMMANDS, command_name, Command:
    CreateTopic AlterTopic AlterBrokerConfigs AlterGroupConfigs DeleteTopic RestoreTopic PurgeTopics RaiseLeaderEpochs
    PublishTier AssignQuorumId
    RegisterBroker ExpectBroker
    FenceBrokers UnfenceBroker SetDemotion DrainBroker GrantShutdown
    RemoveBroker AlterIsr ElectPreferredLeaders ElectUncleanLeaders
    ReassignPartitions AllocateProducerIds SetFeatureLevel AlterAcls AlterUser AlterQuotas);
variants!(EVENTS, event_name, Event:
    TopicCreated TopicConfigsChanged PartitionsAdded PartitionsChanged TopicDeleted TopicPurged
    BrokerRegistered BrokerDemotionChanged
    BrokerStatusChanged BrokerConfigsChanged BrokerRemoved ProducerIdsAllocated FeatureLevelChanged
    GroupConfigsChanged AclsChanged DecoyKeyCreated QuorumIdAssigned UserChanged QuotasChanged);
variants!(OUTCOMES, outcome_name, CommandOutcome:
    Topic TopicDeleted Broker Done IsrChanges Elections Reassignments ProducerIds);
variants!(REJECTIONS, rejection_name, Rejection:
    InvalidTopicName InvalidPartitions InvalidReplicationFactor InvalidAssignment InvalidConfig InvalidGroupId
    TopicAlreadyExists
    UnknownTopic UnknownPartition InternalTopic TopicDeletionDisabled UnknownBroker DuplicateBrokerId StaleBrokerEpoch BrokerHoldsReplicas
    BrokerHoldsDeletedTopic InvalidRegistration FencedLeaderEpoch InvalidUpdateVersion InvalidIsr IneligibleReplica
    NoReassignmentInProgress InvalidFeatureLevel IdempotencyKeyReused LimitExceeded InvalidAcl
    InvalidCredential UnknownCredential TokenAlreadyExists InvalidQuota);
variants!(RECORDS, record_name, Record: Header Broker BrokerConfigs GroupConfigs Acl DecoyKey User Quotas Topic
    DeletedTopic Owner Request Quorum);
variants!(PREVIOUS_VALUES, previous_value_name, PreviousValue:
    Nothing Topic DeletedTopic Configs NumPartitions Partitions Broker Status NextProducerId FeatureLevel User Quotas);

/// A value with a suffix for its file name, which is needed if a variant has several samples.
pub(crate) type Sample<T> = (&'static str, T);

pub(crate) fn demotion() -> common::Demotion {
    let evidence = "a sync takes 200 ms".to_owned();
    common::Demotion {
        cause: common::DemotionCause::SlowDisk,
        evidence,
        probation_ms: 30_000,
        report_only: false,
    }
}

fn name() -> TopicName {
    TopicName::new("orders").unwrap()
}

fn topic_id() -> TopicId {
    TopicId(Uuid::from_u128(0x7a9c_3f6e_2b1d_4c58_8e0f_5d6a_9b7c_1e23))
}

fn incarnation_id() -> IncarnationId {
    IncarnationId(Uuid::from_u128(0x1b4e_28ba_2fa1_41d2_883f_0016_d3cc_a427))
}

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn partition(id: i32, leader: Option<i32>, isr: &[i32]) -> Partition {
    Partition {
        id: PartitionId(id),
        leader: leader.map(BrokerId),
        leader_epoch: LeaderEpoch(2),
        partition_epoch: PartitionEpoch(5),
        replicas: ids(&[101, 102, 103]),
        isr: ids(isr),
        eligible_leader_replicas: Vec::new(),
        reassignment: None,
        tier: None,
        tier_recovery: None,
        restored_in: None,
        commit_point: None,
    }
}

fn tier(end: i64) -> TierPointer {
    TierPointer {
        manifest: Uuid::from_u128(0x6c2f_81d0_47b9_4e3a_9f15_2b7c_8de0_a364),
        manifest_epoch: LeaderEpoch(2),
        start: Offset(0),
        end: Offset(end),
        end_epoch: LeaderEpoch(1),
    }
}

fn tiered_partition() -> Partition {
    Partition { tier: Some(Box::new(tier(700))), ..partition(0, Some(101), &[101, 102]) }
}

fn tier_change(previous: Option<TierPointer>) -> TierChange {
    TierChange {
        topic_name: name(),
        topic_id: topic_id(),
        partition: PartitionId(1),
        leader_epoch: LeaderEpoch(2),
        previous,
        next: tier(9_007_199_254_740_993),
    }
}

/// A partition whose replicas move from 101, 102, 103 to 104, 102, 103, and whose ISR is too small.
fn moving_partition() -> Partition {
    let moving = Reassignment { target: ids(&[104, 102, 103]), adding: ids(&[104]), removing: ids(&[101]) };
    Partition {
        replicas: ids(&[101, 102, 103, 104]),
        eligible_leader_replicas: ids(&[102]),
        reassignment: Some(Box::new(moving)),
        ..partition(1, Some(101), &[101])
    }
}

fn public_key() -> BrokerPublicKey {
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a".parse().unwrap()
}

fn directory_id() -> DirectoryId {
    DirectoryId(Uuid::from_u128(0x9d0e_4b7a_5c3f_42e8_b1d6_8a2f_7e9c_0b15))
}

fn directory_stamp() -> DirectoryStamp {
    DirectoryStamp(Uuid::from_u128(0x5b1c_9f60_2e4d_4a37_8c05_d1e7_3a96_f428))
}

fn topic() -> Arc<Topic> {
    Arc::new(Topic {
        topic_name: name(),
        topic_id: topic_id(),
        replication_factor: 3,
        configs: [("retention.ms".to_owned(), "86400000".to_owned())].into(),
        partitions: vec![partition(0, Some(101), &[101, 102, 103]), partition(1, None, &[102])],
    })
}

fn broker() -> Broker {
    Broker {
        demotion: None,
        broker_id: BrokerId(101),
        broker_epoch: BrokerEpoch(17),
        incarnation_id: incarnation_id(),
        public_key: Some(public_key()),
        directory_id: Some(directory_id()),
        directory_stamp: Some(directory_stamp()),
        disk_lost_at: Some(BrokerEpoch(17)),
        host: "localhost".to_owned(),
        port: 8081,
        kafka_port: Some(19092),
        listeners: Vec::new(),
        rack: Some("a".to_owned()),
        remote_storage: false,
        capacity: None,
        status: BrokerStatus::Online,
    }
}

fn plain_broker() -> Broker {
    Broker {
        public_key: None,
        directory_id: None,
        directory_stamp: None,
        disk_lost_at: None,
        demotion: None,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        status: BrokerStatus::Draining,
        ..broker()
    }
}

fn broker_configs() -> Configs {
    [("log.retention.ms".to_owned(), "86400000".to_owned())].into()
}

fn expected(kafka_port: Option<u16>, rack: Option<&str>) -> Command {
    let Broker { broker_id, host, port, .. } = broker();
    let rack = rack.map(str::to_owned);
    Command::ExpectBroker { broker_id, host, port, kafka_port, listeners: Vec::new(), rack }
}

fn listeners() -> Vec<Listener> {
    ["INTERNAL://broker-101:9092", "SASL_SSL://broker.example.com:19092"].map(|it| it.parse().unwrap()).into()
}

/// The registration of a broker with several listeners.
fn registered_with_listeners() -> Command {
    let mut command = registered();
    if let Command::RegisterBroker { listeners: list, .. } = &mut command {
        *list = listeners();
    }
    command
}

fn expected_with_listeners() -> Command {
    let mut command = expected(Some(9092), None);
    if let Command::ExpectBroker { listeners: list, .. } = &mut command {
        *list = listeners();
    }
    command
}

fn altered_configs(broker_id: Option<BrokerId>) -> Command {
    let configs = [
        ("log.retention.ms".to_owned(), Some("86400000".to_owned())),
        ("log.segment.bytes".to_owned(), None),
    ];
    Command::AlterBrokerConfigs { broker_id, configs: configs.into() }
}

fn group_configs() -> Configs {
    [("consumer.session.timeout.ms".to_owned(), "50000".to_owned())].into()
}

fn altered_group() -> Command {
    let configs = [
        ("consumer.heartbeat.interval.ms".to_owned(), None),
        ("consumer.session.timeout.ms".to_owned(), Some("50000".to_owned())),
    ];
    Command::AlterGroupConfigs { group_id: "billing".to_owned(), configs: configs.into() }
}

fn altered(
    num_partitions: Option<i32>,
    configs: BTreeMap<String, Option<String>>,
    assignments: Option<Vec<Vec<BrokerId>>>,
) -> Command {
    Command::AlterTopic {
        topic_name: name(),
        topic_id: None,
        num_partitions,
        configs,
        assignments,
        placement_seed: 7,
    }
}

fn registered() -> Command {
    Command::RegisterBroker {
        broker_id: BrokerId(101),
        incarnation_id: incarnation_id(),
        host: "localhost".to_owned(),
        port: 8081,
        kafka_port: Some(19092),
        listeners: Vec::new(),
        rack: Some("a".to_owned()),
        remote_storage: false,
        capacity: None,
        directory_id: Some(directory_id()),
        public_key: Some(public_key()),
        directory_stamps: vec![directory_stamp()],
        previous_is_gone: true,
    }
}

/// The registration of the first version.
fn registered_minimal() -> Command {
    Command::RegisterBroker {
        broker_id: BrokerId(101),
        incarnation_id: incarnation_id(),
        host: "localhost".to_owned(),
        port: 8081,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        directory_id: None,
        public_key: None,
        directory_stamps: Vec::new(),
        previous_is_gone: false,
    }
}

fn user_name() -> PrincipalName {
    "User:alice".parse().unwrap()
}

fn acl() -> AclBinding {
    AclBinding {
        resource_type: ResourceType::Topic,
        resource_name: "orders".to_owned(),
        pattern_type: PatternType::Prefixed,
        principal: "User:alice".parse().unwrap(),
        host: "10.0.0.0/8".to_owned(),
        operation: Operation::DescribeConfigs,
        permission: Permission::Allow,
    }
}

fn credential() -> ScramCredential {
    let secret = ScramKeys {
        salt: SecretBytes::new(b"salt"),
        stored_key: SecretBytes::new(&[1; 32]),
        server_key: SecretBytes::new(&[2; 32]),
    };
    ScramCredential { mechanism: ScramMechanism::Sha256, iterations: 4_096, secret }
}

fn token() -> TokenCredential {
    TokenCredential {
        expires_at_ms: 1_790_000_000_000,
        secret: TokenKey { digest: SecretBytes::new(&[3; 32]) },
    }
}

fn user() -> User {
    let tokens = [("ci".to_owned(), token())].into();
    User { credentials: vec![credential()], tokens, ..User::default() }
}

const QUORUM_ID: QuorumId = QuorumId(Uuid::from_u128(9));

fn decoy_key() -> DecoyKey {
    DecoyKey { key: SecretBytes::new(&[4; 32]) }
}

fn quota_entity() -> QuotaEntity {
    let user = Some(QuotaTarget::Named("alice".to_owned()));
    let client_id = Some(QuotaTarget::Default);
    QuotaEntity { user, client_id, ip: None }
}

fn quotas() -> QuotaLimits {
    let value = |value| QuotaValue::new(value).unwrap();
    [(QuotaKey::ProducerByteRate, value(1_048_576.0)), (QuotaKey::RequestPercentage, value(12.5))].into()
}

/// One command for each change of ACLs, users and quotas.
fn access_commands() -> Vec<Sample<Command>> {
    let user = |change| Command::AlterUser { name: user_name(), change };
    let set = UserChange::SetPassword { credentials: vec![credential()], secret: decoy_key() };
    let role = RoleName::new("writers").unwrap();
    let limits = [(QuotaKey::ProducerByteRate, None)];
    let limits =
        limits.into_iter().chain(quotas().into_iter().skip(1).map(|(key, value)| (key, Some(value))));
    vec![
        ("", Command::AlterAcls { added: vec![acl()], removed: vec![acl()] }),
        ("", user(set)),
        ("delete-password", user(UserChange::DeletePassword { mechanism: ScramMechanism::Sha512 })),
        ("create-token", user(UserChange::CreateToken { token_name: "ci".to_owned(), token: token() })),
        ("delete-token", user(UserChange::DeleteToken { token_name: "ci".to_owned() })),
        ("add-role", user(UserChange::AddRole { role: role.clone() })),
        ("remove-role", user(UserChange::RemoveRole { role })),
        ("delete", user(UserChange::Delete)),
        ("", Command::AlterQuotas { entity: quota_entity(), limits: limits.collect() }),
    ]
}

fn tier_commands() -> [Sample<Command>; 2] {
    let broker_id = BrokerId(101);
    let broker_epoch = BrokerEpoch(17);
    let publish = |previous| Command::PublishTier { broker_id, broker_epoch, change: tier_change(previous) };
    [("", publish(Some(tier(700)))), ("first", publish(None))]
}

pub(crate) fn commands() -> Vec<Sample<Command>> {
    let broker_id = BrokerId(101);
    let broker_epoch = BrokerEpoch(17);
    let created = |configs, assignments, internal| Command::CreateTopic {
        topic_name: name(),
        topic_id: topic_id(),
        num_partitions: 2,
        replication_factor: 3,
        configs,
        assignments,
        placement_seed: 9_007_199_254_740_993,
        internal,
    };
    let change = IsrChange {
        topic_name: name(),
        topic_id: topic_id(),
        partition: PartitionId(1),
        leader_epoch: LeaderEpoch(2),
        partition_epoch: PartitionEpoch(5),
        commit_point: None,
        new_isr: vec![
            IsrMember { broker_id, broker_epoch },
            IsrMember { broker_id: BrokerId(102), broker_epoch: BrokerEpoch(18) },
        ],
    };
    let replica_move =
        |replicas| ReplicaMove { topic_name: name(), topic_id: None, partition: PartitionId(1), replicas };
    let configs = [("retention.ms".to_owned(), "86400000".to_owned())].into();
    let assignments = Some(vec![ids(&[101, 102, 103]), ids(&[102, 103, 101])]);
    let settings =
        [("cleanup.policy".to_owned(), Some("compact".to_owned())), ("retention.ms".to_owned(), None)];
    let fenced = vec![(broker_id, broker_epoch), (BrokerId(102), BrokerEpoch(18))];
    let commands = vec![
        ("", created(configs, assignments, true)),
        ("minimal", created([].into(), None, false)),
        ("", altered(Some(6), settings.into(), None)),
        ("assigned", altered(Some(3), [].into(), Some(vec![ids(&[101, 102, 103])]))),
        ("minimal", altered(None, [].into(), None)),
        ("", altered_configs(Some(broker_id))),
        ("cluster", altered_configs(None)),
        ("", altered_group()),
        ("", Command::DeleteTopic { topic_name: name(), topic_id: None, time_ms: None }),
        (
            "restorable",
            Command::DeleteTopic { topic_name: name(), topic_id: None, time_ms: Some(1_760_000_000_000) },
        ),
        ("", Command::RestoreTopic { topic_id: topic_id(), topic_name: name(), always_inherits: false }),
        ("", Command::PurgeTopics { topic_ids: vec![topic_id()] }),
        ("", registered()),
        ("minimal", registered_minimal()),
        ("listeners", registered_with_listeners()),
        ("", expected(Some(19092), Some("a"))),
        ("minimal", expected(None, None)),
        ("listeners", expected_with_listeners()),
        ("", Command::FenceBrokers { brokers: fenced }),
        ("", Command::UnfenceBroker { broker_id, broker_epoch }),
        ("", Command::SetDemotion { broker_id, broker_epoch, demotion: Some(demotion()) }),
        ("", Command::DrainBroker { broker_id, broker_epoch }),
        ("", Command::GrantShutdown { broker_id, broker_epoch, stopping: vec![(broker_id, broker_epoch)] }),
        ("", Command::RemoveBroker { broker_id }),
        ("", Command::AlterIsr { broker_id, broker_epoch, changes: vec![change] }),
        ("", Command::ElectPreferredLeaders { partitions: vec![(name(), PartitionId(0))] }),
        ("", Command::ElectUncleanLeaders { partitions: vec![(name(), PartitionId(0))] }),
        (
            "",
            Command::ReassignPartitions {
                moves: vec![replica_move(Some(ids(&[104, 102, 103]))), replica_move(None)],
            },
        ),
        ("", Command::AllocateProducerIds { broker_id, broker_epoch, first_of_cluster: None }),
        ("", Command::AssignQuorumId { quorum_id: QUORUM_ID }),
        ("", Command::SetFeatureLevel { level: 1, level_max: 2 }),
        ("", Command::RaiseLeaderEpochs { topic_name: name(), leader_epoch: LeaderEpoch(7) }),
    ];
    commands.into_iter().chain(access_commands()).chain(tier_commands()).collect()
}

fn deletion(restorable_until_ms: Option<u64>) -> Event {
    Event::TopicDeleted { topic_name: name(), topic_id: topic_id(), restorable_until_ms }
}

pub(crate) fn events() -> Vec<Sample<Event>> {
    let topic_name = name();
    let topic_id = topic_id();
    let broker_id = BrokerId(101);
    let broker_epoch = BrokerEpoch(17);
    let partitions = vec![partition(1, Some(102), &[102, 103])];
    let named = || (topic_name.clone(), topic_id);
    let configs_of = named();
    let added_to = named();
    let changed_in = named();
    let deleted = named();
    let moving_in = named();
    vec![
        ("", Event::TopicCreated { topic: topic() }),
        (
            "",
            Event::TopicConfigsChanged {
                topic_name: configs_of.0,
                topic_id: configs_of.1,
                configs: topic().configs.clone(),
            },
        ),
        (
            "",
            Event::PartitionsAdded {
                topic_name: added_to.0,
                topic_id: added_to.1,
                partitions: partitions.clone(),
            },
        ),
        ("", Event::PartitionsChanged { topic_name: changed_in.0, topic_id: changed_in.1, partitions }),
        (
            "moving",
            Event::PartitionsChanged {
                topic_name: moving_in.0,
                topic_id: moving_in.1,
                partitions: vec![moving_partition()],
            },
        ),
        (
            "tier",
            Event::PartitionsChanged { topic_name: name(), topic_id, partitions: vec![tiered_partition()] },
        ),
        ("", deletion(None)),
        ("", Event::BrokerRegistered { broker: broker() }),
        ("minimal", Event::BrokerRegistered { broker: plain_broker() }),
        ("", Event::BrokerStatusChanged { broker_id, broker_epoch, status: BrokerStatus::Offline }),
        ("", Event::BrokerConfigsChanged { broker_id: Some(broker_id), configs: broker_configs() }),
        ("cluster", Event::BrokerConfigsChanged { broker_id: None, configs: broker_configs() }),
        ("", Event::BrokerRemoved { broker_id }),
        ("", Event::ProducerIdsAllocated { broker_id, next_producer_id: 3_000 }),
        ("", Event::FeatureLevelChanged { level: 1 }),
        ("", Event::GroupConfigsChanged { group_id: "billing".to_owned(), configs: group_configs() }),
        ("listeners", Event::BrokerRegistered { broker: Broker { listeners: listeners(), ..broker() } }),
        ("", Event::AclsChanged { added: vec![acl()], removed: Vec::new() }),
        ("", Event::DecoyKeyCreated { secret: decoy_key() }),
        ("", Event::UserChanged { name: user_name(), user: user() }),
        ("", Event::QuotasChanged { entity: quota_entity(), limits: quotas() }),
        ("restorable", deletion(Some(1_760_086_400_000))),
        ("", Event::TopicPurged { topic_name: deleted.0, topic_id: deleted.1 }),
        ("", Event::QuorumIdAssigned { quorum_id: QUORUM_ID }),
        ("", Event::BrokerDemotionChanged { broker_id, broker_epoch, demotion: Some(demotion()) }),
    ]
}

pub(crate) fn outcomes() -> Vec<Sample<CommandOutcome>> {
    let result = |result| PartitionResult { topic_name: name(), partition: PartitionId(1), result };
    let results = vec![
        result(Ok(partition(1, Some(101), &[101, 102]))),
        result(Err(Rejection::UnknownTopic { topic_name: name() })),
    ];
    let election = |partition, result, leader| ElectionResult {
        topic_name: name(),
        partition: PartitionId(partition),
        result,
        leader,
    };
    let elections = vec![
        election(0, Election::NotNeeded, Some(BrokerId(101))),
        election(1, Election::Elected, Some(BrokerId(102))),
        election(2, Election::NotAvailable, None),
    ];
    vec![
        ("", CommandOutcome::Topic { topic: topic() }),
        ("", CommandOutcome::TopicDeleted),
        ("", CommandOutcome::Broker { broker: broker() }),
        ("", CommandOutcome::Done { changed: true }),
        ("", CommandOutcome::IsrChanges { results }),
        ("", CommandOutcome::Elections { elected: 1, results: elections }),
        ("all", CommandOutcome::Elections { elected: 4, results: Vec::new() }),
        ("", CommandOutcome::Reassignments { results: vec![result(Ok(moving_partition()))] }),
        ("", CommandOutcome::ProducerIds { first: 2_000, count: 1_000 }),
    ]
}

pub(crate) fn rejections() -> Vec<Sample<Rejection>> {
    let detail = || "what is wrong, with the value and the bound".to_owned();
    let broker_id = BrokerId(101);
    let broker_epoch = BrokerEpoch(17);
    vec![
        ("", Rejection::InvalidTopicName { detail: detail() }),
        ("", Rejection::InvalidPartitions { detail: detail() }),
        ("", Rejection::InvalidReplicationFactor { detail: detail() }),
        ("", Rejection::InvalidAssignment { detail: detail() }),
        ("", Rejection::InvalidConfig { name: "retention.ms".to_owned(), detail: detail() }),
        ("", Rejection::InvalidGroupId { detail: detail() }),
        ("", Rejection::TopicAlreadyExists { topic_name: name() }),
        ("", Rejection::UnknownTopic { topic_name: name() }),
        ("", Rejection::UnknownPartition { topic_name: name(), partition: PartitionId(9) }),
        ("", Rejection::InternalTopic { topic_name: name(), action: "deleted".to_owned() }),
        ("", Rejection::TopicDeletionDisabled { topic_name: name() }),
        ("", Rejection::UnknownBroker { broker_id }),
        ("", Rejection::DuplicateBrokerId { broker_id, broker_epoch }),
        ("", Rejection::StaleBrokerEpoch { broker_id, given: BrokerEpoch(3), current: broker_epoch }),
        ("", Rejection::BrokerHoldsReplicas { broker_id, replicas: 12 }),
        ("", Rejection::BrokerHoldsDeletedTopic { broker_id, topic_name: name(), topic_id: topic_id() }),
        ("", Rejection::InvalidRegistration { detail: detail() }),
        ("", Rejection::FencedLeaderEpoch { detail: detail() }),
        ("", Rejection::InvalidUpdateVersion { detail: detail() }),
        ("", Rejection::InvalidIsr { detail: detail() }),
        ("", Rejection::IneligibleReplica { detail: detail() }),
        ("", Rejection::NoReassignmentInProgress { topic_name: name(), partition: PartitionId(1) }),
        ("", Rejection::InvalidFeatureLevel { detail: detail() }),
        ("", Rejection::InvalidAcl { detail: detail() }),
        ("", Rejection::InvalidCredential { detail: detail() }),
        ("", Rejection::UnknownCredential { detail: detail() }),
        ("", Rejection::TokenAlreadyExists { detail: detail() }),
        ("", Rejection::InvalidQuota { detail: detail() }),
        ("", Rejection::IdempotencyKeyReused { request_id: incarnation_id().0 }),
        (
            "",
            Rejection::LimitExceeded {
                what: "partitions of the cluster".to_owned(),
                value: 1_000_001,
                bound: 1_000_000,
            },
        ),
    ]
}

fn deleted_topic() -> DeletedTopic {
    DeletedTopic {
        topic: topic(),
        deleted_at: MetadataVersion(40),
        restorable_until_ms: 1_760_086_400_000,
        lost_disks: Vec::new(),
    }
}

pub(crate) fn records() -> Vec<Sample<Record>> {
    let header = Record::Header {
        format: 1,
        cluster_id: ClusterId("demo".to_owned()),
        version: MetadataVersion(42),
        feature_level: 1,
        next_producer_id: 3_000,
        brokers: 3,
        broker_configs: 0,
        group_configs: 0,
        acls: 0,
        users: 0,
        quotas: 0,
        topics: 1,
        deleted_topics: 0,
        requests: 2,
        digest: 0xfedc_ba98_7654_3210,
    };
    let request = |principal: Option<&str>, result| Record::Request {
        request_id: incarnation_id().0,
        principal: principal.map(|name| name.parse().unwrap()),
        owner: Owner::Cluster,
        time_ms: 1_760_000_000_000,
        fingerprint: 0x0123_4567_89ab_cdef,
        result,
    };
    vec![
        ("", header),
        ("", Record::Broker { broker: broker() }),
        ("", Record::BrokerConfigs { broker_id: Some(BrokerId(101)), configs: broker_configs() }),
        ("cluster", Record::BrokerConfigs { broker_id: None, configs: broker_configs() }),
        ("", Record::GroupConfigs { group_id: "billing".to_owned(), configs: group_configs() }),
        ("", Record::Acl { acl: acl() }),
        ("", Record::Quorum { quorum_id: QUORUM_ID }),
        ("", Record::DecoyKey { secret: decoy_key() }),
        ("", Record::User { name: user_name(), user: user() }),
        ("", Record::Quotas { entity: quota_entity(), limits: quotas() }),
        ("", Record::Topic { topic: topic() }),
        ("", Record::DeletedTopic { deleted: deleted_topic() }),
        ("", Record::Owner { object: OwnedObject::Topic(topic_id()), owner: "User:alice".parse().unwrap() }),
        ("", request(None, Ok(CommandOutcome::Done { changed: false }))),
        ("rejected", request(None, Err(Rejection::UnknownBroker { broker_id: BrokerId(101) }))),
        ("user", request(Some("User:alice"), Ok(CommandOutcome::Done { changed: true }))),
    ]
}

pub(crate) fn previous_values() -> Vec<Sample<PreviousValue>> {
    vec![
        ("", PreviousValue::Nothing),
        ("", PreviousValue::Topic(topic())),
        ("", PreviousValue::DeletedTopic(deleted_topic())),
        ("", PreviousValue::Configs(topic().configs.clone())),
        ("", PreviousValue::User(Arc::new(user()))),
        ("", PreviousValue::Quotas(quotas())),
        ("", PreviousValue::NumPartitions(2)),
        ("", PreviousValue::Partitions(vec![partition(1, None, &[102])])),
        ("", PreviousValue::Broker(Box::new(broker()))),
        ("", PreviousValue::Status(BrokerStatus::Online)),
        ("", PreviousValue::NextProducerId(2_000)),
        ("", PreviousValue::FeatureLevel(1)),
    ]
}
