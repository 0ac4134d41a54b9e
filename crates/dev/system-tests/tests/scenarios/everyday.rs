//! Records and settings in detail: `dmq produce`, `consume` and `topic config`.

mod developers;

use std::path::Path;

use metadata_client::api;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    time::timeout,
};

use crate::{
    dmq,
    shell::{Shell, produce, run},
};

/// The name of a file with JSON lines.
pub(super) const ORDERS: &str = "orders.json";

/// The time of the first record in `events`: 2023-11-14T22:13:20Z.
const FIRST_TIMESTAMP_MS: i64 = 1_700_000_000_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_and_settings() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    keys(&shell).await;
    last_records(&shell).await;
    last_of_many_partitions(&shell).await;
    old_records(&shell).await;
    groups(&shell).await;
    settings(&shell).await;
    developers::run_tasks(&shell).await;
}

/// The reason for retries is printed before the time for them is over.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_write_is_explained_while_it_is_retried() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 2)).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders", "-r", "2", "-c", "min.insync.replicas=2"]).await;
    // A log that is first opened after the other replica has left waits for a comparison with it.
    produce(&shell, "orders", "first\n").await;
    cluster.terminate("broker-102").await;
    eventually("one replica is in sync", DEADLINE, async || {
        let topic = cluster.client().call(&api::topic("orders")).await.map_err(|error| error.to_string())?;
        let is_alone = topic.partitions.iter().all(|partition| partition.isr.len() == 1);
        if is_alone { Ok(()) } else { Err(format!("{:?}", topic.partitions)) }
    })
    .await;
    // Until the leader knows this too, it appends the record and waits for the other replica.
    cluster.wait_for_metadata().await;
    let refused = shell.run_with_input(&["produce", "orders", "--delivery-timeout", "8s"], "hello\n").await;
    assert_eq!(refused.exit, 1, "{}", refused.stderr);
    let (before, _) = refused.stderr.split_once("was not written").expect("the final error");
    assert!(before.contains("still trying: orders-0: NOT_ENOUGH_REPLICAS"), "{}", refused.stderr);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trim_fails_until_all_replicas_that_can_lead_have_confirmed_it() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 2)).await;
    let shell = Shell::new(&mut cluster);
    // Broker 102 must be the follower. A new leader may be unable to list its offsets (KIP-207).
    run(&shell, &["topic", "create", "orders", "--assignment", "101,102", "-c", "min.insync.replicas=2"])
        .await;
    produce(&shell, "orders", "a\nb\n").await;
    cluster.terminate("broker-102").await;
    let trim = ["topic", "trim", "orders", "--before-offset", "1", "--execute"];
    for attempt in ["first", "second"] {
        let refused = shell.run(&trim).await;
        assert!(
            refused.exit == 1 && refused.stderr.contains("not all replicas"),
            "{attempt}: {}",
            refused.stderr
        );
    }
    cluster.restart("broker-102").await;
    cluster.wait_until_in_sync("orders").await;
    run(&shell, &trim).await;
}

/// Writes 60 JSON lines to the file [`ORDERS`]. Their ids are the numbers from 0.
pub(super) fn write_orders(directory: &Path) {
    let lines: String = (0..60).map(|id| format!("{{\"id\":{id}, \"price\":19.90}}\n")).collect();
    std::fs::write(directory.join(ORDERS), lines).unwrap();
}

/// Many records have the same timestamp, but the last line is among the last records.
async fn last_of_many_partitions(shell: &Shell) {
    run(shell, &["topic", "create", "lines", "-p", "6"]).await;
    let lines: String = (0..1000).map(|number| format!("line {number}\n")).collect();
    produce(shell, "lines", &lines).await;
    let last = run(shell, &["consume", "lines", "--tail", "10"]).await;
    assert_eq!(last.sorted().len(), 10);
    assert!(last.stdout.contains("line 999\n"), "{}", last.stdout);
    // A negative offset selects the last records of each partition.
    let last = run(shell, &["consume", "lines", "--offset", "-1"]).await;
    assert!((1..=6).contains(&last.sorted().len()), "{}", last.stdout);
    assert!(last.stdout.contains("line 999\n"), "{}", last.stdout);
}

/// Takes keys from a field of JSON lines, and finds the records of a key.
async fn keys(shell: &Shell) {
    assert_eq!(shell.run(&["topic", "create", "orders", "-p", "4"]).await.exit, 0);
    write_orders(shell.directory());
    let produced =
        shell.run(&["produce", "orders", "--file", ORDERS, "--key-field", "id", "-o", "json"]).await;
    assert_eq!(produced.exit, 0, "{}", produced.stderr);
    assert_eq!(serde_json::from_str::<Value>(&produced.stdout).unwrap()["records"], 60);
    // The default partition of this key is 0.
    let other = ["produce", "orders", "--partition", "1", "--key-separator", "\\t"];
    assert_eq!(shell.run_with_input(&other, "42\tmoved\n").await.exit, 0);

    let find = async |args: &[&str]| {
        shell.run(&[&["consume", "orders", "--format", "%k|%s\\n", "--key"], args].concat()).await
    };
    let found = find(&["42"]).await;
    assert_eq!(found.stdout, "42|{\"id\":42, \"price\":19.90}\n42|moved\n", "{}", found.stderr);
    assert!(found.stderr.contains("searched partition 0"), "{}", found.stderr);
    assert!(found.stderr.contains("3 other partitions"), "{}", found.stderr);
    let first = find(&["42", "-n", "1"]).await;
    assert_eq!((first.stdout.lines().count(), first.stderr.as_str()), (1, ""));
    assert_eq!(find(&["42", "--tail", "1"]).await.stdout, "42|moved\n");
    let absent = find(&["no such key"]).await;
    assert_eq!((absent.exit, absent.stdout.as_str()), (0, ""));
    assert!(absent.stderr.contains("has no record with the key `no such key`"), "{}", absent.stderr);

    let missing = shell.run(&["produce", "orders", "--file", ORDERS, "--key-field", "sku"]).await;
    assert_eq!((missing.exit, missing.stdout.as_str()), (1, ""));
    assert!(missing.stderr.contains("line 1: the key field `sku` is missing"), "{}", missing.stderr);
    assert_eq!(shell.run(&["produce", "orders", "--file", "no-such-file"]).await.exit, 2);
    std::fs::write(shell.directory().join("logo.png"), b"\x89PNG\r\n\x1a\n\0\0").unwrap();
    let binary = shell.run(&["produce", "orders", "--file", "logo.png"]).await;
    assert_eq!((binary.exit, binary.stdout.as_str()), (2, ""));
    assert!(binary.stderr.contains("add --whole-file"), "{}", binary.stderr);
    let file_only = shell.run(&["produce", ORDERS]).await;
    assert_eq!((file_only.exit, file_only.stdout.as_str()), (1, ""));
    assert!(file_only.stderr.contains("`dmq produce TOPIC --file orders.json`"), "{}", file_only.stderr);
}

/// Reads the last records of all partitions, and records from a time on.
async fn last_records(shell: &Shell) {
    let create = ["topic", "create", "events", "--partitions", "3", "--retention", "forever"];
    assert_eq!(shell.run(&create).await.exit, 0);
    let line = |n: i64| {
        let record = json!({"value": n, "partition": n % 3, "timestamp": FIRST_TIMESTAMP_MS + n});
        format!("{record}\n")
    };
    let lines: String = (0..9).map(line).collect();
    assert_eq!(shell.run_with_input(&["produce", "events", "--json"], &lines).await.exit, 0);
    assert_eq!(shell.run(&["consume", "events", "--tail", "4"]).await.stdout, "5\n6\n7\n8\n");
    assert_eq!(shell.run(&["consume", "events", "--tail", "100"]).await.stdout.lines().count(), 9);
    let later = shell.run(&["consume", "events", "--from", "2023-11-14T22:13:20.005Z"]).await;
    assert_eq!(later.sorted(), ["5", "6", "7", "8"]);
    assert_eq!(shell.run(&["consume", "events", "--from", "yesterday"]).await.stdout, "");

    let mut child = shell.start(&["consume", "events", "--tail", "2", "--follow"]);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next = async || timeout(DEADLINE, lines.next_line()).await.expect("a line in time").unwrap();
    assert_eq!(next().await.as_deref(), Some("7"));
    assert_eq!(next().await.as_deref(), Some("8"));
    assert_eq!(shell.run_with_input(&["produce", "events"], "new\n").await.exit, 0);
    assert_eq!(next().await.as_deref(), Some("new"));
}

/// Deletes the oldest records, before an offset and before a time.
async fn old_records(shell: &Shell) {
    let create = ["topic", "create", "visits", "--partitions", "2", "--retention", "forever"];
    assert_eq!(shell.run(&create).await.exit, 0);
    let line = |n: i64| {
        let record = json!({"value": n, "partition": n % 2, "timestamp": FIRST_TIMESTAMP_MS + n});
        format!("{record}\n")
    };
    let lines: String = (0..10).map(line).collect();
    assert_eq!(shell.run_with_input(&["produce", "visits", "--json"], &lines).await.exit, 0);
    let trim = async |args: &[&str]| {
        let output = shell.run(&[&["topic", "trim", "visits"], args].concat()).await;
        assert_eq!(output.exit, 0, "{}", output.stderr);
        output
    };
    let read = async || shell.run(&["consume", "visits"]).await.sorted().join(" ");

    for limit in ["--before=2262-01-01", "--before-offset=6"] {
        let refused = shell.run(&["topic", "trim", "visits", limit, "--execute"]).await;
        assert!(refused.exit == 2 && refused.stderr.contains("--before now"), "{}", refused.stderr);
    }
    let bench = shell.run(&["bench", "produce", "-t", "visits", "-n", "1"]).await;
    assert!(bench.exit == 2 && bench.stderr.contains("--append"), "{}", bench.stderr);
    let plan = trim(&["--before-offset", "2"]).await;
    let execution = "dmq topic trim visits --before-offset 2 --execute";
    assert!(plan.stderr.contains("4 records") && plan.stderr.contains(execution), "{}", plan.stderr);
    assert_eq!(read().await, "0 1 2 3 4 5 6 7 8 9", "a plan deletes nothing");
    trim(&["--before-offset", "2", "--partition", "0", "--execute"]).await;
    assert_eq!(read().await, "1 3 4 5 6 7 8 9");
    trim(&["--before", "2023-11-14T22:13:20.007Z", "--execute"]).await;
    assert_eq!(read().await, "7 8 9");
    let rest = trim(&["--before", "now", "--execute", "-o", "json"]).await;
    let expected = json!([
        {"partition": 0, "start": 4, "newStart": 5},
        {"partition": 1, "start": 3, "newStart": 5},
    ]);
    assert_eq!(rest.json(), expected);
    assert_eq!(read().await, "");
    let unknown = shell.run(&["topic", "trim", "visits", "--before", "now", "-p", "2"]).await;
    assert!(unknown.exit == 2 && unknown.stderr.contains("it has 2 partitions"), "{}", unknown.stderr);
    assert_eq!(shell.run(&["topic", "alter", "visits", "-c", "deletion.protection=true"]).await.exit, 0);
    let plan = shell.run(&["topic", "trim", "visits", "--before", "now"]).await;
    assert!(plan.exit == 1 && plan.stderr.contains("deletion.protection=false"), "{}", plan.stderr);
}

/// Reads as a group, which continues where it stopped.
async fn groups(shell: &Shell) {
    let read =
        async |args: &[&str]| shell.run(&[&["consume", "events", "--group", "shop"], args].concat()).await;
    let all = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "new"];
    assert_eq!(read(&[]).await.sorted(), all);
    let again = read(&[]).await;
    assert_eq!((again.exit, again.stdout.as_str()), (0, ""));
    assert!(again.stderr.contains("has already processed all records"), "{}", again.stderr);

    assert_eq!(shell.run_with_input(&["produce", "events"], "a\nb\nc\nd\ne\n").await.exit, 0);
    let first = read(&["--count", "2"]).await;
    let rest = read(&[]).await;
    assert_eq!((first.sorted().len(), rest.sorted().len()), (2, 3), "{}", rest.stderr);
    let mut both = [first.sorted(), rest.sorted()].concat();
    both.sort_unstable();
    assert_eq!(both, ["a", "b", "c", "d", "e"], "no record is skipped or repeated");
    let refused = read(&["--from", "5"]).await;
    assert_eq!((refused.exit, refused.stdout.as_str()), (2, ""));
}

/// Changes settings by short names and with units, and shows where each value comes from.
async fn settings(shell: &Shell) {
    let changed = shell.run(&["topic", "config", "orders", "-c", "retention=12h"]).await;
    assert!(changed.stderr.contains("`retention` stands for `retention.ms`"), "{}", changed.stderr);
    assert!(changed.stdout.contains("43200000 (12h)"), "{}", changed.stdout);
    assert_eq!(shell.run(&["cluster", "config", "-c", "segment=512MiB"]).await.exit, 0);
    let config = async || {
        let described = shell.run(&["topic", "config", "orders", "-o", "json"]).await;
        assert_eq!(described.exit, 0, "{}", described.stderr);
        serde_json::from_str::<Value>(&described.stdout).unwrap()["configs"].as_array().unwrap().clone()
    };
    // The broker receives the change of the cluster settings a moment later.
    eventually("the settings are effective", DEADLINE, async || {
        let configs = config().await;
        let expected = [
            json!({"name": "retention.ms", "value": "43200000", "source": "topic"}),
            json!({"name": "segment.bytes", "value": "536870912", "source": "cluster"}),
            json!({"name": "segment.ms", "value": "604800000", "source": "default"}),
        ];
        if expected.iter().all(|config| configs.contains(config)) { Ok(()) } else { Err(json!(configs)) }
    })
    .await;
    let table = shell.run(&["topic", "config", "orders"]).await.stdout;
    assert!(table.contains("43200000 (12h)") && table.contains("536870912 (512MiB)"), "{table}");

    let refused = shell.run(&["topic", "create", "typo", "-c", "retension.ms=7d"]).await;
    assert_eq!((refused.exit, refused.stdout.as_str()), (1, ""));
    assert!(refused.stderr.contains("did you mean `retention.ms`?"), "{}", refused.stderr);
}
