//! [`BrokerFiles`]: the files on the simulated disk and in the real directory, as one tree.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use commit_log::{
    NEW_LOG_FILES,
    disk::{Disk, sim::SimDisk},
};

use super::observed_disk::{LINK, ObservedDisk};

/// All files of a broker. The paths are relative to its data directory.
pub type BrokerFiles = BTreeMap<PathBuf, BrokerFile>;

/// A copy of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerFile {
    pub bytes: Vec<u8>,
    /// Whether the broker expects the file on the simulated disk.
    pub(crate) is_simulated: bool,
}

/// Copies all files at one instant, including the data that was not synced.
pub(super) fn read(disk: &SimDisk, data_dir: &Path) -> io::Result<BrokerFiles> {
    // Calls to the disk itself would use up its planned faults.
    let disk = disk.fork();
    disk.clear_fault();
    let mut files = BrokerFiles::new();
    let mut dirs = Vec::from_iter(data_dir.exists().then(PathBuf::new));
    while let Some(dir) = dirs.pop() {
        let linked = fs::read_to_string(data_dir.join(&dir).join(LINK)).ok().map(PathBuf::from);
        for entry in fs::read_dir(data_dir.join(&dir))? {
            let entry = entry?;
            let name = entry.file_name();
            // These files move to the simulated disk when their directory is linked.
            let is_simulated = NEW_LOG_FILES.iter().any(|new| name == *new);
            if entry.file_type()?.is_dir() {
                dirs.push(dir.join(name));
            } else if name != LINK && !(is_simulated && linked.is_some()) {
                files.insert(dir.join(name), BrokerFile { bytes: fs::read(entry.path())?, is_simulated });
            }
        }
        let Some(linked) = linked else { continue };
        for file in disk.list(&linked)? {
            let mut bytes = vec![0; usize::try_from(file.size).map_err(io::Error::other)?];
            disk.open(&linked.join(&file.name))?.read_at(&mut bytes, 0)?;
            files.insert(dir.join(file.name), BrokerFile { bytes, is_simulated: true });
        }
    }
    Ok(files)
}

/// Durably changes the files that differ from `files`. A directory disappears with its last file.
pub(super) fn write(observed: &ObservedDisk, data_dir: &Path, files: &BrokerFiles) -> io::Result<()> {
    let disk = &observed.disk;
    let current = read(disk, data_dir)?;
    for (name, file) in current.iter().filter(|(name, _)| !files.contains_key(*name)) {
        let path = data_dir.join(name);
        if file.is_simulated {
            disk.remove(&observed.linked_file(&path)?)?;
            observed.sync_dir(path.parent().unwrap_or(data_dir))?;
        }
        if path.exists() {
            fs::remove_file(path)?;
        }
    }
    for (name, file) in files.iter().filter(|(name, file)| current.get(*name) != Some(file)) {
        let path = data_dir.join(name);
        let dir = path.parent().unwrap_or(data_dir);
        fs::create_dir_all(dir)?;
        if !file.is_simulated {
            fs::write(path, &file.bytes)?;
            continue;
        }
        let linked = observed.linked_file(&path)?;
        disk.open(&linked).or_else(|_| disk.create(&linked))?;
        disk.damage(&linked, |bytes| bytes.clone_from(&file.bytes))?;
        observed.sync_dir(dir)?;
    }
    for dir in current.keys().filter(|name| !files.contains_key(*name)).filter_map(|name| name.parent()) {
        if !files.keys().any(|name| name.starts_with(dir)) {
            remove_directory(&data_dir.join(dir))?;
        }
    }
    Ok(())
}

/// Removes a directory, if it exists, and everything in it.
pub(super) fn remove_directory(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
