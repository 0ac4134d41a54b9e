//! Job queue calls. Any broker can handle them, and each is idempotent.

use bytes::Bytes;
use http_api::{
    queues::{
        AckJobsRequest, AckJobsResponse, EnqueueQuery, EnqueueRequest, FailJobsRequest, JobInfo, JobList,
        JobOutcome, JobStatus, JobsQuery, PatchJobRequest, PutJobQuery, PutQueueRequest, PutScheduleRequest,
        QueueInfo, RedriveRequest, RedriveResponse, ScheduleInfo, TakeRequest, TakeResponse,
    },
    routes,
};

use crate::call::Call;

/// Returns all queues.
pub fn list() -> Call<Vec<QueueInfo>> {
    Call::to(&routes::LIST_QUEUES, &[])
}

/// Returns a queue.
pub fn describe(queue: &str) -> Call<QueueInfo> {
    Call::to(&routes::DESCRIBE_QUEUE, &[&queue])
}

/// Creates a queue, or changes its settings.
pub fn put(queue: &str, request: &PutQueueRequest) -> Call<QueueInfo> {
    Call::to(&routes::PUT_QUEUE, &[&queue]).json(request)
}

/// Deletes a queue with its jobs.
pub fn delete(queue: &str) -> Call<()> {
    Call::to(&routes::DELETE_QUEUE, &[&queue])
}

/// Enqueues jobs. Set their ids; otherwise, a retry enqueues them again.
pub fn enqueue(queue: &str, query: &EnqueueQuery, request: &EnqueueRequest) -> Call<Vec<JobOutcome>> {
    Call::to(&routes::ENQUEUE_JOBS, &[&queue]).query(query).json(request)
}

/// Enqueues a job with an arbitrary body.
pub fn put_job(queue: &str, id: &str, query: &PutJobQuery, body: Bytes) -> Call<JobStatus> {
    let mut call = Call::to(&routes::PUT_JOB, &[&queue, &id]).query(query);
    call.body = Some(body);
    call
}

/// Returns the jobs of a queue.
pub fn jobs(queue: &str, query: &JobsQuery) -> Call<JobList> {
    Call::to(&routes::LIST_JOBS, &[&queue]).query(query)
}

/// Returns a job.
pub fn job(queue: &str, id: &str) -> Call<JobInfo> {
    Call::to(&routes::DESCRIBE_JOB, &[&queue, &id])
}

/// Changes a ready or scheduled job.
pub fn change_job(queue: &str, id: &str, request: &PatchJobRequest) -> Call<JobStatus> {
    Call::to(&routes::CHANGE_JOB, &[&queue, &id]).json(request)
}

/// Deletes a job.
pub fn cancel(queue: &str, id: &str) -> Call<()> {
    Call::to(&routes::DELETE_JOB, &[&queue, &id])
}

/// Takes jobs. The request must name its lease; otherwise, a retry takes different jobs.
pub fn take(queue: &str, request: &TakeRequest) -> Call<TakeResponse> {
    Call::to(&routes::TAKE_JOBS, &[&queue]).json(request)
}

/// Finishes jobs.
pub fn ack(queue: &str, request: &AckJobsRequest) -> Call<AckJobsResponse> {
    Call::to(&routes::ACK_JOBS, &[&queue]).json(request)
}

/// Reports failed attempts.
pub fn fail(queue: &str, request: &FailJobsRequest) -> Call<Vec<JobStatus>> {
    Call::to(&routes::FAIL_JOBS, &[&queue]).json(request)
}

/// Redrives dead jobs.
pub fn redrive(queue: &str, request: &RedriveRequest) -> Call<RedriveResponse> {
    Call::to(&routes::REDRIVE_JOBS, &[&queue]).json(request)
}

/// Returns the schedules of a queue.
pub fn schedules(queue: &str) -> Call<Vec<ScheduleInfo>> {
    Call::to(&routes::LIST_SCHEDULES, &[&queue])
}

/// Creates or replaces a schedule.
pub fn put_schedule(queue: &str, name: &str, request: &PutScheduleRequest) -> Call<ScheduleInfo> {
    Call::to(&routes::PUT_SCHEDULE, &[&queue, &name]).json(request)
}

/// Deletes a schedule.
pub fn delete_schedule(queue: &str, name: &str) -> Call<()> {
    Call::to(&routes::DELETE_SCHEDULE, &[&queue, &name])
}
