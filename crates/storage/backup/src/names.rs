//! The names of the objects of backups, as `docs/develop/data-files.md` describes them.
//!
//! Other programs may use the same directory or bucket. An object counts as part of a backup only
//! if this module could have produced its whole name.

use common::{LeaderEpoch, Offset, PartitionId};
use uuid::Uuid;

/// The directory of all manifests.
pub(crate) const BACKUPS: &str = "backups";

/// The directory of the log objects, which several backups share.
pub(crate) const OBJECTS: &str = "objects";

/// The directory that holds a mark for each backup in progress.
pub(crate) const RUNNING: &str = "running";

pub(crate) const MANIFEST: &str = "manifest.json";
pub(crate) const METADATA: &str = "metadata.ndjson.zst";
pub(crate) const GROUPS: &str = "groups.ndjson.zst";
pub(crate) const KEYS: &str = "keys.ndjson.zst";

pub(crate) fn backup_id(started_ms: u64, random: u32) -> String {
    format!("{started_ms:013}-{random:08x}")
}

/// Returns the start of a backup in Unix milliseconds, or `None` if `id` is not a backup id.
pub(crate) fn started_ms(id: &str) -> Option<u64> {
    let (started_ms, random) = id.split_once('-')?;
    let started_ms = started_ms.parse().ok()?;
    (backup_id(started_ms, u32::from_str_radix(random, 16).ok()?) == id).then_some(started_ms)
}

pub(crate) fn backup_file(id: &str, file: &str) -> String {
    format!("{BACKUPS}/{id}/{file}")
}

/// Returns the directory below [`BACKUPS`] that has this object as its manifest.
pub(crate) fn manifest_directory(name: &str) -> Option<&str> {
    match name.split('/').collect::<Vec<_>>()[..] {
        [BACKUPS, directory, MANIFEST] => Some(directory),
        _ => None,
    }
}

pub(crate) fn running_mark(id: &str) -> String {
    format!("{RUNNING}/{id}")
}

/// Returns the id and the start of the backup that has written a mark.
pub(crate) fn parse_running_mark(name: &str) -> Option<(&str, u64)> {
    let id = name.strip_prefix(RUNNING)?.strip_prefix('/')?;
    Some((id, started_ms(id)?))
}

/// `topic` is the topic id, or the name of a topic without one. The hash spreads the requests over
/// the partitions of an object store.
pub(crate) fn log_directory(topic: &str, partition: PartitionId) -> String {
    let hash = crc32c::crc32c(format!("{topic}/{partition}").as_bytes()) & 0xff;
    format!("{OBJECTS}/{hash:02x}/{topic}/{partition}")
}

pub(crate) fn log_object(directory: &str, first: Offset, epoch: LeaderEpoch, id: Uuid) -> String {
    format!("{directory}/{first:020}-{epoch}-{}", id.simple())
}

/// Whether this is the name of a log object, a manifest or a file next to a manifest.
pub(crate) fn is_part_of_backup(name: &str) -> bool {
    match name.split('/').collect::<Vec<_>>()[..] {
        [BACKUPS, id, MANIFEST | METADATA | GROUPS | KEYS] => started_ms(id).is_some(),
        [OBJECTS, _, topic, partition, file] => {
            rebuild_log_object(topic, partition, file).is_some_and(|rebuilt| rebuilt == name)
        }
        _ => false,
    }
}

fn rebuild_log_object(topic: &str, partition: &str, file: &str) -> Option<String> {
    // The epoch can be -1.
    let (first, rest) = file.split_once('-')?;
    let (epoch, id) = rest.rsplit_once('-')?;
    let directory = log_directory(topic, partition.parse().ok()?);
    Some(log_object(&directory, Offset(first.parse().ok()?), epoch.parse().ok()?, id.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_part_of_a_backup() {
        let directory = log_directory("orders", PartitionId(2));
        let object = |epoch| log_object(&directory, Offset(7), LeaderEpoch(epoch), Uuid::from_u128(0xab));
        for name in [object(3), object(-1), backup_file(&backup_id(5, 0xab), KEYS)] {
            assert!(is_part_of_backup(&name), "{name}");
            let similar = [
                format!("{name}.bak"),
                format!("{name}/file"),
                format!("backups/prod/{name}"),
                name.replace("00ab", "00AB"),
                name.replace("00ab", "ab"),
            ];
            assert_eq!(similar.iter().find(|name| is_part_of_backup(name)), None);
        }
        assert!(!is_part_of_backup(&object(3).replace("orders", "orders.copy")), "the hash differs");
    }
}
