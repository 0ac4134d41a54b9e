//! Logs that share a journal: crashes and errors at each call, outdated entries, and damage.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::{LeaderEpoch, Offset};

use super::support::{Model, append_in_memory, batch, check, check_recovered, options, write};
use crate::{
    Log, LogError, LogOptions, OpenFiles, RecoveryReport,
    disk::{
        Disk,
        sim::{Fault, Random, SimDisk},
    },
    inspect::Inspector,
    journal::{Group, Journal, JournalLink, JournalOptions, LogId},
};

const LOGS: usize = 3;
const JOURNAL: &str = "data/journal";

fn dir(log: usize) -> PathBuf {
    format!("data/{log}").into()
}

fn new_disk() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir(Path::new("data")).unwrap();
    (0..LOGS).for_each(|log| disk.create_dir(&dir(log)).unwrap());
    disk
}

#[derive(Clone, Default)]
struct Expected {
    model: Model,
    durable: Offset,
}

/// A process with a journal and its logs.
struct Process {
    disk: SimDisk,
    files: Arc<OpenFiles>,
    journal: Arc<Journal>,
    options: LogOptions,
    logs: Vec<Log>,
    expected: [Expected; LOGS],
    epoch: i32,
    random: Random,
}

impl Process {
    /// With an odd seed, checkpoints sync the whole file system.
    fn new(disk: &SimDisk, seed: u64) -> Self {
        let mut sizes = JournalOptions::within(64 << 10);
        sizes.separate_syncs_max = if seed.is_multiple_of(2) { LOGS } else { 1 };
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        Self {
            disk: disk.clone(),
            files: Arc::new(OpenFiles::new(Arc::clone(&shared), 64)),
            journal: Arc::new(Journal::new(Path::new("data"), shared, sizes, disk.calls())),
            options: options(),
            logs: Vec::new(),
            expected: Default::default(),
            epoch: 0,
            random: Random::new(seed),
        }
    }

    /// Returns a process whose logs have one segment, and whose journal has all its files.
    fn started(seed: u64) -> Self {
        let mut process = Self { options: LogOptions::default(), ..Self::new(&new_disk(), seed) };
        process.open_all().unwrap();
        (0..20).for_each(|_| process.journal.grow().unwrap());
        process
    }

    /// Returns the next process on a copy of the disk. With a seed, the power fails first.
    fn successor(&self, power_cut: Option<u64>) -> Self {
        let disk = self.disk.fork();
        power_cut.into_iter().for_each(|seed| disk.reboot(seed));
        disk.clear_fault();
        let expected = self.expected.clone();
        let options = self.options.clone();
        Self { expected, options, epoch: self.epoch, ..Self::new(&disk, disk.calls()) }
    }

    fn link(&self, log: usize) -> Option<JournalLink> {
        Some(JournalLink { journal: Arc::clone(&self.journal), log: LogId::new(log as u128) })
    }

    fn open(&self, log: usize) -> Result<(Log, RecoveryReport), LogError> {
        Log::open_existing(&dir(log), Arc::clone(&self.files), self.options.clone(), self.link(log))
    }

    fn open_all(&mut self) -> Result<(), LogError> {
        self.logs = (0..LOGS).map(|log| Ok(self.open(log)?.0)).collect::<Result<_, LogError>>()?;
        Ok(())
    }

    /// Opens all logs, and compares them with their models. Returns the size of replayed batches.
    fn recover(&mut self) -> u64 {
        let mut logs = Vec::new();
        let mut replayed_bytes = 0;
        for index in 0..LOGS {
            let (log, report) = self.open(index).unwrap();
            let Expected { model, durable } = &mut self.expected[index];
            check_recovered(&log, &report, model, *durable);
            *durable = log.durable().offset();
            replayed_bytes += report.replayed_bytes;
            logs.push(log);
        }
        self.logs = logs;
        self.journal.forget_deleted(&(0..LOGS as u128).map(LogId::new).collect());
        replayed_bytes
    }

    fn append(&mut self, log: usize) -> Result<(), LogError> {
        let batch = batch(self.random.next_u64());
        let epoch = LeaderEpoch(self.epoch);
        self.expected[log].model.append(&batch, epoch);
        append_in_memory(&mut self.logs[log], &[batch], epoch)
    }

    fn flush_directly(&mut self, log: usize) -> Result<(), LogError> {
        if let Some(job) = self.logs[log].start_flush()? {
            self.expected[log].durable = self.logs[log].complete_flush(job.run())?.offset();
        }
        Ok(())
    }

    /// Flushes all logs like a broker. `meanwhile` runs between the write and the sync.
    fn flush(&mut self, meanwhile: impl FnOnce(&mut Self) -> Result<(), LogError>) -> Result<(), LogError> {
        let mut group = Group::new(Arc::clone(&self.journal));
        let mut members = Vec::new();
        for log in 0..LOGS {
            if self.logs[log].start_journal_flush(&mut group)? {
                members.push(log);
            } else {
                self.flush_directly(log)?;
            }
        }
        let written = group.write().ok().flatten();
        meanwhile(self)?;
        let Some(results) = written.and_then(|written| written.sync().ok()) else {
            return members.into_iter().try_for_each(|log| self.flush_directly(log));
        };
        for (log, result) in members.into_iter().zip(results) {
            self.expected[log].durable = self.logs[log].complete_flush(result)?.offset();
        }
        Ok(())
    }

    /// Appends a batch to each log and flushes them, `count` times.
    fn rounds(&mut self, count: usize) {
        self.unwritten_rounds(count);
        self.logs.iter_mut().for_each(|log| write(log).unwrap());
    }

    /// Like [`rounds`](Self::rounds), but only the journal gets the batches.
    fn unwritten_rounds(&mut self, count: usize) {
        for _ in 0..count {
            (0..LOGS).for_each(|log| self.append(log).unwrap());
            self.flush(|_| Ok(())).unwrap();
        }
    }

    fn truncate(&mut self, log: usize) -> Result<(), LogError> {
        let Expected { model, durable } = &mut self.expected[log];
        let Some(to) = model.batches.iter().rev().nth(2).map(|batch| batch.0.end) else { return Ok(()) };
        *durable = to.min(*durable);
        self.logs[log].truncate(to)?;
        model.truncate(to);
        *durable = to;
        Ok(())
    }

    fn checkpoint(&self) {
        // A broker only logs these errors.
        let _ = self.journal.start_checkpoint().map(|checkpoint| checkpoint.finish());
    }

    fn random_step(&mut self) -> Result<(), LogError> {
        let log = self.random.below(LOGS);
        match self.random.below(13) {
            0 => self.truncate(log)?,
            1 => self.append(log).and_then(|()| self.flush_directly(log))?,
            2 => {
                if let Some(job) = self.logs[log].start_checkpoint()? {
                    self.logs[log].complete_checkpoint(job.run())?;
                }
            }
            3 | 4 => self.checkpoint(),
            5 => self.epoch += 1,
            6 => write(&mut self.logs[log])?,
            _ => self.append(log)?,
        }
        Ok(())
    }

    fn work(&mut self, groups: usize) -> Result<(), LogError> {
        for _ in 0..groups {
            (0..3).try_for_each(|_| self.random_step())?;
            self.flush(Self::random_step)?;
            if self.journal.needs_file() {
                let _ = self.journal.grow();
            }
        }
        Ok(())
    }

    fn journal_files(&self) -> Vec<PathBuf> {
        let files = self.disk.list(Path::new(JOURNAL)).unwrap();
        files.iter().map(|file| Path::new(JOURNAL).join(&file.name)).collect()
    }

    /// Empties the first segment of each log, as a power failure can.
    fn lose_segments(&self) {
        for log in 0..LOGS {
            self.disk.damage(&dir(log).join("00000000000000000000.log"), Vec::clear).unwrap();
            let _ = self.disk.remove(&dir(log).join("00000000000000000000.frames"));
        }
    }
}

/// Runs random work with a fault at each call in turn, and passes the process to `check`.
fn interrupt_each_call(seed: u64, fault: Fault, mut check: impl FnMut(Process, u64)) {
    for call in 0.. {
        let mut process = Process::new(&new_disk(), seed);
        process.open_all().unwrap();
        process.disk.fail_after(call, fault);
        let _ = process.work(20).map(|()| process.journal.close());
        if process.disk.has_fault() {
            let stats = process.journal.stats();
            assert!(stats.groups > 10 && stats.checkpoints > 1, "{stats:?}");
            return;
        }
        check(process, call);
    }
}

#[test]
fn power_cut_at_any_call_loses_no_journaled_records() {
    let mut replayed_bytes = 0;
    for seed in 0..2 {
        interrupt_each_call(seed, Fault::PowerCut, |process, call| {
            let mut next = process.successor(Some(call));
            assert_eq!(next.journal.load().unwrap().damaged, 0);
            replayed_bytes += next.recover();
            next.work(4).unwrap();
            next.successor(Some(call)).recover();
        });
    }
    assert!(replayed_bytes > 20_000, "{replayed_bytes}");
}

#[test]
fn error_at_any_call_loses_no_journaled_records() {
    for (seed, fault) in (0..).zip([Fault::Broken, Fault::Full, Fault::OutOfFiles]) {
        interrupt_each_call(seed, fault, |mut process, call| {
            process.checkpoint();
            process.successor(Some(call)).recover();
            // The same process opens its logs again.
            process.recover();
            assert!(!process.journal.awaits_logs());
            process.work(4).unwrap();
            process.successor(Some(call)).recover();
        });
    }
}

#[test]
fn an_interrupted_replay_can_be_repeated() {
    for (seed, fault) in (0..).zip([Fault::PowerCut, Fault::Full, Fault::Broken]) {
        let mut process = Process { options: options(), ..Process::started(seed) };
        process.open_all().unwrap();
        process.rounds(8);
        process.unwritten_rounds(4);
        for call in 0.. {
            let mut next = process.successor(Some(seed));
            next.disk.fail_after(call, fault);
            let _ = next.open_all();
            next.checkpoint();
            next.successor(Some(call)).recover();
            if next.disk.has_fault() {
                assert!(next.successor(None).journal_files().is_empty());
                break;
            }
        }
    }
}

#[test]
fn a_group_takes_one_write_and_one_sync() {
    let mut process = Process::started(0);
    process.rounds(1);
    for epoch in [0, 1] {
        process.epoch = epoch;
        let calls = process.disk.calls();
        process.unwritten_rounds(1);
        assert_eq!(process.disk.calls() - calls, 2);
    }
}

#[test]
fn a_checkpoint_frees_no_entries_that_are_not_written() {
    for (seed, is_dropped, is_full) in (0..8).map(|bits| (bits & 1, bits & 2 > 0, bits & 4 > 0)) {
        let mut process = Process::started(seed);
        process.unwritten_rounds(8);
        if is_dropped {
            process.logs.clear();
        }
        process.disk.set_full(is_full);
        process.checkpoint();
        process.disk.set_full(false);
        assert_eq!(process.journal.awaits_logs(), is_dropped || is_full);
        assert!(!process.link(0).unwrap().follows_failed_sync(), "the segments need no copy");
        process.successor(Some(seed)).recover();
        process.recover();
    }
}

#[test]
fn an_interrupted_replay_into_a_closed_log_can_be_repeated() {
    let mut process = Process::started(0);
    process.rounds(1);
    process.logs.drain(..).for_each(|log| log.close().unwrap());
    process.open_all().unwrap();
    process.unwritten_rounds(2);
    for call in 0.. {
        let mut next = process.successor(Some(0));
        next.disk.fail_after(call, Fault::PowerCut);
        let is_complete = next.open_all().is_ok();
        next.successor(Some(call)).recover();
        if is_complete {
            return;
        }
    }
}

#[test]
fn large_flushes_and_a_full_journal_sync_the_segments() {
    let mut process = Process::started(0);
    (0..20).for_each(|_| process.append(0).unwrap());
    assert!(!process.logs[0].start_journal_flush(&mut Group::new(Arc::clone(&process.journal))).unwrap());
    process.rounds(60);
    let refused = process.journal.stats().refused_flushes;
    assert!(refused > 0);
    process.checkpoint();
    process.rounds(10);
    assert_eq!((process.journal.stats().refused_flushes, process.journal_files().len()), (refused, 8));
    process.successor(Some(1)).recover();
}

#[test]
fn replay_skips_a_truncated_a_reset_and_a_recreated_log() {
    let mut process = Process::started(0);
    process.rounds(4);
    process.lose_segments();
    let next = process.successor(None);
    let other = JournalLink { journal: Arc::clone(&next.journal), log: LogId::new(99) };
    let (log, _) = Log::open_existing(&dir(0), next.files, options(), Some(other)).unwrap();
    assert_eq!(log.log_end(), Offset(0));

    let mut process = Process::started(0);
    process.rounds(4);
    process.truncate(0).unwrap();
    process.logs[1].reset(Offset(0)).unwrap();
    process.expected[1] = Expected::default();
    process.successor(Some(1)).recover();
}

#[test]
fn closing_syncs_dropped_logs_and_leaves_no_files() {
    let mut process = Process::started(0);
    process.rounds(4);
    process.logs.clear();
    process.journal.close().unwrap();
    let mut next = process.successor(Some(1));
    assert_eq!((next.journal_files().len(), next.recover()), (0, 0));
}

#[test]
fn entries_stay_until_their_log_is_opened_or_deleted() {
    let mut process = Process::started(0);
    process.rounds(2);
    let next = process.successor(Some(1));
    next.open(0).unwrap();
    next.journal.forget_deleted(&[LogId::new(1), LogId::new(2)].into());
    next.checkpoint();
    next.successor(Some(2)).recover();
    next.journal.forget_deleted(&BTreeSet::new());
    next.checkpoint();
    assert_eq!(next.journal_files().len(), 0);
}

#[test]
fn a_checkpoint_notices_lost_writes_in_closed_files() {
    let mut process = Process::started(0);
    process.rounds(8);
    process.logs.iter_mut().for_each(|log| drop(log.release_memory()));
    process.disk.damage(&dir(0).join("00000000000000000000.log"), |bytes| bytes.fill(0)).unwrap();
    process.checkpoint();
    assert!(process.logs[0].fence().is_some() && process.logs[1].fence().is_none());
    process.successor(Some(1)).recover();
    assert!(process.recover() > 0);
}

#[test]
fn a_failed_sync_of_the_file_system_also_concerns_the_next_checkpoint() {
    let mut process = Process::started(1);
    process.rounds(8);
    process.disk.fail_after(0, Fault::Broken);
    process.checkpoint();
    process.rounds(8);
    process.logs[0].release_memory();
    process.disk.damage(&dir(0).join("00000000000000000000.log"), |bytes| bytes.fill(0)).unwrap();
    process.checkpoint();
    assert!(process.logs[0].fence().is_some() && process.journal.awaits(LogId::new(0)));
}

#[test]
fn a_full_disk_and_an_inspection_replay_in_memory() {
    let mut process = Process::started(0);
    process.rounds(4);
    process.lose_segments();
    let mut next = process.successor(None);
    next.disk.set_full(true);
    let Err(LogError::Disk(reason)) = next.open(0) else { panic!("the disk is full") };
    let (log, _) = Log::open_read_only(&dir(0), &next.files, options(), next.link(0), reason).unwrap();
    check(&log, &next.expected[0].model);
    let inspector = Inspector::on(Arc::new(next.disk.clone()), &dir(1)).with_journal(next.link(1));
    let verified = inspector.verify().unwrap();
    assert_eq!((verified.sound, verified.log_end), (true, next.expected[1].durable));
    next.disk.set_full(false);
    next.checkpoint();
    assert!(next.recover() > 0);
}

#[test]
fn an_inspection_finds_the_records_of_a_new_log_with_an_empty_segment() {
    let mut process = Process::started(0);
    process.rounds(4);
    let next = process.successor(None);
    for name in crate::NEW_LOG_FILES {
        next.disk.damage(&dir(1).join(name), Vec::clear).unwrap();
    }
    let inspector = Inspector::on(Arc::new(next.disk.clone()), &dir(1)).with_journal(next.link(1));
    assert_eq!(inspector.verify().unwrap().log_end, next.expected[1].durable);
}

#[test]
fn the_journal_repairs_bit_rot_before_a_direct_flush() {
    let mut process = Process::started(0);
    process.rounds(2);
    process.append(0).and_then(|()| process.flush_directly(0)).unwrap();
    process.disk.damage(&dir(0).join("00000000000000000000.log"), |bytes| bytes[30] ^= 1).unwrap();
    assert!(process.successor(None).recover() > 0);
}

#[test]
fn bit_rot_in_a_direct_flush_costs_only_the_damaged_batch() {
    let mut process = Process::started(0);
    process.rounds(1);
    let path = dir(0).join("00000000000000000000.log");
    let mut ends = Vec::new();
    for _ in 0..4 {
        process.append(0).and_then(|()| process.flush_directly(0)).unwrap();
        process.disk.damage(&path, |bytes| ends.push(bytes.len())).unwrap();
    }
    process.rounds(1);
    let offsets = |batch: usize| process.expected[0].model.batches[batch].0.clone();
    let missing_after = |positions: &[usize]| {
        let next = process.successor(None);
        let _ = next.disk.remove(&path.with_extension("frames"));
        next.disk.damage(&path, |bytes| positions.iter().for_each(|at| bytes[*at] ^= 1)).unwrap();
        next.open(0).unwrap().0.missing().to_vec()
    };
    assert_eq!(missing_after(&[ends[0] - 1]), [offsets(1)]);
    assert_eq!(missing_after(&[ends[0] - 1, ends[2] - 1]), [offsets(1), offsets(3)]);
    // The CRC covers neither the base offset nor the epoch.
    for field in [7, 15] {
        assert_eq!(missing_after(&[ends[0] - 1, ends[2] + field]), [offsets(1), offsets(4)]);
    }
}

#[test]
fn a_flipped_bit_in_the_journal_shortens_a_log_only_by_the_last_group() {
    let mut process = Process::started(0);
    process.rounds(1);
    let first_bytes = usize::try_from(process.journal.stats().written_bytes).unwrap();
    process.rounds(1);
    let mut missing = 0;
    let mut shortened = 0;
    for position in (0..usize::try_from(process.journal.stats().written_bytes).unwrap()).step_by(11) {
        let mut next = process.successor(None);
        next.disk.damage(&next.journal_files()[0], |bytes| bytes[position] ^= 4).unwrap();
        // Intact segments make up for the damage.
        next.successor(None).recover();
        next.lose_segments();
        for index in 0..LOGS {
            let (log, _) = next.open(index).unwrap();
            if !log.missing().is_empty() {
                assert_eq!(log.log_end(), next.expected[index].durable);
                assert_eq!(next.journal.load().unwrap().damaged, 1);
                let first = Offset(0)..next.expected[index].model.batches[0].0.end;
                assert_eq!(log.missing(), [first], "the intact entry of the second group is kept");
                missing += 1;
            } else if log.log_end() < next.expected[index].durable {
                assert!(position >= first_bytes, "byte {position}");
                shortened += 1;
            } else {
                check(&log, &next.expected[index].model);
            }
            // The evidence must last until all logs were opened.
            next.checkpoint();
            next = next.successor(None);
        }
    }
    assert!(missing > 20 && shortened > 20, "{missing} {shortened}");
}

#[test]
fn files_of_another_log_are_inconsistent() {
    let mut process = Process::started(0);
    let mut log = process.logs.remove(0);
    append_in_memory(&mut log, &[batch(1)], LeaderEpoch(0)).unwrap();
    log.close().unwrap();
    let is_inconsistent_as = |id| {
        let next = process.successor(None);
        let (log, _) =
            Log::open_existing(&dir(0), Arc::clone(&next.files), options(), next.link(id)).unwrap();
        log.inconsistency().is_some()
    };
    assert_eq!([0, LOGS].map(is_inconsistent_as), [false, true]);
}
