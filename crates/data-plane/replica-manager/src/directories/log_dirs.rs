//! The data directories as Kafka clients see them, and the moves of replicas between them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};

use data_dirs::RunStamps;
use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

use super::log_copy::LogCopy;
use crate::partition::name::ReplicaId;

/// A data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDir {
    /// The absolute path.
    pub path: PathBuf,
    /// Why the directory cannot be used, or `None` if it is usable.
    pub error: Option<String>,
}

/// A replica that is being copied to another data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaMove {
    pub replica: ReplicaId,
    /// The destination data directory.
    pub target: PathBuf,
    /// The number of bytes copied so far.
    pub copied_bytes: u64,
}

/// The data directories of this broker. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LogDirs {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when a move is requested.
    requested: Notify,
    /// Notified when a copy is complete, and when a directory has failed.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    dirs: Vec<LogDir>,
    stamps: RunStamps,
    moves: BTreeMap<ReplicaId, MoveState>,
}

#[derive(Debug)]
struct MoveState {
    target: PathBuf,
    copied_bytes: u64,
    /// The copy, once it lacks only the most recent changes.
    copy: Option<LogCopy>,
}

impl LogDirs {
    /// Sets the directories when the broker starts.
    pub fn set(&self, dirs: Vec<LogDir>) {
        self.lock().dirs = dirs;
    }

    /// Sets the stamps when the broker starts.
    pub fn set_stamps(&self, stamps: RunStamps) {
        self.lock().stamps = stamps;
    }

    /// Returns the stamps of this process and of the previous one.
    pub fn stamps(&self) -> RunStamps {
        self.lock().stamps
    }

    pub fn all(&self) -> Vec<LogDir> {
        self.lock().dirs.clone()
    }

    /// Returns the usable directories. Those that may have held outdated replicas at startup come
    /// last.
    pub(crate) fn available(&self) -> Vec<PathBuf> {
        let state = self.lock();
        state.dirs.iter().filter(|dir| dir.error.is_none()).map(|dir| dir.path.clone()).collect()
    }

    /// Records that the disk of a directory has failed. The directory is not used until the broker
    /// restarts.
    pub(super) fn record_failure(&self, path: &Path, error: &str) {
        let mut state = self.lock();
        if let Some(dir) = state.dirs.iter_mut().find(|dir| dir.path == path) {
            dir.error = Some(error.to_owned());
        }
        state.moves.retain(|_, state| state.target != path);
        drop(state);
        self.shared.changed.notify_one();
    }

    pub fn moves(&self) -> Vec<ReplicaMove> {
        let to_move = |(replica, state): (&ReplicaId, &MoveState)| ReplicaMove {
            replica: *replica,
            target: state.target.clone(),
            copied_bytes: state.copied_bytes,
        };
        self.lock().moves.iter().map(to_move).collect()
    }

    /// Moves a replica to another directory. Replaces an earlier request.
    pub fn request_move(&self, replica: ReplicaId, target: &Path) {
        let mut state = self.lock();
        if state.moves.get(&replica).is_none_or(|known| known.target != target) {
            let requested = MoveState { target: target.to_owned(), copied_bytes: 0, copy: None };
            state.moves.insert(replica, requested);
            self.shared.requested.notify_one();
        }
    }

    /// Cancels the move of a replica, if there is one.
    pub fn cancel_move(&self, replica: ReplicaId) {
        self.lock().moves.remove(&replica);
    }

    /// Waits for a replica that needs to be copied, and returns it with its target directory.
    pub(super) async fn next_move(&self) -> (ReplicaId, PathBuf) {
        loop {
            let next = {
                let state = self.lock();
                let mut moves = state.moves.iter().filter(|(_, state)| state.copy.is_none());
                moves.next().map(|(replica, state)| (*replica, state.target.clone()))
            };
            match next {
                Some(next) => return next,
                None => self.shared.requested.notified().await,
            }
        }
    }

    /// Adds copied bytes. Returns `false` if the move was canceled or replaced.
    pub(super) fn record_copied(&self, replica: ReplicaId, target: &Path, bytes: usize) -> bool {
        let mut state = self.lock();
        let Some(state) = state.moves.get_mut(&replica).filter(|state| state.target == target) else {
            return false;
        };
        state.copied_bytes += bytes as u64;
        true
    }

    /// Hands a finished copy to the directory reconciler. Returns the copy instead if the move was
    /// canceled or replaced.
    pub(super) fn finish_copy(&self, replica: ReplicaId, copy: LogCopy) -> Option<LogCopy> {
        let mut state = self.lock();
        let is_current = |state: &&mut MoveState| copy.dir().parent() == Some(state.target.as_path());
        let Some(state) = state.moves.get_mut(&replica).filter(is_current) else { return Some(copy) };
        state.copy = Some(copy);
        self.shared.changed.notify_one();
        None
    }

    /// Waits until a copy is complete or a directory has failed.
    pub(super) async fn changed(&self) {
        self.shared.changed.notified().await;
    }

    /// Returns the finished copies, and ends their moves.
    pub(super) fn take_copies(&self) -> Vec<(ReplicaId, LogCopy)> {
        let finished = self.lock().moves.extract_if(.., |_, state| state.copy.is_some()).collect::<Vec<_>>();
        finished.into_iter().filter_map(|(replica, state)| Some((replica, state.copy?))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        abort_if_poisoned(self.shared.state.lock())
    }
}
