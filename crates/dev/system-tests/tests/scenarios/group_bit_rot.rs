//! Bit rot in the offsets topic, on the disk of the broker that coordinates a group.

use std::{collections::BTreeMap, os::unix::fs::FileExt as _, time::Duration};

use common::{BrokerId, Offset, PartitionId};
use http_api::{StorageStatus, routes};
use kafka_client::{GroupView, TopicPartition};
use metadata_client::api;
use testkit::{Cluster, Storage, eventually};

use crate::{dmq, metrics::Scrape, producing::client, topic};

const TOPIC: &str = "read";
const OFFSETS_TOPIC: &str = "__consumer_offsets";
const GROUP: &str = "readers";
const DEADLINE: Duration = Duration::from_secs(60);

/// The damaged replica is repaired, and the group keeps its offsets.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_offsets_survive_bit_rot() {
    let settings = ["log.scrub.interval.ms=1", "offsets.topic.num.partitions=1"].map(str::to_owned);
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.settings.extend(settings)).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, 1, 3))).await.unwrap();
    let kafka = client(&cluster);
    let group = GroupView::new(kafka.clone(), GROUP);
    commit(&group, 7).await;
    let damaged = kafka.coordinator(GROUP).await.unwrap();
    eventually("the segment has the batch", DEADLINE, async || flip_a_bit(&cluster, damaged)).await;
    let http = reqwest::Client::new();
    let url = cluster.config().brokers.iter().find(|config| config.id == damaged).unwrap().url.clone();
    eventually("bit rot is found and the log is repaired", DEADLINE, async || {
        let metrics = Scrape::fetch(&http, &url).await;
        let of = |name: &str| metrics.value(name).unwrap_or_default();
        let found = of("dmq_log_damages_total");
        let repaired = of("dmq_log_repairs_total");
        if found >= 1.0 && repaired >= 1.0 {
            Ok(())
        } else {
            Err(format!("{found} found, {repaired} repaired; {:?}", storage_error(&url).await))
        }
    })
    .await;
    eventually("all replicas are in sync without storage errors", DEADLINE, async || {
        let offsets = cluster.client().call(&api::topic(OFFSETS_TOPIC)).await;
        let isr = offsets.map_err(|error| error.to_string())?.partitions[0].isr.clone();
        match (isr.len(), storage_error(&url).await) {
            (3, None) => Ok(()),
            (_, error) => Err(format!("ISR {isr:?}; storage error {error:?}")),
        }
    })
    .await;
    assert_eq!(committed(&group).await, Some(7));
    commit(&group, 8).await;
    assert_eq!(committed(&group).await, Some(8));
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, PartitionId(0))
}

async fn commit(group: &GroupView, offset: i64) {
    let offsets = BTreeMap::from([(partition(), Offset(offset))]);
    eventually("the offset is committed", DEADLINE, async || group.commit(&offsets).await).await;
}

/// Reads the committed offset once a coordinator responds.
async fn committed(group: &GroupView) -> Option<i64> {
    eventually("the offset is returned", DEADLINE, async || {
        let offsets = group.committed(&[partition()].into()).await;
        offsets.map(|offsets| offsets.get(&partition()).map(|offset| offset.0))
    })
    .await
}

/// The storage error of any replica on a broker.
async fn storage_error(url: &str) -> Option<String> {
    let request = metadata_client::HttpRequest::get(format!("{url}{}", routes::STORAGE_STATUS.path));
    let status: StorageStatus =
        metadata_client::HttpClient::default().send(request).await.ok()?.json().ok()?;
    status.partitions.into_iter().find_map(|replica| replica.storage_error)
}

/// Changes a bit in the first batch of the offsets topic.
fn flip_a_bit(cluster: &Cluster, broker: BrokerId) -> std::io::Result<()> {
    let config = cluster.config().brokers.iter().find(|config| config.id == broker).unwrap();
    let dirs = std::fs::read_dir(&config.data_dir).unwrap().map(|entry| entry.unwrap().path());
    let is_offsets_topic = |name: &str| name.starts_with(&format!("{OFFSETS_TOPIC}-0"));
    let dir =
        dirs.into_iter().find(|path| is_offsets_topic(path.file_name().unwrap().to_str().unwrap())).unwrap();
    let segment = dir.join("00000000000000000000.log");
    let file = std::fs::File::options().read(true).write(true).open(segment).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, 70)?;
    byte[0] ^= 1;
    file.write_all_at(&byte, 70)
}
