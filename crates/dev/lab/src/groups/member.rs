//! A member of a group that reads, commits periodically, and records its partitions and offsets.
//!
//! Slow operations (reading start offsets, committing) run while the member waits for assignment
//! changes, so that a change interrupts them immediately.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::{Offset, PartitionId};
use drill::progress;
use futures_util::{FutureExt as _, future::BoxFuture};
use kafka_client::{
    AssignmentChange, ChangeKind, Cluster, Consumer, ConsumerOptions, GroupError, GroupMember, GroupOptions,
    StartAt, TopicPartition, group::Partitions,
};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout},
};

use super::history::{GroupHistory, ObservedOffset, Ownership};

/// Time between two commits.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);

/// Pause before an operation is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// How long a member keeps trying to commit the offsets of partitions that it is releasing.
const LAST_COMMIT_TIMEOUT: Duration = Duration::from_millis(800);

/// How long a broker may delay a fetch response.
const FETCH_MAX_WAIT: Duration = Duration::from_millis(50);

/// The history that all members of a group share.
#[derive(Debug, Default)]
pub(crate) struct SharedHistory(Mutex<GroupHistory>);

impl SharedHistory {
    pub(crate) fn lock(&self) -> MutexGuard<'_, GroupHistory> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The last known state of a member at the coordinator.
#[derive(Debug, Default)]
struct MemberSession {
    /// Empty until the member has joined.
    id: String,
    /// The time from which the coordinator may reassign the member's partitions.
    ends: Option<Instant>,
}

/// A running member. Dropping it simulates a process crash.
pub(crate) struct RunningMember {
    /// Its name in the history.
    pub(crate) name: String,
    /// `None` for a dynamic member.
    pub(crate) instance_id: Option<String>,
    session: Arc<Mutex<MemberSession>>,
    task: JoinSet<()>,
    leave: Option<oneshot::Sender<()>>,
}

impl RunningMember {
    pub(crate) fn join(
        name: String,
        cluster: Cluster,
        options: GroupOptions,
        history: Arc<SharedHistory>,
    ) -> Self {
        let (leave, leave_request) = oneshot::channel();
        let session = Arc::new(Mutex::default());
        let mut task = JoinSet::new();
        let instance_id = options.instance_id.clone();
        let consumer = ConsumerOptions { fetch_max_wait: FETCH_MAX_WAIT, ..ConsumerOptions::default() };
        let member = MemberTask {
            name: name.clone(),
            consumer: Consumer::new(cluster.clone(), consumer),
            member: GroupMember::join(cluster, options),
            session: Arc::clone(&session),
            is_inherited: instance_id.is_some(),
            instance_id: instance_id.clone(),
            history,
            positions: BTreeMap::new(),
            without_position: Partitions::new(),
            operation: None,
        };
        task.spawn(member.run(leave_request).boxed());
        Self { name, instance_id, session, task, leave: Some(leave) }
    }

    /// Its member id; empty until it has joined.
    pub(crate) fn id(&self) -> String {
        self.session.lock().unwrap_or_else(PoisonError::into_inner).id.clone()
    }

    /// Commits, releases all partitions and leaves the group.
    pub(crate) async fn leave(mut self) {
        if let Some(leave) = self.leave.take() {
            let _ = leave.send(());
        }
        while self.task.join_next().await.is_some() {}
    }

    /// Closes all connections without leaving the group.
    pub(crate) async fn crash(mut self, history: &SharedHistory) {
        self.task.shutdown().await;
        let now = Instant::now();
        let session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        history.lock().end_ownership(&self.name, None, session.ends.map_or(now, |ends| ends.min(now)));
    }
}

/// A completed operation with its start time.
enum Completed {
    ReadOffsets(Instant, Result<BTreeMap<TopicPartition, Offset>, GroupError>),
    Commit(Instant, BTreeMap<TopicPartition, Offset>, Result<(), GroupError>),
}

struct MemberTask {
    name: String,
    member: GroupMember,
    consumer: Consumer,
    session: Arc<Mutex<MemberSession>>,
    /// `None` for a dynamic member.
    instance_id: Option<String>,
    /// Whether the next assignment may be inherited from a previous instance of this static member.
    is_inherited: bool,
    history: Arc<SharedHistory>,
    /// Partitions that are currently being read.
    positions: BTreeMap<TopicPartition, Position>,
    /// Assigned partitions whose start offset is not known yet.
    without_position: Partitions,
    /// The operation in progress.
    operation: Option<BoxFuture<'static, Completed>>,
}

#[derive(Debug, Clone, Copy)]
struct Position {
    next: Offset,
    committed: Offset,
}

impl MemberTask {
    async fn run(mut self, mut leave_request: oneshot::Receiver<()>) {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if self.operation.is_none() && !self.without_position.is_empty() {
                self.read_start_offsets();
            }
            let operation = async {
                match &mut self.operation {
                    Some(operation) => operation.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                change = self.member.next() => match change {
                    Ok(change) => self.apply(change).await,
                    Err(error) => {
                        progress!("{} is no longer a group member: {error}", self.name);
                        let mut history = self.history.lock();
                        history.fatal_errors.push(format!("{}: {error}", self.name));
                        return history.end_ownership(&self.name, None, self.ownership_end());
                    }
                },
                completed = operation => self.complete(completed).await,
                _ = &mut leave_request => return self.leave().await,
                _ = ticks.tick() => {
                    // Update the session here too, because a member without partitions receives no
                    // assignment changes.
                    self.update_session();
                    self.start_commit(None);
                }
                fetched = self.consumer.next() => match fetched {
                    Ok(fetched) => {
                        let mut records = 0;
                        let read = fetched.for_each_record(|_| { records += 1; true });
                        if let Err(error) = read {
                            progress!("{} cannot decode records: {error}", self.name);
                            continue;
                        }
                        let partition = TopicPartition::new(&*fetched.topic, fetched.partition);
                        if let Some(position) = self.positions.get_mut(&partition) {
                            let mut history = self.history.lock();
                            history.add_consumed(partition.partition, position.next, fetched.next, records);
                            position.next = fetched.next;
                        }
                    }
                    Err(error) => progress!("{} cannot fetch records: {error}", self.name),
                },
            }
        }
    }

    /// The end time of an ownership that the member gives up now. On a slow machine, the member may
    /// notice that its session has expired only after other members already own its partitions.
    fn ownership_end(&self) -> Instant {
        Instant::now().min(self.member.session_end())
    }

    fn update_session(&self) {
        let session = MemberSession { id: self.member.id(), ends: Some(self.member.session_end()) };
        *self.session.lock().unwrap_or_else(PoisonError::into_inner) = session;
    }

    async fn apply(&mut self, change: AssignmentChange) {
        self.update_session();
        match change.kind {
            ChangeKind::Assigned => {
                let from = Instant::now();
                let ownerships = change.partitions.iter().map(|partition| Ownership {
                    member: self.name.clone(),
                    instance_id: self.instance_id.clone(),
                    epoch: change.epoch,
                    is_inherited: self.is_inherited,
                    partition: partition.partition,
                    from,
                    until: None,
                });
                self.history.lock().ownerships.extend(ownerships);
                self.is_inherited = false;
                self.without_position.extend(change.partitions.iter().cloned());
                // Cancel the operation in progress, which may not cover the newly assigned
                // partitions.
                self.operation = None;
            }
            ChangeKind::Revoked => {
                self.commit_released(&change.partitions).await;
                self.release(&change.partitions);
            }
            ChangeKind::Lost => self.release(&change.partitions),
        }
    }

    fn release(&mut self, partitions: &Partitions) {
        self.operation = None;
        for partition in partitions {
            self.consumer.release(&partition.topic, partition.partition);
            self.positions.remove(partition);
            self.without_position.remove(partition);
        }
        let ids: BTreeSet<PartitionId> = partitions.iter().map(|partition| partition.partition).collect();
        self.history.lock().end_ownership(&self.name, Some(&ids), self.ownership_end());
    }

    /// Starts to read the committed offsets of partitions without a position.
    fn read_start_offsets(&mut self) {
        let response = self.member.committed(self.without_position.clone());
        let begun = Instant::now();
        self.operation = Some(async move { Completed::ReadOffsets(begun, response.await) }.boxed());
    }

    /// Starts committing the positions of the given partitions, or of all partitions if `None`.
    fn start_commit(&mut self, partitions: Option<&Partitions>) {
        let is_selected =
            |partition: &TopicPartition| partitions.is_none_or(|partitions| partitions.contains(partition));
        let uncommitted = self
            .positions
            .iter()
            .filter(|(partition, position)| position.next > position.committed && is_selected(partition));
        let offsets: BTreeMap<_, _> =
            uncommitted.map(|(partition, position)| (partition.clone(), position.next)).collect();
        if self.operation.is_some() || offsets.is_empty() {
            return;
        }
        let response = self.member.commit(offsets.clone());
        let begun = Instant::now();
        self.history.lock().begin_commit(by_id(&offsets));
        self.operation = Some(async move { Completed::Commit(begun, offsets, response.await) }.boxed());
    }

    /// Stops reading partitions that are being released and tries to commit their positions.
    async fn commit_released(&mut self, partitions: &Partitions) {
        self.operation = None;
        for partition in partitions {
            self.consumer.release(&partition.topic, partition.partition);
            self.without_position.remove(partition);
        }
        let committing = async {
            loop {
                if self.operation.is_none() {
                    self.start_commit(Some(partitions));
                }
                let Some(operation) = &mut self.operation else { return };
                let completed = operation.await;
                self.complete(completed).await;
            }
        };
        let _ = timeout(LAST_COMMIT_TIMEOUT, committing).await;
        self.operation = None;
    }

    async fn complete(&mut self, completed: Completed) {
        self.operation = None;
        match completed {
            Completed::ReadOffsets(begun, Ok(offsets)) => {
                let starts = self.without_position.iter().map(|partition| {
                    let committed = offsets.get(partition).copied();
                    self.record_offset(partition, committed.unwrap_or(Offset(-1)), false, begun);
                    (partition.clone(), committed.unwrap_or_default())
                });
                let starts: Vec<_> = starts.collect();
                let assignment =
                    starts.iter().map(|(partition, start)| (partition.clone(), StartAt::Offset(*start)));
                match self.consumer.assign(assignment.collect::<Vec<_>>()).await {
                    Ok(()) => {
                        let position =
                            |(partition, start)| (partition, Position { next: start, committed: start });
                        self.positions.extend(starts.into_iter().map(position));
                        self.without_position.clear();
                    }
                    Err(error) => progress!("{} cannot assign its partitions: {error}", self.name),
                }
            }
            Completed::Commit(begun, offsets, Ok(())) => {
                self.history.lock().end_commit(by_id(&offsets));
                for (partition, offset) in offsets {
                    self.record_offset(&partition, offset, true, begun);
                    if let Some(position) = self.positions.get_mut(&partition) {
                        position.committed = offset;
                    }
                }
            }
            // If the member has lost the partitions, it will soon receive an assignment change.
            Completed::ReadOffsets(_, Err(_)) | Completed::Commit(_, _, Err(_)) => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    fn record_offset(&self, partition: &TopicPartition, offset: Offset, is_commit: bool, begun: Instant) {
        let partition = partition.partition;
        let client = self.name.clone();
        let ended = Instant::now();
        let observed = ObservedOffset { partition, offset, client, is_commit, begun, ended };
        self.history.lock().offsets.push(observed);
    }

    async fn leave(mut self) {
        let all: Partitions = self.positions.keys().chain(&self.without_position).cloned().collect();
        self.commit_released(&all).await;
        self.release(&all);
        let name = self.name.clone();
        // If the request is lost, the session timeout removes the member.
        if let Err(error) = self.member.leave().await {
            progress!("{name} cannot leave the group: {error}");
        }
    }
}

fn by_id(offsets: &BTreeMap<TopicPartition, Offset>) -> impl Iterator<Item = (PartitionId, Offset)> {
    offsets.iter().map(|(partition, offset)| (partition.partition, *offset))
}
