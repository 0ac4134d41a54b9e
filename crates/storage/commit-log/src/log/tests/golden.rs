//! Compares the bytes of all file formats with stored copies. Older files must remain readable, and
//! a change of a format must be intentional. `UPDATE_GOLDEN=1 cargo test -p commit-log golden`
//! updates the copies.

use std::{fmt::Write, path::Path};

use common::{LeaderEpoch, Offset};

use super::support::{DIR, Model, append, batch, check, open, options};
use crate::{
    checkpoint::{Checkpoint, State},
    disk::{Disk, read_exact_at, sim::SimDisk},
    log::{CleanedOffsets, FileSwap, UnappliedLoss},
};

fn golden_dir(format: u8) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/format-{format}"))
}

fn closed_log() -> (SimDisk, Model) {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    for seed in 0..14 {
        let epoch = LeaderEpoch(i32::try_from(seed / 5).unwrap());
        append(&mut log, &[batch(seed)], epoch).unwrap();
        model.append(&batch(seed), epoch);
        if seed == 6 {
            log.flush().unwrap();
        }
    }
    log.close().unwrap();
    (disk, model)
}

fn to_hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for line in bytes.chunks(32) {
        line.iter().for_each(|byte| write!(text, "{byte:02x}").unwrap());
        text.push('\n');
    }
    text
}

fn from_hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> =
        text.chars().filter_map(|digit| digit.to_digit(16)).map(|digit| digit as u8).collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

#[test]
fn file_formats_are_unchanged() {
    let (disk, _) = closed_log();
    for file in disk.list(Path::new(DIR)).unwrap() {
        let open = disk.open(&Path::new(DIR).join(&file.name)).unwrap();
        let text = to_hex(&read_exact_at(&*open, 0, usize::try_from(file.size).unwrap()).unwrap());
        let format = match file.name.split_once('.') {
            Some((_, "frames")) => 2,
            Some(_) => 1,
            None => 3,
        };
        assert_matches_stored_copy(&golden_dir(format).join(format!("{}.hex", file.name)), &text);
    }
}

fn assert_matches_stored_copy(path: &Path, text: &str) {
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == text, "{} has changed", path.display());
}

#[test]
fn format_of_rare_checkpoint_sections_is_unchanged() {
    let swap = FileSwap { old: vec![Offset(3), Offset(70)], new: vec![Offset(3)], keep_damaged: true };
    let checkpoint = Checkpoint {
        state: State::Emptying,
        missing: vec![Offset(20)..Offset(31), Offset(40)..Offset(41)],
        incarnation: 5,
        cleaned: Some(CleanedOffsets { until: Offset(12), highest: Offset(13), ..Default::default() }),
        swap: Some(Box::new(swap)),
        unapplied: Some(Box::new(UnappliedLoss { from: Offset(12), derived: Default::default() })),
        inconsistency: Some("reason".into()),
        owner: Some(crate::journal::LogId(7)),
        ..Checkpoint::default()
    };
    assert_matches_stored_copy(&golden_dir(3).join("checkpoint-sections.hex"), &to_hex(&checkpoint.encode()));
}

fn copy_to(disk: &SimDisk, name: &str, stored: &str) {
    let bytes = from_hex(&std::fs::read_to_string(golden_dir(1).join(format!("{stored}.hex"))).unwrap());
    let path = Path::new(DIR).join(name);
    let _ = disk.remove(&path);
    disk.create(&path).unwrap().append(&mut [std::io::IoSlice::new(&bytes)]).unwrap();
}

fn log_of_format_1() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir(Path::new(DIR)).unwrap();
    for entry in std::fs::read_dir(golden_dir(1)).unwrap() {
        if let Some(name) = entry.unwrap().file_name().to_str().unwrap().strip_suffix(".hex") {
            copy_to(&disk, name, name);
        }
    }
    disk
}

#[test]
fn log_of_format_1_is_adopted() {
    let disk = log_of_format_1();
    let files = disk.list(Path::new(DIR)).unwrap().len();
    for name in ["cleaned", "swap", "unapplied"] {
        copy_to(&disk, name, &format!("passing/{name}"));
    }
    // The swap has replaced this segment.
    copy_to(&disk, "00000000000000000070.log", "00000000000000000026.log");
    disk.create(&Path::new(DIR).join("00000000000000000004.incarnation")).unwrap();
    for disk in [&log_of_format_1(), &disk, &disk] {
        let (log, recovered) = open(disk, options()).unwrap();
        assert_eq!((recovered.scanned_bytes, recovered.cut_bytes, log.inconsistency()), (0, 0, None));
        assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), files);
        assert!(log.context.checkpoint.current().listed(Offset(14)).is_some());
        check(&log, &closed_log().1);
    }
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!((log.compacted_until(), log.context.checkpoint.current().incarnation), (Offset(12), 4));
}

#[test]
fn checkpoint_of_format_2_is_read() {
    let (disk, model) = closed_log();
    copy_to(&disk, "checkpoint", "../format-2/checkpoint");
    let (log, recovered) = open(&disk, options()).unwrap();
    assert!(recovered.clean);
    check(&log, &model);
}

#[test]
fn reset_of_format_1_is_finished() {
    let disk = log_of_format_1();
    copy_to(&disk, "checkpoint", "passing/checkpoint-emptying");
    copy_to(&disk, "unapplied", "passing/unapplied");
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!((log.log_start(), log.size_bytes(), log.has_unapplied_loss()), (Offset(12), 0, true));
}
