//! Tests of the comparison.

use serde_json::json;

use super::*;

/// A cluster with the topics `orders` (4 partitions, 3 replicas) and `logs`.
fn image() -> ClusterImage {
    let topic = |name: &str, partitions: usize, configs: serde_json::Value| {
        let partition = |id: usize| {
            json!({"id": id, "leader": 101, "leaderEpoch": 0, "partitionEpoch": 0,
            "replicas": [101, 102, 103], "isr": [101, 102, 103]})
        };
        json!({
            "topicName": name, "topicId": "00000000-0000-0000-0000-000000000001", "numPartitions": partitions,
            "replicationFactor": 3, "configs": configs,
            "partitions": (0..partitions).map(partition).collect::<Vec<_>>(),
        })
    };
    serde_json::from_value(json!({
        "clusterId": "test", "version": 7, "full": true, "brokers": [], "totalPartitions": 55,
        "activeMetadataNodes": [], "featureLevel": 5,
        "brokerConfigs": {"cluster": {"log.retention.ms": "5000"}},
        "groupConfigs": {"billing": {"consumer.session.timeout.ms": "50000"}},
        "access": {
            "users": {"User:alice": {"roles": ["Role:readers"]}, "User:bob": {}},
            "acls": [acl("Role:readers", "READ")],
        },
        "topics": [
            topic("__consumer_offsets", 50, json!({"cleanup.policy": "compact"})),
            topic("logs", 1, json!({})),
            topic("orders", 4, json!({"retention.ms": "1000", "cleanup.policy": "compact"})),
        ],
    }))
    .unwrap()
}

fn acl(principal: &str, operation: &str) -> serde_json::Value {
    json!({"resourceType": "TOPIC", "resourceName": "orders", "principal": principal,
           "operation": operation, "permission": "ALLOW"})
}

fn plan(text: &str, prune: bool) -> Plan {
    Plan::new(&parse_document(text).unwrap(), &image(), prune)
}

fn parse_document(text: &str) -> Result<ClusterDocument, String> {
    ClusterDocument::parse(text, |_| ())
}

fn text(plan: &Plan) -> String {
    plan.to_string()
}

#[test]
fn the_exported_document_has_no_differences() {
    let document = ClusterDocument::of(&image());
    assert_eq!(Plan::new(&document, &image(), true), Plan::default());
    assert_eq!(text(&Plan::default()), "no differences\n");
}

#[test]
fn only_listed_objects_change_without_prune() {
    let file = "
        version: 1
        cluster: {settings: {}}
        topics:
          new: {partitions: 2, settings: {retention.ms: 5}}
          orders: {partitions: 6, settings: {retention.ms: 2000}}
        groups: {audit: {settings: {consumer.session.timeout.ms: 60000}}}
    ";
    let kept = "~ group:audit
    consumer.session.timeout.ms: 60000
+ topic:new
    partitions: 2
    replication factor: 1
    retention.ms: 5
~ topic:orders
    partitions: 4 -> 6
    retention.ms: 1000 -> 2000
";
    assert_eq!(text(&plan(file, false)), kept);
    let pruned = "~ cluster
    log.retention.ms: 5000 -> default
~ group:audit
    consumer.session.timeout.ms: 60000
~ group:billing
    consumer.session.timeout.ms: 50000 -> default
+ topic:new
    partitions: 2
    replication factor: 1
    retention.ms: 5
~ topic:orders
    partitions: 4 -> 6
    cleanup.policy: compact -> default
    retention.ms: 1000 -> 2000
- topic:logs
";
    assert_eq!(text(&plan(file, true)), pruned);
}

#[test]
fn a_cleanup_pause_a_read_only_flag_and_dead_letters_are_not_pruned() {
    let mut document = ClusterDocument::of(&image());
    let mut cluster = image();
    cluster.broker_configs.cluster.insert("log.cleanup.paused".to_owned(), "true".to_owned());
    let configs = [("errors.deadletterqueue.group.enable".to_owned(), "true".to_owned())].into();
    let topic_name = TopicName::new("dlq.mailer").unwrap();
    cluster.topics.push(TopicInfo { topic_name, configs, ..cluster.topics[1].clone() });
    cluster.topics[2].configs.insert("read.only".to_owned(), "true".to_owned());
    assert_eq!(Plan::new(&document, &cluster, true), Plan::default());

    let settings = &mut document.cluster.as_mut().unwrap().settings;
    settings.insert("log.cleanup.paused".to_owned(), "false".to_owned());
    assert_eq!(Plan::new(&document, &cluster, true).changes.len(), 1);
}

#[test]
fn missing_sections_are_not_pruned() {
    assert_eq!(plan("version: 1", true), Plan::default());
    let only_topics = plan("{version: 1, topics: {}}", true);
    assert_eq!(text(&only_topics), "- topic:logs\n- topic:orders\n");
}

#[test]
fn impossible_changes_are_conflicts() {
    let file = "
        version: 1
        topics:
          __consumer_offsets: {}
          logs: {replicationFactor: 2}
          new: {replicationFactor: 5}
          orders: {partitions: 3}
    ";
    let Plan { changes, conflicts } = plan(file, false);
    assert_eq!(changes, []);
    let expected = [
        "is internal",
        "`dmq topic reassign`",
        "replication factor 5, but the cluster has 0 brokers",
        "has 4 partitions, but the file specifies 3",
    ];
    assert_eq!(conflicts.len(), expected.len());
    for (conflict, expected) in conflicts.iter().zip(expected) {
        assert!(conflict.contains(expected), "{conflict}");
    }
}

#[test]
fn invalid_values_are_conflicts() {
    let file = "
        version: 1
        cluster: {settings: {num.partitions: 0}}
        groups: {billing: {settings: {consumer.session.timeout.ms: 1}}}
        topics:
          empty: {partitions: 0}
          orders: {settings: {retention.ms: soon}}
          valid: {settings: {retention.ms: 7d}}
    ";
    let conflicts = plan(file, false).conflicts;
    let subjects: Vec<_> = conflicts.iter().filter_map(|conflict| conflict.split(": ").next()).collect();
    assert_eq!(subjects, ["cluster", "group:billing", "topic:empty", "topic:orders"], "{conflicts:?}");
}

#[test]
fn users_and_acls_are_compared_without_secrets() {
    let file = json!({
        "version": 1,
        "users": {
            "User:alice": {"roles": ["Role:writers"]},
            "User:carol": {},
            "User:dave": {"roles": ["Role:writers"]},
        },
        "acls": [acl("Role:writers", "WRITE")],
    })
    .to_string();
    let kept = "~ user:alice
    + Role:writers
+ user:dave
    + Role:writers
~ acls
    + Allow Role:writers Write on Topic `orders` from *
";
    assert_eq!(text(&plan(&file, false)), kept);
    let pruned = "~ user:alice
    + Role:writers
    - Role:readers
+ user:dave
    + Role:writers
~ acls
    + Allow Role:writers Write on Topic `orders` from *
    - Allow Role:readers Read on Topic `orders` from *
- user:bob
";
    assert_eq!(text(&plan(&file, true)), pruned);
    let document = parse_document(&file).unwrap();
    let new: Vec<&str> = new_users(&document, &image()).map(PrincipalName::user).collect();
    assert_eq!(new, ["carol", "dave"]);
}

/// Plans a change of the cluster settings and of the settings of `logs`, each from old to new.
fn transition(cluster: [&str; 2], topic: [&str; 2]) -> Plan {
    let parse = |settings: &str| -> Configs { serde_saphyr::from_str(&format!("{{{settings}}}")).unwrap() };
    let mut image = image();
    image.topics.retain(|topic| topic.topic_name.as_str() == "logs");
    image.broker_configs.cluster = parse(cluster[0]);
    image.topics[0].configs = parse(topic[0]);
    let file = json!({
        "version": 1,
        "cluster": {"settings": parse(cluster[1])},
        "topics": {"logs": {"settings": parse(topic[1])}},
    });
    Plan::new(&parse_document(&file.to_string()).unwrap(), &image, true)
}

#[test]
fn no_step_removes_records_that_the_old_and_the_new_state_keep() {
    let short = "log.retention.ms: 1000";
    let long = "log.retention.ms: -1";
    let forever = "retention.ms: -1";
    let topic_first = "topic:logs cluster";
    let cluster_first = "cluster topic:logs";
    for (cluster, topic, expected) in [
        ([long, short], ["", forever], topic_first),
        ([short, long], [forever, ""], cluster_first),
        // The configuration of a broker can have a longer default than 7 days.
        (["", "log.retention.ms: 9000000000"], ["", forever], topic_first),
        (
            ["log.cleanup.paused: true", "log.cleanup.paused: false"],
            ["retention.ms: 1", forever],
            topic_first,
        ),
        (["", "log.cleanup.paused: true"], [forever, "retention.ms: 1"], cluster_first),
        (["", "log.cleanup.policy: compact"], ["", "cleanup.policy: delete"], topic_first),
        ([long, short], ["deletion.protection: true", "deletion.protection: false"], topic_first),
        (
            ["log.retention.ms: -1, log.retention.bytes: 5", short],
            ["retention.bytes: -1", forever],
            "topic:logs cluster topic:logs",
        ),
    ] {
        let plan = transition(cluster, topic);
        let order: Vec<String> = plan.changes.iter().map(|change| change.subject.to_string()).collect();
        assert_eq!((order.join(" ").as_str(), plan.conflicts.len()), (expected, 0), "{}", text(&plan));
    }
}

#[test]
fn changes_that_the_protection_refuses_are_conflicts() {
    let protected = "deletion.protection: true";
    let shorter = "deletion.protection: true, retention.ms: 1";
    for (cluster, topic, expected) in [
        ("", shorter, "the new `retention.ms` would delete records"),
        ("log.retention.ms: 1", protected, "the new `retention.ms` would delete records"),
        ("", "", "`deletion.protection` would be removed"),
    ] {
        let conflicts = transition(["", cluster], [protected, topic]).conflicts;
        assert!(conflicts.concat().contains(expected), "{conflicts:?}");
    }
    let mut image = image();
    image.topics[1].configs.insert("deletion.protection".to_owned(), "true".to_owned());
    let plan = Plan::new(&parse_document("{version: 1, topics: {}}").unwrap(), &image, true);
    assert!(plan.conflicts.concat().starts_with("topic:logs: it has `deletion.protection=true`"));
}
