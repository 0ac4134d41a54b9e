//! Throttled replication (KIP-73): a replica that was absent catches up at the configured rate,
//! without delaying producers.

use std::time::{Duration, Instant};

use common::BrokerId;
use http_api::AlterTopicRequest;
use metadata_client::api;
use testkit::{Cluster, Storage, cluster, eventually};

use crate::{
    dmq,
    producing::{producer, write},
    topic,
};

const TOPIC: &str = "throttled";
const DEADLINE: Duration = Duration::from_secs(120);

/// Bytes per second.
const RATE: usize = 2 << 20;

/// Amount of data that the replica has to fetch.
const BEHIND: usize = 8 << 20;

const RECORD_BYTES: usize = 64 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_catches_up_at_the_configured_rate() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        let rates = ["leader", "follower"].map(|side| format!("{side}.replication.throttled.rate={RATE}"));
        spec.settings.extend(rates);
    })
    .await;
    let created = cluster.client().call(&api::create_topic(&topic(TOPIC, 1, 3))).await.unwrap();
    let partition = &created.partitions[0];
    let absent = *partition.replicas.iter().find(|id| Some(**id) != partition.leader).unwrap();
    let producer = producer(&cluster);
    write(&producer, TOPIC, 1, RECORD_BYTES).await;
    cluster.kill(&cluster::broker_name(absent)).await;
    eventually("the replica leaves the ISR", DEADLINE, async || match in_sync(&cluster, absent).await {
        Ok(false) => Ok(()),
        other => Err(format!("in sync: {other:?}")),
    })
    .await;
    write(&producer, TOPIC, BEHIND / RECORD_BYTES, RECORD_BYTES).await;

    // The throttle starts only now. Otherwise, earlier traffic of the other follower would count as
    // well.
    let mut throttled = AlterTopicRequest::default();
    for side in ["leader", "follower"] {
        throttled.configs.insert(format!("{side}.replication.throttled.replicas"), Some("*".into()));
    }
    cluster.client().call(&api::alter_topic(TOPIC, &throttled)).await.unwrap();
    let begun = Instant::now();
    cluster.restart(&cluster::broker_name(absent)).await;
    let mut written = 0;
    while !in_sync(&cluster, absent).await.unwrap() {
        assert!(begun.elapsed() < DEADLINE, "the replica does not catch up; {written} records were written");
        // This is far below the configured rate, so that the replica can catch up.
        write(&producer, TOPIC, 1, 1_000).await;
        written += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let duration = begun.elapsed();
    // The data of one second is sent immediately. The machine determines the upper limit.
    let least = Duration::from_secs_f64((BEHIND - RATE) as f64 / RATE as f64);
    println!("{BEHIND} bytes took {duration:?}, at least {least:?}; {written} records were written");
    assert!(duration > least.mul_f64(0.9), "the replica was not throttled: {duration:?}");
    // The last record may have waited for the replica. The others were acknowledged before.
    assert!(written > 1, "the producer waited for the replica");
}

async fn in_sync(cluster: &Cluster, broker: BrokerId) -> Result<bool, String> {
    let topic = cluster.client().call(&api::topic(TOPIC)).await.map_err(|error| error.to_string())?;
    Ok(topic.partitions[0].isr.contains(&broker))
}
