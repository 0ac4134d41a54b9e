//! Skews the wall clock of a process. Its monotonic clock is not affected.
//!
//! The library `libfaketime` (Debian package `libfaketime`) intercepts the calls that read the time
//! of day.

use std::{
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
};

/// The wall clock of a process that is started with its [variables](SkewedClock::variables).
#[derive(Debug, Clone)]
pub struct SkewedClock {
    library: PathBuf,
    file: PathBuf,
}

impl SkewedClock {
    /// Creates a clock that is correct until [`SkewedClock::set`] changes it. `file` stores the
    /// difference.
    ///
    /// # Errors
    /// Returns an error if `libfaketime` is not installed or the file cannot be written.
    pub fn new(file: PathBuf) -> io::Result<Self> {
        let library = library().ok_or_else(|| {
            let message = "libfaketime is not installed; on Debian run `apt-get install libfaketime`";
            io::Error::new(io::ErrorKind::NotFound, message)
        })?;
        if let Some(directory) = file.parent() {
            fs::create_dir_all(directory)?;
        }
        let clock = Self { library, file };
        clock.set("+0")?;
        Ok(clock)
    }

    /// Sets the difference from the correct time, such as `+10d`, `-2h` or `+0`. The process
    /// notices the change within a second.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn set(&self, difference: &str) -> io::Result<()> {
        // The rename prevents the process from reading an incomplete file.
        let new = self.file.with_extension("new");
        fs::write(&new, difference)?;
        fs::rename(&new, &self.file)
    }

    /// The environment variables that give a process this clock.
    pub fn variables(&self) -> [(OsString, OsString); 4] {
        [
            ("LD_PRELOAD".into(), self.library.clone().into()),
            ("FAKETIME_TIMESTAMP_FILE".into(), self.file.clone().into()),
            ("FAKETIME_CACHE_DURATION".into(), "1".into()),
            ("DONT_FAKE_MONOTONIC".into(), "1".into()),
        ]
    }
}

/// Finds the multithreaded variant of the library. Its directory depends on the architecture.
fn library() -> Option<PathBuf> {
    let directories = fs::read_dir("/usr/lib").ok()?.flatten().map(|entry| entry.path());
    let library = |directory: PathBuf| directory.join(Path::new("faketime/libfaketimeMT.so.1"));
    directories.map(library).find(|library| library.exists())
}
