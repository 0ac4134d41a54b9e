//! Job queues. Any HTTP client can enqueue jobs and work on them, through any broker.

use std::fmt;

use common::{BrokerId, TopicName};
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{Error as _, SeqAccess, Visitor},
};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::{Problem, groups::GroupExplanation, records::JsonBytes};

/// Maximum priority of a job.
pub const PRIORITY_MAX: u8 = 9;

/// Maximum number of jobs in any request other than an enqueue request.
pub const JOBS_MAX: usize = 1_000;

/// Maximum number of jobs in an enqueue request.
pub const NEW_JOBS_MAX: usize = 100_000;

/// Maximum length of a job id in bytes.
pub const JOB_ID_BYTES_MAX: usize = 200;

/// Maximum length of an error message in bytes. Longer ones are truncated.
pub const ERROR_BYTES_MAX: usize = 4_096;

/// Allowed durations of a lease in ms.
pub const LEASE_MS: std::ops::RangeInclusive<i64> = 100..=43_200_000;

/// Maximum delay of a job in ms: ten years.
pub const DELAY_MS_MAX: i64 = 315_360_000_000;

/// `PUT /api/v1/queues/{queue}`. Omitted settings are left unchanged. New queues start with the
/// defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PutQueueRequest {
    /// A job is dead after this many attempts: 1 to 1,000. Default: 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u32>,
    /// Delay after a failed attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// Head start in ms for each priority level: a job overtakes jobs of the next lower priority
    /// that are at most this much older. Default: 60,000. With 0, priorities have no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aging_ms: Option<i64>,
    /// Whether jobs with a higher priority always come first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<bool>,
    /// Whether the queue is paused. Workers receive no jobs from a paused queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
    /// Makes the topic with the queue's name a delay topic: its records are written to the topic
    /// given here when they are due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub deliver_to: Option<TopicName>,
}

/// The delay after a failed attempt. It doubles with each attempt, plus up to 20 % of random
/// jitter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backoff {
    /// Delay after the first attempt in ms. Default: 1,000.
    pub first_ms: i64,
    /// Maximum delay in ms. Default: 3,600,000.
    pub max_ms: i64,
}

/// A job queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueueInfo {
    /// Name of the queue.
    pub name: String,
    /// Jobs that are waiting for a worker.
    pub ready: usize,
    /// Jobs that are not yet due.
    pub scheduled: usize,
    /// Jobs that are leased to a worker.
    pub taken: usize,
    /// Jobs whose last attempt has failed.
    pub dead: usize,
    /// When the oldest ready job became ready, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_since: Option<i64>,
    /// Workers that are waiting for jobs.
    pub waiting_workers: usize,
    /// Workers that hold jobs. Each lease counts as one worker.
    #[serde(default)]
    pub busy_workers: usize,
    /// Event counts for the last minute.
    pub last_minute: JobRates,
    /// A job is dead after this many attempts.
    pub max_attempts: u32,
    /// Delay after a failed attempt.
    pub backoff: Backoff,
    /// Head start in ms for each priority level: a job overtakes jobs of the next lower priority
    /// that are at most this much older.
    pub aging_ms: i64,
    /// Whether jobs with a higher priority always come first.
    pub strict: bool,
    /// Whether the queue is paused. Workers receive no jobs from a paused queue.
    pub paused: bool,
    /// The topic to which the records of a delay topic are written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub deliver_to: Option<TopicName>,
    /// The user who has set `deliverTo`, and whose permissions and quotas the deliveries need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Why the queue cannot read or deliver the records of its delay topic now. It continues when
    /// the cause is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_reason: Option<String>,
    /// Id of the broker that owns the queue.
    pub broker_id: BrokerId,
    /// Whether the workers keep up, and the reason if they do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<GroupExplanation>,
}

/// Parameters of `GET /api/v1/queues`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct QueuesQuery {
    /// Return only queues whose names sort after this one.
    #[param(value_type = Option<String>)]
    pub after: Option<TopicName>,
}

/// Event counts for the last minute. They are reset when another broker takes over the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobRates {
    /// Jobs that were enqueued.
    pub enqueued: u64,
    /// Jobs that workers have finished.
    pub done: u64,
    /// Failed attempts.
    pub failed: u64,
}

/// `POST /api/v1/queues/{queue}/jobs`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EnqueueRequest {
    /// The jobs: 1 to 100,000.
    #[serde(deserialize_with = "new_jobs")]
    pub jobs: Vec<NewJob>,
}

/// Reads a list of new jobs. A parsed job can take many times the memory of its JSON text, so the
/// limit is enforced during parsing.
fn new_jobs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NewJob>, D::Error> {
    struct NewJobs;

    impl<'de> Visitor<'de> for NewJobs {
        type Value = Vec<NewJob>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a list of at most {NEW_JOBS_MAX} jobs")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<NewJob>, A::Error> {
            let mut jobs = Vec::new();
            while let Some(job) = list.next_element()? {
                if jobs.len() >= NEW_JOBS_MAX {
                    return Err(A::Error::custom(format!("more than {NEW_JOBS_MAX} jobs; split the list")));
                }
                jobs.push(job);
            }
            Ok(jobs)
        }
    }

    deserializer.deserialize_seq(NewJobs)
}

/// A new job.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewJob {
    /// The body: any JSON value, text, or `{"base64": "..."}`.
    #[schema(value_type = serde_json::Value)]
    pub body: JsonBytes,
    /// The id. A repeated request with the same id does not enqueue the job again. Default: a UUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Priority from 0 to 9. Higher priorities run first. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// When the first attempt is due, in Unix milliseconds. Default: now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_at: Option<i64>,
    /// Delay before the first attempt, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<i64>,
    /// The job is dropped if no worker has taken it by this time, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<i64>,
    /// Maximum number of attempts. Default: the queue's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u32>,
}

impl NewJob {
    /// Returns the options of the job.
    pub fn options(&self) -> JobOptions {
        JobOptions {
            priority: self.priority,
            run_at: self.run_at,
            delay_ms: self.delay_ms,
            expires_at: self.expires_at,
            max_attempts: self.max_attempts,
        }
    }
}

/// The fields shared by both requests that enqueue jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JobOptions {
    /// See [`NewJob::priority`].
    pub priority: Option<u8>,
    /// See [`NewJob::run_at`].
    pub run_at: Option<i64>,
    /// See [`NewJob::delay_ms`].
    pub delay_ms: Option<i64>,
    /// See [`NewJob::expires_at`].
    pub expires_at: Option<i64>,
    /// See [`NewJob::max_attempts`].
    pub max_attempts: Option<u32>,
}

/// `PATCH /api/v1/queues/{queue}/jobs/{id}`. Omitted fields are left unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PatchJobRequest {
    /// Priority from 0 to 9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Time of the next attempt in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_at: Option<i64>,
    /// Delay before the next attempt, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<i64>,
    /// The job is dropped if no worker has taken it by this time, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<i64>,
}

/// Parameters of requests that enqueue jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EnqueueQuery {
    /// Create the queue if it does not exist.
    #[serde(default)]
    #[param(required = false)]
    pub create: bool,
}

/// Parameters of `PUT /api/v1/queues/{queue}/jobs/{id}`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct PutJobQuery {
    /// Create the queue if it does not exist.
    #[serde(default)]
    #[param(required = false)]
    pub create: bool,
    /// Priority from 0 to 9. Higher priorities run first.
    pub priority: Option<u8>,
    /// When the first attempt is due, in Unix milliseconds.
    pub run_at: Option<i64>,
    /// Delay before the first attempt, in ms.
    pub delay_ms: Option<i64>,
    /// The job is dropped if no worker has taken it by this time, in Unix milliseconds.
    pub expires_at: Option<i64>,
    /// Maximum number of attempts.
    pub max_attempts: Option<u32>,
}

impl PutJobQuery {
    /// Returns the options of the job.
    pub fn options(&self) -> JobOptions {
        JobOptions {
            priority: self.priority,
            run_at: self.run_at,
            delay_ms: self.delay_ms,
            expires_at: self.expires_at,
            max_attempts: self.max_attempts,
        }
    }
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum JobState {
    /// The job is waiting for a worker.
    Ready,
    /// The job is not yet due.
    Scheduled,
    /// The job is leased to a worker.
    Taken,
    /// The last attempt has failed. The job is kept until it is redriven or deleted.
    Dead,
    /// A worker has finished the job. Its id is remembered for five minutes.
    Done,
    /// The job was deleted. Its id is remembered for five minutes.
    Cancelled,
    /// The job expired before a worker took it. Its id is remembered for five minutes.
    Expired,
}

/// The result for one job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum JobOutcome {
    /// The job exists.
    Accepted(JobStatus),
    /// The job was refused.
    Problem {
        /// The reason.
        problem: Box<Problem>,
    },
}

/// The state of a job after a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobStatus {
    /// The id.
    pub id: String,
    /// The state.
    pub state: JobState,
    /// Time of the next attempt in Unix milliseconds, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_at: Option<i64>,
}

/// `POST /api/v1/queues/{queue}/take`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TakeRequest {
    /// Maximum number of jobs: 1 to 1,000.
    #[serde(default = "one")]
    pub max_jobs: usize,
    /// Maximum time to wait for a job, in ms: 0 to 60,000.
    #[serde(default)]
    pub max_wait_ms: u64,
    /// Duration of the lease in ms: 100 to 43,200,000 (12 hours).
    #[serde(default = "lease_ms")]
    pub lease_ms: i64,
    /// Id of the lease. A repeated request with the same id returns the same jobs. Default: a new
    /// UUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Uuid>,
}

impl Default for TakeRequest {
    fn default() -> Self {
        Self { max_jobs: one(), max_wait_ms: 0, lease_ms: lease_ms(), lease: None }
    }
}

fn one() -> usize {
    1
}

fn lease_ms() -> i64 {
    60_000
}

/// Leased jobs.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TakeResponse {
    /// Id of the lease. Absent if no jobs were taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Uuid>,
    /// When the lease expires, in Unix milliseconds. Absent if no jobs were taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ends_at: Option<i64>,
    /// The jobs.
    pub jobs: Vec<TakenJob>,
}

/// A leased job.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TakenJob {
    /// The id.
    pub id: String,
    /// The body. Absent if it is larger than 64 KiB: in that case, fetch it from `/jobs/{id}/body`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub body: Option<JsonBytes>,
    /// Size of the body in bytes.
    pub body_bytes: u64,
    /// The priority.
    pub priority: u8,
    /// Number of this attempt, starting at 1.
    pub attempt: u32,
    /// Maximum number of attempts.
    pub max_attempts: u32,
    /// When the job was enqueued, in Unix milliseconds.
    pub enqueued_at: i64,
    /// Error of the last failed attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// `POST /api/v1/queues/{queue}/ack`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AckJobsRequest {
    /// Id of the lease.
    pub lease: Uuid,
    /// Ids of the finished jobs. Default: none with `release` or `leaseMs`, otherwise all jobs of
    /// the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<String>>,
    /// Whether to release the lease's remaining jobs, so that other workers can take them
    /// immediately.
    #[serde(default)]
    pub release: bool,
    /// New lease duration for the remaining jobs, in ms from now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<i64>,
}

/// The result of an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AckJobsResponse {
    /// Number of finished jobs.
    pub acknowledged: usize,
    /// Number of jobs that the worker still holds.
    pub left: usize,
    /// When the lease expires, in Unix milliseconds, if the worker still holds jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ends_at: Option<i64>,
    /// Jobs that were deleted while the worker held them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cancelled: Vec<String>,
    /// Jobs that other workers may have taken because the lease had expired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
}

/// `POST /api/v1/queues/{queue}/fail`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FailJobsRequest {
    /// Id of the lease.
    pub lease: Uuid,
    /// Ids of the failed jobs. Default: all jobs of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<String>>,
    /// Error message.
    #[serde(default)]
    pub error: String,
    /// Delay before the next attempt in ms. Default: the queue's back-off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_in_ms: Option<i64>,
    /// Whether to mark the jobs as dead instead of retrying them.
    #[serde(default)]
    pub dead: bool,
}

/// A job. If it has ended, only the id and the state are present.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobInfo {
    /// The id.
    pub id: String,
    /// The state.
    pub state: JobState,
    /// The body. Absent if it is larger than 64 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub body: Option<JsonBytes>,
    /// Size of the body in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_bytes: Option<u64>,
    /// The priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Number of attempts, including the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u32>,
    /// Maximum number of attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u32>,
    /// When the job was enqueued, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enqueued_at: Option<i64>,
    /// Time of the next attempt in Unix milliseconds, if the job is ready or scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_at: Option<i64>,
    /// When the lease expires, in Unix milliseconds, if a worker holds the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ends_at: Option<i64>,
    /// When the job expires, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<i64>,
    /// Error of the last failed attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Time of the last failed attempt in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<i64>,
}

/// Parameters of `GET /api/v1/queues/{queue}/jobs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct JobsQuery {
    /// Return only jobs in this state: `ready`, `scheduled`, `taken` or `dead`.
    #[param(value_type = Option<String>)]
    pub state: Option<JobState>,
    /// Maximum number of jobs: 1 to 1,000. Default: 100.
    pub limit: Option<usize>,
    /// The `next` value from the previous page.
    pub after: Option<String>,
}

/// A page of jobs, in the order in which workers take them.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobList {
    /// The jobs.
    pub jobs: Vec<JobInfo>,
    /// Value of `after` for the next page. Absent on the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// `POST /api/v1/queues/{queue}/redrive`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = RedriveJobsRequest)]
pub struct RedriveRequest {
    /// Redrive only these jobs. Default: all dead jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<String>>,
    /// Redrive only jobs whose last error contains this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_contains: Option<String>,
    /// Maximum number of jobs that become ready per second: 1 to 100,000. Default: all are
    /// ready immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_second: Option<u32>,
    /// Delay before the first job, in ms. Default: 0. With `perSecond`, use it to schedule the jobs
    /// after those of an earlier request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<i64>,
    /// Whether to list the jobs without redriving them.
    #[serde(default)]
    pub dry_run: bool,
}

/// The dead jobs that were redriven, or would be in a dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RedriveJobsResponse)]
pub struct RedriveResponse {
    /// Ids of the jobs, at most 1,000.
    pub jobs: Vec<String>,
    /// Whether more dead jobs match. Repeat the request to redrive them.
    pub more: bool,
    /// Requested ids whose jobs do not exist, are not dead, or do not match `errorContains`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
}

/// `PUT /api/v1/queues/{queue}/schedules/{name}`. Requires `everyMs` or `cron`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PutScheduleRequest {
    /// Interval in ms, at least 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every_ms: Option<i64>,
    /// Cron expression (minute, hour, day, month, weekday), such as `0 9 * * MON-FRI` or `@daily`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// Time zone of `cron`, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// Body of each job, at most 64 KiB.
    #[schema(value_type = serde_json::Value)]
    pub body: JsonBytes,
    /// Priority of each job.
    #[serde(default)]
    pub priority: u8,
    /// Maximum number of attempts. Default: the queue's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u32>,
}

/// A schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleInfo {
    /// The name. The id of each job is `name@time`.
    pub name: String,
    /// Interval in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every_ms: Option<i64>,
    /// Cron expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// Time zone of `cron`, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// Time of the next job in Unix milliseconds.
    pub next_at: i64,
    /// The user who has written the schedule, and whose permission and quota its jobs need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Why the schedule cannot enqueue a job now. It continues when the cause is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_reason: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_have_a_body_and_options() {
        let text = r#"{"jobs": [{"body": {"to": "ann"}, "priority": 9, "delayMs": 1000}]}"#;
        let request: EnqueueRequest = serde_json::from_str(text).unwrap();
        let [job] = request.jobs.as_slice() else { panic!("{request:?}") };
        assert_eq!(job.body.decode().unwrap().unwrap(), br#"{"to": "ann"}"#);
        assert_eq!((job.priority, job.delay_ms), (Some(9), Some(1_000)));
        assert!(serde_json::from_str::<NewJob>(r#"{"priority": 1}"#).is_err());
    }
}
