//! `dmq group`, REST, backups and mirrors with a streams group.

use kafka_wire::{
    ErrorCode,
    messages::{
        StreamsGroupHeartbeatRequest,
        streams_group_heartbeat::{CopartitionGroup, Subtopology, TopicInfo, Topology},
    },
};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    lost_cluster::position,
    mirror_checks::{PROMOTE, command, expect},
    mirrors::addresses,
    producing::client,
    rest::Rest,
    shell::{Shell, produce},
};

async fn start() -> (Cluster, Shell) {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        // The member sends no heartbeats while commands run.
        let settings = ["initial.rebalance.delay.ms=0", "session.timeout.ms=3600000"];
        spec.settings.extend(settings.map(|setting| format!("group.streams.{setting}")));
    })
    .await;
    let shell = Shell::new(&mut cluster);
    (cluster, shell)
}

fn heartbeat(member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    let group_id = "app".to_owned();
    let member_id = "thread".to_owned();
    StreamsGroupHeartbeatRequest { group_id, member_id, member_epoch, ..Default::default() }
}

/// The first heartbeat of an application that joins `orders` with `refunds`.
fn first_heartbeat() -> StreamsGroupHeartbeatRequest {
    let changelog =
        TopicInfo { name: "app-changelog".to_owned(), replication_factor: 1, ..Default::default() };
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["orders".to_owned(), "refunds".to_owned()],
        state_changelog_topics: vec![changelog],
        copartition_groups: vec![CopartitionGroup { source_topics: vec![0, 1], ..Default::default() }],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 3_600_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("process".to_owned()),
        ..heartbeat(0)
    }
}

/// Joins again until the description of the group contains `text`, and returns it.
async fn join_until(cluster: &Cluster, shell: &Shell, text: &str) -> String {
    eventually(text, DEADLINE, async || {
        let response = client(cluster).any().await.unwrap().call(&first_heartbeat()).await.unwrap();
        let described = shell.run(&["group", "describe", "app"]).await.stdout;
        if described.contains(text) { Ok(described) } else { Err(format!("{response:?}\n{described}")) }
    })
    .await
}

async fn assert_polls_are_refused(rest: &Rest) {
    let (status, problem) =
        rest.send(0, Method::POST, "groups/app/poll", &json!({"topics": ["orders"]})).await;
    assert_eq!((status.as_u16(), &problem["code"]), (400, &json!("INVALID_GROUP_ID")), "{problem}");
}

/// Creates the group `app`, and removes each reason for which it is not ready.
async fn start_application(cluster: &Cluster, shell: &Shell) {
    command(shell, "topic create orders -p 1").await;
    produce(shell, "orders", "a\nb\nc\n").await;
    client(cluster).set_committed_offsets("app", &position("orders", 1)).await.unwrap();
    let described = join_until(cluster, shell, "its source topic refunds does not exist").await;
    assert!(described.contains("\n    dmq topic create refunds\n"), "{described}");
    expect(shell, "group list", 0, &["NotReady", "streams", "dmq group describe app"]).await;
    expect(shell, "cluster status", 0, &["app is not ready because"]).await;
    command(shell, "topic create refunds -p 2").await;
    join_until(cluster, shell, "its topics have wrong partition counts").await;
    command(shell, "topic alter orders -p 2").await;
    join_until(cluster, shell, "0_0,0_1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streams_group_is_explained_protected_and_copied() {
    let ((mut source, old), (target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    let rest = Rest::new(&mut source);
    Box::pin(start_application(&source, &old)).await;
    let group = rest.get("groups/app").await;
    let tasks = json!([{"subtopology": "0", "partitions": [0, 1]}]);
    let member = json!({"processId": "process", "activeTasks": tasks, "standbyTasks": []});
    assert_eq!((&group["groupType"], &group["members"][0]["streams"]), (&json!("streams"), &member));
    let owners: Vec<&Value> = group["offsets"].as_array().unwrap().iter().map(|it| &it["memberId"]).collect();
    assert_eq!(owners, [&json!("thread"); 4]);
    expect(&old, "group describe app", 0, &["2 records behind"]).await;

    assert_polls_are_refused(&rest).await;
    let reset = "group reset app --to offset=2 --execute";
    for line in [reset, "group delete app"] {
        expect(&old, line, 1, &["has members"]).await;
    }
    command(&old, "group config app --config streams.num.standby.replicas=1").await;
    command(&new, &format!("mirror start old --from {}", addresses(&source))).await;
    expect(&new, PROMOTE, 1, &["FAIL  group app", "stop its Kafka Streams application"]).await;

    let left = client(&source).any().await.unwrap().call(&heartbeat(-1)).await.unwrap();
    assert_eq!(left.error_code, ErrorCode::NONE);
    assert_polls_are_refused(&rest).await;
    command(&old, reset).await;
    let committed = client(&source).committed_offsets("app").await.unwrap();
    assert_eq!(committed.values().map(|it| it.offset.0).collect::<Vec<_>>(), [2]);
    expect(&new, PROMOTE, 0, &["--config streams.num.standby.replicas=1"]).await;
    assert_eq!(client(&target).committed_offsets("app").await.unwrap(), committed);

    command(&old, "backup create backups --topic orders").await;
    command(&old, "group delete app").await;
    assert!(client(&source).committed_offsets("app").await.unwrap().is_empty());
    command(&old, "backup restore backups --topic orders --as copy --with-offsets").await;
    let restored = client(&source).committed_offsets("app").await.unwrap();
    assert_eq!(restored.values().map(|it| it.offset.0).collect::<Vec<_>>(), [2]);
}
