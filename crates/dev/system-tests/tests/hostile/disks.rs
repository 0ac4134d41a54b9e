//! Full and frozen disks, processes without free file descriptors, and settings at their limits.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Write,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use common::{BrokerId, Offset, PartitionId};
use http_api::CreateTopicRequest;
use kafka_client::{
    Address, Cluster as Clients, ClusterOptions, Consumer, ConsumerOptions, GroupView, NewRecord, OffsetSpec,
    ProduceError, Producer, ProducerOptions, Record, StartAt, TopicPartition,
};
use local_cluster::{ClusterSpec, LocalCluster};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use testkit::{Cluster, Storage, eventually, volume::SmallVolume};

/// Deadline for conditions that should take a few seconds.
const DEADLINE: Duration = Duration::from_secs(90);

/// Maximum number of open files of the process in the test of that limit.
const FILES_MAX: usize = 200;

fn clients(port: u16) -> Clients {
    Clients::new([Address::new("127.0.0.1", port)], ClusterOptions::default())
}

fn producer(port: u16) -> Producer {
    Producer::new(clients(port), ProducerOptions::default())
}

async fn write(producer: &Producer, topic: &str, partition: i32, value: &[u8]) -> Result<(), ProduceError> {
    let record = NewRecord { value: Some(value), ..NewRecord::default() };
    producer.send(topic, Some(PartitionId(partition)), &record).await?.acked().await.map(drop)
}

/// Reads all values in partition 0 of a topic.
async fn read(port: u16, topic: &str) -> Result<BTreeSet<Vec<u8>>, String> {
    let partition = TopicPartition::new(topic, PartitionId(0));
    let ends = clients(port).offsets([(partition.clone(), OffsetSpec::Latest)]).await;
    let end = ends.map_err(|error| error.to_string())?.into_values().next().flatten().ok_or("no end")?;
    let mut consumer = Consumer::new(clients(port), ConsumerOptions::default());
    consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.map_err(|error| error.to_string())?;
    let mut values = BTreeSet::new();
    while consumer.position(topic, PartitionId(0)).is_some_and(|position| position < end) {
        let fetched = tokio::time::timeout(DEADLINE, consumer.next()).await;
        let fetched = fetched.map_err(|_| "nothing was read")?.map_err(|error| error.to_string())?;
        let add = |record: Record<'_>| {
            values.insert(record.value.unwrap_or_default().to_vec());
            true
        };
        fetched.for_each_record(add).map_err(|error| error.to_string())?;
    }
    Ok(values)
}

async fn create(metadata: &MetadataClient, topic: &str, partitions: i32) {
    let request = CreateTopicRequest {
        topic_name: topic.to_owned(),
        num_partitions: Some(partitions.into()),
        replication_factor: Some(1),
        ..CreateTopicRequest::default()
    };
    metadata.call(&api::create_topic(&request)).await.unwrap();
}

/// Creates a program that runs `dmq` with a hard limit of open files.
fn dmq_with_few_files(directory: &Path) -> PathBuf {
    let script = directory.join("dmq-with-few-files");
    let dmq = testkit::dmq().display();
    fs::write(&script, format!("#!/bin/sh\nulimit -n {FILES_MAX}\nexec '{dmq}' \"$@\"\n")).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    script
}

/// The number of partitions, and then of connections, exceeds the limit of open files. The broker
/// still serves all clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_and_connections_do_not_exhaust_file_descriptors() {
    let directory = tempfile::tempdir().unwrap();
    let program = dmq_with_few_files(directory.path());
    let mut cluster =
        Cluster::start(&program, Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    create(cluster.client(), "orders", 1).await;
    let orders = producer(port);
    write(&orders, "orders", 0, b"one").await.unwrap();

    let partitions = if crate::is_long_run() { 2_000 } else { 300 };
    create(cluster.client(), "big", partitions).await;
    let big = producer(port);
    for partition in 0..partitions {
        eventually("each partition accepts records", DEADLINE, async || {
            write(&big, "big", partition, b"x").await
        })
        .await;
    }
    let mut idle = Vec::new();
    for _ in 0..2 * FILES_MAX {
        idle.extend(tokio::net::TcpStream::connect(("127.0.0.1", port)).await);
    }
    write(&orders, "orders", 0, b"two").await.unwrap();
    write(&big, "big", 0, b"y").await.unwrap();
    drop(idle);
    eventually("new clients are served", DEADLINE, async || {
        write(&producer(port), "orders", 0, b"three").await.map_err(|error| error.to_string())?;
        let values = read(port, "orders").await?;
        if values.len() == 3 { Ok(()) } else { Err(format!("{values:?}")) }
    })
    .await;
    let log = cluster.local().process("broker-101").unwrap().log_tail(usize::MAX);
    assert!(!log.contains("Too many open files") && !log.contains("panicked"), "{log}");
}

/// Writes to `path` until the disk is full.
pub(crate) fn fill(path: &Path) {
    let mut file = File::create(path).unwrap();
    for bytes in [1 << 20, 1 << 12, 1 << 9] {
        while file.write_all(&vec![1; bytes]).is_ok() {}
    }
    // With delayed allocation, the file system would otherwise find free space later.
    let _ = file.sync_all();
}

/// A broker is killed and restarted while its disk is full. It serves existing records, and accepts
/// new ones once space is available. Needs root and loop devices to mount a file system.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_recovers_after_a_start_on_a_full_disk_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), 32 << 20).unwrap();
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.path().join("cluster"));
    (spec.nodes, spec.brokers) = (1, 1);
    let mut cluster = LocalCluster::prepare(spec).await.unwrap();
    fs::create_dir(volume.path().join("data")).unwrap();
    symlink(volume.path().join("data"), &cluster.config().brokers[0].data_dir).unwrap();
    cluster.start_all().await.unwrap();
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    let metadata =
        MetadataClient::new(HttpClient::default(), cluster.node_urls(), MetadataClientOptions::default());
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    create(&metadata, "orders", 1).await;
    let mut acknowledged = BTreeSet::new();
    let orders = producer(port);
    for number in 0..50_u32 {
        write(&orders, "orders", 0, &number.to_be_bytes()).await.unwrap();
        acknowledged.insert(number.to_be_bytes().to_vec());
    }

    let ballast = volume.path().join("ballast");
    let broker = cluster.process_mut("broker-101").unwrap();
    broker.kill().await.unwrap();
    fill(&ballast);
    broker.start().await.unwrap();
    let read_all = async || {
        let values = read(port, "orders").await?;
        let lost = acknowledged.difference(&values).count();
        if lost == 0 { Ok(()) } else { Err(format!("{lost} acknowledged records are missing")) }
    };
    eventually("the log is read while the disk is full", DEADLINE, read_all).await;
    let options = ProducerOptions { delivery_timeout: Duration::from_secs(5), ..ProducerOptions::default() };
    assert!(write(&Producer::new(clients(port), options), "orders", 0, b"no space").await.is_err());
    let nodes = cluster.node_urls().join(",");
    eventually("the status names the full disk", DEADLINE, async || {
        let status =
            Command::new(testkit::dmq()).args(["cluster", "status", "--metadata", &nodes]).output().unwrap();
        let text = String::from_utf8_lossy(&status.stdout).into_owned();
        if text.contains("broker 101: the disk is full") { Ok(()) } else { Err(text) }
    })
    .await;
    create(&metadata, "meanwhile", 1).await;
    assert!(!volume.path().join("data/ballast").exists(), "the broker has released its own ballast");

    fs::remove_file(&ballast).unwrap();
    for topic in ["orders", "meanwhile"] {
        eventually("records are written again", DEADLINE, async || {
            write(&producer(port), topic, 0, b"more").await
        })
        .await;
    }
    read_all().await.unwrap();
    cluster.stop().await.unwrap();
}

/// With `ack`, the last record is only in the journal. With `os`, it is only in the page cache.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_broker_keeps_acknowledged_records_with_each_flush_policy() {
    let directory = tempfile::tempdir().unwrap();
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.path().join("cluster"));
    (spec.nodes, spec.brokers) = (1, 1);
    let mut cluster = LocalCluster::prepare(spec).await.unwrap();
    cluster.start_all().await.unwrap();
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    let metadata =
        MetadataClient::new(HttpClient::default(), cluster.node_urls(), MetadataClientOptions::default());
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    for policy in ["ack", "interval", "os"] {
        let request = CreateTopicRequest {
            topic_name: policy.to_owned(),
            num_partitions: Some(1),
            replication_factor: Some(1),
            configs: [("flush.policy".to_owned(), policy.to_owned())].into(),
            ..CreateTopicRequest::default()
        };
        metadata.call(&api::create_topic(&request)).await.unwrap();
        let writer = producer(port);
        for number in 0..20 {
            write(&writer, policy, 0, &[number]).await.unwrap();
        }
        let broker = cluster.process_mut("broker-101").unwrap();
        broker.kill().await.unwrap();
        broker.start().await.unwrap();
        let values = eventually("the log is open", DEADLINE, async || read(port, policy).await).await;
        assert_eq!(values.len(), 20, "{policy}");
    }
    cluster.stop().await.unwrap();
}

/// The broker keeps its session and serves reads, other replicas take over its writes, and a
/// partition without them refuses records before they fill the memory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_whose_only_disk_disappears_gives_up_its_idle_partitions() {
    let directory = tempfile::tempdir().unwrap();
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.path().join("cluster"));
    (spec.nodes, spec.brokers) = (1, 3);
    let mut cluster = LocalCluster::prepare(spec).await.unwrap();
    cluster.start_all().await.unwrap();
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    let metadata =
        MetadataClient::new(HttpClient::default(), cluster.node_urls(), MetadataClientOptions::default());
    let assignments = Some(vec![[101, 102, 103].map(BrokerId).into()]);
    let request =
        CreateTopicRequest { topic_name: "idle".to_owned(), assignments, ..CreateTopicRequest::default() };
    metadata.call(&api::create_topic(&request)).await.unwrap();
    let broker = &cluster.config().brokers[0];
    write(&producer(broker.kafka_port.unwrap()), "idle", 0, b"before").await.unwrap();
    let wait_for_symptom = async |expected: Option<&str>| {
        eventually("the controller knows the state of the disk", DEADLINE, async || {
            let condition = metadata.call(&api::broker(BrokerId(101))).await.unwrap().condition;
            let symptom = condition.and_then(|it| it.symptom);
            let start = symptom.as_deref().and_then(|it| it.split(':').next());
            if start == expected { Ok(()) } else { Err(format!("{symptom:?}")) }
        })
        .await;
    };

    let away = directory.path().join("away");
    fs::rename(&broker.data_dir, &away).unwrap();
    wait_for_symptom(Some("its disk has failed")).await;
    testkit::wait_until("the leader leaves the ISR", DEADLINE, async || {
        !metadata.call(&api::topic("idle")).await.unwrap().partitions[0].isr.contains(&BrokerId(101))
    })
    .await;
    fs::rename(&away, &broker.data_dir).unwrap();
    wait_for_symptom(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_disk_stops_only_the_writes_that_need_it_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), 256 << 20).unwrap();
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.path().join("cluster"));
    (spec.nodes, spec.brokers) = (1, 3);
    let mut cluster = LocalCluster::prepare(spec).await.unwrap();
    fs::create_dir(volume.path().join("data")).unwrap();
    symlink(volume.path().join("data"), &cluster.config().brokers[0].data_dir).unwrap();
    cluster.start_all().await.unwrap();
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    let metadata =
        MetadataClient::new(HttpClient::default(), cluster.node_urls(), MetadataClientOptions::default());
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    let writer = producer(port);
    let create_and_write = async |topic: &str, replicas: &[i32]| {
        let assignments = Some(vec![replicas.iter().copied().map(BrokerId).collect()]);
        let request =
            CreateTopicRequest { topic_name: topic.to_owned(), assignments, ..CreateTopicRequest::default() };
        metadata.call(&api::create_topic(&request)).await.unwrap();
        write(&writer, topic, 0, b"before").await.unwrap();
    };
    for (topic, replicas) in [
        ("leads", &[101, 102, 103][..]),
        ("follows", &[102, 101, 103]),
        ("pair", &[101, 102]),
        ("alone", &[101]),
    ] {
        create_and_write(topic, replicas).await;
    }
    let is_in_sync = async |topic| {
        metadata.call(&api::topic(topic)).await.unwrap().partitions[0].isr.contains(&BrokerId(101))
    };

    let frozen = volume.freeze().unwrap();
    for topic in ["leads", "follows"] {
        write(&writer, topic, 0, b"meanwhile").await.unwrap();
        assert!(!is_in_sync(topic).await, "{topic}");
    }
    testkit::wait_until("the only follower takes over", DEADLINE, async || {
        metadata.call(&api::topic("pair")).await.unwrap().partitions[0].leader == Some(BrokerId(102))
    })
    .await;
    create_and_write("new", &[101, 102, 103]).await;
    eventually("a producer learns of the disk", DEADLINE, async || {
        let options =
            ProducerOptions { delivery_timeout: Duration::from_secs(2), ..ProducerOptions::default() };
        let written = write(&Producer::new(clients(port), options), "alone", 0, &vec![7; 900_000]).await;
        let error = written.unwrap_err().to_string();
        if error.contains("data_dir.hangs") { Ok(()) } else { Err(error) }
    })
    .await;
    assert_eq!(read(port, "alone").await.unwrap(), [b"before".to_vec()].into());

    drop(frozen);
    write(&writer, "alone", 0, b"after").await.unwrap();
    for (topic, records) in [("leads", 2), ("follows", 2), ("pair", 1), ("new", 1)] {
        testkit::wait_until("the replica is in sync again", DEADLINE, async || is_in_sync(topic).await).await;
        assert_eq!(read(port, topic).await.unwrap().len(), records);
    }
    cluster.stop().await.unwrap();
}

/// Settings that are valid but too large for this cluster are reduced to the largest usable value.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_that_are_too_large_do_not_stop_consumer_groups() {
    let settings = [
        "offsets.topic.replication.factor=40000",
        "offsets.topic.num.partitions=2",
        "default.replication.factor=2147483647",
        "num.flush.threads=2147483647",
        "num.recovery.threads.per.data.dir=2147483647",
        "log.retention.check.interval.ms=9223372036854775807",
        "connections.max.idle.ms=9223372036854775807",
        "replica.lag.time.max.ms=9223372036854775807",
        "offsets.retention.check.interval.ms=9223372036854775807",
        "offsets.commit.timeout.ms=2147483647",
    ];
    let mut cluster = Cluster::start(testkit::dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.extend(settings.map(str::to_owned));
    })
    .await;
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    create(cluster.client(), "orders", 1).await;
    eventually("records are written", DEADLINE, async || write(&producer(port), "orders", 0, b"one").await)
        .await;
    let group = GroupView::new(clients(port), "readers");
    let offsets = BTreeMap::from([(TopicPartition::new("orders", PartitionId(0)), Offset(1))]);
    eventually("the offset is committed", DEADLINE, async || group.commit(&offsets).await).await;
    let log = cluster.local().process("broker-101").unwrap().log_tail(usize::MAX);
    assert!(!log.contains("panicked"), "{log}");
}
