//! Follows mounts and symbolic links to find out where files really are.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Component, Path, PathBuf},
};

use runtime::blocking;

use crate::{DataDirError, PARTITION_METADATA, files::IDENTITY, verdict};

/// After a reboot, each entry takes a few reads, and a disk can do many at a time.
const THREADS_MAX: usize = 16;
const ENTRIES_PER_THREAD: usize = 1_000;

/// Returns a path of the journal or of a replica among `entries` that is not on the device of
/// `data_dir`. The directories of other programs, such as `.snapshot`, can be anywhere.
pub(crate) fn find_on_other_device(
    data_dir: &Path,
    entries: &[PathBuf],
) -> Result<Option<PathBuf>, DataDirError> {
    let own = device(data_dir).map_err(DataDirError::io(data_dir, "read it"))?;
    // A link without a target usually points to a disk that is not mounted.
    let is_elsewhere = |path: &PathBuf| device(path).map_or_else(|_| path.is_symlink(), |it| it != own);
    let threads = (1 + entries.len() / ENTRIES_PER_THREAD).min(THREADS_MAX);
    let found = blocking::map_in_parallel(entries, threads, |entry| {
        // The owner of a directory reports if it cannot be read.
        let files = fs::read_dir(entry).into_iter().flatten().flatten();
        let links = files.filter(|it| it.file_type().is_ok_and(|kind| kind.is_symlink())).map(|it| it.path());
        let path = [entry.clone()].into_iter().chain(links).find(is_elsewhere)?;
        let may_have_records =
            entry.ends_with("journal") || entry.join(PARTITION_METADATA).exists() || !entry.exists();
        may_have_records.then_some(path)
    });
    Ok(found.into_iter().flatten().next())
}

/// On overlayfs, files report another device than their directory, so only directories count.
fn device(path: &Path) -> io::Result<u64> {
    let metadata = fs::metadata(path)?;
    if metadata.is_dir() {
        return Ok(metadata.dev());
    }
    Ok(fs::metadata(fs::canonicalize(path)?.with_file_name("."))?.dev())
}

/// Refuses a replica that has appeared since the start, unless it is on the device of `data_dir`.
pub fn check_device(data_dir: &Path, replica: &Path) -> Result<(), DataDirError> {
    match find_on_other_device(data_dir, &[replica.to_owned()])? {
        Some(path) => Err(DataDirError::refused(data_dir, verdict::spans_devices(&path))),
        None => Ok(()),
    }
}

/// Refuses to store backups or tiers in the data directory of any broker, because they would be
/// removed with its replicas. `target` need not exist.
pub fn check_outside(target: &Path) -> Result<(), DataDirError> {
    let mut real = PathBuf::new();
    for part in std::path::absolute(target).map_err(DataDirError::io(target, "resolve it"))?.components() {
        if part == Component::ParentDir {
            real.pop();
        } else {
            real.push(part);
            real = fs::canonicalize(&real).unwrap_or(real);
        }
    }
    let Some(data_dir) = real.ancestors().find(|dir| dir.join(IDENTITY).exists()) else { return Ok(()) };
    let remedy = "its broker can remove files there, so use a place outside of it";
    Err(DataDirError::refused(data_dir, format!("contains {}; {remedy}", target.display())))
}
