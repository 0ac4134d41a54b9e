//! All fuzz targets.

mod avro;
mod batch;
mod fingerprint;
mod jobs;
mod journal;
mod json_schema;
mod kafka;
mod key_value;
mod log_object;
mod manifests;
mod protobuf;
mod recovery;
mod replication;
mod share_groups;
mod streams_groups;

use crate::Target;

pub const ALL: &[Target] = &[
    batch::BATCH,
    kafka::CONNECTION,
    kafka::BODIES,
    kafka::REWRITE,
    replication::REPLICATION,
    recovery::CHECKPOINT,
    recovery::SNAPSHOT,
    recovery::SEGMENT,
    recovery::DIRECTORY,
    recovery::FRAMES,
    journal::JOURNAL,
    log_object::LOG_OBJECT,
    log_object::TIER_OBJECT,
    manifests::BACKUP_MANIFEST,
    manifests::TIER_MANIFEST,
    jobs::JOBS,
    key_value::KEY_VALUE,
    avro::AVRO,
    protobuf::PROTOBUF,
    json_schema::JSON_SCHEMA,
];

/// Finds a target by its name.
pub fn by_name(name: &str) -> Option<&'static Target> {
    ALL.iter().find(|target| target.name == name)
}

/// Runs a target for a coverage-guided fuzzer, on both the original and the repaired input, since
/// coverage guidance alone cannot discover valid checksums.
///
/// # Panics
/// If the target is unknown or panics.
pub fn run_guided(name: &str, bytes: &[u8]) {
    let target = by_name(name).expect("each file in fuzz_targets names a known target");
    (target.run)(bytes);
    let mut repaired = bytes.to_vec();
    (target.repair)(&mut repaired);
    if repaired != bytes {
        (target.run)(&repaired);
    }
}

#[cfg(test)]
mod tests {
    use super::ALL;

    #[test]
    fn every_target_has_a_guided_form() {
        let manifest = include_str!("../../fuzz/Cargo.toml");
        for target in ALL {
            assert!(
                manifest.contains(&format!("name = \"{}\"", target.name)),
                "{} has no guided form",
                target.name
            );
        }
    }
}
