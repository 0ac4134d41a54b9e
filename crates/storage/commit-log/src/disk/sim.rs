//! An in-memory disk that simulates crashes and errors.
//!
//! **Crashes.** Synced data and synced directory changes survive. Unsynced data is lost, kept, torn
//! or reordered:
//!
//! - Each directory keeps either a prefix of its unsynced changes, like a file system with a
//!   journal, or an arbitrary subset, which is all that POSIX guarantees. Changes to the same name
//!   stay in order.
//! - Each file gets a random length between its synced and its latest length. Each 512-byte sector
//!   contains the latest data, the synced data or noise.
//!
//! **Errors.** A failed append writes a prefix of its bytes. After a failed sync, the unsynced data
//! is lost: later syncs succeed but do not save it, as in Linux ("fsyncgate"). It can be read until
//! the next crash.

use std::{
    collections::BTreeMap,
    fmt,
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use common::SplitMix64;

use super::{Disk, DiskFile, FileEntry};

/// Size of a sector, the unit that is written atomically even in a crash.
const SECTOR_BYTES: usize = 512;

/// A simulated disk. Clones share the same disk.
#[derive(Debug, Clone, Default)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    interruption: Arc<Mutex<Option<Interruption>>>,
    check: Option<fn()>,
}

/// A function that runs before the call with this number.
struct Interruption(u64, Box<dyn FnOnce() + Send>);

impl fmt::Debug for Interruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Interruption").field(&self.0).finish_non_exhaustive()
    }
}

/// An error that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The disk is full (ENOSPC).
    Full,
    /// The disk is broken (EIO).
    Broken,
    /// The process has too many open files (EMFILE).
    OutOfFiles,
    /// The power is cut. This call and all later ones fail until [`SimDisk::reboot`].
    PowerCut,
}

#[derive(Debug, Clone, Default)]
struct State {
    dirs: BTreeMap<PathBuf, Dir>,
    files: BTreeMap<u64, Inode>,
    next_inode: u64,
    calls: u64,
    fault: Option<(u64, Fault)>,
    is_off: bool,
    is_full: bool,
    ignores_syncs: bool,
}

#[derive(Debug, Clone, Default)]
struct Dir {
    names: BTreeMap<String, u64>,
    synced: BTreeMap<String, u64>,
    unsynced: Vec<Change>,
}

#[derive(Debug, Clone)]
enum Change {
    Set(String, u64),
    Rename(String, String),
    Remove(String),
}

#[derive(Debug, Clone, Default)]
struct Inode {
    bytes: Vec<u8>,
    synced: Vec<u8>,
    /// All bytes before this position are the same in `bytes` and `synced`.
    synced_to: usize,
    /// A sync failed, so later syncs have no effect.
    lost: bool,
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    inode: u64,
}

/// A deterministic random number generator.
#[derive(Debug, Clone)]
pub struct Random(SplitMix64);

impl Random {
    /// Creates a generator. The same seed produces the same numbers.
    pub fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a random number below `bound`, which must be at least 1.
    pub fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).unwrap_or(u64::MAX).max(1);
        usize::try_from(self.next_u64() % bound).unwrap_or(0)
    }
}

impl SimDisk {
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an independent disk with the same content. Open files continue to use this disk.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self { state: Arc::new(Mutex::new(self.lock().clone())), ..Self::default() }
    }

    /// Returns a clone that runs `check` before each call to it or to its files.
    #[must_use]
    pub fn with_check(&self, check: fn()) -> Self {
        Self { check: Some(check), ..self.clone() }
    }

    /// Returns the number of calls, including reads.
    pub fn calls(&self) -> u64 {
        self.lock().calls
    }

    /// Injects `fault` after `calls` more successful calls.
    pub fn fail_after(&self, calls: u64, fault: Fault) {
        let mut state = self.lock();
        state.fault = Some((state.calls + calls, fault));
    }

    /// Runs `meanwhile` after `calls` more calls, as if another thread had interrupted the caller.
    /// [`SimDisk::cancel_interruption`] cancels it.
    pub fn interrupt_after(&self, calls: u64, meanwhile: impl FnOnce() + Send + 'static) {
        let at = self.lock().calls + calls;
        *self.interruption() = Some(Interruption(at, Box::new(meanwhile)));
    }

    /// Cancels an interruption that has not happened yet. Returns whether there was one.
    pub fn cancel_interruption(&self) -> bool {
        self.interruption().take().is_some()
    }

    /// Sets whether the disk is full, so that it has no space for new files or data.
    pub fn set_full(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }

    /// Turns later file syncs into no-ops that report success.
    pub fn ignore_syncs(&self) {
        self.lock().ignores_syncs = true;
    }

    /// Whether an injected error is still pending.
    pub fn has_fault(&self) -> bool {
        self.lock().fault.is_some()
    }

    /// Whether a [`Fault::PowerCut`] has occurred since the last [`SimDisk::reboot`].
    pub fn is_off(&self) -> bool {
        self.lock().is_off
    }

    /// Cancels an injected error that has not occurred yet.
    pub fn clear_fault(&self) {
        self.lock().fault = None;
    }

    /// Cuts the power, decides which unsynced changes survive, and restarts without errors.
    pub fn reboot(&self, seed: u64) {
        let mut random = Random::new(seed);
        let mut guard = self.lock();
        let state = &mut *guard;
        (state.is_off, state.fault) = (false, None);
        for dir in state.dirs.values_mut() {
            dir.crash(&mut random);
        }
        for inode in state.files.values_mut() {
            inode.crash(&mut random);
        }
        let linked: Vec<u64> = state.dirs.values().flat_map(|dir| dir.names.values().copied()).collect();
        state.files.retain(|inode, _| linked.contains(inode));
    }

    /// Alters a file's stored content to simulate bit rot.
    pub fn damage(&self, path: &Path, alter: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut state = self.lock();
        let inode = state.find(path)?;
        let file = state.files.get_mut(&inode).ok_or(io::ErrorKind::NotFound)?;
        alter(&mut file.bytes);
        file.synced.clone_from(&file.bytes);
        file.synced_to = file.bytes.len();
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn interruption(&self) -> MutexGuard<'_, Option<Interruption>> {
        self.interruption.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a call and returns its injected error, if there is one.
    fn call(&self) -> (MutexGuard<'_, State>, io::Result<()>) {
        if let Some(check) = self.check {
            check();
        }
        let calls = self.calls();
        let due = self.interruption().take_if(|interruption| interruption.0 <= calls);
        if let Some(Interruption(_, meanwhile)) = due {
            meanwhile();
        }
        let mut state = self.lock();
        let call = state.calls;
        state.calls += 1;
        let result = if state.is_off {
            Err(io::Error::other("the power is cut"))
        } else if let Some((at, fault)) = state.fault
            && at == call
        {
            state.fault = None;
            Err(match fault {
                Fault::Full => io::ErrorKind::StorageFull.into(),
                Fault::Broken => io::Error::other("simulated EIO"),
                Fault::OutOfFiles => nix::errno::Errno::EMFILE.into(),
                Fault::PowerCut => {
                    state.is_off = true;
                    io::Error::other("the power is cut")
                }
            })
        } else {
            Ok(())
        };
        (state, result)
    }

    fn file(&self, inode: u64) -> Arc<dyn DiskFile> {
        Arc::new(SimFile { disk: self.clone(), inode })
    }
}

impl State {
    fn has_space(&self) -> io::Result<()> {
        if self.is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn dir(&mut self, path: &Path) -> io::Result<(&mut Dir, String)> {
        let parent = path.parent().unwrap_or_else(|| Path::new(""));
        let name = path.file_name().and_then(|name| name.to_str()).ok_or(io::ErrorKind::InvalidInput)?;
        let dir = self.dirs.get_mut(parent).ok_or(io::ErrorKind::NotFound)?;
        Ok((dir, name.to_owned()))
    }

    fn find(&mut self, path: &Path) -> io::Result<u64> {
        let (dir, name) = self.dir(path)?;
        dir.names.get(&name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn inode(&mut self, inode: u64) -> io::Result<&mut Inode> {
        self.files
            .get_mut(&inode)
            .ok_or_else(|| io::Error::other("the power was cut after the file was opened"))
    }
}

impl Dir {
    fn change(&mut self, change: Change) {
        change.apply(&mut self.names);
        self.unsynced.push(change);
    }

    fn crash(&mut self, random: &mut Random) {
        let journaled = random.below(2) == 0;
        let prefix = random.below(self.unsynced.len() + 1);
        let mut lost: Vec<String> = Vec::new();
        for (number, change) in self.unsynced.drain(..).enumerate() {
            let survives = if journaled { number < prefix } else { random.below(2) == 0 };
            // A later change to the same name depends on the earlier one.
            if survives && !change.names().any(|name| lost.contains(name)) {
                change.apply(&mut self.synced);
            } else {
                lost.extend(change.names().cloned());
            }
        }
        self.names.clone_from(&self.synced);
    }
}

impl Change {
    /// Returns the names that the change affects.
    fn names(&self) -> impl Iterator<Item = &String> {
        let (name, other) = match self {
            Self::Set(name, _) | Self::Remove(name) => (name, None),
            Self::Rename(from, to) => (from, Some(to)),
        };
        [Some(name), other].into_iter().flatten()
    }

    fn apply(&self, names: &mut BTreeMap<String, u64>) {
        match self {
            Self::Set(name, inode) => {
                names.insert(name.clone(), *inode);
            }
            Self::Rename(from, to) => {
                if let Some(inode) = names.remove(from) {
                    names.insert(to.clone(), inode);
                }
            }
            Self::Remove(name) => {
                names.remove(name);
            }
        }
    }
}

impl Inode {
    fn sync(&mut self) {
        if !self.lost {
            self.synced.truncate(self.synced_to);
            self.synced.extend_from_slice(self.bytes.get(self.synced_to..).unwrap_or_default());
            self.synced_to = self.bytes.len();
        }
    }

    fn crash(&mut self, random: &mut Random) {
        let low = self.bytes.len().min(self.synced.len());
        let high = self.bytes.len().max(self.synced.len());
        let len = low + random.below(high - low + 1);
        let mut left = Vec::with_capacity(len);
        for at in (0..len).step_by(SECTOR_BYTES) {
            let sector = at..len.min(at + SECTOR_BYTES);
            let pick = |bytes: &[u8]| {
                let mut part = bytes.get(at..bytes.len().min(sector.end)).unwrap_or_default().to_vec();
                part.resize(sector.len(), 0);
                part
            };
            let written = pick(&self.bytes);
            let synced = pick(&self.synced);
            // Data that did not change was not being written during the crash.
            left.extend(match random.below(8) {
                _ if written == synced && sector.end <= low => synced,
                0..=3 => written,
                4..=6 => synced,
                _ => sector
                    .map(|at| {
                        let same = at < low && self.bytes.get(at) == self.synced.get(at);
                        let noise = random.next_u64().to_le_bytes()[0];
                        if same { self.synced.get(at).copied().unwrap_or(noise) } else { noise }
                    })
                    .collect(),
            });
        }
        self.bytes.clone_from(&left);
        self.synced_to = left.len();
        self.synced = left;
        self.lost = false;
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let (mut state, result) = self.call();
        result?;
        Ok(self.file(state.find(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let (mut state, result) = self.call();
        result.and_then(|()| state.has_space())?;
        let inode = state.next_inode;
        let (dir, name) = state.dir(path)?;
        if dir.names.contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        dir.change(Change::Set(name, inode));
        state.files.insert(inode, Inode::default());
        state.next_inode += 1;
        Ok(self.file(inode))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let (mut state, result) = self.call();
        result?;
        state.dirs.entry(path.to_owned()).or_default();
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<FileEntry>> {
        let (mut guard, result) = self.call();
        result?;
        let state = &mut *guard;
        let names = &state.dirs.get(dir).ok_or(io::ErrorKind::NotFound)?.names;
        let size = |inode| state.files.get(inode).map_or(0, |file| file.bytes.len() as u64);
        Ok(names.iter().map(|(name, inode)| FileEntry { name: name.clone(), size: size(inode) }).collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (mut state, result) = self.call();
        result?;
        state.find(from)?;
        let (_, new) = state.dir(to)?;
        let (dir, old) = state.dir(from)?;
        dir.change(Change::Rename(old, new));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let (mut state, result) = self.call();
        result?;
        state.find(path)?;
        let (dir, name) = state.dir(path)?;
        dir.change(Change::Remove(name));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let (mut state, result) = self.call();
        result?;
        let dir = state.dirs.get_mut(dir).ok_or(io::ErrorKind::NotFound)?;
        dir.synced.clone_from(&dir.names);
        dir.unsynced.clear();
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn size(&self) -> io::Result<u64> {
        let (mut state, result) = self.disk.call();
        result?;
        Ok(state.inode(self.inode)?.bytes.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let (mut state, result) = self.disk.call();
        result?;
        let bytes = &state.inode(self.inode)?.bytes;
        let from = usize::try_from(position).unwrap_or(usize::MAX);
        let part = bytes.get(from..).unwrap_or_default();
        let len = part.len().min(buffer.len());
        if let (Some(to), Some(from)) = (buffer.get_mut(..len), part.get(..len)) {
            to.copy_from_slice(from);
        }
        Ok(len)
    }

    fn append(&self, parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        let (mut state, result) = self.disk.call();
        let result = result.and_then(|()| state.has_space());
        let mut bytes: Vec<u8> = Vec::with_capacity(parts.iter().map(|part| part.len()).sum());
        parts.iter().for_each(|part| bytes.extend_from_slice(part));
        if result.is_err() {
            // A prefix of the bytes is written. Its length depends only on the number of the call.
            let mut random = Random::new(state.calls);
            bytes.truncate(random.below(bytes.len() + 1));
        }
        if let Ok(inode) = state.inode(self.inode) {
            inode.bytes.extend_from_slice(&bytes);
        }
        result?;
        state.inode(self.inode).map(|_| ())
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let (mut state, mut result) = self.disk.call();
        let start = usize::try_from(position).map_err(io::Error::other)?;
        let size = state.inode(self.inode)?.bytes.len();
        if start + bytes.len() > size {
            result = result.and_then(|()| state.has_space());
        }
        let len = if result.is_ok() { bytes.len() } else { Random::new(state.calls).below(bytes.len() + 1) };
        let inode = state.inode(self.inode)?;
        inode.bytes.resize(size.max(start + len), 0);
        if let (Some(to), Some(from)) = (inode.bytes.get_mut(start..start + len), bytes.get(..len)) {
            to.copy_from_slice(from);
        }
        inode.synced_to = inode.synced_to.min(start);
        result
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        let (mut state, result) = self.disk.call();
        result?;
        let size = usize::try_from(size).map_err(io::Error::other)?;
        let inode = state.inode(self.inode)?;
        inode.bytes.resize(size, 0);
        inode.synced_to = inode.synced_to.min(size);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let (mut state, result) = self.disk.call();
        let is_ignored = state.ignores_syncs;
        let inode = state.inode(self.inode)?;
        inode.lost |= result.is_err();
        result?;
        if !is_ignored {
            inode.sync();
        }
        Ok(())
    }

    fn sync_file_system(&self) -> io::Result<()> {
        let (mut state, result) = self.disk.call();
        result?;
        if !state.ignores_syncs {
            state.files.values_mut().for_each(Inode::sync);
        }
        for dir in state.dirs.values_mut() {
            dir.synced.clone_from(&dir.names);
            dir.unsynced.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(file: &dyn DiskFile, bytes: &[u8]) -> io::Result<()> {
        file.append(&mut [IoSlice::new(bytes)])
    }

    #[test]
    fn synced_data_survives_and_unsynced_data_can_be_lost() {
        let mut lost_name = false;
        let mut lost_bytes = false;
        let mut kept_bytes = false;
        for seed in 0..200 {
            let disk = SimDisk::new();
            disk.create_dir(Path::new("d")).unwrap();
            let file = disk.create(Path::new("d/a")).unwrap();
            append(&*file, &[1; 700]).unwrap();
            file.sync().unwrap();
            disk.sync_dir(Path::new("d")).unwrap();
            append(&*file, &[2; 2_000]).unwrap();
            disk.create(Path::new("d/b")).unwrap();
            disk.reboot(seed);
            let file = disk.open(Path::new("d/a")).unwrap();
            let mut bytes = vec![0; 2_700];
            let len = file.read_at(&mut bytes, 0).unwrap();
            assert!(len >= 700 && bytes[..700] == [1; 700], "seed {seed} lost synced bytes");
            lost_name |= disk.open(Path::new("d/b")).is_err();
            lost_bytes |= bytes[700..] != [2; 2_000];
            kept_bytes |= bytes[700..].contains(&2);
        }
        assert!(lost_name && lost_bytes && kept_bytes);
    }

    #[test]
    fn ignored_syncs_save_nothing() {
        let mut is_lost = false;
        for seed in 0..20 {
            let disk = SimDisk::new();
            disk.ignore_syncs();
            disk.create_dir(Path::new("d")).unwrap();
            let file = disk.create(Path::new("d/a")).unwrap();
            disk.sync_dir(Path::new("d")).unwrap();
            append(&*file, &[1; 700]).unwrap();
            file.sync().unwrap();
            disk.reboot(seed);
            let mut bytes = vec![0; 700];
            disk.open(Path::new("d/a")).unwrap().read_at(&mut bytes, 0).unwrap();
            is_lost |= bytes != [1; 700];
        }
        assert!(is_lost);
    }

    #[test]
    fn later_syncs_do_not_save_the_data_of_a_failed_sync() {
        let disk = SimDisk::new();
        disk.create_dir(Path::new("d")).unwrap();
        let file = disk.create(Path::new("d/a")).unwrap();
        disk.sync_dir(Path::new("d")).unwrap();
        append(&*file, &[1; 512]).unwrap();
        disk.fail_after(0, Fault::Broken);
        assert!(file.sync().is_err());
        file.sync().unwrap();
        let lost = (0..50).any(|seed| {
            disk.reboot(seed);
            disk.open(Path::new("d/a")).unwrap().size().unwrap() < 512
        });
        assert!(lost);
    }
}
