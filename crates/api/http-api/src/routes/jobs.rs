//! Job queues. A body of 512 KiB fits 1,000 long ids.

use access::{
    Operation::{AlterConfigs, Create, Delete, Describe, Read, Write},
    ResourceType::Topic,
};

use crate::{
    query::DescribeQuery,
    queues::{
        AckJobsRequest, AckJobsResponse, EnqueueQuery, EnqueueRequest, FailJobsRequest, JobInfo, JobList,
        JobOutcome, JobStatus, JobsQuery, NewJob, PatchJobRequest, PutJobQuery, PutQueueRequest,
        PutScheduleRequest, QueueInfo, QueuesQuery, RedriveRequest, RedriveResponse, ScheduleInfo,
        TakeRequest, TakeResponse,
    },
    rights::{Items, Right},
    route::{Audit, BYTES, Cost, JSON, JSON_LINES, Param, Response, Route, Server, Shape},
    route_table,
};

const QUEUE: Param = Param::Path("queue", Shape::Text, "The queue");
const ID: Param = Param::Path("id", Shape::Text, "The id of the job");

route_table! {
Server::Broker;

/// List job queues
///
/// Queues are sorted by name. Those that the user may not see are omitted.
pub static LIST_QUEUES: Route = Route::get(
    "/api/v1/queues",
    Right::Contents(Items::Listed(Topic)),
    Cost::COLLECTED_LISTING.metered(),
    Audit::Read,
)
.operation("jobs", "listQueues")
.params(&[Param::of::<QueuesQuery>()])
.responses(&[
    Response::list::<QueueInfo>(200),
    Response::problem(503, "A broker that owns queues does not respond"),
]);

/// Describe a job queue
///
/// `explanation` says whether the workers keep up.
pub static DESCRIBE_QUEUE: Route =
    Route::get("/api/v1/queues/{queue}", Right::Topic(&[Describe]), Cost::LISTING.metered(), Audit::Read)
        .operation("jobs", "describeQueue")
        .params(&[QUEUE, Param::of::<DescribeQuery>()])
        .responses(&[Response::json::<QueueInfo>(200), Response::problem(404, "The queue does not exist")]);

/// Create a job queue, or change its settings
pub static PUT_QUEUE: Route = Route::put(
    "/api/v1/queues/{queue}",
    Right::Topic(&[Create, AlterConfigs]),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Request,
)
.operation("jobs", "putQueue")
.params(&[Param::Path("queue", Shape::Text, "The queue. Its name follows the rules for topics")])
.optional_json::<PutQueueRequest>()
.responses(&[Response::json::<QueueInfo>(200), Response::problem(400, "A setting is invalid")]);

/// Delete a job queue and its jobs
pub static DELETE_QUEUE: Route =
    Route::delete("/api/v1/queues/{queue}", Right::Topic(&[Delete]), Cost::BOUNDED.metered(), Audit::Request)
        .operation("jobs", "deleteQueue")
        .params(&[QUEUE])
        .responses(&[
            Response::empty(204, "The queue was deleted"),
            Response::problem(404, "The queue does not exist"),
        ]);

/// Enqueue jobs
///
/// The response has one entry for each job, in the same order. With `Content-Type:
/// application/x-ndjson`, each line is a job.
pub static ENQUEUE_JOBS: Route = Route::post(
    "/api/v1/queues/{queue}/jobs",
    Right::Topic(&[Write]),
    Cost::BOUNDED.body(16 << 20).produces(),
    Audit::Traffic,
)
.operation("jobs", "enqueueJobs")
.params(&[QUEUE, Param::of::<EnqueueQuery>()])
.body(&[(JSON, Shape::of::<EnqueueRequest>()), (JSON_LINES, Shape::of::<NewJob>())])
.responses(&[
    Response::list::<JobOutcome>(200),
    Response::problem(404, "The queue does not exist"),
    Response::problem(413, "The body is too large"),
    Response::problem(503, "The owner of the queue is not available"),
    Response::problem(504, "Jobs without an id may or may not be enqueued"),
]);

/// List jobs
///
/// Jobs are listed in the order in which workers take them. Jobs that have ended are omitted.
pub static LIST_JOBS: Route =
    Route::get("/api/v1/queues/{queue}/jobs", Right::Topic(&[Read]), Cost::LISTING.consumes(), Audit::Read)
        .operation("jobs", "listJobs")
        .params(&[QUEUE, Param::of::<JobsQuery>()])
        .responses(&[Response::json::<JobList>(200), Response::problem(404, "The queue does not exist")]);

/// Enqueue a job with any body
///
/// The body can be a file of any type, up to 64 MiB. If the job exists with the same body, the
/// request has no effect.
pub static PUT_JOB: Route = Route::put(
    "/api/v1/queues/{queue}/jobs/{id}",
    Right::Topic(&[Write]),
    Cost::BOUNDED.body(64 << 20).produces(),
    Audit::Traffic,
)
.operation("jobs", "putJob")
.params(&[QUEUE, ID, Param::of::<PutJobQuery>()])
.body(&[(BYTES, Shape::Bytes)])
.responses(&[
    Response::json::<JobStatus>(200).about("The job already exists or has ended"),
    Response::json::<JobStatus>(201).about("The job was enqueued"),
    Response::problem(404, "The queue does not exist"),
    Response::problem(409, "A job with this id but a different body already exists"),
    Response::problem(413, "The body is too large"),
    Response::problem(503, "The owner of the queue is not available"),
]);

/// Describe a job
pub static DESCRIBE_JOB: Route = Route::get(
    "/api/v1/queues/{queue}/jobs/{id}",
    Right::Topic(&[Read]),
    Cost::LISTING.consumes(),
    Audit::Read,
)
.operation("jobs", "describeJob")
.params(&[QUEUE, ID])
.responses(&[
    Response::json::<JobInfo>(200),
    Response::problem(404, "The job does not exist, or it ended and is no longer remembered"),
]);

/// Change a job
///
/// The job must be ready or scheduled.
pub static CHANGE_JOB: Route = Route::patch(
    "/api/v1/queues/{queue}/jobs/{id}",
    Right::Topic(&[Write]),
    Cost::BOUNDED.body(512 << 10).produces(),
    Audit::Request,
)
.operation("jobs", "changeJob")
.params(&[QUEUE, ID])
.json::<PatchJobRequest>()
.responses(&[
    Response::json::<JobStatus>(200),
    Response::problem(400, "The job is neither ready nor scheduled"),
    Response::problem(404, "The job does not exist"),
]);

/// Delete a job
///
/// If a worker holds the job, the response to its next acknowledgement lists the job in
/// `cancelled`.
pub static DELETE_JOB: Route = Route::delete(
    "/api/v1/queues/{queue}/jobs/{id}",
    Right::Topic(&[Write]),
    Cost::BOUNDED.produces(),
    Audit::Request,
)
.operation("jobs", "deleteJob")
.params(&[QUEUE, ID])
.responses(&[
    Response::empty(204, "The job will not run again"),
    Response::problem(400, "The job is done or has expired, or a later record has reused its id"),
    Response::problem(404, "The job does not exist"),
]);

/// Get the body of a job
pub static GET_JOB_BODY: Route = Route::get(
    "/api/v1/queues/{queue}/jobs/{id}/body",
    Right::Topic(&[Read]),
    Cost::BOUNDED.consumes(),
    Audit::Read,
)
.operation("jobs", "getJobBody")
.params(&[QUEUE, ID])
.responses(&[
    Response::new(200, BYTES, Shape::Bytes),
    Response::problem(404, "The job does not exist or has ended"),
]);

/// Take jobs
///
/// The jobs are leased for `leaseMs`. Acknowledge them before the lease expires; otherwise, other
/// workers can take them.
pub static TAKE_JOBS: Route = Route::post(
    "/api/v1/queues/{queue}/take",
    Right::Topic(&[Read]),
    Cost::REPEATABLE.body(512 << 10).consumes(),
    Audit::Traffic,
)
.operation("jobs", "takeJobs")
.params(&[QUEUE])
.optional_json::<TakeRequest>()
.responses(&[
    Response::json::<TakeResponse>(200).about("The jobs, or none after `maxWaitMs`"),
    Response::problem(404, "The queue does not exist"),
    Response::problem(503, "The owner of the queue is not available"),
]);

/// Finish jobs
///
/// Once the request succeeds, the jobs never run again. The request can also extend the lease on
/// the remaining jobs, or release them.
pub static ACK_JOBS: Route = Route::post(
    "/api/v1/queues/{queue}/ack",
    Right::Topic(&[Read]),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Traffic,
)
.operation("jobs", "ackJobs")
.params(&[QUEUE])
.json::<AckJobsRequest>()
.responses(&[
    Response::json::<AckJobsResponse>(200),
    Response::problem(409, "The lease has expired, and other workers may have taken the jobs"),
    Response::problem(503, "The owner of the queue is not available"),
]);

/// Report failed attempts
///
/// The jobs run again after a delay, unless this was their last attempt.
pub static FAIL_JOBS: Route = Route::post(
    "/api/v1/queues/{queue}/fail",
    Right::Topic(&[Read]),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Traffic,
)
.operation("jobs", "failJobs")
.params(&[QUEUE])
.json::<FailJobsRequest>()
.responses(&[
    Response::list::<JobStatus>(200).about("The new states of the jobs that the worker still held"),
    Response::problem(503, "The owner of the queue is not available"),
]);

/// Redrive dead jobs
///
/// The jobs' attempt counts are reset. Without `perSecond`, they are ready immediately. The
/// bytes that the broker writes count against your `producer_byte_rate`.
pub static REDRIVE_JOBS: Route = Route::post(
    "/api/v1/queues/{queue}/redrive",
    Right::Topic(&[Read, Write]),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Request,
)
.operation("jobs", "redriveJobs")
.params(&[QUEUE])
.optional_json::<RedriveRequest>()
.responses(&[Response::json::<RedriveResponse>(200), Response::problem(404, "The queue does not exist")]);

/// List the schedules of a queue
pub static LIST_SCHEDULES: Route = Route::get(
    "/api/v1/queues/{queue}/schedules",
    Right::Topic(&[Read]),
    Cost::LISTING.metered(),
    Audit::Read,
)
.operation("jobs", "listSchedules")
.params(&[QUEUE])
.responses(&[Response::list::<ScheduleInfo>(200), Response::problem(404, "The queue does not exist")]);

/// Create or replace a schedule
///
/// Each occurrence enqueues a job with the id `name@time`. You become the owner of the
/// schedule, which pauses while you lack the permission, the quota or the memory for its job.
pub static PUT_SCHEDULE: Route = Route::put(
    "/api/v1/queues/{queue}/schedules/{name}",
    Right::Topic(&[Write]),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Request,
)
.operation("jobs", "putSchedule")
.params(&[QUEUE, Param::Path("name", Shape::Text, "The name of the schedule")])
.json::<PutScheduleRequest>()
.responses(&[
    Response::json::<ScheduleInfo>(200),
    Response::problem(400, "The interval or cron expression is invalid"),
    Response::problem(404, "The queue does not exist"),
]);

/// Delete a schedule
///
/// Jobs that it has already enqueued are kept.
pub static DELETE_SCHEDULE: Route = Route::delete(
    "/api/v1/queues/{queue}/schedules/{name}",
    Right::Topic(&[Write]),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.operation("jobs", "deleteSchedule")
.params(&[QUEUE, Param::Path("name", Shape::Text, "The name of the schedule")])
.responses(&[
    Response::empty(204, "The schedule was deleted"),
    Response::problem(404, "The schedule does not exist"),
]);
}
