//! The subcommands of `dmq job`.

use std::{
    fs,
    io::{self, Read as _},
    time::Duration,
};

use clap::{Args, Subcommand, ValueEnum};
use common::TopicName;
use explain::text::count;
use http_api::{
    ErrorCode,
    queues::{
        JOBS_MAX, JobList, JobState, JobsQuery, PatchJobRequest, PutJobQuery, PutQueueRequest,
        PutScheduleRequest,
    },
    records::{JsonBytes, RequestedFormat},
};
use metadata_client::{
    Call,
    api::{self, queues},
};
use operations::{brokers::Brokers, topics::trim::count_records};
use runtime::clock;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::{
    advice::{self, Creation},
    calls::call,
    lease::{AckArgs, FailArgs, TakeArgs},
    redrive::RedriveArgs,
    render::{JobTable, JobView, QueueTable, ScheduleTable},
    wait::WaitArgs,
    worker::WorkArgs,
};
use crate::{
    commands::shared::time::{parse_age, parse_due_time},
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::say,
    watch::WatchArgs,
};

/// Default number of jobs in a list.
const LIST_JOBS: usize = 100;

/// Commands for job queues.
#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// Enqueue a job: `dmq job add mail '{"to": "ann"}'`
    Add(AddArgs),
    /// List queues with the number of jobs in each state, or the jobs of a queue
    #[command(visible_alias = "ls")]
    List {
        /// Name of a queue, to list its jobs in the order in which workers take them
        queue: Option<String>,
        /// List only jobs in this state
        #[arg(long, requires = "queue")]
        state: Option<StateArg>,
        /// Maximum number of jobs
        #[arg(long, default_value_t = LIST_JOBS, requires = "queue")]
        limit: usize,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Show a job with its last error
    Describe {
        /// Name of the queue
        queue: String,
        /// ID of the job to describe
        id: String,
    },
    /// Change the priority or due time of a ready or scheduled job
    Change(ChangeArgs),
    /// Delete jobs, including jobs that workers are processing
    #[command(visible_alias = "rm", alias = "delete")]
    Cancel {
        /// Name of the queue
        queue: String,
        /// IDs of the jobs to delete
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Run a command for each job: `dmq job work mail -- ./send-mail`
    ///
    /// The command receives the job body on standard input. If it exits with 0, the job is
    /// finished. Otherwise, the job is retried later, and the last line of standard error is
    /// recorded as its error.
    Work(WorkArgs),
    /// Wait until a job or all jobs of a queue have ended, at most for --timeout
    ///
    /// With an ID, the exit code is 0 only if the job has succeeded. Without one, the command waits
    /// until no job is ready, scheduled or taken; dead jobs do not count.
    Wait(WaitArgs),
    /// Lease jobs; report the result with `dmq job ack` or `dmq job fail`
    Take(TakeArgs),
    /// Acknowledge finished jobs
    Ack(AckArgs),
    /// Report a failed attempt; the jobs are retried later
    Fail(FailArgs),
    /// Retry dead jobs; without `--execute`, only show the plan
    #[command(visible_alias = "retry")]
    Redrive(RedriveArgs),
    /// Show a queue, change its settings, or create it with `--create`
    Queue(QueueArgs),
    /// Delete a queue and its jobs
    DeleteQueue {
        /// Name of the queue
        queue: String,
        /// Delete the queue even if it has jobs or schedules, or if its delay topic has records
        #[arg(long)]
        force: bool,
    },
    /// Enqueue a job on a schedule, replacing any schedule with the same name
    Schedule(ScheduleArgs),
    /// List the schedules of a queue
    Schedules {
        /// Name of the queue
        queue: String,
    },
    /// Delete a schedule
    Unschedule {
        /// Name of the queue
        queue: String,
        /// Name of the schedule
        name: String,
    },
}

/// A new job.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Name of the queue
    queue: String,
    /// Job body; `-` reads it from standard input
    #[arg(required_unless_present = "file")]
    body: Option<String>,
    /// Read the body from this file, which can be binary
    #[arg(long, conflicts_with = "body")]
    file: Option<String>,
    /// Job ID; a job with the same id is not enqueued twice [default: a UUID]
    #[arg(long)]
    id: Option<String>,
    /// Priority from 0 to 9; higher priorities run first
    #[arg(long)]
    priority: Option<u8>,
    /// Run the job after this delay, such as 15m
    #[arg(long, value_name = "TIME", value_parser = parse_age, aliases = ["in", "after"])]
    delay: Option<Duration>,
    /// Run the job at this time, such as 2026-12-01T10:00
    #[arg(long, value_name = "TIME", value_parser = parse_due_time, conflicts_with = "delay")]
    at: Option<i64>,
    /// Create the queue if it does not exist
    #[arg(long)]
    create: bool,
}

/// Changes to a job.
#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    /// Name of the queue
    queue: String,
    /// ID of the job to change
    id: String,
    /// Priority from 0 to 9; higher priorities run first
    #[arg(long, required_unless_present_any = ["delay", "at"])]
    priority: Option<u8>,
    /// Run the job after this delay, such as 15m
    #[arg(long, value_name = "TIME", value_parser = parse_age, aliases = ["in", "after"])]
    delay: Option<Duration>,
    /// Run the job at this time, such as 2026-12-01T10:00
    #[arg(long, value_name = "TIME", value_parser = parse_due_time, conflicts_with = "delay")]
    at: Option<i64>,
}

/// The settings of a queue.
#[derive(Debug, Args)]
pub(crate) struct QueueArgs {
    /// Name of the queue
    queue: String,
    /// Number of attempts after which a job is dead
    #[arg(long, value_name = "NUMBER", alias = "attempts")]
    max_attempts: Option<u32>,
    /// Whether jobs with a higher priority always come first
    #[arg(long, value_name = "BOOL")]
    strict: Option<bool>,
    /// Whether the queue is paused; workers receive no jobs from a paused queue
    #[arg(long, value_name = "BOOL")]
    paused: Option<bool>,
    /// Make the topic with the queue's name a delay topic that delivers to this topic
    #[arg(long, value_name = "TOPIC", value_parser = parse_topic)]
    deliver_to: Option<TopicName>,
    /// Make it a delay topic even if it has records; all of them are delivered
    #[arg(long, requires = "deliver_to")]
    force: bool,
    /// Create the queue if it does not exist
    #[arg(long)]
    create: bool,
}

/// A schedule.
#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Name of the queue
    queue: String,
    /// Name of the schedule
    name: String,
    /// Body of each job; required if the schedule already exists [default: null]
    body: Option<String>,
    /// Interval, such as 15m
    #[arg(long, value_name = "TIME", value_parser = parse_age, required_unless_present = "cron")]
    every: Option<Duration>,
    /// Cron expression (minute, hour, day, month, weekday), such as '0 9 * * MON-FRI' or @daily
    #[arg(long, value_name = "EXPRESSION", conflicts_with = "every")]
    cron: Option<String>,
    /// Time zone of the cron expression, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "NAME", requires = "cron", conflicts_with = "every")]
    #[arg(aliases = ["tz", "time-zone"])]
    timezone: Option<String>,
    /// Priority of each job, from 0 to 9
    #[arg(long, default_value_t = 0)]
    priority: u8,
}

/// The job states by which a list can be filtered.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum StateArg {
    Ready,
    Scheduled,
    Taken,
    Dead,
}

impl From<StateArg> for JobState {
    fn from(state: StateArg) -> Self {
        match state {
            StateArg::Ready => Self::Ready,
            StateArg::Scheduled => Self::Scheduled,
            StateArg::Taken => Self::Taken,
            StateArg::Dead => Self::Dead,
        }
    }
}

impl JobCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let creation = match self {
            Self::Add(_) | Self::Work(_) | Self::Queue(_) => Creation::Option,
            Self::Take(_) | Self::Schedule(_) => Creation::OtherCommand,
            _ => Creation::Useless,
        };
        self.execute(connection).await.map_err(|failure| advice::adapt(failure, creation))
    }

    async fn execute(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let output = connection.output;
        match self {
            Self::Add(args) => args.run(connection).await,
            Self::Change(args) => args.run(connection).await,
            Self::Work(args) => Box::pin(args.run(connection)).await,
            Self::Wait(args) => args.run(connection).await,
            Self::Take(args) => args.run(connection).await,
            Self::Ack(args) => args.run(connection).await,
            Self::Fail(args) => args.run(connection).await,
            Self::Redrive(args) => args.run(connection).await,
            Self::Queue(args) => args.run(connection).await,
            Self::Schedule(args) => args.run(connection).await,
            Self::List { queue: None, watch, .. } => {
                let mut brokers = None;
                let call = queues::list();
                let fetch =
                    async || Brokers::find_and_call(&mut brokers, connection, &call).await.map(QueueTable);
                watch.emit(output, fetch).await
            }
            Self::List { queue: Some(queue), state, limit, watch } => {
                let mut brokers = None;
                let state = state.map(JobState::from);
                let fetch =
                    async || list_jobs(&mut brokers, connection, &queue, state, limit).await.map(JobTable);
                watch.emit(output, fetch).await
            }
            Self::Describe { queue, id } => {
                output.emit(&JobView(call(connection, queues::job(&queue, &id)).await?))
            }
            Self::Cancel { queue, ids } => {
                for id in ids {
                    let known = try_to_read(connection, queues::job(&queue, &id)).await?;
                    call(connection, queues::cancel(&queue, &id)).await?;
                    if known.is_some_and(|job| job.state == JobState::Cancelled) {
                        say!("job `{id}` was already canceled");
                    } else {
                        say!("deleted job `{id}`");
                    }
                }
                Ok(())
            }
            Self::DeleteQueue { queue, force } => delete_queue(connection, &queue, force).await,
            Self::Schedules { queue } => {
                output.emit(&ScheduleTable(call(connection, queues::schedules(&queue)).await?))
            }
            Self::Unschedule { queue, name } => {
                call(connection, queues::delete_schedule(&queue, &name)).await?;
                say!("deleted schedule `{name}`");
                Ok(())
            }
        }
    }
}

impl AddArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let body = match (&self.body, &self.file) {
            (_, Some(file)) => {
                fs::read(file).map_err(|error| Failure::usage(format!("cannot read {file}: {error}")))?
            }
            (Some(body), None) if body != "-" => body.clone().into_bytes(),
            _ => {
                let mut body = Vec::new();
                io::stdin().lock().read_to_end(&mut body)?;
                body
            }
        };
        let id = self.id.unwrap_or_else(|| Uuid::new_v4().to_string());
        let query = PutJobQuery {
            create: self.create,
            priority: self.priority,
            run_at: self.at,
            delay_ms: self.delay.map(clock::as_signed_ms),
            ..PutJobQuery::default()
        };
        let put = queues::put_job(&self.queue, &id, &query, body.into());
        let added = call(connection, put).await?;
        if added.state == JobState::Cancelled {
            let reason = format!("job `{id}` was canceled and is not added again for five minutes");
            return Err(Failure::failed(format!("{reason}; use another --id")));
        }
        connection.output.emit(&added)
    }
}

impl ChangeArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let request = PatchJobRequest {
            priority: self.priority,
            run_at: self.at,
            delay_ms: self.delay.map(clock::as_signed_ms),
            expires_at: None,
        };
        connection.output.emit(&call(connection, queues::change_job(&self.queue, &self.id, &request)).await?)
    }
}

impl QueueArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if let Some(target) = self.deliver_to.as_ref().filter(|_| !self.force) {
            check_new_delay_topic(connection, &self.queue, target).await?;
        }
        let request = PutQueueRequest {
            max_attempts: self.max_attempts,
            strict: self.strict,
            paused: self.paused,
            deliver_to: self.deliver_to,
            ..PutQueueRequest::default()
        };
        // A misspelled name must not create a queue. A delay topic must already exist.
        let known = if self.create || request.deliver_to.is_some() {
            None
        } else {
            Some(call(connection, queues::describe(&self.queue)).await?)
        };
        let queue = match known {
            Some(known) if request == PutQueueRequest::default() => known,
            _ => call(connection, queues::put(&self.queue, &request)).await?,
        };
        connection.output.emit(&QueueTable(vec![queue]))
    }
}

impl ScheduleArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let queue = &self.queue;
        let name = &self.name;
        let known = match self.body {
            Some(_) => try_to_read(connection, queues::schedules(queue)).await?.unwrap_or_default(),
            None => call(connection, queues::schedules(queue)).await?,
        };
        let exists = known.iter().any(|schedule| schedule.name == *name);
        if exists && self.body.is_none() {
            return Err(Failure::usage(format!(
                "schedule `{name}` of queue `{queue}` already exists, and would lose its body; add the body \
                 after the name, or `null` for none"
            )));
        }
        let body = self.body.as_deref().unwrap_or("null");
        // Embedded JSON would lose white space.
        let body = JsonBytes::encode(Some(body.as_bytes()), RequestedFormat::Base64);
        let (body, _) = body.ok_or_else(|| Failure::usage("the body is missing"))?;
        let request = PutScheduleRequest {
            every_ms: self.every.map(clock::as_signed_ms),
            cron: self.cron,
            timezone: self.timezone,
            body,
            priority: self.priority,
            max_attempts: None,
        };
        let schedule = call(connection, queues::put_schedule(queue, name, &request)).await?;
        if exists {
            say!("replaced schedule `{name}`");
        }
        connection.output.emit(&ScheduleTable(vec![schedule]))
    }
}

/// Reads the first `limit` jobs of a queue, in as many pages as necessary.
async fn list_jobs(
    brokers: &mut Option<Brokers>,
    connection: &ConnectionArgs,
    queue: &str,
    state: Option<JobState>,
    limit: usize,
) -> Result<JobList, Failure> {
    let mut list = JobList { jobs: Vec::new(), next: None };
    loop {
        let missing = limit.saturating_sub(list.jobs.len());
        let query = JobsQuery { state, limit: Some(missing.min(JOBS_MAX)), after: list.next };
        let page = Brokers::find_and_call(brokers, connection, &queues::jobs(queue, &query)).await?;
        list.jobs.extend(page.jobs);
        list.next = page.next;
        if list.next.is_none() || list.jobs.len() >= limit {
            return Ok(list);
        }
    }
}

/// Sends a read that only improves a message. Returns `None` if the broker refuses it.
async fn try_to_read<T>(connection: &ConnectionArgs, read: Call<T>) -> Result<Option<T>, Failure>
where
    T: DeserializeOwned + 'static,
{
    match call(connection, read).await {
        Err(failure) if failure.exit == Exit::Failed => Ok(None),
        result => result.map(Some),
    }
}

fn parse_topic(text: &str) -> Result<TopicName, String> {
    TopicName::new(text).map_err(|error| error.to_string())
}

/// Refuses to make a topic with records a delay topic. Its queue would deliver all of them.
async fn check_new_delay_topic(
    connection: &ConnectionArgs,
    topic: &str,
    target: &TopicName,
) -> Result<(), Failure> {
    // An existing queue keeps its positions in the topic.
    let known = call(connection, queues::list()).await?;
    if known.iter().any(|queue| queue.name == topic && queue.deliver_to.is_some()) {
        return Ok(());
    }
    let Some(records) = describe_records(connection, topic).await? else { return Ok(()) };
    Err(Failure::failed(format!(
        "topic `{topic}` has {records}, which would all be written to `{target}`\n     \
         the first name is the delay topic; if the order is right, add --force to deliver them"
    )))
}

/// Describes how many records a topic has. `None` if it has none or does not exist.
async fn describe_records(connection: &ConnectionArgs, topic: &str) -> Result<Option<String>, Failure> {
    let records = match connection.client()?.call(&api::topic(topic)).await {
        Ok(topic) => count_records(connection, &topic).await?,
        Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => 0,
        Err(error) => return Err(error.into()),
    };
    Ok((records > 0).then(|| format!("up to {}", count(records, "record"))))
}

async fn delete_queue(connection: &ConnectionArgs, queue: &str, force: bool) -> Result<(), Failure> {
    if !force {
        let found = call(connection, queues::describe(queue)).await?;
        let jobs = [found.ready, found.scheduled, found.taken, found.dead]
            .into_iter()
            .fold(0, usize::saturating_add);
        let schedules = call(connection, queues::schedules(queue)).await?.len();
        if jobs > 0 || schedules > 0 {
            let content = format!("{} and {}", count(jobs, "job"), count(schedules, "schedule"));
            return Err(Failure::failed(format!(
                "queue `{queue}` has {content}; add --force to delete them permanently"
            )));
        }
        if let Some(target) = &found.deliver_to
            && let Some(records) = describe_records(connection, queue).await?
        {
            return Err(Failure::failed(format!(
                "delay topic `{queue}` has {records}; only its queue knows which ones were delivered to \
                 `{target}`, so a new queue would deliver them again\n     \
                 `dmq job queue {queue} --paused true` stops the delivery; add --force to delete the queue"
            )));
        }
    }
    call(connection, queues::delete(queue)).await?;
    say!("deleted queue `{queue}`");
    Ok(())
}
