//! Stamps of a data directory. They let the controllers recognize an older copy of the directory,
//! such as a restored volume or the snapshot of a virtual machine.
//!
//! At each start, the broker creates a stamp and writes it to disk before it registers. The
//! controllers store the stamp of the last registration. If the next registration lacks that stamp,
//! the directory was copied before the stamp was written, and all records acknowledged since then
//! are missing.
//!
//! A process can exit after it sends the registration but before it receives the response. The file
//! therefore contains the last confirmed stamp and all later ones.

use std::path::{Path, PathBuf};

use common::{DirectoryStamp, limits::DIRECTORY_STAMPS_MAX};
use runtime::atomic_file::{self, WriteError};

const FILE_NAME: &str = "directory-stamps";
const FORMAT_VERSION: u32 = 1;

/// The stamps of one data directory, oldest first. The last one belongs to this process.
#[derive(Debug, Clone)]
pub struct DirectoryStamps {
    path: PathBuf,
    stamps: Vec<DirectoryStamp>,
}

impl DirectoryStamps {
    /// Whether a broker has registered with `data_dir` as its first data directory.
    pub fn exist_in(data_dir: &Path) -> bool {
        data_dir.join(FILE_NAME).exists()
    }

    /// Reads the stamps in `data_dir` and adds `new` durably. Blocks.
    ///
    /// A full disk does not stop the broker. The stamps then stay as they are, and still identify
    /// the copy. A file that cannot be read counts as empty, so the directory counts as an older
    /// copy.
    pub fn add(data_dir: &Path, new: DirectoryStamp) -> Self {
        let path = data_dir.join(FILE_NAME);
        let found = atomic_file::read(&path, FORMAT_VERSION).unwrap_or_else(|error| {
            tracing::warn!(
                event = "data_dir.no_stamps",
                "{error}; treating the data directory as an older copy"
            );
            None
        });
        let mut stamps = found.map_or_else(Vec::new, |text| parse(&String::from_utf8_lossy(&text)));
        if stamps.len() >= DIRECTORY_STAMPS_MAX {
            // The first stamp is the confirmed one. Of the rest, only the most recent ones can be
            // known to the controllers.
            stamps.drain(1..=stamps.len() - DIRECTORY_STAMPS_MAX + 1);
        }
        stamps.push(new);
        let mut this = Self { path, stamps };
        if !this.write() {
            this.stamps.pop();
        }
        this
    }

    /// Replaces the stamps in `data_dir` durably, so that it counts as an older copy. Removing them
    /// is not enough: the controllers do not check a registration without stamps. Blocks.
    ///
    /// # Errors
    /// Returns the error of the operating system.
    pub fn reset(data_dir: &Path, new: DirectoryStamp) -> Result<(), WriteError> {
        atomic_file::write(&data_dir.join(FILE_NAME), FORMAT_VERSION, format!("{new}\n").as_bytes())
    }

    /// Returns the stamps for the registration. The list is empty only if no stamp could be written
    /// yet.
    pub fn all(&self) -> &[DirectoryStamp] {
        &self.stamps
    }

    /// Removes all stamps but the last one from disk. Call this once the controllers know the last
    /// one. Blocks.
    pub fn keep_last(&self) {
        if let Some(last) = self.stamps.last().filter(|_| self.stamps.len() > 1) {
            Self { path: self.path.clone(), stamps: vec![*last] }.write();
        }
    }

    fn write(&self) -> bool {
        let text: String = self.stamps.iter().map(|stamp| format!("{stamp}\n")).collect();
        let written = atomic_file::write(&self.path, FORMAT_VERSION, text.as_bytes());
        if let Err(error) = &written {
            tracing::warn!(event = "data_dir.not_stamped", "{error}");
        }
        written.is_ok()
    }
}

fn parse(text: &str) -> Vec<DirectoryStamp> {
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn stamp(id: usize) -> DirectoryStamp {
        DirectoryStamp(Uuid::from_u128(id as u128))
    }

    #[test]
    fn a_directory_keeps_the_stamps_since_the_last_confirmed_one() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(DirectoryStamps::add(dir.path(), stamp(1)).all(), [stamp(1)]);
        let second = DirectoryStamps::add(dir.path(), stamp(2));
        assert_eq!(second.all(), [stamp(1), stamp(2)]);
        second.keep_last();
        assert_eq!(DirectoryStamps::add(dir.path(), stamp(3)).all(), [stamp(2), stamp(3)]);
    }

    #[test]
    fn the_number_of_stamps_is_limited() {
        let dir = tempfile::tempdir().unwrap();
        for id in 0..3 * DIRECTORY_STAMPS_MAX {
            let stamps = DirectoryStamps::add(dir.path(), stamp(id));
            assert!(stamps.all().len() <= DIRECTORY_STAMPS_MAX);
            assert_eq!((stamps.all().first(), stamps.all().last()), (Some(&stamp(0)), Some(&stamp(id))));
        }
    }

    #[test]
    fn a_damaged_file_has_no_stamps() {
        let dir = tempfile::tempdir().unwrap();
        DirectoryStamps::add(dir.path(), stamp(1));
        std::fs::write(dir.path().join(FILE_NAME), "rot").unwrap();
        assert_eq!(DirectoryStamps::add(dir.path(), stamp(2)).all(), [stamp(2)]);
    }
}
