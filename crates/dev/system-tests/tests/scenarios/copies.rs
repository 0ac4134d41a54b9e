//! Searches and copies of records, and the names and units in the commands around them.

use std::collections::{BTreeMap, BTreeSet};

use common::PartitionId;
use http_api::{AlterTopicRequest, CreateTopicRequest};
use kafka_client::{
    ClusterError, ErrorCode, NewRecord, NewTopic, ProducerOptions, TransactionOptions, TransactionalProducer,
    producer::partition_of_key,
};
use metadata_client::api;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    producing::client,
    shell::{Shell, produce, run},
};

/// The time of the first record in `orders`: 2023-11-14T22:13:20Z.
const FIRST_TIMESTAMP_MS: i64 = 1_700_000_000_000;

/// The number of records in `orders`.
const ORDERS: usize = 600;

async fn start() -> (Cluster, Shell) {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    create(&cluster, &shell, "orders -p 6 --retention forever -c deletion.protection=true").await;
    let line = |n: usize| {
        let value = match n % 100 {
            97 => json!({"base64": "AP8="}),
            99 => Value::Null,
            _ => json!({"n": n, "paid": n.is_multiple_of(2)}),
        };
        let headers = json!([{"key": "n", "value": n}, {"key": "empty", "value": null}]);
        let timestamp = FIRST_TIMESTAMP_MS + i64::try_from(n).unwrap();
        let key = format!("user-{}", n % 30);
        format!("{}\n", json!({"key": key, "value": value, "headers": headers, "timestamp": timestamp}))
    };
    write_json(&shell, "orders", &(0..ORDERS).map(line).collect::<String>()).await;
    (cluster, shell)
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// Creates a topic, and waits until the broker knows it.
async fn create(cluster: &Cluster, shell: &Shell, args: &str) {
    run(shell, &words(&format!("topic create {args}"))).await;
    client(cluster).topic(words(args)[0]).await.unwrap();
}

async fn write_json(shell: &Shell, topic: &str, lines: &str) {
    let output = shell.run_with_input(&["produce", topic, "--json"], lines).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
}

async fn read(shell: &Shell, topic: &str) -> Vec<Value> {
    let output = run(shell, &["consume", topic, "--json"]).await;
    output.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Returns the records of each key in their order, without their positions.
async fn by_key(shell: &Shell, topic: &str) -> BTreeMap<String, Vec<Value>> {
    let mut keys: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for record in read(shell, topic).await {
        let contents = json!([record["value"], record["headers"], record["timestamp"]]);
        keys.entry(record["key"].to_string()).or_default().push(contents);
    }
    keys
}

/// Runs a command that must fail with `exit`. Returns its error.
async fn refused(shell: &Shell, command: &str, exit: i32) -> String {
    let output = shell.run(&words(command)).await;
    assert_eq!(output.exit, exit, "{command}: {}", output.stderr);
    output.stderr
}

fn command_for_the_rest(error: &str) -> &str {
    let (_, command) = error.split_once("to copy the rest, use `dmq ").expect(error);
    command.trim_end().trim_end_matches('`')
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_inherits_the_deny_acls_of_all_its_sources() {
    let (cluster, shell) = start().await;
    run(&shell, &words("topic copy orders first")).await;
    create(&cluster, &shell, "second").await;
    run(&shell, &words("topic copy first second")).await;
    let broker = cluster.client().call(&api::brokers()).await.unwrap().remove(0);
    let list = cluster.client().call(&api::acls(&access::AclFilter::default())).await.unwrap();
    assert!(broker.metadata_version >= Some(list.metadata_version), "the copy waits for the broker");
    let acls = list.acls;
    let mut sources: Vec<_> =
        acls.iter().map(|acl| (&*acl.resource_name, acl.source_topic().unwrap())).collect();
    sources.sort_unstable();
    assert_eq!(sources, [("first", "orders"), ("second", "first"), ("second", "orders")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_keeps_the_records_and_the_order_of_each_key() {
    let (cluster, shell) = start().await;
    let original = by_key(&shell, "orders").await;
    for (target, partitions) in [("same", 6), ("fewer --partitions 4", 4), ("more --partitions 7", 7)] {
        let summary = run(&shell, &words(&format!("topic copy orders {target} -o json"))).await.json();
        assert_eq!((&summary["records"], &summary["complete"]), (&json!(ORDERS), &json!(true)));
        let target = words(target)[0];
        assert_eq!(by_key(&shell, target).await, original, "{target}");
        for record in read(&shell, target).await {
            let expected = partition_of_key(record["key"].as_str().unwrap().as_bytes(), partitions);
            assert_eq!(record["partition"], json!(expected), "{target}");
        }
    }
    let settings = cluster.client().call(&api::topic("same")).await.unwrap().configs;
    assert_eq!(json!(settings), json!({"retention.ms": "-1", "retention.bytes": "-1"}));
    assert!(refused(&shell, "topic copy orders same", 2).await.contains("--append"));
    assert!(refused(&shell, "topic copy orders orders --append", 2).await.contains("onto itself"));

    let period = "--from 2023-11-14T22:13:20.100Z --until 2023-11-14T22:13:20.110Z";
    run(&shell, &words(&format!("topic copy orders part {period} --where value.paid=true"))).await;
    let part = run(&shell, &["consume", "part", "--format", "%T\\n"]).await;
    assert_eq!(part.sorted(), [100, 102, 104, 106, 108].map(|n| (FIRST_TIMESTAMP_MS + n).to_string()));

    create(&cluster, &shell, "narrow --retention forever -c max.message.bytes=1KB").await;
    run(&shell, &["topic", "copy", "orders", "narrow"]).await;
    create(&cluster, &shell, "piped -p 4 --retention forever").await;
    write_json(&shell, "piped", &run(&shell, &["consume", "orders", "--json"]).await.stdout).await;
    assert_eq!(by_key(&shell, "piped").await, original);
    only_committed_records_are_copied(&cluster, &shell).await;
}

async fn only_committed_records_are_copied(cluster: &Cluster, shell: &Shell) {
    create(cluster, shell, "payments --retention forever").await;
    let options = TransactionOptions { timeout: DEADLINE * 4, ..TransactionOptions::new("payer") };
    let producer = TransactionalProducer::init(client(cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    for value in ["aborted", "committed", "open"] {
        producer.begin().await.unwrap();
        let record = NewRecord {
            timestamp_ms: FIRST_TIMESTAMP_MS,
            key: None,
            value: Some(value.as_bytes()),
            headers: &[],
        };
        producer.send("payments", Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
        match value {
            "aborted" => producer.abort().await.unwrap(),
            "committed" => producer.commit().await.unwrap(),
            _ => {}
        }
    }
    let copied = run(shell, &["topic", "copy", "payments", "paid"]).await;
    assert!(copied.stderr.contains("ends at an open transaction"), "{}", copied.stderr);
    assert_eq!(run(shell, &["consume", "paid"]).await.stdout, "committed\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_copy_names_exactly_the_rest() {
    let (cluster, shell) = start().await;
    let original = by_key(&shell, "orders").await;
    create(&cluster, &shell, "slow -p 2 --retention forever").await;
    let child = shell.start(&words("topic copy orders slow --rate 1/s -o json"));
    eventually("the copy has begun", DEADLINE, async || {
        if read(&shell, "slow").await.is_empty() { Err("no record".to_owned()) } else { Ok(()) }
    })
    .await;
    produce(&shell, "orders", "after the end\n").await;
    kill(Pid::from_raw(child.id().unwrap().try_into().unwrap()), Signal::SIGINT).unwrap();
    let output = child.wait_with_output().await.unwrap();
    let summary = serde_json::from_slice::<Value>(&output.stdout).unwrap();
    let error = output.stderr;
    assert_eq!((output.status.code(), &summary["complete"]), (Some(1), &json!(false)));
    assert_eq!(summary["records"], read(&shell, "slow").await.len());
    let rest = command_for_the_rest(std::str::from_utf8(&error).unwrap());
    run(&shell, &words(rest.strip_suffix(" --rate 1").unwrap())).await;
    assert_eq!(by_key(&shell, "slow").await, original);

    // The records are larger than the default limit, and than what the copy decodes at once.
    create(&cluster, &shell, "large -c max.message.bytes=4MiB").await;
    create(&cluster, &shell, "small").await;
    let lines = format!("first\n{}", format!("{}\n", "x".repeat(3 << 20)).repeat(4));
    produce(&shell, "large", &lines).await;
    let error = refused(&shell, "topic copy large small", 1).await;
    assert!(error.contains("MESSAGE_TOO_LARGE") && error.contains("copied 1 record to `small`"), "{error}");
    assert!(error.contains("of `small`, or add --compression zstd"), "{error}");
    assert_eq!(command_for_the_rest(&error), "topic copy large small --resume 0:1-5");
    run(&shell, &words("topic copy large packed --compression zstd")).await;
    run(&shell, &words("topic copy packed unpacked")).await;
    assert!(run(&shell, &["consume", "unpacked"]).await.stdout == lines);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_fails_if_its_target_is_replaced() {
    let (cluster, shell) = start().await;
    create(&cluster, &shell, "copy").await;
    let child = shell.start(&words("topic copy orders copy --rate 100/s"));
    let pid = Pid::from_raw(child.id().unwrap().try_into().unwrap());
    eventually("the copy has begun", DEADLINE, async || {
        if read(&shell, "copy").await.is_empty() { Err("no record".to_owned()) } else { Ok(()) }
    })
    .await;
    kill(pid, Signal::SIGSTOP).unwrap();
    run(&shell, &words("topic delete copy")).await;
    create(&cluster, &shell, "copy").await;
    kill(pid, Signal::SIGCONT).unwrap();
    let output = child.wait_with_output().await.unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert!(error.contains("`copy` was deleted and created again"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn produce_names_the_lines_that_it_has_written() {
    let (cluster, shell) = start().await;
    // The first size is refused before the next line is sent, the second one only later.
    for (topic, bytes) in [("stopped", 200_000), ("pipelined", 60_000)] {
        create(&cluster, &shell, &format!("{topic} -p 3 -c max.message.bytes=50000")).await;
        let line = |n| if n == 3 { "x".repeat(bytes) + "\n" } else { format!("{n}\n") };
        std::fs::write(shell.directory().join("input"), (1..=300).map(line).collect::<String>()).unwrap();
        let error = refused(&shell, &format!("produce {topic} --file input"), 1).await;
        let saved = error
            .split_once("all are listed in ")
            .map(|(_, path)| std::fs::read_to_string(path.trim()).unwrap());
        let shown = error.split_once(&format!("to `{topic}`: line")).map_or("", |(_, lines)| lines);
        let listed = saved.as_deref().map_or(shown, |all| all.trim_start_matches("line"));
        let ranges =
            listed.split([',', ' ', 's', '\n']).filter(|range| !range.is_empty()).flat_map(|range| {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                first.parse::<u32>().unwrap()..=last.parse().unwrap()
            });
        let stored = run(&shell, &["consume", topic]).await.stdout;
        let stored = BTreeSet::from_iter(stored.lines().map(|line| line.parse().unwrap()));
        assert_eq!(BTreeSet::from_iter(ranges), stored, "{error}");
        assert!(topic == "pipelined" || stored == [1, 2].into(), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tombstone_reaches_each_partition_that_has_the_key() {
    let (cluster, shell) = start().await;
    create(&cluster, &shell, "users -p 6 -c cleanup.policy=compact").await;
    for (partition, line) in [(1, "ann:1"), (4, "ann:2"), (5, "bob:3")] {
        shell.run_with_input(&words(&format!("produce users -K : -p {partition}")), line).await;
    }
    let written = run(&shell, &words("produce users --key ann --tombstone -o json")).await.json();
    assert_eq!(written["records"], 2);
    assert_eq!(run(&shell, &words("consume users --latest-per-key")).await.stdout, "bob\t3\n");
    let wide = run(&shell, &words("consume users --key bob -o wide")).await.stdout;
    assert!(wide.contains("partition=5 offset=0 time=20") && wide.contains("key=bob"), "{wide}");
    let absent = run(&shell, &words("produce users --key eve --tombstone")).await.stderr;
    assert!(absent.contains("no value with the key `eve`"), "{absent}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn searches_names_and_units() {
    let (cluster, shell) = start().await;
    let find = async |options: &str| {
        let found = run(&shell, &words(&format!("consume orders --format %h\\n {options}"))).await;
        let number = |line: &str| line.strip_prefix("n=")?.split(',').next()?.parse::<usize>().ok();
        let mut numbers: Vec<usize> = found.stdout.lines().filter_map(number).collect();
        numbers.sort_unstable();
        numbers
    };
    assert_eq!(find("--grep :42,").await, [42]);
    assert_eq!(find("--where value.n>=594 --where value.paid=true").await, [594, 596, 598]);
    assert_eq!(find("--where header.n<70 --key user-1").await, [1, 31, 61]);
    assert_eq!(find("--where value.n<50 --tail 2").await, [48, 49]);
    assert_eq!(find("--where value.n<50 --from 2023-11-14T22:13:20.048Z").await, [48, 49]);
    assert_eq!(find("--where value.n=7 --follow --limit 1").await, [7]);
    assert_eq!(find("--where value.n=7 --group billing").await, [7]);
    assert!(find("--group billing").await.is_empty(), "the group has processed the other records");
    assert!(run(&shell, &words("consume orders --grep nothing")).await.stderr.contains("no record of"));
    assert!(refused(&shell, "consume orders --where total", 2).await.contains("--grep"));

    create(&cluster, &shell, "numbers -p 6").await;
    let numbers: String = (0..600).map(|number| format!("{number}\n")).collect();
    let written = shell.run_with_input(&words("produce numbers -o json"), &numbers).await.json();
    let counts: Vec<_> = written["partitions"].as_array().unwrap().iter().map(|it| &it["records"]).collect();
    assert_eq!(counts, [100; 6]);
    for (options, input, warns) in [("", "ann:", true), (" -p 0", "ann:", false), ("", "ann:1", false)] {
        let command = format!("produce numbers -K : --empty-as-null{options}");
        let stderr = shell.run_with_input(&words(&command), input).await.stderr;
        assert_eq!(stderr.contains("only in its own partition"), warns, "{command}: {stderr}");
    }

    run(&shell, &words("job queue emails --create")).await;
    for (command, name) in [
        ("consume order", "orders"),
        ("topic describe Orders", "orders"),
        ("topic delete odrers", "orders"),
        ("group describe biling", "billing"),
        ("job schedules email", "emails"),
    ] {
        let error = refused(&shell, command, 1).await;
        assert!(error.contains(&format!("did you mean `{name}`?")), "{command}: {error}");
    }
    assert!(!run(&shell, &words("topic list -o json")).await.stdout.contains("__consumer_offsets"));
    assert!(run(&shell, &words("topic list --all")).await.stdout.contains("__consumer_offsets"));
    assert!(shell.run(&words("cluster status")).await.stdout.contains("2 topics (and "));
    only_rest_accepts_units(&cluster).await;
}

async fn only_rest_accepts_units(cluster: &Cluster) {
    let configs = BTreeMap::from([("retention.ms".to_owned(), "7d".to_owned())]);
    let topic = NewTopic { name: "weekly".to_owned(), configs: configs.clone(), ..NewTopic::default() };
    let refused = client(cluster).create_topic(&topic).await;
    assert!(
        matches!(refused, Err(ClusterError::Refused { code: ErrorCode::INVALID_CONFIG, .. })),
        "{refused:?}"
    );

    let num_partitions = Some(1);
    let replication_factor = Some(1);
    let request = CreateTopicRequest {
        topic_name: topic.name,
        num_partitions,
        replication_factor,
        configs,
        assignments: None,
    };
    cluster.client().call(&api::create_topic(&request)).await.unwrap();
    let configs = [("segment.bytes".to_owned(), Some("1.5GB".to_owned()))].into();
    let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
    let stored = cluster.client().call(&api::alter_topic("weekly", &request)).await.unwrap().configs;
    assert_eq!(json!(stored), json!({"retention.ms": "604800000", "segment.bytes": "1500000000"}));
}
