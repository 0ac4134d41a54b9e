//! The data directories in which replicas can be created.

use std::{
    cmp::Reverse,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::disk_space::DiskSpace;

/// Data directories with at least this percentage of the emptiest one's free space are equally
/// suitable.
const SIMILAR_SPACE_PERCENT: u64 = 90;

/// A data directory.
#[derive(Debug)]
struct Root {
    path: Arc<Path>,
    replicas: usize,
    /// Whether it has new replicas that may not be durable.
    is_unsynced: bool,
    /// Whether the last change failed, although the disk was not full. Other directories are then
    /// preferred until the broker restarts.
    has_failed: bool,
}

/// All available data directories.
#[derive(Debug)]
pub(super) struct Roots(Vec<Root>);

impl Roots {
    pub(super) fn new(paths: &[PathBuf]) -> Self {
        let root = |path: &PathBuf| Root {
            path: path.as_path().into(),
            replicas: 0,
            is_unsynced: false,
            has_failed: false,
        };
        Self(paths.iter().map(root).collect())
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &Arc<Path>> {
        self.0.iter().map(|root| &root.path)
    }

    /// Removes a directory whose disk has failed.
    pub(super) fn remove(&mut self, path: &Path) {
        self.0.retain(|root| *root.path != *path);
    }

    /// Returns the directories for a new replica in order of preference: those with the most free
    /// space, and among them the one with the fewest replicas. New replicas are empty, so the free
    /// space alone would select the same directory each time.
    pub(super) fn for_new_replica(&self) -> Vec<Arc<Path>> {
        if let [only] = self.0.as_slice() {
            return vec![Arc::clone(&only.path)];
        }
        let free = |root: &Root| DiskSpace::read(&root.path).map_or(0, |space| space.free_bytes);
        let mut ranked: Vec<(&Root, u64)> = self.0.iter().map(|root| (root, free(root))).collect();
        let most_free = ranked.iter().map(|(_, free)| *free).max().unwrap_or_default();
        let enough = most_free / 100 * SIMILAR_SPACE_PERCENT;
        ranked.sort_by_key(|(root, free)| (root.has_failed, *free < enough, root.replicas, Reverse(*free)));
        ranked.into_iter().map(|(root, _)| Arc::clone(&root.path)).collect()
    }

    /// Records a replica that was found or created.
    pub(super) fn add_replica(&mut self, path: &Path, is_new: bool) {
        if let Some(root) = self.find(path) {
            root.replicas += 1;
            root.is_unsynced |= is_new;
        }
    }

    pub(super) fn remove_replica(&mut self, path: &Path) {
        if let Some(root) = self.find(path) {
            root.replicas = root.replicas.saturating_sub(1);
        }
    }

    /// Records that a change failed.
    pub(super) fn record_failure(&mut self, path: &Path, error: &io::Error) {
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        if let Some(root) = self.find(path) {
            root.has_failed |= !is_full;
        }
    }

    /// Whether this directory has failed, but another one has not.
    pub(super) fn has_better_than(&self, path: &Path) -> bool {
        let has_failed = self.0.iter().any(|root| *root.path == *path && root.has_failed);
        has_failed && self.0.iter().any(|root| !root.has_failed)
    }

    /// Makes new replicas durable with `sync`. Returns the directories where this failed.
    pub(super) fn sync(&mut self, sync: impl Fn(&Path) -> io::Result<()>) -> Vec<(Arc<Path>, io::Error)> {
        let mut failed = Vec::new();
        for root in self.0.iter_mut().filter(|root| root.is_unsynced) {
            match sync(&root.path) {
                Ok(()) => root.is_unsynced = false,
                Err(error) => failed.push((Arc::clone(&root.path), error)),
            }
        }
        for (path, error) in &failed {
            self.record_failure(path, error);
        }
        failed
    }

    fn find(&mut self, path: &Path) -> Option<&mut Root> {
        self.0.iter_mut().find(|root| *root.path == *path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_replicas_are_spread_over_directories_with_similar_space() {
        let root = tempfile::tempdir().unwrap();
        let paths = ["a", "b", "c"].map(|name| root.path().join(name));
        paths.iter().for_each(|path| std::fs::create_dir(path).unwrap());
        let mut roots = Roots::new(&paths);
        for _ in 0..9 {
            let best = roots.for_new_replica().remove(0);
            roots.add_replica(&best, true);
        }
        assert_eq!(roots.0.iter().map(|root| root.replicas).collect::<Vec<_>>(), [3, 3, 3]);
        paths[1..].iter().for_each(|path| roots.add_replica(path, true));
        roots.record_failure(&paths[0], &io::ErrorKind::StorageFull.into());
        assert_eq!(*roots.for_new_replica()[0], *paths[0]);
        roots.record_failure(&paths[0], &io::Error::other("broken"));
        assert_eq!(*roots.for_new_replica()[2], *paths[0]);
    }
}
