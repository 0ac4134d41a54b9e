//! Problems that come from the measurements of the brokers.

use http_api::{
    connections::{ClientUsage, Refusal},
    evidence::WaitingWrites,
};

use super::*;

pub(super) fn refused_client(client_id: &str, topic: &str) -> ClientUsage {
    serde_json::from_value(json!({
        "user": "User:alice", "clientId": client_id, "brokers": [101], "connections": 1, "bytesInPerSecond": 0,
        "bytesOutPerSecond": 0, "requestsPerSecond": 1, "connectionsPerMinute": 0, "producerIdsPerMinute": 0,
        "throttledPercent": 0,
        "refusals": [{
            "request": "Fetch", "error": "TOPIC_AUTHORIZATION_FAILED", "resource": {"type": "TOPIC", "name": topic},
            "detail": "missing Read permission", "count": 140, "forMs": 140_000, "agoMs": 500,
        }],
    }))
    .unwrap()
}

#[test]
fn blocked_writes_have_a_cause_only_if_the_awaited_broker_has_a_symptom() {
    let mut cluster = TestCluster::healthy();
    let waiting = WaitingWrites { waits_for: vec![BrokerId(103)], partitions: 18, oldest_ms: 36_000 };
    cluster.report(101).writes.waiting = vec![waiting];
    let blocked = "writes to 18 partitions led by broker 101 have waited up to 36 s for broker 103";
    assert_eq!(cluster.texts(), [format!("{blocked}; the cause is not known")]);
    assert_eq!(cluster.answer().text, "Writes are blocked in at least 18 partitions.");
    cluster.report(103).health =
        serde_json::from_value(json!({"disks": [{"path": "/data", "waitingMs": 37_000}]})).unwrap();
    assert_eq!(cluster.texts(), ["broker 103: the disk of /data has blocked requests for 37 s", blocked]);
    assert_eq!(cluster.needed().len(), 2, "the other brokers would depend on it: {:?}", cluster.needed());
}

#[test]
fn connections_that_fail_in_bursts_name_the_broker() {
    let mut cluster = TestCluster::healthy();
    let mut client = refused_client("invoices", "orders");
    let run = |error: &str| Refusal {
        request: Refusal::CONNECTION.to_owned(),
        error: error.to_owned(),
        count: 45,
        for_ms: 100_000,
        ago_ms: 10_000,
        longest_pause_ms: 11_000,
        brokers: vec![BrokerId(102)],
        ..Refusal::default()
    };
    client.refusals = vec![run(Refusal::TLS_ABANDONED), run(Refusal::TLS_REJECTED)];
    cluster.report(102).clients = vec![client];
    let [text] = cluster.texts().try_into().unwrap();
    assert!(text.starts_with("clients have rejected the TLS handshake of broker 102"), "{text}");
    assert_eq!(cluster.answer().text, "Some connections of clients to broker 102 keep failing.");
}

#[test]
fn a_loop_of_restarts_is_a_problem_until_it_ends() {
    let texts = |ages: &[u64]| {
        let start = |seconds: &u64| Start {
            component: Component::Broker(BrokerId(103)),
            ago_ms: seconds * 1_000,
            evidence: None,
        };
        let problems = flapping::problems(&ages.iter().map(start).collect::<Vec<_>>());
        problems.into_iter().map(|it| it.text).collect::<Vec<_>>()
    };
    assert_eq!(texts(&[12, 20, 28, 36]), ["broker 103 has started 4 times in 36 s, most recently 12 s ago"]);
    assert_eq!((texts(&[12, 20, 28]).len(), texts(&[42, 50, 58, 66]).len()), (0, 0));
}

#[test]
fn a_broker_that_relapses_is_a_problem_between_its_demotions() {
    let demotion =
        |ago_ms| Start { component: Component::Broker(BrokerId(102)), ago_ms, evidence: Some("slow".into()) };
    assert_eq!(flapping::problems(&[demotion(40_000)]), []);
    let problems = flapping::problems(&[demotion(40_000), demotion(80_000)]);
    assert_eq!(problems[0].text, "broker 102 has been demoted 2 times in 80 s, most recently 40 s ago: slow");
}

#[test]
fn an_offline_broker_that_runs_is_needed_for_partitions_without_a_leader() {
    let mut cluster = TestCluster::healthy();
    cluster.topics = vec![topic("orders", json!({}), &[partition(0, None, &[101])])];
    cluster.stop_broker(101);
    assert_eq!(cluster.needed(), [""; 0]);
    cluster.reports.insert(BrokerId(101), Ok(BrokerReport::default()));
    assert!(cluster.needed()[0].starts_with("broker 101: it is OFFLINE, but is running"));
    assert!(!cluster.problems().iter().any(|it| it.next.contains(&start_broker(BrokerId(101)))));
}

#[test]
fn a_throttle_of_a_missing_replica_is_named() {
    let mut cluster = TestCluster::healthy();
    cluster.cluster_configs = json!({"follower.replication.throttled.rate": "10000"});
    for (replicas, is_named) in [("0:103", true), ("0:102", false)] {
        let configs = json!({"follower.replication.throttled.replicas": replicas});
        cluster.topics = vec![topic("orders", configs, &[partition(0, Some(101), &[101, 102])])];
        assert_eq!(cluster.texts()[0].ends_with("limits broker 103 to 10 kB/s in orders"), is_named);
    }
}

#[test]
fn a_broker_without_evidence_is_not_healthy() {
    let mut cluster = TestCluster::healthy();
    cluster.reports.insert(BrokerId(102), Err("timed out".to_owned()));
    let answer = cluster.answer();
    assert_eq!((answer.healthy, answer.text.as_str()), (false, "The state of broker 102 is unknown."));
}

#[test]
fn a_user_sees_no_problem_that_names_a_hidden_resource() {
    let mut cluster = TestCluster::healthy();
    cluster.report(102).clients = vec![refused_client("shipping", "orders")];
    let mut group = slow_group(300_000);
    group.offsets[0].member_id = None;
    cluster.report(101).groups.problems =
        groups::problems_of(&group, &groups::GroupEvidence::default(), NOW_MS);
    for (hidden, count) in [(None, 2), (Some("billing"), 1), (Some("orders"), 0)] {
        cluster.hidden = hidden;
        assert_eq!(cluster.texts().len(), count, "{:?}", cluster.texts());
    }
}

#[test]
fn an_expired_certificate_is_an_error_also_on_a_metadata_node() {
    let mut cluster = TestCluster::healthy();
    let check =
        Check { name: "certificates".into(), ok: true, detail: "a.crt has expired".into(), degraded: true };
    cluster.nodes[1].1.as_mut().unwrap().certificates = Some(check);
    assert_eq!(
        (cluster.texts(), cluster.answer().healthy),
        (vec!["metadata node 2: a.crt has expired".into()], false)
    );
}

#[test]
fn each_kind_of_problem_has_a_runbook() {
    let page = include_str!("../../../../../docs/operate/runbooks.md");
    let error = serde_json::from_value::<ProblemKind>(json!("?")).unwrap_err().to_string();
    let kinds: Vec<&str> = error.split('`').skip(3).step_by(2).collect();
    let sections =
        page.lines().filter_map(|line| Some(line.strip_prefix("## ")?.to_uppercase().replace(' ', "_")));
    assert_eq!(sections.collect::<Vec<_>>(), kinds);
}
