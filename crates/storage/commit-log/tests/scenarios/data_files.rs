//! Checks `docs/develop/data-files.md`: `scripts/examples/read-partition.py` implements only what
//! that page describes, and must read the same records as the log.

use std::{fmt::Write as _, path::Path, process::Command, sync::Arc};

use commit_log::{
    CompactionOptions, Log, LogOptions, OpenFiles, Origin,
    disk::{
        Disk, RealDisk,
        sim::{Fault, Random, SimDisk},
    },
    inspect::Inspector,
    journal::{Group, Journal, JournalLink, JournalOptions, LogId},
};
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchBuilder, Compression, ControlRecord, NewRecord, ProducerId, ProducerStamp, RecordHeader,
    TransactionResult,
};
use serde_json::{Value, json};

const NOW_MS: i64 = 1_700_000_000_000;

fn open(dir: &Path, files: OpenFiles) -> Log {
    let options = LogOptions { segment_bytes: 3_000, ..LogOptions::default() };
    Log::open(dir, Arc::new(files), options).unwrap().0
}

/// Creates a log that uses all features of the file formats.
fn create_log(dir: &Path, close: bool) -> Log {
    let mut log = open(dir, OpenFiles::default());
    write(&mut log);
    if !close {
        return log;
    }
    log.close().unwrap();
    open(dir, OpenFiles::default())
}

fn write(log: &mut Log) {
    let mut random = Random::new(5);
    for (n, timestamp_ms) in (0..40_i32).zip(NOW_MS..) {
        let producer = ProducerStamp { id: ProducerId(i64::from(n % 3)), epoch: 2, base_sequence: n };
        let codec = if n % 4 == 0 { Compression::Gzip } else { Compression::None };
        let mut batch = BatchBuilder::new(codec);
        match n % 7 {
            1 | 2 => batch = batch.producer(producer).transactional(),
            3 | 4 => {
                let result = if n % 2 == 0 { TransactionResult::Commit } else { TransactionResult::Abort };
                let control = ControlRecord { result, coordinator_epoch: n };
                batch = BatchBuilder::end_transaction(producer, control, timestamp_ms);
            }
            _ => {}
        }
        if batch.record_count() == 0 {
            for _ in 0..=random.below(5) {
                let value = vec![u8::try_from(n).unwrap(); random.below(200)];
                let headers =
                    [RecordHeader { key: b"h", value: None }, RecordHeader { key: b"h", value: Some(b"") }];
                let key = (n % 5 != 0).then_some(&value[..value.len() / 2]);
                let value = (n % 6 != 0).then_some(&value[..]);
                batch.push(&NewRecord { timestamp_ms, key, value, headers: &headers[..random.below(3)] });
            }
        }
        let bytes = batch.build(Offset(0)).unwrap().into();
        log.append(&[bytes], LeaderEpoch(n / 9), Origin::Internal, NOW_MS).unwrap();
    }
    log.flush().unwrap();
}

fn run_script(dir: &Path) -> Value {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts/examples/read-partition.py");
    let output = Command::new("python3").arg(script).arg(dir).output().expect("this test needs python3");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn hex(bytes: Option<&[u8]>) -> Value {
    bytes.map_or(Value::Null, |bytes| {
        let digits = bytes.iter().fold(String::new(), |mut text, byte| {
            write!(text, "{byte:02x}").unwrap();
            text
        });
        digits.into()
    })
}

/// Reads all records from the log.
fn read_from_log(log: &Log) -> Vec<Value> {
    let mut records = Vec::new();
    let mut next = log.log_start();
    while next < log.log_end() {
        let read = log.plan_read(next, log.log_end(), 1 << 20).unwrap().read().unwrap();
        for batch in read.pieces.iter().flat_map(|piece| Batch::all(piece)) {
            for record in batch.unwrap().payload(1 << 20).unwrap().records() {
                let record = record.unwrap();
                let headers: Vec<Value> = record
                    .headers
                    .iter()
                    .map(|header| json!([hex(Some(header.key)), hex(header.value)]))
                    .collect();
                records.push(json!({
                    "offset": record.offset, "timestampMs": record.timestamp_ms,
                    "key": hex(record.key), "value": hex(record.value), "headers": headers,
                }));
            }
        }
        next = read.next;
    }
    records
}

/// Returns all records that the script has read.
fn records(output: &Value) -> Vec<Value> {
    let batches = output["segments"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|segment| segment["batches"].as_array().unwrap());
    batches.flat_map(|batch| batch["records"].as_array().unwrap()).cloned().collect()
}

#[test]
fn documented_reader_returns_the_same_records_with_python() {
    for close in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let log = create_log(dir.path(), close);
        let output = run_script(dir.path());
        assert_eq!(output["segments"].as_array().unwrap().len(), log.segment_count());
        assert_eq!(records(&output), read_from_log(&log));
        assert_eq!(output["lost"], json!([]));

        let inspection = serde_json::to_value(Inspector::new(dir.path()).inspect().unwrap()).unwrap();
        for field in ["state", "logStart", "recoveryPoint"] {
            assert_eq!(output["checkpoint"][field], inspection["checkpoint"][field], "{field}");
        }
        // All records were flushed, so the checkpoint contains the current state.
        for field in ["leaderEpochs", "producers", "abortedTransactions"] {
            assert_eq!(output["checkpoint"]["knowledge"][field], inspection["knowledge"][field], "{field}");
            assert!(!output["checkpoint"]["knowledge"][field].as_array().unwrap().is_empty(), "{field}");
        }
        assert!(!output["snapshots"].as_object().unwrap().is_empty());
    }
}

#[test]
fn documented_reader_replays_the_journal_with_python() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("orders-0");
    let id = LogId(77);
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("partition.metadata"), id.to_line()).unwrap();
    let journal = Arc::new(Journal::new(root.path(), Arc::new(RealDisk), JournalOptions::within(1 << 20), 1));
    journal.grow().unwrap();
    let mut group = Group::new(Arc::clone(&journal));
    let link = Some(JournalLink { journal, log: id });
    let (mut log, _) = Log::open_existing(&dir, Arc::default(), LogOptions::default(), link).unwrap();
    for n in 0..8 {
        if n == 5 {
            log.truncate(Offset(0)).unwrap();
        }
        let batch = BatchBuilder::default().record(n, None, None).build(Offset(0)).unwrap();
        log.append(&[batch.into()], LeaderEpoch(0), Origin::Internal, NOW_MS).unwrap();
        assert!(log.start_journal_flush(&mut group).unwrap());
        log.complete_flush(group.write().unwrap().unwrap().sync().unwrap().remove(0)).unwrap();
    }
    let expected = read_from_log(&log);
    std::fs::remove_file(dir.join("00000000000000000000.log")).unwrap();
    assert_eq!((expected.len(), records(&run_script(&dir))), (3, expected));
}

/// Compacts a log and cuts the power after this number of calls. Returns whether the compaction was
/// interrupted.
fn compact(disk: &SimDisk, power_cut_after: u64) -> bool {
    let mut log = open(Path::new("log"), OpenFiles::new(Arc::new(disk.clone()), 64));
    write(&mut log);
    let settings = CompactionOptions { min_dirty_ratio: 0.0, ..CompactionOptions::default() };
    disk.fail_after(power_cut_after, Fault::PowerCut);
    let end = log.log_end();
    let Ok(Some(mut job)) = log.plan_compaction(&settings, NOW_MS, end) else { return true };
    let was_interrupted = std::iter::from_fn(|| job.next_step()).any(|step| {
        let installed = step.and_then(|step| log.install_compacted(step));
        installed.is_err()
    });
    disk.reboot(power_cut_after);
    disk.clear_fault();
    was_interrupted
}

#[test]
fn documented_reader_handles_an_unfinished_swap_with_python() {
    let mut pending = 0;
    for calls in 0.. {
        let disk = SimDisk::new();
        let was_interrupted = compact(&disk, calls);
        let files = disk.list(Path::new("log")).unwrap();
        // The script is slow, and most power cuts come before the new files have any content.
        if files.iter().any(|file| file.name.ends_with(".new") && file.size > 0) {
            let dir = tempfile::tempdir().unwrap();
            for file in &files {
                let mut bytes = vec![0; usize::try_from(file.size).unwrap()];
                disk.open(&Path::new("log").join(&file.name)).unwrap().read_at(&mut bytes, 0).unwrap();
                std::fs::write(dir.path().join(&file.name), bytes).unwrap();
            }
            let output = run_script(dir.path());
            pending += usize::from(!output["checkpoint"]["swap"].is_null());
            let log = open(Path::new("log"), OpenFiles::new(Arc::new(disk), 64));
            assert_eq!(output["segments"].as_array().unwrap().len(), log.segment_count());
            assert_eq!(records(&output), read_from_log(&log), "power cut after {calls} calls");
            assert_eq!(output["lost"], json!([]));
        }
        if !was_interrupted {
            break;
        }
    }
    assert!(pending > 5, "only {pending} power cuts left an unfinished swap");
}
