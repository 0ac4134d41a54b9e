//! A consumer group and a share group that read the records, and a group that copies them in
//! transactions. The drills use the same clients and checks.

use std::time::Duration;

use lab::{CopyWorkload, GroupWorkload, ShareGroupWorkload};
use metadata_client::MetadataClient;
use tokio::time::sleep;

use crate::{
    cluster::{kafka_addresses, url},
    records::{PARTITIONS, TOPIC, create_topic},
    workload::{History, Phase},
};

/// The topic that receives the copies.
const COPIES: &str = "copies";

/// The longest pause between two membership changes.
const CHANGE_PAUSE_MS: u64 = 1_000;

/// The time limit for each of the clients' final steps.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// Reads the records in a consumer group whose members change until the faults are repaired.
pub(crate) async fn consume(
    metadata: MetadataClient,
    brokers: Vec<u16>,
    history: History,
    rolling_update: bool,
) {
    create_topic(&metadata, TOPIC).await;
    let mut group = GroupWorkload::start(kafka_addresses(&brokers), TOPIC, PARTITIONS.into());
    while !history.has_begun(Phase::Repaired) {
        if rolling_update && fastrand::u8(0..4) != 0 {
            group.restart_static_member_in_rebalance().await;
        } else {
            group.change_members().await;
        }
        sleep(Duration::from_millis(fastrand::u64(1..=CHANGE_PAUSE_MS))).await;
    }
    history.wait_for(Phase::Last).await;
    history.client_finished(group.finish(TIME_LIMIT).await);
}

/// Reads the records in a share group, over REST.
pub(crate) async fn share(metadata: MetadataClient, brokers: Vec<u16>, history: History) {
    create_topic(&metadata, TOPIC).await;
    let urls: Vec<String> = brokers.iter().copied().map(url).collect();
    let group = ShareGroupWorkload::start(kafka_addresses(&brokers), &urls, TOPIC, PARTITIONS.into());
    history.wait_for(Phase::Last).await;
    history.client_finished(group.finish(TIME_LIMIT).await);
}

/// Copies the records to another topic in transactions.
pub(crate) async fn copy(metadata: MetadataClient, brokers: Vec<u16>, history: History) {
    create_topic(&metadata, TOPIC).await;
    create_topic(&metadata, COPIES).await;
    let copies = CopyWorkload::start(kafka_addresses(&brokers), TOPIC, COPIES, PARTITIONS.into());
    history.wait_for(Phase::Last).await;
    history.client_finished(copies.finish(TIME_LIMIT).await);
}
