//! Job queue calls. Any broker can handle them, and each is idempotent.

use bytes::Bytes;
use http::Method;
use http_api::{
    paths,
    queues::{
        AckJobsRequest, AckJobsResponse, EnqueueQuery, EnqueueRequest, FailJobsRequest, JobInfo, JobList,
        JobOutcome, JobStatus, JobsQuery, PatchJobRequest, PutJobQuery, PutQueueRequest, PutScheduleRequest,
        QueueInfo, RedriveRequest, RedriveResponse, ScheduleInfo, TakeRequest, TakeResponse,
    },
};

use crate::call::Call;

/// Returns all queues.
pub fn list() -> Call<Vec<QueueInfo>> {
    Call::read(paths::QUEUES)
}

/// Returns a queue.
pub fn describe(queue: &str) -> Call<QueueInfo> {
    Call::read(paths::queue(queue))
}

/// Creates a queue, or changes its settings.
pub fn put(queue: &str, request: &PutQueueRequest) -> Call<QueueInfo> {
    Call::write(Method::PUT, paths::queue(queue)).json(request)
}

/// Deletes a queue with its jobs.
pub fn delete(queue: &str) -> Call<()> {
    Call::write(Method::DELETE, paths::queue(queue))
}

/// Enqueues jobs. Set their ids; otherwise, a retry enqueues them again.
pub fn enqueue(queue: &str, query: &EnqueueQuery, request: &EnqueueRequest) -> Call<Vec<JobOutcome>> {
    Call::write(Method::POST, paths::jobs(queue)).query(query).json(request)
}

/// Enqueues a job with an arbitrary body.
pub fn put_job(queue: &str, id: &str, query: &PutJobQuery, body: Bytes) -> Call<JobStatus> {
    let mut call = Call::write(Method::PUT, paths::job(queue, id)).query(query);
    call.body = Some(body);
    call
}

/// Returns the jobs of a queue.
pub fn jobs(queue: &str, query: &JobsQuery) -> Call<JobList> {
    Call::read(paths::jobs(queue)).query(query)
}

/// Returns a job.
pub fn job(queue: &str, id: &str) -> Call<JobInfo> {
    Call::read(paths::job(queue, id))
}

/// Changes a ready or scheduled job.
pub fn change_job(queue: &str, id: &str, request: &PatchJobRequest) -> Call<JobStatus> {
    Call::write(Method::PATCH, paths::job(queue, id)).json(request)
}

/// Deletes a job.
pub fn cancel(queue: &str, id: &str) -> Call<()> {
    Call::write(Method::DELETE, paths::job(queue, id))
}

/// Takes jobs. The request must name its lease; otherwise, a retry takes different jobs.
pub fn take(queue: &str, request: &TakeRequest) -> Call<TakeResponse> {
    Call::write(Method::POST, paths::take_jobs(queue)).json(request)
}

/// Finishes jobs.
pub fn ack(queue: &str, request: &AckJobsRequest) -> Call<AckJobsResponse> {
    Call::write(Method::POST, paths::ack_jobs(queue)).json(request)
}

/// Reports failed attempts.
pub fn fail(queue: &str, request: &FailJobsRequest) -> Call<Vec<JobStatus>> {
    Call::write(Method::POST, paths::fail_jobs(queue)).json(request)
}

/// Redrives dead jobs.
pub fn redrive(queue: &str, request: &RedriveRequest) -> Call<RedriveResponse> {
    Call::write(Method::POST, paths::redrive_jobs(queue)).json(request)
}

/// Returns the schedules of a queue.
pub fn schedules(queue: &str) -> Call<Vec<ScheduleInfo>> {
    Call::read(paths::schedules(queue))
}

/// Creates or replaces a schedule.
pub fn put_schedule(queue: &str, name: &str, request: &PutScheduleRequest) -> Call<ScheduleInfo> {
    Call::write(Method::PUT, paths::schedule(queue, name)).json(request)
}

/// Deletes a schedule.
pub fn delete_schedule(queue: &str, name: &str) -> Call<()> {
    Call::write(Method::DELETE, paths::schedule(queue, name))
}
