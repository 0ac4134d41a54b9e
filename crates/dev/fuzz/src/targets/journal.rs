//! Replays a journal file with arbitrary content into a log that has lost its segments.

use std::{
    error::Error,
    io::IoSlice,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use commit_log::{
    Log, LogError, LogOptions, OpenFiles, Origin, RecoveryReport,
    disk::{Disk, sim::SimDisk},
    journal::{Group, Journal, JournalLink, JournalOptions, LogId},
};
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder};

use super::fingerprint::Fingerprint;
use crate::{Target, target::Limits};

pub(super) const JOURNAL: Target = Target {
    name: "journal",
    about: "a journal file, replayed into a log",
    seeds: || vec![sample().content.clone()],
    repair,
    run,
    limits: Limits { heap_per_input_byte: 64, heap_bytes: 8 << 20 },
};

const LOG_DIR: &str = "data/log";
const JOURNAL_DIR: &str = "data/journal";

/// A disk with an empty log, and a valid journal file for it.
struct Sample {
    disk: SimDisk,
    path: PathBuf,
    content: Vec<u8>,
}

fn new_journal(disk: &SimDisk) -> Arc<Journal> {
    Arc::new(Journal::new(Path::new("data"), Arc::new(disk.clone()), JournalOptions::within(32 << 10), 1))
}

fn open(disk: &SimDisk, journal: &Arc<Journal>) -> Result<(Log, RecoveryReport), LogError> {
    let files = Arc::new(OpenFiles::new(Arc::new(disk.clone()), 64));
    let link = JournalLink { journal: Arc::clone(journal), log: LogId(1) };
    let options = LogOptions { segment_bytes: 400, ..LogOptions::default() };
    Log::open_existing(Path::new(LOG_DIR), files, options, Some(link))
}

fn sample() -> &'static Sample {
    static SAMPLE: OnceLock<Sample> = OnceLock::new();
    SAMPLE.get_or_init(|| write_sample().expect("a simulated disk without faults"))
}

fn write_sample() -> Result<Sample, Box<dyn Error>> {
    let disk = SimDisk::new();
    ["data", LOG_DIR, JOURNAL_DIR].iter().try_for_each(|dir| disk.create_dir(Path::new(dir)))?;
    let journal = new_journal(&disk);
    let (mut log, _) = open(&disk, &journal)?;
    let empty = disk.fork();
    journal.grow()?;
    let mut group = Group::new(Arc::clone(&journal));
    let batch = BatchBuilder::default().record(0, None, Some(&[7; 50])).build(Offset(0))?;
    for epoch in [0, 0, 1, 1] {
        log.append(&[batch.clone().into(), batch.clone().into()], LeaderEpoch(epoch), Origin::Internal, 0)?;
        log.start_journal_flush(&mut group)?.then_some(()).ok_or("the flush is too large")?;
        for result in group.write()?.ok_or("the journal is full")?.sync()? {
            log.complete_flush(result)?;
        }
    }
    let file = disk.list(Path::new(JOURNAL_DIR))?.pop().ok_or("the journal has no file")?;
    let path = Path::new(JOURNAL_DIR).join(file.name);
    let mut content = vec![0; usize::try_from(journal.stats().written_bytes)?];
    disk.open(&path)?.read_at(&mut content, 0)?;
    Ok(Sample { disk: empty, path, content })
}

#[expect(clippy::ptr_arg, reason = "the signature of `Target::repair`")]
fn repair(file: &mut Vec<u8>) {
    for start in (0..file.len()).step_by(512) {
        file.get_mut(start..).and_then(repair_group);
    }
}

/// Corrects the checksums of a group, as described in `docs/develop/data-files.md`.
fn repair_group(group: &mut [u8]) -> Option<()> {
    let number =
        |group: &[u8], at: usize| Some(u32::from_be_bytes(*group.get(at..)?.first_chunk()?) as usize);
    let entries_end = 36 + 56 * number(group, 16)?;
    let mut position = entries_end;
    for entry in (36..entries_end).step_by(56) {
        let bytes = number(group, entry + 48)?;
        let crc = crc32c::crc32c(group.get(position..position + bytes)?);
        group.get_mut(entry + 52..entry + 56)?.copy_from_slice(&crc.to_be_bytes());
        position += bytes;
    }
    let crc = crc32c::crc32c(group.get(12..entries_end)?);
    group.get_mut(8..12)?.copy_from_slice(&crc.to_be_bytes());
    Some(())
}

fn run(bytes: &[u8]) -> u64 {
    let disk = sample().disk.fork();
    let mut fingerprint = Fingerprint::default();
    let written = disk.create(&sample().path).and_then(|file| file.append(&mut [IoSlice::new(bytes)]));
    written.expect("a simulated disk without faults");
    let journal = new_journal(&disk);
    let found = journal.load().expect("damage is not an error");
    fingerprint.add((found.groups, found.damaged, found.torn));
    let (log, recovered) = open(&disk, &journal).expect("a damaged journal does not keep a log closed");
    fingerprint.add((log.inconsistency().is_some(), log.missing().len(), log.segment_count()));
    recovered.damage.iter().for_each(|damage| fingerprint.add_message(&damage.reason));
    let mut next = log.log_start();
    while let Ok(read) = log.plan_read(next, log.log_end(), 700).and_then(|plan| plan.read())
        && read.next > next
    {
        let batches = read.pieces.concat();
        assert!(Batch::all(&batches).all(|batch| batch.is_ok_and(|batch| batch.check_crc().is_ok())));
        next = read.next;
    }
    let (_, again) = open(&disk, &new_journal(&disk)).expect("it was just opened");
    assert_eq!(again.replayed_bytes, 0, "the entries are obsolete");
    fingerprint.finish()
}
