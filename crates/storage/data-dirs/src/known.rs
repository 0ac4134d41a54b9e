//! The data directories of a broker (`log.dirs` in Kafka), usually one per disk.
//!
//! The first directory also holds the broker's own files, so it must be available at startup. The
//! broker starts without the others if their disks have failed. In that case, it must not replace
//! their replicas with empty ones, because the controllers may rely on the records. The file
//! `data-directories` in the first directory therefore lists the ids of the others.
//!
//! If the first directory fails while the broker runs, or is full when another one fails, the
//! broker writes this file to the other directories with a higher revision. The next start then
//! knows which directories may have outdated replicas. The broker also registers a new directory
//! stamp, which is stored only in the new files. If those files are missing at the next start, the
//! controllers treat the first directory as an older copy.
//!
//! The broker also registers as an older copy if another directory is one, see `paired_stamps`.

mod paired_stamps;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use crate::DirectoryStamps;
use common::{BrokerId, ClusterId, CollectTree, DirectoryId, DirectoryStamp};
use runtime::atomic_file;
use uuid::Uuid;

use self::paired_stamps::PairedStamps;
use crate::identity::{DataDir, DataDirError};

const FILE_NAME: &str = "data-directories";

const FORMAT_VERSION: u32 = 1;

/// The key of the revision in the file.
const REVISION: &str = "revision";

/// The key of the directory stamp in the file.
const STAMP: &str = "stamp";

/// The key of each placeholder in the file.
const PLACEHOLDER: &str = "placeholder";

/// The revision increment for a startup that changes the file. It is large because a directory that
/// is missing at startup can hold a later revision from the previous process, which must not
/// supersede the new file.
const REVISIONS_PER_START: u64 = 1 << 32;

/// The state of a data directory as of the last startup or failure. If a replica exists in two
/// directories, the copy in the directory whose state sorts first is current.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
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

/// The data directories, locked by this process until the value is dropped.
#[derive(Debug)]
pub struct DataDirs {
    first: DataDir,
    others: Vec<DataDir>,
    /// The position of the first directory in the search order for replicas.
    first_position: usize,
    /// The directories that cannot be used, each with the reason.
    offline: Vec<(PathBuf, String)>,
    known: KnownDirs,
}

impl DataDirs {
    /// Locks the directories for this broker, and creates missing ones.
    ///
    /// # Errors
    /// Returns an error if the first directory cannot be used, or if another one belongs to another
    /// broker, is in use, or used to be the first. Other problems only make that directory
    /// unavailable.
    pub fn open(
        first: &Path,
        others: &[PathBuf],
        cluster_id: &ClusterId,
        broker_id: BrokerId,
    ) -> Result<Self, DataDirError> {
        let first = DataDir::open(&absolute(first), cluster_id, broker_id)?;
        let mut known = KnownDirs::read(&first, first.path())?;
        let (mut available, mut offline, mut is_copy) = (Vec::new(), Vec::new(), false);
        let (first_stamps, mut other_stamps) = (PairedStamps::read(&first)?, Vec::new());
        for path in others.iter().map(|path| absolute(path)) {
            let opened = open_readable(&path, cluster_id, broker_id)
                .and_then(|dir| Ok((KnownDirs::read(&first, dir.path())?, PairedStamps::read(&dir)?, dir)));
            match opened {
                Ok((copy, stamps, dir)) => {
                    if copy.replaces(&known) {
                        (known, is_copy) = (copy, true);
                    }
                    available.push(dir);
                    other_stamps.push(stamps);
                }
                Err(error) if error.is_disk_failure() => {
                    tracing::error!(event = "data_dir.offline", "{error}; its replicas are not available");
                    offline.push((path, error.to_string()));
                }
                Err(error) => return Err(error),
            }
        }
        // If the first directory changed, the controllers would consider all of this broker's
        // records lost.
        if !DirectoryStamps::exist_in(first.path())
            && let Some(former) = available.iter().find(|dir| DirectoryStamps::exist_in(dir.path()))
        {
            let (path, first) = (former.path().to_owned(), first.path().to_owned());
            return Err(DataDirError::FormerFirst { path, first });
        }
        // If a replica is in two directories, the first one takes precedence. A directory that
        // returns after an absence may have outdated replicas.
        available.sort_by_key(|dir| known.state(dir.identity().directory_id));
        let is_more_current = |dir: &DataDir| known.state(dir.identity().directory_id) < known.first_state;
        let first_position = available.partition_point(is_more_current);
        let lacks_current_dirs = known.first_state != Presence::Present && first_position == 0;
        let is_outdated = known.report_older_copies(&first_stamps, &other_stamps) || lacks_current_dirs;
        if is_outdated {
            known.stamp = None;
        }
        known.update(&available, is_copy || is_outdated)?;
        if is_outdated {
            DirectoryStamps::reset(first.path(), DirectoryStamp(Uuid::new_v4()))?;
        } else if let Some(stamp) = known.stamp {
            DirectoryStamps::add(first.path(), stamp);
        }
        // This removes the evidence of an older copy, so the reset must be durable first.
        first_stamps.renew(other_stamps);
        if known.has_missing() {
            tracing::warn!(
                event = "data_dir.missing",
                "a previously used data directory is missing; if its disk is not mounted, mount it and \
                 restart the broker",
            );
        }
        Ok(Self { first, others: available, first_position, offline, known })
    }

    pub fn first(&self) -> &DataDir {
        &self.first
    }

    /// Returns the paths of all available directories. Those that may hold outdated replicas come
    /// last.
    pub fn available(&self) -> Vec<PathBuf> {
        let mut dirs: Vec<&DataDir> = self.others.iter().collect();
        dirs.insert(self.first_position, &self.first);
        dirs.into_iter().map(|dir| dir.path().to_owned()).collect()
    }

    /// Returns the directories that cannot be used, each with the reason.
    pub fn offline(&self) -> &[(PathBuf, String)] {
        &self.offline
    }

    /// Returns the ids of the directories that this broker has used.
    pub fn known(&self) -> &KnownDirs {
        &self.known
    }
}

/// Writes the `data-directories` file to some of the directories.
type FileWriter = fn(&mut KnownDirs) -> Result<(), DataDirError>;

/// The ids of the data directories that a broker has used, and their states.
#[derive(Debug, Clone)]
pub struct KnownDirs {
    /// The first data directory, which holds the file unless it has failed.
    first: PathBuf,
    first_id: DirectoryId,
    first_state: Presence,
    /// Whether the file lists the first directory's id.
    names_first: bool,
    /// The other directories.
    states: BTreeMap<DirectoryId, Presence>,
    /// The other directories that were available at startup.
    ids: BTreeMap<PathBuf, DirectoryId>,
    /// The directories that appeared while another one was missing, and have not been used yet.
    /// They are usually empty mount points, which disappear when the disk is mounted.
    placeholders: BTreeSet<DirectoryId>,
    /// Incremented with each change to the file.
    revision: u64,
    /// The directory stamp generated at the last failure that was not recorded in the first
    /// directory.
    stamp: Option<DirectoryStamp>,
}

impl KnownDirs {
    /// Reads the file in the directory `holder`, which can be the first one or another one.
    fn read(first: &DataDir, holder: &Path) -> Result<Self, DataDirError> {
        let payload = atomic_file::read(&holder.join(FILE_NAME), FORMAT_VERSION)?.unwrap_or_default();
        let mut known = Self {
            first: first.path().to_owned(),
            first_id: first.identity().directory_id,
            first_state: Presence::Present,
            names_first: false,
            states: BTreeMap::new(),
            ids: BTreeMap::new(),
            placeholders: BTreeSet::new(),
            revision: 0,
            stamp: None,
        };
        let text = String::from_utf8_lossy(&payload);
        for (name, value) in text.lines().filter_map(|line| line.split_once(' ')) {
            if name == REVISION {
                known.revision = value.parse().unwrap_or_default();
            } else if name == STAMP {
                known.stamp = value.parse().ok();
            } else if name == PLACEHOLDER {
                known.placeholders.extend(value.parse::<DirectoryId>().ok());
            } else if let Ok(id) = name.parse() {
                known.states.insert(id, Presence::parse(value));
            }
        }
        if let Some(state) = known.states.remove(&known.first_id) {
            (known.first_state, known.names_first) = (state, true);
        }
        Ok(known)
    }

    /// Whether this file, read from another directory, supersedes `known`. A file that lacks the
    /// first directory's id is ignored, because the failed disk has then been replaced with an
    /// empty one.
    fn replaces(&self, known: &Self) -> bool {
        self.names_first && self.revision > known.revision
    }

    fn state(&self, id: DirectoryId) -> Presence {
        self.states.get(&id).copied().unwrap_or(Presence::Missing)
    }

    /// Logs each directory that is an older copy, and returns whether there is one. Forgotten
    /// directories do not count, because the cluster does not rely on their replicas.
    fn report_older_copies(&self, first: &PairedStamps, others: &[PairedStamps]) -> bool {
        let mut has_older_copy = false;
        for other in others.iter().filter(|it| self.states.contains_key(&it.id) && !first.matches(it)) {
            tracing::warn!(
                event = "data_dir.older_copy",
                "data directory {} or {} is an older copy, so records may be missing",
                other.dir.display(),
                first.dir.display(),
            );
            has_older_copy = true;
        }
        has_older_copy
    }

    /// Records which directories are available now. This must happen before any data is stored in a
    /// new directory. `is_changed` means that the file in the first directory has different
    /// content.
    fn update(&mut self, available: &[DataDir], is_changed: bool) -> Result<(), DataDirError> {
        self.ids =
            available.iter().map(|dir| (dir.path().to_owned(), dir.identity().directory_id)).collect_tree();
        let mut next: BTreeMap<_, _> = self.states.keys().map(|id| (*id, Presence::Missing)).collect_tree();
        next.extend(self.ids.values().map(|id| (*id, self.state(*id).min(Presence::Returned))));
        self.first_state = self.first_state.min(Presence::Returned);
        if next == self.states && !is_changed {
            return Ok(());
        }
        if next.values().any(|state| *state == Presence::Missing) {
            self.placeholders.extend(next.keys().filter(|id| !self.states.contains_key(id)));
        }
        self.states = next;
        self.revision = self.revision.saturating_add(REVISIONS_PER_START);
        self.write()
    }

    /// Records that the available directories no longer hold outdated replicas. Blocks.
    pub fn confirm_available(&mut self) -> Result<(), DataDirError> {
        let mut confirmed = self.clone();
        let states = confirmed.states.values_mut().chain([&mut confirmed.first_state]);
        let returned: Vec<_> = states.filter(|state| **state == Presence::Returned).collect();
        if returned.is_empty() {
            return Ok(());
        }
        returned.into_iter().for_each(|state| *state = Presence::Present);
        confirmed.placeholders.retain(|id| self.state(*id) == Presence::Missing);
        self.store(confirmed, Self::write)?;
        if self.first_state == Presence::Present {
            // The file is back in the first directory, with a higher revision.
            for path in self.ids.keys() {
                let _ = fs::remove_file(path.join(FILE_NAME));
            }
        }
        Ok(())
    }

    /// Records that directories have failed since startup. Their replicas can then be recreated
    /// elsewhere, and the old copies count as outdated if the directories return. Blocks.
    pub fn record_failures(&mut self, paths: &[PathBuf]) -> Result<(), DataDirError> {
        self.record_failures_with(paths, Self::write_to_first)
    }

    /// `write_to_first` writes the file to the first directory.
    fn record_failures_with(
        &mut self,
        paths: &[PathBuf],
        write_to_first: FileWriter,
    ) -> Result<(), DataDirError> {
        // Work on a copy: if the write fails, the directories must remain known, and
        // `forget_missing` would remove them once they are marked as missing.
        let mut failed = self.clone();
        for path in paths {
            if *path == self.first {
                failed.first_state = Presence::Missing;
            } else if let Some(id) = self.ids.get(path) {
                failed.states.insert(*id, Presence::Missing);
            }
        }
        if (failed.first_state, &failed.states) == (self.first_state, &self.states) {
            return Ok(());
        }
        if failed.first_state != Presence::Missing {
            match self.store(failed.clone(), write_to_first) {
                Err(error) if error.is_shortage() => failed.revision = self.revision,
                result => return result,
            }
        }
        failed.stamp = Some(DirectoryStamp(Uuid::new_v4()));
        self.store(failed, Self::write_to_others)
    }

    /// Returns the directory stamp that the controllers must know before replicas of failed
    /// directories are recreated.
    pub fn stamp(&self) -> Option<DirectoryStamp> {
        self.stamp
    }

    /// Writes `next` to disk and makes it the current state.
    fn store(&mut self, mut next: Self, write: FileWriter) -> Result<(), DataDirError> {
        let written = write(&mut next);
        // A failed write may still have reached some directories, so the next file must have a
        // higher revision.
        self.revision = next.revision;
        written?;
        *self = next;
        Ok(())
    }

    /// Whether any missing directory, other than the first one, may contain replicas.
    pub fn has_missing(&self) -> bool {
        self.states.values().any(|state| *state == Presence::Missing)
    }

    /// Returns the missing directories that the broker has used, other than the first one.
    pub fn missing_used(&self) -> Vec<DirectoryId> {
        let used = self.states.keys().filter(|id| !self.placeholders.contains(id));
        used.copied().filter(|id| self.state(*id) == Presence::Missing).collect()
    }

    /// Forgets the missing directories, because the cluster no longer relies on their replicas.
    /// Blocks.
    pub fn forget_missing(&mut self) {
        self.states.retain(|_, state| *state != Presence::Missing);
        self.placeholders.retain(|id| self.states.contains_key(id));
        if let Err(error) = self.write() {
            tracing::warn!(event = "data_dir.not_forgotten", "{error}");
        }
    }

    fn write(&mut self) -> Result<(), DataDirError> {
        if self.first_state == Presence::Missing { self.write_to_others() } else { self.write_to_first() }
    }

    fn write_to_first(&mut self) -> Result<(), DataDirError> {
        let content = self.next_content();
        atomic_file::write(&self.first.join(FILE_NAME), FORMAT_VERSION, content.as_bytes())?;
        Ok(())
    }

    /// Writes the file to every other working directory, because some of them may be missing at the
    /// next startup.
    fn write_to_others(&mut self) -> Result<(), DataDirError> {
        let content = self.next_content();
        let working = self.ids.iter().filter(|(_, id)| self.state(**id) != Presence::Missing);
        let write = |(path, _): (&PathBuf, &DirectoryId)| {
            atomic_file::write(&path.join(FILE_NAME), FORMAT_VERSION, content.as_bytes())
                .map_err(DataDirError::from)
        };
        require_one(working.map(write)).unwrap_or_else(|| {
            let source = io::Error::other("no other data directory is available");
            Err(DataDirError::Io { path: self.first.clone(), action: "record a failure", source })
        })
    }

    /// Returns the content of the file with the next revision.
    fn next_content(&mut self) -> String {
        self.revision = self.revision.saturating_add(1);
        let states = self.states.iter().chain([(&self.first_id, &self.first_state)]);
        let states: String = states.map(|(id, state)| format!("{id} {}\n", state.as_str())).collect();
        let stamp = self.stamp.map(|stamp| format!("{STAMP} {stamp}\n")).unwrap_or_default();
        let placeholders: String =
            self.placeholders.iter().map(|id| format!("{PLACEHOLDER} {id}\n")).collect();
        format!("{REVISION} {}\n{stamp}{states}{placeholders}", self.revision)
    }
}

/// Returns `Ok` if one of the writes succeeded and the others failed only for lack of space. The
/// controllers know the stamp in the new file, so they do not rely on a directory that has an older
/// one. `None` means that there were no writes.
fn require_one(writes: impl Iterator<Item = Result<(), DataDirError>>) -> Option<Result<(), DataDirError>> {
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

/// Opens a data directory if its content can be listed.
fn open_readable(path: &Path, cluster_id: &ClusterId, broker_id: BrokerId) -> Result<DataDir, DataDirError> {
    let dir = DataDir::open(path, cluster_id, broker_id)?;
    list(path).map_err(|source| DataDirError::Io { path: path.to_owned(), action: "list it", source })?;
    Ok(dir)
}

fn list(path: &Path) -> io::Result<()> {
    fs::read_dir(path)?.try_for_each(|entry| entry.map(drop))
}

/// Partitions and Kafka clients identify a data directory by its absolute path.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests;
