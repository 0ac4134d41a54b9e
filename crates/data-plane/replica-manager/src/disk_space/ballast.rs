//! Files that only hold bytes and inodes. Other programs do not respect the reserve, so the broker
//! removes these files when nothing else is left. Their content is never read, and they need not
//! survive a crash.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

const DIR_NAME: &str = "ballast";

/// Creates the ballast, or completes it. Blocks.
pub(super) fn restore(data_dir: &Path, bytes: u64, inodes: u64) -> io::Result<()> {
    let dir = data_dir.join(DIR_NAME);
    // A missing data directory must not be created again.
    if !dir.is_dir() {
        fs::create_dir(&dir)?;
    }
    let open = |name: &str| File::options().create(true).write(true).truncate(false).open(dir.join(name));
    allocate(&open("bytes")?, bytes)?;
    (0..inodes).try_for_each(|number| open(&format!("inode{number}")).map(drop))
}

/// Removes the ballast. Returns whether there was one. Blocks.
pub(super) fn release(data_dir: &Path) -> io::Result<bool> {
    match fs::remove_dir_all(data_dir.join(DIR_NAME)) {
        // A journaling file system reuses the blocks only after their release is durable.
        Ok(()) => File::open(data_dir)?.sync_all().map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

fn allocate(mut file: &File, bytes: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if nix::fcntl::posix_fallocate(file, 0, bytes.cast_signed()).is_ok() {
        return Ok(());
    }
    io::copy(&mut io::Read::take(io::repeat(1), bytes), &mut file).map(drop)
}
