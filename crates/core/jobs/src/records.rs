//! The records of one partition of `__jobs`.
//!
//! A job has up to two records. The first stores its content until the job ends. The second stores
//! its progress, and is written on each change. Changing the content writes both records, so the
//! content always comes first in the log, even after compaction.

use std::sync::Arc;

use access::WorkOwner;
use bytes::Bytes;
use common::{Fnv1a, Offset, TopicId, TopicName, pool::Owner};
use uuid::Uuid;

use crate::{JobId, QueueSettings, Recurrence};

/// The approximate size of a record without its id, body, error and owner, in bytes.
const RECORD_BYTES: usize = 128;

/// The key that identifies a job or a schedule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobKey {
    pub queue: TopicName,
    /// The id within the queue.
    pub id: JobId,
}

/// A record with its key and value. A value of `None` removes the entry.
#[derive(Debug, Clone, PartialEq)]
pub enum JobRecord {
    Queue(TopicName, Option<StoredQueue>),
    /// The content of a job. `None`: the job has ended.
    Job(JobKey, Option<StoredJob>),
    Progress(JobKey, Option<JobProgress>),
    Schedule(JobKey, Option<Schedule>),
    /// The next offset that a queue reads from a delay topic.
    Position(TopicName, SourcePartition, Option<Offset>),
    /// A part of a large body. The state machine only removes these records.
    Chunk(BodyChunk, ChunkState),
}

impl JobRecord {
    /// Returns the approximate size in the log, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        let variable = match self {
            Self::Job(key, Some(StoredJob::Active(job))) => key.id.as_str().len() + job.body.inline_bytes(),
            Self::Schedule(key, Some(schedule)) => schedule.variable_bytes(&key.id),
            Self::Job(key, _) | Self::Progress(key, _) | Self::Schedule(key, _) => key.id.as_str().len(),
            Self::Queue(..) | Self::Position(..) | Self::Chunk(..) => 0,
        };
        RECORD_BYTES + variable + self.error_bytes()
    }

    /// Returns the size of the error message in the record, in bytes.
    pub(crate) fn error_bytes(&self) -> usize {
        match self {
            Self::Progress(_, Some(JobProgress { failure: Some(failure), .. })) => failure.error.len(),
            _ => 0,
        }
    }
}

/// A queue in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredQueue {
    /// Jobs with a lower number belong to a deleted queue with the same name.
    pub number: u64,
    pub settings: QueueSettings,
    /// The user who last set the target, or else the creator. `None` for the cluster itself.
    pub owner: Option<Arc<WorkOwner>>,
}

/// A job in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredJob {
    /// The job has not ended.
    Active(JobContent),
    /// The job has ended. Its id is remembered for a while, so that a repeated request does not
    /// enqueue it again.
    Finished(FinishedJob),
}

impl StoredJob {
    /// Returns the job's sequence number.
    pub(crate) fn number(&self) -> u64 {
        match self {
            Self::Active(content) => content.number,
            Self::Finished(finished) => finished.number,
        }
    }
}

/// The content of a job. Only producers change it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobContent {
    /// The sequence number, which reflects enqueue order. It is unique within the partition.
    pub number: u64,
    pub body: JobBody,
    /// The priority, from 0 to 9. Higher priorities run first.
    pub priority: u8,
    /// When the job was enqueued, in ms since 1970.
    pub enqueued_ms: i64,
    /// The time of the first attempt, in ms since 1970.
    pub run_at_ms: i64,
    /// The job is dropped if no worker has taken it by this time, in ms since 1970.
    pub expires_ms: Option<i64>,
    /// Overrides the queue's setting.
    pub max_attempts: Option<u32>,
    /// The hash of a delayed record's key. Jobs with equal hashes do not overtake each other.
    pub order_key: Option<u64>,
    /// The party that is charged for the job's memory.
    pub owner: Owner,
}

/// The body of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobBody {
    /// A small body, which is kept in memory.
    Inline(Bytes),
    /// A large body, which is stored as separate records.
    Stored(StoredBody),
}

impl JobBody {
    pub fn size_bytes(&self) -> u64 {
        match self {
            Self::Inline(bytes) => u64::try_from(bytes.len()).unwrap_or(u64::MAX),
            Self::Stored(stored) => stored.size_bytes,
        }
    }

    /// Returns the size in memory, in bytes.
    pub(crate) fn inline_bytes(&self) -> usize {
        match self {
            Self::Inline(bytes) => bytes.len(),
            Self::Stored(_) => 0,
        }
    }

    /// Returns a hash that is the same in all versions.
    pub(crate) fn digest(&self) -> u64 {
        match self {
            Self::Inline(bytes) => Fnv1a::default().bytes(bytes).value(),
            Self::Stored(stored) => stored.digest,
        }
    }

    /// Whether two bodies have the same content.
    pub(crate) fn has_content_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Inline(one), Self::Inline(other)) => one == other,
            (Self::Stored(one), Self::Stored(other)) => {
                (one.size_bytes, one.digest) == (other.size_bytes, other.digest)
            }
            _ => false,
        }
    }
}

/// A large body. Its parts are records in the same partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBody {
    /// The upload id, which is part of each record's key.
    pub upload: Uuid,
    pub size_bytes: u64,
    /// A hash of the body.
    pub digest: u64,
    /// The offsets of the records.
    pub offsets: Arc<[Offset]>,
}

impl StoredBody {
    /// Returns the parts of the body.
    pub fn chunks(&self) -> impl Iterator<Item = BodyChunk> + use<> {
        let upload = self.upload;
        let count = u32::try_from(self.offsets.len()).unwrap_or(u32::MAX);
        (0..count).map(move |index| BodyChunk { upload, index })
    }
}

/// A part of a large body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BodyChunk {
    pub upload: Uuid,
    /// The index of this part within the body.
    pub index: u32,
}

/// Whether the record of a [`BodyChunk`] has data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChunkState {
    /// The record contains data.
    Present,
    /// The record is a tombstone.
    Removed,
}

/// The id of a lease. The client or its broker chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobLease(pub Uuid);

/// The progress of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobProgress {
    pub phase: JobPhase,
    /// When the job became or will become ready, in ms since 1970.
    pub run_at_ms: i64,
    /// The number of attempts, including the current one.
    pub attempt: u32,
    /// The last lease. After it has expired, its worker can still acknowledge the job until another
    /// worker takes it.
    pub lease: Option<JobLease>,
    /// The last failure.
    pub failure: Option<JobFailure>,
    /// The numbers of partitions at the first attempt to deliver a delayed record.
    pub partitions: Option<PartitionCounts>,
}

/// The numbers from which a delayed record's partition follows. Each attempt must use the same
/// ones, because only that partition recognizes a duplicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionCounts {
    pub delay_topic: usize,
    pub target: usize,
    /// The target. The numbers do not apply to another one.
    pub target_id: TopicId,
}

/// The phase of a job that has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobPhase {
    /// The job is scheduled or ready.
    Waiting,
    /// The job is leased to a worker.
    Taken {
        /// When the lease expires, in ms since 1970.
        ends_ms: i64,
        /// The length of the lease, in ms. It limits the lease if `ends_ms` comes from a clock that
        /// was ahead.
        length_ms: i64,
    },
    /// The final attempt has failed. The job is kept until it is redriven or deleted.
    Dead,
}

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobFailure {
    /// When the attempt failed, in ms since 1970.
    pub at_ms: i64,
    /// The error that the worker reported.
    pub error: Arc<str>,
}

/// A job that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinishedJob {
    /// The job's sequence number.
    pub number: u64,
    pub result: JobResult,
    /// When the job ended, in ms since 1970.
    pub finished_ms: i64,
    /// The hash of the body, which distinguishes a retry from another job with the same id. Absent
    /// in older backups.
    pub digest: Option<u64>,
    /// The last lease. Its worker can repeat the acknowledgement.
    pub lease: Option<JobLease>,
    /// The party that is charged for the memory of the id.
    pub owner: Owner,
}

/// How a job ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobResult {
    /// A worker has acknowledged it.
    Done,
    /// It was deleted.
    Cancelled,
    /// It was not taken in time.
    Expired,
}

/// A partition of a delay topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourcePartition {
    /// The topic id. A recreated topic has a different id.
    pub topic_id: TopicId,
    pub partition: i32,
}

/// A schedule.
#[derive(Debug, Clone, PartialEq)]
pub struct Schedule {
    /// The sequence number, which is unique within the partition.
    pub number: u64,
    /// The interval or cron expression.
    pub recurrence: Recurrence,
    /// The body of each job.
    pub body: Bytes,
    /// The priority of each job.
    pub priority: u8,
    /// Overrides the queue's setting.
    pub max_attempts: Option<u32>,
    /// When the next job is due, in ms since 1970.
    pub next_ms: i64,
    /// The user who has written the schedule. `None` for the cluster itself.
    pub owner: Option<Arc<WorkOwner>>,
}

impl Schedule {
    /// Returns the size of the name, the body and the owner, in bytes.
    pub(crate) fn variable_bytes(&self, name: &JobId) -> usize {
        name.as_str().len() + self.body.len() + self.owner.as_deref().map_or(0, WorkOwner::size_bytes)
    }
}
