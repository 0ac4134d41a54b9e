//! The file `boot-id`, which shows whether the machine has gone down under a running broker.
//!
//! If a disk loses the whole block with the newest sync, recovery finds no trace of it. After the
//! crash of a process, the page cache still has the records. After a power failure, only another
//! replica can show that they existed, so the data directory becomes [`unsure`] (ADR 0010).

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write as _},
    path::Path,
};

use commit_log::{OpenFiles, unsure};
use runtime::blocking;

const FILE_NAME: &str = "boot-id";

/// The content after a clean shutdown.
const STOPPED: &str = "stopped";

/// The content on a system without boot ids, where each crash counts as a power failure.
const RUNNING: &str = "running";

/// Records that the broker runs. Returns whether the previous process may have ended in a power
/// failure, and marks the data directory in that case. Blocks.
pub(crate) fn record_start(files: &OpenFiles, data_dir: &Path) -> bool {
    let boot_id = files.shared_disk().boot_id();
    let lost_power = match read(data_dir) {
        Ok(stored) => stored != STOPPED && Some(stored) != boot_id,
        Err(error) => error.kind() != ErrorKind::NotFound,
    };
    // The old id must stay until the mark replaces it as evidence.
    if !lost_power || unsure::mark(files, data_dir).is_ok() {
        store(data_dir, boot_id.as_deref().unwrap_or(RUNNING));
    }
    lost_power
}

/// Records that all logs and the journal were closed. Blocks.
pub(super) fn record_stop(files: &OpenFiles, data_dir: &Path) {
    let boot_id = files.shared_disk().boot_id();
    if read(data_dir).is_ok_and(|stored| stored == boot_id.as_deref().unwrap_or(RUNNING)) {
        store(data_dir, STOPPED);
    }
}

fn read(data_dir: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(data_dir.join(FILE_NAME))?.trim().to_owned())
}

fn store(data_dir: &Path, content: &str) {
    let path = data_dir.join(FILE_NAME);
    // Lines of equal length are overwritten in place, which also works on a full disk.
    let line = format!("{content:36}\n");
    let stored = File::options().write(true).create(true).truncate(false).open(&path).and_then(|mut file| {
        file.write_all(line.as_bytes())?;
        file.set_len(line.len() as u64)?;
        if !blocking::has_threads() {
            // A simulated power failure does not affect real files.
            return Ok(());
        }
        file.sync_all()?;
        File::open(data_dir)?.sync_all()
    });
    if let Err(error) = stored {
        tracing::warn!(event = "data_dir.no_boot_id", "cannot write {}: {error}", path.display());
        // The old content could hide the next power failure. An empty file counts as one, and needs
        // no new block on a copy-on-write file system.
        let _ = File::create(&path).and_then(|file| file.sync_all());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use commit_log::disk::{Disk as _, sim::SimDisk};
    use tempfile::TempDir;

    use super::*;

    fn started() -> (SimDisk, OpenFiles, TempDir) {
        let (disk, dir) = (SimDisk::new(), tempfile::tempdir().unwrap());
        disk.create_dir(dir.path()).unwrap();
        let files = OpenFiles::new(Arc::new(disk.clone()), 10);
        assert!(!record_start(&files, dir.path()));
        (disk, files, dir)
    }

    #[test]
    fn only_a_reboot_without_a_shutdown_marks_the_directory() {
        for (stops, reboots) in [(false, false), (true, false), (true, true), (false, true)] {
            let (disk, files, dir) = started();
            if stops {
                record_stop(&files, dir.path());
            }
            if reboots {
                disk.reboot(0);
            }
            assert_eq!(record_start(&files, dir.path()), reboots && !stops);
            assert_eq!(unsure::is_marked(&files, dir.path()), reboots && !stops);
        }
    }

    #[test]
    fn a_power_failure_is_remembered_until_the_mark_fits_on_the_disk() {
        let (disk, files, dir) = started();
        disk.reboot(0);
        disk.set_full(true);
        assert!(record_start(&files, dir.path()));
        record_stop(&files, dir.path());
        disk.set_full(false);
        assert!(record_start(&files, dir.path()));
        assert!(!record_start(&files, dir.path()));
    }

    #[test]
    fn a_damaged_or_empty_file_counts_as_one_power_failure() {
        for content in [&[0xff; 100][..], &[]] {
            let (_, files, dir) = started();
            fs::write(dir.path().join(FILE_NAME), content).unwrap();
            assert!(record_start(&files, dir.path()));
            assert!(!record_start(&files, dir.path()));
        }
    }
}
