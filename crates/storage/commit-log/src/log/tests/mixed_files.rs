//! Deletes and damages files of a log and its journal, and mixes them with earlier versions. The
//! log must then be inconsistent, or have only records that belong together.
//!
//! Long form: `MIXED_FILES_SEEDS=0..5000 cargo test -p commit-log mixed_files`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::IoSlice,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder, BatchHeader};

use super::support::{Model, append, options};
use crate::{
    CompactionOptions, Log, LogError, LogFiles, LogOptions, NEW_LOG_FILES, OpenFiles,
    disk::{
        Disk, read_exact_at,
        sim::{Random, SimDisk},
    },
    journal::{Group, Journal, JournalLink, JournalOptions, LogId},
};

const LOG: LogId = LogId::new(1);
const DIRS: [&str; 2] = ["data/log", "data/journal"];

type Image = BTreeMap<PathBuf, Bytes>;

fn image_of(disk: &SimDisk) -> Image {
    let mut image = Image::new();
    for dir in DIRS.map(Path::new) {
        for file in disk.list(dir).unwrap() {
            let path = dir.join(file.name);
            let bytes = read_exact_at(&*disk.open(&path).unwrap(), 0, file.size.try_into().unwrap());
            image.insert(path, bytes.unwrap().into());
        }
    }
    image
}

fn disk_with(image: &Image) -> SimDisk {
    let disk = SimDisk::new();
    DIRS.iter().chain(&["data"]).for_each(|dir| disk.create_dir(Path::new(dir)).unwrap());
    for (path, bytes) in image {
        let file = disk.create(path).unwrap();
        file.append(&mut [IoSlice::new(bytes)]).and_then(|()| file.sync()).unwrap();
    }
    DIRS.iter().for_each(|dir| disk.sync_dir(Path::new(dir)).unwrap());
    disk
}

fn open(disk: &SimDisk, known: LogFiles) -> Log {
    open_as(LOG, disk, known)
}

fn open_as(log: LogId, disk: &SimDisk, known: LogFiles) -> Log {
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let journal =
        Journal::new(Path::new("data"), Arc::clone(&shared), JournalOptions::within(64 << 10), disk.calls());
    let link = JournalLink { journal: Arc::new(journal), log };
    let options = LogOptions { segment_bytes: 400, tail_bytes: 0, ..options() };
    Log::open_known(Path::new(DIRS[0]), Arc::new(OpenFiles::new(shared, 64)), options, Some(link), known)
        .unwrap()
        .0
}

/// All batches have the same size, so that those of different times fit into each other's places.
fn batch(random: &mut Random) -> Bytes {
    let mut builder = BatchBuilder::default();
    let [put, deleted] = [random.below(12), random.below(12)].map(|key| [u8::try_from(key).unwrap()]);
    builder.record(0, Some(&put), Some(&random.next_u64().to_be_bytes())).record(0, Some(&deleted), None);
    builder.build(Offset(0)).unwrap().into()
}

/// Returns the readable batches and the damaged offsets. A header has the checksum of its records.
fn content(log: &Log) -> (Vec<BatchHeader>, Vec<Range<Offset>>) {
    let mut batches = Vec::new();
    let mut damaged = Vec::new();
    let mut next = log.log_start();
    while next < log.log_end() {
        let end = match log.plan_read(next, log.log_end(), 1).and_then(|plan| plan.read()) {
            Ok(read) => {
                batches.extend(Batch::all(&read.pieces.concat()).map(|batch| *batch.unwrap().header()));
                read.next
            }
            Err(LogError::Damaged(damage)) => {
                damaged.push(next..damage.range.end);
                damage.range.end
            }
            Err(error) => panic!("{error}"),
        };
        assert!(end > next, "a read at {next} makes no progress");
        next = end;
    }
    (batches, damaged)
}

/// Everything that happened to a log.
#[derive(Default)]
struct History {
    model: Model,
    epoch: i32,
    /// All appended batches before each truncation or restart, and at the end.
    branches: Vec<Vec<BatchHeader>>,
    /// The stored batches after each step of a compaction.
    compacted: Vec<Vec<BatchHeader>>,
    images: Vec<Image>,
}

impl History {
    /// Returns a history and the final files.
    fn generate(id: LogId, random: &mut Random, is_closed: bool) -> (Self, Image) {
        let new = NEW_LOG_FILES.map(|name| (Path::new(DIRS[0]).join(name), Bytes::new())).into();
        let disk = disk_with(&new);
        let mut log = open_as(id, &disk, LogFiles::New);
        let mut history = Self { images: vec![new], ..Self::default() };
        let taken = Arc::new(Mutex::new(Vec::new()));
        for step in 0..10 + random.below(50) {
            let images = Arc::clone(&taken);
            let source = disk.clone();
            disk.interrupt_after(random.next_u64() % 60, move || images.lock().unwrap().push(source.fork()));
            if random.below(15) == 0 {
                if random.below(2) == 0 {
                    log.close().unwrap()
                } else {
                    drop(log)
                }
                disk.reboot(random.next_u64());
                history.images.push(image_of(&disk.fork()));
                log = open_as(id, &disk, LogFiles::Synced);
                assert_eq!((log.inconsistency(), log.missing()), (None, &[][..]));
                history.branch(log.log_end());
            } else {
                history.step(&mut log, random, step.try_into().unwrap()).unwrap();
            }
            disk.cancel_interruption();
            history.images.extend(taken.lock().unwrap().drain(..).map(|disk| image_of(&disk)));
            history.images.push(image_of(&disk));
        }
        history.branch(log.log_end());
        if is_closed {
            log.close().unwrap();
        } else if random.below(2) == 0 {
            disk.reboot(random.next_u64());
        }
        (history, image_of(&disk))
    }

    /// Continues at `end` with another leader.
    fn branch(&mut self, end: Offset) {
        self.branches
            .push(self.model.batches.iter().map(|(_, it)| BatchHeader::parse(it).unwrap()).collect());
        self.model.truncate(end);
        self.epoch += 1;
    }

    fn step(&mut self, log: &mut Log, random: &mut Random, now_ms: i64) -> Result<(), LogError> {
        let journal = Arc::clone(&log.journal_link().unwrap().journal);
        let start = log.log_start();
        let end = log.log_end();
        let some = i64::try_from(random.below(14)).unwrap();
        match random.below(20) {
            0 => self.epoch += 1,
            1 | 2 => self.branch(log.truncate(start.max(end + -some))?),
            3 => log.advance_start(end.min(start + some), 2)?,
            4 => drop(journal.start_checkpoint().map(|checkpoint| checkpoint.finish())),
            5 | 6 => drop(log.flush()?),
            7..=9 => {
                log.flush()?;
                let settings =
                    CompactionOptions { min_dirty_ratio: 0.0, delete_retention_ms: 0, ..Default::default() };
                let Some(mut job) = log.plan_compaction(&settings, now_ms, end)? else { return Ok(()) };
                while let Some(step) = job.next_step() {
                    log.install_compacted(step?)?;
                    let mut stored = Vec::new();
                    for segment in &log.segments {
                        segment.check_each(&log.files, |it| {
                            stored.extend(Batch::all(it).map(|it| *it.unwrap().header()))
                        })?;
                    }
                    self.compacted.push(stored);
                }
            }
            kind => {
                for _ in 0..=random.below(4) {
                    let batch = batch(random);
                    self.model.append(&batch, LeaderEpoch(self.epoch));
                    append(log, &[batch], LeaderEpoch(self.epoch))?;
                }
                journal.grow()?;
                let mut group = Group::new(journal);
                if kind < 16
                    && log.start_journal_flush(&mut group)?
                    && let Some(written) = group.write()?
                {
                    for result in written.sync()? {
                        log.complete_flush(result)?;
                    }
                } else if kind < 19
                    && let Some(job) = log.start_flush()?
                {
                    log.complete_flush(job.run())?;
                }
            }
        }
        Ok(())
    }

    fn mix(&self, last: &Image, random: &mut Random) -> Image {
        let count = self.images.len();
        let earlier = [random.below(count), count - 1 - random.below(8)].map(|at| &self.images[at]);
        let paths: BTreeSet<_> = earlier.iter().flat_map(|image| image.keys()).chain(last.keys()).collect();
        let mut mixed = Image::new();
        let one_in = 2 + random.below(5);
        let kinds = 1 + random.below(7);
        for path in paths {
            let current = last.get(path).cloned();
            let damage = |change: &mut dyn FnMut(&mut Vec<u8>)| {
                let mut bytes = current.as_ref().filter(|it| !it.is_empty())?.to_vec();
                change(&mut bytes);
                Some(Bytes::from(bytes))
            };
            let at = random.below(current.as_ref().map_or(1, |it| it.len().max(1)));
            let bytes = match random.below(kinds) {
                _ if random.below(one_in) > 0 => current,
                0 | 3 => earlier[1].get(path).cloned(),
                1 => earlier[0].get(path).cloned(),
                2 => None,
                4 => damage(&mut |bytes| bytes[at] ^= 1 << random.below(8)),
                5 => damage(&mut |bytes| bytes.truncate(at)),
                _ => Some(Bytes::new()),
            };
            mixed.extend(bytes.map(|bytes| (path.clone(), bytes)));
        }
        mixed
    }

    /// Whether the log is one branch, with a start as one step of a compaction left it.
    fn explains(&self, log: &Log) -> bool {
        let (batches, damaged) = content(log);
        let visible = |all: &[BatchHeader], end: Offset| -> Vec<BatchHeader> {
            let is_visible = |at: Offset| {
                (log.log_start()..end).contains(&at) && !damaged.iter().any(|it| it.contains(&at))
            };
            all.iter().filter(|it| is_visible(it.last_offset())).copied().collect()
        };
        let place = |it: &BatchHeader| (it.last_offset(), it.leader_epoch);
        batches.iter().all(|it| log.epoch_at(it.last_offset()) == Some(it.leader_epoch))
            && self.branches.iter().any(|branch| {
                let branch = visible(branch, log.log_end());
                let changed = branch.iter().rfind(|it| !batches.contains(it)).map(BatchHeader::next_offset);
                batches.iter().all(|it| branch.iter().any(|other| place(other) == place(it)))
                    && changed.is_none_or(|end| {
                        self.compacted.iter().any(|state| visible(state, end) == visible(&batches, end))
                    })
            })
    }
}

fn seeds() -> Range<u64> {
    let seeds = std::env::var("MIXED_FILES_SEEDS").unwrap_or_else(|_| "0..40".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn mixed_files_are_inconsistent_or_belong_together() {
    let mut consistent = 0;
    let mut inconsistent = 0;
    for seed in seeds() {
        let mut random = Random::new(seed);
        let (history, last) = History::generate(LOG, &mut random, seed % 3 == 0);
        for round in 0..25 {
            let mixed = history.mix(&last, &mut random);
            let disk = disk_with(&mixed);
            let log = open(&disk, [LogFiles::Unknown, LogFiles::Synced][round % 2]);
            let reason = log.inconsistency().map(str::to_owned);
            *(if reason.is_some() { &mut inconsistent } else { &mut consistent }) += 1;
            let check = |log: &Log, when: &str| {
                assert!(
                    log.inconsistency().is_some() || history.explains(log),
                    "seed {seed}, round {round}, {when}: {}",
                    describe(log, &mixed, &history)
                );
            };
            check(&log, "first open");
            // So far, only reads have found this damage. The next recovery may read it too.
            let has_unknown_damage =
                content(&log).1.iter().any(|it| !log.missing().iter().any(|known| known.contains(&it.start)));
            drop(log);
            disk.reboot(seed);
            let mut log = open(&disk, LogFiles::Synced);
            if reason.is_some() || !has_unknown_damage {
                assert_eq!(log.inconsistency(), reason.as_deref(), "seed {seed}, round {round}");
            }
            if log.missing().is_empty() && content(&log).1.is_empty() {
                // This uses the snapshots.
                log.truncate(log.log_start().max(log.log_end() + -6)).unwrap();
            }
            check(&log, "second open");
            append(&mut log, &[batch(&mut random)], LeaderEpoch(i32::MAX)).unwrap();
            log.close().unwrap();
        }
    }
    assert!(consistent > inconsistent && inconsistent > 20, "{consistent} {inconsistent}");
}

/// Returns the batches, and the size and the last time of each file.
fn describe(log: &Log, mixed: &Image, history: &History) -> String {
    let (batches, damaged) = content(log);
    let batches: Vec<_> =
        batches.iter().map(|it| (it.base_offset.0, it.leader_epoch.0, it.record_count)).collect();
    let time = |path, bytes| history.images.iter().rposition(|image| image.get(path) == Some(bytes));
    let files: Vec<_> = mixed.iter().map(|(path, bytes)| (path, bytes.len(), time(path, bytes))).collect();
    format!("{batches:?}, damaged {damaged:?}, {:?}, {files:?}", log.epochs())
}

#[test]
fn a_copy_in_two_passes_has_the_records_of_the_second() {
    // These seeds leave old files at the very end of the log.
    for seed in seeds().chain([402, 663, 1_060, 1_090]) {
        let (history, last) = History::generate(LOG, &mut Random::new(seed), true);
        let expected = content(&open(&disk_with(&last), LogFiles::Unknown));
        for mut copy in history.images.into_iter().step_by(5) {
            copy.extend(last.clone());
            assert_eq!(content(&open(&disk_with(&copy), LogFiles::Unknown)), expected, "seed {seed}");
        }
    }
}

#[test]
fn mixed_files_of_an_earlier_log_with_the_same_path_are_never_read() {
    for seed in seeds() {
        let mut random = Random::new(seed);
        let (earlier, _) = History::generate(LogId::new(2), &mut random, false);
        let (history, _) = History::generate(LOG, &mut random, false);
        // Logs of the same age have similar offsets and epochs.
        for (round, (own, other)) in history.images.iter().zip(&earlier.images).enumerate() {
            let mut mixed = own.clone();
            mixed.extend(other.clone().into_iter().filter(|_| random.below(2) == 0));
            let disk = disk_with(&mixed);
            for known in [LogFiles::Synced, LogFiles::Unknown] {
                let log = open(&disk, known);
                assert!(
                    log.inconsistency().is_some() || history.explains(&log),
                    "seed {seed}, round {round}, {known:?}: {}",
                    describe(&log, &mixed, &history)
                );
            }
        }
    }
}

#[test]
fn a_restored_log_recognizes_the_segment_of_its_original() {
    let [mut restored, original] = [(LOG, 1), (LogId::new(2), 2)].map(|(id, seed)| {
        let disk = disk_with(&Image::new());
        let mut log = open_as(id, &disk, LogFiles::Unknown);
        append(&mut log, &[batch(&mut Random::new(0))], LeaderEpoch(0)).unwrap();
        append(&mut log, &[batch(&mut Random::new(seed))], LeaderEpoch(1)).unwrap();
        let job = log.start_flush().unwrap().unwrap();
        log.complete_flush(job.run()).unwrap();
        image_of(&disk)
    });
    assert_eq!(open(&disk_with(&restored), LogFiles::Unknown).inconsistency(), None);
    restored.extend(original.into_iter().filter(|(path, _)| !path.ends_with("checkpoint")));
    let log = open(&disk_with(&restored), LogFiles::Unknown);
    assert!(log.inconsistency().is_some_and(|reason| reason.contains("another log")));
}

#[test]
fn an_empty_checkpoint_costs_no_segment_whose_mark_was_removed() {
    let disk = disk_with(&Image::new());
    let mut log = open(&disk, LogFiles::Unknown);
    for seed in 0..20 {
        append(&mut log, &[batch(&mut Random::new(seed))], LeaderEpoch(0)).unwrap();
        log.flush().unwrap();
    }
    let mut files = image_of(&disk);
    assert_eq!(files.keys().filter(|path| path.extension() == Some("owner".as_ref())).count(), 1);
    files.insert(Path::new(DIRS[0]).join("checkpoint"), Bytes::new());
    assert_eq!(content(&open(&disk_with(&files), LogFiles::Unknown)), content(&log));
}
