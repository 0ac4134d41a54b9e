//! Serves requests: passes them to the state machine, appends the records of its transitions, and
//! sends the replies once the records are committed. Actions for other tasks start at the same
//! time.
//!
//! All requests in the queue are decided together, and their records share a batch. More requests
//! are decided while earlier batches are being committed. The state in memory is therefore ahead of
//! the log, but replies never are.
//!
//! The owner is suspended while the partition accepts no records: too few replicas are in sync, the
//! disk is full, or another broker may be the leader. Nothing is decided that could not be stored,
//! and no time passes for the state machine. Requests that change nothing are still answered,
//! unless another broker may be the leader.

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    future::pending,
    time::Duration,
};

use commit_log::{ProducerError, TransactionGuard, TransactionMarker};
use common::{Now, Token};
use coordinator::ProducerId;
use kafka_wire::EncodeError;
use record_batch::{BuildError, TransactionResult};
use replica_manager::{AckResult, PartitionError, PendingAck};
use runtime::blocking;
use thiserror::Error;
use tokio::sync::oneshot::error::TryRecvError;

use super::{
    CoordinatorError,
    actions::PendingActions,
    batch::{BatchTransaction, ClosedBatch, OpenBatch, Replies},
    owner::{Command, MarkerSender, Owner, ReplySender},
};
use crate::state_machine::{StateMachine, Transition};

/// The maximum number of requests that are decided together.
const REQUESTS_PER_TURN: usize = 256;

/// The maximum number of uncommitted batches in flight. No requests are processed while this limit
/// is reached.
const IN_FLIGHT_MAX: usize = 64;

/// How often to check whether the partition accepts records again.
const SUSPENSION_CHECK: Duration = Duration::from_millis(100);

/// The reason why a decision could not be stored.
#[derive(Debug, Error)]
pub(super) enum StoreError {
    /// The partition refused a batch, or it is unknown whether the batch is durable.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The records do not fit into a batch.
    #[error(transparent)]
    Batch(#[from] BuildError),
    #[error(transparent)]
    Record(#[from] EncodeError),
}

/// A batch that is not committed yet, with the replies that wait for it.
#[derive(Debug)]
struct InFlight<R> {
    ack: PendingAck,
    replies: Replies<R>,
    /// The reply sender for the marker, if this batch is a marker.
    marker: Option<MarkerSender>,
}

/// A loaded state machine that serves requests.
pub(super) struct Serving<'a, M: StateMachine> {
    owner: &'a mut Owner<M>,
    machine: M,
    /// The reply senders of outstanding requests, by token.
    waiting: BTreeMap<Token, ReplySender<M>>,
    next_token: u64,
    batch: OpenBatch<M::Reply>,
    in_flight: VecDeque<InFlight<M::Reply>>,
    actions: PendingActions<M::Action>,
    /// Set while the partition accepts no records.
    suspension: Option<Suspension>,
    /// The total time spent suspended, in ms.
    suspended_ms: i64,
}

/// A period during which the partition does not accept records.
#[derive(Debug)]
struct Suspension {
    /// The start time on the owner's clock, in ms.
    since_ms: i64,
    reason: PartitionError,
}

/// The next event.
enum Event {
    Requests,
    Acknowledged(AckResult),
    /// The settings or the context changed, a deadline passed, or the partition may
    /// accept records again. Each turn checks all of these.
    Other,
}

impl<'a, M: StateMachine> Serving<'a, M> {
    pub(super) fn new(owner: &'a mut Owner<M>, machine: M) -> Self {
        Self {
            owner,
            machine,
            waiting: BTreeMap::new(),
            next_token: 0,
            batch: OpenBatch::default(),
            in_flight: VecDeque::new(),
            actions: PendingActions::default(),
            suspension: None,
            suspended_ms: 0,
        }
    }

    /// Serves until a decision cannot be stored, and returns the reason. Waiting requests then fail
    /// with NOT_COORDINATOR.
    pub(super) async fn run(self) -> StoreError {
        let served = async { self.activate().await?.serve().await };
        match served.await {
            Ok(never) => match never {},
            Err(error) => error,
        }
    }

    /// Activates the state machine. This can take seconds, so it runs on a blocking thread to avoid
    /// delaying other tasks.
    async fn activate(mut self) -> Result<Self, StoreError> {
        let context = self.context();
        let epoch = self.owner.epoch;
        let now = self.now();
        let Self { owner, mut machine, .. } = self;
        let activated = blocking::run(move || {
            let transition = machine.activate(context, epoch, now);
            (machine, transition)
        });
        let (machine, transition) = activated.await;
        let mut serving = Self::new(owner, machine);
        serving.add(transition?)?;
        serving.append()?;
        Ok(serving)
    }

    async fn serve(&mut self) -> Result<Infallible, StoreError> {
        self.owner.stage.serve();
        let mut commands = Vec::with_capacity(REQUESTS_PER_TURN);
        loop {
            self.turn(&mut commands).await?;
        }
    }

    /// Waits for the next event and handles it.
    async fn turn(&mut self, commands: &mut Vec<Command<M>>) -> Result<(), StoreError> {
        let event = self.next(commands).await;
        self.check_partition();
        match event {
            Event::Requests => {
                for command in commands.drain(..) {
                    match command {
                        Command::Request { request, guard, reply_to, places: _places } => {
                            self.handle(request, guard, reply_to)?;
                        }
                        Command::EndTransaction { marker, reply_to } => {
                            self.end_transaction(&marker, reply_to)?;
                        }
                    }
                }
            }
            Event::Acknowledged(acknowledged) => {
                acknowledged?;
                self.release()?;
            }
            Event::Other => {}
        }
        self.run_due_work()?;
        self.append()
    }

    /// Runs the work that is not triggered by requests. This happens in every turn, so that
    /// sessions expire even under constant load. Work that needs records waits until the partition
    /// accepts them.
    fn run_due_work(&mut self) -> Result<(), StoreError> {
        let Owner { config, context, .. } = &mut *self.owner;
        if config.has_changed().unwrap_or(false) {
            self.machine.set_config(config.borrow_and_update().clone());
        }
        if self.suspension.is_some() {
            return Ok(());
        }
        if context.has_changed().unwrap_or(false) {
            let context = self.context();
            let transition = self.machine.set_context(context, self.now())?;
            self.add(transition)?;
        }
        let now = self.now();
        if self.machine.next_deadline().is_some_and(|due_ms| due_ms <= now.monotonic_ms) {
            let transition = self.machine.tick(now)?;
            self.add(transition)?;
        }
        Ok(())
    }

    async fn next(&mut self, commands: &mut Vec<Command<M>>) -> Event {
        let is_suspended = self.suspension.is_some();
        let deadline = self.machine.next_deadline().map(|ms| ms.saturating_add(self.suspended_ms));
        let takes_requests = self.in_flight.len() < IN_FLIGHT_MAX;
        let first = self.in_flight.front_mut();
        let Owner { queue, context, config, clock, .. } = &mut *self.owner;
        let acknowledged = async {
            match first {
                // The partition was removed.
                Some(first) => (&mut first.ack).await.unwrap_or(Err(PartitionError::Unknown)),
                None => pending().await,
            }
        };
        let due = async {
            match deadline {
                Some(ms) => tokio::time::sleep_until(clock.earliest_ms(ms)).await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            acknowledged = acknowledged => Event::Acknowledged(acknowledged),
            received = queue.recv_many(commands, REQUESTS_PER_TURN), if takes_requests => match received {
                // No task can send requests any more: the owner is about to stop.
                0 => pending().await,
                _ => Event::Requests,
            },
            () = tokio::time::sleep(SUSPENSION_CHECK), if is_suspended => Event::Other,
            // Mark the value as changed again, so that `run_due_work` picks it up.
            Ok(()) = config.changed() => {
                config.mark_changed();
                Event::Other
            }
            Ok(()) = context.changed(), if !is_suspended => {
                context.mark_changed();
                Event::Other
            }
            () = due, if !is_suspended => Event::Other,
        }
    }

    /// Checks whether the partition accepts records.
    fn check_partition(&mut self) {
        let now_ms = self.owner.clock.now_ms();
        match (self.owner.log().check_append(), &mut self.suspension) {
            (Ok(()), None) => {}
            (Ok(()), Some(suspension)) => {
                self.suspended_ms += now_ms - suspension.since_ms;
                self.suspension = None;
            }
            (Err(reason), Some(suspension)) => suspension.reason = reason,
            (Err(reason), None) => {
                let partition = self.owner.partition.name();
                tracing::warn!(
                    event = "coordinator.stands", %partition,
                    "the coordinator is suspended, because the partition accepts no records: {reason}",
                );
                self.suspension = Some(Suspension { since_ms: now_ms, reason });
            }
        }
    }

    fn handle(
        &mut self,
        request: M::Request,
        guard: Option<TransactionGuard>,
        reply_to: ReplySender<M>,
    ) -> Result<(), StoreError> {
        let refused = match self.suspension.as_ref().map(|suspension| &suspension.reason) {
            None => None,
            Some(
                PartitionError::NotEnoughReplicas { .. }
                | PartitionError::Storage(_)
                | PartitionError::NothingAppended(_),
            ) => (!M::is_read_only(&request)).then_some(CoordinatorError::NotAvailable),
            Some(_) => Some(CoordinatorError::NotCoordinator),
        };
        if let Some(unavailable) = refused {
            let _ = reply_to.send(Err(unavailable));
            return Ok(());
        }
        let transaction = M::transaction(&request).map(|transaction| BatchTransaction { transaction, guard });
        if let Some(transaction) = &transaction
            && let Err(refused) = self.check_transaction(transaction)?
        {
            let _ = reply_to.send(Err(CoordinatorError::Producer(refused)));
            return Ok(());
        }
        self.next_token += 1;
        let token = Token(self.next_token);
        self.waiting.insert(token, reply_to);
        let transition = self.machine.handle(token, request, self.now())?;
        self.add_to(transaction.as_ref(), transition)
    }

    /// Checks whether the log accepts a batch of this transaction. Otherwise the append would fail
    /// after the decision, and the whole state would have to be loaded again.
    fn check_transaction(
        &mut self,
        transaction: &BatchTransaction,
    ) -> Result<Result<(), ProducerError>, StoreError> {
        if self.batch.transaction() == Some(transaction.transaction) {
            return Ok(Ok(()));
        }
        // Append the open batch first, so that the log has seen all of the producer's earlier
        // records.
        self.append()?;
        Ok(self.owner.log().check_transaction(transaction.producer(), transaction.guard.as_ref()))
    }

    /// Appends a marker and ends the transaction in memory. The reply is sent after the commit,
    /// when the offsets of the transaction are visible.
    fn end_transaction(
        &mut self,
        marker: &TransactionMarker,
        reply_to: MarkerSender,
    ) -> Result<(), StoreError> {
        // Append the open batch first, because the marker also applies to the records of earlier
        // decisions.
        self.append()?;
        let ack = match self.owner.partition.write_marker(marker, Some(self.owner.epoch)) {
            Ok(ack) => ack,
            // It is unknown whether the marker is in the log.
            Err(error @ PartitionError::Storage(_)) => return Err(error.into()),
            Err(refused) => {
                let _ = reply_to.send(Err(refused));
                return Ok(());
            }
        };
        let is_committed = marker.result == TransactionResult::Commit;
        self.machine.end_transaction(ProducerId(marker.producer.0), is_committed);
        match ack {
            Some(ack) => {
                self.in_flight.push_back(InFlight { ack, replies: Vec::new(), marker: Some(reply_to) });
            }
            None => {
                let _ = reply_to.send(Ok(()));
            }
        }
        Ok(())
    }

    /// Adds a non-transactional transition to the open batch.
    fn add(&mut self, transition: Transition<M>) -> Result<(), StoreError> {
        self.add_to(None, transition)
    }

    /// Adds a transition to the open batch.
    fn add_to(
        &mut self,
        transaction: Option<&BatchTransaction>,
        transition: Transition<M>,
    ) -> Result<(), StoreError> {
        let Transition { records, replies, actions } = transition;
        let is_other = !self.batch.accepts(transaction.map(|of_batch| of_batch.transaction));
        if !records.is_empty() && (is_other || self.batch.is_full()) {
            self.append()?;
        }
        let unix_ms = self.now().unix_ms;
        for (key, value) in &records {
            if self.batch.is_too_large() {
                self.append()?;
            }
            self.batch.add(key, value.as_deref(), unix_ms, transaction);
        }
        self.batch.replies.extend(replies);
        self.actions.add(actions);
        Ok(())
    }

    /// Appends the open batch. Its replies are sent after the commit. So are replies without
    /// records, because they may depend on uncommitted records.
    fn append(&mut self) -> Result<(), StoreError> {
        let (batch, replies) = self.batch.take()?;
        let ack = match batch {
            Some(ClosedBatch { bytes, guard }) => self.owner.log().append(bytes, guard.as_ref())?.ack,
            None => None,
        };
        match (ack, self.in_flight.back_mut()) {
            (Some(ack), _) => self.in_flight.push_back(InFlight { ack, replies, marker: None }),
            (None, Some(last)) => last.replies.extend(replies),
            (None, None) => self.reply(replies),
        }
        self.actions.close_batch(self.in_flight.len());
        self.start_actions();
        Ok(())
    }

    /// Starts the actions whose records are committed.
    fn start_actions(&mut self) {
        let actions = self.actions.take_committed();
        if !actions.is_empty() {
            let Owner { partition, epoch, actions: sink, .. } = &*self.owner;
            sink(partition.name().partition, *epoch, actions);
        }
    }

    /// Sends the replies for the oldest batch, which is committed, and for any later committed
    /// batches.
    fn release(&mut self) -> Result<(), StoreError> {
        while let Some(first) = self.in_flight.pop_front() {
            self.actions.commit_batch();
            if let Some(marker) = first.marker {
                let _ = marker.send(Ok(()));
            }
            self.reply(first.replies);
            match self.in_flight.front_mut().map(|next| next.ack.try_recv()) {
                Some(Ok(acknowledged)) => acknowledged?,
                Some(Err(TryRecvError::Closed)) => return Err(PartitionError::Unknown.into()),
                Some(Err(TryRecvError::Empty)) | None => return Ok(()),
            }
        }
        Ok(())
    }

    fn reply(&mut self, replies: Replies<M::Reply>) {
        for (token, reply) in replies {
            if let Some(reply_to) = self.waiting.remove(&token) {
                // The caller may have stopped waiting.
                let _ = reply_to.send(Ok(reply));
            }
        }
    }

    fn context(&mut self) -> M::Context {
        self.owner.context.borrow_and_update().clone()
    }

    /// Returns the time for the state machine. This clock stops while the owner is suspended or the
    /// process is paused.
    fn now(&self) -> Now {
        let clock_ms = match &self.suspension {
            Some(suspension) => suspension.since_ms,
            None => self.owner.clock.now_ms(),
        };
        let services = self.owner.partition.services();
        let clock = services.wall_clock();
        let wall = if M::FOLLOWS_CLOCK_BACK { clock.now_for_timers() } else { clock.now() };
        let is_confirmed = wall.is_confirmed && (!M::EXPIRES_BY_SETTINGS || services.has_session());
        Now { monotonic_ms: clock_ms - self.suspended_ms, unix_ms: wall.ms, is_confirmed }
    }
}

#[cfg(test)]
mod tests;
