//! Manifests of backups and of tiered storage, which come from object storage.

use backup::manifest::{Manifest, ObjectRef, PartitionBackup, StoredFile, StoredKeys, TopicBackup};
use common::{LeaderEpoch, Offset, PartitionId};
use tiered_storage::{TierManifest, TierObject, TierRetention};
use uuid::Uuid;

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

/// The size of the checksum before the JSON of a [`TierManifest`].
const CHECKSUM_DIGITS: usize = 8;

pub(super) const BACKUP_MANIFEST: Target = Target {
    name: "backup_manifest",
    about: "parses manifests of backups",
    seeds: backup_manifests,
    repair: nothing_to_repair,
    run: run_backup_manifest,
    limits: Limits { heap_per_input_byte: 16, ..Limits::DECODE },
};

pub(super) const TIER_MANIFEST: Target = Target {
    name: "tier_manifest",
    about: "parses manifests of tiered storage, and finds and expires objects in them",
    seeds: || vec![tier_manifest(1), tier_manifest(3)],
    repair: |manifest| repair(manifest),
    run: run_tier_manifest,
    limits: Limits { heap_per_input_byte: 16, ..Limits::DECODE },
};

fn backup_manifests() -> Vec<Vec<u8>> {
    let file = StoredFile { name: "backups/1/groups".to_owned(), bytes: 1, crc32c: 2, encrypted: false };
    let object = ObjectRef {
        name: "objects/1".to_owned(),
        bytes: 9,
        first_offset: Offset(0),
        end_offset: Offset(5),
        leader_epoch: LeaderEpoch(1),
        footer_crc32c: None,
    };
    let partition = PartitionBackup {
        partition: PartitionId(0),
        start: Offset(0),
        end: Offset(5),
        copied_since_ms: 1,
        objects: vec![object],
        missing: Vec::new(),
    };
    let topic = TopicBackup {
        name: "orders".to_owned(),
        id: Uuid::nil(),
        replication_factor: 3,
        configs: [("retention.ms".to_owned(), "1".to_owned())].into(),
        partitions: vec![partition],
    };
    let manifest = |topics| Manifest {
        format: 1,
        id: "1".to_owned(),
        created_ms: 1,
        cluster_id: None,
        partial: false,
        has_whole_transactions: true,
        missing_groups: None,
        metadata: Some(file.clone()),
        retention_defaults: [("retention.bytes".to_owned(), "1".to_owned())].into(),
        broker_defaults: [("retention.bytes".to_owned(), "1".to_owned())].into(),
        groups: file.clone(),
        keys: Some(StoredKeys { revision: common::Revision(7), count: 1, file: file.clone() }),
        topics,
    };
    let manifests = [manifest(Vec::new()), manifest(vec![topic])];
    manifests
        .iter()
        .map(|manifest| serde_json::to_vec(manifest).expect("manifests can be serialized as JSON"))
        .collect()
}

fn run_backup_manifest(json: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    match Manifest::parse(json) {
        Ok(manifest) => {
            fingerprint.add((manifest.is_complete(), manifest.covers_cluster()));
            fingerprint.add_count(manifest.objects().count());
        }
        Err(reason) => add_reason(&mut fingerprint, &reason),
    }
    fingerprint.finish()
}

fn tier_manifest(objects: i64) -> Vec<u8> {
    let object = |index: i64| TierObject {
        id: Uuid::nil(),
        leader_epoch: LeaderEpoch(1),
        start: Offset(index * 10),
        end: Offset(index * 10 + 10),
        last_epoch: LeaderEpoch(1),
        data_bytes: 100,
        bytes: 150,
        max_timestamp_ms: index,
        written_ms: 9,
        footer_crc32c: None,
    };
    TierManifest::new((0..objects).map(object).collect()).encode().into()
}

/// Corrects the checksum.
fn repair(manifest: &mut [u8]) {
    let Some((checksum, rest)) = manifest.split_at_mut_checked(CHECKSUM_DIGITS) else { return };
    let json = rest.get(1..).unwrap_or_default();
    checksum.copy_from_slice(format!("{:08x}", crc32c::crc32c(json)).as_bytes());
}

fn run_tier_manifest(bytes: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    match TierManifest::parse(bytes) {
        Ok(manifest) => {
            let found = [0, 15, i64::MAX].map(|offset| manifest.object_at(Offset(offset)).is_some());
            fingerprint.add(found);
            for (max_age_ms, max_bytes) in [(Some(5), None), (None, Some(150))] {
                let retention = TierRetention { max_age_ms, max_bytes, local_bytes: 1 };
                fingerprint.add(manifest.expired_end(&retention, 10).is_some());
            }
        }
        Err(reason) => add_reason(&mut fingerprint, &reason),
    }
    fingerprint.finish()
}

/// Adds an error message to the fingerprint, omitting any text quoted from the input.
fn add_reason(fingerprint: &mut Fingerprint, reason: &str) {
    fingerprint.add_message(reason.split(['"', '`']).next().unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_and_repaired_manifests_are_valid() {
        assert!(backup_manifests().iter().all(|json| Manifest::parse(json).is_ok()));
        let mut manifest = tier_manifest(3);
        assert!(TierManifest::parse(&manifest).is_ok());
        manifest[0] ^= 1;
        assert!(TierManifest::parse(&manifest).is_err());
        repair(&mut manifest);
        assert!(TierManifest::parse(&manifest).is_ok());
    }

    #[test]
    fn sizes_of_any_magnitude_are_accepted() {
        let manifest = String::from_utf8(tier_manifest(2)).unwrap();
        let size = (u64::MAX - 1).to_string();
        let larger =
            manifest.replace(":100,", &format!(":{size},")).replace(":150,", &format!(":{},", u64::MAX));
        let mut larger = larger.into_bytes();
        repair(&mut larger);
        assert!(TierManifest::parse(&larger).is_ok());
        run_tier_manifest(&larger);
    }
}
