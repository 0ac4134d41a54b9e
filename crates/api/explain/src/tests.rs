//! Each rule with a cluster that violates it.

use std::collections::BTreeMap;

use common::{BrokerId, NodeId};
use http_api::{
    Check, ClusterImage, RaftStatus,
    evidence::{BrokerReport, GroupReport},
    groups::GroupInfo,
};
use serde_json::{Value, json};

use super::*;

mod advice;
mod databases;
mod evidence;
mod internal_topics;
mod lag;
mod streams;
mod workers;

const NOW_MS: u64 = 1_800_000_000_000;
const UUID: &str = "00000000-0000-0000-0000-000000000001";

/// Everything that a rule can observe. The default is a healthy cluster with three metadata nodes
/// and three brokers.
struct TestCluster {
    cluster_id: &'static str,
    nodes: Vec<(u64, Result<RaftStatus, String>)>,
    brokers: Vec<Value>,
    topics: Vec<Value>,
    cluster_configs: Value,
    reports: BTreeMap<BrokerId, Result<BrokerReport, String>>,
    silent_links: Vec<(Component, String)>,
    starts: Vec<Start>,
    /// The name of a resource that the user may not describe.
    hidden: Option<&'static str>,
}

impl TestCluster {
    fn healthy() -> Self {
        Self {
            cluster_id: "test",
            nodes: (1..=3).map(|id| (id, Ok(raft_status(id, id == 1)))).collect(),
            brokers: (101..=103).map(|id| broker(id, "ONLINE")).collect(),
            topics: vec![topic("orders", json!({}), &[partition(0, Some(101), &[101, 102, 103])])],
            cluster_configs: json!({}),
            reports: (101..=103).map(|id| (BrokerId(id), Ok(BrokerReport::default()))).collect(),
            silent_links: Vec::new(),
            starts: Vec::new(),
            hidden: None,
        }
    }

    fn report(&mut self, id: i32) -> &mut BrokerReport {
        self.reports.get_mut(&BrokerId(id)).unwrap().as_mut().unwrap()
    }

    fn diagnosis(&self) -> Diagnosis {
        self.observe(diagnose)
    }

    fn problems(&self) -> Vec<Problem> {
        self.diagnosis().problems
    }

    /// The checks of all processes that cannot be stopped.
    fn needed(&self) -> Vec<String> {
        let checks = self.diagnosis().stops.into_iter().filter(|check| check.answer == StopAnswer::No);
        checks.map(|check| format!("{}: {}", check.process, check.reason)).collect()
    }

    fn answer(&self) -> Answer {
        self.diagnosis().answer
    }

    /// Passes the state of the cluster to a rule.
    fn observe<T>(&self, rule: impl FnOnce(&ClusterObservation<'_>) -> T) -> T {
        let image: ClusterImage = serde_json::from_value(json!({
            "clusterId": self.cluster_id, "version": 1, "full": true, "controllerLeaderId": 1,
            "brokers": self.brokers, "brokerConfigs": {"cluster": self.cluster_configs},
            "topics": self.topics, "totalPartitions": 1, "activeMetadataNodes": [], "featureLevel": 5,
        }))
        .unwrap();
        let nodes: Vec<ObservedNode<'_>> = self
            .nodes
            .iter()
            .map(|(id, response)| ObservedNode {
                id: Some((*id).into()),
                url: "http://node:9091",
                response: response.as_ref().map_err(String::as_str),
                is_waiting: response.as_ref().is_err_and(|error| error == databases::WAITS),
            })
            .collect();
        rule(&ClusterObservation {
            now_ms: NOW_MS,
            nodes: &nodes,
            image: &image,
            observer: Some(NodeId(1)),
            has_all_topics: self.hidden.is_none() && !self.cluster_id.is_empty(),
            reports: &self.reports,
            silent_links: &self.silent_links,
            starts: &self.starts,
            sees: &|resource| Some(resource.name.as_str()) != self.hidden,
        })
    }

    fn texts(&self) -> Vec<String> {
        self.problems().into_iter().map(|problem| problem.text).collect()
    }

    /// Marks a broker as OFFLINE.
    fn stop_broker(&mut self, id: i32) {
        let broker = self.brokers.iter_mut().find(|broker| broker["brokerId"] == id).unwrap();
        broker["status"] = "OFFLINE".into();
        self.reports.remove(&BrokerId(id));
    }
}

fn raft_status(id: u64, is_leader: bool) -> RaftStatus {
    let member = |id: u64| json!({"nodeId": id, "url": format!("http://node-{id}:9091"), "voter": true});
    let contact = |id: u64| (id.to_string(), json!({"lastAnswer": NOW_MS}));
    let contacts: serde_json::Map<String, Value> = (1..=3).filter(|_| is_leader).map(contact).collect();
    serde_json::from_value(json!({
        "nodeId": id, "state": if is_leader { "LEADER" } else { "FOLLOWER" }, "isLeader": is_leader,
        "currentTerm": 1, "leaderId": 1, "commitIndex": 5, "lastApplied": 5, "lastLogIndex": 5,
        "snapshotIndex": 0, "purgedIndex": 0, "members": [member(1), member(2), member(3)],
        "replication": {}, "contacts": contacts, "storage": "sqlite", "stateDigest": "",
        "stateDigestIndex": 5,
    }))
    .unwrap()
}

fn broker(id: i32, status: &str) -> Value {
    json!({
        "brokerId": id, "brokerEpoch": 1, "incarnationId": UUID, "host": "localhost", "port": 8081,
        "kafkaPort": 9092, "rack": null, "status": status, "leaderPartitions": 1, "replicaPartitions": 1,
    })
}

fn topic(name: &str, configs: Value, partitions: &[Value]) -> Value {
    json!({
        "topicName": name, "topicId": UUID, "numPartitions": partitions.len(), "replicationFactor": 3,
        "configs": configs, "partitions": partitions,
    })
}

/// A partition with replicas on brokers 101 to 103.
fn partition(id: i32, leader: Option<i32>, isr: &[i32]) -> Value {
    json!({
        "id": id, "leader": leader, "leaderEpoch": 1, "partitionEpoch": 1, "replicas": [101, 102, 103],
        "isr": isr,
    })
}

#[test]
fn a_healthy_cluster_has_no_problems() {
    assert_eq!(TestCluster::healthy().problems(), []);
    let mut single = TestCluster::healthy();
    single.nodes.truncate(1);
    single.brokers.truncate(1);
    let mut alone = partition(0, Some(101), &[101]);
    alone["replicas"] = json!([101]);
    single.topics = vec![topic("orders", json!({}), &[alone])];
    assert_eq!(single.problems(), [], "the default of min.insync.replicas is at most the replication factor");
}

#[test]
fn refused_writes_are_reported_below_their_cause() {
    let mut cluster = TestCluster::healthy();
    cluster.stop_broker(103);
    cluster.topics = vec![
        topic("audit", json!({}), &[partition(0, Some(101), &[101, 102])]),
        topic(
            "orders",
            json!({"min.insync.replicas": "3"}),
            &[partition(0, Some(101), &[101, 102]), partition(1, Some(101), &[101, 102, 103])],
        ),
    ];
    let problems = cluster.problems();
    assert_eq!(
        cluster.texts(),
        [
            "broker 103 is OFFLINE",
            "orders: writes with acks=all are refused in 1 partition (2 replicas in sync, 3 required)",
            "2 partitions are under-replicated: replicas on broker 103 are not in sync",
        ]
    );
    assert_eq!(problems.iter().map(|it| it.caused_by).collect::<Vec<_>>(), [None, Some(0), Some(0)]);
    let refused = &problems[1];
    assert_eq!((refused.kind, refused.value, refused.limit), (ProblemKind::WritesRefused, Some(2), Some(3)));
    let start = "dmq broker --id 103   # on its machine, with its usual options; or start its service";
    assert_eq!(refused.next, [start, "dmq topic config orders -c min.insync.replicas=2"]);
    assert_eq!(problems[2].next, [start]);
}

#[test]
fn the_cluster_wide_minimum_of_in_sync_replicas_applies() {
    let mut cluster = TestCluster::healthy();
    cluster.topics = vec![topic("orders", json!({}), &[partition(0, Some(101), &[101])])];
    let refused = "orders: writes with acks=all are refused in 1 partition (1 replica in sync, 2 required)";
    assert_eq!(cluster.texts()[0], refused);
    // All brokers run, and one replica is too few to recommend a lower limit.
    assert_eq!(cluster.problems()[0].next, ["dmq broker describe 102"]);
    cluster.cluster_configs = json!({"min.insync.replicas": "1"});
    assert!(cluster.texts()[0].starts_with("1 partition is under-replicated"));
}

#[test]
fn replicas_that_a_reassignment_adds_are_not_missing() {
    let mut cluster = TestCluster::healthy();
    let mut moving = partition(0, Some(101), &[101, 102]);
    moving["reassignment"] = json!({"target": [101, 103], "adding": [103], "removing": [102]});
    cluster.topics = vec![topic("orders", json!({}), &[moving])];
    assert_eq!(cluster.problems(), []);
}

#[test]
fn partitions_without_a_leader_name_the_brokers_that_they_wait_for() {
    let mut cluster = TestCluster::healthy();
    let waiting = |id| partition(id, None, &[102]);
    cluster.topics = vec![topic("orders", json!({}), &[waiting(0), waiting(1), partition(2, None, &[])])];
    let texts = cluster.texts();
    assert_eq!(
        texts[0],
        "2 partitions have no leader (orders:0 and orders:1): they wait for broker 102, which has all records"
    );
    assert!(texts[1].starts_with("orders:2 has no leader: no replica is known to have all records"));
    let problems = cluster.problems();
    assert_eq!(problems[0].next, [start_broker(BrokerId(102))]);
    assert_eq!(problems[1].next, ["dmq topic elect --unclean orders:2   # accepts the loss"]);
}

#[test]
fn many_problems_of_one_kind_are_summarized() {
    let mut cluster = TestCluster::healthy();
    let name = |number: i32| format!("topic-{number}");
    let refusing = |number| topic(&name(number), json!({}), &[partition(0, Some(101), &[101])]);
    cluster.topics = (0..8).map(refusing).collect();
    let texts = cluster.texts();
    assert_eq!(texts.len(), 7, "5 topics, the others, and the under-replicated partitions: {texts:?}");
    assert!(texts[5].contains("refused in 3 more topics"), "{}", texts[5]);
}

#[test]
fn brokers_are_offline_or_draining() {
    let mut cluster = TestCluster::healthy();
    cluster.stop_broker(102);
    cluster.brokers[1]["lastHeartbeat"] = (NOW_MS - 150_000).into();
    cluster.brokers[1]["replicaPartitions"] = 0.into();
    cluster.brokers[2]["status"] = "DRAINING".into();
    assert_eq!(
        cluster.texts(),
        [
            "broker 102 is OFFLINE; its last heartbeat was 2 min ago",
            "broker 103 is DRAINING: it leads no partitions and is about to stop",
        ]
    );
    let commands = &cluster.problems()[0].next;
    assert_eq!(commands[1], "dmq broker remove 102   # if it will not return");
    cluster.brokers[1]["replicaPartitions"] = 7.into();
    assert!(cluster.problems()[0].next[1].starts_with("dmq broker drain 102   # if it will not return"));
}

#[test]
fn a_cluster_without_brokers_is_not_healthy() {
    let mut cluster = TestCluster::healthy();
    cluster.brokers.clear();
    assert_eq!(cluster.texts(), ["no broker is registered, so the cluster cannot store records"]);
}

#[test]
fn full_disks_wrong_clocks_and_failed_checks_are_reported() {
    use ProblemKind::{BrokerImpaired, BrokerUnreachable, ClockWrong, DiskFull};

    let mut cluster = TestCluster::healthy();
    let check = |name: &str, ok, degraded| Check {
        name: name.to_owned(),
        ok,
        detail: format!("detail of {name}"),
        degraded,
    };
    let checks = vec![check("clock", true, true), check("logs", false, false), check("groups", true, false)];
    cluster.report(101).checks = checks;
    let shortage = disk::Shortage::AlmostFull { needed: 5_000_000_000 };
    let checks = vec![disk::check(disk::SpaceUnit::Bytes, 0, 100_000_000_000, Some(shortage))];
    cluster.report(102).checks = checks;
    cluster.reports.insert(BrokerId(103), Err("no response".to_owned()));
    let problems = cluster.problems();
    let kinds: Vec<ProblemKind> = problems.iter().map(|problem| problem.kind).collect();
    assert_eq!(kinds, [BrokerImpaired, DiskFull, ClockWrong, BrokerUnreachable]);
    assert_eq!(problems[2].text, "broker 101: detail of clock");
    assert!(problems[1].text.starts_with("broker 102: the disk is almost full: 0 B of 100 GB are free"));
    assert_eq!(problems[3].severity, Severity::Warning);
    assert!(problems.iter().all(|problem| !problem.next.is_empty()));
}

#[test]
fn failed_data_directories_are_named_with_the_next_command() {
    let mut cluster = TestCluster::healthy();
    let checks = ["/disk2/dmq", "/disk3/dmq"].map(|path| disk::failed_check(path, "input/output error"));
    cluster.report(101).checks = checks.into();
    let problems = cluster.problems();
    assert!(problems.iter().all(|problem| problem.kind == ProblemKind::DiskFailed));
    let texts: Vec<&str> = problems.iter().map(|problem| problem.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "broker 101: data directory /disk2/dmq has failed: input/output error",
            "broker 101: data directory /disk3/dmq has failed: input/output error"
        ]
    );
    assert!(problems[0].next[0].starts_with("dmq broker describe 101"));
}

#[test]
fn certificates_that_expire_soon_are_warnings() {
    let mut cluster = TestCluster::healthy();
    let check = Check {
        name: "certificates".to_owned(),
        ok: true,
        detail: "node.crt expires in 9 days".to_owned(),
        degraded: true,
    };
    cluster.report(101).checks = vec![check];
    let problems = cluster.problems();
    assert_eq!(problems.len(), 1);
    assert_eq!(
        (problems[0].kind, problems[0].severity),
        (ProblemKind::CertificateExpires, Severity::Warning)
    );
    assert_eq!(problems[0].text, "broker 101: node.crt expires in 9 days");
}

#[test]
fn missing_metadata_nodes_are_distinguished_from_unreachable_ones() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes[1].1 = Err("refused".to_owned());
    let unreachable = &cluster.problems()[0];
    assert_eq!(unreachable.severity, Severity::Warning);
    let text =
        "metadata node 2 takes part in the quorum, but does not return its state to metadata node 1: refused";
    assert_eq!(unreachable.text, text);

    let leader = cluster.nodes[0].1.as_mut().unwrap();
    leader.contacts.get_mut(&NodeId(2)).unwrap().last_answer = NOW_MS - 5_000;
    let missing = &cluster.problems()[0];
    assert_eq!(missing.severity, Severity::Error);
    assert_eq!(missing.text, "metadata node 2 does not respond: refused");
    assert_eq!(missing.next, [start_node(NodeId(2))]);
}

#[test]
fn nodes_without_a_vote_are_reported() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes[0].1.as_mut().unwrap().members[2].voter = false;
    assert_eq!(cluster.texts(), ["metadata node 3 is a learner and has no vote"]);
    assert_eq!(cluster.problems()[0].severity, Severity::Warning);

    cluster.nodes[0].1.as_mut().unwrap().members.truncate(1);
    cluster.nodes[1].1.as_mut().unwrap().members.clear();
    let [empty, used] = cluster.problems().try_into().unwrap();
    assert_eq!((empty.severity, used.severity), (Severity::Error, Severity::Error));
    assert_eq!(empty.next, ["dmq raft members add 2 http://node:9091"]);
    assert!(used.text.starts_with("metadata node 3 was removed or belongs to another quorum"), "{used:?}");
}

#[test]
fn leaders_of_separate_quorums_are_an_error() {
    let kinds = |term: u64, is_alone: bool| {
        let mut cluster = TestCluster::healthy();
        cluster.nodes[1].1 = Ok(RaftStatus { current_term: common::Term(term), ..raft_status(2, true) });
        for (id, status) in cluster.nodes.iter_mut().filter(|_| is_alone) {
            status.as_mut().unwrap().members.retain(|member| member.node_id == NodeId(*id));
        }
        cluster.problems().iter().map(|problem| problem.kind).collect::<Vec<_>>()
    };
    assert_eq!(kinds(1, false), [ProblemKind::SeparateQuorums]);
    assert_eq!(kinds(2, true), [ProblemKind::SeparateQuorums]);
    assert!(kinds(2, false).is_empty(), "node 1 has just been replaced");
}

#[test]
fn a_node_that_the_quorum_does_not_know_is_added_once() {
    let mut diagnosis = TestCluster::healthy().diagnosis();
    let mut configured = TestCluster::healthy();
    configured.nodes.push((4, Ok(RaftStatus { members: Vec::new(), ..raft_status(4, false) })));
    configured.observe(|cluster| (0..2).for_each(|_| add_outsiders(&mut diagnosis, cluster.nodes)));
    let [problem] = &diagnosis.problems[..] else { panic!("{diagnosis:?}") };
    assert_eq!(problem.text, "metadata node 4 is running, but is not a member of the quorum");
    assert!(!diagnosis.answer.healthy);
}

#[test]
fn an_offline_broker_reports_why_it_is_refused() {
    let mut cluster = TestCluster::healthy();
    cluster.brokers[2]["status"] = "OFFLINE".into();
    let name = "registration".to_owned();
    let detail = "refused".to_owned();
    let checks = vec![Check { name, ok: false, detail, degraded: false }];
    cluster.report(103).checks = checks;
    assert_eq!(cluster.texts(), ["broker 103 is OFFLINE, but its process is running: refused"]);
}

#[test]
fn a_node_that_reaches_no_other_one_blames_none() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes = (1..=3).map(|id| (id, Err("timed out".to_owned()))).collect();
    cluster.nodes[0].1 = Ok(raft_status(1, false));
    let [problem] = cluster.problems().try_into().unwrap();
    assert_eq!(problem.subject, "metadata nodes");
    assert_eq!(cluster.answer().text, "The state of the cluster is unknown.");
}

#[test]
fn a_node_that_the_caller_reaches_need_not_be_started() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes[0].1 = Ok(raft_status(1, false));
    cluster.nodes[2].1 = Err("timed out".to_owned());
    let mut diagnosis = cluster.diagnosis();
    TestCluster::healthy().observe(|seen| add_outsiders(&mut diagnosis, seen.nodes));
    let Problem { text, next, .. } = &diagnosis.problems[0];
    assert!(text.starts_with("metadata node 3 does not respond to metadata node 1"), "{text}");
    assert!(text.contains("it responds to this machine") && next[0].starts_with("ss "), "{text}: {next:?}");
}

#[test]
fn a_quorum_without_a_majority_has_no_controller() {
    let mut cluster = TestCluster::healthy();
    for index in [0, 1] {
        cluster.nodes[index].1 = Err("refused".to_owned());
    }
    let problem = &cluster.problems()[1];
    assert_eq!(problem.text, "there is no controller: 1 of 3 metadata nodes responds, and 2 are needed");
    assert_eq!((problem.value, problem.limit), (Some(1), Some(2)));

    let mut impaired = TestCluster::healthy();
    impaired.nodes[2].1.as_mut().unwrap().problem = Some("the disk is full".to_owned());
    assert_eq!(impaired.texts(), ["metadata node 3: the disk is full"]);
}

#[test]
fn node_with_a_lost_database_is_reported_once_with_its_command() {
    let mut cluster = TestCluster::healthy();
    let statuses = cluster.nodes.iter_mut().filter_map(|node| node.1.as_mut().ok());
    statuses.filter(|status| status.is_leader).for_each(|status| status.lost_databases = vec![NodeId(3)]);
    cluster.nodes[2].1 = Err("the login failed".to_owned());
    assert_eq!(
        cluster.texts(),
        [
            "metadata node 3 has lost its database, and does not vote; unless it was only started with the wrong one, replace it"
        ]
    );
    assert_eq!(cluster.problems()[0].next, ["dmq raft members replace 3"]);
}

/// A group with one member that is 2 minutes behind in `orders:0`.
fn slow_group(committed_ms_ago: u64) -> GroupInfo {
    serde_json::from_value(json!({
        "groupId": "billing", "groupType": "classic", "state": "Stable", "protocolType": "consumer",
        "coordinatorId": 101, "stateText": "stable for 2 h", "stateMs": 7_200_000, "protocol": "range", "generation": 1,
        "members": [
            {"memberId": "worker-1", "clientId": "worker", "clientHost": "/10.0.0.1", "assignment": []},
        ],
        "offsets": [
            {"topic": "orders", "partition": 0, "offset": 42, "lag": 17, "lagMs": 150_000,
             "committedAt": NOW_MS - committed_ms_ago, "memberId": "worker-1"},
            {"topic": "orders", "partition": 1, "offset": 7, "lag": 0, "lagMs": 0},
        ],
        "lag": 17,
    }))
    .unwrap()
}

fn explain_group(group: &GroupInfo) -> http_api::groups::GroupExplanation {
    groups::explain(group, &groups::GroupEvidence::default(), NOW_MS)
}

#[test]
fn a_cluster_without_brokers_does_not_work() {
    let mut cluster = TestCluster::healthy();
    cluster.topics.clear();
    for id in [101, 102, 103] {
        cluster.stop_broker(id);
    }
    assert_eq!(cluster.answer().text, "No broker is ONLINE.");
    cluster.reports = TestCluster::healthy().reports;
    assert_eq!(cluster.answer().text, "No broker is ONLINE.", "their processes are running");
}

#[test]
fn partitions_with_an_unsure_leader_are_not_available() {
    let mut cluster = TestCluster::healthy();
    let check = Check { name: "unsure".to_owned(), ok: true, detail: String::new(), degraded: true };
    cluster.report(101).checks = vec![check];
    assert_eq!(cluster.answer().text, "Some partitions are not available.");
}

#[test]
fn a_first_start_names_the_missing_node() {
    let mut cluster = TestCluster::healthy();
    (cluster.brokers, cluster.topics, cluster.reports) = Default::default();
    let empty = |id| (id, Ok(RaftStatus { members: Vec::new(), ..raft_status(id, false) }));
    cluster.nodes = vec![empty(1)];
    let mut diagnosis = cluster.diagnosis();
    cluster.nodes.extend([empty(2), (3, Err("refused".to_owned()))]);
    cluster.observe(|own_view| add_outsiders(&mut diagnosis, own_view.nodes));
    let [missing, no_controller] = &diagnosis.problems[..] else { panic!("{:?}", diagnosis.problems) };
    assert_eq!(missing.text, "metadata node 3 does not respond: refused");
    assert!(no_controller.text.contains("needs all of three nodes"), "{}", no_controller.text);
}

#[test]
fn further_and_unknown_groups_are_mentioned() {
    let mut cluster = TestCluster::healthy();
    cluster.hidden = Some("c");
    let others = ["a", "b", "c"].map(http_api::diagnosis::Resource::topic).into();
    cluster.report(101).groups =
        GroupReport { others, error: Some("no coordinator".into()), ..Default::default() };
    assert_eq!(
        cluster.texts(),
        [
            "2 more groups are behind or not ready, or skipped records",
            "the lag of some consumer groups of broker 101 is unknown: no coordinator",
        ]
    );
}

#[test]
fn each_process_of_a_healthy_cluster_can_be_stopped() {
    let cluster = TestCluster::healthy();
    assert_eq!(cluster.needed(), [""; 0]);
    let answer = cluster.answer();
    assert_eq!((answer.severity, answer.text.as_str()), (None, "Healthy."));
    assert_eq!(answer.detail, "All replicas are in sync. The cluster tolerates the loss of any one process.");
}

#[test]
fn processes_without_a_substitute_cannot_be_stopped() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes[2].1 = Err("connection refused".to_owned());
    cluster.stop_broker(103);
    cluster.topics = vec![topic("orders", json!({}), &[partition(0, Some(101), &[101, 102])])];
    let node = "only 1 of 3 metadata nodes would remain, and 2 are needed";
    let broker = "1 partition would refuse writes with acks=all, for example orders:0; wait until broker 103 \
                  is in sync";
    assert_eq!(
        cluster.needed(),
        [
            format!("metadata node 1: {node}"),
            format!("metadata node 2: {node}"),
            format!("broker 101: {broker}"),
            format!("broker 102: {broker}"),
        ]
    );
    let answer = cluster.answer();
    assert_eq!(answer.severity, Some(Severity::Error));
    assert_eq!(answer.text, "The cluster works without broker 103.");
    assert_eq!(
        answer.detail,
        "Replicas are missing from 1 of 1 partitions. It needs metadata node 1, metadata node 2, broker 101 \
         and 1 more to accept all writes and changes."
    );
}

#[test]
fn the_quorum_and_the_brokers_have_headlines() {
    let mut cluster = TestCluster::healthy();
    let summaries = |cluster: &TestCluster| {
        cluster.observe(|cluster| {
            let Diagnosis { stops, quorum_summary, .. } = diagnose(cluster);
            let all = [quorum_summary, brokers_summary(cluster.image, &stops)];
            all.map(|summary| format!("{} {}", summary.text, summary.detail))
        })
    };
    let stop = "Any one of them can be stopped.";
    let [quorum, brokers] = summaries(&cluster);
    assert!(quorum.starts_with("Node 1 is the controller in term "), "{quorum}");
    assert!(quorum.ends_with(&format!(". 3 of 3 metadata nodes respond. {stop}")), "{quorum}");
    assert_eq!(brokers, format!("3 of 3 brokers are online. {stop}"));

    cluster.nodes[0].1 = Err("refused".to_owned());
    cluster.stop_broker(103);
    let [quorum, brokers] = summaries(&cluster);
    let expected = "There is no controller. Nothing can be changed. 2 of 3 \
                    metadata nodes respond. Do not stop metadata node 1, metadata node 2 and metadata node 3.";
    assert_eq!(quorum, expected);
    assert_eq!(brokers, "2 of 3 brokers are online. Do not stop broker 101 and broker 102.");
}

#[test]
fn without_a_controller_no_process_can_be_stopped() {
    let mut cluster = TestCluster::healthy();
    cluster.nodes[0].1 = Err("refused".to_owned());
    let node = "there is no controller, so each metadata node is needed";
    let broker = "there is no controller, so its partitions would not get new leaders";
    let needed = cluster.needed();
    assert_eq!(needed.len(), 6, "{needed:?}");
    assert_eq!(needed[0], format!("metadata node 1: {node}"));
    assert_eq!(needed[3], format!("broker 101: {broker}"));
    assert!(!cluster.answer().detail.contains("tolerates"), "{:?}", cluster.answer());
}

#[test]
fn a_node_that_only_this_machine_cannot_reach_is_a_part_of_the_quorum() {
    let mut cluster = TestCluster::healthy();
    for index in [1, 2] {
        cluster.nodes[index].1 = Err("refused".to_owned());
    }
    assert_eq!(cluster.needed().len(), 3, "the other two nodes may have failed, too");
    let contacts = &mut cluster.nodes[0].1.as_mut().unwrap().contacts;
    contacts.get_mut(&NodeId(2)).unwrap().last_answer = NOW_MS - 5_000;
    let needed = cluster.needed();
    assert!(needed.iter().all(|reason| !reason.starts_with("metadata node 2")), "{needed:?}");
}

#[test]
fn the_consequence_of_a_stop_depends_on_the_remaining_replicas() {
    let mut cluster = TestCluster::healthy();
    let partitions: Vec<Value> = (0..20).map(|id| partition(id, Some(101), &[101, 102])).collect();
    cluster.topics = vec![topic("orders", json!({}), &partitions)];
    let refuse = "20 partitions would refuse writes with acks=all, for example orders:0, orders:1 and \
                  orders:2; wait until broker 103 is in sync";
    assert_eq!(cluster.needed()[0], format!("broker 101: {refuse}"));
    cluster.topics.push(topic("audit", json!({}), &[partition(0, Some(101), &[101])]));
    let lost = "broker 101: 1 partition would not be available, for example audit:0; wait until broker 102 \
                and broker 103 are in sync";
    assert_eq!(cluster.needed(), [lost.to_owned(), format!("broker 102: {refuse}")]);
}

#[test]
fn a_partition_that_can_never_spare_a_replica_allows_a_stop_with_an_outage() {
    let mut cluster = TestCluster::healthy();
    let mut single = partition(0, Some(101), &[101]);
    single["replicas"] = json!([101]);
    cluster.topics = vec![topic("scratch", json!({}), &[single])];
    assert_eq!(cluster.needed(), [""; 0]);
    let check = cluster.diagnosis().stops.into_iter().find(|check| check.id == 101).unwrap();
    assert_eq!(check.answer, StopAnswer::WithOutage);
    assert!(
        check.reason.starts_with("1 partition would not be available, for example scratch:0"),
        "{check:?}"
    );
    let detail = cluster.answer().detail;
    assert!(detail.ends_with("It needs broker 101 to accept all writes and changes."), "{detail}");
}

#[test]
fn brokers_have_no_stop_check_if_topics_may_be_hidden() {
    let cluster = TestCluster { hidden: Some("payroll"), ..TestCluster::healthy() };
    let stops = cluster.diagnosis().stops;
    let processes: Vec<&str> = stops.iter().map(|check| check.process.as_str()).collect();
    assert_eq!(processes, ["metadata node 1", "metadata node 2", "metadata node 3"]);
    assert_eq!(cluster.observe(|it| brokers_summary(it.image, &stops)).detail, "");
    let detail = cluster.answer().detail;
    assert!(detail.ends_with("it is unknown which brokers can be stopped."), "{detail}");
}

#[test]
fn nothing_is_claimed_about_a_cluster_that_does_not_respond() {
    let mut cluster = TestCluster::healthy();
    cluster.cluster_id = "";
    cluster.brokers.clear();
    cluster.topics.clear();
    let answer = cluster.answer();
    assert_eq!(answer.severity, Some(Severity::Warning));
    assert_eq!(answer.text, "The state of the brokers and topics is unknown.");
    assert_eq!(cluster.texts(), [""; 0], "the metadata is missing, not the brokers");

    cluster.nodes.iter_mut().for_each(|(_, response)| *response = Err("refused".to_owned()));
    let text = "there is no controller: 0 of 3 metadata nodes respond, and 2 are needed";
    assert_eq!(cluster.texts()[1], text);
    let answer = cluster.answer();
    assert_eq!(answer.severity, Some(Severity::Error));
    assert_eq!(answer.text, "No metadata node responds, so the state of the cluster is unknown.");
}

#[test]
fn groups_that_keep_up_are_explained() {
    let text = |change: fn(&mut GroupInfo)| {
        let mut group = slow_group(1_000);
        change(&mut group);
        let explanation = explain_group(&group);
        assert!(explanation.healthy || !explanation.next.is_empty());
        explanation.text
    };
    let share = text(|group| {
        group.summary.group_type = "share".to_owned();
        group.offsets.clear();
    });
    assert_eq!(share, "billing has not read a record yet");
    let keeps_up = text(|group| group.offsets[0].lag_ms = Some(4_000));
    assert_eq!(keeps_up, "billing is keeping up: its first unread record is 4.0 s old");
    let complete = text(|group| {
        group.offsets.remove(0);
        group.lag = 0;
    });
    assert_eq!(complete, "billing has read all records");
    let missed = text(|group| {
        group.offsets.remove(0);
        group.offsets[0].log_start_offset = Some(1_007);
        group.lag = 0;
    });
    let expected = "billing missed 1,000 deleted records: its committed offset is below the start of orders";
    assert_eq!(missed, expected);
    let unknown = text(|group| (group.offsets[0].lag, group.offsets[0].lag_ms) = (None, None));
    assert_eq!(unknown, "the lag of billing is unknown, because a partition leader does not respond");
    assert_eq!(text(|group| group.offsets.clear()), "billing has not committed an offset yet");
}

fn kinds_in(explanation: &Explanation) -> Vec<ProblemKind> {
    explanation.problems.iter().map(|problem| problem.kind).collect()
}

#[test]
fn the_explanation_of_a_topic_has_only_its_own_problems() {
    let mut cluster = TestCluster::healthy();
    cluster.stop_broker(103);
    cluster.topics.push(topic("logs", json!({}), &[partition(0, Some(101), &[101])]));
    let explain = |cluster: &TestCluster, index: usize| {
        cluster.observe(|it| Explanation::of_topic(it.image, &it.image.topics[index], &[]))
    };
    let orders = explain(&cluster, 0);
    let logs = explain(&cluster, 1);
    assert!(orders.healthy && !logs.healthy);
    assert_eq!(orders.text, "orders has 1 partition, and all replicas are in sync");
    assert_eq!(kinds_in(&logs), [ProblemKind::WritesRefused, ProblemKind::UnderReplicated]);
    assert!(logs.text.starts_with("logs: writes with acks=all are refused"), "{}", logs.text);
    assert_eq!(logs.next, [start_broker(BrokerId(103))]);

    cluster.cluster_id = "";
    assert_eq!(kinds_in(&explain(&cluster, 1)), [ProblemKind::UnderReplicated], "the settings are unknown");
}

#[test]
fn the_explanation_of_a_broker_has_its_problems_and_its_stop_check() {
    let mut cluster = TestCluster::healthy();
    cluster.topics = vec![topic("orders", json!({}), &[partition(0, Some(101), &[101, 102])])];
    let explain = |cluster: &TestCluster, index: usize| {
        cluster.observe(|it| Explanation::of_broker(it.image, &it.image.brokers[index], &diagnose(it)))
    };
    let needed = explain(&cluster, 0);
    assert!(needed.healthy && needed.stop.unwrap().answer == StopAnswer::No);
    assert_eq!(needed.text, "broker 101 is ONLINE and leads 1 partition");
    assert_eq!(kinds_in(&explain(&cluster, 2)), [ProblemKind::UnderReplicated]);
    cluster.stop_broker(103);
    assert_eq!(kinds_in(&explain(&cluster, 2)), [ProblemKind::BrokerOffline, ProblemKind::UnderReplicated]);
    cluster.cluster_id = "";
    assert_eq!(explain(&cluster, 0).stop, None, "other topics may exist");
}

#[test]
fn a_cluster_is_healthy_only_with_its_metadata_and_without_errors() {
    let explain = |cluster: &TestCluster| Explanation::of_cluster(&cluster.diagnosis());
    let mut cluster = TestCluster::healthy();
    let healthy = explain(&cluster);
    assert!(healthy.healthy && healthy.text.starts_with("Healthy. All replicas are in sync."), "{healthy:?}");
    cluster.stop_broker(103);
    assert!(!explain(&cluster).healthy);
    let unknown = TestCluster { cluster_id: "", brokers: Vec::new(), ..TestCluster::healthy() };
    assert!(!explain(&unknown).healthy);
}
