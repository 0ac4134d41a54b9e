//! Decides what a leader sends to one follower.
//!
//! A partition is visited only after it has changed or the follower has confirmed records. If it
//! has new records, they are sent at once, unless they belong to a slower [`Lane`]. Each round
//! serves one partition of each slower lane, as FQ-CoDel does with its old flows (RFC 8290).
//!
//! The unconfirmed bytes of each partition are limited, so a slow sync stops only that partition.
//! All replicas that catch up share one more such window.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use common::Offset;
use foldhash::fast::RandomState;
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use replica::{FollowerFetch, LeaderResponse};
use runtime::{
    blocking,
    budget::{Account, Reservation},
};
use tokio::time::Instant;

use super::{
    FollowerHandshake, LeaderHost,
    frames::Outbox,
    lead::{FollowerFeed, LeaderStatus},
    messages::{
        FollowerMessage, FollowerReport, HEAD_BYTES_MAX, LeaderMessage, PartitionKey, SubscriptionId,
    },
    retry::sleep_until,
    turns::{Turns, VISITS_PER_ROUND},
};
use crate::{
    disk_space::full_replicas::note_space,
    partition::{ChangedPartitions, PartitionError, Watch, follower_session::FollowerSession},
    serve::fetch::{PlannedRead, ReadRecords},
};

/// The maximum size of the records in one message, except for a single larger batch.
const READ_BYTES: usize = (1 << 20) - HEAD_BYTES_MAX;

const WINDOW_BYTES_MAX: usize = 4 << 20;

/// No round starts while this many bytes are unsent, because new records would wait behind them.
const UNSENT_BYTES_MAX: usize = 256 << 10;

/// The maximum number of reads from disk for in-sync replicas. Backlogs can use half of them.
const DISK_READS_MAX: usize = 8;

/// The pause of throttled partitions without an allowance. The next heartbeat ends it earlier.
const ALLOWANCE_PAUSE: Duration = Duration::from_millis(100);

/// The time in which changes collect for the next round while a journal is busy. It then pauses
/// between groups anyway, and each round wakes two processes.
const ROUND_PAUSE: Duration = Duration::from_millis(2);

/// The queue in which a partition waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// The partition has changed.
    Changed,
    /// The replica is in sync, but its records did not fit into one message.
    Backlog,
    /// No producer waits for the replica.
    CatchingUp,
    /// Like `CatchingUp`, with a bandwidth limit (KIP-73).
    Throttled,
}

const LANES: [Lane; 4] = [Lane::Changed, Lane::Backlog, Lane::CatchingUp, Lane::Throttled];

struct Subscription {
    feed: FollowerFeed,
    /// Whether the follower throttles the partition.
    is_throttled: bool,
    /// Whether the follower has reported a full disk.
    is_full: bool,
    /// The end of the records that were sent.
    next: Offset,
    /// The log start and the high watermark that were sent.
    sent_offsets: Option<(Offset, Offset)>,
    unconfirmed: VecDeque<Transfer>,
    unconfirmed_bytes: usize,
    has_backlog: bool,
    is_reading: bool,
    _watch: Watch,
}

/// The records of one message.
struct Transfer {
    end: Offset,
    bytes: usize,
    is_catching_up: bool,
}

struct DiskRead {
    id: SubscriptionId,
    status: LeaderStatus,
    records: Result<ReadRecords, PartitionError>,
    memory: Reservation,
}

/// The leader's state of one connection.
pub(super) struct Sender {
    pub(super) outbox: Outbox,
    /// Whether the outbox has more than high watermarks.
    is_urgent: bool,
    host: Arc<dyn LeaderHost>,
    session: Arc<FollowerSession>,
    /// At most one for each partition of which the follower is a replica.
    subscriptions: HashMap<SubscriptionId, Box<Subscription>, RandomState>,
    changed: Arc<ChangedPartitions>,
    lanes: [Turns; 4],
    window_bytes: usize,
    /// The bytes of replicas that catch up which are being read or are unconfirmed.
    catching_up_bytes: usize,
    /// Whether `Throttled` comes before `CatchingUp` when their window has room again.
    is_throttled_next: bool,
    /// The bytes that the follower's throttle still allows.
    allowance: usize,
    throttled_until: Option<Instant>,
    paused_until: Option<Instant>,
    disk_reads: FuturesUnordered<BoxFuture<'static, DiskRead>>,
    in_sync_reads: usize,
    account: Account,
    /// The memory of the outbox.
    memory: Reservation,
}

impl Sender {
    pub(super) fn new(host: Arc<dyn LeaderHost>, follower: FollowerHandshake, account: Account) -> Self {
        Self {
            outbox: Outbox::default(),
            is_urgent: false,
            host,
            session: Arc::new(FollowerSession::new(follower.broker_id, follower.broker_epoch)),
            subscriptions: HashMap::default(),
            changed: Arc::default(),
            lanes: Default::default(),
            window_bytes: (follower.buffer_bytes / 3).clamp(UNSENT_BYTES_MAX, WINDOW_BYTES_MAX),
            catching_up_bytes: 0,
            is_throttled_next: false,
            allowance: 0,
            throttled_until: None,
            paused_until: None,
            disk_reads: FuturesUnordered::new(),
            in_sync_reads: 0,
            account,
            memory: Reservation::default(),
        }
    }

    /// Whether the outbox has room for the response to another message.
    pub(super) fn accepts_messages(&self) -> bool {
        self.outbox.len() < self.window_bytes + READ_BYTES
    }

    /// Whether this broker is [cut off](replica::Leader::is_cut_off) from the follower, which must
    /// then connect again. Its next messages may be older than an election, so they must not make
    /// the leaders serve clients again.
    pub(super) fn has_expired(&self) -> bool {
        let services = self.host.services();
        !services.has_session()
            && self.session.is_silent(services.settings.session_timeout, services.monotonic_ms())
    }

    pub(super) fn set_urgent(&mut self) {
        self.is_urgent = true;
    }

    /// Whether the outbox must be sent now.
    pub(super) fn take_urgency(&mut self) -> bool {
        std::mem::take(&mut self.is_urgent) || self.outbox.len() >= UNSENT_BYTES_MAX
    }

    /// Releases the memory of sent records, and charges cached records that the socket has not
    /// accepted. These already exist, so they cannot wait for the budget.
    pub(super) fn adjust_memory(&mut self) {
        self.memory.shrink_to(self.outbox.len());
        let _ = self.account.try_grow(&mut self.memory, self.outbox.len());
    }

    pub(super) fn handle(&mut self, message: FollowerMessage) {
        let (id, result) = match message {
            FollowerMessage::Heartbeat(allowance) => {
                self.session.record_heartbeat(self.host.services().monotonic_ms());
                (self.allowance, self.throttled_until) = (allowance as usize, None);
                return self.send(LeaderMessage::Heartbeat, Vec::new());
            }
            FollowerMessage::Compare(_, key, report) => {
                if let Some(partition) = self.host.replica(key.0, key.1) {
                    partition.compare_with(&mut partition.lock(), &fetch_of(&self.session, &report));
                }
                return;
            }
            FollowerMessage::Unsubscribe(id) => return self.unsubscribe(id),
            FollowerMessage::Subscribe(id, key, report) => (id, self.subscribe(id, key, &report)),
            FollowerMessage::Confirm(id, report) => (id, self.confirm(id, &report)),
        };
        self.refuse_on_error(id, result);
    }

    /// Fills the outbox. Returns the number of visited partitions.
    pub(super) fn run_round(&mut self) -> usize {
        let changed = self.changed.take();
        self.lane(Lane::Changed).extend(changed);
        let mut visits = 0;
        if self.outbox.len() >= UNSENT_BYTES_MAX {
            return visits;
        }
        let now_ms = self.host.services().monotonic_ms();
        while visits < VISITS_PER_ROUND && self.outbox.len() < READ_BYTES && self.serve(Lane::Changed, now_ms)
        {
            visits += 1;
        }
        if visits > 0 && self.is_urgent && self.host.services().syncs.is_any_busy() {
            self.paused_until = Some(Instant::now() + ROUND_PAUSE);
        }
        visits += usize::from(self.serve(Lane::Backlog, now_ms));
        let mut lanes = [Lane::CatchingUp, Lane::Throttled];
        lanes.rotate_left(self.is_throttled_next.into());
        if let Some(served) = lanes.into_iter().find(|lane| self.serve(*lane, now_ms)) {
            self.is_throttled_next = served == Lane::CatchingUp;
            visits += 1;
        }
        visits
    }

    /// Waits until another round is due. Cancel safe.
    pub(super) async fn wait_for_work(&mut self) {
        let has_room = self.outbox.len() < UNSENT_BYTES_MAX;
        let is_due =
            has_room && LANES.into_iter().any(|lane| !self.lane(lane).is_empty() && self.is_open(lane));
        tokio::select! {
            biased;
            Some(read) = self.disk_reads.next() => self.finish_disk_read(read),
            () = sleep_until(self.throttled_until) => self.throttled_until = None,
            () = tokio::task::yield_now(), if is_due => {}
            () = sleep_until(self.paused_until) => self.paused_until = None,
            () = self.changed.wait(), if has_room && !is_due && self.paused_until.is_none() => {}
        }
    }

    fn subscribe(
        &mut self,
        id: SubscriptionId,
        key: PartitionKey,
        report: &FollowerReport,
    ) -> Result<(), PartitionError> {
        self.unsubscribe(id);
        let partition = self.host.replica(key.0, key.1).ok_or(PartitionError::Unknown)?;
        let accepted = fetch_of(&self.session, report);
        let next = report.durable_end;
        let correction = match partition.accept_fetch(&accepted) {
            Err(PartitionError::OffsetOutOfRange { range, .. }) => {
                let producers = partition.producer_snapshot(report.leader_epoch, range.start)?;
                Some((LeaderResponse::OutOfRange { log_start: range.start }, vec![producers]))
            }
            diverged => diverged?.map(|end| (LeaderResponse::Diverged(end), Vec::new())),
        };
        if let Some((response, producers)) = correction {
            self.send(LeaderMessage::Update(id, next, response), producers);
            return Ok(());
        }
        note_space(&partition, accepted.broker_id, report.is_full);
        let feed = FollowerFeed { partition, accepted };
        if let Some(replaced) = feed.attach_session(&self.session, id) {
            self.unsubscribe(replaced);
        }
        let subscription = Subscription {
            _watch: feed.partition.watch_replication(&self.changed, id),
            feed,
            is_throttled: report.is_throttled,
            is_full: report.is_full,
            next,
            sent_offsets: None,
            unconfirmed: VecDeque::new(),
            unconfirmed_bytes: 0,
            has_backlog: false,
            is_reading: false,
        };
        self.subscriptions.insert(id, Box::new(subscription));
        self.lane(Lane::Changed).add(id);
        Ok(())
    }

    fn confirm(&mut self, id: SubscriptionId, report: &FollowerReport) -> Result<(), PartitionError> {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return Ok(()) };
        // This comes first, because the confirmation lets the producer send its next records.
        if std::mem::replace(&mut subscription.is_full, report.is_full) != report.is_full {
            note_space(&subscription.feed.partition, self.session.broker_id, report.is_full);
        }
        if subscription.feed.partition.accept_fetch(&fetch_of(&self.session, report))?.is_some() {
            // The follower's log may have grown since. Its next subscription finds the divergence.
            return Err(PartitionError::NotLeader);
        }
        subscription.is_throttled = report.is_throttled;
        let count = subscription.unconfirmed.partition_point(|it| it.end <= report.durable_end);
        for transfer in subscription.unconfirmed.drain(..count) {
            subscription.unconfirmed_bytes -= transfer.bytes;
            self.catching_up_bytes -= if transfer.is_catching_up { transfer.bytes } else { 0 };
        }
        if subscription.unconfirmed.is_empty() {
            subscription.unconfirmed.shrink_to(4);
        }
        if subscription.has_backlog {
            self.lane(Lane::Changed).add(id);
        }
        Ok(())
    }

    fn unsubscribe(&mut self, id: SubscriptionId) {
        let Some(ended) = self.subscriptions.remove(&id) else { return };
        ended.feed.detach_session(&self.session, id);
        let catching_up = ended.unconfirmed.iter().filter(|it| it.is_catching_up);
        self.catching_up_bytes -= catching_up.map(|it| it.bytes).sum::<usize>();
        self.lanes.iter_mut().for_each(|lane| lane.remove(id));
    }

    fn refuse_on_error(&mut self, id: SubscriptionId, result: Result<(), PartitionError>) {
        let Err(error) = result else { return };
        let is_temporary = matches!(
            error,
            PartitionError::Unknown | PartitionError::NotLeader | PartitionError::UnknownLeaderEpoch { .. }
        );
        if !is_temporary {
            tracing::debug!(event = "replication.refusing", follower = %self.session.broker_id, "{error}");
        }
        self.unsubscribe(id);
        self.host.count_refused();
        self.send(LeaderMessage::Refused { id, is_temporary }, Vec::new());
    }

    fn lane(&mut self, lane: Lane) -> &mut Turns {
        let [changed, backlog, catching_up, throttled] = &mut self.lanes;
        match lane {
            Lane::Changed => changed,
            Lane::Backlog => backlog,
            Lane::CatchingUp => catching_up,
            Lane::Throttled => throttled,
        }
    }

    fn is_open(&self, lane: Lane) -> bool {
        match lane {
            Lane::Changed => true,
            Lane::Backlog => self.in_sync_reads < DISK_READS_MAX / 2,
            Lane::CatchingUp => self.catching_up_bytes < self.window_bytes,
            Lane::Throttled => self.is_open(Lane::CatchingUp) && self.throttled_until.is_none(),
        }
    }

    /// Visits the next partition of a lane. Returns whether there was one.
    fn serve(&mut self, lane: Lane, now_ms: i64) -> bool {
        let Some(id) = self.is_open(lane).then(|| self.lane(lane).pop()).flatten() else { return false };
        let result = self.visit(id, lane, now_ms);
        self.refuse_on_error(id, result);
        true
    }

    /// Sends the news of a partition, or moves it to the lane in which its records have to wait.
    fn visit(&mut self, id: SubscriptionId, turn: Lane, now_ms: i64) -> Result<(), PartitionError> {
        let Some(subscription) = self.subscriptions.get_mut(&id).filter(|it| !it.is_reading) else {
            return Ok(());
        };
        let mut state = subscription.feed.partition.lock();
        let status = subscription.feed.status(&mut state, now_ms)?;
        let (lane, window_bytes) = match status.is_awaited {
            true if subscription.has_backlog => (Lane::Backlog, self.window_bytes),
            true => (Lane::Changed, self.window_bytes),
            false if status.is_throttled || subscription.is_throttled => {
                (Lane::Throttled, self.window_bytes / 2)
            }
            false => (Lane::CatchingUp, self.window_bytes / 2),
        };
        subscription.has_backlog = subscription.next != status.log_end;
        let can_send = subscription.has_backlog && subscription.unconfirmed_bytes < window_bytes;
        if can_send && lane == turn {
            let allowance = subscription.is_throttled.then_some(self.allowance);
            let planned = allowed_bytes(&*self.host, &status, allowance)
                .map(|max_bytes| subscription.feed.plan_read(&mut state, subscription.next, max_bytes));
            drop(state);
            match planned {
                Ok(planned) => self.read(id, status, planned?)?,
                Err(until) => {
                    self.throttled_until = Some(until);
                    self.lane(Lane::Throttled).add_first(id);
                }
            }
            return Ok(());
        }
        drop(state);
        // The records of a backlog bring the high watermark, but DeleteRecords waits for the start.
        let has_news = match subscription.sent_offsets {
            Some((start, _)) if subscription.has_backlog => start != status.log_start,
            None if subscription.has_backlog => subscription.feed.accepted.log_start < status.log_start,
            sent => sent != Some((status.log_start, status.high_watermark)),
        };
        if has_news {
            let message = subscription.update(id, &status);
            self.outbox.push(|out| message.encode(out), Vec::new());
        }
        if can_send {
            self.lane(lane).add(id);
        }
        Ok(())
    }

    /// Sends records from memory, or starts to read them on another thread.
    fn read(
        &mut self,
        id: SubscriptionId,
        status: LeaderStatus,
        planned: PlannedRead,
    ) -> Result<(), PartitionError> {
        if planned.is_ready() {
            self.send_records(id, &status, planned.read()?);
            return Ok(());
        }
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return Ok(()) };
        if !status.is_awaited {
            self.catching_up_bytes += READ_BYTES;
        } else if self.in_sync_reads < DISK_READS_MAX {
            self.in_sync_reads += 1;
        } else {
            self.lane(Lane::Backlog).add(id);
            return Ok(());
        }
        subscription.is_reading = true;
        let account = self.account.clone();
        self.disk_reads.push(Box::pin(async move {
            let memory = account.reserve(READ_BYTES).await;
            DiskRead { id, status, records: blocking::run(move || planned.read()).await, memory }
        }));
        Ok(())
    }

    fn finish_disk_read(&mut self, DiskRead { id, status, records, memory }: DiskRead) {
        if status.is_awaited {
            self.in_sync_reads -= 1;
        } else {
            self.catching_up_bytes -= READ_BYTES;
        }
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        subscription.is_reading = false;
        // A leader that has stepped down may have truncated the files during the read.
        let now_ms = self.host.services().monotonic_ms();
        let current = subscription.feed.status(&mut subscription.feed.partition.lock(), now_ms);
        let result = current.and(records).and_then(|records| {
            if records.pieces.is_empty() {
                // Another visit would repeat the read without a pause.
                return Err(PartitionError::OffsetNotAvailable);
            }
            self.memory.merge(memory);
            self.send_records(id, &status, records);
            // Changes during the read were skipped.
            self.lane(Lane::Changed).add(id);
            Ok(())
        });
        self.refuse_on_error(id, result);
    }

    fn send_records(&mut self, id: SubscriptionId, status: &LeaderStatus, records: ReadRecords) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        let message = subscription.update(id, status);
        let bytes = records.size_bytes();
        if let Some(end) = records.next.filter(|_| bytes > 0) {
            subscription.next = end;
            subscription.unconfirmed.push_back(Transfer { end, bytes, is_catching_up: !status.is_awaited });
            subscription.unconfirmed_bytes += bytes;
            subscription.has_backlog = end < status.log_end;
            self.catching_up_bytes += if status.is_awaited { 0 } else { bytes };
            if subscription.is_throttled {
                self.allowance = self.allowance.saturating_sub(bytes);
            }
            if status.is_throttled {
                self.host.quota().spend(bytes, Instant::now());
            }
            self.host.count_sent(bytes);
            if subscription.has_backlog {
                self.lane(Lane::Changed).add(id);
            }
        }
        self.send(message, records.pieces);
    }

    fn send(&mut self, message: LeaderMessage, records: Vec<Bytes>) {
        self.outbox.push(|out| message.encode(out), records);
        self.is_urgent = true;
    }
}

impl Subscription {
    /// Returns the next message, and records that the follower has its offsets.
    fn update(&mut self, id: SubscriptionId, status: &LeaderStatus) -> LeaderMessage {
        let LeaderStatus { log_start, high_watermark, .. } = *status;
        self.sent_offsets = Some((log_start, high_watermark));
        LeaderMessage::Update(id, self.next, LeaderResponse::Records { high_watermark, log_start })
    }
}

/// Returns the size of the next read, or the time at which to check the throttles again.
/// `allowance` is set if the follower throttles the partition.
fn allowed_bytes(
    host: &dyn LeaderHost,
    status: &LeaderStatus,
    allowance: Option<usize>,
) -> Result<usize, Instant> {
    if status.is_awaited {
        return Ok(READ_BYTES);
    }
    let now = Instant::now();
    if allowance == Some(0) {
        return Err(now + ALLOWANCE_PAUSE);
    }
    let own = if status.is_throttled { host.quota().allowance(now)? } else { None };
    let own = own.and_then(|bytes| usize::try_from(bytes).ok());
    Ok([own, allowance].into_iter().flatten().fold(READ_BYTES, usize::min))
}

fn fetch_of(session: &FollowerSession, report: &FollowerReport) -> FollowerFetch {
    FollowerFetch {
        broker_id: session.broker_id,
        broker_epoch: session.broker_epoch,
        leader_epoch: report.leader_epoch,
        fetch_offset: report.durable_end,
        last_fetched_epoch: report.last_epoch,
        log_start: report.log_start,
        high_watermark: report.high_watermark,
    }
}
