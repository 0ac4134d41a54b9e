//! Lists the directories in a data directory, and reads their topic ids.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::OnceLock,
    thread,
};

use common::TopicId;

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
        if !matches!(kind, DirKind::Other) && entry.file_type()?.is_dir() {
            dirs.push((entry.path(), kind, OnceLock::new()));
        }
    }
    if dirs.len() > FEW_LOGS {
        thread::scope(|scope| {
            for part in dirs.chunks(dirs.len().div_ceil(THREADS)) {
                // If the system refuses the thread, its part is read below.
                let _ = thread::Builder::new().spawn_scoped(scope, move || {
                    for (path, _, topic_id) in part {
                        topic_id.get_or_init(|| read_topic_id(path));
                    }
                });
            }
        });
    }
    Ok(dirs.into_iter().map(|(path, kind, topic_id)| {
        let topic_id = topic_id.into_inner().unwrap_or_else(|| read_topic_id(&path));
        ListedDir { path, kind, topic_id }
    }))
}
