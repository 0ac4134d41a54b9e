//! The disk of a broker becomes full, and later has space again. In between, the broker refuses
//! records with KAFKA_STORAGE_ERROR but still serves existing ones, and the rest of the cluster
//! continues. Afterwards the broker accepts records without a restart. No acknowledged record is
//! lost.
//!
//! Needs root and loop devices to mount a file system.

mod healing;
mod records;

use std::{fs, path::Path, time::Duration};

use common::{BrokerId, BrokerStatus};
use http_api::CreateTopicRequest;
use kafka_client::ErrorCode;
use local_cluster::{ClusterSpec, LocalCluster};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use records::{Records, WrittenRecords};
use testkit::{eventually, volume::SmallVolume, wait_until};

/// The broker with the small disk.
const FULL: BrokerId = BrokerId(101);

/// Size of its disk, and the part that is occupied until space is freed.
const DISK_BYTES: u64 = 64 << 20;
const BALLAST_BYTES: usize = 24 << 20;

/// Deadline for conditions that should take a few seconds.
const DEADLINE: Duration = Duration::from_secs(60);

/// How long a producer retries a record that the full disk will refuse.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);

/// A topic whose only replica is on the full disk, and one with two other replicas.
const ALONE: &str = "alone";
const SHARED: &str = "shared";

/// A topic whose leader is on the full disk, and whose followers have space.
const LED: &str = "led";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_refuses_records_and_loses_none_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    Box::pin(run_test(directory.path(), volume.path())).await;
}

/// The cluster and its clients.
struct TestCluster {
    local: LocalCluster,
    metadata: MetadataClient,
    http: reqwest::Client,
    records: Records,
}

impl TestCluster {
    /// Starts a cluster in which each of the named processes stores its data on the given volume.
    async fn start(spec: ClusterSpec, volumes: &[(&str, &Path)]) -> Self {
        let mut cluster = LocalCluster::prepare(spec).await.unwrap();
        for (name, volume) in volumes {
            fs::create_dir(volume.join(name)).unwrap();
            std::os::unix::fs::symlink(volume.join(name), cluster.directory().join(name)).unwrap();
        }
        cluster.start_all().await.unwrap();
        cluster.wait_until_ready(DEADLINE).await.unwrap();
        let options = MetadataClientOptions::default();
        let metadata = MetadataClient::new(HttpClient::default(), cluster.node_urls(), options);
        let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
        let records = Records::new(cluster.config(), DEADLINE);
        Self { local: cluster, metadata, http, records }
    }

    async fn create(&self, topic: &str, replicas: &[i32], min_insync_replicas: usize) {
        let mut request = CreateTopicRequest {
            topic_name: topic.to_owned(),
            assignments: Some(vec![replicas.iter().copied().map(BrokerId).collect()]),
            ..CreateTopicRequest::default()
        };
        request.configs.insert("min.insync.replicas".to_owned(), min_insync_replicas.to_string());
        self.metadata.call(&api::create_topic(&request)).await.unwrap();
    }

    fn url(&self, path: &str) -> String {
        let members = self.local.members();
        let broker = members.iter().find(|member| member.name == format!("broker-{FULL}")).unwrap();
        format!("{}{path}", broker.url)
    }

    async fn isr(&self, topic: &str) -> usize {
        self.metadata.call(&api::topic(topic)).await.unwrap().partitions[0].isr.len()
    }
}

async fn run_test(directory: &Path, volume: &Path) {
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.join("cluster"));
    // A full follower must leave the ISR by itself.
    spec.settings.push("replica.lag.time.max.ms=600000".to_owned());
    fs::write(volume.join("ballast"), vec![1; BALLAST_BYTES]).unwrap();
    let mut cluster = TestCluster::start(spec, &[("broker-101", volume)]).await;
    cluster.create(LED, &[101, 102, 103], 2).await;
    cluster.create(ALONE, &[101], 1).await;
    cluster.create(SHARED, &[102, 101, 103], 2).await;
    let mut shared = WrittenRecords::default();
    cluster.records.write(SHARED, &mut shared, 5).await.unwrap();
    let mut alone = WrittenRecords::default();
    // The disk has no space for all of them.
    let impatient = Records::new(cluster.local.config(), REFUSAL_TIMEOUT);
    let refused = eventually("the disk is full", 2 * DEADLINE, async || {
        let refused = impatient.write(ALONE, &mut alone, 10_000).await.unwrap_err().to_string();
        if refused.contains("KAFKA_STORAGE_ERROR") { Ok(refused) } else { Err(refused) }
    })
    .await;
    println!("{} records were written, then: {refused}", alone.acknowledged.len());
    assert!(!alone.acknowledged.is_empty());

    check_while_full(&cluster, &alone, &mut shared).await;

    fs::remove_file(volume.join("ballast")).unwrap();
    println!("space is available again");
    eventually("records are written again", DEADLINE, async || {
        cluster.records.write(ALONE, &mut alone, 10).await.map_err(|error| error.to_string())
    })
    .await;
    wait_until("the replica is in sync again", DEADLINE, async || cluster.isr(SHARED).await == 3).await;
    cluster.records.verify(ALONE, &alone).await;
    cluster.records.verify(SHARED, &shared).await;

    let name = format!("broker-{FULL}");
    cluster.local.process_mut(&name).unwrap().kill().await.unwrap();
    cluster.local.process_mut(&name).unwrap().start().await.unwrap();
    cluster.local.wait_until_ready(DEADLINE).await.unwrap();
    cluster.records.verify(ALONE, &alone).await;
    let log = cluster.local.process(&name).unwrap().log_tail(usize::MAX);
    assert!(!log.contains("panicked"), "{log}");
}

/// Checks reads, writes and the control plane while the disk is full.
async fn check_while_full(cluster: &TestCluster, alone: &WrittenRecords, shared: &mut WrittenRecords) {
    // Kafka clients react to this code.
    eventually("a large batch is refused", DEADLINE, async || {
        match cluster.records.code_of_large_batch(FULL, ALONE).await {
            ErrorCode::KAFKA_STORAGE_ERROR => Ok(()),
            other => Err(other.to_string()),
        }
    })
    .await;
    let body = serde_json::json!({"records": [{"value": "x".repeat(900_000)}]});
    let refused = cluster.http.post(cluster.url(&format!("/api/v1/topics/{ALONE}/records"))).json(&body);
    let refused = refused.send().await.unwrap();
    let status = refused.status();
    let problem = refused.json::<serde_json::Value>().await.unwrap();
    assert_eq!((status.as_u16(), &problem["code"]), (503, &"STORAGE_UNAVAILABLE".into()), "{problem}");
    assert!(problem["detail"].as_str().unwrap().contains("KAFKA_STORAGE_ERROR"), "{problem}");
    // Existing records can be read through both protocols.
    cluster.records.verify(ALONE, alone).await;
    let page = cluster.url(&format!("/api/v1/topics/{ALONE}/partitions/0/records?maxRecords=3"));
    let page: serde_json::Value = cluster.http.get(page).send().await.unwrap().json().await.unwrap();
    assert_eq!(page["records"].as_array().map(Vec::len), Some(3));
    // The broker stays ONLINE, the controllers accept changes, and other replicas continue without
    // it.
    let alive = cluster.http.get(cluster.url("/livez")).send().await.unwrap();
    assert_eq!(alive.status(), 200);
    assert_eq!(cluster.metadata.call(&api::broker(FULL)).await.unwrap().status, BrokerStatus::Online);
    cluster.create("elsewhere", &[102, 103], 2).await;
    cluster.records.write("elsewhere", &mut WrittenRecords::default(), 5).await.unwrap();
    cluster.records.write(SHARED, shared, 20).await.unwrap();
    let mut led = WrittenRecords::default();
    cluster.records.write(LED, &mut led, 20).await.unwrap();
    cluster.records.verify(LED, &led).await;
    let metrics = cluster.http.get(cluster.url("/metrics")).send().await.unwrap().text().await.unwrap();
    assert!(metrics.contains("dmq_partitions_fenced"), "{metrics}");
}
