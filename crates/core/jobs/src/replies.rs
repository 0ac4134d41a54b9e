//! The results of requests.

use std::sync::Arc;

use access::WorkOwner;
use common::TopicName;

use crate::{JobBody, JobId, JobPlace, JobState, PartitionCounts, QueueSettings, Schedule};

/// The state of a job after a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobStatus {
    pub id: JobId,
    pub state: JobState,
    /// The time of the next attempt, in ms since 1970. `None` if there is none.
    pub run_at_ms: Option<i64>,
    /// Whether the request created the job.
    pub is_new: bool,
}

/// A leased job.
#[derive(Debug, Clone, PartialEq)]
pub struct TakenJob {
    pub id: JobId,
    pub body: JobBody,
    pub priority: u8,
    /// The number of this attempt, starting at 1.
    pub attempt: u32,
    pub max_attempts: u32,
    /// When the job was enqueued, in ms since 1970.
    pub enqueued_ms: i64,
    /// The error of the last failed attempt.
    pub error: Option<Arc<str>>,
    /// When the lease expires, in ms since 1970.
    pub lease_ends_ms: i64,
    /// The time of the first attempt in ms since 1970, and the sequence number.
    pub due: (i64, u64),
    /// See [`JobContent::order_key`](crate::JobContent::order_key).
    pub order_key: Option<u64>,
    /// If an earlier job with the same order key waits for another attempt, the time of that
    /// attempt in ms since 1970.
    pub blocked_until_ms: Option<i64>,
    /// The numbers of partitions at the first attempt of a delivery.
    pub partitions: Option<PartitionCounts>,
    /// Whether an earlier reply for the same lease has contained the job.
    pub is_repeated: bool,
}

/// The result of an acknowledgement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AckedJobs {
    /// The number of acknowledged jobs.
    pub acknowledged: usize,
    /// The number of jobs that the worker still holds.
    pub left: usize,
    /// When the lease expires, in ms since 1970. `None` if the worker has no jobs.
    pub lease_ends_ms: Option<i64>,
    /// Jobs that were deleted while the worker held them.
    pub cancelled: Vec<JobId>,
    /// Jobs that other workers may have taken, because the lease had expired.
    pub lost: Vec<JobId>,
}

/// The jobs that were redriven.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RedrivenJobs {
    pub jobs: Vec<JobId>,
    /// Whether more dead jobs match. Repeat the request to redrive them.
    pub has_more: bool,
}

/// A queue.
#[derive(Debug, Clone, PartialEq)]
pub struct QueueDescription {
    pub name: TopicName,
    pub settings: QueueSettings,
    /// The user for whom a delay topic's queue delivers records.
    pub owner: Option<Arc<WorkOwner>>,
    /// Why a delay topic's queue cannot read or deliver records now.
    pub pause_reason: Option<String>,
    /// The number of jobs in each state.
    pub counts: JobCounts,
    /// The number of workers that are waiting for jobs.
    pub waiting_workers: usize,
    /// The number of leases that hold jobs.
    pub leases: usize,
    /// When the oldest ready job became ready, in ms since 1970.
    pub ready_since_ms: Option<i64>,
    /// The number of jobs that were enqueued in the last minute.
    pub enqueued: u64,
    /// The number of jobs that were finished in the last minute.
    pub done: u64,
    /// The number of failed attempts in the last minute.
    pub failed: u64,
}

/// A job.
#[derive(Debug, Clone, PartialEq)]
pub struct JobDescription {
    pub id: JobId,
    pub state: JobState,
    /// The remaining fields. `None` if the job has ended.
    pub details: Option<JobDetails>,
}

/// The details of a job that has not ended.
#[derive(Debug, Clone, PartialEq)]
pub struct JobDetails {
    pub body: JobBody,
    pub priority: u8,
    /// The number of attempts, including the current one.
    pub attempt: u32,
    pub max_attempts: u32,
    /// When the job was enqueued, in ms since 1970.
    pub enqueued_ms: i64,
    /// When the next attempt is due, in ms since 1970, if the job is ready or scheduled.
    pub run_at_ms: Option<i64>,
    /// When the lease expires, in ms since 1970, if a worker holds the job.
    pub lease_ends_ms: Option<i64>,
    /// The time at which the job expires, in ms since 1970.
    pub expires_ms: Option<i64>,
    /// The last error.
    pub error: Option<Arc<str>>,
    /// The time of the last error, in ms since 1970.
    pub failed_ms: Option<i64>,
}

/// A page of jobs.
#[derive(Debug, Clone, PartialEq)]
pub struct JobPage {
    pub jobs: Vec<JobDescription>,
    /// The sort key after which the next page starts. `None` on the last page.
    pub next: Option<JobPlace>,
}

/// The number of jobs in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JobCounts {
    /// Jobs that are waiting for a worker.
    pub ready: usize,
    /// Jobs that are not yet due.
    pub scheduled: usize,
    /// Jobs that are leased to a worker.
    pub taken: usize,
    /// Jobs whose final attempt has failed.
    pub dead: usize,
}

/// A schedule with its state.
#[derive(Debug, Clone, PartialEq)]
pub struct ScheduleDescription {
    pub name: JobId,
    pub schedule: Schedule,
    /// Why the schedule cannot enqueue a job now.
    pub pause_reason: Option<String>,
}
