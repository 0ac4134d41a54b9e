//! The start of a broker, its heartbeats, and the removal of its files.

use std::{fs, time::Duration};

use broker::{Broker, Settings};
use common::{BrokerId, BrokerStatus};
use futures_util::future::join_all;
use http::{HeaderName, HeaderValue};
use http_api::{ErrorCode, Problem, headers};
use metadata_client::{HttpClient, HttpRequest, api};
use runtime::Tasks;
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture, WAIT_TIMEOUT,
    metadata::{PUSH_MS, create_topic, delete_topic},
};

/// Clients do not repeat a request after 404.
#[test]
fn a_broker_without_metadata_does_not_report_groups_and_queues_as_missing() {
    scenario(async |cluster| {
        cluster.crash(1).await;
        let broker = BrokerFixture::launch(cluster, cluster.broker_settings(101, &[])).await;
        let paths = ["groups", "groups/g", "groups/g/dead", "queues", "queues/q"];
        let paths = paths.map(|path| format!("/api/v1/{path}"));
        for response in join_all(paths.iter().map(|path| broker.get(path))).await {
            let problem: Problem = response.json().unwrap();
            assert_eq!(problem.code, ErrorCode::CoordinatorNotAvailable);
        }
        cluster.start(1).await;
        cluster.wait_until_ready(101).await;
        for path in ["groups/g", "queues/q"] {
            assert_eq!(broker.get(&format!("/api/v1/{path}")).await.status, 404, "{path}");
        }
        // The broker that forwards a request has found the coordinator, so its metadata is newer.
        let mut forwarded =
            HttpRequest::get(format!("{}/api/v1/groups/g", broker.url())).timeout(WAIT_TIMEOUT);
        let sender = (HeaderName::from_static(headers::FORWARDED_BY), HeaderValue::from_static("102"));
        forwarded.headers.push(sender);
        let problem: Problem = HttpClient::default().send(forwarded).await.unwrap().json().unwrap();
        assert_eq!(problem.code, ErrorCode::CoordinatorNotAvailable);
        broker.stop().await;
    });
}

async fn assert_heartbeats(cluster: &SimCluster, settings: Settings, interval_ms: u64) {
    BrokerFixture::start_with(cluster, settings).await;
    create_topic(cluster, "orders", 1, &[101]).await;
    sleep_ms(1_000).await;
    let describe = async || cluster.call(api::broker(BrokerId(101))).await;
    let mut times = Vec::new();
    eventually("ten heartbeats have arrived", async || {
        times.push(describe().await.last_heartbeat.unwrap());
        times.dedup();
        times.len() == 10
    })
    .await;
    let expected = interval_ms..=interval_ms + 5;
    assert!(times.windows(2).all(|pair| expected.contains(&(pair[1] - pair[0]))), "{times:?}");
    let version = cluster.call(api::latest_cluster()).await.version;
    assert_eq!(describe().await.metadata_version, Some(version));
}

#[test]
fn heartbeats_are_sent_every_500_ms_and_contain_the_metadata_version() {
    scenario(async |cluster| assert_heartbeats(cluster, cluster.broker_settings(101, &[]), 500).await);
}

#[test]
fn heartbeats_have_the_configured_interval() {
    scenario(async |cluster| {
        let mut settings = cluster.broker_settings(101, &[]);
        settings.timings.heartbeat = Duration::from_millis(200);
        assert_heartbeats(cluster, settings, 200).await;
    });
}

#[test]
fn a_silent_broker_is_fenced_after_its_session_timeout() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        cluster.isolate(101).await;
        let isolated = Stopwatch::start();
        eventually("the broker is OFFLINE", async || {
            cluster.call(api::broker(BrokerId(101))).await.status == BrokerStatus::Offline
        })
        .await;
        // The last heartbeat was up to 500 ms earlier.
        isolated.assert_ms(2_500..=3_100);
    });
}

#[test]
fn a_broker_whose_id_is_in_use_ends_after_two_session_timeouts() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        // The second process runs on the host of the script, which receives its result.
        let settings = Settings {
            advertised_host: cluster.client_address().to_string(),
            data_dir: cluster.data_dir(102),
            ..cluster.broker_settings(101, &[])
        };
        let tasks = Tasks::new();
        let started = Stopwatch::start();
        let second = Broker::start(settings, &tasks).await.unwrap();
        let error = second.serve(&tasks).await.unwrap_err();
        assert_eq!(error.exit_code(), 3, "{error}");
        started.assert_ms(6_000..=6_300);
    });
}

#[test]
fn directories_of_a_deleted_topic_are_renamed_and_removed_after_a_minute() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        let orders = create_topic(cluster, "orders", 2, &[101]).await;
        create_topic(cluster, "other", 1, &[101]).await;
        // The numbers of all directories, and of the renamed ones.
        let count_dirs = || {
            let paths = fs::read_dir(cluster.data_dir(101)).unwrap().map(|entry| entry.unwrap().path());
            let dirs: Vec<_> = paths.filter(|path| path.is_dir()).collect();
            (dirs.len(), dirs.iter().filter(|dir| dir.to_str().unwrap().ends_with("-delete")).count())
        };
        eventually("the directories exist", async || count_dirs() == (3, 0)).await;
        delete_topic(cluster, "orders").await;
        cluster.call(api::purge_topic(orders)).await;
        let deleted = Stopwatch::start();
        for (ms, dirs) in [(PUSH_MS, (3, 2)), (59_900, (3, 2)), (60_000 + PUSH_MS, (1, 0))] {
            deleted.sleep_until_ms(ms).await;
            assert_eq!(count_dirs(), dirs, "after {ms} ms");
        }
        assert!(cluster.data_dir(101).join("other-0").exists());
    });
}
