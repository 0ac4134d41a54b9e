//! Metadata nodes whose database is away, or has lost commits.

use super::*;

pub(super) const WAITS: &str = "this node waits for its Postgres database: connection refused";

/// Returns a cluster in which the last `count` nodes wait. The leader is the first node.
fn with_waiting_nodes(count: usize, is_at_start: bool) -> TestCluster {
    let mut cluster = TestCluster::healthy();
    for (_, response) in cluster.nodes.iter_mut().rev().take(count) {
        if is_at_start {
            *response = Err(WAITS.to_owned());
        } else {
            response.as_mut().unwrap().problem = Some(WAITS.to_owned());
        }
    }
    cluster
}

#[test]
fn a_waiting_node_is_named_and_the_others_must_not_stop() {
    for is_at_start in [false, true] {
        let cluster = with_waiting_nodes(1, is_at_start);
        let cause = format!("metadata node 3: {WAITS}");
        let reason = "only 1 of 3 metadata nodes would remain, and 2 are needed";
        assert_eq!(cluster.needed(), [1, 2].map(|id| format!("metadata node {id}: {reason}; {cause}")));
        assert_eq!(cluster.texts(), [cause]);
    }
}

#[test]
fn there_is_no_controller_if_all_nodes_wait() {
    for is_at_start in [false, true] {
        let cluster = with_waiting_nodes(3, is_at_start);
        let mut texts = cluster.texts();
        assert_eq!(
            texts.remove(1),
            "there is no controller: 0 of 3 metadata nodes can vote, and 2 are needed"
        );
        assert_eq!(texts, [1, 2, 3].map(|id| format!("metadata node {id}: {WAITS}")));
        assert_eq!(cluster.needed().iter().filter(|reason| reason.ends_with(WAITS)).count(), 6);
        assert!(!cluster.answer().text.contains("responds"));
    }
}

#[test]
fn a_silent_broker_blocks_writes_while_there_is_no_controller() {
    let mut cluster = with_waiting_nodes(3, false);
    assert_eq!(cluster.answer().text, "There is no controller. No write is waiting.");
    cluster.reports.insert(BrokerId(103), Err("refused".to_owned()));
    let blocked = "writes with acks=all are blocked in 1 partition: broker 103 is not responding";
    assert!(cluster.texts().iter().any(|text| text.starts_with(blocked)), "{:?}", cluster.texts());
    assert_eq!(cluster.answer().text, "Writes are blocked in at least 1 partition.");
    assert!(cluster.answer().detail.starts_with("Without a controller"));
}

#[test]
fn lost_commits_need_a_recovery_only_without_an_intact_majority() {
    let mut cluster = TestCluster::healthy();
    let mut lose_commits = |index: usize| {
        let status = cluster.nodes[index].1.as_mut().unwrap();
        status.problem = Some("the database of this node has lost commits: 7 of 9".to_owned());
        status.lost_databases = vec![status.node_id];
        cluster.problems().into_iter().rfind(|it| it.kind == ProblemKind::MetadataNodeImpaired).unwrap()
    };
    let minority = lose_commits(2);
    assert!(minority.text.contains("node 3 has lost commits; unless you have a newer copy, restart"));
    assert_eq!(minority.next, ["dmq raft members replace 3"]);
    assert_eq!(lose_commits(0).next, ["dmq metadata recover --help"]);
}

#[test]
fn brokers_do_not_repeat_that_there_is_no_controller() {
    for (waiting, is_reported) in [(1, true), (3, false)] {
        let mut cluster = with_waiting_nodes(waiting, false);
        let check =
            http_api::Check { name: "metadata".into(), ok: false, detail: "late".into(), degraded: false };
        cluster.report(101).checks = vec![check];
        cluster.brokers[0]["lastHeartbeat"] = NOW_MS.into();
        assert_eq!(cluster.texts().contains(&"broker 101: late".to_owned()), is_reported);
        cluster.starts = vec![Start { component: Component::Quorum, ago_ms: 300, evidence: None }];
        assert!(!cluster.texts().contains(&"broker 101: late".to_owned()), "the controller is new");
    }
}
