//! Each test is a history in which the cluster violates one guarantee, or none.

use std::time::Duration;

use common::{ClusterId, MetadataVersion, TopicName};
use http_api::TopicInfo;
use uuid::Uuid;

use super::*;

const ID: TopicId = TopicId(Uuid::from_u128(1));

fn write(topic: &str, write: Write, outcome: WriteOutcome) -> CompletedWrite {
    let now = Instant::now();
    CompletedWrite { topic: topic.into(), write, node: String::new(), begun: now, ended: now, outcome }
}

fn topic(name: &str, id: TopicId, value: Option<u64>) -> TopicInfo {
    TopicInfo {
        topic_name: TopicName::new(name).unwrap(),
        topic_id: id,
        num_partitions: 0,
        replication_factor: 1,
        configs: value.map(|value| (REGISTER.to_owned(), value.to_string())).into_iter().collect(),
        partitions: Vec::new(),
    }
}

fn image(topics: Vec<TopicInfo>) -> ClusterImage {
    ClusterImage {
        broker_configs: http_api::broker_configs::AllBrokerConfigs::default(),
        group_configs: BTreeMap::new(),
        access: http_api::AccessImage::default(),
        feature_level: 1,
        cluster_id: ClusterId("c".into()),
        quorum_id: None,
        changed_at: None,
        timeline: None,
        version: MetadataVersion(1),
        full: true,
        controller_leader_id: None,
        controller_info: None,
        brokers: Vec::new(),
        total_partitions: 0,
        topics,
        deleted_topics: Vec::new(),
        active_metadata_nodes: Vec::new(),
    }
}

fn check(writes: Vec<CompletedWrite>, topics: Vec<TopicInfo>) -> MetadataViolations {
    MetadataHistory(writes).check(&BTreeMap::from([(NodeId(1), image(topics))]))
}

#[test]
fn an_acknowledged_topic_must_exist() {
    let created = || write("t", Write::Create, WriteOutcome::Acknowledged(ID));
    assert!(check(vec![created()], vec![topic("t", ID, None)]).is_empty());
    assert_eq!(check(vec![created()], vec![]).lost.len(), 1);
    let other = TopicId(Uuid::from_u128(2));
    let violations = check(vec![created()], vec![topic("t", other, None)]);
    assert_eq!(violations.lost.len(), 1, "a different topic with the same name");
}

#[test]
fn a_refused_topic_must_not_exist() {
    let refused = || write("t", Write::Create, WriteOutcome::Refused("503 NOT_CONTROLLER".into()));
    assert!(check(vec![refused()], vec![]).is_empty());
    assert_eq!(check(vec![refused()], vec![topic("t", ID, None)]).invented.len(), 1);
}

#[test]
fn an_unknown_write_may_or_may_not_take_effect() {
    let unknown = || write("t", Write::Create, WriteOutcome::Unknown);
    assert!(check(vec![unknown()], vec![]).is_empty());
    assert!(check(vec![unknown()], vec![topic("t", ID, None)]).is_empty());
}

#[test]
fn a_register_never_decreases_below_the_last_acknowledged_value() {
    let writes = || {
        vec![
            write("t", Write::Create, WriteOutcome::Acknowledged(ID)),
            write("t", Write::Set(1), WriteOutcome::Acknowledged(ID)),
            write("t", Write::Set(2), WriteOutcome::Acknowledged(ID)),
            write("t", Write::Set(3), WriteOutcome::Unknown),
        ]
    };
    let with = |value| check(writes(), vec![topic("t", ID, value)]);
    assert!(with(Some(2)).is_empty());
    assert!(with(Some(3)).is_empty());
    assert_eq!(with(Some(1)).lost.len(), 1);
    assert_eq!(with(None).lost.len(), 1);
    assert_eq!(with(Some(4)).invented.len(), 1);
}

#[test]
fn a_deleted_topic_must_not_exist() {
    let writes = |deletion| {
        vec![write("t", Write::Create, WriteOutcome::Acknowledged(ID)), write("t", Write::Delete, deletion)]
    };
    let present = || vec![topic("t", ID, None)];
    let deleted = || writes(WriteOutcome::Acknowledged(ID));
    assert!(check(deleted(), vec![]).is_empty());
    assert_eq!(check(deleted(), present()).invented.len(), 1);
    assert!(check(writes(WriteOutcome::Unknown), vec![]).is_empty());
    assert!(check(writes(WriteOutcome::Unknown), present()).is_empty());
    let refused = || writes(WriteOutcome::Refused("503 NOT_CONTROLLER".into()));
    assert_eq!(check(refused(), vec![]).lost.len(), 1);
    assert!(check(refused(), present()).is_empty());
}

#[test]
fn nodes_with_different_metadata_at_one_version_are_found() {
    let images = BTreeMap::from([
        (NodeId(1), image(vec![topic("t", ID, None)])),
        (NodeId(2), image(vec![topic("t", ID, Some(7))])),
    ]);
    let writes = vec![
        write("t", Write::Create, WriteOutcome::Unknown),
        write("t", Write::Set(7), WriteOutcome::Unknown),
    ];
    assert_eq!(MetadataHistory(writes).check(&images).diverged.len(), 1);
}

#[test]
fn a_retry_with_an_idempotency_key_must_not_be_applied_twice() {
    let refused = write("t", Write::Create, WriteOutcome::Refused("409 TOPIC_ALREADY_EXISTS".into()));
    assert_eq!(check(vec![refused], vec![topic("t", ID, None)]).repeated.len(), 1);
}

#[test]
fn an_outage_ends_with_an_attempt_that_started_after_the_fault() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let acknowledged = |begun, ended| CompletedWrite {
        begun: at(begun),
        ended: at(ended),
        ..write("t", Write::Set(1), WriteOutcome::Acknowledged(ID))
    };
    let history = MetadataHistory(vec![
        acknowledged(0, 5),
        acknowledged(9, 12),
        acknowledged(90, 95),
        acknowledged(100, 110),
    ]);
    assert_eq!(history.first_acknowledged(at(10), None), Some(at(95)));
    assert_eq!(history.first_acknowledged(at(10), Some("")), None);
    assert_eq!(history.longest_gap(at(10)), Some(Duration::from_millis(83)));
}
