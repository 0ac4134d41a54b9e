//! Reads records as a share group, without being a member.
//!
//! The broker asks each leader in turn for records, and returns those of the first one that has
//! some. Until the lease expires, no other consumer of the group gets them, whether it uses REST or
//! Kafka's protocol. After that, unacknowledged records are delivered again.
//!
//! Waiting polls do not reserve records. They wait in [queues](super::wait_queue), so that a new
//! record wakes only one of them.

use std::time::Duration;

use bytes::Bytes;
use common::{BrokerId, PartitionId};
use coordinator_runtime::routing::check_metadata;
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use http_api::{
    ErrorCode, Problem,
    group_reading::{
        Availability, GroupPartitionsRequest, GroupStart, PollRequest, PollStart, RecordWait, UnusedLease,
    },
};
use record_service::problems;
use runtime::{TaskKind, clock};
use settings::broker_config;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    consume::{
        limits::{check_partition_count, check_poll},
        sender::GroupSender,
        start,
        wait_queue::{QueueEntry, QueueHead},
    },
    requests,
};

/// How long a leader may take to return records.
const LEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a leader waits for records in one request. This bounds how long it takes to notice a
/// new leader or partition.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Pause before retrying a leader that returned a problem.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// After this many attempts in quick succession, a poll pauses before each further attempt. A
/// leader can report records that it cannot return, because compaction has removed them or because
/// it is short of memory.
const QUICK_ATTEMPTS_MAX: u32 = 3;

/// The pause between further attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(20);

impl GroupSender {
    /// Leases records, and returns the JSON text of a `PollResponse`.
    pub fn poll(&self, mut request: PollRequest) -> BoxFuture<'_, Result<Bytes, Problem>> {
        Box::pin(async move {
            check_poll(&request)?;
            request.topics.sort_unstable();
            request.topics.dedup();
            self.require_topics(&request.topics)?;
            check_metadata(&self.service.image)?;
            refuse_own_dead_letters(self, &request.topics)?;
            let deadline = Instant::now() + Duration::from_millis(request.max_wait_ms);
            let poll = GroupPoll { sender: self, request: &request };
            poll.run(deadline).await
        })
    }
}

/// A group's state in its dead letter topic marks the letters that were sent back. An
/// acknowledgement would hide a letter, and a rejection would duplicate it.
fn refuse_own_dead_letters(sender: &GroupSender, topics: &[String]) -> Result<(), Problem> {
    let own = sender.service.shares.dead_letter_topic(&sender.group_id);
    let Some(name) = own.filter(|name| topics.contains(name)) else { return Ok(()) };
    let detail = format!("`{name}` has the dead letters of this group; read it with another group");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "topics"))
}

/// A poll, on the broker that received it from the client.
struct GroupPoll<'a> {
    sender: &'a GroupSender,
    request: &'a PollRequest,
}

/// The result of asking all leaders once.
enum Attempt {
    /// The JSON text of the response.
    Leased(Bytes),
    /// No leader has records. Contains the first problem, if there was one.
    Nothing(Option<Problem>),
}

/// How the wait in a queue ended.
enum QueueWait {
    Head(QueueHead),
    /// The queue was dissolved. Each of its polls now queries the leaders directly.
    Dissolved,
    /// The wait has timed out, or the broker is shutting down.
    Ended,
}

impl GroupPoll<'_> {
    /// Returns records as soon as some are available, or an empty response after `deadline`.
    ///
    /// A partition that cannot be read does not block the others. Its problem is returned only if
    /// the poll gets no records at all. A new poll asks the leaders before it waits in the queue.
    async fn run(&self, deadline: Instant) -> Result<Bytes, Problem> {
        let GroupSender { service, group_id, .. } = self.sender;
        let queues = &service.wait_queues;
        let mut entry = queues.enter(group_id, &self.request.topics);
        let mut head = entry.try_head();
        let mut waiting = None;
        let mut quick_attempts = 0;
        loop {
            let attempted = Instant::now();
            let problem = match self.attempt().await {
                Ok(Attempt::Leased(response)) => return Ok(response),
                Ok(Attempt::Nothing(problem)) => problem,
                Err(problem) => {
                    if head.is_some() {
                        // The other polls in the queue cannot succeed here either.
                        entry.dissolve();
                    }
                    return Err(problem);
                }
            };
            if waiting.is_none() && Instant::now() < deadline {
                waiting = Some((self.sender.charge_wait(&self.request.topics, 0)?, queues.count_waiting()));
            }
            let retry = match &head {
                Some(_) => self.wait_for_records(problem.is_some(), deadline).await,
                None => match self.wait_for_head(&entry, deadline).await {
                    QueueWait::Head(new_head) => {
                        head = Some(new_head);
                        true
                    }
                    QueueWait::Dissolved => {
                        entry = queues.enter(group_id, &self.request.topics);
                        true
                    }
                    // The problem may have been resolved while this poll was queued, so try once
                    // more.
                    QueueWait::Ended if problem.is_some() => return self.last_attempt().await,
                    QueueWait::Ended => false,
                },
            };
            if !retry {
                return without_records(problem);
            }
            quick_attempts = if attempted.elapsed() < ATTEMPT_PAUSE { quick_attempts + 1 } else { 0 };
            if quick_attempts > QUICK_ATTEMPTS_MAX {
                sleep(ATTEMPT_PAUSE).await;
            }
            // The client can lose its permission while the poll waits.
            self.sender.require_topics(&self.request.topics)?;
        }
    }

    async fn last_attempt(&self) -> Result<Bytes, Problem> {
        self.sender.require_topics(&self.request.topics)?;
        match self.attempt().await? {
            Attempt::Leased(response) => Ok(response),
            Attempt::Nothing(problem) => without_records(problem),
        }
    }

    /// Asks each leader in turn for records. Each poll starts with a different leader.
    async fn attempt(&self) -> Result<Attempt, Problem> {
        let (mut leaders, mut problem) = self.leaders()?;
        let first = usize::try_from(clock::unix_ms()).unwrap_or(0) % leaders.len().max(1);
        leaders.rotate_left(first);
        for leader in leaders {
            let mut leased = self.lease(leader).await;
            if leased.as_ref().is_err_and(|problem| problem.code == ErrorCode::UnknownGroup) {
                let topics = self.request.topics.clone();
                let start = self.request.start;
                start::start(self.sender, &GroupStart { topics, start }, requests::requester()).await?;
                leased = self.lease(leader).await;
            }
            if leased.is_ok() {
                report_poll(self.sender, self.request.start);
            }
            match leased {
                Ok(Some(response)) => return Ok(Attempt::Leased(response)),
                Ok(None) => {}
                Err(error) if error.code == ErrorCode::PermissionDenied => return Err(error),
                // The group cannot start in a partition until its leader responds.
                Err(error) if error.code == ErrorCode::UnknownGroup => {
                    let detail = "a partition leader is not responding";
                    problem.get_or_insert_with(|| Problem::new(ErrorCode::LeaderUnreachable, detail));
                }
                Err(error) => {
                    problem.get_or_insert(error);
                }
            }
        }
        Ok(Attempt::Nothing(problem))
    }

    /// Returns the leaders of all partitions, along with a problem if some partition has no leader.
    fn leaders(&self) -> Result<(Vec<BrokerId>, Option<Problem>), Problem> {
        let mut leaders = Vec::new();
        let mut problem = None;
        let mut total = 0_usize;
        for name in &self.request.topics {
            let topic = self.sender.service.image.read(|state| state.topic(name).cloned());
            let topic = topic.ok_or_else(|| problems::unknown_topic(name))?;
            total += topic.partitions.len();
            for (id, partition) in (0..).map(PartitionId).zip(&topic.partitions) {
                match partition.leader {
                    Some(leader) => leaders.push(leader),
                    None => {
                        let detail = format!("{name}-{id} has no leader");
                        problem.get_or_insert_with(|| Problem::new(ErrorCode::LeaderUnreachable, detail));
                    }
                }
            }
        }
        check_partition_count(total)?;
        leaders.sort_unstable();
        leaders.dedup();
        Ok((leaders, problem))
    }

    /// Leases records from a leader. Returns the JSON text of the response, or `None` if there are
    /// no records.
    ///
    /// A separate task waits for the leader and releases the records if the client disconnects
    /// first. If the client disconnects later, it may have received them, and the lease remains
    /// until it expires.
    async fn lease(&self, leader: BrokerId) -> Result<Option<Bytes>, Problem> {
        let sender = self.sender.clone();
        let request = PollRequest { max_wait_ms: 0, ..self.request.clone() };
        let (reply_to, reply) = oneshot::channel();
        self.sender.service.tasks.spawn(TaskKind::Request, "group.lease", move |_| async move {
            let leased = sender.lease(leader, request, LEASE_TIMEOUT).await;
            if let Err(Ok(response)) = reply_to.send(leased)
                && let Some(lease) = response.lease
            {
                let unused = GroupPartitionsRequest::GiveBack(UnusedLease { lease });
                // If this fails, the lease simply expires.
                let _ = sender.send(leader, &unused, LEASE_TIMEOUT).await;
            }
        });
        let stopped = || Problem::new(ErrorCode::ShuttingDown, "this broker is shutting down");
        let response = reply.await.map_err(|_| stopped())??;
        Ok(response.lease.map(|_| response.json))
    }

    async fn wait_for_head(&self, entry: &QueueEntry, deadline: Instant) -> QueueWait {
        tokio::select! {
            biased;
            () = sleep_until(deadline) => QueueWait::Ended,
            () = self.sender.service.records.stopping() => QueueWait::Ended,
            head = entry.wait_for_head() => head.map_or(QueueWait::Dissolved, QueueWait::Head),
        }
    }

    /// Waits until records may be available. Returns `false` if the deadline has passed or the
    /// broker is shutting down. If there was a problem, returns after a short pause so that the
    /// caller can retry.
    async fn wait_for_records(&self, has_problem: bool, deadline: Instant) -> bool {
        let slice = deadline.min(Instant::now() + WAIT_MAX);
        let retry_at = if has_problem { slice.min(Instant::now() + RETRY_PAUSE) } else { slice };
        tokio::select! {
            biased;
            () = sleep_until(retry_at) => retry_at < deadline,
            () = self.sender.service.records.stopping() => false,
            () = self.wait_at_leaders(slice) => true,
        }
    }

    /// Waits until a leader reports records or fails to respond.
    async fn wait_at_leaders(&self, until: Instant) {
        let leaders = self.leaders().map(|(leaders, _)| leaders).unwrap_or_default();
        let mut waits: FuturesUnordered<_> =
            leaders.into_iter().map(|leader| self.wait_at(leader, until)).collect();
        while let Some(is_available) = waits.next().await {
            if is_available {
                return;
            }
        }
        sleep_until(until).await;
    }

    /// Waits until a leader has records. Returns `false` if the deadline has passed.
    async fn wait_at(&self, leader: BrokerId, until: Instant) -> bool {
        let wait = until.saturating_duration_since(Instant::now());
        let topics = self.request.topics.clone();
        let request = GroupPartitionsRequest::Wait(RecordWait { topics, max_wait_ms: clock::as_ms(wait) });
        match self.sender.send(leader, &request, wait + LEASE_TIMEOUT).await {
            Ok(response) => serde_json::from_slice(&response).is_ok_and(|it: Availability| it.available),
            Err(_) => {
                sleep(RETRY_PAUSE).await;
                true
            }
        }
    }
}

/// Returns the response to a poll that has timed out: no records, or a partition's problem if there
/// was one.
fn without_records(problem: Option<Problem>) -> Result<Bytes, Problem> {
    problem.map_or(Ok(Bytes::from_static(br#"{"records":[]}"#)), Err)
}

/// Reports a poll to the coordinator of the group, unless this broker has done so recently. Does
/// not wait for the response.
fn report_poll(sender: &GroupSender, start: PollStart) {
    let service = &sender.service;
    let minutes = service.partitions.services().config().get(broker_config::OFFSETS_RETENTION_MINUTES);
    let retention = Duration::from_mins(u64::try_from(minutes).unwrap_or(0));
    if !service.reported_groups.is_due(&sender.group_id, retention) {
        return;
    }
    // The group has already started in its topics.
    let sender = sender.clone();
    let request = GroupStart { topics: Vec::new(), start };
    let requester = requests::requester();
    service.tasks.spawn(TaskKind::Request, "group.report", move |stop| async move {
        if let Some(Err(problem)) = stop.or(start::start(&sender, &request, requester)).await {
            tracing::debug!(event = "group.not_reported", group = %sender.group_id, "{problem}");
        }
    });
}
