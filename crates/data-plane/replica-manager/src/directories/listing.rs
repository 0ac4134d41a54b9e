//! Lists the directories in a data directory, and reads their topic ids.

use std::{
    fs, io,
    os::unix::fs::DirEntryExt as _,
    path::{Path, PathBuf},
};

use common::TopicId;
use runtime::blocking;

use super::{
    names::{DirKind, dir_kind},
    replica_dirs::{FEW_LOGS, read_topic_id},
};

/// After a reboot, each id takes three reads, and a disk can do many at a time.
const THREADS: usize = 16;

/// A directory in a data directory.
pub(super) struct ListedDir {
    pub(super) path: PathBuf,
    pub(super) kind: DirKind,
    pub(super) topic_id: io::Result<Option<TopicId>>,
}

/// Returns the directories in `root` whose names the broker may have chosen. Blocks.
pub(super) fn list(root: &Path) -> io::Result<impl Iterator<Item = ListedDir> + use<>> {
    let mut dirs = Vec::new();
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let kind = entry.file_name().to_str().map_or(DirKind::Other, dir_kind);
        if !matches!(kind, DirKind::Other) && (entry.file_type()?.is_dir() || entry.path().is_dir()) {
            dirs.push((entry.ino(), entry.path(), kind));
        }
    }
    let mut threads = 1;
    if dirs.len() > FEW_LOGS {
        threads = THREADS;
        // Neighbouring inodes share their blocks.
        dirs.sort_unstable_by_key(|(inode, ..)| *inode);
    }
    let topic_ids = blocking::map_in_parallel(&dirs, threads, |(_, path, _)| read_topic_id(path));
    Ok(dirs.into_iter().zip(topic_ids).map(|((_, path, kind), topic_id)| ListedDir { path, kind, topic_id }))
}
