//! The file system interface that logs use. It lets tests substitute a simulated disk.
//!
//! Files are only appended to, truncated, or replaced by renaming. So a crash can only damage data
//! that was not synced. Only the journal and its replay overwrite bytes, which are obsolete.

mod overlay;
mod real;
pub mod sim;

use std::{
    fmt::Debug,
    fs::File,
    io::{self, IoSlice},
    ops::Range,
    path::Path,
    sync::Arc,
};

pub(crate) use overlay::{Overlay, ScratchMemory};
pub use real::{ReadOnlyDisk, RealDisk};

/// The file system operations that a log needs.
///
/// After [`DiskFile::sync`] returns `Ok`, the content and length of the file must survive a power
/// cut. After [`Disk::sync_dir`] returns `Ok`, the same applies to files that were created, renamed
/// or removed in the directory. All other changes may be lost in a crash, in any order.
pub trait Disk: Debug + Send + Sync {
    /// Opens an existing file for reading and appending.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens an existing file for reading. Also works if the file system is mounted read-only.
    fn open_to_read(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path)
    }

    /// Opens an existing file for [`DiskFile::write_at`].
    fn open_to_overwrite(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path)
    }

    /// Creates a file for reading and appending. Fails with `AlreadyExists` if it exists.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Creates a directory and its missing parents durably.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Lists the files of a directory, sorted by name.
    fn list(&self, dir: &Path) -> io::Result<Vec<FileEntry>>;

    /// Renames a file within its directory. Replaces an existing file atomically.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file. Processes that have it open can still read it.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns the time of the last write in Unix ms, according to the wall clock at that time.
    /// Returns `None` if the disk does not record it.
    fn written_ms(&self, path: &Path) -> io::Result<Option<i64>> {
        let _ = path;
        Ok(None)
    }

    /// Makes file creations, renames and removals in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
}

/// An open file.
pub trait DiskFile: Debug + Send + Sync {
    /// Returns the length in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Fills `buffer` with the bytes starting at `position`. Returns fewer bytes only at the end of
    /// the file.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Appends all parts. After an error, any prefix of them may have been written.
    fn append(&self, parts: &mut [IoSlice<'_>]) -> io::Result<()>;

    /// Writes `bytes` at `position`, which is at most the length of the file. The file must be
    /// [opened for this](Disk::open_to_overwrite).
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let _ = (bytes, position);
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Truncates the file to `size` bytes.
    fn truncate(&self, size: u64) -> io::Result<()>;

    /// Makes the content and the length durable.
    fn sync(&self) -> io::Result<()>;

    /// Syncs all files and directories on the file system of this file. Fails if any write has
    /// failed since this file was opened, or since the last call.
    fn sync_file_system(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Advises the operating system to start writing a range. The next sync still reports errors.
    fn start_write_back(&self, _range: Range<u64>) {}

    /// Advises the operating system to remove synced bytes from the page cache.
    fn release_cache(&self, _range: Range<u64>) {}

    /// Returns the underlying operating system file for zero-copy sends, if there is one.
    fn as_file(&self) -> Option<&File> {
        None
    }
}

/// A file in a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileEntry {
    pub name: String,
    /// The length in bytes.
    pub size: u64,
}

/// Reads `len` bytes at `position`. Fails with `UnexpectedEof` if the file is too short.
pub(crate) fn read_exact_at(file: &dyn DiskFile, position: u64, len: usize) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; len];
    let read = file.read_at(&mut buffer, position)?;
    if read == len { Ok(buffer) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
