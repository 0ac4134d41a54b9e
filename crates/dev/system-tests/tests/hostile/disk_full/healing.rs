//! An operator frees a full disk with the commands of `dmq` alone. The delays of deletions and the
//! interval of retention have their defaults, which are longer than these tests wait.

use std::{collections::BTreeMap, fs::File, path::Path, process::Command, time::Duration};

use common::{BrokerId, Offset, PartitionId};
use kafka_client::{
    GroupView, NewRecord, ProducerOptions, TopicPartition, TransactionOptions, TransactionalProducer,
};
use local_cluster::ClusterSpec;
use metadata_client::api;
use testkit::{eventually, volume::SmallVolume, wait_until};
use tokio::time::sleep;

use super::{
    DEADLINE, DISK_BYTES, TestCluster,
    records::{Records, WrittenRecords},
};

/// Less than `file.delete.delay.ms`.
const HEALING_DEADLINE: Duration = Duration::from_secs(45);

const EXPIRE: &str = "topic config big -c retention.ms=1000";
const TRIM: &str = "topic trim big --before 1s --execute";
const DELETE: &str = "topic delete big";

fn spec(directory: &Path) -> ClusterSpec {
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.join("cluster"));
    spec.nodes = 1;
    let settings = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    spec.settings.extend(settings.map(str::to_owned));
    spec
}

impl TestCluster {
    /// Starts a broker and a metadata node on the same volume.
    async fn on_one_disk(directory: &Path, volume: &Path) -> Self {
        let spec = ClusterSpec { brokers: 1, ..spec(directory) };
        let cluster = Self::start(spec, &[("broker-101", volume), ("metadata-1", volume)]).await;
        cluster.create("small", &[101], 1).await;
        cluster
    }

    /// Returns the output as an error if the command fails.
    fn dmq(&self, command: &str) -> Result<(), String> {
        let nodes = self.local.node_urls().join(",");
        let output = Command::new(testkit::dmq())
            .args(command.split(' '))
            .args(["--metadata", &nodes])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(()) } else { Err(text) }
    }

    async fn wait_for_problem(&self, part: &str) {
        eventually(part, DEADLINE, async || {
            let text = self.dmq("cluster status").err().unwrap_or_default();
            if text.contains(part) { Ok(()) } else { Err(text) }
        })
        .await;
    }

    async fn fill(&self, topic: &str) {
        let records = Records::new(self.local.config(), Duration::from_secs(4));
        eventually("the producer is refused", 2 * DEADLINE, async || {
            let refused =
                records.write(topic, &mut WrittenRecords::default(), 10_000).await.unwrap_err().to_string();
            if refused.contains("is full; lower") { Ok(()) } else { Err(refused) }
        })
        .await;
    }

    /// Returns the URL of the queue.
    async fn fill_with_jobs(&self) -> String {
        let queue = format!("{}/api/v1/queues/mail", self.local.config().brokers[0].url);
        let mut number = 0;
        eventually("a job is refused", 2 * DEADLINE, async || {
            number += 1;
            let request =
                self.http.put(format!("{queue}/jobs/{number}?create=true")).body(vec![b'x'; 1 << 20]);
            let response = request.send().await.unwrap().text().await.unwrap();
            if response.contains("is full; lower") { Ok(()) } else { Err(response) }
        })
        .await;
        queue
    }

    async fn commit_offset(&self, offset: i64) {
        let group = GroupView::new(self.records.client(), "readers");
        let offsets = BTreeMap::from([(TopicPartition::new("small", PartitionId(0)), Offset(offset))]);
        eventually("the offset is committed", DEADLINE, async || group.commit(&offsets).await).await;
    }

    /// Runs `command`, and waits until all disks have space and all replicas are in sync.
    async fn heal(&self, command: &str) {
        eventually(command, DEADLINE, async || self.dmq(command)).await;
        eventually("the cluster is healthy", HEALING_DEADLINE, async || self.dmq("cluster status")).await;
        self.records.write("small", &mut WrittenRecords::default(), 1).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_fill_together_commit_and_are_freed_by_each_command_as_root() {
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let volumes = directories.each_ref().map(|it| SmallVolume::mount(it.path(), DISK_BYTES).unwrap());
    let [first, second, third] = volumes.each_ref().map(SmallVolume::path);
    let placement =
        [("metadata-1", first), ("broker-101", first), ("broker-102", second), ("broker-103", third)];
    let cluster = TestCluster::start(spec(directories[0].path()), &placement).await;
    for topic in ["small", "big"] {
        cluster.create(topic, &[101, 102, 103], 2).await;
    }
    let options = TransactionOptions::new("writer");
    let writer = TransactionalProducer::init(cluster.records.client(), ProducerOptions::default(), options);
    let mut writer = writer.await.unwrap();
    for (offset, command) in (0..).zip([TRIM, DELETE, EXPIRE]) {
        writer.begin().await.unwrap();
        writer.send("small", None, &NewRecord::default()).await.unwrap().acked().await.unwrap();
        cluster.fill("big").await;
        writer.commit().await.unwrap();
        eventually("the marker is written", DEADLINE, async || {
            let open = cluster
                .records
                .client()
                .open_transactions([TopicPartition::new("small", PartitionId(0))])
                .await
                .map_err(|error| error.to_string())?;
            if open.is_empty() { Ok(()) } else { Err(format!("{open:?}")) }
        })
        .await;
        cluster.commit_offset(offset).await;
        cluster.wait_for_problem("the disk is full").await;
        cluster.heal(command).await;
        if command == DELETE {
            cluster.create("big", &[101, 102, 103], 2).await;
        }
    }
    for (name, _) in placement {
        let log = cluster.local.process(name).unwrap().log_tail(usize::MAX);
        assert!(!log.contains("No space left") && !log.contains("released the ballast"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_space_refuses_records_that_its_followers_could_not_commit_as_root() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let volumes = directories.each_ref().map(|it| SmallVolume::mount(it.path(), DISK_BYTES).unwrap());
    let placement = [("broker-102", volumes[0].path()), ("broker-103", volumes[1].path())];
    let cluster = TestCluster::start(spec(directories[0].path()), &placement).await;
    for topic in ["small", "big"] {
        cluster.create(topic, &[101, 102, 103], 2).await;
    }
    for command in [TRIM, EXPIRE] {
        cluster.fill("big").await;
        cluster.heal(command).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_demoted_broker_replaces_a_full_leader_and_a_full_follower_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    let cluster = TestCluster::start(spec(directory.path()), &[("broker-101", volume.path())]).await;
    cluster.create("big", &[101], 1).await;
    cluster.create("led", &[101, 102, 103], 2).await;
    cluster.create("followed", &[102, 101, 103], 2).await;
    cluster.fill("big").await;
    let broker = cluster.local.process("broker-103").unwrap();
    let starve = async {
        loop {
            broker.pause().unwrap();
            sleep(Duration::from_millis(450)).await;
            broker.resume().unwrap();
            sleep(Duration::from_millis(50)).await;
        }
    };
    let write = async {
        wait_until("broker 103 is demoted", DEADLINE, async || {
            cluster.metadata.call(&api::broker(BrokerId(103))).await.unwrap().demotion.is_some()
        })
        .await;
        for topic in ["led", "followed"] {
            cluster.records.write(topic, &mut WrittenRecords::default(), 3).await.unwrap();
        }
    };
    tokio::select! {
        () = starve => {}
        () = write => broker.resume().unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_a_full_disk_cannot_create_leave_the_isr_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    let mut spec = spec(directory.path());
    spec.settings.push("replica.lag.time.max.ms=600000".to_owned());
    let cluster = TestCluster::start(spec, &[("broker-101", volume.path())]).await;
    while_paused(&cluster, || crate::disks::fill(&volume.path().join("other")));
    cluster.wait_for_problem("the disk is full").await;
    for (topic, replicas) in [("led", [101, 102, 103]), ("followed", [102, 101, 103])] {
        cluster.create(topic, &replicas, 2).await;
        cluster.records.write(topic, &mut WrittenRecords::default(), 3).await.unwrap();
    }
    std::fs::remove_file(volume.path().join("other")).unwrap();
    wait_until("the replica is in sync", DEADLINE, async || cluster.isr("led").await == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_leave_the_reserve_to_workers_and_deletions_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    let cluster = TestCluster::on_one_disk(directory.path(), volume.path()).await;
    cluster.create("big", &[101], 1).await;
    cluster.records.write("big", &mut WrittenRecords::default(), 200).await.unwrap();
    let queue = cluster.fill_with_jobs().await;
    let taken = cluster.http.post(format!("{queue}/take")).body("{}").send().await.unwrap();
    let taken: serde_json::Value = taken.json().await.unwrap();
    assert!(taken["jobs"][0].is_object(), "{taken}");
    eventually(TRIM, DEADLINE, async || cluster.dmq(TRIM)).await;
    let log = cluster.local.process("broker-101").unwrap().log_tail(usize::MAX);
    assert!(!log.contains("No space left") && !log.contains("released the ballast"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_jobs_have_filled_are_freed_by_the_deletion_of_the_queue_as_root() {
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let volumes = directories.each_ref().map(|it| SmallVolume::mount(it.path(), DISK_BYTES).unwrap());
    let [first, second, third] = volumes.each_ref().map(SmallVolume::path);
    let placement = [("broker-101", first), ("broker-102", second), ("broker-103", third)];
    let mut spec = spec(directories[0].path());
    spec.settings.push("log.cleaner.backoff.ms=1000".to_owned());
    let cluster = TestCluster::start(spec, &placement).await;
    let queue = cluster.fill_with_jobs().await;
    cluster.wait_for_problem("the disk is full").await;
    cluster.http.delete(queue).send().await.unwrap().error_for_status().unwrap();
    eventually("the cluster is healthy", HEALING_DEADLINE, async || cluster.dmq("cluster status")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_deleted_after_another_program_took_the_last_byte_as_root() {
    for is_stopped in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
        let mut cluster = TestCluster::on_one_disk(directory.path(), volume.path()).await;
        cluster.create("big", &[101], 1).await;
        cluster.commit_offset(0).await;
        cluster.records.write("big", &mut WrittenRecords::default(), 200).await.unwrap();
        if is_stopped {
            for name in ["broker-101", "metadata-1"] {
                cluster.local.process_mut(name).unwrap().kill().await.unwrap();
            }
            crate::disks::fill(&volume.path().join("other"));
            cluster.local.start_all().await.unwrap();
        } else {
            while_paused(&cluster, || crate::disks::fill(&volume.path().join("other")));
        }
        cluster.wait_for_problem("the disk is full").await;
        cluster.commit_offset(1).await;
        cluster.heal(EXPIRE).await;
        let ballast = volume.path().join("broker-101/ballast");
        wait_until("the ballast is restored", DEADLINE, async || ballast.exists()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_returns_its_inodes_after_another_program_took_the_last_one_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    let cluster = TestCluster::on_one_disk(directory.path(), volume.path()).await;
    cluster.dmq("topic create big --partitions 300").unwrap();
    let last = volume.path().join("broker-101/big-299");
    wait_until("all replicas exist", DEADLINE, async || last.exists()).await;
    cluster.commit_offset(0).await;
    while_paused(&cluster, || {
        (0..u32::MAX).find(|number| File::create(volume.path().join(number.to_string())).is_err()).unwrap();
    });
    cluster.wait_for_problem("inodes are free, and producers are refused").await;
    cluster.fill("small").await;
    cluster.commit_offset(1).await;
    cluster.heal(DELETE).await;
}

/// Pauses the broker during `fill`, which would otherwise take the released ballast, too.
fn while_paused(cluster: &TestCluster, fill: impl FnOnce()) {
    let broker = cluster.local.process("broker-101").unwrap();
    broker.pause().unwrap();
    fill();
    broker.resume().unwrap();
}
