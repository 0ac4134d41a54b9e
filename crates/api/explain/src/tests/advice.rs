//! Advice must not destroy anything, unless the diagnosis is certain. Users paste it during an
//! outage.

use std::collections::HashSet;

use http_api::queues::QueueInfo;

use super::{
    internal_topics::single_replica,
    streams::unready_groups,
    workers::{share_group, slow_queue},
    *,
};

/// The beginnings of all commands that lose no records, offsets, jobs or votes.
const HARMLESS: [&str; 24] = [
    "curl -s ",
    "dmq broker --id ",
    "dmq broker describe ",
    "dmq broker disks",
    "dmq broker drain ",
    "dmq broker list",
    "dmq cert node ",
    "dmq cluster status",
    "dmq cluster clients",
    "dmq consume ",
    "dmq group describe ",
    "dmq group list",
    "dmq job list ",
    "dmq job queue mail --paused false",
    "dmq job work ",
    "dmq metadata-node --id ",
    "dmq raft members add ",
    "dmq raft status",
    "dmq backup check-store ",
    "dmq topic alter __jobs --replication-factor ",
    "dmq topic config orders -c min.insync.replicas=2",
    "dmq topic create ",
    "dmq topic list",
    "timedatectl",
];

fn is_harmless(command: &str) -> bool {
    HARMLESS.iter().any(|start| command.starts_with(start))
}

/// Whether the observed state proves that the command destroys nothing that could be kept.
fn is_certain(cluster: &TestCluster, command: &str) -> bool {
    let words: Vec<&str> = command.split_whitespace().collect();
    match words[1..] {
        ["topic", "elect", "--unclean", ..] => {
            let partition = &cluster.topics[0]["partitions"][0];
            partition["isr"] == json!([]) && cluster.brokers.iter().all(|broker| broker["status"] == "ONLINE")
        }
        ["broker", "remove", id, ..] => {
            let broker = cluster.brokers.iter().find(|broker| broker["brokerId"].as_u64() == id.parse().ok());
            broker.is_some_and(|broker| broker["replicaPartitions"] == 0)
        }
        ["raft", "members", "replace", id] => {
            let mut statuses = cluster.nodes.iter().filter_map(|(_, status)| status.as_ref().ok());
            statuses.any(|status| status.lost_databases.contains(&NodeId(id.parse().unwrap())))
        }
        _ => false,
    }
}

fn status(cluster: &mut TestCluster, index: usize) -> &mut RaftStatus {
    cluster.nodes[index].1.as_mut().unwrap()
}

const QUORUMS: [fn(&mut TestCluster); 7] = [
    |_| (),
    |cluster| cluster.nodes[0].1 = Err("refused".to_owned()),
    |cluster| cluster.nodes[2].1 = Err("refused".to_owned()),
    |cluster| status(cluster, 0).lost_databases = [NodeId(3)].into(),
    |cluster| status(cluster, 0).members[2].voter = false,
    |cluster| status(cluster, 1).problem = Some("the disk is full".to_owned()),
    |cluster| cluster.nodes[1].1 = Ok(raft_status(2, true)),
];

const BROKERS: [fn(&mut TestCluster); 6] = [
    |_| (),
    |cluster| cluster.stop_broker(103),
    |cluster| {
        cluster.stop_broker(103);
        cluster.brokers[2]["replicaPartitions"] = 0.into();
    },
    |cluster| cluster.brokers[2]["status"] = "DRAINING".into(),
    |cluster| drop(cluster.reports.insert(BrokerId(103), Err("refused".to_owned()))),
    |cluster| {
        let names = [
            "clock",
            "clock-jump",
            "cleanup",
            "tier",
            "unsure",
            "disk",
            "disk-forecast",
            "data-directory",
            "certificates",
            "x",
        ];
        let check =
            |name: &str| Check { name: name.to_owned(), ok: true, detail: String::new(), degraded: true };
        cluster.report(101).checks = names.map(check).into();
    },
];

const PARTITIONS: [(Option<i32>, &[i32]); 5] = [
    (Some(101), &[101, 102, 103]),
    (Some(101), &[101, 102]),
    (Some(101), &[101]),
    (None, &[103]),
    (None, &[]),
];

#[test]
fn advice_about_the_cluster_is_destructive_only_with_proof() {
    let mut kinds = HashSet::new();
    let mut destructive = HashSet::new();
    for change_quorum in QUORUMS {
        for change_brokers in BROKERS {
            for (leader, isr) in PARTITIONS {
                let mut cluster = TestCluster::healthy();
                let configs = json!({"min.insync.replicas": "3"});
                let jobs = topic("__jobs", json!({}), &[single_replica()]);
                cluster.topics = vec![topic("orders", configs, &[partition(0, leader, isr)]), jobs];
                cluster.report(101).groups = GroupReport {
                    others: vec![http_api::diagnosis::Resource::topic("a")],
                    error: Some("?".into()),
                    ..Default::default()
                };
                change_quorum(&mut cluster);
                change_brokers(&mut cluster);
                for problem in cluster.problems() {
                    kinds.insert(problem.kind);
                    for command in problem.next.iter().filter(|command| !is_harmless(command)) {
                        assert!(is_certain(&cluster, command), "{}: {command}", problem.text);
                        destructive.insert(command.clone());
                    }
                }
            }
        }
    }
    assert_eq!(kinds.len(), 21, "each kind of problem with such advice needs a situation: {kinds:?}");
    assert_eq!(destructive.len(), 3, "{destructive:?}");
}

#[test]
fn advice_about_groups_and_queues_is_never_destructive() {
    let changes: [fn(&mut GroupInfo); 5] = [
        |_| (),
        |group| group.members.clear(),
        |group| group.summary.state = "PreparingRebalance".to_owned(),
        |group| group.offsets[0].member_id = None,
        |group| group.offsets[0].log_start_offset = Some(50),
    ];
    let workers = [None, Some((0, 0, None)), Some((1, 0, None)), Some((1, 5, Some(9)))];
    let groups = [1_000, 30 * 86_400_000].map(slow_group).into_iter().chain(workers.map(share_group));
    let groups = groups.flat_map(|group| {
        changes.map(|change| {
            let mut group = group.clone();
            change(&mut group);
            explain_group(&group)
        })
    });
    let groups = groups.chain(unready_groups().map(|group| explain_group(&group)));
    let queues = [(0, 0, 0), (1, 0, 0), (1, 5, 0), (1, 0, 5)]
        .map(|(busy, done, failed)| slow_queue(busy, done, failed));
    let paused = QueueInfo { paused: true, ..slow_queue(0, 0, 0) };
    let queues = queues.iter().chain([&paused]).map(|queue| queues::explain(queue, NOW_MS));
    for explanation in groups.chain(queues) {
        assert!(!explanation.next.is_empty(), "{explanation:?}");
        assert!(explanation.next.iter().all(|command| is_harmless(command)), "{explanation:?}");
    }
}
