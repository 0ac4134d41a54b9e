//! Tiered storage: all records remain readable after they left the local disks, also when all
//! brokers are killed.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use common::{BrokerId, Offset, PartitionId};
use http_api::{CreateTopicRequest, routes};
use kafka_client::{Consumer, ConsumerOptions, OffsetSpec, StartAt, TopicPartition};
use metadata_client::{HttpRequest, api};
use object_storage::ObjectStorage;
use record_batch::Batch;
use testkit::{Cluster, Storage, cluster, eventually};

use crate::{
    dmq,
    producing::{client, producer, write},
    s3::UploadTrap,
    shell::{Shell, run},
};

const TOPIC: &str = "tiered";
const DEADLINE: Duration = Duration::from_secs(60);
const BROKERS: [i32; 3] = [101, 102, 103];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_remain_readable_after_they_left_the_local_disks() {
    let directory = tempfile::tempdir().unwrap();
    Box::pin(check(directory.path().to_str().unwrap(), None)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_mount_and_a_lost_manifest_are_reported_and_can_be_repaired() {
    let directory = tempfile::tempdir().unwrap();
    let [store, unmounted] = ["store", "unmounted"].map(|name| directory.path().join(name));
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.brokers = 1;
        spec.settings.push(format!("remote.storage.url={}", store.display()));
        spec.settings.push("log.retention.check.interval.ms=200".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    create_topic(&cluster).await;
    run(&shell, &["topic", "config", TOPIC, "-c", "remote.copy.lag.bytes=0"]).await;
    write(&producer(&cluster), TOPIC, 1, 100).await;
    await_copy(&cluster).await;

    fs::rename(&store, &unmounted).unwrap();
    fs::create_dir(&store).unwrap();
    write(&producer(&cluster), TOPIC, 1, 100).await;
    await_status(&shell, 1, "mount the same directory").await;
    fs::rename(&unmounted, &store).expect("the mount point is still empty");
    await_copy(&cluster).await;

    cluster.kill("broker-101").await;
    let storage = ObjectStorage::open(store.to_str().unwrap(), []).unwrap();
    for object in storage.list("tier").await.unwrap().iter().filter(|it| it.name.contains("manifest")) {
        storage.delete(&object.name).await.unwrap();
    }
    cluster.restart("broker-101").await;
    let status = await_status(&shell, 1, "`dmq topic trim").await;
    let trim = status.split('`').find(|part| part.starts_with("dmq topic trim")).unwrap();
    run(&shell, &trim.split(' ').skip(1).chain(["--execute"]).collect::<Vec<_>>()).await;
    write(&producer(&cluster), TOPIC, 1, 100).await;
    await_copy(&cluster).await;
    await_status(&shell, 0, "healthy").await;
}

/// Waits until `dmq cluster status` has this exit code and prints this text. Returns its output.
async fn await_status(shell: &Shell, exit: i32, text: &str) -> String {
    eventually("the status is as expected", DEADLINE, async || {
        let output = shell.run(&["cluster", "status"]).await;
        if output.exit == exit && output.stdout.contains(text) {
            Ok(output.stdout)
        } else {
            Err(output.stdout)
        }
    })
    .await
}

/// Waits until all records are copied.
async fn await_copy(cluster: &Cluster) {
    let end = end(cluster).await;
    testkit::wait_until("all records are copied", DEADLINE, async || {
        let topic = cluster.client().call(&api::topic(TOPIC)).await.unwrap();
        topic.partitions[0].tier.as_ref().map(|pointer| pointer.end) == end
    })
    .await;
}

/// Runs the scenario with the object store at `url`. With the server of the storage, a broker is
/// killed during an upload.
pub(crate) async fn check(url: &str, server: Option<&UploadTrap>) {
    let variables = server.map(UploadTrap::variables).unwrap_or_default();
    let storage = ObjectStorage::open(url, variables.clone()).unwrap();
    let settings = [format!("remote.storage.url={url}"), "log.retention.check.interval.ms=500".to_owned()];
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.settings.extend(settings);
        spec.variables.extend(variables);
    })
    .await;
    create_topic(&cluster).await;
    let records = producer(&cluster);
    for _ in 0..10 {
        write(&records, TOPIC, 30, 1_000).await;
    }
    let written = checksums(&cluster).await;
    eventually("the first segment leaves all disks", DEADLINE, async || {
        let kept: Vec<_> = BROKERS.into_iter().filter(|id| has_first_segment(&cluster, *id)).collect();
        if kept.is_empty() { Ok(()) } else { Err(format!("brokers {kept:?} still have it")) }
    })
    .await;
    assert_eq!(checksums(&cluster).await, written);

    // The new leader continues.
    let leader = cluster.client().call(&api::partition_leader(TOPIC, PartitionId(0))).await.unwrap();
    if let Some(server) = server {
        start_upload(&cluster, server).await;
    }
    let end = end(&cluster).await;
    cluster.kill(&cluster::broker_name(leader.broker_id)).await;
    if let Some(server) = server {
        server.release();
    }
    write(&producer(&cluster), TOPIC, 30, 1_000).await;
    let all = checksums(&cluster).await;
    assert!(written.iter().all(|(offset, crc)| all.get(offset) == Some(crc)));
    assert!(all.last_key_value().map(|(offset, _)| *offset) >= end, "{end:?} is the end before the failure");
    for id in BROKERS.map(BrokerId).into_iter().filter(|id| *id != leader.broker_id) {
        cluster.kill(&cluster::broker_name(id)).await;
    }
    for id in BROKERS.map(BrokerId) {
        cluster.restart(&cluster::broker_name(id)).await;
    }
    assert_eq!(checksums(&cluster).await, all);

    let shell = Shell::new(&mut cluster);
    if server.is_none() {
        run(&shell, &["backup", "check-store", url]).await;
    }
    eventually("the size in the object store is known", DEADLINE, async || {
        let described = run(&shell, &["topic", "describe", TOPIC]).await.stdout;
        if described.contains("object storage: ") { Ok(()) } else { Err(described) }
    })
    .await;
    let leader = cluster.client().call(&api::partition_leader(TOPIC, PartitionId(0))).await.unwrap();
    let request = HttpRequest::get(format!("{}{}", leader.url, routes::METRICS.path));
    let metrics = cluster.client().http().send(request).await.unwrap().body;
    let metrics = String::from_utf8_lossy(&metrics);
    let size = format!("kafka_server_brokertopicmetrics_remotelogsizebytes{{topic=\"{TOPIC}\"}}");
    assert!(metrics.contains(&size), "{metrics}");
    let listed = run(&shell, &["topic", "list", "-o", "wide"]).await.stdout;
    assert!(listed.contains("OBJECT STORAGE") && listed.contains(" kB"), "{listed}");
    run(&shell, &["topic", "delete", TOPIC, "--purge"]).await;
    eventually("the objects of the topic are deleted", DEADLINE, async || {
        let mut objects = storage.list("").await.map_err(|error| error.to_string())?;
        objects.retain(|object| !object.name.starts_with("tier-clusters/"));
        if objects.is_empty() { Ok(()) } else { Err(format!("{objects:?} are left")) }
    })
    .await;
}

/// Creates a topic whose records soon leave the local disks.
async fn create_topic(cluster: &Cluster) {
    let configs =
        [("remote.storage.enable", "true"), ("local.retention.ms", "2000"), ("segment.bytes", "100000")];
    let request = CreateTopicRequest {
        topic_name: TOPIC.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(cluster.config().brokers.len().try_into().unwrap()),
        configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..CreateTopicRequest::default()
    };
    eventually("all brokers have registered their object storage", DEADLINE, async || {
        cluster.client().call(&api::create_topic(&request)).await
    })
    .await;
}

/// Returns while the server is paused and the leader uploads new records.
async fn start_upload(cluster: &Cluster, server: &UploadTrap) {
    server.arm();
    let records = producer(cluster);
    for _ in 0..10 {
        write(&records, TOPIC, 30, 1_000).await;
    }
    testkit::wait_until("the leader uploads records", DEADLINE, async || server.holds_upload()).await;
}

/// Returns the end of the partition.
async fn end(cluster: &Cluster) -> Option<Offset> {
    let kafka = client(cluster);
    let partition = TopicPartition::new(TOPIC, PartitionId(0));
    let latest = eventually("the partition has a leader", DEADLINE, async || {
        let found = kafka.offsets([(partition.clone(), OffsetSpec::Latest)]).await;
        found.map_err(|error| error.to_string())
    })
    .await;
    latest.get(&partition).copied().flatten()
}

/// Reads the topic from offset 0 on. Returns the checksum of each batch by its first offset.
async fn checksums(cluster: &Cluster) -> BTreeMap<Offset, u32> {
    let end = end(cluster).await;
    let mut consumer = Consumer::new(client(cluster), ConsumerOptions::default());
    let partition = TopicPartition::new(TOPIC, PartitionId(0));
    consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.unwrap();
    let mut checksums = BTreeMap::new();
    while consumer.position(TOPIC, PartitionId(0)) < end {
        let fetched = tokio::time::timeout(DEADLINE, consumer.next()).await.unwrap().unwrap();
        for batch in Batch::all(fetched.batches()) {
            let header = *batch.unwrap().header();
            checksums.insert(header.base_offset, header.crc);
        }
    }
    checksums
}

/// Whether the disk of a broker has the first segment of the topic.
fn has_first_segment(cluster: &Cluster, broker: i32) -> bool {
    let config = cluster.config().brokers.iter().find(|config| config.id == BrokerId(broker)).unwrap();
    Path::new(&config.data_dir).join(format!("{TOPIC}-0/00000000000000000000.log")).exists()
}
