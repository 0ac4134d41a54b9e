//! Scenario 6: a broker that was absent while topics were created pulls the changes. After a longer
//! absence, it pulls a full image.

use common::{
    BrokerId,
    limits::{CHANGE_LOG_BYTES_MAX, TOPIC_CONFIG_VALUE_BYTES_MAX},
};
use futures_util::future::join_all;
use http_api::{AlterTopicRequest, StorageStatus, routes};
use metadata_client::{HttpRequest, api};
use testkit::{BrokerTimings, Cluster, Storage, cluster, eventually};

use crate::{dmq, topic};

const ABSENT: BrokerId = BrokerId(101);

/// Number of changes at the same time. The nodes commit them together.
const CONCURRENT_CHANGES: usize = 16;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_catches_up_after_an_absence() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.brokers = 2;
        spec.broker = Some(BrokerTimings {
            heartbeat_ms: 100,
            // Longer than the broker is absent in this test, so that only its metadata becomes
            // outdated.
            session_timeout_ms: 60_000,
            metadata_refresh_ms: 120_000,
        });
    })
    .await;
    wait_until_current(&cluster).await;
    let start = Pulls::of(&cluster).await;

    cluster.pause(&cluster::broker_name(ABSENT));
    for number in 0..20 {
        let create = api::create_topic(&topic(&format!("few-{number}"), 1, 1));
        cluster.client().call(&create).await.unwrap();
    }
    cluster.resume(&cluster::broker_name(ABSENT));
    wait_until_current(&cluster).await;
    let by_delta = Pulls::of(&cluster).await;
    assert!(by_delta.delta > start.delta, "{start:?}, then {by_delta:?}");
    assert_eq!(by_delta.full, start.full, "{start:?}, then {by_delta:?}");

    cluster.pause(&cluster::broker_name(ABSENT));
    exceed_change_log(&cluster).await;
    cluster.resume(&cluster::broker_name(ABSENT));
    wait_until_current(&cluster).await;
    let by_image = Pulls::of(&cluster).await;
    assert!(by_image.full > by_delta.full, "{by_delta:?}, then {by_image:?}");
}

/// Commits more changes than the nodes keep for incremental pulls. Each event contains all settings
/// of its topic.
async fn exceed_change_log(cluster: &Cluster) {
    let mut value = "0:101".to_owned();
    for partition in 1.. {
        let next = format!(",{partition}:101");
        if value.len() + next.len() > TOPIC_CONFIG_VALUE_BYTES_MAX {
            break;
        }
        value.push_str(&next);
    }
    let event_bytes = 2 * value.len();
    let changes = (0..CHANGE_LOG_BYTES_MAX / event_bytes * 5 / 4).map(|number| {
        let mut change = AlterTopicRequest::default();
        change.configs.insert("leader.replication.throttled.replicas".to_owned(), Some(value.clone()));
        change.configs.insert("follower.replication.throttled.replicas".to_owned(), Some(value.clone()));
        change.configs.insert("retention.ms".to_owned(), Some(number.to_string()));
        api::alter_topic("few-0", &change)
    });
    let changes: Vec<_> = changes.collect();
    for changes in changes.chunks(CONCURRENT_CHANGES) {
        for altered in join_all(changes.iter().map(|change| cluster.client().call(change))).await {
            altered.unwrap();
        }
    }
}

/// Waits until the broker has the controller's metadata version.
async fn wait_until_current(cluster: &Cluster) {
    let url = broker_url(cluster);
    eventually("the broker has the newest metadata", cluster::DEADLINE, async || {
        let newest =
            cluster.client().call(&api::latest_cluster()).await.map_err(|error| error.to_string())?.version;
        let request = HttpRequest::get(format!("{url}{}", routes::STORAGE_STATUS.path));
        let reply = cluster.observer().http().send(request).await.map_err(|error| error.to_string())?;
        let status: StorageStatus = reply.json().map_err(|error| error.to_string())?;
        match status.metadata_version == newest {
            true => Ok(()),
            false => Err(format!("it has {}, the newest is {newest}", status.metadata_version)),
        }
    })
    .await;
}

fn broker_url(cluster: &Cluster) -> String {
    cluster.config().broker(ABSENT).unwrap().url.clone()
}

/// Numbers of full and incremental pulls.
#[derive(Debug)]
struct Pulls {
    full: u64,
    delta: u64,
}

impl Pulls {
    async fn of(cluster: &Cluster) -> Self {
        let url = broker_url(cluster);
        let request = HttpRequest::get(format!("{url}{}", routes::METRICS.path));
        let text = cluster.observer().http().send(request).await.unwrap().body;
        let text = String::from_utf8(text.to_vec()).unwrap();
        let count = |kind: &str| {
            let name = format!("dmq_broker_metadata_pulls_total{{kind=\"{kind}\"}} ");
            text.lines().find_map(|line| line.strip_prefix(&name)?.trim().parse().ok()).unwrap_or(0)
        };
        Self { full: count("full"), delta: count("delta") }
    }
}
