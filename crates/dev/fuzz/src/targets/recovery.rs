//! Recovery of logs with malformed files.
//!
//! Each target replaces one file of a valid log, or all of them, with its input. The log must open
//! or return an error. It must only return valid batches in order. After it was closed, it must
//! open again in the same state.

use std::{
    io::{self, IoSlice},
    path::Path,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use commit_log::{
    Log, LogError, LogOptions, OpenFiles, Origin,
    disk::{Disk, sim::SimDisk},
    inspect::Inspector,
};
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder, ControlRecord, ProducerId, ProducerStamp, TransactionResult};

use super::{
    batch::{put, seal_batch},
    fingerprint::Fingerprint,
};
use crate::{Limits, Target};

const DIR: &str = "log";

/// The simulated disk stores everything twice, recovery reads the whole log, and salvage copies it.
const LIMITS: Limits = Limits { heap_per_input_byte: 64, heap_bytes: 4 << 20 };

const BASE: Target = Target {
    name: "",
    about: "",
    seeds: Vec::new,
    repair: crate::nothing_to_repair,
    run: |_| 0,
    limits: LIMITS,
};

pub(super) const CHECKPOINT: Target = Target {
    name: "checkpoint",
    about: "opens a log with this checkpoint",
    seeds: || files_of_valid_logs("checkpoint"),
    repair: |bytes| seal_small_file(bytes),
    run: |bytes| with_file("checkpoint", bytes, Trust::Checksums),
    ..BASE
};

pub(super) const SNAPSHOT: Target = Target {
    name: "snapshot",
    about: "opens a log without a checkpoint, with this as its last snapshot",
    seeds: || files_of_valid_logs(".snapshot"),
    repair: |bytes| seal_small_file(bytes),
    run: |bytes| with_file(".snapshot", bytes, Trust::Checksums),
    ..BASE
};

pub(super) const SEGMENT: Target = Target {
    name: "segment",
    about: "opens a log with this as its last segment",
    seeds: || files_of_valid_logs(".log"),
    repair: |bytes| seal_batches(bytes),
    run: |bytes| with_file(".log", bytes, Trust::Checksums),
    ..BASE
};

pub(super) const DIRECTORY: Target = Target {
    name: "directory",
    about: "opens a directory with these files",
    seeds: || valid_logs().iter().map(|log| pack(log)).collect(),
    repair: |bytes| {
        let mut files = unpack(bytes);
        for (name, bytes) in &mut files {
            match name.rsplit_once('.') {
                Some((_, "log" | "new")) => seal_batches(bytes),
                Some((_, "frames")) => {}
                _ => seal_small_file(bytes),
            }
        }
        *bytes = pack(&files);
    },
    run: |bytes| recover(&unpack(bytes), Trust::Checksums),
    ..BASE
};

pub(super) const FRAMES: Target = Target {
    name: "frames",
    about: "opens a log with this as its last index, with valid checksums",
    seeds: || files_of_valid_logs(".frames"),
    repair: |bytes| seal_frames(last_base(), bytes),
    run: |bytes| with_file(".frames", bytes, Trust::Nothing),
    ..BASE
};

/// The assumptions that a target makes about its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// Index entries with a valid checksum were written by a log.
    Checksums,
    /// Index entries may be forged. Offsets may be wrong, but batches are valid, and no code
    /// panics.
    Nothing,
}

/// Names and contents of a log's files.
type Image = Vec<(String, Vec<u8>)>;

fn options() -> LogOptions {
    LogOptions {
        segment_bytes: 1_500,
        checkpoint_bytes: 2_000,
        tail_bytes: 500,
        segment_ms: i64::MAX,
        ..LogOptions::default()
    }
}

fn open(disk: &SimDisk) -> Result<(Log, commit_log::RecoveryReport), LogError> {
    Log::open(Path::new(DIR), Arc::new(OpenFiles::new(Arc::new(disk.clone()), 64)), options())
}

/// Two valid logs: one that was shut down cleanly, and one that was killed after a checkpoint.
fn valid_logs() -> &'static [Image; 2] {
    static LOGS: OnceLock<[Image; 2]> = OnceLock::new();
    LOGS.get_or_init(|| [true, false].map(|clean| write_log(clean).expect("a simulated disk without faults")))
}

fn write_log(clean: bool) -> Result<Image, LogError> {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk)?;
    let producer = ProducerStamp { id: ProducerId(4), epoch: 1, base_sequence: 0 };
    for (n, time) in (0..16_i32).zip(1_000..) {
        let batch = if n % 5 == 4 {
            let end = if n % 2 == 0 { TransactionResult::Abort } else { TransactionResult::Commit };
            let control = ControlRecord { result: end, coordinator_epoch: n };
            BatchBuilder::end_transaction(producer, control, time)
        } else {
            let stamp = ProducerStamp { base_sequence: n, ..producer };
            let mut batch = BatchBuilder::default().producer(stamp).transactional();
            batch.record(time, Some(b"key"), Some(&[b'v'; 150])).record(time, None, None);
            batch
        };
        let batch: Bytes = batch.build(Offset(0)).expect("a small batch").into();
        log.append(&[batch], LeaderEpoch(n / 6), Origin::Internal, time)?;
        if n == 12 {
            log.flush()?;
        }
    }
    if clean {
        log.close()?;
    } else {
        drop(log);
    }
    Ok(files_of(&disk).expect("a simulated disk without faults"))
}

fn files_of(disk: &SimDisk) -> io::Result<Image> {
    let mut files = Vec::new();
    for entry in disk.list(Path::new(DIR))? {
        let mut bytes = vec![0; usize::try_from(entry.size).unwrap_or(0)];
        disk.open(&Path::new(DIR).join(&entry.name))?.read_at(&mut bytes, 0)?;
        files.push((entry.name, bytes));
    }
    Ok(files)
}

/// The last file with this suffix in each valid log.
fn files_of_valid_logs(ending: &str) -> Vec<Vec<u8>> {
    let last = |log: &Image| log.iter().rfind(|(name, _)| name.ends_with(ending)).cloned();
    valid_logs().iter().filter_map(last).map(|(_, bytes)| bytes).collect()
}

/// Base offset of the last segment with an index.
fn last_base() -> Offset {
    let last = valid_logs()[1].iter().rfind(|(name, _)| name.ends_with(".frames"));
    Offset(last.and_then(|(name, _)| name.strip_suffix(".frames")?.parse().ok()).unwrap_or(0))
}

/// Recovers the killed log after replacing its last file with this suffix. Snapshots are used only
/// in the absence of a checkpoint.
fn with_file(ending: &str, bytes: &[u8], trust: Trust) -> u64 {
    let mut files = valid_logs()[1].clone();
    if ending == ".snapshot" {
        files.retain(|(name, _)| name != "checkpoint");
    }
    if let Some((_, file)) = files.iter_mut().rfind(|(name, _)| name.ends_with(ending)) {
        *file = bytes.to_vec();
    }
    recover(&files, trust)
}

fn recover(files: &Image, trust: Trust) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let disk = SimDisk::new();
    write(&disk, files).expect("a simulated disk without faults");
    let inspector = Inspector::on(Arc::new(disk.clone()), Path::new(DIR));
    fingerprint.add(inspector.verify().map(|verified| verified.sound).ok());
    fingerprint.add(inspector.batches(Offset(0)).map(|batches| batches.count().checked_ilog2()).ok());
    let (log, recovered) = match open(&disk) {
        Ok(opened) => opened,
        Err(error) => {
            fingerprint.add_message(&error.to_string());
            return fingerprint.finish();
        }
    };
    fingerprint.add((recovered.clean, recovered.scanned_bytes > 0, recovered.cut_bytes > 0));
    fingerprint.add_count(recovered.indexes_rebuilt.len());
    recovered.damage.iter().for_each(|damage| fingerprint.add_message(&damage.reason));
    let start = log.log_start();
    let end = log.log_end();
    assert!(start <= end && log.durable().offset() == end, "{start} to {end}");
    read_all(&log, trust, &mut fingerprint);
    fingerprint.add_count(log.producer_count());
    fingerprint.add_count(log.open_transactions().len());
    fingerprint.add_count(log.epochs().len());
    fingerprint.add_count(log.missing().len());
    fingerprint.add_count(log.aborted_transactions(&(start..end)).len());
    fingerprint.add_count(usize::try_from(end - start).unwrap_or(0));
    let epochs = log.epochs().to_vec();
    log.close().expect("a simulated disk without faults");
    let (log, _) = open(&disk).expect("it was just closed");
    if trust == Trust::Checksums {
        assert_eq!((log.log_start(), log.log_end(), log.epochs()), (start, end, &epochs[..]));
    }
    fingerprint.finish()
}

fn write(disk: &SimDisk, files: &Image) -> io::Result<()> {
    disk.create_dir(Path::new(DIR))?;
    for (name, bytes) in files {
        match disk.create(&Path::new(DIR).join(name)) {
            Ok(file) => file.append(&mut [IoSlice::new(bytes)])?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Reads the log. All returned batches must be valid and in order. Damage must be reported, and
/// reading must be able to continue past it.
fn read_all(log: &Log, trust: Trust, fingerprint: &mut Fingerprint) {
    let mut next = log.log_start();
    while next < log.log_end() {
        match log.plan_read(next, log.log_end(), 700).and_then(|plan| plan.read()) {
            Ok(read) => {
                let bytes = read.pieces.concat();
                for batch in Batch::all(&bytes) {
                    let batch = batch.expect("reads return only complete batches");
                    batch.check_crc().expect("reads return only valid batches");
                    if trust == Trust::Checksums {
                        assert!(batch.header().next_offset() > next, "a read returned a batch below {next}");
                        next = batch.header().next_offset();
                    }
                }
                assert!(read.next >= next, "a read up to {} returned records up to {next}", read.next);
                if read.next == next && (bytes.is_empty() || trust == Trust::Nothing) {
                    // No records are left up to the end, for example after compaction.
                    return fingerprint.add("nothing");
                }
                next = next.max(read.next);
            }
            Err(LogError::Damaged(damage)) => {
                // If the index is damaged too, the damage may start after `next`, because the
                // segment has no other content.
                assert!(damage.range.end > next, "damage {:?} ends before {next}", damage.range);
                fingerprint.add_message(&damage.reason);
                next = damage.range.end;
            }
            Err(error) => return fingerprint.add_message(&error.to_string()),
        }
    }
}

/// Corrects the CRC of a checkpoint or snapshot.
fn seal_small_file(bytes: &mut [u8]) {
    let magic = bytes.get(..8).filter(|magic| !magic.ends_with(&[0, 1])).unwrap_or_default();
    let crc = crc32c::crc32c_append(crc32c::crc32c(magic), bytes.get(12..).unwrap_or_default());
    put(bytes, 8, &crc.to_be_bytes());
}

/// Corrects the checksum of each frame.
fn seal_frames(base: Offset, bytes: &mut [u8]) {
    let salt = crc32c::crc32c_append(crc32c::crc32c(b"frame v1"), &base.0.to_be_bytes());
    for (index, frame) in (0_u32..).zip(bytes.as_chunks_mut::<32>().0) {
        let place = crc32c::crc32c_append(salt, &index.to_be_bytes());
        let check = crc32c::crc32c_append(place, frame.get(..28).unwrap_or_default());
        put(frame, 28, &check.to_be_bytes());
    }
}

/// Corrects the CRC of each batch, as long as the lengths are valid.
fn seal_batches(bytes: &mut [u8]) {
    let mut rest = bytes;
    while let Some(length) = rest.get(8..12).and_then(|length| length.first_chunk()) {
        let size = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX).saturating_add(12);
        let Some((batch, behind)) = rest.split_at_mut_checked(size.max(61)) else { return };
        seal_batch(batch);
        rest = behind;
    }
}

/// Encodes a directory. Each file has a byte for its kind, the number in its name, its length, and
/// its content.
fn pack(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (name, bytes) in files {
        let (base, suffix) = name.split_once('.').unwrap_or(("0", name));
        let kind = SUFFIXES.iter().position(|known| *known == suffix).unwrap_or(0);
        out.push(u8::try_from(kind).unwrap_or(0));
        out.extend_from_slice(&base.parse::<u16>().unwrap_or(0).to_be_bytes());
        out.extend_from_slice(&u16::try_from(bytes.len()).unwrap_or(u16::MAX).to_be_bytes());
        out.extend_from_slice(bytes);
    }
    out
}

const SUFFIXES: [&str; 9] =
    ["checkpoint", "log", "frames", "snapshot", "log.new", "fenced", "tmp", "swap", "cleaned"];

fn unpack(mut rest: &[u8]) -> Image {
    let mut files = Image::new();
    while let Some(([kind, base @ .., len_high, len_low], behind)) = rest.split_first_chunk::<5>() {
        let base: u16 = base.iter().fold(0, |base, byte| base << 8 | u16::from(*byte));
        let len = usize::from(u16::from_be_bytes([*len_high, *len_low])).min(behind.len());
        let (bytes, behind) = behind.split_at(len);
        let name = match SUFFIXES.get(usize::from(*kind) % SUFFIXES.len()).copied() {
            Some(suffix) if !["checkpoint", "fenced", "swap", "cleaned"].contains(&suffix) => {
                format!("{base:020}.{suffix}")
            }
            whole => whole.unwrap_or_default().to_owned(),
        };
        files.push((name, bytes.to_vec()));
        rest = behind;
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_directories_can_be_unpacked() {
        for log in valid_logs() {
            assert_eq!(&unpack(&pack(log)), log);
            assert!(log.iter().filter(|(name, _)| name.ends_with(".log")).count() > 1);
        }
    }

    #[test]
    fn valid_inputs_need_no_repair() {
        for target in [CHECKPOINT, SNAPSHOT, SEGMENT, DIRECTORY, FRAMES] {
            let seed = (target.seeds)().pop().unwrap();
            let mut repaired = seed.clone();
            (target.repair)(&mut repaired);
            assert!(seed == repaired, "{}", target.name);
        }
    }
}
