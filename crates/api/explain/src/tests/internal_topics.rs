//! Internal topics in a cluster that has grown.

use super::*;

/// A partition whose only replica is on broker 101.
pub(super) fn single_replica() -> Value {
    let mut single = partition(0, Some(101), &[101]);
    single["replicas"] = json!([101]);
    single
}

/// Three brokers, with all replicas on the first one.
fn grown_cluster() -> TestCluster {
    let names = ["__consumer_offsets", "__jobs", "orders"];
    let topics = names.map(|name| topic(name, json!({}), &[single_replica()])).to_vec();
    TestCluster { topics, ..TestCluster::healthy() }
}

#[test]
fn internal_topics_with_too_few_replicas_cause_a_warning() {
    let cluster = grown_cluster();
    let [problem] = cluster.problems().try_into().unwrap();
    assert_eq!((problem.kind, problem.severity), (ProblemKind::TooFewReplicas, Severity::Warning));
    assert_eq!(
        problem.text,
        "internal topics have as few as 1 replica instead of 3 (__consumer_offsets and __jobs): one lost \
         disk loses their records"
    );
    let commands = ["__consumer_offsets", "__jobs"];
    assert_eq!(problem.next, commands.map(|name| format!("dmq topic alter {name} --replication-factor 3")));
}

#[test]
fn the_brokers_and_their_settings_limit_the_expected_replicas() {
    let mut cluster = grown_cluster();
    cluster
        .report(101)
        .replication_factors
        .insert("offsets.topic.replication.factor".to_owned(), "1".to_owned());
    cluster.brokers[2]["cordoned"] = true.into();
    assert_eq!(cluster.problems()[0].next, ["dmq topic alter __jobs --replication-factor 2"]);
    cluster.brokers.truncate(1);
    assert_eq!(cluster.problems(), []);
}
