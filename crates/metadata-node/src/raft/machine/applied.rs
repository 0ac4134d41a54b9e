//! The applied state and its readers.

use std::{collections::BTreeSet, sync::RwLock};

use common::{
    MetadataVersion, NodeId, Revision,
    limits::{CHANGE_LOG_BYTES_MAX, CHANGE_LOG_EVENTS_MAX},
};
use metadata_core::{
    ChangeLog, Lineage, State,
    kv::{KeyHistory, KeyValueStore},
};
use runtime::{lock::abort_if_poisoned, memory::MemoryShare};
use tokio::sync::watch;

use crate::raft::types::{LogId, RaftId, StoredMembership};

/// The maximum number of key changes that a node retains for watching clients.
const KEY_CHANGES_MAX: usize = 100_000;

/// The result of applying the committed log. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct AppliedState {
    pub(crate) state: State,
    pub(crate) lineage: Lineage,
    pub(crate) kv: KeyValueStore,
    pub(crate) last_applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// All ids that were ever members.
    pub(crate) used_ids: BTreeSet<RaftId>,
}

impl AppliedState {
    /// The state before the first entry.
    pub(crate) fn empty(state: State) -> Self {
        Self {
            lineage: Lineage::unknown_until(state.version()),
            state,
            kv: KeyValueStore::default(),
            last_applied: None,
            membership: StoredMembership::default(),
            used_ids: BTreeSet::new(),
        }
    }

    /// Whether `node` is or was a member.
    pub(crate) fn has_used(&self, node: NodeId) -> bool {
        self.used_ids.iter().any(|id| id.node() == node)
    }

    /// A hash of the metadata and the key-value store. Nodes that have applied the same entries
    /// have the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.state.digest().wrapping_add(self.kv.digest())
    }
}

/// The position up to which the log is applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ApplyProgress {
    /// The index of the last applied entry; 0 if there is none.
    pub(crate) index: u64,
    /// The term of that entry.
    pub(crate) term: u64,
    /// The revision of the key-value store that corresponds to that entry.
    pub(crate) revision: Revision,
}

/// The recent changes, for readers that know an older state.
pub(crate) struct RecentHistory {
    pub(super) metadata: ChangeLog,
    pub(super) keys: KeyHistory,
}

/// The applied state behind a lock. Watch channels signal changes.
pub(crate) struct StateHandle {
    applied: RwLock<(AppliedState, RecentHistory)>,
    version: watch::Sender<MetadataVersion>,
    /// The revision of the key-value store.
    revision: watch::Sender<Revision>,
    progress: watch::Sender<ApplyProgress>,
    /// The term of the last applied entry. Notifies only when the term changes.
    term: watch::Sender<u64>,
}

impl StateHandle {
    pub(crate) fn new(applied: AppliedState) -> Self {
        let version = applied.state.version();
        let progress = progress(&applied);
        let revision = applied.kv.revision();
        let history = RecentHistory {
            metadata: new_change_log(version),
            keys: KeyHistory::new(revision, KEY_CHANGES_MAX, MemoryShare::KeyHistory.bytes()),
        };
        Self {
            applied: RwLock::new((applied, history)),
            version: watch::Sender::new(version),
            revision: watch::Sender::new(revision),
            progress: watch::Sender::new(progress),
            term: watch::Sender::new(progress.term),
        }
    }

    pub(crate) fn read<R>(&self, f: impl FnOnce(&AppliedState) -> R) -> R {
        f(&abort_if_poisoned(self.applied.read()).0)
    }

    /// The term of the last applied entry.
    pub(crate) fn term(&self) -> u64 {
        *self.term.borrow()
    }

    /// Reads the timelines and the recent changes under a short read lock.
    pub(crate) fn read_changes<R>(&self, f: impl FnOnce(&Lineage, &ChangeLog) -> R) -> R {
        let guard = abort_if_poisoned(self.applied.read());
        f(&guard.0.lineage, &guard.1.metadata)
    }

    /// Reads the key-value store and its recent changes under a short read lock.
    pub(crate) fn read_keys<R>(&self, f: impl FnOnce(&KeyValueStore, &KeyHistory) -> R) -> R {
        let guard = abort_if_poisoned(self.applied.read());
        f(&guard.0.kv, &guard.1.keys)
    }

    /// Changes the state under the write lock, and then notifies watchers once.
    pub(super) fn update<R>(&self, f: impl FnOnce(&mut AppliedState, &mut RecentHistory) -> R) -> R {
        let mut guard = abort_if_poisoned(self.applied.write());
        let (applied, history) = &mut *guard;
        let result = f(applied, history);
        let version = applied.state.version();
        let revision = applied.kv.revision();
        let progress = progress(applied);
        drop(guard);
        self.notify(version, progress);
        self.revision.send_if_modified(|known| std::mem::replace(known, revision) != revision);
        result
    }

    /// Replaces the state with a snapshot's state. The change history is reset, because the
    /// intervening changes are unknown.
    pub(super) fn replace(&self, applied: AppliedState) {
        self.update(|current, history| {
            history.metadata.reset(applied.state.version());
            history.keys.reset(applied.kv.revision());
            *current = applied;
        });
    }

    fn notify(&self, version: MetadataVersion, progress: ApplyProgress) {
        self.progress.send_replace(progress);
        self.version.send_if_modified(|known| std::mem::replace(known, version) != version);
        self.term.send_if_modified(|known| std::mem::replace(known, progress.term) != progress.term);
    }

    pub(crate) fn watch_version(&self) -> watch::Receiver<MetadataVersion> {
        self.version.subscribe()
    }

    pub(crate) fn watch_revision(&self) -> watch::Receiver<Revision> {
        self.revision.subscribe()
    }

    pub(crate) fn watch_progress(&self) -> watch::Receiver<ApplyProgress> {
        self.progress.subscribe()
    }

    pub(crate) fn watch_term(&self) -> watch::Receiver<u64> {
        self.term.subscribe()
    }
}

pub(super) fn new_change_log(version: MetadataVersion) -> ChangeLog {
    ChangeLog::new(version, CHANGE_LOG_EVENTS_MAX, CHANGE_LOG_BYTES_MAX)
}

fn progress(applied: &AppliedState) -> ApplyProgress {
    applied.last_applied.map_or_else(ApplyProgress::default, |last| ApplyProgress {
        index: last.index,
        term: last.committed_leader_id().term,
        revision: applied.kv.revision_at(last.index),
    })
}
