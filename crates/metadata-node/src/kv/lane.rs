//! The proposal lane for the key-value store. Metadata proposals bypass it.
//!
//! openraft appends all proposals in the order in which it receives them. The lane gives it only a
//! small batch of commands at a time, however many clients write. The remaining commands wait here,
//! not yet serialized, and a metadata change can overtake them. A metadata change therefore waits
//! for at most one batch, and few requests compete with it for CPU time.
//!
//! The queue is short, and each owner has a fair share of it. Further commands wait for that share,
//! so a user with thousands of writes delays those of another user by only a few batches.
//!
//! If a client disconnects, the lane still waits for its command to complete. Otherwise, clients
//! that cancel their requests could exceed the limits.

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use metadata_core::{
    Sender,
    kv::{KvProposal, KvResult, limits::BATCH_BYTES_MAX},
};
use runtime::{
    StopSignal, TaskKind, Tasks,
    budget::{Budget, Reservation},
    clock,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until, timeout_at},
};

use super::window::Window;
use crate::raft::{Consensus, KvWrite, ProposeError};

/// The maximum total size of the commands in flight in the Raft core, in bytes. One AppendEntries
/// carries up to 1 MiB.
const BYTES_MAX: usize = BATCH_BYTES_MAX;

/// The size of the queue, in bytes. One owner's share holds enough small commands for the largest
/// window.
const QUEUE_BYTES_MAX: usize = 512 << 10;

/// The memory of a command without its keys and values, in bytes.
const COMMAND_BYTES: usize = 1 << 10;

/// The maximum number of commands in the queue. One of them can exceed its size.
const QUEUE_MAX: usize = QUEUE_BYTES_MAX / COMMAND_BYTES + 1;

/// Proposes commands on the controller. Cheap to clone.
#[derive(Clone)]
pub(super) struct Lane {
    queue: mpsc::Sender<WaitingWrite>,
    /// The memory of the commands in `queue`.
    pub(super) memory: Budget,
}

/// A command that has not started yet.
struct WaitingWrite {
    write: KvWrite,
    /// The command fails if it has not started by this time.
    deadline: Instant,
    _memory: Reservation,
}

impl Lane {
    /// Starts the task that proposes the commands.
    pub(super) fn start(consensus: Consensus, tasks: &Tasks) -> Self {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let propose = move |writes: Vec<KvWrite>| -> BoxFuture<'static, ()> {
            let consensus = consensus.clone();
            Box::pin(async move { consensus.propose_kv(writes).await })
        };
        tasks.spawn(TaskKind::Coordinator, "kv.lane", |stop| LaneTask::new(receiver, propose).run(stop));
        Self { queue, memory: Budget::new("kv_writes", QUEUE_BYTES_MAX) }
    }

    /// Commits and applies a command. It fails with [`ProposeError::Overloaded`] if it does not
    /// start before `deadline`.
    pub(super) async fn propose(
        &self,
        proposal: KvProposal,
        deadline: Instant,
    ) -> Result<KvResult, ProposeError> {
        let started = Instant::now();
        let party = Sender::or_cluster(proposal.sender.as_ref());
        let account = self.memory.account(party.owner.clone(), party.class());
        let memory = timeout_at(deadline, account.reserve(COMMAND_BYTES + proposal.kv.bytes())).await;
        let memory =
            memory.map_err(|_| ProposeError::Overloaded { waiting: QUEUE_MAX - self.queue.capacity() })?;
        let (sender, result) = oneshot::channel();
        let waiting = WaitingWrite { write: KvWrite { proposal, result: sender }, deadline, _memory: memory };
        self.queue.try_send(waiting).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded { waiting: QUEUE_MAX },
            mpsc::error::TrySendError::Closed(_) => ProposeError::ShuttingDown,
        })?;
        // The lane stops only when the node does, and may already have proposed the command.
        let unknown = |_| Err(ProposeError::OutcomeUnknown { waited_ms: clock::as_ms(started.elapsed()) });
        result.await.unwrap_or_else(unknown)
    }
}

/// The number of commands, and their size in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Load {
    commands: usize,
    bytes: usize,
}

/// The task that proposes the commands. `P` proposes a batch and sends the results.
struct LaneTask<P> {
    queue: mpsc::Receiver<WaitingWrite>,
    /// The first waiting command.
    next: Option<WaitingWrite>,
    propose: P,
    /// The batches in flight in the Raft core. Each future yields the batch's load and start time.
    batches: FuturesUnordered<BoxFuture<'static, (Load, Instant)>>,
    /// The total load of these batches.
    load: Load,
    window: Window,
}

impl<P: Fn(Vec<KvWrite>) -> BoxFuture<'static, ()>> LaneTask<P> {
    fn new(queue: mpsc::Receiver<WaitingWrite>, propose: P) -> Self {
        let batches = FuturesUnordered::new();
        let window = Window::new(Instant::now());
        Self { queue, next: None, propose, batches, load: Load::default(), window }
    }

    async fn run(mut self, stop: StopSignal) {
        loop {
            self.start_batch();
            let deadline = self.next.as_ref().map(|next| next.deadline);
            tokio::select! {
                biased;
                Some((load, started)) = self.batches.next(), if !self.batches.is_empty() => {
                    self.end_batch(load, started);
                }
                first = self.queue.recv(), if self.next.is_none() => match first {
                    Some(first) => self.next = Some(first),
                    None => return stop.requested().await,
                },
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    if let Some(expired) = self.next.take() {
                        self.refuse(expired);
                    }
                }
                () = stop.requested() => return,
            }
        }
    }

    /// Proposes waiting commands, as many as the limits allow.
    fn start_batch(&mut self) {
        // Under load, the next batch begins when at least half of the window is free. Otherwise,
        // there would be many small batches.
        let waiting = self.queue.len() + usize::from(self.next.is_some());
        let window = self.window.commands();
        if self.load.commands + waiting > window && self.load.commands > window / 2 {
            return;
        }
        let mut writes = Vec::new();
        let mut batch = Load::default();
        let now = Instant::now();
        while let Some(next) = self.next.take().or_else(|| self.queue.try_recv().ok()) {
            if next.write.result.is_closed() {
                // The client has disconnected.
                continue;
            }
            if next.deadline <= now {
                self.refuse(next);
                continue;
            }
            let bytes = next.write.proposal.kv.bytes();
            if !self.has_space(batch, bytes) {
                self.next = Some(next);
                break;
            }
            batch = Load { commands: batch.commands + 1, bytes: batch.bytes + bytes };
            writes.push(next.write);
        }
        if writes.is_empty() {
            return;
        }
        self.load.commands += batch.commands;
        self.load.bytes += batch.bytes;
        let proposed = (self.propose)(writes);
        self.batches.push(Box::pin(async move {
            proposed.await;
            (batch, now)
        }));
    }

    /// Whether a command of this size can be added to `batch`. A large command gets a batch of its
    /// own.
    fn has_space(&self, batch: Load, bytes: usize) -> bool {
        let commands = self.load.commands + batch.commands;
        let total = self.load.bytes + batch.bytes + bytes;
        commands == 0 || (commands < self.window.commands() && total <= BYTES_MAX)
    }

    fn end_batch(&mut self, load: Load, started: Instant) {
        self.load.commands -= load.commands;
        self.load.bytes -= load.bytes;
        if self.next.is_some() {
            self.window.record(Instant::now(), started.elapsed());
        }
    }

    /// Refuses a command whose deadline has passed.
    fn refuse(&self, expired: WaitingWrite) {
        let waiting = self.queue.len() + 1;
        // The client may have disconnected.
        let _ = expired.write.result.send(Err(ProposeError::Overloaded { waiting }));
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, time::Duration};

    use futures_util::FutureExt as _;
    use metadata_core::{
        Allowance,
        kv::{JsonText, Key, KvBatch, KvCommand, KvOperation},
    };

    use super::*;

    /// A batch in the Raft core, and the channel that ends it.
    type Batch = (Vec<KvWrite>, oneshot::Sender<()>);

    /// Returns a Raft core that passes its batches to the test.
    fn fake_core() -> (impl Fn(Vec<KvWrite>) -> BoxFuture<'static, ()>, mpsc::Receiver<Batch>) {
        let (sender, batches) = mpsc::channel(QUEUE_MAX);
        let propose = move |writes: Vec<KvWrite>| -> BoxFuture<'static, ()> {
            let (end, ended) = oneshot::channel();
            sender.try_send((writes, end)).unwrap();
            Box::pin(async move {
                let _ = ended.await;
            })
        };
        (propose, batches)
    }

    fn small() -> KvCommand {
        KvCommand::Batch(KvBatch::default())
    }

    /// A command with this many values of 50 kB.
    fn large(values: usize) -> KvCommand {
        let value = JsonText::new(&format!("\"{}\"", "x".repeat(50_000))).unwrap();
        let put = KvOperation::Put { key: Key::new("key").unwrap(), value, session: None, ttl_ms: None };
        KvCommand::Batch(KvBatch { operations: vec![put; values], ..KvBatch::default() })
    }

    fn send(
        queue: &mpsc::Sender<WaitingWrite>,
        kv: KvCommand,
        time_limit: Duration,
    ) -> oneshot::Receiver<Result<KvResult, ProposeError>> {
        let proposal = KvProposal {
            time_ms: 0,
            author: String::new(),
            principal: None,
            sender: None,
            request_id: None,
            is_final: false,
            kv,
        };
        let (sender, result) = oneshot::channel();
        let write = KvWrite { proposal, result: sender };
        queue
            .try_send(WaitingWrite {
                write,
                deadline: Instant::now() + time_limit,
                _memory: Reservation::default(),
            })
            .unwrap();
        result
    }

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn most_commands_wait_where_a_metadata_change_passes_them() {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let (propose, mut batches) = fake_core();
        let mut lane = pin!(LaneTask::new(receiver, propose).run(StopSignal::never()));
        let _results: Vec<_> = (0..200).map(|_| send(&queue, small(), LONG)).collect();
        let mut sizes = Vec::new();
        assert!(lane.as_mut().now_or_never().is_none());
        while let Ok((writes, end)) = batches.try_recv() {
            assert!(batches.try_recv().is_err(), "only one batch is in the Raft core");
            sizes.push(writes.len());
            end.send(()).unwrap();
            assert!(lane.as_mut().now_or_never().is_none());
        }
        assert_eq!(sizes, [32, 32, 32, 32, 32, 32, 8]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_with_many_writes_leaves_room_in_the_queue() {
        let (queue, mut receiver) = mpsc::channel(QUEUE_MAX);
        let lane = Lane { queue, memory: Budget::new("test", QUEUE_BYTES_MAX) };
        let propose = |user: &str| {
            let sender = Some(Sender { owner: user.parse().unwrap(), allowance: Allowance::Share });
            let author = user.to_owned();
            let kv = large(1);
            let proposal = KvProposal {
                time_ms: 0,
                author,
                principal: None,
                sender,
                request_id: None,
                is_final: false,
                kv,
            };
            // Without the budget of tokio's scheduler, each write reaches the queue or its wait.
            Box::pin(tokio::task::unconstrained(lane.propose(proposal, Instant::now() + LONG)))
        };
        let mut writes: Vec<_> = (0..100).map(|_| propose("User:eve")).collect();
        writes.push(propose("User:alice"));
        assert!(writes.iter_mut().all(|write| write.now_or_never().is_none()));
        let queued: Vec<_> = std::iter::from_fn(|| receiver.try_recv().ok()).collect();
        let position = queued.iter().position(|waiting| waiting.write.proposal.author == "User:alice");
        assert!(position.is_some_and(|position| position < 10), "{position:?}");
    }

    #[tokio::test]
    async fn commands_of_few_clients_do_not_wait_for_each_other() {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let (propose, mut batches) = fake_core();
        let mut lane = pin!(LaneTask::new(receiver, propose).run(StopSignal::never()));
        let mut running = Vec::new();
        for _ in 0..3 {
            let result = send(&queue, small(), LONG);
            assert!(lane.as_mut().now_or_never().is_none());
            running.push((result, batches.try_recv().unwrap()));
        }
    }

    #[tokio::test]
    async fn a_command_keeps_its_space_after_its_client_has_disconnected() {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let (propose, mut batches) = fake_core();
        let mut lane = pin!(LaneTask::new(receiver, propose).run(StopSignal::never()));
        let disconnected = send(&queue, large(6), LONG);
        assert!(lane.as_mut().now_or_never().is_none());
        let (_, end) = batches.try_recv().unwrap();
        drop(disconnected);
        drop(send(&queue, large(5), LONG));
        let _result = send(&queue, large(7), LONG);
        assert!(lane.as_mut().now_or_never().is_none());
        assert!(batches.try_recv().is_err(), "both commands exceed the maximum size");
        end.send(()).unwrap();
        assert!(lane.as_mut().now_or_never().is_none());
        let (writes, _end) = batches.try_recv().unwrap();
        let sizes: Vec<_> = writes.iter().map(|write| write.proposal.kv.bytes() / 50_000).collect();
        assert_eq!(sizes, [7], "a command without a client does not start");
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_that_cannot_start_in_time_is_refused() {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let (propose, _batches) = fake_core();
        let mut lane = pin!(LaneTask::new(receiver, propose).run(StopSignal::never()));
        let _running = send(&queue, large(6), LONG);
        let waiting = send(&queue, large(6), Duration::from_millis(10));
        let refused = tokio::select! {
            () = &mut lane => panic!("the lane has ended"),
            refused = waiting => refused.unwrap(),
        };
        assert!(matches!(refused, Err(ProposeError::Overloaded { waiting: 1 })), "{refused:?}");
    }
}
