//! Tests that deltas and images lead to the same metadata in any order, and that versions never
//! decrease.

use std::collections::BTreeMap;

use access::{
    AclBinding, Operation, PatternType, Permission, ResourceType, SecretBytes, TokenCredential,
    token::TokenKey,
};
use common::{BrokerId, BrokerStatus, IncarnationId, TopicId, TopicName};
use http_api::{BrokerInfo, Delta, TopicInfo};
use metadata_core::{ChangeLog, Command, Proposal, command::UserChange};
use uuid::Uuid;

use super::*;

/// A controller that applies commands and answers pulls.
struct Controller {
    state: State,
    log: ChangeLog,
    index: u64,
}

fn cluster() -> ClusterId {
    ClusterId("test".into())
}

fn name(topic: u64) -> TopicName {
    TopicName::new(&format!("t{topic}")).unwrap()
}

fn acl(number: u64) -> AclBinding {
    AclBinding {
        resource_type: ResourceType::Topic,
        resource_name: format!("t{number}"),
        pattern_type: PatternType::Literal,
        principal: "User:alice".parse().unwrap(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn token(number: u64) -> UserChange {
    let digest = SecretBytes::new(format!("{number:032}").as_bytes());
    let token = TokenCredential { expires_at_ms: 1, secret: TokenKey { digest } };
    UserChange::CreateToken { token_name: format!("token-{number}"), token }
}

impl Controller {
    fn new() -> Self {
        let log = ChangeLog::new(MetadataVersion(0), 1_000, 1 << 20);
        Self { state: State::new(cluster()), log, index: 0 }
    }

    /// Changes ACLs and users.
    fn change_access(&mut self, choice: u64) {
        self.apply(Command::AlterAcls { added: vec![acl(choice % 4)], removed: vec![acl(choice / 4 % 4)] });
        self.apply(Command::AlterUser {
            name: format!("User:{}", choice % 3).parse().unwrap(),
            change: if choice.is_multiple_of(2) { UserChange::Delete } else { token(choice) },
        });
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let proposal = Proposal {
            time_ms: 0,
            author: "test".into(),
            principal: None,
            sender: None,
            request_id: None,
            command,
        };
        let applied = self.state.apply(MetadataVersion(self.index), &proposal);
        self.log.push(&applied.changes);
    }

    /// Applies one of many commands. Some of them are rejected.
    fn step(&mut self, choice: u64) {
        let broker_id = BrokerId(i32::try_from(choice % 3).unwrap());
        let topic = name(choice / 7 % 5);
        let epoch = self.state.broker(broker_id).map(|broker| broker.broker_epoch).unwrap_or_default();
        self.apply(match choice % 9 {
            0 | 1 => Command::RegisterBroker {
                broker_id,
                incarnation_id: IncarnationId(Uuid::from_u64_pair(1, choice)),
                host: "localhost".into(),
                port: 1,
                kafka_port: None,
                listeners: Vec::new(),
                rack: None,
                remote_storage: false,
                capacity: None,
                public_key: None,
                directory_id: None,
                directory_stamps: Vec::new(),
                previous_is_gone: true,
            },
            2 | 3 => Command::CreateTopic {
                topic_name: topic,
                topic_id: TopicId(Uuid::from_u64_pair(2, choice)),
                num_partitions: 3,
                replication_factor: 1,
                configs: BTreeMap::new(),
                assignments: None,
                placement_seed: choice,
                internal: false,
            },
            4 => Command::DeleteTopic {
                topic_name: topic,
                topic_id: None,
                time_ms: (!choice.is_multiple_of(3)).then_some(choice),
            },
            6 => Command::AlterBrokerConfigs {
                broker_id: [None, Some(broker_id)][usize::try_from(choice % 2).unwrap()],
                configs: [(
                    "log.retention.ms".to_owned(),
                    (!choice.is_multiple_of(3)).then(|| choice.to_string()),
                )]
                .into(),
            },
            7 => Command::AlterGroupConfigs {
                group_id: format!("group-{}", choice % 3),
                configs: [(
                    "consumer.session.timeout.ms".to_owned(),
                    (!choice.is_multiple_of(2)).then(|| (50_000 + choice % 9).to_string()),
                )]
                .into(),
            },
            5 => Command::FenceBrokers { brokers: vec![(broker_id, epoch)] },
            _ => Command::AlterTopic {
                topic_name: topic,
                topic_id: None,
                num_partitions: Some(i32::try_from(3 + choice % 5).unwrap()),
                configs: BTreeMap::new(),
                assignments: None,
                placement_seed: choice,
            },
        });
    }

    fn deltas(&self, from_version: MetadataVersion) -> DeltaSet {
        let events = self.log.since(from_version).unwrap();
        let deltas = events.into_iter().map(|(version, event)| Delta { version, event }).collect();
        DeltaSet { from_version, version: self.state.version(), changed_at: None, timeline: None, deltas }
    }

    fn image(&self) -> ClusterImage {
        ClusterImage {
            cluster_id: cluster(),
            quorum_id: None,
            changed_at: None,
            timeline: None,
            version: self.state.version(),
            full: true,
            controller_leader_id: None,
            controller_info: None,
            brokers: self.state.brokers().map(|broker| BrokerInfo::new(broker, 0, 0)).collect(),
            broker_configs: self.state.broker_configs().into(),
            group_configs: self
                .state
                .group_configs()
                .iter()
                .map(|(id, it)| (id.to_owned(), it.clone()))
                .collect(),
            access: self.state.access().into(),
            feature_level: self.state.feature_level(),
            deleted_topics: self.state.deleted_topics().iter().cloned().collect(),
            topics: self.state.topics().map(|topic| TopicInfo::from(topic.as_ref().clone())).collect(),
            total_partitions: self.state.total_partitions(),
            active_metadata_nodes: Vec::new(),
        }
    }

    /// Checks that the image equals the state of the controller.
    fn assert_equals(&self, image: &MetadataImage) {
        assert_eq!(image.version(), self.state.version());
        image.read(|state| {
            assert!(state.topics().eq(self.state.topics()));
            assert_eq!(state.deleted_topics(), self.state.deleted_topics());
            assert!(state.brokers().eq(self.state.brokers()));
            assert_eq!(state.broker_configs(), self.state.broker_configs());
            let access = state.access();
            let expected = self.state.access();
            assert!(access.acls().iter().eq(expected.acls().iter()));
            assert!(access.users().iter().eq(expected.users().iter()));
            assert!(!access.users().lack_secrets());
            assert!(state.group_configs().iter().eq(self.state.group_configs().iter()));
            for broker in (0..3).map(BrokerId) {
                assert_eq!(state.leader_partitions(broker), self.state.leader_partitions(broker));
                assert_eq!(state.replica_partitions(broker), self.state.replica_partitions(broker));
            }
        });
    }
}

#[test]
fn deltas_and_images_lead_to_the_same_metadata() {
    let mut controller = Controller::new();
    let image = MetadataImage::new(cluster());
    let mut choice = 1_u64;
    for round in 0..300 {
        for _ in 0..choice % 4 {
            choice =
                choice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407) >> 1;
            controller.step(choice);
            controller.change_access(choice / 9);
        }
        choice = choice.wrapping_add(1);
        if round % 10 == 9 {
            image.replace(controller.image()).unwrap();
        } else {
            image.advance(&controller.deltas(image.version())).unwrap();
        }
        controller.assert_equals(&image);
    }
    assert!(controller.state.topic_count() > 0 && controller.index > 200);
}

#[test]
fn older_deltas_are_skipped_and_gaps_are_errors() {
    let mut controller = Controller::new();
    for choice in [0, 7, 14, 2, 9] {
        controller.step(choice);
    }
    let image = MetadataImage::new(cluster());
    let all = controller.deltas(MetadataVersion(0));
    image.advance(&all).unwrap();
    image.advance(&all).unwrap();
    controller.assert_equals(&image);
    assert_eq!(image.change_count(), 1);

    let gap = DeltaSet {
        from_version: MetadataVersion(6),
        version: MetadataVersion(7),
        changed_at: None,
        timeline: None,
        deltas: Vec::new(),
    };
    assert!(matches!(image.advance(&gap), Err(ImageError::Gap { .. })));
    let mut backwards = all.clone();
    backwards.deltas.reverse();
    assert!(matches!(image.advance(&backwards), Err(ImageError::Gap { .. })));
    let beyond = DeltaSet { version: MetadataVersion(1), ..all };
    assert!(matches!(image.advance(&beyond), Err(ImageError::Gap { .. })));
    controller.assert_equals(&image);
    assert_eq!(image.change_count(), 1);
    image.replace(controller.image()).unwrap();
    assert_eq!(image.change_count(), 2);
}

#[test]
fn older_images_and_other_clusters_are_refused() {
    let mut controller = Controller::new();
    controller.step(0);
    let old = controller.image();
    controller.step(2);
    let image = MetadataImage::new(cluster());
    image.replace(controller.image()).unwrap();
    assert!(matches!(image.replace(old), Err(ImageError::Older { .. })));
    let foreign = ClusterImage { cluster_id: ClusterId("other".into()), ..controller.image() };
    assert!(matches!(image.replace(foreign), Err(ImageError::WrongCluster { .. })));
    controller.assert_equals(&image);
}

#[test]
fn changes_contain_new_and_deleted_topics() {
    let mut controller = Controller::new();
    for choice in [0, 1, 2, 2 + 7] {
        controller.step(choice);
    }
    let image = MetadataImage::new(cluster());
    let changes = image.advance(&controller.deltas(MetadataVersion(0))).unwrap();
    let names: Vec<_> = controller.state.topics().map(|topic| topic.topic_name.clone()).collect();
    assert!(changes.topics.iter().eq(&names) && !names.is_empty());
    assert!(changes.deleted.is_empty() && !changes.full);
    let topic_id = controller.state.topic(names[0].as_str()).unwrap().topic_id;
    controller.apply(Command::DeleteTopic { topic_name: names[0].clone(), topic_id: None, time_ms: None });
    let changes = image.advance(&controller.deltas(image.version())).unwrap();
    assert!(changes.deleted.iter().eq(&[(names[0].clone(), topic_id)]));
    assert_eq!(image.read(|state| state.broker(BrokerId(0)).unwrap().status), BrokerStatus::Online);
}
