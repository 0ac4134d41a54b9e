//! Job queues: the state machine for one partition of `__jobs`.
//!
//! This crate is pure: it uses no log, network or clock. [`Jobs`] takes a [`Request`] and the
//! current time, changes its state immediately, and returns a [`JobsDecision`]. Replies wait until
//! the records are committed, so a client never learns of a change that can still be lost.
//!
//! - `requests.rs` and `replies.rs` are the interface, and `dispatch.rs` connects them.
//! - `queue.rs` holds a queue's jobs and their indexes, and `job.rs` defines the job order.
//! - `enqueue.rs`, `take.rs` and `settle.rs` follow a job from its producer to its end.
//! - `owners.rs` checks the permissions and quotas of users, and `memory.rs` their shares.
//! - `tick.rs` handles timers, and `load.rs` rebuilds the state after a failover.
//! - `tests.rs` checks random histories, including failovers, against a simple model.

mod context;
mod cron;
mod dispatch;
mod enqueue;
mod error;
mod id;
mod inspect;
mod job;
mod jobs;
mod load;
mod manage;
mod memory;
mod owner_rules;
mod owners;
mod queue;
mod rates;
mod records;
mod recurrence;
mod replayed;
mod replies;
mod requests;
mod schedule;
mod settings;
mod settle;
mod take;
#[cfg(test)]
mod tests;
mod tick;
mod unread;
mod waiting;

pub use context::JobsDecision;
pub use cron::{CronExpression, InvalidCron};
pub use error::JobsError;
pub use id::JobId;
pub use job::{JobPlace, JobState};
pub use jobs::Jobs;
pub use owner_rules::{OwnerRules, Throttled};
pub use records::{
    BodyChunk, ChunkState, FinishedJob, JobBody, JobContent, JobFailure, JobKey, JobLease, JobPhase,
    JobProgress, JobRecord, JobResult, PartitionCounts, Schedule, SourcePartition, StoredBody, StoredJob,
    StoredQueue,
};
pub use recurrence::Recurrence;
pub use replies::{
    AckedJobs, JobCounts, JobDescription, JobDetails, JobPage, JobStatus, QueueDescription, RedrivenJobs,
    ScheduleDescription, TakenJob,
};
pub use requests::{
    AckJobs, BeginUpload, Call, CancelJob, ChangeJob, CountReadable, DeleteQueue, DeleteSchedule,
    DescribeJob, DescribeQueue, EnqueueJobs, FailJobs, FetchPositions, JobStart, ListJobs, ListQueues,
    ListSchedules, NewJob, OtherJobs, PutQueue, PutSchedule, RedriveJobs, Reply, Request, ReturnJobs,
    SourceRange, StopWaiting, TakeJobs,
};
pub use settings::{QueueChanges, QueueSettings};
pub use unread::{SourcePosition, UnreadRecords};
