//! openraft's interface to the state machine: applying entries in batches, taking and installing
//! snapshots.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use common::{ClusterId, MetadataVersion, Revision};
use futures_util::{Stream, StreamExt};
use metadata_core::{Change, ChangeLog, CommandResult, Proposal, State, kv::KeyChange};
use openraft::{
    OptionalSend,
    storage::{EntryResponder, RaftStateMachine},
};

use super::{
    applied::{AppliedState, StateHandle, new_change_log},
    codec,
    log_size::is_snapshot_worthwhile,
    snapshot::{SnapshotBuilder, SnapshotData, decode_off_thread},
};
use crate::{
    raft::{
        log_store::from_row,
        metrics::RaftMetrics,
        types::{Decision, EntryPayload, LogId, LogProposal, SnapshotMeta, StoredMembership, TypeConfig},
    },
    store::{AppliedEntry, LogPosition, ProjectionImage, Store},
};

/// The maximum number of entries that are applied under one write lock. Readers wait for at most
/// one batch.
const BATCH_MAX: usize = 256;

/// openraft's interface to the state. Only this type changes the state; readers use
/// [`StateHandle`].
pub(crate) struct StateMachine {
    applied: Arc<StateHandle>,
    store: Store,
    raft_metrics: Arc<RaftMetrics>,
    /// The last entry in the stored snapshot. The lock serializes writes of snapshots, and an older
    /// snapshot never replaces a newer one.
    saved: Arc<tokio::sync::Mutex<Option<LogId>>>,
    /// The size of the log since the last snapshot, in bytes.
    log_bytes: Arc<AtomicU64>,
}

impl StateMachine {
    /// Loads the state from the stored snapshot, or creates an empty state if there is none.
    pub(crate) async fn open(
        store: Store,
        cluster_id: ClusterId,
        raft_metrics: Arc<RaftMetrics>,
    ) -> io::Result<Self> {
        let (applied, saved) = match store.snapshot().await? {
            None => (AppliedState::empty(State::new(cluster_id)), None),
            Some((_, data)) => {
                let applied = decode_off_thread(data, cluster_id).await?;
                let saved = applied.last_applied;
                (applied, saved)
            }
        };
        Ok(Self {
            applied: Arc::new(StateHandle::new(applied)),
            store,
            raft_metrics,
            saved: Arc::new(tokio::sync::Mutex::new(saved)),
            log_bytes: Arc::default(),
        })
    }

    /// Returns the shared counter of log bytes written since the last snapshot.
    pub(crate) fn log_bytes(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.log_bytes)
    }

    /// Returns the handle for readers.
    pub(crate) fn applied(&self) -> Arc<StateHandle> {
        Arc::clone(&self.applied)
    }

    /// Applies a batch under one write lock, queues the changes for the projection, and then
    /// responds to the proposers.
    async fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        let mut answers = Vec::with_capacity(batch.len());
        let mut projected = Vec::with_capacity(batch.len());
        self.applied.update(|applied, history| {
            for (entry, responder) in batch {
                self.log_bytes.fetch_add(payload_bytes(&entry.payload), Ordering::Relaxed);
                let revision = applied.kv.revision_at(entry.log_id.index);
                let EntryEffect { decided, changes, key_changes, unclean_elections } =
                    apply_entry(applied, entry.log_id, entry.payload)?;
                history.metadata.fit_to(applied.state.total_partitions());
                history.metadata.push(&changes);
                history.keys.push(key_changes);
                if applied.kv.revision() > revision {
                    // The revision was raised. The skipped revisions belong to another cluster, so
                    // the history starts over.
                    history.keys.reset(applied.kv.revision());
                }
                projected.push(AppliedEntry { position: position(entry.log_id), changes });
                // A responder exists only on the node that proposed the entry, so each election is
                // counted once.
                if let Some(responder) = responder {
                    answers.push((responder, decided));
                    self.raft_metrics.add_unclean_elections(unclean_elections);
                }
            }
            io::Result::Ok(())
        })?;
        // The changes are queued before the responses are sent, so a client finds its own change in
        // the history.
        self.store.project(projected).await?;
        for (responder, decided) in answers {
            responder.send(decided);
        }
        Ok(())
    }
}

/// The effects of one log entry.
#[derive(Default)]
struct EntryEffect {
    decided: Option<Decision>,
    changes: Vec<Change>,
    key_changes: Vec<KeyChange>,
    unclean_elections: u64,
}

/// Applies one entry. An unreadable command stops the node: skipping it would make this node's
/// state diverge from the others.
fn apply_entry(applied: &mut AppliedState, log_id: LogId, payload: EntryPayload) -> io::Result<EntryEffect> {
    let index = log_id.index;
    let effect = match payload {
        EntryPayload::Blank => EntryEffect::default(),
        EntryPayload::Normal(command) => {
            let proposal = command.proposal().map_err(|error| {
                let text =
                    format!("log entry {index} contains a command that this version cannot read: {error}");
                io::Error::new(io::ErrorKind::InvalidData, text)
            })?;
            match &*proposal {
                LogProposal::Metadata(proposal) => apply_command(&mut applied.state, index, proposal)?,
                LogProposal::KeyValue(proposal) => {
                    let done = applied.kv.apply(Revision(index), proposal);
                    let decided = Some(Decision::KeyValue(done.result));
                    EntryEffect { decided, key_changes: done.changes, ..EntryEffect::default() }
                }
            }
        }
        EntryPayload::Membership(membership) => {
            applied.used_ids.extend(membership.nodes().map(|(id, _)| *id));
            applied.membership = StoredMembership::new(Some(log_id), membership);
            EntryEffect::default()
        }
    };
    applied.last_applied = Some(log_id);
    Ok(effect)
}

/// Applies a metadata command.
fn apply_command(state: &mut State, index: u64, proposal: &Proposal) -> io::Result<EntryEffect> {
    let done = state.apply(MetadataVersion(index), proposal);
    if !state.is_supported() {
        let level = state.feature_level();
        let text = format!(
            "log entry {index} raises the feature level to {level}, which this version does not support; \
             upgrade this node"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    let unclean_elections = done.unclean_elections(&proposal.command) as u64;
    let decided = Some(Decision::Metadata(CommandResult { result: done.result, version: done.version }));
    Ok(EntryEffect { decided, changes: done.changes, unclean_elections, ..EntryEffect::default() })
}

/// The size of a command in the log, in bytes.
fn payload_bytes(payload: &EntryPayload) -> u64 {
    match payload {
        EntryPayload::Normal(command) => command.json().get().len() as u64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// Rebuilds the state from a stopped node's database by applying all of its entries, committed or
/// not. Also returns the recent changes.
pub(crate) async fn replay(store: &Store, cluster_id: ClusterId) -> io::Result<(AppliedState, ChangeLog)> {
    let mut applied = match store.snapshot().await? {
        None => AppliedState::empty(State::new(cluster_id)),
        Some((_, data)) => decode_off_thread(data, cluster_id).await?,
    };
    let mut changes = new_change_log(applied.state.version());
    let mut next = applied.last_applied.map_or(0, |last| last.index + 1);
    loop {
        let rows = store.log(next, BATCH_MAX).await?;
        if rows.is_empty() {
            return Ok((applied, changes));
        }
        for row in rows {
            let entry = from_row(row)?;
            next = entry.log_id.index + 1;
            changes.push(&apply_entry(&mut applied, entry.log_id, entry.payload)?.changes);
        }
    }
}

/// Converts a log id to the store's representation.
pub(crate) fn position(log_id: LogId) -> LogPosition {
    LogPosition { term: log_id.committed_leader_id().term, index: log_id.index }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.applied.read(|applied| (applied.last_applied, applied.membership.clone())))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut batch = Vec::new();
        while let Some(entry) = entries.next().await {
            batch.push(entry?);
            if batch.len() == BATCH_MAX {
                self.apply_batch(std::mem::take(&mut batch)).await?;
            }
        }
        if !batch.is_empty() {
            self.apply_batch(batch).await?;
        }
        Ok(())
    }

    /// Postpones a snapshot of a large key-value store until enough entries have accumulated to
    /// justify its size. openraft asks again after the next 50,000 entries, which take three
    /// seconds at full speed.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let is_due = self.applied.read(|applied| is_snapshot_worthwhile(&applied.kv, &self.log_bytes));
        if force || is_due { Some(self.get_snapshot_builder().await) } else { None }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.log_bytes.store(0, Ordering::Relaxed);
        let view = self.applied.read(AppliedState::clone);
        SnapshotBuilder::new(view, self.store.clone(), Arc::clone(&self.saved))
    }

    /// Replaces the state, on disk first. [`SnapshotData::receive`] has already decoded and checked
    /// the new state.
    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let cluster_id = self.applied.read(|applied| applied.state.cluster_id().clone());
        let (data, applied) = snapshot.into_applied(cluster_id).await?;
        if applied.last_applied != meta.last_log_id {
            let text = format!(
                "the snapshot ends at {:?}, but its sender announced {:?}",
                applied.last_applied, meta.last_log_id
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        let mut saved = self.saved.lock().await;
        let record = codec::record(&applied)?;
        self.store.install_snapshot(record, data, ProjectionImage::of(&applied.state)).await?;
        *saved = applied.last_applied;
        self.log_bytes.store(0, Ordering::Relaxed);
        self.applied.replace(applied);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<openraft::alias::SnapshotOf<TypeConfig, SnapshotData>>> {
        let Some((_, data)) = self.store.snapshot().await? else { return Ok(None) };
        let head = codec::read_head(&data)?;
        let meta = SnapshotMeta { last_log_id: head.last_log_id, last_membership: head.membership };
        Ok(Some(openraft::Snapshot { meta, snapshot: SnapshotData::stored(data) }))
    }
}
