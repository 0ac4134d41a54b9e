//! Copies the files of a log to another data directory.
//!
//! The log stays in use while most of it is copied. Once the log is closed, [`LogCopy::complete`]
//! copies the files that have changed since.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, File},
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use runtime::clock;

/// The number of bytes that are copied at a time.
const PIECE_BYTES: usize = 4 << 20;

/// A file modified more recently than this could change again without a new modification time.
const SETTLED_AFTER_MS: i64 = 2_000;

/// A copy of a log's directory.
#[derive(Debug)]
pub(super) struct LogCopy {
    from: PathBuf,
    to: PathBuf,
    /// The copied files, each with its stamp from before the copy.
    copied: BTreeMap<OsString, FileStamp>,
}

/// File metadata used to detect changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileStamp {
    inode: u64,
    bytes: u64,
    /// Seconds and nanoseconds since 1970.
    modified: (i64, i64),
}

/// The copy of one file.
#[derive(Debug)]
pub(super) struct FileCopy {
    name: OsString,
    from: PathBuf,
    to: PathBuf,
    stamp: FileStamp,
    /// Whether every later change to the file is certain to change its stamp.
    is_settled: bool,
    position: u64,
}

impl LogCopy {
    /// Creates the directory `to` for a copy of the log in `from`. Blocks, like all methods.
    pub(super) fn begin(from: PathBuf, to: PathBuf) -> io::Result<Self> {
        fs::create_dir(&to)?;
        Ok(Self { from, to, copied: BTreeMap::new() })
    }

    pub(super) fn source(&self) -> &Path {
        &self.from
    }

    pub(super) fn dir(&self) -> &Path {
        &self.to
    }

    /// Returns the files that are new or have changed since they were copied.
    pub(super) fn outdated(&self) -> io::Result<Vec<FileCopy>> {
        let now_ms = clock::timestamp_ms();
        let mut outdated = Vec::new();
        for entry in fs::read_dir(&self.from)? {
            let entry = entry?;
            let metadata = match entry.metadata() {
                Ok(metadata) => metadata,
                // The log has deleted the file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let name = entry.file_name();
            let stamp = FileStamp {
                inode: metadata.ino(),
                bytes: metadata.len(),
                modified: (metadata.mtime(), metadata.mtime_nsec()),
            };
            if !metadata.is_file() || self.copied.get(&name) == Some(&stamp) {
                continue;
            }
            outdated.push(FileCopy {
                from: self.from.join(&name),
                to: self.to.join(&name),
                name,
                stamp,
                is_settled: metadata.mtime().saturating_mul(1_000).saturating_add(SETTLED_AFTER_MS) < now_ms,
                position: 0,
            });
        }
        Ok(outdated)
    }

    /// Records that a file was copied completely.
    pub(super) fn add(&mut self, file: FileCopy) {
        if file.is_settled {
            self.copied.insert(file.name, file.stamp);
        }
    }

    /// Brings the copy up to date and syncs it. The log must be closed.
    pub(super) fn complete(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.to)? {
            let name = entry?.file_name();
            if !self.from.join(&name).try_exists()? {
                fs::remove_file(self.to.join(&name))?;
            }
        }
        for mut file in self.outdated()? {
            while file.copy_piece()? > 0 {}
        }
        File::open(&self.to)?.sync_all()
    }
}

impl FileCopy {
    /// Copies the next piece and returns its size. Returns 0 at the end of the file, at which point
    /// the copy is durable.
    pub(super) fn copy_piece(&mut self) -> io::Result<usize> {
        let source = match File::open(&self.from) {
            Ok(source) => source,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            Err(error) => return Err(error),
        };
        let piece = read_piece(&source, self.position)?;
        let target = File::options().read(true).write(true).create(true).truncate(false).open(&self.to)?;
        if piece.is_empty() {
            target.set_len(self.position)?;
            target.sync_all()?;
        } else if read_piece(&target, self.position)? != piece {
            target.write_all_at(&piece, self.position)?;
        }
        self.position += piece.len() as u64;
        Ok(piece.len())
    }
}

/// Reads up to [`PIECE_BYTES`]. Returns less only at the end of the file.
fn read_piece(file: &File, position: u64) -> io::Result<Vec<u8>> {
    let mut piece = vec![0; PIECE_BYTES];
    let mut filled = 0;
    while let Some(rest) = piece.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, position + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    piece.truncate(filled);
    Ok(piece)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(dir: &Path) -> BTreeMap<OsString, Vec<u8>> {
        let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
        entries.map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap())).collect()
    }

    #[test]
    fn a_completed_copy_equals_a_log_that_changed_meanwhile() {
        let root = tempfile::tempdir().unwrap();
        let from = root.path().join("orders-0");
        let to = root.path().join("copy");
        fs::create_dir(&from).unwrap();
        fs::write(from.join("0.log"), vec![7; PIECE_BYTES + 9]).unwrap();
        fs::write(from.join("5.log"), "truncated later").unwrap();
        fs::write(from.join("deleted"), "later").unwrap();
        let mut copy = LogCopy::begin(from.clone(), to.clone()).unwrap();
        for mut file in copy.outdated().unwrap() {
            while file.copy_piece().unwrap() > 0 {}
            copy.add(file);
        }
        assert_eq!(content(&from), content(&to));
        fs::remove_file(from.join("deleted")).unwrap();
        fs::write(from.join("5.log"), "trunc").unwrap();
        fs::write(from.join("9.log"), "new").unwrap();
        // The size stays the same, and the change is too recent to differ in the modification time.
        File::options().write(true).open(from.join("0.log")).unwrap().write_all_at(b"x", 3).unwrap();
        copy.complete().unwrap();
        assert_eq!(content(&from), content(&to));
    }

    #[test]
    fn files_that_have_not_changed_are_copied_once() {
        let root = tempfile::tempdir().unwrap();
        let from = root.path().join("orders-0");
        fs::create_dir(&from).unwrap();
        let old = File::create(from.join("0.log")).unwrap();
        old.set_modified(std::time::UNIX_EPOCH).unwrap();
        let mut copy = LogCopy::begin(from, root.path().join("copy")).unwrap();
        let mut outdated = copy.outdated().unwrap();
        assert_eq!(outdated.len(), 1);
        copy.add(outdated.remove(0));
        assert!(copy.outdated().unwrap().is_empty());
    }
}
