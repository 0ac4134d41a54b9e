//! Regular clients that connect while the cluster starts, run only briefly, or write unusual
//! values.

use std::{
    collections::BTreeSet,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use futures_util::future::join_all;
use kafka_client::{Address, Connection, ConnectionOptions};
use kafka_wire::messages::MetadataRequest;
use metadata_client::api;
use serde_json::Value;
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{dmq, is_long_run};

/// Runs of `dmq produce`. The chance that they all choose the same two of six partitions is below 1
/// in 10^8.
const SHORT_RUNS: usize = 20;

/// Values that a JSON library changes if it parses them.
const VALUES: [&str; 6] = [
    r#"{"sku":"A1","price":19.90}"#,
    r#"{"id":12345678901234567890123, "x":0.1000000000000000055511151231257827, "a":1, "a":2}"#,
    r#"{"z":1e400,"a":[-0, 1E+2 ,18446744073709551616]}"#,
    r#"["\u00e9\/", "é"]"#,
    "1.10",
    r#"{"base64": "AA==", "x": 1}"#,
];

/// After a response that names a controller without its address, librdkafka does not refresh its
/// metadata for minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_metadata_response_of_a_broker_is_complete() {
    for _ in 0..if is_long_run() { 10 } else { 1 } {
        let mut cluster = Cluster::launch(dmq(), Storage::Sqlite, |_| {}).await;
        let brokers = cluster.config().brokers.iter().map(|broker| (broker.id.0, broker.kafka_port.unwrap()));
        let responses = join_all(brokers.map(async |(id, port)| (id, first_response(port).await))).await;
        for (id, (listed, controller)) in responses {
            assert!(listed.contains(&id), "broker {id} lists {listed:?}");
            assert!(listed.contains(&controller), "broker {id} lists {listed:?} and names {controller}");
        }
        cluster.wait_until_ready().await;
    }
}

/// The brokers and the controller that a broker names as soon as its port accepts a connection.
async fn first_response(port: u16) -> (BTreeSet<i32>, i32) {
    let address = Address::new("127.0.0.1", port);
    let open = async || Connection::open(&address, &ConnectionOptions::default()).await;
    let connection = eventually("the port accepts a connection", DEADLINE, open).await;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let response = connection.call(&request).await.unwrap();
    (response.brokers.iter().map(|broker| broker.node_id).collect(), response.controller_id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_runs_of_produce_use_all_partitions_and_keep_every_byte() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
    })
    .await;
    for (name, partitions) in [("values", 1), ("copies", 1), ("short", 6)] {
        cluster.client().call(&api::create_topic(&crate::topic(name, partitions))).await.unwrap();
    }
    let services = cluster.local().services_file();

    let lines: String = VALUES.map(|value| format!("{{\"key\": {value}, \"value\": {value}}}\n")).concat();
    run(&services, &["produce", "values", "--json"], &lines);
    let expected: String = VALUES.map(|value| format!("{value}|{value}\n")).concat();
    let consume = |topic| run(&services, &["consume", topic, "--format", "%k|%s\\n"], "");
    assert_eq!(consume("values"), expected);
    let exported = run(&services, &["consume", "values", "-o", "json"], "");
    run(&services, &["produce", "copies", "--json"], &exported);
    assert_eq!(consume("copies"), expected);

    let partition = |run_number: usize| {
        let printed = run(&services, &["produce", "short", "-o", "json"], &format!("{run_number}\n"));
        serde_json::from_str::<Value>(&printed).unwrap()["partitions"][0]["partition"].as_i64().unwrap()
    };
    let partitions: BTreeSet<i64> = (0..SHORT_RUNS).map(partition).collect();
    assert!(partitions.len() > 2, "{partitions:?}");
}

/// Runs `dmq` and returns its output.
fn run(services: &Path, args: &[&str], input: &str) -> String {
    let mut command = Command::new(dmq());
    command.args(args).env("DMQ_SERVICES", services).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "dmq {args:?}: {}", output.status);
    String::from_utf8(output.stdout).unwrap()
}
