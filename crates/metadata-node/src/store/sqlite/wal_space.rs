//! [`WalSpace`]: extends the WAL ahead of SQLite.
//!
//! A commit that extends the file must also sync its size and its new blocks, which takes longer
//! than overwriting existing ones. SQLite deletes the WAL when it closes the database, so the file
//! grows for thousands of commits after each start.
//!
//! Appending zeros is safe: it overwrites nothing, SQLite's recovery ends at the first invalid
//! frame, and SQLite holds no locks on this file that closing a descriptor could release.

use std::{
    fs::OpenOptions,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// The number of bytes that are appended at once. The next commit syncs them. The WAL of a node
/// under light load stays below this size, and is not extended.
const STEP_BYTES: usize = 1 << 20;
/// The file is checked again after the estimated size of the WAL has grown by this many bytes.
const CHECK_BYTES: usize = 128 << 10;

/// The unused space at the end of a WAL file.
#[derive(Debug)]
pub(super) struct WalSpace {
    path: PathBuf,
    /// The estimated size of the WAL at the next check. It never decreases, because SQLite reuses
    /// the file after a checkpoint.
    check_at: usize,
    /// The length of the file after the last check, in bytes.
    length: u64,
}

impl WalSpace {
    pub(super) fn of(database: &Path) -> Self {
        let mut path = database.as_os_str().to_owned();
        path.push("-wal");
        Self { path: path.into(), check_at: STEP_BYTES, length: 0 }
    }

    /// Extends the file if SQLite has reached its end. `wal_bytes` estimates the size of the WAL.
    pub(super) async fn reserve(&mut self, wal_bytes: usize) {
        if wal_bytes < self.check_at {
            return;
        }
        self.check_at = wal_bytes + CHECK_BYTES;
        let path = self.path.clone();
        let known = self.length;
        // If this fails, SQLite extends the file itself and reports a full or broken disk.
        if let Ok(length) = runtime::blocking::run(move || extend(&path, known)).await {
            self.length = length;
        }
    }
}

/// Appends zeros if the file is longer than `known` bytes. Returns its new length.
fn extend(path: &Path, known: u64) -> io::Result<u64> {
    let mut file = OpenOptions::new().append(true).open(path)?;
    if file.metadata()?.len() > known {
        file.write_all(&vec![0; STEP_BYTES])?;
    }
    Ok(file.metadata()?.len())
}
