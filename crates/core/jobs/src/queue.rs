//! A queue with its jobs and their indexes.
//!
//! After a load, only [`Queue::insert`] and [`Queue::remove`] change the indexes. Every change to a
//! job removes and reinserts it. A job therefore always has exactly one state.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
};

use access::WorkOwner;
use common::{Now, Offset, TopicName};

use crate::{
    ChunkState, FinishedJob, JobBody, JobCounts, JobId, JobKey, JobLease, JobPhase, JobPlace, JobRecord,
    JobResult, JobState, QueueSettings, Schedule, SourcePartition, StoredJob, StoredQueue, UnreadRecords,
    context::QueueContext,
    job::{Job, JobTimer, KeyOrder},
    rates::JobRates,
    waiting::WaitingWorkers,
};

/// How long the id of a finished job is remembered, in ms.
pub(crate) const REMEMBERED_MS: i64 = 300_000;

/// How long the id is remembered if its owner is short of memory, in ms. This covers the retries of
/// brokers, and keeps ended jobs from blocking new ones.
const REMEMBERED_MS_MIN: i64 = 30_000;

/// An owner is short of memory if its room is less than this and than half of the pool, in bytes.
const SHORT_ROOM_BYTES: usize = 64 << 20;

/// The memory overhead of a remembered job id, excluding its text, in bytes.
const FINISHED_BYTES: usize = 384;

/// The memory overhead of a queue, excluding its name and jobs, in bytes.
const QUEUE_BYTES: usize = 2_048;

impl JobCounts {
    fn of(&mut self, state: JobState) -> Option<&mut usize> {
        match state {
            JobState::Ready => Some(&mut self.ready),
            JobState::Scheduled => Some(&mut self.scheduled),
            JobState::Taken => Some(&mut self.taken),
            JobState::Dead => Some(&mut self.dead),
            JobState::Done | JobState::Cancelled | JobState::Expired => None,
        }
    }
}

/// A job with its entries in the indexes.
#[derive(Debug)]
pub(crate) struct IndexedJob {
    pub(crate) job: Job,
    pub(crate) place: JobPlace,
    pub(crate) timer: Option<JobTimer>,
}

/// The index entries of replayed jobs, in any order.
#[derive(Debug, Default)]
pub(crate) struct IndexEntries {
    jobs: Vec<(JobId, Box<IndexedJob>)>,
    order: Vec<(JobPlace, JobId)>,
    ready_since: Vec<(i64, u64)>,
    /// The timers on the wall clock.
    pub(crate) timers: Vec<((i64, u64), JobKey)>,
}

/// A queue.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) name: TopicName,
    pub(crate) number: u64,
    pub(crate) settings: QueueSettings,
    /// See [`StoredQueue::owner`].
    pub(crate) owner: Option<Arc<WorkOwner>>,
    /// The memory of the jobs that have not ended, in bytes.
    pub(crate) job_bytes: usize,
    /// The jobs are boxed because B-tree nodes move their values, and are often half empty.
    pub(crate) jobs: BTreeMap<JobId, Box<IndexedJob>>,
    /// Jobs that have ended and whose ids are still remembered.
    pub(crate) finished: BTreeMap<JobId, FinishedJob>,
    /// All jobs in listing order. Workers take the first ready ones.
    pub(crate) order: BTreeMap<JobPlace, JobId>,
    /// The ready jobs, ordered by when they became ready.
    pub(crate) ready_since: BTreeSet<(i64, u64)>,
    /// The jobs of each lease, including finished jobs and those whose lease has expired.
    pub(crate) leases: BTreeMap<JobLease, BTreeSet<JobId>>,
    /// The delayed records that wait for another attempt, with its time in ms since 1970.
    pub(crate) retries: BTreeMap<KeyOrder, i64>,
    pub(crate) counts: JobCounts,
    /// Workers waiting for jobs, in order of arrival.
    pub(crate) waiting: WaitingWorkers,
    pub(crate) schedules: BTreeMap<JobId, Schedule>,
    /// The schedules that are due but paused, with the wall time of their next attempt in ms.
    pub(crate) postponed: BTreeMap<JobId, i64>,
    /// The next offsets to read from a delay topic.
    pub(crate) positions: BTreeMap<SourcePartition, Offset>,
    /// The jobs that stand for unread records of a delay topic, with their sequence numbers.
    unread: BTreeSet<(UnreadRecords, u64)>,
    pub(crate) rates: JobRates,
}

impl Queue {
    pub(crate) fn new(name: TopicName, StoredQueue { number, settings, owner }: StoredQueue) -> Self {
        Self {
            name,
            number,
            settings,
            owner,
            job_bytes: 0,
            jobs: BTreeMap::new(),
            finished: BTreeMap::new(),
            order: BTreeMap::new(),
            ready_since: BTreeSet::new(),
            leases: BTreeMap::new(),
            retries: BTreeMap::new(),
            counts: JobCounts::default(),
            waiting: WaitingWorkers::default(),
            schedules: BTreeMap::new(),
            postponed: BTreeMap::new(),
            positions: BTreeMap::new(),
            unread: BTreeSet::new(),
            rates: JobRates::default(),
        }
    }

    pub(crate) fn key(&self, id: &JobId) -> JobKey {
        JobKey { queue: self.name.clone(), id: id.clone() }
    }

    /// Returns the lowest offset in a partition of the delay topic that a job has left unread.
    pub(crate) fn first_unread(&self, partition: i32) -> Option<Offset> {
        let (unread, _) = self.unread.range((UnreadRecords { partition, first: Offset(0) }, 0)..).next()?;
        (unread.partition == partition).then_some(unread.first)
    }

    /// Returns the memory of the queue itself, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        queue_memory_bytes(&self.name, self.owner.as_deref())
    }

    /// Returns the log record that describes the queue.
    pub(crate) fn record(&self) -> JobRecord {
        let stored =
            StoredQueue { number: self.number, settings: self.settings.clone(), owner: self.owner.clone() };
        JobRecord::Queue(self.name.clone(), Some(stored))
    }

    /// Adds a job that is not in the queue yet, and returns its state.
    pub(crate) fn insert(&mut self, context: &mut QueueContext, id: &JobId, job: Job) -> JobState {
        let indexed = self.register(context, id, job);
        let place = indexed.place;
        if let Some(JobTimer::Wall(ms)) = indexed.timer {
            context.timers.jobs.insert((ms, place.number), self.key(id));
        }
        if place.state == JobState::Ready {
            self.ready_since.insert((indexed.job.progress.run_at_ms, place.number));
        }
        self.order.insert(place, id.clone());
        self.jobs.insert(id.clone(), indexed);
        place.state
    }

    /// Like [`insert`](Self::insert), but only collects the entries of the large indexes. Building
    /// a tree from all its entries is several times faster than inserting them one by one.
    pub(crate) fn restore(
        &mut self,
        context: &mut QueueContext,
        entries: &mut IndexEntries,
        id: JobId,
        job: Job,
    ) {
        let indexed = self.register(context, &id, job);
        let place = indexed.place;
        if let Some(JobTimer::Wall(ms)) = indexed.timer {
            entries.timers.push(((ms, place.number), self.key(&id)));
        }
        if place.state == JobState::Ready {
            entries.ready_since.push((indexed.job.progress.run_at_ms, place.number));
        }
        entries.order.push((place, id.clone()));
        entries.jobs.push((id, indexed));
    }

    /// Builds the indexes of a queue from the entries of all its jobs. The timers stay in
    /// `entries`, because all queues share their index.
    pub(crate) fn build_indexes(&mut self, entries: &mut IndexEntries) {
        self.jobs = take(&mut entries.jobs).into_iter().collect();
        self.order = take(&mut entries.order).into_iter().collect();
        self.ready_since = take(&mut entries.ready_since).into_iter().collect();
    }

    /// Counts a job and its memory, and adds it to the indexes of leases.
    fn register(&mut self, context: &mut QueueContext, id: &JobId, mut job: Job) -> Box<IndexedJob> {
        let place = job.place(&self.settings, context.now);
        let timer = job.timer(context.now);
        if let Some(JobTimer::Lease(ms)) = timer {
            context.timers.leases.insert((ms, place.number), self.key(id));
        }
        if let Some(count) = self.counts.of(place.state) {
            *count += 1;
        }
        if let Some(lease) = job.progress.lease {
            self.leases.entry(lease).or_default().insert(id.clone());
        }
        if job.progress.phase == JobPhase::Waiting && job.progress.attempt > 0 {
            self.retries.extend(job.key_order().map(|order| (order, job.progress.run_at_ms)));
        }
        self.unread.extend(UnreadRecords::from_job_id(id.as_str()).map(|unread| (unread, place.number)));
        let bytes = job.memory_bytes(id);
        job.content.owner = context.memory.add(&job.content.owner, bytes);
        self.job_bytes = self.job_bytes.saturating_add(bytes);
        Box::new(IndexedJob { job, place, timer })
    }

    /// Removes a job from the queue, but not from the log.
    pub(crate) fn remove(&mut self, context: &mut QueueContext, id: &JobId) -> Option<Job> {
        let IndexedJob { job, place, timer } = *self.jobs.remove(id)?;
        match timer {
            Some(JobTimer::Wall(ms)) => context.timers.jobs.remove(&(ms, place.number)),
            Some(JobTimer::Lease(ms)) => context.timers.leases.remove(&(ms, place.number)),
            None => None,
        };
        self.ready_since.remove(&(job.progress.run_at_ms, place.number));
        if let Some(count) = self.counts.of(place.state) {
            *count = count.saturating_sub(1);
        }
        if let Some(lease) = job.progress.lease {
            self.leave_lease(lease, id);
        }
        if let Some(order) = job.key_order() {
            self.retries.remove(&order);
        }
        if let Some(unread) = UnreadRecords::from_job_id(id.as_str()) {
            self.unread.remove(&(unread, place.number));
        }
        let bytes = job.memory_bytes(id);
        context.memory.remove(&job.content.owner, bytes);
        self.job_bytes = self.job_bytes.saturating_sub(bytes);
        self.order.remove(&place);
        Some(job)
    }

    fn leave_lease(&mut self, lease: JobLease, id: &JobId) {
        if let Some(jobs) = self.leases.get_mut(&lease) {
            jobs.remove(id);
            if jobs.is_empty() {
                self.leases.remove(&lease);
            }
        }
    }

    /// Changes the progress of a job and records it. Returns the new state, or `None` if the job
    /// has ended.
    pub(crate) fn update(
        &mut self,
        context: &mut QueueContext,
        id: &JobId,
        change: impl FnOnce(&mut Job, &QueueSettings, Now),
    ) -> Option<JobState> {
        let mut job = self.remove(context, id)?;
        change(&mut job, &self.settings, context.now);
        job.has_progress_record = true;
        context.record(JobRecord::Progress(self.key(id), Some(job.progress.clone())));
        Some(self.insert(context, id, job))
    }

    /// Ends a job. Its body is removed, and its id is remembered for a while.
    pub(crate) fn finish(&mut self, context: &mut QueueContext, id: &JobId, result: JobResult) {
        let Some(job) = self.remove(context, id) else { return };
        let finished = FinishedJob {
            number: job.content.number,
            result,
            finished_ms: context.now.unix_ms,
            digest: Some(job.content.body.digest()),
            lease: job.progress.lease,
            owner: job.content.owner.clone(),
        };
        context.record(JobRecord::Job(self.key(id), Some(StoredJob::Finished(finished.clone()))));
        if job.has_progress_record {
            context.record(JobRecord::Progress(self.key(id), None));
        }
        remove_chunks(context, &job.content.body);
        if result == JobResult::Done {
            self.rates.done.count(context.now);
        }
        self.remember(context, id, finished);
    }

    /// Adds the id of a finished job.
    pub(crate) fn remember(&mut self, context: &mut QueueContext, id: &JobId, mut finished: FinishedJob) {
        let forgotten_ms = finished.finished_ms.saturating_add(REMEMBERED_MS);
        context.timers.finished.insert((forgotten_ms, finished.number), self.key(id));
        finished.owner = context.memory.add(&finished.owner, finished_memory_bytes(id));
        if context.memory.room(&finished.owner) < SHORT_ROOM_BYTES.min(context.memory.max_bytes / 2) {
            let early_ms = context.now.monotonic_ms.saturating_add(REMEMBERED_MS_MIN);
            context.timers.finished_early.insert((early_ms, finished.number), self.key(id));
        }
        if let Some(lease) = finished.lease {
            self.leases.entry(lease).or_default().insert(id.clone());
        }
        self.finished.insert(id.clone(), finished);
    }

    /// Forgets the id of a finished job.
    pub(crate) fn forget(&mut self, context: &mut QueueContext, id: &JobId) {
        if self.remove_finished(context, id) {
            context.record(JobRecord::Job(self.key(id), None));
        }
    }

    /// Removes the id of a finished job from the queue, but not from the log.
    pub(crate) fn remove_finished(&mut self, context: &mut QueueContext, id: &JobId) -> bool {
        let Some(finished) = self.finished.remove(id) else { return false };
        let forgotten_ms = finished.finished_ms.saturating_add(REMEMBERED_MS);
        context.timers.finished.remove(&(forgotten_ms, finished.number));
        if let Some(lease) = finished.lease {
            self.leave_lease(lease, id);
        }
        context.memory.remove(&finished.owner, finished_memory_bytes(id));
        true
    }

    /// Reorders the ready jobs after the settings have changed.
    pub(crate) fn reorder(&mut self, context: &mut QueueContext) {
        let ready = JobPlace::first(JobState::Ready)..JobPlace::first(JobState::Scheduled);
        let ids: Vec<JobId> = self.order.range(ready).map(|(_, id)| id.clone()).collect();
        for id in ids {
            if let Some(job) = self.remove(context, &id) {
                self.insert(context, &id, job);
            }
        }
    }
}

/// Returns the memory used by a queue, excluding its jobs, in bytes.
pub(crate) fn queue_memory_bytes(name: &TopicName, owner: Option<&WorkOwner>) -> usize {
    QUEUE_BYTES + name.as_str().len() + owner.map_or(0, WorkOwner::size_bytes)
}

fn finished_memory_bytes(id: &JobId) -> usize {
    FINISHED_BYTES.saturating_add(id.as_str().len())
}

/// Removes the records of a large body.
pub(crate) fn remove_chunks(context: &mut QueueContext, body: &JobBody) {
    if let JobBody::Stored(stored) = body {
        for chunk in stored.chunks() {
            context.record(JobRecord::Chunk(chunk, ChunkState::Removed));
        }
    }
}
