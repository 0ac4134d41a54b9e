//! `dmq broker cordon`, `drain`, `check-empty` and `remove`, `dmq cluster rebalance`, and the same
//! in the console.

use std::{
    fs::{self, File},
    path::Path,
    process::{Command, Stdio},
};

use http_api::query::{Consistency, ReadQuery};
use metadata_client::api;
use serde_json::{Value, json};
use testkit::{Cluster, Storage, cluster::DEADLINE, eventually};

use crate::{commands::run, dmq, producing};

/// A read that includes all acknowledged changes.
const LINEARIZABLE: ReadQuery = ReadQuery { consistency: Consistency::Linearizable };

/// The settings with which replicas are moved slowly.
const REPLICAS: &str = "follower.replication.throttled.replicas";
const RATE: &str = "follower.replication.throttled.rate";

/// The number of replicas on each broker, by id.
async fn replicas(metadata: &str) -> Vec<(u64, u64)> {
    let brokers = run(metadata, &["broker", "list", "-o", "json"]).await.json();
    let brokers = brokers.as_array().unwrap().iter();
    brokers.map(|it| (it["brokerId"].as_u64().unwrap(), it["replicaPartitions"].as_u64().unwrap())).collect()
}

/// The ids of the cordoned brokers.
async fn cordoned(metadata: &str) -> Vec<u64> {
    let brokers = run(metadata, &["broker", "list", "-o", "json"]).await.json();
    let cordoned = brokers.as_array().unwrap().iter().filter(|it| it["cordoned"] == true);
    cordoned.map(|it| it["brokerId"].as_u64().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_is_drained_and_removed() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 4).await;
    let metadata = cluster.observer().urls().join(",");
    let refused = run(&metadata, &["broker", "remove", "104"]).await;
    assert_eq!(refused.exit, 1);
    assert!(refused.stderr.contains("broker 104 is still running"), "{}", refused.stderr);
    let explained = run(&metadata, &["broker", "add"]).await;
    assert_eq!(explained.exit, 1);
    assert!(explained.stderr.contains("\n       dmq broker --id 105\n"), "{}", explained.stderr);

    assert_eq!(run(&metadata, &["topic", "create", "orders", "-p", "8", "-r", "3"]).await.exit, 0);
    let before = replicas(&metadata).await;
    let plan = run(&metadata, &["broker", "drain", "104", "--dry-run", "-o", "json"]).await.json();
    assert_eq!(Some(plan["moves"].as_array().unwrap().len() as u64), before.last().map(|(_, count)| *count));
    assert_eq!(replicas(&metadata).await, before, "a dry run moves nothing");
    let refused = run(&metadata, &["broker", "remove", "104"]).await;
    assert!(refused.stderr.contains("`dmq broker drain` moves them"), "{}", refused.stderr);

    let drained = run(&metadata, &["broker", "drain", "104"]).await;
    assert_eq!(drained.exit, 0, "{}", drained.stderr);
    assert!(drained.stderr.contains("`dmq broker remove 104`"), "{}", drained.stderr);
    assert_eq!(replicas(&metadata).await, [(101, 8), (102, 8), (103, 8), (104, 0)]);
    let skipped = run(&metadata, &["cluster", "rebalance"]).await;
    assert_eq!((skipped.exit, replicas(&metadata).await[3]), (0, (104, 0)), "{}", skipped.stderr);
    assert!(skipped.stderr.contains("`dmq broker uncordon 104`"), "{}", skipped.stderr);
    assert_eq!(run(&metadata, &["broker", "uncordon", "104"]).await.exit, 0);
    let balanced = run(&metadata, &["cluster", "rebalance"]).await;
    assert_eq!(balanced.exit, 0, "{}", balanced.stderr);
    // Brokers 101 and 104 are on the same rack, so they share its replicas.
    assert_eq!(replicas(&metadata).await, [(101, 4), (102, 8), (103, 8), (104, 4)]);
    assert!(balanced.stderr.contains("The 2 brokers of rack"), "{}", balanced.stderr);
    let again = run(&metadata, &["cluster", "rebalance"]).await;
    assert_eq!((again.exit, again.stdout.as_str()), (0, "No replica has to move.\n"));
    let client = cluster.client().clone();
    let topic = client.call(&api::topic("orders").query(&LINEARIZABLE)).await.unwrap();
    assert!(topic.configs.is_empty(), "the throttle was removed: {:?}", topic.configs);
    let stored = client.call(&api::broker_configs(None).query(&LINEARIZABLE)).await.unwrap();
    assert!(stored.configs.is_empty(), "{:?}", stored.configs);

    assert_eq!(run(&metadata, &["topic", "create", "single", "-p", "8", "-r", "1"]).await.exit, 0);
    assert_eq!(run(&metadata, &["topic", "delete", "single"]).await.exit, 0);
    assert_eq!(run(&metadata, &["broker", "drain", "104"]).await.exit, 0);
    let needed = run(&metadata, &["broker", "check-empty", "104"]).await;
    assert_eq!(needed.exit, 1);
    assert!(needed.stderr.contains("the deleted topic `single`"), "{}", needed.stderr);
    cluster.terminate("broker-104").await;
    let refused = run(&metadata, &["broker", "remove", "104"]).await;
    assert!(refused.stderr.contains("replica of the deleted topic `single`"), "{}", refused.stderr);
    let id = refused.stderr.split("dmq topic delete ").nth(1).unwrap().split(' ').next().unwrap();
    assert_eq!(run(&metadata, &["topic", "delete", id, "--purge"]).await.exit, 0);
    let removed = run(&metadata, &["broker", "remove", "104"]).await;
    assert_eq!(removed.exit, 0, "{}", removed.stderr);
    assert_eq!(replicas(&metadata).await, [(101, 8), (102, 8), (103, 8)]);
    let refused = run(&metadata, &["broker", "drain", "103"]).await;
    assert_eq!(refused.exit, 1);
    assert!(refused.stderr.contains("start another broker first"), "{}", refused.stderr);
    assert_eq!(cordoned(&metadata).await, [0; 0], "a refused drain leaves no cordon");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_brokers_shrink_to_three_and_grow_again() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 5).await;
    let metadata = cluster.observer().urls().join(",");
    let command = async |line: &str, exit| {
        let output = run(&metadata, &line.split(' ').collect::<Vec<_>>()).await;
        assert_eq!(output.exit, exit, "{line}: {}", output.stderr);
        output
    };
    command("topic create orders --assignment 104,103,102;101,104,103", 0).await;
    let used = command("broker check-empty 104 105 199", 1).await;
    assert!(used.stderr.ends_with("dmq broker drain 104 105\n"), "{}", used.stderr);
    command("broker drain 104 105 --dry-run", 0).await;
    command("broker cordon 104 199", 1).await;
    assert_eq!(cordoned(&metadata).await, [0; 0]);

    command("broker drain 104 105", 0).await;
    assert_eq!(cordoned(&metadata).await, [104, 105]);
    assert!(command("cluster status", 0).await.stdout.contains("ONLINE,cordoned"));
    command("topic create later -p 5 -r 3", 0).await;
    command("broker check-empty 104 105 199", 0).await;
    let warned = command("broker cordon 103", 0).await;
    assert!(warned.stderr.contains("only 2 brokers can take them"), "{}", warned.stderr);
    let refused = command("topic create default", 1).await;
    assert!(refused.stderr.contains("103, 104, 105"), "{}", refused.stderr);
    command("broker uncordon 103", 0).await;

    cluster.terminate("broker-105").await;
    let partly = command("broker remove 104 105", 1).await;
    assert!(partly.stderr.contains("removed broker 105"), "{}", partly.stderr);
    cluster.terminate("broker-104").await;
    command("broker remove 104", 0).await;
    command("broker check-empty 104 105", 0).await;
    for name in ["broker-104", "broker-105"] {
        cluster.restart(name).await;
    }
    eventually("the brokers register again", DEADLINE, async || {
        let replicas = replicas(&metadata).await;
        if replicas.len() == 5 { Ok(()) } else { Err(format!("{replicas:?}")) }
    })
    .await;
    command("topic create wide -r 5", 0).await;

    // A cluster that began with one broker has such partitions.
    command("job queue mail --create", 0).await;
    command("topic reassign __jobs:0=101 --force", 0).await;
    let advice = "topic alter __jobs --replication-factor 3";
    let wait_for_advice = async |is_expected: bool| {
        eventually("the status follows the number of replicas", DEADLINE, async || {
            let status = run(&metadata, &["cluster", "status"]).await;
            let is_right = status.exit == 0 && status.stdout.contains(advice) == is_expected;
            if is_right { Ok(()) } else { Err(status.stdout) }
        })
        .await;
    };
    wait_for_advice(true).await;
    command(advice, 0).await;
    let topic = cluster.client().call(&api::topic("__jobs").query(&LINEARIZABLE)).await.unwrap();
    assert_eq!(topic.partitions.iter().map(|it| it.isr.len()).collect::<Vec<_>>(), [3; 12]);
    wait_for_advice(false).await;
    assert!(command("topic alter wide -r 3", 1).await.stderr.contains("wide:0 already has 5 replicas"));
    assert!(command("topic alter wide -r 6", 1).await.stderr.contains("cannot have 6 replicas"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_are_balanced_automatically_if_enabled() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 4).await;
    let metadata = cluster.observer().urls().join(",");
    let assignment = ["101,102,103"; 8].join(";");
    let created = run(&metadata, &["topic", "create", "orders", "--assignment", &assignment]).await;
    assert_eq!(created.exit, 0, "{}", created.stderr);
    let enabled = run(&metadata, &["cluster", "config", "-c", "auto.balance.enable=true"]).await;
    assert_eq!(enabled.exit, 0, "{}", enabled.stderr);
    eventually("broker 104 gets half of the replicas on its rack", DEADLINE, async || {
        let replicas = replicas(&metadata).await;
        if replicas == [(101, 4), (102, 8), (103, 8), (104, 4)] {
            Ok(())
        } else {
            Err(format!("{replicas:?}"))
        }
    })
    .await;
    let drained = run(&metadata, &["broker", "drain", "104"]).await;
    assert_eq!(drained.exit, 0, "{}", drained.stderr);
    assert_eq!(replicas(&metadata).await, [(101, 8), (102, 8), (103, 8), (104, 0)]);
}

/// The throttled replicas of the topic `big`, and the rate limit of the cluster.
async fn throttle(cluster: &Cluster) -> [Option<String>; 2] {
    let topic = cluster.client().call(&api::topic("big").query(&LINEARIZABLE)).await.unwrap();
    let stored = cluster.client().call(&api::broker_configs(None).query(&LINEARIZABLE)).await.unwrap();
    [topic.configs.get(REPLICAS).cloned(), stored.configs.get(RATE).cloned()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_drain_continues() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let metadata = cluster.observer().urls().join(",");
    let created = run(&metadata, &["topic", "create", "big", "--assignment", "101,102"]).await;
    assert_eq!(created.exit, 0, "{}", created.stderr);
    producing::write(&producing::producer(&cluster), "big", 160, 64 << 10).await;
    let previous = ["0:102", "2000000"].map(|value| Some(value.to_owned()));
    let set_replicas = ["topic", "config", "big", "-c", &format!("{REPLICAS}=0:102")];
    assert_eq!(run(&metadata, &set_replicas).await.exit, 0);
    let set_rate = ["cluster", "config", "-c", &format!("{RATE}=2000000")];
    assert_eq!(run(&metadata, &set_rate).await.exit, 0);
    assert_eq!(throttle(&cluster).await, previous);
    let mut drain = Command::new(dmq());
    drain.args(["broker", "drain", "101", "--throttle", "1"]).env("DMQ_METADATA", &metadata);
    let drain = drain.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    eventually("the replica moves", DEADLINE, async || {
        match cluster.client().call(&api::reassignments()).await {
            Ok(moving) if moving.len() == 1 => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let interrupted = Command::new("kill").args(["-INT", &drain.id().to_string()]).status();
    assert!(interrupted.unwrap().success());
    let output = tokio::task::spawn_blocking(move || drain.wait_with_output().unwrap()).await.unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.contains("Run the same command again to move the remaining replicas"), "{message}");
    assert_eq!(throttle(&cluster).await, previous, "the command restores the settings");

    let drained = run(&metadata, &["broker", "drain", "101", "--throttle", "0"]).await;
    assert_eq!(drained.exit, 0, "{}", drained.stderr);
    let topic = cluster.client().call(&api::topic("big").query(&LINEARIZABLE)).await.unwrap();
    let ids: Vec<i32> = topic.partitions[0].replicas.iter().map(|id| id.0).collect();
    assert_eq!(ids, [103, 102]);
    assert_eq!(throttle(&cluster).await, previous);
}

/// A process of `dmq console`, which is killed when it is dropped.
struct ConsoleProcess {
    child: tokio::process::Child,
    moves_url: String,
    http: reqwest::Client,
}

impl ConsoleProcess {
    async fn start(metadata: &str, log: &Path) -> Self {
        let mut command = tokio::process::Command::new(dmq());
        command.args(["console", "--host", "127.0.0.1", "--port", "0"]).env("DMQ_METADATA", metadata);
        let file = File::create(log).unwrap();
        command.stdout(file.try_clone().unwrap()).stderr(file).env("DMQ_LOG", "info");
        let child = command.kill_on_drop(true).spawn().unwrap();
        let port = eventually("the console logs its port", DEADLINE, async || {
            let text = fs::read_to_string(log).unwrap();
            let line =
                text.split_inclusive('\n').find(|it| it.contains("console.started") && it.ends_with('\n'));
            let port = line.and_then(|line| line.split_once("127.0.0.1:")).map(|(_, rest)| rest);
            let port = port.map(|rest| rest.chars().take_while(char::is_ascii_digit).collect::<String>());
            port.ok_or_else(|| text.clone())
        })
        .await;
        let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
        Self { child, moves_url: format!("http://127.0.0.1:{port}/api/v1/moves"), http }
    }

    async fn post(&self, body: Value) -> (u16, Value) {
        let response = self.http.post(&self.moves_url).json(&body).send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    async fn wait_for(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        eventually(what, DEADLINE, async || {
            let state: Value = self.http.get(&self.moves_url).send().await.unwrap().json().await.unwrap();
            if condition(&state) { Ok(state) } else { Err(state.to_string()) }
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_console_that_stops_during_a_drain_removes_its_throttle() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let metadata = cluster.observer().urls().join(",");
    let created = run(&metadata, &["topic", "create", "big", "--assignment", "101,102"]).await;
    assert_eq!(created.exit, 0, "{}", created.stderr);
    producing::write(&producing::producer(&cluster), "big", 160, 64 << 10).await;
    let logs = tempfile::tempdir().unwrap();
    let mut console = ConsoleProcess::start(&metadata, &logs.path().join("first")).await;

    let (status, plan) = console.post(json!({"drain": [101], "dryRun": true})).await;
    assert_eq!((status, &plan["moves"][0]["replicas"]), (200, &json!([103, 102])), "{plan}");
    assert_eq!(console.post(json!({"drain": [199]})).await.1["code"], "UNKNOWN_BROKER");
    assert_eq!(console.post(json!({"drain": [101], "throttle": "fast"})).await.1["field"], "throttle");
    assert_eq!(cordoned(&metadata).await, [0; 0]);

    assert_eq!(console.post(json!({"drain": [101], "throttle": "100KB/s"})).await.0, 202);
    console.wait_for("the replica moves", |it| it["moves"][0]["missingBytes"].as_u64() > Some(0)).await;
    assert_eq!(throttle(&cluster).await, ["0:103", "100000"].map(|value| Some(value.to_owned())));
    assert_eq!(console.post(json!({})).await.1["code"], "MOVES_RUNNING");
    let stopped = Command::new("kill").arg(console.child.id().unwrap().to_string()).status();
    assert!(stopped.unwrap().success());
    console.child.wait().await.unwrap();
    assert_eq!(throttle(&cluster).await, [None, None]);

    let console = ConsoleProcess::start(&metadata, &logs.path().join("second")).await;
    assert_eq!(console.post(json!({"drain": [101]})).await.0, 202);
    let state = console.wait_for("the drain ends", |it| it["run"]["endedAt"].is_u64()).await;
    assert!(state["run"]["problem"].is_null() && state["run"]["stopped"].is_null(), "{state}");
    let topic = cluster.client().call(&api::topic("big").query(&LINEARIZABLE)).await.unwrap();
    assert_eq!(topic.partitions[0].replicas.iter().map(|id| id.0).collect::<Vec<_>>(), [103, 102]);
    assert_eq!(throttle(&cluster).await, [None, None]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_empty_does_not_count_a_deleted_replica_on_a_lost_disk() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 2)).await;
    let metadata = cluster.observer().urls().join(",");
    assert_eq!(run(&metadata, &["topic", "create", "orders", "--assignment", "101,102"]).await.exit, 0);
    cluster.wait_until_in_sync("orders").await;
    assert_eq!(run(&metadata, &["topic", "delete", "orders"]).await.exit, 0);
    let check = async |id| run(&metadata, &["broker", "check-empty", id]).await;
    assert_eq!(check("101").await.exit, 0, "broker 102 has all records");

    cluster.terminate("broker-102").await;
    fs::remove_dir_all(cluster.directory().join("broker-102")).unwrap();
    cluster.restart("broker-102").await;
    cluster.wait_until_ready().await;
    let needed = check("101").await;
    assert!(needed.exit == 1 && needed.stderr.contains("the deleted topic `orders`"), "{}", needed.stderr);
    assert_eq!(check("102").await.exit, 0);
}
