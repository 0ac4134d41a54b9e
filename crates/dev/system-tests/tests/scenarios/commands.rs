//! The commands for operators: results, messages and exit codes.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, ExitStatus, Stdio},
};

use common::PartitionId;
use kafka_client::{NewRecord, ProducerOptions, TransactionError, TransactionOptions, TransactionalProducer};
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{dmq, producing::client, shell::CommandOutput};

pub(super) async fn run(metadata: &str, args: &[&str]) -> CommandOutput {
    output_of(Command::new(dmq()), metadata, args).await
}

async fn run_lab(metadata: &str, args: &[&str]) -> CommandOutput {
    output_of(Command::new(testkit::dmq_lab()), metadata, args).await
}

async fn output_of(mut command: Command, metadata: &str, args: &[&str]) -> CommandOutput {
    command.args(args).env("DMQ_METADATA", metadata);
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    CommandOutput {
        exit: output.status.code().unwrap(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_for_operators() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let metadata = cluster.observer().urls().join(",");
    topics(&metadata).await;
    settings_of_groups(&metadata).await;
    groups(&metadata).await;
    transactions(&cluster, &metadata).await;
    views(&metadata).await;
    queues(&metadata).await;
    share_groups(&cluster, &metadata).await;

    let audit = ["topic", "create", "audit", "-p", "1", "-c", "min.insync.replicas=3"];
    assert_eq!(run(&metadata, &audit).await.exit, 0);
    cluster.kill("broker-103").await;
    let expected = [
        "broker 103 is OFFLINE",
        "audit: writes with acks=all are refused in 1 partition (2 replicas in sync, 3 required)",
        "dmq topic config audit -c min.insync.replicas=2",
    ];
    eventually("the status reports the missing broker and its effects", DEADLINE, async || {
        let output = run(&metadata, &["cluster", "status"]).await;
        let is_complete = expected.iter().all(|text| output.stdout.contains(text));
        if output.exit == 1 && is_complete { Ok(()) } else { Err(output.stdout) }
    })
    .await;
    for (id, exit, answer) in [
        ("101", 1, "broker 101 must not be stopped now: "),
        ("103", 0, "broker 103 can be stopped: it is already OFFLINE"),
        ("1", 0, "metadata node 1 can be stopped: 2 of 3 metadata nodes remain"),
    ] {
        let output = run(&metadata, &["node", "can-stop", id]).await;
        assert!(output.exit == exit && output.stdout.starts_with(answer), "{}", output.stdout);
    }
    assert_eq!(run(&metadata, &["node", "can-stop", "999"]).await.exit, 1);
    let logs = run(&metadata, &["logs", "1", "--event", "raft.leader", "-o", "json"]).await.json();
    assert_eq!(logs[0]["event"], "raft.leader", "{logs}");
    assert_eq!(run(&metadata, &["logs", "999"]).await.exit, 1);
    let diff = run(&metadata, &["metadata", "diff", "-o", "json"]).await.json();
    let mut changes = diff["changes"].as_array().unwrap().iter();
    assert!(changes.any(|change| change["subject"] == "topic:audit"), "{diff}");
}

/// The default addresses include two nodes that a cluster of one node does not have.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_one_node_is_healthy() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let metadata = format!("{},http://127.0.0.1:1,http://127.0.0.1:2", cluster.observer().urls().join(","));
    eventually("the cluster is healthy", DEADLINE, async || {
        match run(&metadata, &["cluster", "status"]).await {
            CommandOutput { exit: 0, stdout, .. }
                if stdout.contains("healthy: 1 metadata node, 1 broker") =>
            {
                Ok(())
            }
            output => Err(output.stdout),
        }
    })
    .await;
    let broker = cluster.local().members().into_iter().find(|member| member.name == "broker-101").unwrap();
    lag_of_groups(&metadata, &broker.url).await;
    clients_and_the_past(&metadata).await;
}

/// Finds the writer of the records in `jobs`, checks the connections, and shows earlier metadata.
async fn clients_and_the_past(metadata: &str) {
    let writers = run(metadata, &["topic", "producers", "jobs", "-o", "json"]).await.json();
    assert_eq!(writers["writers"][0]["producer"]["clientId"], "dmq-broker-101-gateway", "{writers}");
    let trace = run(metadata, &["topic", "producers", "jobs", "--record", "0:1", "-o", "json"]).await.json();
    assert_eq!(trace["producer"], writers["writers"][0]["producer"]);
    assert_eq!(trace["confirmedBy"][0]["brokerId"], 101, "{trace}");
    assert!(trace["committedAfterUs"].as_u64() >= trace["confirmedBy"][0]["afterUs"].as_u64(), "{trace}");
    assert!(run(metadata, &["cluster", "clients"]).await.stdout.starts_with("CLIENT "));
    let diagnosis = run(metadata, &["doctor"]).await;
    assert!(
        diagnosis.exit == 0 && diagnosis.stdout.contains("can use listener PLAINTEXT at "),
        "{}",
        diagnosis.stdout
    );
    let now = run(metadata, &["metadata", "show", "-o", "json"]).await.json();
    let first = run(metadata, &["metadata", "show", "--at", "0", "-o", "json"]).await.json();
    assert!(now["topics"].as_array().unwrap().iter().any(|topic| topic["topicName"] == "jobs"), "{now}");
    assert_eq!((&first["version"], &first["topics"]), (&json!(0), &json!([])));
}

/// Lists a group that has not read two records.
async fn lag_of_groups(metadata: &str, broker: &str) {
    assert_eq!(run(metadata, &["topic", "create", "jobs", "-p", "1"]).await.exit, 0);
    let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
    let records = json!({"records": [{"value": 1}, {"value": 2}]});
    let written = http.post(format!("{broker}/api/v1/topics/jobs/records")).json(&records).send().await;
    assert_eq!(written.unwrap().status(), 200);
    let reset = ["group", "reset", "billing", "--to", "earliest", "--topic", "jobs", "--execute"];
    assert_eq!(run(metadata, &reset).await.exit, 0);
    eventually("the list contains the lag", DEADLINE, async || {
        let output = run(metadata, &["group", "list", "-o", "json"]).await;
        // On a slow machine, the coordinators can still load their state.
        if output.exit != 0 {
            return Err(output.stderr);
        }
        let listed = output.json();
        let has_lag = listed[0]["lag"] == 2 && listed[0]["lagMs"].is_i64();
        if has_lag { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
    let (first, status) = watch_once(metadata, &["group", "list"]).await;
    assert!(first.starts_with("GROUP ") && first.contains(" LAG "), "{first:?}");
    assert!(status.success(), "{status}");
}

async fn topics(metadata: &str) {
    let args = ["topic", "create", "orders", "-p", "4", "-c", "retention.ms=60000", "-o", "json"];
    let created = run(metadata, &args).await;
    assert_eq!(created.json()["numPartitions"], 4);
    assert_eq!(created.json()["replicationFactor"], 3);
    assert!(created.stderr.contains("created topic `orders`"), "{}", created.stderr);

    let again = run(metadata, &["topic", "create", "orders"]).await;
    assert_eq!((again.exit, again.stdout.as_str()), (1, ""));
    assert!(again.stderr.contains("TOPIC_ALREADY_EXISTS"), "{}", again.stderr);

    let list = run(metadata, &["topic", "list"]).await;
    assert!(list.stdout.starts_with("TOPIC ") && list.stdout.contains("retention.ms=1m"), "{}", list.stdout);
    let existing = run(metadata, &["topic", "create", "orders", "--if-not-exists"]).await;
    assert_eq!((existing.stdout.as_str(), existing.stderr.lines().count()), ("", 1), "{}", existing.stderr);
    let altered =
        run(metadata, &["topic", "alter", "orders", "-p", "6", "--reset", "retention.ms", "-o", "json"]);
    let altered = altered.await.json();
    assert_eq!((&altered["numPartitions"], &altered["configs"]), (&6.into(), &json!({})));
    assert_eq!(run(metadata, &["topic", "alter", "orders"]).await.exit, 2);
    eventually("replicas and offsets of six partitions", DEADLINE, async || {
        let described = run(metadata, &["topic", "describe", "orders"]).await.stdout;
        let parts: Vec<usize> = described.split("\n\n").map(|part| part.lines().count()).collect();
        if parts == [8, 8] && described.contains("\ntotal ") { Ok(()) } else { Err(described) }
    })
    .await;
    leaders_and_replicas(metadata).await;
    let deleted = run(metadata, &["topic", "delete", "orders"]).await.stderr;
    assert!(deleted.contains("undo within 24 h: `dmq topic restore orders`"), "{deleted}");
    assert_eq!(run(metadata, &["topic", "describe", "orders"]).await.exit, 1);
}

/// Changes preferred leaders, which moves no data.
async fn leaders_and_replicas(metadata: &str) {
    let described = run(metadata, &["topic", "describe", "orders", "-o", "json"]).await.json();
    let mut replicas: Vec<i64> = described["partitions"][0]["replicas"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_i64().unwrap())
        .collect();
    let fewer = run(metadata, &["topic", "reassign", &format!("orders:0={}", replicas[0])]).await;
    assert!(fewer.exit == 1 && fewer.stderr.contains("replicas to 1"), "{}", fewer.stderr);
    replicas.rotate_left(1);
    let ids = replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let partly = run(metadata, &["topic", "reassign", &format!("orders:0={ids}"), "orders:99=101"]).await;
    assert!(partly.exit == 1 && partly.stderr.contains("nothing was changed"), "{}", partly.stderr);
    let unchanged = run(metadata, &["topic", "describe", "orders", "-o", "json"]).await.json();
    assert_eq!(unchanged["partitions"][0]["replicas"][1], replicas[0]);
    let moved = run(metadata, &["topic", "reassign", &format!("orders:0={ids}"), "-o", "json"]).await.json();
    assert_eq!(moved["results"][0]["state"]["replicas"], json!(replicas));
    assert_eq!(run(metadata, &["topic", "reassignments", "-o", "json"]).await.json(), json!([]));
    let elected = run(metadata, &["topic", "elect", "orders:0", "-o", "json"]).await.json();
    assert_eq!(elected["results"][0]["leader"], replicas[0]);
    let unclean = run(metadata, &["topic", "elect", "orders", "--unclean"]).await;
    assert!(unclean.stdout.contains("NOT_NEEDED"), "{}", unclean.stdout);
    let cancelled = run(metadata, &["topic", "cancel-reassign", "orders:0"]).await;
    assert_eq!(cancelled.exit, 1);
    assert!(cancelled.stdout.contains("NO_REASSIGNMENT_IN_PROGRESS"), "{}", cancelled.stdout);
    assert_eq!(run(metadata, &["topic", "reassign", "orders=101"]).await.exit, 2);
}

async fn settings_of_groups(metadata: &str) {
    let config = async |args: &[&str]| run(metadata, &[&["group", "config", "billing"], args].concat()).await;
    assert_eq!(config(&[]).await.stdout, "no overrides\n");
    let session = "consumer.session.timeout.ms";
    let set = config(&["-c", &format!("{session}=50000"), "-o", "json"]).await.json();
    assert_eq!((&set["groupId"], &set["configs"][session]), (&"billing".into(), &"50000".into()));
    assert!(config(&[]).await.stdout.contains(session));
    let refused = config(&["-c", &format!("{session}=1")]).await;
    assert_eq!((refused.exit, refused.stdout.as_str()), (1, ""));
    assert!(refused.stderr.contains("must be at least 45000"), "{}", refused.stderr);
    assert_eq!(config(&["--reset", session]).await.stdout, "no overrides\n");
}

/// Creates, describes and deletes a group.
async fn groups(metadata: &str) {
    assert_eq!(run(metadata, &["topic", "create", "jobs", "-p", "2"]).await.exit, 0);
    let reset = ["group", "reset", "billing", "--to", "earliest", "--topic", "jobs"];
    eventually("the dry run shows the new offsets", DEADLINE, async || {
        match run(metadata, &reset).await {
            output if output.exit == 0 => {
                assert!(output.stderr.starts_with("Dry run."), "{}", output.stderr);
                let execution = format!("  dmq {} --execute\n", reset.join(" "));
                assert!(output.stderr.ends_with(&execution), "{}", output.stderr);
                assert_eq!(output.stdout.lines().count(), 3, "{}", output.stdout);
                Ok(())
            }
            // The partitions may have no leaders yet.
            output => Err(output.stderr),
        }
    })
    .await;
    assert_eq!(run(metadata, &["group", "describe", "billing"]).await.exit, 1);
    assert_eq!(run(metadata, &[&reset[..], &["--execute"]].concat()).await.exit, 0);
    let listed = run(metadata, &["group", "list", "--prefix", "bill", "-o", "json"]).await.json();
    assert_eq!(listed[0]["groupId"], "billing");
    let described = run(metadata, &["group", "describe", "billing"]).await;
    assert!(described.stdout.starts_with("group billing  no members for "), "{}", described.stdout);
    let (first, status) = watch_once(metadata, &["group", "describe", "billing"]).await;
    assert!(first.starts_with("group billing  no members for "), "no terminal codes: {first:?}");
    assert!(status.success(), "{status}");
    assert_eq!(run(metadata, &["group", "delete", "billing"]).await.exit, 0);
    let again = run(metadata, &["group", "delete", "billing"]).await;
    assert_eq!(again.exit, 1);
    assert!(again.stderr.contains("UNKNOWN_GROUP"), "{}", again.stderr);
}

/// A misspelled name does not create a queue.
async fn queues(metadata: &str) {
    for args in [&["job", "queue", "mial"][..], &["job", "queue", "mial", "--paused", "true"]] {
        let output = run(metadata, args).await;
        assert!(output.exit == 1 && output.stderr.contains("UNKNOWN_QUEUE"), "{}", output.stderr);
    }
    let created = run(metadata, &["job", "queue", "mail", "--create", "-o", "json"]).await.json();
    assert_eq!((&created[0]["name"], &created[0]["paused"]), (&json!("mail"), &json!(false)));
    let paused = run(metadata, &["job", "queue", "mail", "--paused", "true", "-o", "json"]).await.json();
    assert_eq!(paused[0]["paused"], true);
    let shown = run(metadata, &["job", "queue", "mail", "-o", "json"]).await.json();
    assert_eq!(shown[0]["paused"], true);
    let bench = ["bench", "jobs", "--seconds", "1", "--delayed", "200", "-o", "json"];
    let measured = run_lab(metadata, &bench).await.json();
    let figures = measured["figures"].as_array().unwrap();
    assert!(figures.len() == 3 && figures.iter().all(|figure| figure["n"] != 0), "{measured}");
    assert_eq!((&figures[2]["n"], &figures[2]["refused"]), (&json!(200), &json!(0)), "never early");
    let listed = run(metadata, &["job", "list", "-o", "json"]).await.json();
    assert_eq!(listed.as_array().map(Vec::len), Some(1), "{listed}");
}

/// Returns the Kafka addresses of all brokers.
fn bootstrap(cluster: &Cluster) -> String {
    let brokers = cluster.config().brokers.iter();
    let addresses = brokers.filter_map(|broker| Some(format!("{}:{}", broker.host, broker.kafka_port?)));
    addresses.collect::<Vec<_>>().join(",")
}

async fn share_groups(cluster: &Cluster, metadata: &str) {
    let bootstrap = bootstrap(cluster);
    let bench =
        ["bench", "share-groups", "--bootstrap", bootstrap.as_str(), "--consumers", "3", "--partitions", "2"];
    let load = ["--records", "500", "--rate", "100", "--seconds", "1", "-o", "json"];
    let measured = run_lab(metadata, &[&bench[..], &load[..]].concat()).await.json();
    let figures = measured["figures"].as_array().unwrap();
    assert!(figures.len() == 2 && figures.iter().all(|figure| figure["refused"] == 0), "{measured}");
    assert_eq!(figures[1]["n"], 100, "each record is acknowledged once");

    let bench =
        ["bench", "transactions", "--bootstrap", &bootstrap, "--parts", "sequential", "--seconds", "1"];
    assert_eq!(run_lab(metadata, &bench).await.exit, 0);
    let topics = run(metadata, &["topic", "list"]).await.stdout;
    assert!(!topics.contains("bench-"), "benchmarks delete their topics: {topics}");
}

/// Lists a transaction, then aborts it in one partition and completely.
async fn transactions(cluster: &Cluster, metadata: &str) {
    let bootstrap = bootstrap(cluster);
    let command = async |args: &[&str]| {
        let options = ["--bootstrap", bootstrap.as_str(), "-o", "json"];
        run(metadata, &[&["transaction"][..], args, &options[..]].concat()).await
    };
    let options = TransactionOptions::new("copier");
    let producer = TransactionalProducer::init(client(cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    producer.begin().await.unwrap();
    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(b"job"), headers: &[] };
    let delivery = producer.send("jobs", Some(PartitionId(0)), &record).await.unwrap();
    let start_offset = delivery.acked().await.unwrap().offset.unwrap().to_string();

    let listed = command(&["list", "--state", "Ongoing"]).await.json();
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(listed[0]["transactionalId"], "copier");
    for (group, position) in [("waiting", "earliest"), ("ahead", "latest")] {
        run(metadata, &["group", "reset", group, "--topic", "jobs", "--to", position, "--execute"]).await;
    }
    let wide = run(metadata, &["transaction", "list", "--bootstrap", &bootstrap, "-o", "wide"]).await.stdout;
    assert!(wide.contains(" AGE ") && wide.contains(" jobs:0 "), "{wide}");
    assert!(wide.contains("waiting") && !wide.contains("ahead"), "{wide}");
    let described = command(&["describe", "copier"]).await.json();
    assert_eq!(described["partitions"], json!([{"topic": "jobs", "partition": 0}]));
    assert_eq!(command(&["describe", "unknown"]).await.exit, 1);
    // The transaction is not hanging, because its coordinator has stored it.
    assert_eq!(command(&["find-hanging", "--idle-for", "0"]).await.json(), json!([]));

    let abort_in_partition = ["abort", "--partition", "jobs:0", "--start-offset", start_offset.as_str()];
    let aborted = command(&abort_in_partition).await;
    assert_eq!(aborted.exit, 0, "{}", aborted.stderr);
    assert_eq!(command(&abort_in_partition).await.exit, 1);
    let aborted = command(&["abort", "copier"]).await;
    assert_eq!(aborted.exit, 0, "{}", aborted.stderr);
    assert_eq!(command(&["abort", "copier"]).await.exit, 1);
    let refused = producer.commit().await;
    assert!(matches!(refused, Err(TransactionError::Fenced(_))), "{refused:?}");

    let consume = ["consume", "jobs", "--bootstrap", bootstrap.as_str()];
    assert_eq!(run(metadata, &consume).await.stdout, "job\n");
    let committed = run(metadata, &[&consume[..], &["--read-committed"]].concat()).await;
    assert_eq!((committed.exit, committed.stdout.as_str()), (0, ""), "{}", committed.stderr);
}

/// Reads the first line of `--watch` and closes the pipe, like `head -1`. Returns the line and the
/// exit status.
async fn watch_once(metadata: &str, args: &[&str]) -> (String, ExitStatus) {
    let mut command = Command::new(dmq());
    command.args(args).arg("--watch").env("DMQ_METADATA", metadata).stdout(Stdio::piped());
    let watch = move || {
        let mut child = command.spawn().unwrap();
        let mut first = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut first).unwrap();
        (first, child.wait().unwrap())
    };
    tokio::task::spawn_blocking(watch).await.unwrap()
}

async fn views(metadata: &str) {
    let history = run(metadata, &["metadata", "history", "--topic", "orders", "-o", "json"]).await.json();
    let kinds: Vec<&str> = history.as_array().unwrap().iter().map(|e| e["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds.first(), Some(&"TOPIC_DELETED"), "{kinds:?}");
    assert_eq!(kinds.last(), Some(&"TOPIC_CREATED"), "{kinds:?}");
    assert!(run(metadata, &["metadata", "history"]).await.stdout.contains("Broker 101 started"));
    selected_history(metadata).await;

    let brokers = run(metadata, &["broker", "list", "-o", "json"]).await.json();
    assert_eq!(brokers.as_array().unwrap().len(), 3);
    assert_eq!(run(metadata, &["broker", "ls", "-o", "yaml"]).await.stdout.matches("brokerId: ").count(), 3);
    let wide = run(metadata, &["broker", "list", "-o", "wide"]).await.stdout;
    assert!(wide.lines().next().unwrap().ends_with("INCARNATION"), "{wide}");
    let (first, status) = watch_once(metadata, &["broker", "list"]).await;
    assert!(first.starts_with("BROKER  STATUS") && status.success(), "{first:?} {status}");
    let broker = run(metadata, &["broker", "describe", "101"]).await;
    assert!(broker.stdout.contains("follows controller"), "{}", broker.stdout);

    eventually("one node leads", DEADLINE, async || {
        let nodes = run(metadata, &["raft", "status", "-o", "json"]).await.json();
        let leaders = nodes.as_array().unwrap().iter().filter(|node| node["status"]["isLeader"] == true);
        if leaders.count() == 1 { Ok(()) } else { Err(nodes) }
    })
    .await;
    assert_eq!(
        run(metadata, &["raft", "members", "list", "-o", "json"]).await.json().as_array().unwrap().len(),
        3
    );
    let log = run(metadata, &["raft", "log", "--from", "1", "--limit", "5", "-o", "json"]).await.json();
    assert_eq!(log[0]["index"], 1);
    let moved = run(metadata, &["raft", "members", "transfer"]).await;
    assert_eq!(moved.exit, 0, "{}", moved.stderr);

    // It takes a moment until all nodes know the new leader.
    eventually("the cluster is healthy again", DEADLINE, async || {
        match run(metadata, &["cluster", "status"]).await {
            status if status.exit == 0 => Ok(()),
            status => Err(status.stdout),
        }
    })
    .await;
    let unreachable = run("http://127.0.0.1:1", &["topic", "list", "--timeout", "1"]).await;
    assert_eq!((unreachable.exit, unreachable.stdout.as_str()), (4, ""));
    assert_eq!(run(metadata, &["topic", "list", "--no-such-flag"]).await.exit, 2);
}

/// Selects changes by time and author. Compares only the oldest ones, because the cluster can add
/// others.
async fn selected_history(metadata: &str) {
    let history = async |args: &[&str]| {
        let args = [&["metadata", "history", "--limit", "1000", "-o", "json"], args].concat();
        run(metadata, &args).await.json().as_array().unwrap().clone()
    };
    let all = history(&[]).await;
    assert_eq!(history(&["--since", "1d"]).await.last(), all.last());
    assert_eq!(history(&["--since", "2100-01-01"]).await.len(), 0);
    let by_broker = |entry: &&Value| entry["author"] == "broker:101";
    let selected = history(&["--author", "broker:101"]).await;
    assert!(!selected.is_empty() && selected.iter().all(|entry| by_broker(&entry)), "{selected:?}");
    assert_eq!(selected.last(), all.iter().rfind(by_broker));
    let newest = history(&["--author", "broker:101", "--since", "1d"]).await;
    assert_eq!(newest.last(), selected.last());
}
