//! Applies the messages of one leader on a follower, and confirms records once they are durable.
//!
//! A partition is visited only after it has changed, for example at the end of a sync. Appends
//! of in-sync replicas run in the connection's task. All other changes run on blocking threads, and
//! only the later messages of the same partition wait for them.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use common::{BackOff, BrokerId, Mutant};
use foldhash::fast::RandomState;
use futures_util::{StreamExt as _, future::OptionFuture, stream::FuturesUnordered};
use record_batch::BatchHeader;
use replica::{FetchPosition, LeaderResponse};
use runtime::blocking::{self, BlockingWork};
use tokio::time::Instant;

use super::{
    ReplicationMetrics,
    assignment::Assignment,
    follow::{FetchOutcome, NextFetch},
    frames::{Outbox, SMALL_FRAME_BYTES},
    messages::{
        FollowerMessage, FollowerReport, HEAD_BYTES_MAX, LeaderMessage, PartitionKey, SubscriptionId,
    },
    retry::{BACK_OFF, sleep_until},
    turns::{Turns, VISITS_PER_ROUND},
};
use crate::{
    cleanup::cleaner::Cleaner,
    disk_space::admission::must_stay_out,
    partition::{
        ChangedPartitions, Partition, PartitionError, Watch,
        disk_queues::{DiskQueues, Patience},
    },
};

/// The back-off while a new leader may still be starting up. It only has to open the log.
const NEW_LEADER_BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_millis(100));

/// The back-off while the disk is full. Each attempt receives records in vain, but shows which ones
/// the leader has deleted.
const NO_SPACE_BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(5));

/// The minimum time between two groups of retries. It limits their cost while a leader opens
/// thousands of logs.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The pause also grows with the number of waiting partitions. Their retries would otherwise take
/// the CPU time that the leader needs to open its logs.
const PAUSE_PER_RETRY: Duration = Duration::from_micros(500);
const CROWDED_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The maximum number of blocking threads. Replicas that catch up can use half of them.
const JOBS_MAX: usize = 8;

struct Subscription {
    key: PartitionKey,
    partition: Arc<Partition>,
    stage: Stage,
    /// The number of consecutive subscriptions that ended without progress.
    failures: u32,
    /// Set while the partition has a blocking job or waits for one: the messages for its next job.
    queued: Option<Vec<(LeaderMessage, Bytes)>>,
    _watch: Watch,
}

enum Stage {
    /// The partition waits for the end of a back-off.
    Paused,
    /// The partition subscribes as soon as its whole log is durable.
    Starting,
    Active {
        /// The end of the log after the latest message.
        received: FetchPosition,
        reported: FollowerReport,
    },
}

/// The reason why a subscription ends.
enum Interruption {
    Refused { is_temporary: bool },
    NotAppended(FetchOutcome),
    Failed(PartitionError),
}

struct FinishedJob {
    id: SubscriptionId,
    bytes: usize,
    result: Result<FetchPosition, Interruption>,
}

/// The follower's state of one connection.
pub(super) struct Receiver {
    pub(super) outbox: Outbox,
    /// The memory of the messages that wait for blocking jobs, in bytes.
    pub(super) queued_bytes: usize,
    /// Received bytes that have not been charged to the follower's throttle yet.
    pub(super) throttled_bytes: usize,
    /// A disk that must have room again before more messages are read.
    pub(super) congested: Option<Arc<DiskQueues<Arc<Partition>>>>,
    leader: BrokerId,
    assignment: Arc<Assignment>,
    cleaner: Arc<Cleaner>,
    metrics: ReplicationMetrics,
    subscriptions: HashMap<SubscriptionId, Box<Subscription>, RandomState>,
    ids: BTreeMap<PartitionKey, SubscriptionId>,
    last_id: SubscriptionId,
    changed: Arc<ChangedPartitions>,
    to_visit: Turns,
    retries: BTreeSet<(Instant, SubscriptionId)>,
    retried_at: Instant,
    jobs: FuturesUnordered<BlockingWork<FinishedJob>>,
    /// The partitions that wait for a blocking thread.
    in_sync_jobs: Turns,
    catching_up_jobs: Turns,
    /// The partitions of `catching_up_jobs` that have got a thread.
    catching_up: BTreeSet<SubscriptionId>,
}

impl Receiver {
    pub(super) fn new(
        leader: BrokerId,
        assignment: Arc<Assignment>,
        cleaner: Arc<Cleaner>,
        metrics: ReplicationMetrics,
    ) -> Self {
        assignment.restart();
        Self {
            outbox: Outbox::default(),
            queued_bytes: 0,
            throttled_bytes: 0,
            congested: None,
            leader,
            assignment,
            cleaner,
            metrics,
            subscriptions: HashMap::default(),
            ids: BTreeMap::new(),
            last_id: 0,
            changed: Arc::default(),
            to_visit: Turns::default(),
            retries: BTreeSet::new(),
            retried_at: Instant::now(),
            jobs: FuturesUnordered::new(),
            in_sync_jobs: Turns::default(),
            catching_up_jobs: Turns::default(),
            catching_up: BTreeSet::new(),
        }
    }

    pub(super) fn send(&mut self, message: FollowerMessage) {
        self.outbox.push(|out| message.encode(out), Vec::new());
    }

    /// Whether the outbox has room. Otherwise, partitions wait and report their latest position.
    pub(super) fn can_send(&self) -> bool {
        self.outbox.len() < SMALL_FRAME_BYTES
    }

    pub(super) fn handle(&mut self, message: LeaderMessage, records: Bytes) {
        let (LeaderMessage::Update(id, ..) | LeaderMessage::Refused { id, .. }) = message else { return };
        self.metrics.bytes_in.inc_by(records.len() as u64);
        if let Some(Stage::Active { reported, .. }) = self.subscriptions.get(&id).map(|it| &it.stage)
            && reported.is_throttled
        {
            self.throttled_bytes += records.len();
        }
        self.dispatch(id, message, records);
    }

    /// Applies a message at once, or queues it for a blocking job.
    fn dispatch(&mut self, id: SubscriptionId, message: LeaderMessage, records: Bytes) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        let Stage::Active { received, .. } = subscription.stage else { return };
        let disk = subscription.partition.disk();
        if disk.is_congested(Patience::Follower) {
            self.congested = Some(Arc::clone(disk));
        }
        let is_small = records.len() <= SMALL_FRAME_BYTES;
        if subscription.queued.is_none() {
            if is_behind(&message) {
                self.catching_up_jobs.add(id);
            } else if may_truncate(&message, &records) {
                self.in_sync_jobs.add(id);
            } else {
                let result = apply(&self.cleaner, &subscription.partition, received, &message, &records);
                return self.record_result(id, result);
            }
        }
        let records = if is_small { Bytes::copy_from_slice(&records) } else { records };
        let queued = [(message, records)];
        self.queued_bytes += memory_of(&queued);
        subscription.queued.get_or_insert_default().extend(queued);
    }

    /// Starts blocking jobs and fills the outbox. Returns the number of visited partitions.
    pub(super) fn run_round(&mut self) -> usize {
        while self.jobs.len() < JOBS_MAX {
            if self.catching_up.len() < JOBS_MAX / 2
                && let Some(id) = self.catching_up_jobs.pop()
            {
                self.catching_up.insert(id);
                self.start_job(id);
            } else if let Some(id) = self.in_sync_jobs.pop() {
                self.start_job(id);
            } else {
                break;
            }
        }
        let mut visits = 0;
        if !self.can_send() {
            return visits;
        }
        for _ in 0..VISITS_PER_ROUND / 2 {
            let Some((key, partition)) = self.assignment.pop_change() else { break };
            self.assign(key, partition);
        }
        self.to_visit.extend(self.changed.take());
        while visits < VISITS_PER_ROUND
            && let Some(id) = self.to_visit.pop()
        {
            self.visit(id);
            visits += 1;
        }
        visits
    }

    /// Waits until another round is due. Cancel safe.
    pub(super) async fn wait_for_work(&mut self) {
        let can_send = self.can_send();
        let disk = self.congested.clone();
        let room = OptionFuture::from(disk.as_deref().map(|it| it.wait_for_room(Patience::Follower)));
        let retry_at = self.retries.first().map(|(at, _)| (self.retried_at + RETRY_INTERVAL).max(*at));
        tokio::select! {
            biased;
            Some(job) = self.jobs.next() => self.finish_job(job),
            () = sleep_until(retry_at) => self.retry(),
            Some(()) = room => self.congested = None,
            // While the outbox is full, a round cannot take this work, so these waits would spin.
            () = self.changed.wait(), if can_send => {}
            () = self.assignment.wait_for_change(), if can_send => tokio::task::yield_now().await,
            () = tokio::task::yield_now(), if can_send && !self.to_visit.is_empty() => {}
        }
    }

    fn assign(&mut self, key: PartitionKey, partition: Option<Arc<Partition>>) {
        if let Some(&id) = self.ids.get(&key) {
            // The watch of a subscription reports a new leader epoch, but does not end a back-off.
            let known = self.subscriptions.get(&id).filter(|it| !matches!(it.stage, Stage::Paused));
            if known.zip(partition.as_ref()).is_some_and(|(known, new)| Arc::ptr_eq(&known.partition, new)) {
                return self.to_visit.add(id);
            }
            self.remove(id);
        }
        if let Some(partition) = partition {
            self.insert(key, partition, 0, None);
        }
    }

    fn insert(
        &mut self,
        key: PartitionKey,
        partition: Arc<Partition>,
        failures: u32,
        pause: Option<Duration>,
    ) {
        self.last_id += 1;
        let id = self.last_id;
        let stage = if let Some(pause) = pause {
            let waiting = u32::try_from(self.retries.len()).unwrap_or(u32::MAX);
            let pause = pause.max((PAUSE_PER_RETRY * waiting).min(CROWDED_PAUSE_MAX));
            self.retries.insert((Instant::now() + pause, id));
            Stage::Paused
        } else {
            self.to_visit.add(id);
            Stage::Starting
        };
        let _watch = partition.watch_replication(&self.changed, id);
        self.subscriptions
            .insert(id, Box::new(Subscription { key, partition, stage, failures, queued: None, _watch }));
        self.ids.insert(key, id);
    }

    fn remove(&mut self, id: SubscriptionId) -> Option<Box<Subscription>> {
        let ended = self.subscriptions.remove(&id)?;
        self.ids.remove(&ended.key);
        self.in_sync_jobs.remove(id);
        self.catching_up_jobs.remove(id);
        self.queued_bytes -= ended.queued.as_deref().map_or(0, memory_of);
        if matches!(ended.stage, Stage::Active { .. }) {
            self.send(FollowerMessage::Unsubscribe(id));
        }
        Some(ended)
    }

    /// Replaces a subscription with a new one from the end of the log.
    fn restart(&mut self, id: SubscriptionId, back_off: Option<BackOff>) {
        let Some(ended) = self.remove(id) else { return };
        let failures = if back_off.is_some() { ended.failures.saturating_add(1) } else { 0 };
        self.insert(ended.key, ended.partition, failures, back_off.map(|it| it.pause(failures)));
    }

    fn retry(&mut self) {
        self.retried_at = Instant::now();
        for _ in 0..VISITS_PER_ROUND {
            let Some(&(_, id)) = self.retries.first().filter(|(at, _)| *at <= self.retried_at) else { break };
            self.retries.pop_first();
            if let Some(subscription) = self.subscriptions.get_mut(&id) {
                subscription.stage = Stage::Starting;
                self.to_visit.add(id);
            }
        }
    }

    /// Reports the position of a partition if the leader does not have it yet.
    fn visit(&mut self, id: SubscriptionId) {
        // A job may be changing the log. The partition is visited when the job ends.
        let Some(subscription) = self.subscriptions.get_mut(&id).filter(|it| it.queued.is_none()) else {
            return;
        };
        match &mut subscription.stage {
            Stage::Paused => {}
            Stage::Starting if must_stay_out(&subscription.partition) => self.restart(id, Some(BACK_OFF)),
            Stage::Starting => {
                if let NextFetch::Fetch { position, throttled, is_full } = subscription.partition.next_fetch()
                    && position.leader == self.leader
                {
                    let key = subscription.key;
                    let reported = FollowerReport::new(&position, throttled, is_full);
                    subscription.stage = Stage::Active { received: position, reported };
                    self.send(FollowerMessage::Subscribe(id, key, reported));
                } else if let Some(position) = subscription.partition.witness_position()
                    && position.leader == self.leader
                {
                    let key = subscription.key;
                    self.send(FollowerMessage::Compare(
                        id,
                        key,
                        FollowerReport::new(&position, false, false),
                    ));
                    // The leader may not have opened its log yet.
                    self.restart(id, Some(BACK_OFF));
                }
            }
            Stage::Active { received, reported } => {
                let NextFetch::Fetch { position, throttled, is_full } =
                    subscription.partition.report_position(Some(received))
                else {
                    return self.restart(id, None);
                };
                let report = FollowerReport::new(&position, throttled, is_full);
                // The leader knows the high watermark that it has sent.
                reported.high_watermark = report.high_watermark;
                if std::mem::replace(reported, report) != report {
                    self.send(FollowerMessage::Confirm(id, report));
                }
            }
        }
    }

    fn start_job(&mut self, id: SubscriptionId) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        let Stage::Active { received, .. } = subscription.stage else { return };
        let messages = subscription.queued.replace(Vec::new()).unwrap_or_default();
        let partition = Arc::clone(&subscription.partition);
        let cleaner = Arc::clone(&self.cleaner);
        self.jobs.push(blocking::run(move || {
            let bytes = memory_of(&messages);
            let apply_next =
                |received, (message, records)| apply(&cleaner, &partition, received, &message, &records);
            FinishedJob { id, bytes, result: messages.into_iter().try_fold(received, apply_next) }
        }));
    }

    fn finish_job(&mut self, FinishedJob { id, bytes, result }: FinishedJob) {
        self.queued_bytes -= bytes;
        self.catching_up.remove(&id);
        self.record_result(id, result);
        let later = self.subscriptions.get_mut(&id).and_then(|it| it.queued.take()).unwrap_or_default();
        self.queued_bytes -= memory_of(&later);
        self.visit(id);
        for (message, records) in later {
            self.dispatch(id, message, records);
        }
    }

    fn record_result(&mut self, id: SubscriptionId, result: Result<FetchPosition, Interruption>) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        let Stage::Active { received, .. } = &mut subscription.stage else { return };
        let interruption = match result {
            Ok(position) => {
                // Offsets alone are not progress for a replica that cannot get its next records.
                if position.fetch_offset > received.fetch_offset {
                    subscription.failures = 0;
                }
                *received = position;
                return;
            }
            Err(interruption) => interruption,
        };
        // The reason can change, so later failures are logged, too, but less and less often.
        if subscription.failures.saturating_add(1).is_power_of_two() {
            interruption.log(&subscription.partition, received);
        }
        let back_off = match interruption {
            Interruption::NotAppended(FetchOutcome::Truncated) => None,
            Interruption::NotAppended(FetchOutcome::NoSpace) => Some(NO_SPACE_BACK_OFF),
            Interruption::NotAppended(FetchOutcome::CommittedLost { .. }) => {
                self.metrics.committed_lost.inc();
                Some(BACK_OFF)
            }
            Interruption::Refused { is_temporary: true } => Some(NEW_LEADER_BACK_OFF),
            _ => Some(BACK_OFF),
        };
        // The failure of an earlier leader epoch must not delay the current one.
        let is_outdated =
            subscription.partition.leader_epoch().is_some_and(|(epoch, _)| epoch != received.leader_epoch);
        self.restart(id, back_off.filter(|_| !is_outdated));
    }
}

impl Interruption {
    fn log(&self, partition: &Partition, position: &FetchPosition) {
        let partition = partition.name();
        let leader = position.leader;
        match self {
            Self::Refused { .. } => tracing::debug!(
                event = "replication.refused", %partition, %leader,
                "the leader refused to send a partition; retrying later",
            ),
            Self::NotAppended(FetchOutcome::CommittedLost { to }) => tracing::error!(
                event = "replication.committed_lost", %partition, %leader,
                leader_end = %to, log_end = %position.fetch_offset,
                "the leader is missing committed records that this replica has, so the replica stops \
                 fetching",
            ),
            Self::Failed(PartitionError::Storage(error)) => {
                tracing::warn!(event = "replication.not_appended", %partition, %leader, "{error}");
            }
            Self::NotAppended(_) | Self::Failed(_) => {}
        }
    }
}

/// Applies a message to a log that ends at `received`. Returns its new end.
fn apply(
    cleaner: &Cleaner,
    partition: &Arc<Partition>,
    received: FetchPosition,
    message: &LeaderMessage,
    records: &Bytes,
) -> Result<FetchPosition, Interruption> {
    let response = match *message {
        // The log cannot detect missing records, because compaction leaves gaps, too.
        LeaderMessage::Update(_, from, response) if from == received.fetch_offset => response,
        LeaderMessage::Refused { is_temporary, .. } => return Err(Interruption::Refused { is_temporary }),
        _ => return Err(Interruption::NotAppended(FetchOutcome::NoProgress)),
    };
    if let LeaderResponse::OutOfRange { log_start } = response
        && !cleaner.permits_skip(partition, log_start)
    {
        return Err(Interruption::NotAppended(FetchOutcome::NoProgress));
    }
    match partition.apply_fetch(&received, &response, records).map_err(Interruption::Failed)? {
        FetchOutcome::Appended(position) => Ok(position),
        outcome => Err(Interruption::NotAppended(outcome)),
    }
}

/// Whether the replica lacks committed records. It may then have to empty its log, which blocks.
fn is_behind(message: &LeaderMessage) -> bool {
    match message {
        LeaderMessage::Update(_, from, LeaderResponse::Records { high_watermark, .. }) => {
            high_watermark > from
        }
        LeaderMessage::Update(_, _, LeaderResponse::OutOfRange { .. }) => true,
        _ => false,
    }
}

/// Whether the logs diverge, or an empty log has to restart at the beginning of the first batch.
fn may_truncate(message: &LeaderMessage, records: &[u8]) -> bool {
    let LeaderMessage::Update(_, from, response) = message else { return false };
    matches!(response, LeaderResponse::Diverged(_))
        || BatchHeader::parse(records).is_ok_and(|first| first.base_offset < *from)
        || Mutant::TruncateToHighWatermark.is_active()
}

fn memory_of(messages: &[(LeaderMessage, Bytes)]) -> usize {
    messages.iter().map(|(_, records)| HEAD_BYTES_MAX + records.len()).sum()
}
