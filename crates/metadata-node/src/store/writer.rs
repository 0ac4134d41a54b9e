//! The only task that writes to the database.
//!
//! It merges the waiting operations into one transaction, commits it, and then completes them. New
//! operations queue up during a commit, so a slower disk leads to larger transactions.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use metadata_core::{Change, Event};
use runtime::{blocking, clock};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout_at},
};

use super::{
    AppliedEntry, LogPosition, ProjectionImage, StoreConfig, StoreError, StoreGauges,
    batch::{Completion, LogEdit, WriteOp},
    database::{Database, Step},
    projection::{PendingProjection, snapshot_event},
    session::Session,
};

/// The maximum size of the payloads in one transaction.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The maximum number of log rows in one transaction.
const BATCH_ROWS_MAX: usize = 4096;
/// More changed rows than this are prepared on a blocking thread.
const INLINE_ROWS_MAX: usize = 1_000;

/// After this much idle time, the writer runs database maintenance.
const IDLE: Duration = Duration::from_millis(50);

pub(super) struct WriterParts<D> {
    pub(super) session: Session<D>,
    pub(super) queue: mpsc::Receiver<WriteOp>,
    pub(super) config: StoreConfig,
    pub(super) gauges: Arc<StoreGauges>,
    pub(super) failed: watch::Sender<Option<StoreError>>,
    /// The last entry in the complete snapshot.
    pub(super) snapshot_last: Option<LogPosition>,
}

pub(super) struct Writer<D> {
    parts: WriterParts<D>,
    pending: PendingProjection,
    /// When the pending changes of the projection must be written.
    due: Option<Instant>,
}

/// The operations of the next transaction.
#[derive(Default)]
struct Batch {
    log: LogEdit,
    steps: Vec<Step>,
    image: Option<(Option<LogPosition>, ProjectionImage)>,
    snapshot: Option<(i64, Option<LogPosition>)>,
    /// Whether the transaction must include the pending changes of the projection.
    project: bool,
    /// Set if this is the last transaction. It is completed after the database has been closed.
    close: Option<Completion>,
    dones: Vec<Completion>,
}

impl Batch {
    fn is_full(&self) -> bool {
        // The switch to a snapshot uses a separate transaction, so that later operations see its
        // result.
        self.snapshot.is_some()
            || self.close.is_some()
            || self.log.bytes() >= BATCH_BYTES_MAX
            || self.log.rows() >= BATCH_ROWS_MAX
    }
}

impl<D: Database> Writer<D> {
    pub(super) fn new(parts: WriterParts<D>) -> Self {
        let pending = PendingProjection::new(parts.session.durable.borrow().projected);
        Self { parts, pending, due: None }
    }

    /// Writes until the queue is closed or an error ends the writer.
    pub(super) async fn run(mut self) -> Result<(), StoreError> {
        let outcome = self.run_until_closed().await;
        if let Err(error) = &outcome {
            tracing::error!(
                event = "store_failed",
                %error,
                "the store has failed and accepts no more writes"
            );
            self.parts.failed.send_replace(Some(error.clone()));
        }
        // Dropping the queue completes the remaining operations with an error.
        self.parts.queue.close();
        self.parts.session.database.close().await;
        let closed = outcome?;
        if let Some(done) = closed {
            done.complete(Ok(()));
        }
        Ok(())
    }

    /// Writes until the database must be closed. Returns the completion of the close operation, if
    /// there is one.
    async fn run_until_closed(&mut self) -> Result<Option<Completion>, StoreError> {
        let mut idle = false;
        loop {
            let Some(mut batch) = self.next_batch(&mut idle).await? else { return Ok(None) };
            let dones = std::mem::take(&mut batch.dones);
            let close = batch.close.take();
            match self.write(batch).await {
                Ok(()) => dones.into_iter().for_each(|done| done.complete(Ok(()))),
                Err(error) => {
                    dones.into_iter().for_each(|done| done.complete(Err(error.clone())));
                    return Err(error);
                }
            }
            if close.is_some() {
                return Ok(close);
            }
            self.parts.session.maintain(false).await?;
        }
    }

    /// Waits for the next batch. Returns `None` once all stores have been dropped and nothing is
    /// left to write.
    async fn next_batch(&mut self, idle: &mut bool) -> Result<Option<Batch>, StoreError> {
        let mut batch = Batch::default();
        loop {
            let wake = match (self.due, *idle) {
                (Some(due), _) => due,
                (None, false) => Instant::now() + IDLE,
                (None, true) => self.parts.session.next_probe,
            };
            match timeout_at(wake, self.parts.queue.recv()).await {
                Ok(Some(op)) => {
                    *idle = false;
                    self.add_to_batch(op, &mut batch).await?;
                    break;
                }
                Ok(None) if self.pending.entries() == 0 => return Ok(None),
                Ok(None) => {
                    batch.project = true;
                    return Ok(Some(batch));
                }
                Err(_) if self.due.is_some() => {
                    batch.project = true;
                    return Ok(Some(batch));
                }
                // An empty transaction only probes the database.
                Err(_) if *idle => return Ok(Some(batch)),
                Err(_) => {
                    *idle = true;
                    self.parts.session.maintain(true).await?;
                }
            }
        }
        while !batch.is_full()
            && let Ok(op) = self.parts.queue.try_recv()
        {
            self.add_to_batch(op, &mut batch).await?;
        }
        Ok(Some(batch))
    }

    /// Converts changes into rows. Many take long enough to delay Raft's timers.
    async fn add_to_projection(&mut self, entries: Vec<AppliedEntry>) -> Result<(), StoreError> {
        let rows = |change: &Change| match &*change.event {
            Event::PartitionsChanged { partitions, .. } => partitions.len(),
            _ => 1,
        };
        let is_large =
            entries.iter().flat_map(|entry| &entry.changes).map(rows).sum::<usize>() > INLINE_ROWS_MAX;
        let mut pending = std::mem::take(&mut self.pending);
        let convert = move || entries.iter().try_for_each(|entry| pending.push(entry)).map(|()| pending);
        self.pending = if is_large { blocking::run(convert).await } else { convert() }?;
        Ok(())
    }

    async fn add_to_batch(&mut self, op: WriteOp, batch: &mut Batch) -> Result<(), StoreError> {
        self.parts.gauges.queued.fetch_sub(1, Ordering::Relaxed);
        match op {
            WriteOp::Vote(vote, done) => {
                batch.log.vote(vote);
                batch.dones.push(done);
            }
            WriteOp::Append(rows, done) => {
                batch.log.append(rows);
                batch.dones.push(done);
            }
            WriteOp::Truncate(after, done) => {
                batch.log.truncate(after);
                batch.dones.push(done);
            }
            WriteOp::Purge(to, done) => {
                // The purged entries may be the only source of pending changes, so the changes are
                // written in the same transaction.
                batch.project = true;
                batch.log.purge(to);
                batch.dones.push(done);
            }
            WriteOp::Project(entries) => {
                self.add_to_projection(entries).await?;
                if self.pending.entries() > 0 && self.due.is_none() {
                    self.due = Some(Instant::now() + self.parts.config.projection_delay);
                }
            }
            WriteOp::StageSnapshot { id, record, bytes, sha256, done } => {
                batch.steps.push(Step::StageSnapshot { id, record, bytes, sha256 });
                batch.dones.push(done);
            }
            WriteOp::SnapshotChunk { id, seq, data, done } => {
                batch.steps.push(Step::SnapshotChunk { id, seq, data });
                batch.dones.push(done);
            }
            WriteOp::CompleteSnapshot { id, last, image, done } => {
                // The state is restored from the snapshot, so the projection must never be behind
                // it.
                batch.project = true;
                batch.snapshot = Some((id, last));
                batch.image = image.map(|image| (last, image));
                batch.dones.push(done);
            }
            WriteOp::SetRaftId(id, done) => {
                batch.steps.push(Step::SetRaftId(id));
                batch.dones.push(done);
            }
            WriteOp::Refuse(evidence) => {
                let session = &mut self.parts.session;
                let unchanged = *session.durable.borrow();
                Box::pin(session.commit(&[Step::RecordLoss(evidence.clone())], unchanged)).await?;
                return session.refuse(evidence).await;
            }
            WriteOp::ResetTerms(reset, done) => {
                batch.steps.push(Step::ResetTerms(reset));
                batch.dones.push(done);
            }
            WriteOp::Flush(done) => {
                batch.project = true;
                batch.dones.push(done);
            }
            WriteOp::Close(done) => {
                batch.project = true;
                batch.close = Some(done);
            }
        }
        Ok(())
    }

    async fn write(&mut self, batch: Batch) -> Result<(), StoreError> {
        let mut after = *self.parts.session.durable.borrow();
        let mut steps = Vec::new();
        let Batch { mut log, steps: other_steps, image, snapshot, project, .. } = batch;
        log.take(&mut after, &mut steps);
        for step in other_steps {
            if let Step::ResetTerms(reset) = step {
                for at in [&mut after.purged, &mut after.last_row, &mut after.projected].into_iter().flatten()
                {
                    at.term = reset.apply(at.term);
                }
            }
            steps.push(step);
        }
        let project = project
            || self.pending.entries() >= self.parts.config.projection_entries
            || self.due.is_some_and(|due| due <= Instant::now());
        if project {
            self.due = None;
            for step in self.pending.take() {
                if let Step::AdvanceProjection { to, .. } = step {
                    after.projected = Some(to);
                }
                steps.push(step);
            }
        }
        let mut snapshot_last = self.parts.snapshot_last;
        if let Some((id, last)) = snapshot {
            let index = |at: Option<LogPosition>| at.map(|at| at.index);
            if index(last) < index(snapshot_last) {
                // A newer snapshot was stored in the meantime. Keep it, because the log before it
                // may already have been purged.
                steps.push(Step::DropSnapshot(id));
            } else {
                steps.push(Step::CompleteSnapshot(id));
                steps.push(Step::TrimEvents { kept: self.parts.config.history_events });
                after.snapshot_id = Some(id);
                snapshot_last = last;
            }
        }
        if let Some((Some(at), image)) = image
            && after.projected.is_none_or(|projected| projected.index < at.index)
        {
            steps.extend(image.steps());
            let installed = snapshot_event(at, self.parts.config.node_id.0, clock::unix_ms());
            steps.push(Step::AddEvents(vec![installed]));
            steps.push(Step::AdvanceProjection { from: self.pending.restart_at(Some(at)), to: at });
            after.projected = Some(at);
        }
        self.parts.session.commit(&steps, after).await?;
        self.parts.snapshot_last = snapshot_last;
        let projected = after.projected.map_or(0, |at| at.index);
        self.parts.gauges.projected_index.store(projected, Ordering::Relaxed);
        Ok(())
    }
}
