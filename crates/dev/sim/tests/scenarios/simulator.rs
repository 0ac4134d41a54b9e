//! The scenarios themselves: they are repeatable, and they report failures.

use std::{env, process::Command};

use sim::{scenario, scenario_with_nodes, sleep_ms};

use crate::support::{
    kafka::{Client, batch, produce_batch},
    metadata::create_topic,
};

#[test]
fn a_cluster_accepts_records_after_the_crash_of_each_metadata_node() {
    scenario_with_nodes(3, async |cluster| {
        cluster.start_brokers(&[101, 102, 103], &[]).await;
        create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
        let mut client = Client::at(&cluster.kafka_address(101)).await;
        for (node, offset) in (1..=3).zip(0..) {
            cluster.crash(node).await;
            sleep_ms(500).await;
            assert_eq!(produce_batch(&mut client, batch(&["a"])).await.base_offset, offset);
            cluster.start(node).await;
            cluster.wait_until_ready(node).await;
        }
    });
}

#[test]
fn each_run_of_a_scenario_has_the_same_events() {
    let event_hash = |seed: &str| {
        let test = "simulator::a_cluster_accepts_records_after_the_crash_of_each_metadata_node";
        let mut command = Command::new(env::current_exe().unwrap());
        let output = command.args(["--exact", test, "--nocapture"]).env("DMQ_SIM_SEED", seed).output();
        let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
        let (_, rest) = stdout.split_once("event hash ").unwrap_or_else(|| panic!("{stdout}"));
        rest[..16].to_owned()
    };
    let hash = event_hash("1");
    assert_eq!(event_hash("1"), hash);
    assert_ne!(event_hash("2"), hash);
}

#[test]
#[should_panic(expected = "ms  1 crashes\nfailed at ")]
fn a_failed_scenario_shows_its_last_events() {
    scenario(async |cluster| {
        cluster.crash(1).await;
        panic!("the script fails");
    });
}

#[test]
#[should_panic(expected = "101 exited unexpectedly")]
fn a_scenario_fails_if_a_server_exits() {
    scenario(async |cluster| {
        std::fs::write(cluster.data_dir(101), "not a directory").unwrap();
        cluster.launch_broker(cluster.broker_settings(101, &[])).await;
        sleep_ms(10_000).await;
    });
}
