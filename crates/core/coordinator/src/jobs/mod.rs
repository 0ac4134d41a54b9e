//! Job queues: the state machine for one partition of `__jobs`.
//!
//! [`Jobs`] follows the conventions of the other coordinators: it takes a [`Request`] and the
//! current time, changes its state immediately, and returns a [`JobsDecision`]. Replies wait until
//! the records are committed, so a client never learns of a change that can still be lost.
//!
//! - `queue.rs` holds a queue's jobs and their indexes, and `job.rs` defines the job order.
//! - `enqueue.rs`, `take.rs` and `settle.rs` follow a job from its producer to its end.
//! - `owners.rs` checks the permissions and quotas of users, and `memory.rs` their shares.
//! - `tick.rs` handles timers, and `load.rs` rebuilds the state after a failover.
//! - `tests.rs` checks random histories, including failovers, against a simple model.

mod context;
mod cron;
mod enqueue;
mod error;
mod inspect;
mod job;
#[expect(clippy::module_inception, reason = "the file defines the type that the module is named after")]
mod jobs;
mod load;
mod manage;
mod memory;
mod owners;
mod queue;
mod rates;
mod records;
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
pub use enqueue::{JobStart, JobStatus, NewJob, SourceRange};
pub use error::JobsError;
pub use inspect::{JobDescription, JobDetails, JobPage, QueueDescription};
pub use job::{JobPlace, JobState};
pub use jobs::Jobs;
pub use manage::RedrivenJobs;
pub use owners::{OwnerRules, Throttled};
pub use queue::JobCounts;
pub use records::{
    BodyChunk, ChunkState, FinishedJob, JobBody, JobContent, JobFailure, JobKey, JobLease, JobPhase,
    JobProgress, JobRecord, JobResult, PartitionCounts, SourcePartition, StoredBody, StoredJob, StoredQueue,
};
pub use requests::{
    AckJobs, BeginUpload, Call, CancelJob, ChangeJob, CountReadable, DeleteQueue, DeleteSchedule,
    DescribeJob, DescribeQueue, EnqueueJobs, FailJobs, FetchPositions, ListJobs, ListQueues, ListSchedules,
    PutQueue, PutSchedule, RedriveJobs, Reply, Request, ReturnJobs, StopWaiting, TakeJobs,
};
pub use schedule::{Recurrence, Schedule, ScheduleDescription};
pub use settings::{QueueChanges, QueueSettings};
pub use settle::{AckedJobs, OtherJobs};
pub use take::TakenJob;
pub use unread::{SourcePosition, UnreadRecords};
