//! Brokers whose data directory was restored from an older copy: a restored volume, or the snapshot
//! of a virtual machine. No acknowledged record may be lost, and the partition must become
//! available again once a complete replica is back.

use std::{fs, io, path::Path};

use common::{BrokerId, Offset, Partition, PartitionId};
use http_api::CreateTopicRequest;
use kafka_client::{
    Address, ClusterOptions, Consumer, ConsumerOptions, NewRecord, Producer, ProducerOptions, StartAt,
};
use metadata_client::api;
use testkit::{Cluster, DEADLINE, Storage, cluster::broker_name, wait_until};

const TOPIC: &str = "restored";
const PARTITION: PartitionId = PartitionId(0);
const RESTORED: BrokerId = BrokerId(101);
const OTHERS: [BrokerId; 2] = [BrokerId(102), BrokerId(103)];

/// Numbers of records before and after the copy.
const BEFORE: usize = 20;
const AFTER: usize = 60;

/// How the data directory is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CopyMode {
    /// While the broker is stopped. Its next start writes a stamp that the copy lacks.
    Stopped,
    /// File by file while the broker runs. It does not restart before the failure, so that only
    /// other replicas reveal the missing records.
    Running,
}

/// All brokers fail, the restored one last. It is the last member of the ISR and starts first. It
/// must wait for a complete replica and then follow it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_broker_waits_for_a_complete_replica() {
    let mut test = TestCluster::start().await;
    test.write(BEFORE).await;
    let copy = test.copy_data(CopyMode::Stopped).await;
    test.write(AFTER).await;
    for id in [OTHERS[1], OTHERS[0], RESTORED] {
        test.cluster.kill(&broker_name(id)).await;
        wait_until("the controller notices the failure", DEADLINE, async || {
            let partition = test.partition().await;
            partition.leader != Some(id) && (id == RESTORED || !partition.isr.contains(&id))
        })
        .await;
    }
    assert_eq!(test.partition().await.isr, [RESTORED]);
    test.restore(&copy);

    test.cluster.restart(&broker_name(RESTORED)).await;
    wait_until("the older copy is recognized", DEADLINE, async || test.partition().await.isr.is_empty())
        .await;
    assert_eq!(test.partition().await.leader, None, "the partition waits for a complete replica");
    for id in OTHERS {
        test.cluster.restart(&broker_name(id)).await;
    }
    test.verify_records().await;
    test.write(BEFORE).await;
    test.verify_records().await;
}

/// All brokers fail at once, and the copy was made while the broker was running, so that its
/// registration looks correct. The broker may lead until another replica returns, and must then
/// step down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_steps_down_if_it_lacks_committed_records() {
    let mut test = TestCluster::start().await;
    test.write(BEFORE).await;
    let copy = test.copy_data(CopyMode::Running).await;
    test.write(AFTER).await;
    let expected = format!(" 0 {} ", BEFORE + AFTER);
    for id in OTHERS {
        let file = test.cluster.directory().join(format!("broker-{id}/high-watermarks"));
        wait_until("the high watermark is on disk", DEADLINE, async || {
            fs::read_to_string(&file).is_ok_and(|text| text.lines().any(|line| line.contains(&expected)))
        })
        .await;
    }
    for id in [RESTORED, OTHERS[0], OTHERS[1]] {
        test.cluster.local().process_mut(&broker_name(id)).unwrap().kill().await.unwrap();
    }
    test.restore(&copy);
    for id in [RESTORED, OTHERS[0], OTHERS[1]] {
        test.cluster.restart(&broker_name(id)).await;
    }
    test.verify_records().await;
    test.write(BEFORE).await;
    test.verify_records().await;
}

struct TestCluster {
    cluster: Cluster,
    producer: Producer,
    written: usize,
}

impl TestCluster {
    async fn start() -> Self {
        let program = testkit::dmq();
        let cluster = Cluster::start(program, Storage::Sqlite, |spec| spec.nodes = 1).await;
        let topic = CreateTopicRequest {
            topic_name: TOPIC.to_owned(),
            assignments: Some(vec![vec![OTHERS[0], RESTORED, OTHERS[1]]]),
            configs: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
            ..CreateTopicRequest::default()
        };
        cluster.client().call(&api::create_topic(&topic)).await.unwrap();
        let producer = Producer::new(kafka(&cluster), ProducerOptions::default());
        Self { cluster, producer, written: 0 }
    }

    async fn partition(&self) -> Partition {
        self.cluster.client().call(&api::topic(TOPIC)).await.unwrap().partitions.remove(0)
    }

    /// Writes numbered records one after the other. Each is acknowledged by all replicas.
    async fn write(&mut self, records: usize) {
        self.cluster.wait_until_in_sync(TOPIC).await;
        for _ in 0..records {
            let value = self.written.to_string();
            let record = NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() };
            let sent = self.producer.send(TOPIC, Some(PARTITION), &record).await.unwrap();
            assert_eq!(sent.acked().await.unwrap().offset, Some(Offset(self.written as i64)));
            self.written += 1;
        }
    }

    async fn copy_data(&mut self, mode: CopyMode) -> tempfile::TempDir {
        self.cluster.wait_until_in_sync(TOPIC).await;
        if mode == CopyMode::Stopped {
            self.cluster.terminate(&broker_name(RESTORED)).await;
        }
        let copy = tempfile::tempdir().unwrap();
        copy_files(&self.data_dir(), copy.path()).unwrap();
        if mode == CopyMode::Stopped {
            self.cluster.restart(&broker_name(RESTORED)).await;
        }
        self.cluster.wait_until_in_sync(TOPIC).await;
        copy
    }

    fn restore(&self, copy: &tempfile::TempDir) {
        fs::remove_dir_all(self.data_dir()).unwrap();
        copy_files(copy.path(), &self.data_dir()).unwrap();
    }

    fn data_dir(&self) -> std::path::PathBuf {
        self.cluster.directory().join(broker_name(RESTORED))
    }

    /// Checks that every acknowledged record is stored once, and that all replicas are in sync.
    async fn verify_records(&self) {
        self.cluster.wait_until_in_sync(TOPIC).await;
        let mut consumer = Consumer::new(kafka(&self.cluster), ConsumerOptions::default());
        let partition = kafka_client::TopicPartition::new(TOPIC, PARTITION);
        consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.unwrap();
        let mut next = 0;
        while next < self.written {
            let fetched = tokio::time::timeout(DEADLINE, consumer.next()).await.unwrap().unwrap();
            fetched
                .for_each_record(|record| {
                    assert_eq!(
                        record.value,
                        Some(next.to_string().as_bytes()),
                        "at offset {}",
                        record.offset
                    );
                    next += 1;
                    true
                })
                .unwrap();
        }
    }
}

fn kafka(cluster: &Cluster) -> kafka_client::Cluster {
    let brokers = cluster.config().brokers.iter();
    let addresses = brokers.filter_map(|broker| Some(Address::new(broker.host.clone(), broker.kafka_port?)));
    kafka_client::Cluster::new(addresses, ClusterOptions::default())
}

/// Copies a directory. Omits files that disappear during the copy, like any copy of a running
/// broker.
fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        let copied = if entry.file_type()?.is_dir() {
            copy_files(&entry.path(), &target)
        } else {
            fs::copy(entry.path(), target).map(drop)
        };
        match copied {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            copied => copied?,
        }
    }
    Ok(())
}
