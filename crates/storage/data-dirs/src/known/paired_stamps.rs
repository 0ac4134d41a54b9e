//! Stamps that reveal an older copy of a data directory other than the first one.
//!
//! The controllers check the first directory, and the first one checks the others. Each start
//! writes a random stamp to each other directory, and then to the first one. The other directory
//! also keeps the stamp that the first one had, so a crash between the writes does no harm.
//!
//! Each stamp is stored with the id of the other directory of the pair. A start with an empty mount
//! point as the first directory therefore keeps the stamps of the real one.

use std::{collections::BTreeMap, path::PathBuf};

use common::{DirectoryId, DirectoryStamp};
use runtime::atomic_file;
use uuid::Uuid;

use crate::identity::{DataDir, DataDirError};

pub(super) const FILE_NAME: &str = "paired-stamps";

const FORMAT_VERSION: u32 = 1;

/// The stamps that one data directory shares with others.
#[derive(Debug)]
pub(super) struct PairedStamps {
    pub(super) dir: PathBuf,
    pub(super) id: DirectoryId,
    stamps: BTreeMap<DirectoryId, Vec<DirectoryStamp>>,
}

impl PairedStamps {
    pub(super) fn read(dir: &DataDir) -> Result<Self, DataDirError> {
        let path = dir.path().join(FILE_NAME);
        let payload = atomic_file::read(&path, FORMAT_VERSION)?.unwrap_or_default();
        let mut stamps = BTreeMap::<_, Vec<_>>::new();
        for line in String::from_utf8_lossy(&payload).lines() {
            let pair = line.split_once(' ').and_then(|(id, stamp)| id.parse().ok().zip(stamp.parse().ok()));
            let Some((id, stamp)) = pair else {
                return Err(DataDirError::Incomplete { path, name: "stamp" });
            };
            stamps.entry(id).or_default().push(stamp);
        }
        Ok(Self { dir: dir.path().to_owned(), id: dir.identity().directory_id, stamps })
    }

    /// Whether `other` has the stamp that this first directory expects, if there is one.
    pub(super) fn matches(&self, other: &Self) -> bool {
        let found = other.stamps.get(&self.id);
        self.expected(other).is_none_or(|stamp| found.is_some_and(|found| found.contains(&stamp)))
    }

    /// Pairs this first directory with the current content of `others`. Blocks.
    ///
    /// A full disk does not stop the broker. The previous stamps then remain valid.
    pub(super) fn renew(mut self, others: Vec<Self>) {
        if others.is_empty() {
            return;
        }
        let new = DirectoryStamp(Uuid::new_v4());
        for mut other in others {
            let is_match = self.matches(&other);
            let stamps = self.expected(&other).into_iter().chain([new]).collect();
            other.stamps.insert(self.id, stamps);
            if other.write() {
                self.stamps.insert(other.id, vec![new]);
            } else if !is_match {
                // The next start must not report the same loss again.
                self.stamps.remove(&other.id);
            }
        }
        self.write();
    }

    fn expected(&self, other: &Self) -> Option<DirectoryStamp> {
        self.stamps.get(&other.id)?.last().copied()
    }

    fn write(&self) -> bool {
        let pairs = self.stamps.iter().flat_map(|(id, all)| all.iter().map(move |stamp| (id, stamp)));
        let text: String = pairs.map(|(id, stamp)| format!("{id} {stamp}\n")).collect();
        atomic_file::write(&self.dir.join(FILE_NAME), FORMAT_VERSION, text.as_bytes())
            .inspect_err(|error| tracing::warn!(event = "data_dir.not_stamped", "{error}"))
            .is_ok()
    }
}
