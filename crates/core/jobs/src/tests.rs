//! One test for each rule of queues, and random [`histories`].

mod clocks;
mod deliveries;
mod histories;
mod leases;
mod loading;
mod owners;
mod redrives;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use access::WorkOwner;
use bytes::Bytes;
use common::{
    Now, Offset, Token, TopicId, TopicName,
    pool::{Owner, Pool},
};
use uuid::Uuid;

use super::*;

const MEMORY_MAX: usize = 1 << 30;

/// A partition of `__jobs` with its log and its clock.
struct Partition {
    jobs: Jobs,
    log: Vec<JobRecord>,
    now_ms: i64,
    /// How far the wall clock is ahead, in ms.
    clock_error_ms: i64,
    is_confirmed: bool,
    next_token: u64,
    /// The sender of the next requests.
    sender: Option<Arc<WorkOwner>>,
    /// Replies that no test has taken yet.
    replies: BTreeMap<Token, Reply>,
}

fn queue() -> TopicName {
    TopicName::new("mail").unwrap()
}

fn target_topic() -> Option<TopicName> {
    TopicName::new("target").ok()
}

fn lease(number: u128) -> JobLease {
    JobLease(Uuid::from_u128(number))
}

fn new_job(id: &str) -> NewJob {
    NewJob {
        id: id.into(),
        body: JobBody::Inline(Bytes::copy_from_slice(id.as_bytes())),
        priority: 0,
        start: JobStart::After(0),
        expires_ms: None,
        max_attempts: None,
        order_key: None,
    }
}

/// Sends all dead jobs back.
fn redrive_all() -> RedriveJobs {
    RedriveJobs {
        queue: queue(),
        jobs: None,
        error_contains: None,
        limit: 10,
        per_second: None,
        delay_ms: 0,
        is_dry_run: false,
    }
}

/// Returns the key of a record as text.
fn key_of(record: &JobRecord) -> String {
    match record {
        JobRecord::Queue(name, _) => format!("queue {name}"),
        JobRecord::Job(key, _) => format!("job {key:?}"),
        JobRecord::Progress(key, _) => format!("progress {key:?}"),
        JobRecord::Schedule(key, _) => format!("schedule {key:?}"),
        JobRecord::Position(name, partition, _) => format!("position {name} {partition:?}"),
        JobRecord::Chunk(chunk, _) => format!("chunk {chunk:?}"),
    }
}

impl Partition {
    fn new() -> Self {
        let mut jobs = Jobs::new(MEMORY_MAX, &Pool::default());
        jobs.activate(now(0));
        let log = Vec::new();
        let replies = BTreeMap::new();
        Self {
            jobs,
            log,
            now_ms: 0,
            clock_error_ms: 0,
            is_confirmed: true,
            next_token: 0,
            sender: None,
            replies,
        }
    }

    fn now(&self) -> Now {
        let unix_ms = self.now_ms + self.clock_error_ms;
        Now { monotonic_ms: self.now_ms, unix_ms, is_confirmed: self.is_confirmed }
    }

    fn with_queue() -> Self {
        let mut partition = Self::new();
        partition.put(QueueChanges::default());
        partition
    }

    fn put(&mut self, changes: QueueChanges) {
        self.call(PutQueue { queue: queue(), changes, deliver_to: None }).unwrap();
    }

    /// Makes the queue deliver the records of a delay topic.
    fn put_delivery(&mut self) -> Result<QueueDescription, JobsError> {
        self.call(PutQueue { queue: queue(), changes: QueueChanges::default(), deliver_to: target_topic() })
    }

    fn store(&mut self, decision: JobsDecision) {
        self.log.extend(decision.records);
        self.replies.extend(decision.replies);
        self.check();
    }

    fn send(&mut self, request: impl Into<Request>) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        let decision = self.jobs.handle(token, self.sender.clone(), request.into(), self.now());
        self.store(decision);
        token
    }

    fn call<C: Call>(&mut self, request: C) -> C::Reply {
        let token = self.send(request);
        C::reply(self.replies.remove(&token).expect("the request has a reply")).unwrap()
    }

    /// Lets time pass, with all ticks that are due.
    fn wait(&mut self, ms: i64) {
        let end_ms = self.now_ms + ms;
        while let Some(due_ms) = self.jobs.next_deadline().filter(|due_ms| *due_ms <= end_ms) {
            self.now_ms = self.now_ms.max(due_ms);
            let decision = self.jobs.tick(self.now());
            self.store(decision);
        }
        self.now_ms = end_ms;
    }

    /// Describes everything that a failover keeps. It can extend leases.
    fn durable_state(&self) -> Vec<String> {
        let describe = |queue: &queue::Queue| {
            let jobs = queue.jobs.iter().map(|(id, found)| {
                let mut job = found.job.clone();
                if let JobPhase::Taken { ends_ms, .. } = &mut job.progress.phase {
                    *ends_ms = 0;
                }
                (id, job)
            });
            let jobs: Vec<_> = jobs.collect();
            let queue::Queue { number, settings, owner, finished, schedules, positions, .. } = queue;
            format!("{number} {settings:?} {owner:?} {jobs:?} {finished:?} {schedules:?} {positions:?}")
        };
        self.jobs.queues.values().map(describe).collect()
    }

    /// Replaces the state with an equal one that is built from the log, after a compaction.
    fn fail_over(&mut self, is_compacted: bool) {
        let before = self.durable_state();
        if is_compacted {
            let last: BTreeMap<String, usize> =
                self.log.iter().enumerate().map(|(index, record)| (key_of(record), index)).collect();
            let kept: BTreeSet<usize> = last.into_values().collect();
            let mut index = 0;
            self.log.retain(|_| {
                index += 1;
                kept.contains(&(index - 1))
            });
        }
        let rules = self.jobs.context.rules.take();
        self.jobs = Jobs::new(self.jobs.context.memory.max_bytes, &Pool::default());
        self.jobs.context.rules = rules;
        for record in &self.log {
            self.jobs.replay(record.clone());
        }
        let decision = self.jobs.activate(self.now());
        self.store(decision);
        assert_eq!(self.durable_state(), before, "a failover changes the state");
    }

    fn enqueue(&mut self, job: NewJob) -> Result<JobStatus, JobsError> {
        let request = EnqueueJobs { queue: queue(), creates_queue: false, jobs: vec![job], source: None };
        self.call(request).unwrap().remove(0)
    }

    fn take(&mut self, number: u128, jobs_max: usize) -> Vec<String> {
        let jobs = self.call(take_request(number, jobs_max, false)).unwrap();
        jobs.into_iter().map(|job| job.id.to_string()).collect()
    }

    fn ack(&mut self, number: u128) -> Result<AckedJobs, JobsError> {
        self.call(AckJobs { queue: queue(), lease: lease(number), jobs: None, others: OtherJobs::Keep })
    }

    fn fail(&mut self, number: u128) -> Result<Vec<JobStatus>, JobsError> {
        self.call(FailJobs {
            queue: queue(),
            lease: lease(number),
            jobs: None,
            error: "no disk space".to_owned(),
            retry_in_ms: None,
            is_final: false,
        })
    }

    fn state(&mut self, id: &str) -> Option<JobState> {
        self.call(DescribeJob { queue: queue(), id: id.into() }).ok().map(|job| job.state)
    }

    /// Each job is in exactly one state, and in the indexes of this state.
    fn check(&self) {
        let timers = &self.jobs.context.timers;
        let mut waits = 0;
        let mut leases = 0;
        let mut finished = 0;
        let mut schedules = 0;
        let mut numbers = BTreeSet::new();
        for queue in self.jobs.queues.values().chain(&self.jobs.deleted) {
            assert_eq!(queue.order.len(), queue.jobs.len());
            let mut counts = JobCounts::default();
            for (id, found) in &queue.jobs {
                assert_eq!(queue.order.get(&found.place), Some(id));
                assert!(!queue.finished.contains_key(id), "{id} is in two states");
                assert!(numbers.insert(found.place.number), "{id} has the number of another job");
                let is_ready = found.place.state == JobState::Ready;
                let waiting_since = (found.job.progress.run_at_ms, found.place.number);
                assert_eq!(queue.ready_since.contains(&waiting_since), is_ready);
                match found.place.state {
                    JobState::Ready => counts.ready += 1,
                    JobState::Scheduled => counts.scheduled += 1,
                    JobState::Taken => counts.taken += 1,
                    JobState::Dead => counts.dead += 1,
                    state => panic!("{id} is {state:?} and still in the queue"),
                }
                match found.timer {
                    Some(job::JobTimer::Wall(ms)) => {
                        waits += 1;
                        assert!(timers.jobs.contains_key(&(ms, found.place.number)));
                    }
                    Some(job::JobTimer::Lease(ms)) => {
                        leases += 1;
                        assert!(timers.leases.contains_key(&(ms, found.place.number)));
                    }
                    None => {}
                }
            }
            assert_eq!((queue.counts, queue.ready_since.len()), (counts, counts.ready));
            for (lease, ids) in &queue.leases {
                for id in ids {
                    let of_job = queue.jobs.get(id).and_then(|found| found.job.progress.lease);
                    let of_finished = queue.finished.get(id).and_then(|finished| finished.lease);
                    assert_eq!(of_job.or(of_finished), Some(*lease));
                }
            }
            let can_serve = counts.ready > 0 && !queue.settings.is_paused;
            assert!(!can_serve || queue.waiting.len() == 0, "a worker waits although a job is ready");
            finished += queue.finished.len();
            schedules += queue.schedules.len();
        }
        let sizes = (timers.jobs.len(), timers.leases.len(), timers.finished.len(), timers.schedules.len());
        assert_eq!(sizes, (waits, leases, finished, schedules));
    }
}

fn now(ms: i64) -> Now {
    Now { monotonic_ms: ms, unix_ms: ms, is_confirmed: true }
}

fn take_request(number: u128, jobs_max: usize, waits: bool) -> TakeJobs {
    TakeJobs {
        queue: queue(),
        lease: lease(number),
        jobs_max,
        lease_ms: 10_000,
        waits,
        deliver_to: None,
        partitions: None,
    }
}

#[test]
fn priorities_overtake_only_jobs_that_are_not_much_older() {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("old")).unwrap();
    partition.wait(100_000);
    partition.enqueue(new_job("new")).unwrap();
    partition.enqueue(NewJob { priority: 1, ..new_job("urgent") }).unwrap();
    assert_eq!(partition.take(1, 10), ["old", "urgent", "new"]);
    let release = OtherJobs::Release;
    partition
        .call(AckJobs { queue: queue(), lease: lease(1), jobs: Some(Vec::new()), others: release })
        .unwrap();
    partition.put(QueueChanges { is_strict: Some(true), ..QueueChanges::default() });
    assert_eq!(partition.take(2, 10), ["urgent", "old", "new"]);
}

#[test]
fn scheduled_jobs_run_on_time_and_never_early() {
    let mut partition = Partition::with_queue();
    partition.enqueue(NewJob { start: JobStart::After(1_000), ..new_job("later") }).unwrap();
    partition.wait(999);
    assert!(partition.take(1, 1).is_empty());
    let waiting = partition.send(take_request(2, 1, true));
    assert!(!partition.replies.contains_key(&waiting));
    partition.wait(1);
    let Some(Reply::TakeJobs(Ok(jobs))) = partition.replies.remove(&waiting) else { panic!("no job") };
    assert_eq!(jobs.len(), 1);
}

#[test]
fn waiting_workers_get_jobs_in_the_order_of_their_requests() {
    let mut partition = Partition::with_queue();
    let [first, second, third] = [1, 2, 3].map(|number| partition.send(take_request(number, 1, true)));
    partition.call(StopWaiting { queue: queue(), lease: lease(2) });
    assert_eq!(partition.replies.remove(&second), Some(Reply::TakeJobs(Ok(Vec::new()))));
    for (id, worker) in [("a", first), ("b", third)] {
        partition.enqueue(new_job(id)).unwrap();
        let Some(Reply::TakeJobs(Ok(jobs))) = partition.replies.remove(&worker) else { panic!("no job") };
        assert_eq!(jobs.iter().map(|job| job.id.as_str()).collect::<Vec<_>>(), [id]);
    }
}

#[test]
fn a_repeated_request_gets_the_same_result() {
    let mut partition = Partition::with_queue();
    assert!(partition.enqueue(new_job("a")).unwrap().is_new);
    assert!(!partition.enqueue(new_job("a")).unwrap().is_new);
    let other = JobBody::Inline(Bytes::from_static(b"other"));
    assert_eq!(partition.enqueue(NewJob { body: other.clone(), ..new_job("a") }), Err(JobsError::JobExists));
    assert_eq!(partition.take(1, 1), ["a"]);
    partition.fail_over(true);
    assert_eq!(partition.take(1, 1), ["a"], "the lease survives a failover");
    assert_eq!(partition.ack(1).unwrap().acknowledged, 1);
    partition.fail_over(true);
    assert_eq!(partition.ack(1).unwrap().acknowledged, 1);
    assert_eq!(partition.enqueue(new_job("a")).unwrap().state, JobState::Done);
    assert_eq!(partition.enqueue(NewJob { body: other, ..new_job("a") }), Err(JobsError::JobExists));
    partition.wait(400_000);
    assert_eq!(partition.state("a"), None);
    partition.fail_over(true);
    assert!(partition.jobs.context.timers.finished.is_empty());
    assert_eq!(partition.jobs.context.memory.pool.used(), queue::queue_memory_bytes(&queue(), None));
}

#[test]
fn queues_schedules_and_messages_need_memory() {
    let mut partition = Partition::with_queue();
    let schedule = |name: &str| PutSchedule {
        queue: queue(),
        name: name.into(),
        recurrence: Recurrence::Every(1_000),
        body: Bytes::from(vec![0; 1_000]),
        priority: 0,
        max_attempts: None,
    };
    partition.call(schedule("a")).unwrap();
    partition.enqueue(new_job("b")).unwrap();
    assert_eq!(partition.take(1, 1), ["b"]);
    let used = partition.jobs.context.memory.pool.used();
    partition.jobs.set_memory_bytes_max(used);
    let full = JobsError::MemoryExhausted { owner: Owner::Cluster, held: used, max: used };
    partition.call(schedule("a")).unwrap();
    assert_eq!(partition.call(schedule("c")), Err(full.clone()));
    let name = TopicName::new("other").unwrap();
    let other = PutQueue { queue: name, changes: QueueChanges::default(), deliver_to: None };
    assert_eq!(partition.call(other), Err(full));
    partition.wait(1_000);
    assert_eq!(partition.state("a@1000"), None, "a schedule waits for memory");
    partition.fail(1).unwrap();
    let failed = partition.call(DescribeJob { queue: queue(), id: "b".into() }).unwrap();
    let error = failed.details.unwrap().error.unwrap();
    assert!(error.starts_with("the error message was dropped"), "{error}");

    partition.fail_over(true);
    partition.call(DeleteQueue { queue: queue() }).unwrap();
    partition.wait(0);
    assert_eq!(partition.jobs.context.memory.pool.used(), 0);
}

#[test]
fn large_records_end_a_delivery() {
    let mut partition = Partition::new();
    partition.put_delivery().unwrap();
    let job = |number: u128| {
        let upload = Uuid::from_u128(number);
        let offsets = Arc::from([Offset(4)]);
        let body = JobBody::Stored(StoredBody { upload, size_bytes: 5 << 20, digest: 0, offsets });
        NewJob { body, ..new_job(&number.to_string()) }
    };
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let source = Some(SourceRange { partition: source, from: None, to: Offset(3) });
    let jobs = vec![job(1), job(2), job(3)];
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs, source }).unwrap();
    let take = TakeJobs { deliver_to: target_topic(), ..take_request(1, 500, false) };
    assert_eq!(partition.call(take).unwrap().len(), 2);
}

#[test]
fn large_bodies_end_a_list() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b", "c"] {
        let body = JobBody::Inline(Bytes::from(vec![b'x'; 5 << 20]));
        partition.enqueue(NewJob { body, ..new_job(id) }).unwrap();
    }
    let list = ListJobs { queue: queue(), state: None, limit: 100, after: None };
    let first = partition.call(list.clone()).unwrap();
    let second = partition.call(ListJobs { after: first.next, ..list }).unwrap();
    assert_eq!((first.jobs.len(), second.jobs.len(), second.next), (2, 1, None));
    assert_eq!(partition.take(1, 100), ["a", "b"]);
    assert_eq!(partition.take(2, 100), ["c"]);
}

#[test]
fn a_late_acknowledgement_counts_until_another_worker_has_the_job() {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("a")).unwrap();
    partition.take(1, 1);
    partition.wait(10_000);
    assert_eq!(partition.state("a"), Some(JobState::Ready));
    assert_eq!(partition.take(2, 1), ["a"]);
    assert_eq!(partition.ack(1), Err(JobsError::LeaseExpired));
    partition.wait(10_000);
    assert_eq!(partition.ack(2).unwrap().acknowledged, 1);
}

#[test]
fn failed_jobs_are_retried_until_they_are_dead() {
    let mut partition = Partition::with_queue();
    partition.enqueue(NewJob { max_attempts: Some(2), ..new_job("a") }).unwrap();
    partition.take(1, 1);
    let status = partition.fail(1).unwrap().remove(0);
    assert_eq!(status.state, JobState::Scheduled);
    assert!((1_000..=1_200).contains(&status.run_at_ms.unwrap()));
    partition.wait(1_200);
    partition.take(2, 1);
    assert_eq!(partition.fail(2).unwrap().remove(0).state, JobState::Dead);
    partition.fail_over(true);
    let redrive = |error: &str, is_dry_run| RedriveJobs {
        error_contains: Some(error.to_owned()),
        is_dry_run,
        ..redrive_all()
    };
    assert!(partition.call(redrive("other", false)).unwrap().jobs.is_empty());
    assert_eq!(partition.call(redrive("disk", true)).unwrap().jobs, [JobId::from("a")]);
    assert_eq!(partition.state("a"), Some(JobState::Dead));
    partition.call(redrive("disk", false)).unwrap();
    assert_eq!(partition.take(3, 1), ["a"]);
}

#[test]
fn waiting_jobs_can_be_changed() {
    let mut partition = Partition::with_queue();
    partition.enqueue(NewJob { start: JobStart::After(60_000), ..new_job("a") }).unwrap();
    partition.enqueue(new_job("b")).unwrap();
    let change = |id: &str| ChangeJob {
        queue: queue(),
        id: id.into(),
        priority: Some(9),
        start: Some(JobStart::After(0)),
        expires_ms: None,
    };
    assert_eq!(partition.call(change("a")).unwrap().state, JobState::Ready);
    partition.fail_over(true);
    assert_eq!(partition.take(1, 1), ["a"]);
    assert_eq!(partition.call(change("a")), Err(JobsError::NotWaiting));
    assert_eq!(partition.call(change("c")), Err(JobsError::UnknownJob));
}

#[test]
fn a_worker_learns_that_its_job_was_deleted() {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("a")).unwrap();
    partition.take(1, 1);
    partition.call(CancelJob { queue: queue(), id: "a".into() }).unwrap();
    let acked = partition.ack(1).unwrap();
    assert_eq!((acked.acknowledged, acked.cancelled), (0, vec![JobId::from("a")]));
    assert_eq!(partition.state("a"), Some(JobState::Cancelled));
}

#[test]
fn jobs_expire_only_while_the_clock_is_confirmed() {
    let mut partition = Partition::with_queue();
    partition.enqueue(NewJob { expires_ms: Some(100), ..new_job("a") }).unwrap();
    let unconfirmed = Now { is_confirmed: false, ..now(100) };
    let decision = partition.jobs.tick(unconfirmed);
    partition.store(decision);
    assert_eq!(partition.state("a"), Some(JobState::Ready));
    partition.wait(20_000);
    assert_eq!(partition.state("a"), Some(JobState::Expired));
}

#[test]
fn jobs_that_a_worker_has_had_do_not_expire() {
    let mut partition = Partition::with_queue();
    let job = NewJob { expires_ms: Some(5_000), max_attempts: Some(1), ..new_job("a") };
    partition.enqueue(job).unwrap();
    partition.take(1, 1);
    assert_eq!(partition.fail(1).unwrap().remove(0).state, JobState::Dead);
    partition.wait(10_000);
    assert_eq!(partition.call(redrive_all()).unwrap().jobs, [JobId::from("a")]);
    assert_eq!(partition.take(2, 1), ["a"]);
}

#[test]
fn workers_learn_that_they_have_lost_their_jobs() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b"] {
        partition.enqueue(new_job(id)).unwrap();
    }
    let extend = |number| AckJobs {
        queue: queue(),
        lease: lease(number),
        jobs: Some(Vec::new()),
        others: OtherJobs::Extend(10_000),
    };
    assert_eq!(partition.take(1, 2), ["a", "b"]);
    partition.call(CancelJob { queue: queue(), id: "a".into() }).unwrap();
    let extended = partition.call(extend(1)).unwrap();
    assert_eq!((extended.left, extended.cancelled), (1, vec![JobId::from("a")]));
    partition.wait(10_000);
    assert_eq!(partition.take(2, 1), ["b"]);
    partition.wait(10_000);
    assert_eq!(partition.call(extend(2)), Err(JobsError::LeaseExpired));
    assert_eq!(partition.fail(2).unwrap().len(), 1);
    assert!(partition.fail(2).unwrap().is_empty(), "a repeated request has no effect");
}

#[test]
fn a_lease_that_is_used_again_has_only_new_jobs() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b", "c"] {
        partition.enqueue(new_job(id)).unwrap();
        assert_eq!(partition.take(1, 1), [id]);
        assert_eq!(partition.ack(1).unwrap().acknowledged, 1);
    }
}

#[test]
fn remembered_ids_are_limited_without_ticks() {
    let mut partition = Partition::with_queue();
    for round in 0..110 {
        let jobs = (0..1_000).map(|job| new_job(&format!("{round}-{job}"))).collect();
        let enqueue = EnqueueJobs { queue: queue(), creates_queue: false, jobs, source: None };
        let lease = lease(round);
        let others = OtherJobs::Keep;
        let ack = AckJobs { queue: queue(), lease, jobs: None, others };
        let requests: [Request; 3] = [enqueue.into(), take_request(round, 1_000, false).into(), ack.into()];
        for request in requests {
            partition.jobs.handle(Token(0), None, request, now(0));
        }
    }
    assert_eq!(partition.jobs.context.timers.finished.len(), 100_000);
}

#[test]
fn jobs_that_a_worker_never_received_keep_their_attempts() {
    let mut partition = Partition::with_queue();
    partition.enqueue(NewJob { max_attempts: Some(1), ..new_job("a") }).unwrap();
    partition.take(1, 1);
    partition.call(ReturnJobs { queue: queue(), lease: lease(1) });
    assert_eq!(partition.take(2, 1), ["a"]);
    partition.wait(10_000);
    assert_eq!(partition.state("a"), Some(JobState::Dead));
}

#[test]
fn a_new_queue_has_no_jobs_of_a_deleted_one() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b"] {
        partition.enqueue(new_job(id)).unwrap();
    }
    partition.take(1, 1);
    partition.call(DeleteQueue { queue: queue() }).unwrap();
    partition.put(QueueChanges::default());
    partition.enqueue(new_job("c")).unwrap();
    // The records of the old jobs are still in the log.
    partition.fail_over(true);
    assert_eq!(partition.take(2, 10), ["c"]);
    partition.wait(1);
    partition.fail_over(true);
    let has_old =
        |record: &JobRecord| matches!(record, JobRecord::Job(key, Some(_)) if key.id.as_str() != "c");
    assert!(!partition.log.iter().any(has_old), "{:?}", partition.log);
}

#[test]
fn large_queues_are_deleted_in_steps() {
    let mut partition = Partition::with_queue();
    let jobs = (0..5_000).map(|job| new_job(&job.to_string())).collect();
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs, source: None }).unwrap();
    partition.call(take_request(1, 1_000, false)).unwrap();
    partition.call(DeleteQueue { queue: queue() }).unwrap();
    partition.put(QueueChanges::default());
    partition.enqueue(new_job("4999")).unwrap();
    assert_eq!(partition.take(2, 1), ["4999"]);
    let decision = partition.jobs.tick(now(0));
    assert!((1..=1_000).contains(&decision.records.len()), "{} records", decision.records.len());
    partition.store(decision);
    partition.wait(0);
    assert!(partition.jobs.deleted.is_empty() && partition.jobs.garbage.is_empty());
    partition.fail_over(true);
    assert_eq!(partition.ack(2).unwrap().acknowledged, 1);
}

#[test]
fn jobs_of_a_new_queue_can_have_the_ids_of_deleted_ones() {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("a")).unwrap();
    partition.take(1, 1);
    partition.call(DeleteQueue { queue: queue() }).unwrap();
    partition.put(QueueChanges::default());
    partition.enqueue(new_job("a")).unwrap();
    assert_eq!(partition.take(2, 1), ["a"]);
    // This tick removes the records of the deleted queue.
    partition.wait(1);
    partition.fail_over(true);
    assert_eq!(partition.ack(2).unwrap().acknowledged, 1);
}

#[test]
fn each_time_of_a_schedule_has_one_job() {
    let mut partition = Partition::with_queue();
    let schedule = PutSchedule {
        queue: queue(),
        name: "report".into(),
        recurrence: Recurrence::Every(1_000),
        body: Bytes::new(),
        priority: 0,
        max_attempts: None,
    };
    partition.call(schedule).unwrap();
    partition.wait(1_500);
    partition.fail_over(true);
    partition.wait(1_000);
    assert_eq!(partition.take(1, 10), ["report@1000", "report@2000"]);
    partition.now_ms += 10_500;
    partition.fail_over(false);
    partition.wait(0);
    assert_eq!(partition.take(2, 10), ["report@3000"], "missed times have one job");
}

#[test]
fn records_of_a_delay_topic_are_enqueued_once() {
    let mut partition = Partition::new();
    partition.put_delivery().unwrap();
    let source = SourcePartition { topic_id: TopicId(Uuid::from_u128(1)), partition: 0 };
    let request = |from: Option<i64>, to, id: &str| EnqueueJobs {
        queue: queue(),
        creates_queue: false,
        jobs: vec![new_job(id)],
        source: Some(SourceRange { partition: source, from: from.map(Offset), to: Offset(to) }),
    };
    partition.call(request(None, 5, "a")).unwrap();
    assert_eq!(partition.call(request(None, 5, "a")), Err(JobsError::StalePosition));
    partition.fail_over(true);
    assert_eq!(partition.call(request(Some(4), 6, "b")), Err(JobsError::StalePosition));
    partition.call(request(Some(5), 6, "b")).unwrap();
    let same_id = partition.call(request(Some(6), 7, "b")).unwrap().remove(0).unwrap();
    assert!(same_id.is_new && same_id.id.as_str().starts_with("b~"));
    let number: u64 = same_id.id.as_str()["b~".len()..].parse().unwrap();
    let next_id = format!("b~{}", number + 2);
    for (to, id) in [(8, next_id.as_str()), (9, "b")] {
        let enqueued = partition.call(request(Some(to - 1), to, id)).unwrap().remove(0).unwrap();
        assert!(enqueued.is_new, "the record is lost: {enqueued:?}");
    }
    let positions = FetchPositions { queue: queue() };
    assert_eq!(
        partition.call(positions.clone()).unwrap(),
        [SourcePosition { source, next: Offset(9), first_unread: None }]
    );

    partition.call(DeleteQueue { queue: queue() }).unwrap();
    partition.put_delivery().unwrap();
    partition.fail_over(false);
    assert!(partition.call(positions).unwrap().is_empty(), "a new queue reads the topic from its start");
}

#[test]
fn records_of_a_delay_topic_survive_long_outages() {
    let mut partition = Partition::new();
    partition.put_delivery().unwrap();
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let source = Some(SourceRange { partition: source, from: None, to: Offset(1) });
    let jobs = vec![NewJob { max_attempts: Some(1), ..new_job("0-0") }];
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs, source }).unwrap();
    for _ in 0..3 {
        let take = TakeJobs { deliver_to: target_topic(), ..take_request(1, 1, false) };
        assert_eq!(partition.call(take).unwrap().len(), 1);
        assert_eq!(partition.fail(1).unwrap().remove(0).state, JobState::Scheduled);
        partition.wait(10_000);
    }
}

#[test]
fn workers_never_get_records_of_a_delay_topic() {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("a")).unwrap();
    assert_eq!(partition.put_delivery(), Err(JobsError::HasJobs));
    assert_eq!(partition.take(1, 1), ["a"]);
    partition.ack(1).unwrap();
    let waiting = partition.send(take_request(2, 1, true));
    partition.put_delivery().unwrap();
    let refused = Reply::TakeJobs(Err(JobsError::Delivers));
    assert_eq!(partition.replies.remove(&waiting), Some(refused));
}

#[test]
fn the_records_of_large_bodies_are_removed() {
    let mut partition = Partition::with_queue();
    let stored = |number| StoredBody {
        upload: Uuid::from_u128(number),
        size_bytes: 100_000,
        digest: 7,
        offsets: Arc::from([Offset(1), Offset(2)]),
    };
    for number in [1, 2, 3] {
        partition.call(BeginUpload { upload: Uuid::from_u128(number), chunks: 2 });
        let chunks = stored(number).chunks().map(|chunk| JobRecord::Chunk(chunk, ChunkState::Present));
        partition.log.extend(chunks);
    }
    let job = |number| NewJob { body: JobBody::Stored(stored(number)), ..new_job("a") };
    partition.enqueue(job(1)).unwrap();
    assert!(!partition.enqueue(job(2)).unwrap().is_new, "the content is the same");
    partition.fail_over(true);
    let uploads = |partition: &Partition| {
        let chunks = partition.log.iter().filter_map(|record| match record {
            JobRecord::Chunk(chunk, ChunkState::Present) => Some(chunk.upload.as_u128()),
            _ => None,
        });
        chunks.collect::<BTreeSet<_>>()
    };
    assert_eq!(uploads(&partition), [1, 3].into());
    partition.wait(700_000);
    partition.fail_over(true);
    assert_eq!(uploads(&partition), [1].into(), "no job has the third body");
    partition.take(1, 1);
    partition.ack(1).unwrap();
    partition.fail_over(true);
    assert!(uploads(&partition).is_empty());
}

#[test]
fn lists_have_pages() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b", "c"] {
        partition.enqueue(new_job(id)).unwrap();
    }
    partition.take(1, 1);
    let mut list = |state, after| {
        let page = partition.call(ListJobs { queue: queue(), state, limit: 1, after }).unwrap();
        (page.jobs.into_iter().map(|job| job.id.to_string()).collect::<String>(), page.next)
    };
    let (first, next) = list(None, None);
    let (second, next) = list(None, next);
    let (third, next) = list(None, next);
    assert_eq!((first + &second + &third, next), ("bca".to_owned(), None));
    assert_eq!(list(Some(JobState::Taken), None), ("a".to_owned(), None));
}
