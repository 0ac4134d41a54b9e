//! Quotas of a real cluster: set with `dmq quota`, enforced for clients, but not for replicas.

use std::{
    process::Command,
    time::{Duration, Instant},
};

use common::MetadataVersion;
use http_api::{StorageStatus, paths};
use metadata_client::{HttpRequest, api};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    producing::{producer, write},
    topic,
};

const TOPIC: &str = "limited";

/// Bytes per second.
const RATE: usize = 1 << 20;

const RECORD_BYTES: usize = 64 << 10;

/// Amount of data that the client writes.
const WRITTEN: usize = 4 * RATE;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_limit_clients_but_not_replicas() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, 1, 3))).await.unwrap();
    let producer = producer(&cluster);
    write(&producer, TOPIC, 1, RECORD_BYTES).await;

    // If this quota applied to followers, writes with acks=all would time out.
    let limits = [format!("producer_byte_rate={RATE}"), "consumer_byte_rate=1".to_owned()];
    let set = quota(&cluster, &["set", "--client-id", "<default>", &limits[0], &limits[1]]).await;
    assert!(set.contains("<default>") && set.contains(&limits.join(",")), "{set}");
    wait_for_brokers(&cluster).await;
    let started = Instant::now();
    write(&producer, TOPIC, WRITTEN / RECORD_BYTES, RECORD_BYTES).await;
    let duration = started.elapsed();
    // The data of one second is accepted immediately, and nothing waits for the last request, which
    // has at most the size of another second.
    let least = Duration::from_secs_f64((WRITTEN - 2 * RATE) as f64 / RATE as f64);
    println!("{WRITTEN} bytes took {duration:?}, at least {least:?}");
    assert!(duration > least.mul_f64(0.9), "the producer was not limited: {duration:?}");

    assert_eq!(quota(&cluster, &["list"]).await, set);
    let deleted = quota(&cluster, &["delete", "--client-id", "<default>"]).await;
    assert!(!deleted.contains("<default>"), "{deleted}");
    assert_eq!(quota(&cluster, &["list"]).await, deleted);
}

/// Runs `dmq quota` and returns its output.
async fn quota(cluster: &Cluster, args: &[&str]) -> String {
    let mut command = Command::new(dmq());
    command.arg("quota").args(args).env("DMQ_METADATA", cluster.observer().urls().join(","));
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until all brokers have received the last change.
async fn wait_for_brokers(cluster: &Cluster) {
    let newest = cluster.client().call(&api::cluster()).await.unwrap().version;
    for broker in &cluster.config().brokers {
        eventually(&format!("broker {} knows the quota", broker.id), DEADLINE, async || {
            version(cluster, &broker.url).await.and_then(|version| {
                if version >= newest { Ok(()) } else { Err(format!("it has version {version}")) }
            })
        })
        .await;
    }
}

async fn version(cluster: &Cluster, url: &str) -> Result<MetadataVersion, String> {
    let request = HttpRequest::get(format!("{url}{}", paths::STORAGE_STATUS));
    let reply = cluster.observer().http().send(request).await.map_err(|error| error.to_string())?;
    let status: StorageStatus = reply.json().map_err(|error| error.to_string())?;
    Ok(status.metadata_version)
}
