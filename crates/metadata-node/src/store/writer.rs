//! The only task that writes to the database.
//!
//! It merges the waiting operations into one transaction, commits it, and then completes them. New
//! operations queue up during a commit, so a slower disk leads to larger transactions.
//!
//! If a connection breaks during a commit, its outcome is unknown. The writer then reconnects,
//! checks that the database still belongs to this node, and compares the durable state with the
//! expected one. It continues if the transaction took effect, retries it if not, and fails if
//! neither state matches.
//!
//! If the disk is full, the writer retries the transaction until there is space. Nothing is
//! acknowledged before that.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use common::BackOff;
use metadata_core::{Change, Event};
use runtime::{blocking, clock};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    AppliedEntry, LogPosition, ProjectionImage, StoreConfig, StoreError, StoreGauges, StoreObserver,
    batch::{Completion, LogEdit, WriteOp},
    database::{Database, DatabaseError, DurableState, Step},
    projection::{PendingProjection, snapshot_event},
};

/// The maximum size of the payloads in one transaction.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The maximum number of log rows in one transaction.
const BATCH_ROWS_MAX: usize = 4096;
/// More changed rows than this are prepared on a blocking thread.
const INLINE_ROWS_MAX: usize = 1_000;

/// After this much idle time, the writer runs database maintenance.
const IDLE: Duration = Duration::from_millis(50);
/// A transaction that installs a snapshot may take this many times longer than others.
const INSTALL_TIMEOUT_FACTOR: u32 = 30;
/// The same applies above this many partitions, which a failover can change at once.
const LARGE_ROWS: usize = 10_000;

/// The pause between two checks for space while the disk is full.
const SPACE_PAUSE: Duration = Duration::from_millis(500);
/// The pauses between attempts to reconnect.
pub(super) const RECONNECT_BACK_OFF: BackOff =
    BackOff::new(Duration::from_millis(10), Duration::from_millis(500));

pub(super) struct WriterParts<D> {
    pub(super) database: D,
    pub(super) queue: mpsc::Receiver<WriteOp>,
    pub(super) config: StoreConfig,
    pub(super) gauges: Arc<StoreGauges>,
    pub(super) observer: Arc<dyn StoreObserver>,
    pub(super) failed: watch::Sender<Option<StoreError>>,
    /// The database's error message while its disk is full.
    pub(super) full: watch::Sender<Option<String>>,
    pub(super) durable: DurableState,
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
        let pending = PendingProjection::new(parts.durable.projected);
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
        self.parts.database.close().await;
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
            self.maintain(false).await?;
        }
    }

    /// Waits for the next batch. Returns `None` once all stores have been dropped and nothing is
    /// left to write.
    async fn next_batch(&mut self, idle: &mut bool) -> Result<Option<Batch>, StoreError> {
        let mut batch = Batch::default();
        loop {
            let wake = match (self.due, *idle) {
                (Some(due), _) => Some(due),
                (None, false) => Some(Instant::now() + IDLE),
                (None, true) => None,
            };
            let op = match wake {
                Some(wake) => timeout_at(wake, self.parts.queue.recv()).await,
                None => Ok(self.parts.queue.recv().await),
            };
            match op {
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
                Err(_) => {
                    *idle = true;
                    self.maintain(true).await?;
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
        let mut after = self.parts.durable;
        let mut steps = Vec::new();
        let Batch { mut log, steps: snapshot_steps, image, snapshot, project, .. } = batch;
        log.take(&mut after, &mut steps);
        steps.extend(snapshot_steps);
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
                after.snapshot_id = Some(id);
                snapshot_last = last;
            }
        }
        let installs_snapshot = image.is_some();
        if let Some((Some(at), image)) = image
            && after.projected.is_none_or(|projected| projected.index < at.index)
        {
            steps.extend(image.steps());
            let installed = snapshot_event(at, self.parts.config.node_id.0, clock::unix_ms());
            steps.push(Step::AddEvents(vec![installed]));
            steps.push(Step::AdvanceProjection { from: self.pending.restart_at(Some(at)), to: at });
            after.projected = Some(at);
        }
        if steps.is_empty() {
            return Ok(());
        }
        // Writing an image of the whole metadata can take a long time.
        let is_large =
            steps.iter().any(|step| matches!(step, Step::PutPartitions(rows) if rows.len() > LARGE_ROWS));
        let factor = if installs_snapshot || is_large { INSTALL_TIMEOUT_FACTOR } else { 1 };
        self.commit(&steps, after, self.parts.config.commit_timeout.saturating_mul(factor)).await?;
        self.parts.durable = after;
        self.parts.snapshot_last = snapshot_last;
        let projected = after.projected.map_or(0, |at| at.index);
        self.parts.gauges.projected_index.store(projected, Ordering::Relaxed);
        Ok(())
    }

    /// Commits `steps`, which change the durable state to `after`. Reconnects as often as
    /// necessary.
    async fn commit(
        &mut self,
        steps: &[Step],
        after: DurableState,
        time_limit: Duration,
    ) -> Result<(), StoreError> {
        let backend = self.parts.database.backend();
        let mut began = Instant::now();
        let rows = loop {
            let attempt = attempt(&mut self.parts.database, steps);
            let reason = match timeout(time_limit, attempt).await {
                Ok(Ok(rows)) => break rows,
                Ok(Err(DatabaseError::Lost(reason))) => reason,
                Ok(Err(DatabaseError::Full(reason))) => {
                    self.parts.database.rollback().await;
                    self.wait_for_space(reason).await;
                    began = Instant::now();
                    continue;
                }
                Ok(Err(error)) => {
                    self.parts.database.rollback().await;
                    return Err(error.into_store_error(backend));
                }
                Err(_) => format!("no response within {time_limit:?}"),
            };
            if began.elapsed() > time_limit.saturating_add(self.parts.config.reconnect_timeout) {
                // Give up: reconnecting succeeds, but the connection keeps breaking.
                return Err(StoreError::Lost { backend, waited_ms: began.elapsed().as_millis(), reason });
            }
            let found = self.reconnect(reason).await?;
            if found == self.parts.durable {
                // The transaction did not take effect, or it does not change the durable state.
                // Either way, it is safe to retry.
                continue;
            }
            if found == after {
                break 0;
            }
            let own = self.parts.durable;
            let holder =
                format!("another process: expected {own:?} or {after:?} after reconnecting, found {found:?}");
            return Err(StoreError::Fenced { backend, holder });
        };
        if self.parts.full.send_replace(None).is_some() {
            tracing::info!(
                event = "store_has_space",
                backend = backend.name(),
                "the database accepts writes again"
            );
        }
        self.parts.observer.committed(began.elapsed(), rows);
        Ok(())
    }

    /// Waits until there is space. The database has refused the whole transaction, so none of it is
    /// durable and it can be retried. A failed fsync is a different, fatal error.
    async fn wait_for_space(&mut self, reason: String) {
        let backend = self.parts.database.backend();
        if self.parts.full.borrow().is_none() {
            tracing::error!(
                event = "store_full",
                backend = backend.name(),
                reason,
                "the disk is full; this node cannot write until space is available"
            );
        }
        self.parts.full.send_replace(Some(reason));
        loop {
            sleep(SPACE_PAUSE).await;
            if self.parts.database.has_space().await {
                return;
            }
        }
    }

    /// Reconnects within the time limit, and returns the durable state.
    async fn reconnect(&mut self, mut reason: String) -> Result<DurableState, StoreError> {
        let backend = self.parts.database.backend();
        tracing::warn!(
            event = "store_connection_lost",
            backend = backend.name(),
            reason,
            "the connection to the database was lost; reconnecting"
        );
        let began = Instant::now();
        let deadline = began + self.parts.config.reconnect_timeout;
        let mut failures = 0;
        loop {
            let database = &mut self.parts.database;
            let attempt = async {
                database.reconnect().await?;
                database.durable_state().await
            };
            match timeout_at(deadline, attempt).await {
                Ok(Ok(durable)) => {
                    let took_ms = began.elapsed().as_millis();
                    tracing::info!(
                        event = "store_reconnected",
                        backend = backend.name(),
                        took_ms,
                        "reconnected to the database"
                    );
                    self.parts.gauges.reconnects.fetch_add(1, Ordering::Relaxed);
                    self.parts.observer.reconnected();
                    return Ok(durable);
                }
                Ok(Err(DatabaseError::Lost(again))) => reason = again,
                Ok(Err(error)) => return Err(error.into_store_error(backend)),
                Err(_) => {}
            }
            failures += 1;
            let pause = RECONNECT_BACK_OFF.pause(failures);
            if Instant::now() + pause >= deadline {
                return Err(StoreError::Lost { backend, waited_ms: began.elapsed().as_millis(), reason });
            }
            sleep(pause).await;
        }
    }

    async fn maintain(&mut self, idle: bool) -> Result<(), StoreError> {
        match self.parts.database.maintain(idle).await {
            Ok(()) => Ok(()),
            // No transaction was in progress. The next commit handles the error.
            Err(DatabaseError::Lost(_) | DatabaseError::Full(_)) => Ok(()),
            Err(error) => Err(error.into_store_error(self.parts.database.backend())),
        }
    }
}

/// Tries to execute a transaction once, and returns the number of written rows.
async fn attempt<D: Database>(database: &mut D, steps: &[Step]) -> Result<usize, DatabaseError> {
    if let [step] = steps {
        let rows = database.run_alone(step).await?;
        return check(step, rows);
    }
    database.begin().await?;
    let mut total = 0;
    for step in steps {
        let rows = database.run(step).await?;
        total += check(step, rows)?;
    }
    database.commit().await?;
    Ok(total)
}

/// Checks that a step has changed exactly the expected rows.
fn check(step: &Step, rows: u64) -> Result<usize, DatabaseError> {
    let (expected, what) = match step {
        Step::AppendLog(entries) => (entries.len() as u64, "appended entries"),
        Step::Vote(_) => (1, "rows of raft_state"),
        Step::AdvanceProjection { .. } => (1, "rows of metadata_applied at the expected position"),
        Step::CompleteSnapshot(_) => (1, "staged snapshots"),
        _ => return Ok(usize::try_from(rows).unwrap_or(usize::MAX)),
    };
    if rows == expected {
        return Ok(usize::try_from(rows).unwrap_or(usize::MAX));
    }
    Err(DatabaseError::Fenced(format!("another process: {rows} {what} instead of {expected}")))
}
