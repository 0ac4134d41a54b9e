//! Attacks on real clusters, and accidents. Each module covers one kind of untrusted input:
//! numbers, callers, clocks, sizes, groups, disks, web pages, absent brokers.
//!
//! `cargo xtask test` runs the short form of each test. `cargo xtask long hostile` runs the long
//! form, see [`is_long_run`].

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::print_stdout,
    reason = "tests fail by panicking, and clippy only exempts functions with a test attribute"
)]

mod attacks;
mod bystander;
mod callers;
mod clients;
mod clocks;
mod disk_full;
mod disks;
mod groups;
mod placement;
mod quorum;
mod restored;
mod sizes;
mod web_pages;

use std::{
    net::{Ipv4Addr, SocketAddr},
    process::Command,
};

use http_api::CreateTopicRequest;
use metadata_client::api;
use runtime::metrics::ProcessMetrics;
use testkit::{Cluster, Storage, dmq, is_long_run};

use attacks::Attacks;
use bystander::Bystander;

const TOPIC: &str = "bystander";

/// Number of rounds with malformed requests.
const ROUNDS: u64 = 3;

/// Numbers of idle connections and of connections that send a few bytes from time to time.
const IDLE: usize = 5_000;
const SLOW: usize = 500;

/// Maximum growth of the broker's memory during the attack: the state of 5,500 connections and
/// parts of their requests. It is far below the limit for requests in memory
/// (`queued.max.request.bytes`, 128 MiB).
const GROWTH_BYTES_MAX: u64 = 96 << 20;

/// A topic with one replica.
pub(crate) fn topic(name: &str, partitions: i64) -> CreateTopicRequest {
    CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(partitions),
        replication_factor: Some(1),
        ..CreateTopicRequest::default()
    }
}

/// Malformed requests, thousands of idle connections and hundreds of slow ones do not stop the
/// broker, do not make it exceed its memory bounds, and do not keep it from serving other clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_clients_do_not_affect_others() {
    raise_file_limit();
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.push("connections.max.idle.ms=3600000".to_owned());
    })
    .await;
    let topic = CreateTopicRequest {
        topic_name: TOPIC.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(1),
        ..CreateTopicRequest::default()
    };
    cluster.client().call(&api::create_topic(&topic)).await.unwrap();
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    let pid = cluster.local().process("broker-101").unwrap().pid().unwrap();
    let resident = || ProcessMetrics::read(Some(pid)).expect("the broker runs").resident_memory_bytes;

    let bystander = Bystander::start(port);
    bystander.wait_for_writes(50).await;
    let before = resident();
    let attacks = Attacks::new(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    for seed in 0..if is_long_run() { 10 * ROUNDS } else { ROUNDS } {
        attacks.send_malformed(seed).await;
        bystander.wait_for_writes(20).await;
    }
    let idle = attacks.open_idle(IDLE).await;
    let slow = attacks.open_slow(SLOW).await;
    slow.trickle_during(bystander.wait_for_writes(200)).await;
    let peak = resident();
    let open = (idle.count_open(), slow.count_open());
    assert_eq!(open, (IDLE, SLOW), "the client is served before any hostile connection ends");
    assert!(peak < before + GROWTH_BYTES_MAX, "{before} bytes resident before, {peak} with all connections");
    println!("{} KiB more with all connections", peak.saturating_sub(before) >> 10);
    drop((idle, slow));
    bystander.wait_for_writes(50).await;

    bystander.stop().await;
    let process = cluster.local().process("broker-101").unwrap();
    assert_eq!(process.pid(), Some(pid), "it still runs");
    let log = process.log_tail(usize::MAX);
    assert!(!log.contains("panicked"), "{log}");
}

/// Raises the limit of open files, because shells often allow only 1,000. The broker inherits the
/// limit.
fn raise_file_limit() {
    let limit = format!("--nofile={}:", IDLE + SLOW + 1_000);
    let own = std::process::id().to_string();
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let soft: usize = files.split_whitespace().next().unwrap().parse().unwrap_or(usize::MAX);
    if soft < IDLE + SLOW + 1_000 {
        let done = Command::new("prlimit").args(["--pid", &own, &limit]).output().unwrap();
        assert!(done.status.success(), "{limit}: {}", String::from_utf8_lossy(&done.stderr));
    }
}
