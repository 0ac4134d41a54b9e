//! Tests of names and small files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use common::{BrokerId, Partition, PartitionId, Topic, TopicId, TopicName};
use uuid::Uuid;

use super::{ReplicaDirs, log_copy::LogCopy, names::*};

const ME: BrokerId = BrokerId(1);

/// The topic `orders` with one partition on this broker.
fn orders() -> Topic {
    Topic {
        topic_name: TopicName::new("orders").unwrap(),
        topic_id: TopicId(Uuid::from_u128(7)),
        replication_factor: 1,
        configs: BTreeMap::new(),
        partitions: vec![Partition { replicas: vec![ME], ..Partition::default() }],
    }
}

/// Creates the data directories `a` and `b`.
fn roots(dir: &Path) -> [PathBuf; 2] {
    let roots = ["a", "b"].map(|name| dir.join(name));
    roots.iter().for_each(|root| fs::create_dir(root).unwrap());
    roots
}

/// Creates the directory of a replica of `orders` with this record.
fn write_replica(dir: &Path, record: &str) {
    fs::create_dir(dir).unwrap();
    fs::write(dir.join(PARTITION_METADATA), partition_metadata(orders().topic_id)).unwrap();
    fs::write(dir.join("0.log"), record).unwrap();
}

/// Returns the record of the replica that a broker uses after a start.
fn record_after_start(roots: &[PathBuf]) -> String {
    let mut dirs = ReplicaDirs::open(roots).unwrap();
    dirs.retire_duplicates().unwrap();
    assert!(dirs.ensure(&orders(), ME, &BTreeSet::new()).error.is_none());
    fs::read_to_string(dirs.path(&orders(), PartitionId(0)).unwrap().join("0.log")).unwrap()
}

#[test]
fn a_replaced_directory_is_in_the_other_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    let old = roots[0].join("orders-0");
    write_replica(&old, "record");
    let mut dirs = ReplicaDirs::open(&roots).unwrap();
    let copy =
        LogCopy::begin(old.clone(), roots[1].join("orders-0.11111111111111111111111111111111-copying"))
            .unwrap();
    let replica = (orders().topic_name, PartitionId(0));
    let (new, result) = dirs.replace(&replica, &old, &copy);
    result.unwrap();
    assert_eq!(new, roots[1].join("orders-0"));
    assert_eq!(dirs.path(&orders(), PartitionId(0)), Some(new));
    assert_eq!(record_after_start(&roots), "record");
}

#[test]
fn a_replica_that_moves_back_starts_empty_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    let topic = orders();
    write_replica(&roots[0].join("orders-0"), "outdated");
    let mut dirs = ReplicaDirs::open(&roots).unwrap();
    dirs.retire_replica(&topic.topic_name, topic.topic_id, PartitionId(0), RenameReason::Deleted).unwrap();
    let mut dirs = ReplicaDirs::open(&roots).unwrap();
    assert!(dirs.ensure(&topic, ME, &BTreeSet::new()).error.is_none());
    assert!(!dirs.path(&topic, PartitionId(0)).unwrap().join("0.log").exists());
}

#[test]
fn a_replica_stays_if_it_cannot_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    let old = roots[0].join("orders-0");
    write_replica(&old, "record");
    let mut dirs = ReplicaDirs::open(&roots).unwrap();
    let copy =
        LogCopy::begin(old.clone(), roots[1].join("orders-0.11111111111111111111111111111111-copying"))
            .unwrap();
    fs::remove_dir_all(&roots[1]).unwrap();
    let (kept, result) = dirs.replace(&(orders().topic_name, PartitionId(0)), &old, &copy);
    assert!(result.is_err());
    assert_eq!((kept, dirs.path(&orders(), PartitionId(0))), (old.clone(), Some(old)));
}

/// The disk of a replica can fail during a move. The replica is then created again in a third
/// directory, and the copy of its former log lacks the latest records.
#[test]
fn a_copy_of_a_former_log_replaces_no_replica() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    let former = dir.path().join("orders-0");
    let current = roots[0].join("orders-0");
    write_replica(&former, "outdated");
    write_replica(&current, "current");
    let mut dirs = ReplicaDirs::open(&roots).unwrap();
    let copy =
        LogCopy::begin(former, roots[1].join("orders-0.11111111111111111111111111111111-copying")).unwrap();
    let (kept, result) = dirs.replace(&(orders().topic_name, PartitionId(0)), &current, &copy);
    assert!(result.is_err());
    assert_eq!(kept, current);
    assert_eq!(record_after_start(&roots), "current");
}

/// The old directory and the copy after a crash in each step of a move.
#[test]
fn an_interrupted_move_leaves_a_complete_replica() {
    for (old, copy, used) in [
        ("orders-0", "orders-0.22222222222222222222222222222222-copying", "old"),
        ("orders-0", "orders-0.22222222222222222222222222222222-copied", "old"),
        (
            "orders-0.11111111111111111111111111111111-delete",
            "orders-0.22222222222222222222222222222222-copied",
            "copy",
        ),
        ("orders-0.11111111111111111111111111111111-delete", "orders-0", "copy"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let roots = roots(dir.path());
        write_replica(&roots[0].join(old), "old");
        write_replica(&roots[1].join(copy), "copy");
        for _ in 0..2 {
            assert_eq!(record_after_start(&roots), used, "{old} and {copy}");
        }
    }
}

#[test]
fn a_replica_in_two_directories_is_used_in_the_first_one_with_records() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    write_replica(&roots[0].join("orders-0"), "current");
    write_replica(&roots[1].join("orders-0"), "outdated");
    assert_eq!(record_after_start(&roots), "current");
    assert!(!roots[1].join("orders-0").exists());
    fs::remove_file(roots[0].join("orders-0/0.log")).unwrap();
    write_replica(&roots[1].join("orders-0"), "only");
    assert_eq!(record_after_start(&roots), "only");
}

/// A full disk must not cost the undo of topics on other disks.
#[test]
fn an_unreadable_replica_of_a_deleted_topic_prevents_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    let deleted = roots[0].join(renamed_dir_name("orders-0", RenameReason::Deleted));
    // Unlike permissions, this also fails for root.
    fs::create_dir_all(deleted.join(PARTITION_METADATA)).unwrap();
    let error = ReplicaDirs::open(&roots).unwrap_err().to_string();
    assert!(error.contains("orders-0") && error.contains("repair its directory"), "{error}");
}

#[test]
fn deleted_topics_free_only_the_disks_with_their_data() {
    let dir = tempfile::tempdir().unwrap();
    let roots = roots(dir.path());
    write_replica(&roots[1].join("orders-0.11111111111111111111111111111111-delete"), "record");
    let dirs = ReplicaDirs::open(&roots).unwrap();
    let can_restore_from =
        |root: &PathBuf| dirs.can_restore_from(&[root.as_path().into()], orders().topic_id);
    assert_eq!(roots.each_ref().map(can_restore_from), [false, true]);
}

#[test]
fn directory_names_have_a_kind() {
    let replica =
        |topic: &str, partition| DirKind::Replica(TopicName::new(topic).unwrap(), PartitionId(partition));
    for (name, kind) in [
        ("orders-0", replica("orders", 0)),
        ("a-b-12", replica("a-b", 12)),
        ("do-not-delete", DirKind::Other),
        ("orders-0.old-copied", DirKind::Other),
        ("x-delete-3", replica("x-delete", 3)),
        ("x.0-stray-3", replica("x.0-stray", 3)),
        ("orders-0.6f9619ff8b86d011b42d00c04fc964ff-delete", DirKind::Deleted),
        ("orders-0.6f9619ff8b86d011b42d00c04fc964ff-stray", DirKind::Stray),
        ("orders-0.6f9619ff8b86d011b42d00c04fc964ff-copying", DirKind::Copying),
        ("orders-0.6f9619ff8b86d011b42d00c04fc964ff-copied", DirKind::Copied),
        ("orders", DirKind::Other),
        ("orders-", DirKind::Other),
        ("-1", DirKind::Other),
        ("orders-007", DirKind::Other),
        ("orders--1", replica("orders-", 1)),
        ("orders-2147483648", DirKind::Other),
        ("lost+found", DirKind::Other),
        ("..-1", DirKind::Other),
    ] {
        assert_eq!(dir_kind(name), kind, "{name}");
    }
}

#[test]
fn renamed_directories_have_unique_names() {
    for topic in ["orders", &"x".repeat(249)] {
        let dir = replica_dir_name(&TopicName::new(topic).unwrap(), PartitionId(i32::MAX));
        let deleted = renamed_dir_name(&dir, RenameReason::Deleted);
        let stray = renamed_dir_name(&dir, RenameReason::Stray);
        assert_eq!((dir_kind(&deleted), dir_kind(&stray)), (DirKind::Deleted, DirKind::Stray));
        assert!(deleted.len() <= 255 && stray.len() <= 255);
        assert_eq!(renamed_partition(&deleted), Some(PartitionId(i32::MAX)));
        assert_ne!(deleted, renamed_dir_name(&dir, RenameReason::Deleted));
    }
}

#[test]
fn incomplete_partition_metadata_is_recognized() {
    let id = TopicId(Uuid::from_u128(7));
    let text = partition_metadata(id);
    assert_eq!(parse_partition_metadata(&text), Some(id));
    for length in 0..text.len() {
        assert_eq!(parse_partition_metadata(&text[..length]), None, "cut at {length}");
    }
    assert_eq!(parse_partition_metadata(&text.replace("version: 0", "version: 1")), None);
}

#[test]
fn damaged_partition_metadata_names_no_other_topic() {
    let id = orders().topic_id;
    let text = partition_metadata(id);
    let parse_flipped = |bits: &[usize]| {
        let mut bytes = text.clone().into_bytes();
        bits.iter().for_each(|bit| bytes[bit / 8] ^= 1 << (bit % 8));
        parse_partition_metadata(&String::from_utf8_lossy(&bytes))
    };
    assert!((0..text.len() * 8).all(|bit| parse_flipped(&[bit]).is_none_or(|found| found == id)));
    assert_eq!(parse_flipped(&[30 * 8, 70 * 8]), None, "both copies of the log id");
    let without_copy: String = text.split_inclusive('\n').filter(|line| !line.contains("copy")).collect();
    assert_eq!(parse_partition_metadata(&without_copy), Some(id));
}

#[test]
fn an_earlier_directory_of_a_log_does_not_replace_the_current_one() {
    let [deleted, copied] =
        [RenameReason::Deleted, RenameReason::Copied].map(|reason| renamed_dir_name("orders-0", reason));
    for (earlier, current) in [("orders-0", "orders-0"), (&deleted, &deleted), (&copied, &deleted)] {
        for first in [0, 1] {
            let dir = tempfile::tempdir().unwrap();
            let roots = roots(dir.path());
            let earlier = roots[first].join(earlier);
            let current = roots[1 - first].join(current);
            write_replica(&earlier, "one");
            write_replica(&current, "one, two");
            fs::copy(earlier.join(PARTITION_METADATA), current.join(PARTITION_METADATA)).unwrap();
            assert_eq!(record_after_start(&roots), "one, two", "{earlier:?}");
        }
    }
}
