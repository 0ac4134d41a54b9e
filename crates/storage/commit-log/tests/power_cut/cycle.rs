//! One cycle: writes records, cuts the power and checks the log.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Instant,
};

use commit_log::{
    disk::{Disk, RealDisk, sim::Random},
    inspect::Inspector,
    journal::Journal,
};
use common::Offset;
use record_batch::{Batch, HEADER_BYTES};

use crate::{
    NAME,
    image::Image,
    writer::{self, Honesty, LOGS},
};

/// Number of cycles after which a new log is created, so that the image does not become full.
const CYCLES_PER_LOG: u32 = 20;

/// Number of cycles in which the test must detect a writer that acknowledges records too early.
const DETECTION_CYCLES_MAX: u32 = 10;

/// Maximum number of acknowledged batches before the power cut.
const ACKS_MAX: usize = 400;

/// The expected content of the log, and statistics.
#[derive(Default)]
struct Expected {
    /// Checksums of the batches that earlier starts found, by log and base offset. All must remain.
    found: BTreeMap<u32, BTreeMap<Offset, u32>>,
    replayed_bytes: u64,
    acknowledged: usize,
    unacknowledged_kept: usize,
    cut_bytes: u64,
}

/// An acknowledged batch. `count` is the number of the batch in its thread.
struct Ack {
    offset: Offset,
    thread: u32,
    count: u32,
}

/// Runs the cycles, after verifying that the test detects a writer that acknowledges records too
/// early.
pub(crate) fn run(cycles: u32, seed: u64) -> Result<(), String> {
    let memory = Path::new("/dev/shm");
    let dir = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() };
    let image = match dir.as_ref().map_err(ToString::to_string).and_then(|dir| Image::create(dir.path())) {
        Ok(image) => image,
        Err(reason) => return Err(format!("needs root and loop devices: {reason}")),
    };
    let mut random = Random::new(seed);
    let started = Instant::now();
    match early_acknowledgements_are_detected(&image, &mut random)
        .and_then(|()| run_cycles(&image, cycles, &mut random))
    {
        Ok(expected) => {
            println!(
                "{cycles} power cuts in {:.1} s: {} acknowledged batches found, {} more kept, {} torn bytes truncated, \
                 {} bytes replayed",
                started.elapsed().as_secs_f64(),
                expected.acknowledged,
                expected.unacknowledged_kept,
                expected.cut_bytes,
                expected.replayed_bytes
            );
            Ok(())
        }
        Err(reason) => Err(format!("seed {seed}: {reason}")),
    }
}

fn early_acknowledgements_are_detected(image: &Image, random: &mut Random) -> Result<(), String> {
    for cycle in 0..DETECTION_CYCLES_MAX {
        let dir = image.path().join(format!("lies-{cycle}"));
        let acks = write_until_power_cut(image, &dir, cycle, Honesty::Lying, random)?;
        if check_logs(&dir, cycle, &acks, &mut Expected::default()).is_err() {
            return Ok(());
        }
    }
    Err(format!(
        "a writer that acknowledges unsynced records was not detected in {DETECTION_CYCLES_MAX} power cuts"
    ))
}

fn run_cycles(image: &Image, cycles: u32, random: &mut Random) -> Result<Expected, String> {
    let mut expected = Expected::default();
    let mut dir = PathBuf::new();
    for cycle in 0..cycles {
        if cycle % CYCLES_PER_LOG == 0 {
            if cycle > 0 {
                std::fs::remove_dir_all(&dir).map_err(|error| error.to_string())?;
            }
            dir = image.path().join(format!("log-{cycle}"));
            expected.found.clear();
        }
        let acks = write_until_power_cut(image, &dir, cycle, Honesty::Honest, random)?;
        check_logs(&dir, cycle, &acks, &mut expected).map_err(|reason| format!("cycle {cycle}: {reason}"))?;
    }
    if cycles >= CYCLES_PER_LOG && expected.replayed_bytes == 0 {
        return Err("no power cut required the journal".to_owned());
    }
    Ok(expected)
}

/// Runs the writer until the power cut, and then mounts the image again.
fn write_until_power_cut(
    image: &Image,
    dir: &Path,
    cycle: u32,
    honesty: Honesty,
    random: &mut Random,
) -> Result<Vec<Ack>, String> {
    let created = (0..LOGS).try_for_each(|index| RealDisk.create_dir(&writer::log_dir(dir, index)));
    created.map_err(|error| error.to_string())?;
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut writer = Command::new(program)
        .args(["--exact", NAME])
        .env(writer::VARIABLE, format!("{cycle} {} {}", honesty.as_arg(), dir.display()))
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("cannot start the writer: {error}"))?;
    let acks = read_acks(&mut writer, image, 1 + random.below(ACKS_MAX));
    // Also stop it after an error, because it uses the image.
    let _ = writer.kill();
    writer.wait().map_err(|error| error.to_string())?;
    image.restart()?;
    acks
}

/// Cuts the power after this number of acknowledgements. Later ones are ignored, because a sync can
/// succeed while ext4 shuts down, although the data does not survive.
fn read_acks(writer: &mut Child, image: &Image, cut_after: usize) -> Result<Vec<Ack>, String> {
    let mut output = BufReader::new(writer.stderr.take().ok_or("the writer has no output")?);
    let mut acks = Vec::new();
    let mut line = String::new();
    // Acknowledgements in the buffer were sent before the power cut.
    while acks.len() < cut_after || output.buffer().contains(&b'\n') {
        line.clear();
        if output.read_line(&mut line).map_err(|error| error.to_string())? == 0 {
            return Err(format!("the writer exited after {} acknowledged batches", acks.len()));
        }
        acks.push(
            Ack::parse(line.trim_end())
                .ok_or_else(|| format!("the writer printed an invalid line: `{line}`"))?,
        );
    }
    image.cut_power()?;
    Ok(acks)
}

impl Ack {
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        Some(Self {
            offset: Offset(words.next()?.parse().ok()?),
            thread: words.next()?.parse().ok()?,
            count: words.next()?.parse().ok()?,
        })
    }
}

fn check_logs(dir: &Path, cycle: u32, acks: &[Ack], expected: &mut Expected) -> Result<(), String> {
    let journal = writer::journal(dir, cycle);
    let found = journal.load().map_err(|error| error.to_string())?;
    if found.damaged > 0 {
        return Err(format!("a power cut must not be reported as damage: {found:?}"));
    }
    (0..LOGS).try_for_each(|index| check_log(&journal, index, cycle, acks, expected))
}

/// Opens a log like a broker does, and compares it with the expected content.
fn check_log(
    journal: &Arc<Journal>,
    index: u32,
    cycle: u32,
    acks: &[Ack],
    expected: &mut Expected,
) -> Result<(), String> {
    let acks: Vec<_> = acks.iter().filter(|ack| ack.thread % LOGS == index).collect();
    let earlier = expected.found.entry(index).or_default();
    let inspector = Inspector::new(&writer::log_dir(journal.data_dir(), index));
    let verified =
        inspector.with_journal(writer::link(journal, index)).verify().map_err(|error| error.to_string())?;
    let (log, recovered) = writer::open(journal, index).map_err(|error| error.to_string())?;
    if !recovered.damage.is_empty()
        || log.inconsistency().is_some()
        || !verified.sound
        || verified.log_end != log.log_end()
    {
        return Err(format!(
            "a power cut must not be reported as damage: {recovered:?} {:?}",
            verified.findings
        ));
    }
    expected.replayed_bytes += recovered.replayed_bytes;
    expected.cut_bytes += recovered.cut_bytes;
    let mut found = BTreeMap::new();
    let mut bodies = BTreeMap::new();
    let mut next = log.log_start();
    while next < log.log_end() {
        let read = log.plan_read(next, log.log_end(), 1 << 20).and_then(|plan| plan.read());
        let read = read.map_err(|error| error.to_string())?;
        for batch in read.pieces.iter().flat_map(|piece| Batch::all(piece)) {
            let batch = batch.map_err(|error| error.to_string())?;
            let offset = batch.header().base_offset;
            found.insert(offset, crc(batch.bytes()));
            bodies.insert(offset, crc(batch.bytes().get(HEADER_BYTES..).unwrap_or_default()));
        }
        next = read.next;
    }
    if let Some((offset, _)) = earlier.iter().find(|(offset, crc)| found.get(offset) != Some(crc)) {
        return Err(format!(
            "the batch at offset {offset}, which an earlier start found, is missing or altered"
        ));
    }
    for Ack { offset, thread, count } in &acks {
        let batch = writer::batch(cycle, *thread, *count);
        if bodies.get(offset) != Some(&crc(batch.get(HEADER_BYTES..).unwrap_or_default())) {
            return Err(format!(
                "batch {count} of thread {thread} was acknowledged at offset {offset} but is missing"
            ));
        }
    }
    expected.acknowledged += acks.len();
    expected.unacknowledged_kept += found.len() - earlier.len() - acks.len();
    *earlier = found;
    Ok(())
}

fn crc(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}
