//! Stores the stamps that reveal an older copy of a data directory, such as a restored volume.
//!
//! A stamp is durable in the directory before the controllers, or the first directory, expect it.
//! The directory also keeps the previous one, so a crash between the two steps does no harm.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use common::{DirectoryId, DirectoryStamp, limits::DIRECTORY_STAMPS_MAX};
use uuid::Uuid;

use crate::{
    DataDirError,
    facts::DirectoryFacts,
    files::{self, PAIRS, STAMPS, is_written},
};

/// Identifies this process and the previous one, so that a file can prove which one wrote it.
///
/// If the stamps were restored together with that file, `previous` matches it although a later
/// process ran. The controllers then miss their stamp, and remove the broker from all ISRs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RunStamps {
    /// The newest stamp on disk before this start. `None` unless all directories are current.
    pub previous: Option<DirectoryStamp>,
    /// The stamp of this start. `None` if it could not be written.
    pub current: Option<DirectoryStamp>,
}

/// The last stamp that the controllers have confirmed, and all later ones.
#[derive(Debug, Clone)]
pub struct DirectoryStamps {
    dir: PathBuf,
    stamps: Vec<DirectoryStamp>,
}

impl DirectoryStamps {
    /// Stores `new` after the `earlier` stamps. If that fails, they still identify the directory.
    /// Without them, it is an error: the controllers do not check a registration without stamps.
    pub(crate) fn add(
        dir: &Path,
        mut earlier: Vec<DirectoryStamp>,
        new: DirectoryStamp,
    ) -> Result<Self, DataDirError> {
        if earlier.len() >= DIRECTORY_STAMPS_MAX {
            // The first stamp is the confirmed one. Of the rest, only the most recent ones can be
            // known to the controllers.
            earlier.drain(1..=earlier.len() - DIRECTORY_STAMPS_MAX + 1);
        }
        let all = [earlier.as_slice(), &[new]].concat();
        let stamps = match write(dir, &all) {
            Err(error) if earlier.is_empty() => return Err(error),
            result => {
                if is_written(result) {
                    all
                } else {
                    earlier
                }
            }
        };
        Ok(Self { dir: dir.to_owned(), stamps })
    }

    /// Returns the stamps for the registration, oldest first.
    pub fn all(&self) -> &[DirectoryStamp] {
        &self.stamps
    }

    /// Removes all stamps but the last one from disk. Call this once the controllers know it.
    pub fn keep_last(&self) {
        if let [_, .., last] = self.stamps.as_slice() {
            is_written(write(&self.dir, &[*last]));
        }
    }
}

pub(crate) fn parse(text: &str) -> Option<Vec<DirectoryStamp>> {
    text.lines().map(|line| line.parse().ok()).collect()
}

fn write(dir: &Path, stamps: &[DirectoryStamp]) -> Result<(), DataDirError> {
    // A start without a stamp would hide a later restoration, so space is kept for the next one.
    let spare = dir.join(STAMPS).with_extension("spare");
    let _ = fs::remove_file(&spare);
    let text: String = stamps.iter().map(|stamp| format!("{stamp}\n")).collect();
    let written = files::write(dir, STAMPS, &text);
    let _ = fs::write(spare, [0; 4096]);
    written
}

/// The stamps that a directory shares with each other one. Because of the ids, a start with an
/// empty mount point as the first directory keeps the stamps of the real one.
pub(crate) type PairedStamps = BTreeMap<DirectoryId, Vec<DirectoryStamp>>;

pub(crate) fn parse_pairs(text: &str) -> Option<PairedStamps> {
    let mut pairs = PairedStamps::new();
    for line in text.lines() {
        let (id, stamp) = line.split_once(' ')?;
        pairs.entry(id.parse().ok()?).or_default().push(stamp.parse().ok()?);
    }
    Some(pairs)
}

/// Pairs the first directory with the current content of the others. If a disk is full, its
/// previous stamps remain valid.
pub(crate) fn renew_pairs(first: &DirectoryFacts, others: &[DirectoryFacts]) {
    let Some(first_id) = first.id().filter(|_| !others.is_empty()) else { return };
    let new = DirectoryStamp(Uuid::new_v4());
    let mut of_first = first.pairs.intact().cloned().unwrap_or_default();
    for (id, other) in others.iter().filter_map(|other| Some((other.id()?, other))) {
        let expected = first.stamps_shared_with(other).last().copied();
        let mut of_other = other.pairs.intact().cloned().unwrap_or_default();
        of_other.insert(first_id, expected.into_iter().chain([new]).collect());
        if write_pairs(&other.path, &of_other) {
            of_first.insert(id, vec![new]);
        } else if expected.is_some_and(|stamp| !other.stamps_shared_with(first).contains(&stamp)) {
            // The next start must not report the same loss again.
            of_first.remove(&id);
        }
    }
    write_pairs(&first.path, &of_first);
}

fn write_pairs(dir: &Path, pairs: &PairedStamps) -> bool {
    let lines = pairs.iter().flat_map(|(id, all)| all.iter().map(move |stamp| format!("{id} {stamp}\n")));
    is_written(files::write(dir, PAIRS, &lines.collect::<String>()))
}
