//! Log objects of backups and of tiered storage, which come from object storage.

use commit_log::tier::{LogObjectBuilder, LogObjectFooter, TRAILER_BYTES};
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder};
use tiered_storage::{ObjectPart, TierObject, parse_footer};
use uuid::Uuid;

use super::{batch::put, fingerprint::Fingerprint};
use crate::{Limits, Target};

pub(super) const LOG_OBJECT: Target = Target {
    name: "log_object",
    about: "parses log objects of backups and checks their batches",
    seeds,
    repair: |object| repair(object),
    run,
    limits: Limits { heap_per_input_byte: 16, ..Limits::DECODE },
};

pub(super) const TIER_OBJECT: Target = Target {
    name: "tier_object",
    about: "parses the index of log objects of tiered storage, and reads them in parts",
    run: run_parts,
    ..LOG_OBJECT
};

/// The size of the parts in which tiered records are read.
const PART_BYTES: u64 = 100;

fn seeds() -> Vec<Vec<u8>> {
    vec![log_object(1), log_object(3)]
}

fn log_object(batches: i64) -> Vec<u8> {
    let mut footer = LogObjectBuilder::new(Offset(0), &[]);
    let mut object = Vec::new();
    for offset in 0..batches {
        let mut builder = BatchBuilder::default();
        builder.record(1_000, Some(b"key"), Some(b"value"));
        let bytes = builder.build(Offset(offset)).expect("a small batch is valid");
        for batch in Batch::all(&bytes).flatten() {
            footer.push(&batch).expect("the batches have ascending offsets");
        }
        object.extend_from_slice(&bytes);
    }
    object.extend(footer.finish().encode());
    object
}

/// Corrects the checksum of the footer.
fn repair(object: &mut [u8]) {
    let Some((rest, trailer)) = object.split_last_chunk_mut::<TRAILER_BYTES>() else { return };
    let length = trailer.first_chunk().map_or(0, |length| u32::from_be_bytes(*length));
    let start = rest.len().saturating_sub(usize::try_from(length).unwrap_or(usize::MAX));
    let crc = crc32c::crc32c(rest.get(start..).unwrap_or_default());
    put(trailer, 4, &crc.to_be_bytes());
}

fn run(object: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let checked = LogObjectFooter::split(object).and_then(|(footer, batches)| footer.check(batches));
    match checked {
        Ok(()) => fingerprint.add("valid"),
        Err(error) => fingerprint.add_message(&error.to_string()),
    }
    fingerprint.finish()
}

fn run_parts(bytes: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let Ok((footer, batches)) = LogObjectFooter::split(bytes) else { return fingerprint.finish() };
    let object = TierObject {
        id: Uuid::nil(),
        leader_epoch: LeaderEpoch(0),
        start: footer.first_offset,
        end: footer.end_offset,
        last_epoch: LeaderEpoch(0),
        data_bytes: footer.data_bytes,
        bytes: bytes.len() as u64,
        max_timestamp_ms: 0,
        written_ms: 0,
        footer_crc32c: None,
    };
    let end = bytes.get(batches.len()..).unwrap_or_default();
    let Ok(footer) = parse_footer("object", &object, end) else {
        fingerprint.add("invalid");
        return fingerprint.finish();
    };
    let mut index = 0;
    while let Some(part) = ObjectPart::at(&footer, index, PART_BYTES) {
        index += part.entry_count();
        let range = part.range();
        let range = usize::try_from(range.start).ok().zip(usize::try_from(range.end).ok());
        let records = range.and_then(|(start, end)| batches.get(start..end)).unwrap_or_default();
        fingerprint.add(part.check("object", records).is_ok());
    }
    fingerprint.finish()
}
