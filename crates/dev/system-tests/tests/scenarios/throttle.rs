//! Throttled replication (KIP-73): a replica that was absent catches up only as far as the rate
//! allows, without delaying producers. The scenarios of the simulator check the exact rates.

use std::time::Duration;

use common::BrokerId;
use metadata_client::api;
use testkit::{Cluster, Storage, cluster, wait_until};

use crate::{
    dmq,
    producing::{producer, write},
    shell::{Shell, run},
};

const DEADLINE: Duration = Duration::from_secs(120);

/// The two sides that can throttle. Each has a topic with its name.
const SIDES: [&str; 2] = ["leader", "follower"];

/// A topic without a throttle, which shows how far the replica could have come.
const FREE: &str = "free";

const ABSENT: BrokerId = BrokerId(103);

/// Number and size of the records that the replica has to fetch of each topic: 8 MiB.
const BEHIND: usize = 128;
const RECORD_BYTES: usize = 64 << 10;

/// The records that the first fetch can return, whatever the rate: 1 MiB.
const FIRST_FETCH: i64 = 16;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_catches_up_only_as_far_as_the_rate_allows() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    let producer = producer(&cluster);
    let topics = [SIDES[0], SIDES[1], FREE];
    for topic in topics {
        run(&shell, &["topic", "create", topic, "--assignment", "101,102,103"]).await;
        // The node that serves the reads of this test may apply the change later.
        cluster.wait_until_in_sync(topic).await;
    }
    cluster.kill(&cluster::broker_name(ABSENT)).await;
    for topic in topics {
        wait_until("the replica leaves the ISR", DEADLINE, async || !is_in_sync(&cluster, topic).await).await;
        write(&producer, topic, BEHIND, RECORD_BYTES).await;
    }

    // The throttle starts only now. Otherwise, earlier traffic of the other follower would count as
    // well.
    for side in SIDES {
        let replicas = format!("{side}.replication.throttled.replicas=*");
        run(&shell, &["topic", "config", side, "-c", &replicas]).await;
    }
    set_rates(&shell, 1).await;
    cluster.wait_for_metadata().await;
    cluster.restart(&cluster::broker_name(ABSENT)).await;
    cluster.wait_until_in_sync(FREE).await;
    // Each write takes a fetch of the returned broker. Even one record per fetch would be enough.
    for _ in 0..BEHIND {
        write(&producer, FREE, 1, 1_000).await;
    }
    for side in SIDES {
        // The producer does not wait for the replica.
        write(&producer, side, 1, 1_000).await;
        let fetched = log_end(&cluster, side).await;
        assert!(fetched <= FIRST_FETCH, "the {side} does not throttle: {fetched} records were fetched");
        assert!(!is_in_sync(&cluster, side).await);
    }

    set_rates(&shell, 4 << 20).await;
    for side in SIDES {
        cluster.wait_until_in_sync(side).await;
    }
}

async fn set_rates(shell: &Shell, bytes_per_second: usize) {
    for side in SIDES {
        let rate = format!("{side}.replication.throttled.rate={bytes_per_second}");
        run(shell, &["cluster", "config", "-c", &rate]).await;
    }
}

async fn is_in_sync(cluster: &Cluster, topic: &str) -> bool {
    cluster.client().call(&api::topic(topic)).await.unwrap().partitions[0].isr.contains(&ABSENT)
}

/// The end of the replica on the broker that was absent.
async fn log_end(cluster: &Cluster, topic: &str) -> i64 {
    let url = &cluster.config().broker(ABSENT).unwrap().url;
    let stored = api::stored_logs().send(cluster.client().http(), url).await.unwrap();
    stored.logs.iter().find(|log| log.topic_name.as_str() == topic).unwrap().log_end.0
}
