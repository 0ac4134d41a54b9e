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
use metadata_core::{Change, ChangeLog, Command, CommandResult, Proposal, State, kv::KeyChange};
use openraft::{
    OptionalSend,
    storage::{EntryResponder, RaftStateMachine},
};
use runtime::blocking;

use super::{
    applied::{AppliedState, RecentHistory, StateHandle, new_change_log},
    codec,
    snapshot::{SnapshotBuilder, SnapshotData, decode_off_thread, is_snapshot_worthwhile},
};
use crate::{
    raft::{
        log_store::{from_row, position},
        metrics::RaftMetrics,
        types::{Decision, EntryPayload, LogId, LogProposal, SnapshotMeta, StoredMembership, TypeConfig},
    },
    store::{AppliedEntry, ProjectionImage, Store},
};

/// The maximum number of entries that are applied under one write lock. Readers wait for at most
/// one batch.
const BATCH_MAX: usize = 256;

/// With more partitions than this, expensive commands are applied to a copy on another thread.
const FEW_PARTITIONS: usize = 1_000;

/// The size above which a command counts as expensive, in bytes.
const INLINE_BYTES_MAX: u64 = 64 << 10;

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
        let (entries, responders): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|(entry, responder)| ((entry.log_id, entry.payload), responder)).unzip();
        self.log_bytes
            .fetch_add(entries.iter().map(|(_, payload)| payload_bytes(payload)).sum(), Ordering::Relaxed);
        let record = |applied: &AppliedState, history: &mut RecentHistory, effects: Vec<_>| {
            for ((log_id, effect), responder) in effects.into_iter().zip(responders) {
                let EntryEffect { decided, changes, key_changes, unclean_elections, raised_revision } =
                    effect;
                history.metadata.fit_to(applied.state.total_partitions());
                history.metadata.push(&changes);
                history.keys.push(key_changes);
                if let Some(revision) = raised_revision {
                    // The revision was raised. The skipped revisions belong to another cluster, so
                    // the history starts over.
                    history.keys.reset(revision);
                }
                projected.push(AppliedEntry { position: position(log_id), changes });
                // A responder exists only on the node that proposed the entry, so each election is
                // counted once.
                if let Some(responder) = responder {
                    answers.push((responder, decided));
                    self.raft_metrics.unclean_elections.inc_by(unclean_elections);
                }
            }
        };
        if self.applied.read(|applied| applied.state.total_partitions()) > FEW_PARTITIONS
            && entries.iter().any(|(_, payload)| may_change_many_partitions(payload))
        {
            // Readers that wait for the lock would occupy the threads that Raft needs.
            let mut next = self.applied.read(AppliedState::clone);
            let (effects, next) = blocking::run(move || (apply_entries(&mut next, entries), next)).await;
            let effects = effects?;
            let previous = self.applied.update(|applied, history| {
                record(&next, history, effects);
                std::mem::replace(applied, next)
            });
            blocking::run(move || drop(previous)).await;
        } else {
            self.applied.update(|applied, history| {
                apply_entries(applied, entries).map(|effects| record(applied, history, effects))
            })?;
        }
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
    /// The new revision of the key-value store, if the entry has skipped some.
    raised_revision: Option<Revision>,
}

/// Whether a command is large, or changes the status of a broker.
fn may_change_many_partitions(payload: &EntryPayload) -> bool {
    use Command::{
        DrainBroker, FenceBrokers, GrantShutdown, RegisterBroker, RemoveBroker, SetDemotion, UnfenceBroker,
    };
    let EntryPayload::Normal(command) = payload else { return false };
    if payload_bytes(payload) > INLINE_BYTES_MAX {
        return true;
    }
    let proposal = command.proposal();
    let Ok(LogProposal::Metadata(Proposal { command, .. })) = proposal.as_deref() else { return false };
    matches!(
        command,
        RegisterBroker { .. }
            | FenceBrokers { .. }
            | UnfenceBroker { .. }
            | SetDemotion { .. }
            | DrainBroker { .. }
            | GrantShutdown { .. }
            | RemoveBroker { .. }
    )
}

fn apply_entries(
    applied: &mut AppliedState,
    entries: Vec<(LogId, EntryPayload)>,
) -> io::Result<Vec<(LogId, EntryEffect)>> {
    let apply = |(log_id, payload): (LogId, _)| {
        let expected = applied.kv.revision_at(log_id.index);
        let effect = apply_entry(applied, log_id, payload)?;
        let raised_revision = Some(applied.kv.revision()).filter(|revision| *revision > expected);
        Ok((log_id, EntryEffect { raised_revision, ..effect }))
    };
    entries.into_iter().map(apply).collect()
}

/// Applies one entry. An unreadable command stops the node: skipping it would make this node's
/// state diverge from the others.
fn apply_entry(applied: &mut AppliedState, log_id: LogId, payload: EntryPayload) -> io::Result<EntryEffect> {
    let index = log_id.index;
    let effect = match payload {
        // Each leader begins with a blank entry. Unlike its term, that survives a reset of terms.
        EntryPayload::Blank => {
            applied.lineage.begin_term();
            EntryEffect::default()
        }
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
    if let Some(change) = effect.changes.first() {
        applied.lineage.push(change.version, change.time_ms);
    }
    applied.last_applied = Some(log_id);
    Ok(effect)
}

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
        self.raft_metrics.snapshots_installed.inc();
        self.applied.replace(applied);
        let index = meta.last_log_id.map_or(0, |last| last.index);
        tracing::info!(event = "raft.snapshot_installed", index, "installed a snapshot from the leader");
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
