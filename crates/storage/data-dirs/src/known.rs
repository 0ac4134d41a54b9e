//! The list of the directories that a broker has used. Without it, the broker would replace the
//! replicas of a missing disk with empty ones, although the controllers may rely on their records.
//!
//! The list is in the first directory. If that one fails while the broker runs, or is full when
//! another one fails, the others get the list with a higher revision and a new stamp. The broker
//! registers that stamp, so the first directory alone is an older copy at the next start.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
};

use common::{CollectTree, DirectoryId, DirectoryStamp};
use uuid::Uuid;

use crate::{
    DataDir, DataDirError,
    files::{self, KNOWN, is_written},
};

/// The revision increment for a startup that changes the file. It is large because a directory that
/// is missing at startup can hold a later revision from the previous process, which must not
/// supersede the new file.
const REVISIONS_PER_START: u64 = 1 << 32;

/// The state of a data directory as of the last startup or failure. If a replica exists in two
/// directories, the copy in the directory whose state sorts first is current.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    /// The directory was available, and its replicas are current.
    Present,
    /// The directory is new or was previously missing. It may hold outdated copies of replicas that
    /// have since been recreated in other directories.
    Returned,
    /// The directory was missing or has failed.
    Missing,
}

impl Presence {
    const ALL: [Self; 3] = [Self::Present, Self::Returned, Self::Missing];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Present => "present",
            Self::Returned => "returned",
            Self::Missing => "missing",
        }
    }

    /// Parses a stored state. Releases that know only `present` treat any other value as `missing`.
    fn parse(word: &str) -> Self {
        Self::ALL.into_iter().find(|state| state.as_str() == word).unwrap_or(Self::Missing)
    }
}

/// The content of the file.
#[derive(Debug, Clone, Default)]
pub(crate) struct DirectoryList {
    pub(crate) states: BTreeMap<DirectoryId, Presence>,
    /// The directories that appeared while another one was missing, and have not been used yet.
    /// They are usually empty mount points, which disappear when the disk is mounted.
    placeholders: BTreeSet<DirectoryId>,
    pub(crate) revision: u64,
    /// The stamp of the last failure that the first directory did not record.
    pub(crate) stamp: Option<DirectoryStamp>,
}

impl DirectoryList {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut list = Self::default();
        for (name, value) in text.lines().filter_map(|line| line.split_once(' ')) {
            match name {
                "revision" => list.revision = value.parse().ok()?,
                "stamp" => list.stamp = Some(value.parse().ok()?),
                "placeholder" => list.placeholders.extend(value.parse::<DirectoryId>()),
                _ => list.states.extend(name.parse::<DirectoryId>().map(|id| (id, Presence::parse(value)))),
            }
        }
        Some(list)
    }

    fn to_text(&self) -> String {
        let stamp = self.stamp.iter().map(|stamp| format!("stamp {stamp}\n"));
        let states = self.states.iter().map(|(id, state)| format!("{id} {}\n", state.as_str()));
        let placeholders = self.placeholders.iter().map(|id| format!("placeholder {id}\n"));
        format!("revision {}\n{}", self.revision, stamp.chain(states).chain(placeholders).collect::<String>())
    }

    fn state(&self, id: DirectoryId) -> Presence {
        self.states.get(&id).copied().unwrap_or(Presence::Missing)
    }
}

/// Writes a list to some of the directories.
type ListWriter = fn(&KnownDirs, &DirectoryList) -> Result<(), DataDirError>;

/// The data directories that a running broker has used, and their states.
#[derive(Debug, Clone)]
pub struct KnownDirs {
    pub(crate) first: DataDir,
    /// The directories that were available at startup, including the first one. Those that may
    /// hold outdated replicas come last.
    pub(crate) available: Vec<DataDir>,
    list: DirectoryList,
}

impl KnownDirs {
    /// Records which directories are available, before any data is stored in a new one.
    /// `is_changed` means that the file in the first directory differs from `list`.
    pub(crate) fn start(
        first: DataDir,
        others: Vec<DataDir>,
        mut list: DirectoryList,
        is_changed: bool,
    ) -> Result<Self, DataDirError> {
        list.states.entry(first.id).or_insert(Presence::Present);
        let mut available = [vec![first.clone()], others].concat();
        available.sort_by_key(|dir| list.state(dir.id));
        let mut next = list.clone();
        next.states = list.states.keys().map(|id| (*id, Presence::Missing)).collect_tree();
        next.states.extend(available.iter().map(|dir| (dir.id, list.state(dir.id).min(Presence::Returned))));
        if next.states.values().any(|state| *state == Presence::Missing) {
            next.placeholders.extend(next.states.keys().filter(|id| !list.states.contains_key(id)));
        }
        let mut known = Self { first, available, list };
        if is_changed || next.states != known.list.states {
            known.list.revision = known.list.revision.saturating_add(REVISIONS_PER_START);
            known.store(next, Self::write)?;
        }
        Ok(known)
    }

    /// Records that the available directories no longer hold outdated replicas.
    pub fn confirm_available(&mut self) -> Result<(), DataDirError> {
        let mut next = self.list.clone();
        let returned = next.states.values_mut().filter(|state| **state == Presence::Returned);
        returned.for_each(|state| *state = Presence::Present);
        if next.states == self.list.states {
            return Ok(());
        }
        next.placeholders.retain(|id| self.list.state(*id) == Presence::Missing);
        self.store(next, Self::write)?;
        if self.list.state(self.first.id) == Presence::Present {
            // The file is back in the first directory, with a higher revision.
            for dir in self.others() {
                let _ = fs::remove_file(dir.path.join(KNOWN));
            }
        }
        Ok(())
    }

    /// Records that directories have failed since startup. Their replicas can then be recreated
    /// elsewhere, and the old copies count as outdated if the directories return.
    pub fn record_failures(&mut self, paths: &[PathBuf]) -> Result<(), DataDirError> {
        self.record_failures_with(paths, Self::write)
    }

    pub(crate) fn record_failures_with(
        &mut self,
        paths: &[PathBuf],
        write_to_first: ListWriter,
    ) -> Result<(), DataDirError> {
        let mut next = self.list.clone();
        let failed = self.available.iter().filter(|dir| paths.contains(&dir.path));
        next.states.extend(failed.map(|dir| (dir.id, Presence::Missing)));
        if next.states == self.list.states {
            return Ok(());
        }
        if next.state(self.first.id) != Presence::Missing {
            match self.store(next.clone(), write_to_first) {
                Err(error) if error.is_shortage() => {}
                result => return result,
            }
        }
        next.stamp = Some(DirectoryStamp(Uuid::new_v4()));
        self.store(next, Self::write_to_others)
    }

    /// Returns the stamp that the controllers must know before replicas of failed directories are
    /// recreated.
    pub fn stamp(&self) -> Option<DirectoryStamp> {
        self.list.stamp
    }

    /// Whether any missing directory, other than the first one, may contain replicas.
    pub fn has_missing(&self) -> bool {
        self.missing().next().is_some()
    }

    /// Returns the missing directories that the broker has used, other than the first one.
    pub fn missing_used(&self) -> Vec<DirectoryId> {
        self.missing().filter(|id| !self.list.placeholders.contains(id)).collect()
    }

    /// Forgets the missing directories, because the cluster no longer relies on their replicas.
    pub fn forget_missing(&mut self) {
        self.list.states.retain(|id, state| *id == self.first.id || *state != Presence::Missing);
        self.list.placeholders.retain(|id| self.list.states.contains_key(id));
        is_written(self.store(self.list.clone(), Self::write));
    }

    fn missing(&self) -> impl Iterator<Item = DirectoryId> {
        let others = self.list.states.keys().copied().filter(|id| *id != self.first.id);
        others.filter(|id| self.list.state(*id) == Presence::Missing)
    }

    fn others(&self) -> impl Iterator<Item = &DataDir> {
        self.available.iter().filter(|dir| dir.path != self.first.path)
    }

    /// Makes `next` the current list once it is durable.
    fn store(&mut self, mut next: DirectoryList, write: ListWriter) -> Result<(), DataDirError> {
        // A failed write may still reach some directories, so it also uses up a revision.
        self.list.revision = self.list.revision.saturating_add(1);
        next.revision = self.list.revision;
        write(self, &next)?;
        self.list = next;
        Ok(())
    }

    fn write(&self, list: &DirectoryList) -> Result<(), DataDirError> {
        if list.state(self.first.id) == Presence::Missing {
            return self.write_to_others(list);
        }
        files::write(&self.first.path, KNOWN, &list.to_text())
    }

    /// Writes to each working directory, because some of them may be missing at the next start.
    fn write_to_others(&self, list: &DirectoryList) -> Result<(), DataDirError> {
        let working = self.others().filter(|dir| list.state(dir.id) != Presence::Missing);
        require_one(working.map(|dir| files::write(&dir.path, KNOWN, &list.to_text()))).unwrap_or_else(|| {
            let source = io::Error::other("no other data directory is available");
            Err(DataDirError::Io { path: self.first.path.clone(), action: "record a failure", source })
        })
    }
}

/// Returns `Ok` if one of the writes succeeded and the others failed only for lack of space. The
/// controllers know the stamp in the new file, so they do not rely on a directory that has an older
/// one. `None` means that there were no writes.
pub(crate) fn require_one(
    writes: impl Iterator<Item = Result<(), DataDirError>>,
) -> Option<Result<(), DataDirError>> {
    let mut result = None;
    for write in writes {
        match write {
            Err(error) if !error.is_shortage() => return Some(Err(error)),
            Err(_) if matches!(result, Some(Ok(()))) => {}
            write => result = Some(write),
        }
    }
    result
}
