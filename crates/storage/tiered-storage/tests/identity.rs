//! Stores, manifests and objects that are not the ones that were written.

#![allow(clippy::unwrap_used, reason = "a panic here is a failed test")]

use std::{fs, ops::Range};

use bytes::Bytes;
use commit_log::AbortedTransaction;
use common::{LeaderEpoch, Offset, PartitionId, QuorumId, TierPointer, TopicId, TopicName};
use object_storage::{ObjectStorage, SimulatedStorage};
use record_batch::BatchBuilder;
use runtime::Tasks;
use tiered_storage::{
    LocalLog, PointerStore, PublishError, StoreIdentity, TierError, TierPartition, TierReader, TierWriter,
};
use uuid::Uuid;

const PARTITION: TierPartition =
    TierPartition { topic_id: TopicId(Uuid::from_u128(7)), partition: PartitionId(0) };
const COPIED: Range<Offset> = Offset(0)..Offset(2);
const OBJECT: &str = "/00000000000000000000-";
const MANIFEST: &str = "/manifest-";

/// A log in which all records have this value.
struct UniformLog(u8);

impl LocalLog for UniformLog {
    async fn read(&self, from: Offset, _limit: Offset) -> Result<Vec<Bytes>, TierError> {
        Ok(vec![BatchBuilder::default().record(1, None, Some(&[self.0])).build(from).unwrap().into()])
    }

    fn aborted(&self, _range: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError> {
        Ok(Vec::new())
    }
}

struct Controllers;

impl PointerStore for Controllers {
    async fn publish(&self, _previous: Option<TierPointer>, _next: TierPointer) -> Result<(), PublishError> {
        Ok(())
    }
}

fn reader(storage: &SimulatedStorage) -> TierReader {
    TierReader::new(storage.clone().into(), &Tasks::new(), 1 << 20)
}

/// Copies records with this value to a new store.
async fn copy(value: u8) -> (SimulatedStorage, TierWriter<UniformLog, Controllers>) {
    let storage = SimulatedStorage::new();
    let mut writer = TierWriter {
        topic: TopicName::new("orders").unwrap(),
        partition: PARTITION,
        leader_epoch: LeaderEpoch(1),
        pointer: None,
        reader: reader(&storage),
        log: UniformLog(value),
        pointers: Controllers,
    };
    writer.copy(COPIED.start, COPIED.end, 1).await.unwrap();
    (storage, writer)
}

fn find(storage: &SimulatedStorage, part: &str) -> String {
    storage.names().into_iter().find(|name| name.contains(part)).unwrap()
}

async fn content(storage: &SimulatedStorage, part: &str) -> Vec<u8> {
    reader(storage).storage().get(&find(storage, part)).await.unwrap().into()
}

#[tokio::test]
async fn another_object_with_the_same_size_and_offsets_is_refused() {
    let (storage, writer) = copy(0).await;
    let size = content(&storage, OBJECT).await.len();
    for value in 1..u8::MAX {
        let other = content(&copy(value).await.0, OBJECT).await;
        if other.len() == size {
            storage.damage(&find(&storage, OBJECT), |bytes| *bytes = other);
            break;
        }
    }
    let pointer = writer.pointer.unwrap();
    assert!(writer.reader.find_timestamp(PARTITION, &pointer, COPIED, 0).await.unwrap_err().is_loss());
    assert!(writer.reader.confirm_objects(PARTITION, &pointer, COPIED).await.unwrap_err().is_loss());
}

#[tokio::test]
async fn another_manifest_does_not_turn_objects_into_orphans() {
    let (storage, mut writer) = copy(0).await;
    let other = content(&copy(1).await.0, MANIFEST).await;
    storage.damage(&find(&storage, MANIFEST), |bytes| *bytes = other);
    writer.leader_epoch = LeaderEpoch(2);
    assert!(writer.remove_orphans().await.unwrap_err().is_loss());
}

#[tokio::test]
async fn a_lost_manifest_is_written_again_only_next_to_its_objects() {
    let (storage, writer) = copy(0).await;
    // This puts the manifest into the cache.
    writer.copied_bytes().await.unwrap();
    writer.check_manifest().await.unwrap();
    let written = content(&storage, MANIFEST).await;
    storage.lose(&find(&storage, MANIFEST));
    writer.check_manifest().await.unwrap();
    assert_eq!(content(&storage, MANIFEST).await, written);
    storage.lose(&find(&storage, MANIFEST));
    storage.lose(&find(&storage, OBJECT));
    assert!(writer.check_manifest().await.unwrap_err().is_loss());
}

#[tokio::test]
async fn a_deletion_without_the_manifest_gives_up_only_the_requested_records() {
    let (storage, mut writer) = copy(0).await;
    let pointer = writer.pointer.unwrap();
    storage.lose(&find(&storage, MANIFEST));
    writer.delete_without_manifest(Offset(1)).await.unwrap();
    assert_eq!(writer.pointer, Some(TierPointer { start: Offset(1), ..pointer }));
    writer.delete_without_manifest(COPIED.end).await.unwrap();
    assert_eq!(writer.copy(COPIED.end, Offset(5), 1).await, Ok(true));
}

#[tokio::test]
async fn only_the_store_with_the_objects_gets_the_identity_of_a_cluster() {
    let (storage, writer) = copy(0).await;
    let published = vec![(PARTITION, writer.pointer.unwrap())];
    let own = StoreIdentity { quorum_id: QuorumId(Uuid::from_u128(1)), published };
    let new = StoreIdentity { quorum_id: QuorumId(Uuid::from_u128(2)), published: Vec::new() };
    let other_store = SimulatedStorage::new();
    new.confirm(&reader(&other_store)).await.unwrap();
    assert!(matches!(own.confirm(&reader(&other_store)).await, Err(TierError::WrongStore(_))));
    assert_eq!(other_store.names().len(), 1);

    own.confirm(&writer.reader).await.unwrap();
    new.confirm(&writer.reader).await.unwrap();
    storage.lose(&find(&storage, MANIFEST));
    own.confirm(&writer.reader).await.unwrap();
}

#[tokio::test]
async fn a_deletion_writes_no_manifest_into_an_empty_mount_point() {
    let directory = tempfile::tempdir().unwrap();
    let [store, unmounted] = ["store", "unmounted"].map(|name| directory.path().join(name));
    let storage = ObjectStorage::open(store.to_str().unwrap(), []).unwrap();
    let reader = TierReader::new(storage, &Tasks::new(), 1 << 20);
    let mut writer = TierWriter { reader, pointer: None, ..copy(0).await.1 };
    writer.copy(COPIED.start, COPIED.end, 1).await.unwrap();
    // This puts the manifest into the cache.
    writer.copied_bytes().await.unwrap();

    fs::rename(&store, &unmounted).unwrap();
    fs::create_dir(&store).unwrap();
    assert!(writer.delete_before(Offset(1)).await.unwrap_err().is_loss());
    fs::rename(&unmounted, &store).unwrap();
    writer.delete_before(Offset(1)).await.unwrap();
}
