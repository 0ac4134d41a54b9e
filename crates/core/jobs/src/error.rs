//! Errors returned by queue requests.

use std::time::Duration;

use common::pool::Owner;
use thiserror::Error;

use crate::JobId;

/// The reason why a request to a queue is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum JobsError {
    #[error("the queue does not exist")]
    UnknownQueue,
    /// The job does not exist, or it ended and is no longer remembered.
    #[error("the job does not exist")]
    UnknownJob,
    #[error("the schedule does not exist")]
    UnknownSchedule,
    /// The job is neither ready nor scheduled.
    #[error(
        "only ready or scheduled jobs can be changed, and delayed records only before their first attempt"
    )]
    NotWaiting,
    /// The job is done or has expired, so it cannot be canceled.
    #[error("job `{id}` {reason}, so it can no longer be canceled")]
    HasEnded {
        id: JobId,
        /// How the job has ended.
        reason: &'static str,
    },
    /// The job has ended, and a later record of the delay topic had the same id.
    #[error(
        "job `{id}` has already ended, but a later record with this id is now job `{later}`; \
         cancel that job"
    )]
    IdReused {
        /// The job that has ended.
        id: JobId,
        /// The job of the later record.
        later: JobId,
    },
    #[error("a job with this id but a different body already exists or has just ended; use another id")]
    JobExists,
    /// The lease no longer holds any of the jobs.
    #[error("the lease has expired, and its jobs are available to other workers")]
    LeaseExpired,
    #[error(
        "the jobs of {owner} use {held} bytes on this broker, and no more fit into their share of the \
         {max} bytes of `group.coordinator.memory.max.bytes`; finish or delete jobs, or raise the limit"
    )]
    MemoryExhausted {
        /// The party that is charged.
        owner: Owner,
        /// Its memory, in bytes.
        held: usize,
        /// The size of the pool, in bytes.
        max: usize,
    },
    /// The sender has exhausted its `producer_byte_rate`.
    #[error("the quota `producer_byte_rate` is exhausted")]
    QuotaExceeded {
        /// The time after which the request can succeed.
        wait: Duration,
    },
    /// The owner of a schedule or a delay topic was deleted, lacks a permission, or has exhausted a
    /// quota.
    #[error("{0}")]
    Paused(String),
    #[error("{max} workers are already waiting for jobs from this queue, which is the maximum")]
    TooManyWorkers { max: usize },
    /// The request does not match the kind of queue: a worker queue or a delay topic's queue.
    #[error("the queue belongs to a delay topic; write to the topic, and read from its target")]
    Delivers,
    /// A worker queue cannot be converted to a delay topic's queue.
    #[error("the queue has jobs or schedules, so it cannot deliver records; delete them first")]
    HasJobs,
    /// Another broker has already read these records of a delay topic.
    #[error("these records were already read")]
    StalePosition,
}
