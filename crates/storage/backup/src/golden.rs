//! Reads the backup in `testdata/format-1`, which all later releases must be able to read.
//!
//! Never change these files. `DMQ_REWRITE=1` creates them only if their directory is missing. A new
//! format gets its own directory and test.

use std::path::Path;

use commit_log::tier::LogObjectBuilder;
use common::{LeaderEpoch, Offset, PartitionId, Revision};
use http_api::kv::KeyInfo;
use metadata_core::Record;
use object_storage::ObjectStorage;
use record_batch::{Batch, BatchBuilder};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    MetadataKey,
    group_offsets::GroupOffset,
    manifest::{Manifest, MissingRange, ObjectRef, PartitionBackup, StoredFile, StoredKeys, TopicBackup},
    verify::verify,
};

const ID: &str = "1760000000000-0000002a";

const OBJECT: &str = "objects/00/orders/0/00000000000000000005-3-1";

/// Returns a manifest in which no field has its default value. `files` are the metadata, the groups
/// and the keys.
fn manifest(files: [StoredFile; 3], object_bytes: u64) -> Manifest {
    let [metadata, groups, keys] = files;
    let object = ObjectRef {
        name: OBJECT.to_owned(),
        bytes: object_bytes,
        first_offset: Offset(5),
        end_offset: Offset(6),
        leader_epoch: LeaderEpoch(3),
        footer_crc32c: None,
    };
    let partition = PartitionBackup {
        partition: PartitionId(0),
        start: Offset(2),
        end: Offset(6),
        copied_since_ms: 1_750_000_000_000,
        objects: vec![object],
        missing: vec![MissingRange { start: Offset(2), end: Offset(5), reason: "deleted".to_owned() }],
    };
    let topic = TopicBackup {
        name: "orders".to_owned(),
        id: Uuid::from_u128(7),
        replication_factor: 3,
        configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
        partitions: vec![partition],
    };
    Manifest {
        format: 1,
        id: ID.to_owned(),
        created_ms: 1_760_000_000_000,
        cluster_id: Some("demo".to_owned()),
        partial: true,
        has_whole_transactions: true,
        missing_groups: None,
        metadata: Some(metadata),
        retention_defaults: [("retention.ms".to_owned(), "-1".to_owned())].into(),
        broker_defaults: [("retention.bytes".to_owned(), "-1".to_owned())].into(),
        groups,
        keys: Some(StoredKeys { revision: Revision(9), count: 1, file: keys }),
        topics: vec![topic],
    }
}

fn group_offset() -> GroupOffset {
    GroupOffset {
        group: "billing".to_owned(),
        topic: "orders".to_owned(),
        partition: PartitionId(0),
        offset: Offset(5),
        metadata: "note".to_owned(),
        feature_fields: [("share".to_owned(), json!(true))].into_iter().collect(),
    }
}

fn acl() -> Value {
    let acl = json!({
        "resourceType": "TOPIC",
        "resourceName": "orders",
        "patternType": "PREFIXED",
        "principal": "User:alice",
        "host": "10.0.0.0/8",
        "operation": "DESCRIBE_CONFIGS",
        "permission": "ALLOW",
    });
    json!({"record": "acl", "acl": acl})
}

async fn write_backup(storage: &ObjectStorage, key: &MetadataKey) {
    let mut batch = BatchBuilder::default().leader_epoch(LeaderEpoch(3));
    batch.record(1_000, None, Some(b"value".as_slice()));
    let mut object = batch.build(Offset(5)).unwrap();
    let mut builder = LogObjectBuilder::new(Offset(5), &[]);
    builder.push(&Batch::split_first(&object).unwrap().0).unwrap();
    object.extend(builder.finish().encode());
    let object_bytes = object.len() as u64;
    storage.put(OBJECT, object.into()).await.unwrap();

    let name = |file: &str| format!("backups/{ID}/{file}.ndjson.zst");
    let entry = json!({"key": "app/db", "value": 1, "revision": 9, "createdRevision": 8, "ttlMs": 500});
    let files = [
        StoredFile::write(storage, name("metadata"), [acl()], Some(key)).await.unwrap(),
        StoredFile::write(storage, name("groups"), [group_offset()], None).await.unwrap(),
        StoredFile::write(storage, name("keys"), [entry], Some(key)).await.unwrap(),
    ];
    manifest(files, object_bytes).store(storage).await.unwrap();
}

#[tokio::test]
async fn a_backup_of_format_1_can_be_read() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/format-1");
    let open = || ObjectStorage::open(directory.to_str().unwrap(), []).unwrap();
    let key = MetadataKey::parse(&"0f".repeat(32)).unwrap();
    if std::env::var_os("DMQ_REWRITE").is_some() && !directory.exists() {
        write_backup(&open(), &key).await;
    }
    assert!(directory.exists(), "{} is missing", directory.display());
    let storage = open();
    let stored = Manifest::load(&storage, "latest").await.unwrap();
    let damage = verify(&[], &storage, &stored, Some(&key), false).await.unwrap().damage;
    assert!(damage.is_empty(), "{damage:?}");
    let files: [StoredFile; 3] = stored.files().cloned().collect::<Vec<_>>().try_into().unwrap();
    let object_bytes = storage.get(OBJECT).await.unwrap().len() as u64;
    assert_eq!(stored, manifest(files, object_bytes));

    let record = Record::from_json(acl().to_string().as_bytes()).unwrap();
    assert_eq!(stored.metadata(&storage, Some(&key)).await.unwrap(), [record]);
    assert_eq!(stored.groups.read::<GroupOffset>(&storage, None).await.unwrap(), [group_offset()]);
    let keys = stored.keys.as_ref().unwrap().file.read::<KeyInfo>(&storage, Some(&key)).await.unwrap();
    let keys: Vec<_> = keys.iter().map(|it| (it.key.as_str(), it.value.get(), it.ttl_ms)).collect();
    assert_eq!(keys, [("app/db", "1", Some(500))]);
}

async fn new_backup() -> (ObjectStorage, MetadataKey, Manifest) {
    let storage = ObjectStorage::from(object_storage::SimulatedStorage::new());
    let key = MetadataKey::parse(&"0f".repeat(32)).unwrap();
    write_backup(&storage, &key).await;
    let manifest = Manifest::read(&storage, ID).await.unwrap();
    (storage, key, manifest)
}

#[tokio::test]
async fn no_flipped_bit_changes_the_meaning_of_a_manifest() {
    let (storage, _, manifest) = new_backup().await;
    let json = storage.get(&crate::manifest::manifest_name(ID)).await.unwrap();
    for bit in 0..json.len() * 8 {
        let mut damaged = json.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(Manifest::parse(&damaged).ok().is_none_or(|parsed| parsed == manifest), "bit {bit}");
    }
}

#[tokio::test]
async fn a_wrong_key_is_an_error_and_not_damage() {
    let (storage, key, manifest) = new_backup().await;
    let wrong = MetadataKey::parse(&"1f".repeat(32)).unwrap();
    for quick in [false, true] {
        assert!(verify(&[], &storage, &manifest, Some(&key), quick).await.unwrap().damage.is_empty());
        let refused = verify(&[], &storage, &manifest, Some(&wrong), quick).await.err().unwrap();
        assert_eq!(refused.to_string(), "the key does not match the backup");
    }
}
