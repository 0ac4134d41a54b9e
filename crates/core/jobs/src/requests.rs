//! Queue requests and their replies.

use bytes::Bytes;
use common::{Offset, TopicName, calls};
use uuid::Uuid;

use crate::{
    AckedJobs, JobBody, JobDescription, JobId, JobLease, JobPage, JobPlace, JobState, JobStatus, JobsError,
    PartitionCounts, QueueChanges, QueueDescription, Recurrence, RedrivenJobs, ScheduleDescription,
    SourcePartition, SourcePosition, TakenJob,
};

/// Creates a queue, or changes its settings.
#[derive(Debug, Clone, PartialEq)]
pub struct PutQueue {
    pub queue: TopicName,
    /// The changes. New queues start with the defaults.
    pub changes: QueueChanges,
    /// For the queue of a delay topic: the topic to which its jobs are delivered. The sender
    /// becomes the owner of the delivery.
    pub deliver_to: Option<TopicName>,
}

/// Deletes a queue and all its jobs.
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteQueue {
    pub queue: TopicName,
}

/// Describes queues in the order of their names.
#[derive(Debug, Clone, PartialEq)]
pub struct ListQueues {
    /// List only queues after this one.
    pub after: Option<TopicName>,
    /// The maximum number of queues.
    pub limit: usize,
    pub only_delay_topics: bool,
}

impl ListQueues {
    /// Describes all queues.
    pub const ALL: Self = Self { after: None, limit: usize::MAX, only_delay_topics: false };

    /// Describes the queues of all delay topics.
    pub const DELAY_TOPICS: Self = Self { after: None, limit: usize::MAX, only_delay_topics: true };
}

/// Describes a queue.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeQueue {
    pub queue: TopicName,
}

/// Adds jobs.
#[derive(Debug, Clone, PartialEq)]
pub struct EnqueueJobs {
    pub queue: TopicName,
    /// Whether to create the queue if it does not exist.
    pub creates_queue: bool,
    /// The jobs. The reply has one result for each, in order.
    pub jobs: Vec<NewJob>,
    /// The records of a delay topic that the jobs come from.
    pub source: Option<SourceRange>,
}

/// Takes the first ready jobs. If the request is repeated with the same lease, the reply contains
/// the same jobs. A delivery also gets further ones.
#[derive(Debug, Clone, PartialEq)]
pub struct TakeJobs {
    pub queue: TopicName,
    /// The lease id, which is unique to this request.
    pub lease: JobLease,
    /// The maximum number of jobs, at least 1.
    pub jobs_max: usize,
    /// The duration of the lease, in ms.
    pub lease_ms: i64,
    /// Whether to hold the reply until a job is ready or [`StopWaiting`] arrives.
    pub waits: bool,
    /// For a delivery, the topic to which the jobs are written. It must be the queue's target.
    pub deliver_to: Option<TopicName>,
    /// For a delivery, the current numbers of partitions. `None` if the target does not exist.
    pub partitions: Option<PartitionCounts>,
}

/// Ends a waiting [`TakeJobs`] request. Its reply is empty, unless jobs have already been leased to
/// it.
#[derive(Debug, Clone, PartialEq)]
pub struct StopWaiting {
    pub queue: TopicName,
    pub lease: JobLease,
}

/// Ends a waiting [`TakeJobs`] request, and releases the jobs that the worker never received.
#[derive(Debug, Clone, PartialEq)]
pub struct ReturnJobs {
    pub queue: TopicName,
    pub lease: JobLease,
}

/// Acknowledges jobs as done.
#[derive(Debug, Clone, PartialEq)]
pub struct AckJobs {
    pub queue: TopicName,
    pub lease: JobLease,
    /// The finished jobs. `None`: all jobs of the lease.
    pub jobs: Option<Vec<JobId>>,
    /// How to treat the other jobs in the lease.
    pub others: OtherJobs,
}

/// Reports failed attempts.
#[derive(Debug, Clone, PartialEq)]
pub struct FailJobs {
    pub queue: TopicName,
    pub lease: JobLease,
    /// The failed jobs. `None`: all jobs of the lease.
    pub jobs: Option<Vec<JobId>>,
    pub error: String,
    /// The delay before the next attempt, in ms. `None` uses the queue's back-off.
    pub retry_in_ms: Option<i64>,
    /// Whether to mark the jobs as dead instead of retrying them.
    pub is_final: bool,
}

/// Changes a ready or scheduled job. Fields that are `None` are left unchanged.
#[derive(Debug, Clone, PartialEq)]
pub struct ChangeJob {
    pub queue: TopicName,
    pub id: JobId,
    /// The priority, from 0 to 9.
    pub priority: Option<u8>,
    /// The time of the next attempt.
    pub start: Option<JobStart>,
    /// The job is dropped if no worker has taken it by this time, in ms since 1970.
    pub expires_ms: Option<i64>,
}

/// Deletes a job.
#[derive(Debug, Clone, PartialEq)]
pub struct CancelJob {
    pub queue: TopicName,
    pub id: JobId,
}

/// Describes a job.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeJob {
    pub queue: TopicName,
    pub id: JobId,
}

/// Lists jobs in the order in which workers take them.
#[derive(Debug, Clone, PartialEq)]
pub struct ListJobs {
    pub queue: TopicName,
    /// List only jobs in this state.
    pub state: Option<JobState>,
    /// The maximum number of jobs.
    pub limit: usize,
    /// List only jobs after this sort key.
    pub after: Option<JobPlace>,
}

/// Redrives dead jobs.
#[derive(Debug, Clone, PartialEq)]
pub struct RedriveJobs {
    pub queue: TopicName,
    /// Redrive only these jobs.
    pub jobs: Option<Vec<JobId>>,
    /// Redrive only jobs whose last error contains this text.
    pub error_contains: Option<String>,
    /// The maximum number of jobs.
    pub limit: usize,
    /// The number of jobs that become ready per second. `None`: all at once.
    pub per_second: Option<u32>,
    /// The delay before the first job, in ms.
    pub delay_ms: i64,
    /// Whether to list the jobs without redriving them.
    pub is_dry_run: bool,
}

/// Announces the records of a large body. If no job refers to the body in time, they are removed.
#[derive(Debug, Clone, PartialEq)]
pub struct BeginUpload {
    /// The upload id, which is part of each record's key.
    pub upload: Uuid,
    /// The number of records.
    pub chunks: u32,
}

/// Creates or replaces a schedule. The sender becomes its owner.
#[derive(Debug, Clone, PartialEq)]
pub struct PutSchedule {
    pub queue: TopicName,
    pub name: JobId,
    /// The interval or cron expression.
    pub recurrence: Recurrence,
    /// The body of each job.
    pub body: Bytes,
    /// The priority of each job.
    pub priority: u8,
    /// Overrides the queue's setting.
    pub max_attempts: Option<u32>,
}

/// Deletes a schedule. Jobs that it has already enqueued are kept.
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteSchedule {
    pub queue: TopicName,
    pub name: JobId,
}

/// Lists the schedules of a queue.
#[derive(Debug, Clone, PartialEq)]
pub struct ListSchedules {
    pub queue: TopicName,
    /// List only schedules whose names sort after this one.
    pub after: Option<JobId>,
    /// The maximum number of schedules.
    pub limit: usize,
}

/// Returns how many records a queue can read from its delay topic now, or why it must wait.
#[derive(Debug, Clone, PartialEq)]
pub struct CountReadable {
    pub queue: TopicName,
}

/// Returns the positions of a queue in all topics that it has read.
#[derive(Debug, Clone, PartialEq)]
pub struct FetchPositions {
    pub queue: TopicName,
}

/// A new job.
#[derive(Debug, Clone, PartialEq)]
pub struct NewJob {
    /// The job id. If a job with this id already exists, it is not enqueued again.
    pub id: JobId,
    pub body: JobBody,
    /// The priority, from 0 to 9. Higher priorities run first.
    pub priority: u8,
    /// The time of the first attempt.
    pub start: JobStart,
    /// The job is dropped if no worker has taken it by this time, in ms since 1970.
    pub expires_ms: Option<i64>,
    /// Overrides the queue's setting.
    pub max_attempts: Option<u32>,
    /// See [`JobContent::order_key`](crate::JobContent::order_key).
    pub order_key: Option<u64>,
}

/// The time of the first attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobStart {
    /// After a delay in ms.
    After(i64),
    /// At a time in ms since 1970.
    At(i64),
}

impl JobStart {
    /// Returns the start time in ms since 1970. A time in the past is replaced with `now_ms`.
    pub(crate) fn time_ms(self, now_ms: i64) -> i64 {
        match self {
            Self::After(ms) => now_ms.saturating_add(ms),
            Self::At(ms) => ms.max(now_ms),
        }
    }
}

/// The records of a delay topic that a request enqueues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceRange {
    pub partition: SourcePartition,
    /// The offset from which the records were read. `None` if the queue had no position.
    pub from: Option<Offset>,
    /// The offset at which the next read starts.
    pub to: Offset,
}

/// How an acknowledgement affects the other jobs in the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherJobs {
    /// The worker keeps them.
    Keep,
    /// Other workers can take them immediately.
    Release,
    /// Their lease is extended to this many ms from now.
    Extend(i64),
}

calls! {
    PutQueue => Result<QueueDescription, JobsError>,
    DeleteQueue => Result<(), JobsError>,
    ListQueues => Vec<QueueDescription>,
    DescribeQueue => Result<QueueDescription, JobsError>,
    EnqueueJobs => Result<Vec<Result<JobStatus, JobsError>>, JobsError>,
    TakeJobs => Result<Vec<TakenJob>, JobsError>,
    StopWaiting => (),
    ReturnJobs => (),
    AckJobs => Result<AckedJobs, JobsError>,
    FailJobs => Result<Vec<JobStatus>, JobsError>,
    ChangeJob => Result<JobStatus, JobsError>,
    CancelJob => Result<(), JobsError>,
    DescribeJob => Result<JobDescription, JobsError>,
    ListJobs => Result<JobPage, JobsError>,
    RedriveJobs => Result<RedrivenJobs, JobsError>,
    BeginUpload => (),
    PutSchedule => Result<ScheduleDescription, JobsError>,
    DeleteSchedule => Result<(), JobsError>,
    ListSchedules => Result<Vec<ScheduleDescription>, JobsError>,
    CountReadable => Result<usize, JobsError>,
    FetchPositions => Result<Vec<SourcePosition>, JobsError>,
}
