//! Delayed jobs: how late they arrive, and whether each one arrives once. The broker that owns the
//! queue can be killed in the meantime.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use bench::Measurement;
use drill::{DEADLINE, DrillCluster, DrillError, broker_name, progress};
use hdrhistogram::Histogram;
use http_api::{
    broker_configs::AlterBrokerConfigsRequest,
    queues::{AckJobsRequest, AckJobsResponse, TakeRequest},
    routes,
};
use metadata_client::{MetadataClient, api};
use runtime::clock::unix_ms;
use serde::{Deserialize, de::DeserializeOwned};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use uuid::Uuid;

use super::{
    CLIENTS, JOBS_PER_REQUEST, JobClient, JobsBench, TakenJobs, find_owner, job_list, join, json,
    latency_histogram, resolve,
};

/// A lower bound on the number of jobs that a client can enqueue per second.
const ENQUEUED_PER_SECOND: u64 = 5_000;

/// Number of new jobs in a request.
const JOBS_PER_ENQUEUE: u64 = 1_000;

/// Duration of a lease in ms. If a worker loses a response, its jobs arrive again after this time.
const LEASE_MS: i64 = 10_000;

/// How long to keep waiting for missing jobs after the last job is due, in ms.
const MISSING_AFTER_MS: u64 = 30_000;

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// The due times of all jobs, which fall due one after another, in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
struct DueTimes {
    first_ms: u64,
    duration_ms: u64,
    count: u64,
}

impl DueTimes {
    fn of(self, number: u64) -> u64 {
        self.first_ms + number * self.duration_ms / self.count
    }

    /// Returns a new job as JSON.
    fn job(self, number: u64) -> String {
        let at = self.of(number);
        format!(r#"{{"body":{{"number":{number},"at":{at}}},"runAt":{at}}}"#)
    }
}

/// The body of a job.
#[derive(Debug, Deserialize)]
struct DueJob {
    number: u64,
    /// Time at which the job is due, in ms since 1970.
    at: u64,
}

/// The jobs that have arrived at workers.
#[derive(Debug)]
struct Arrivals {
    /// How often each job has arrived.
    counts: Vec<AtomicU32>,
    /// Number of jobs that have arrived at least once.
    jobs: AtomicU64,
    /// When to stop waiting for missing jobs, in Unix milliseconds.
    deadline_ms: u64,
}

impl Arrivals {
    fn new(times: DueTimes) -> Self {
        let counts = (0..times.count).map(|_| AtomicU32::new(0)).collect();
        Self { counts, jobs: AtomicU64::new(0), deadline_ms: times.of(times.count) + MISSING_AFTER_MS }
    }

    /// Records the arrival of a job. Returns whether this is its first arrival.
    fn add(&self, number: u64) -> bool {
        let count = usize::try_from(number).ok().and_then(|number| self.counts.get(number));
        let is_first = count.is_some_and(|count| count.fetch_add(1, Ordering::Relaxed) == 0);
        self.jobs.fetch_add(u64::from(is_first), Ordering::Relaxed);
        is_first
    }

    /// Number of jobs that have not arrived.
    fn missing(&self) -> u64 {
        (self.counts.len() as u64).saturating_sub(self.jobs.load(Ordering::Relaxed))
    }

    /// Number of jobs that have arrived more than once.
    fn repeated(&self) -> u64 {
        self.counts.iter().filter(|count| count.load(Ordering::Relaxed) > 1).count() as u64
    }

    fn has_ended(&self) -> bool {
        self.missing() == 0 || unix_ms() >= self.deadline_ms
    }
}

impl JobsBench {
    /// Enqueues jobs, and then takes them. With a `cluster`, kills the queue's owner halfway
    /// through. The brokers' clocks must agree with this machine's.
    pub(super) async fn measure_delayed(
        &self,
        client: &MetadataClient,
        cluster: Option<&mut DrillCluster>,
    ) -> Result<Measurement, DrillError> {
        let count = self.delayed;
        progress!("measuring {count} delayed jobs");
        if cluster.is_some() {
            // A million jobs do not fit into the default share of one user.
            let bytes = count.saturating_mul(2_048).max(1 << 30).to_string();
            let configs = [("group.coordinator.memory.max.bytes".to_owned(), Some(bytes))].into();
            client.call(&api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await?;
        }
        let duration_ms = u64::try_from(self.duration.as_millis()).unwrap_or(u64::MAX);
        let first_ms = unix_ms() + 1_000 * (2 + count / ENQUEUED_PER_SECOND);
        let times = DueTimes { first_ms, duration_ms, count };
        self.enqueue_delayed(times).await?;
        let arrivals = Arc::new(Arrivals::new(times));
        let brokers = self.addresses(client).await?;
        let mut workers = JoinSet::new();
        for _ in 0..CLIENTS {
            let arrivals = Arc::clone(&arrivals);
            let queue = self.queue.clone();
            workers.spawn(DelayedWorker { arrivals, queue, brokers: brokers.clone(), client: None }.run());
        }
        let is_failover = cluster.is_some();
        if let Some(cluster) = cluster {
            self.fail_over(client, cluster, times.of(count / 2)).await?;
        }
        let (latenesses_us, early) = join(workers).await?;
        let lost = arrivals.missing();
        // Count unfinished jobs too: they have arrived, but would be delivered again.
        let queue = api::queues::describe(&self.queue).send(client.http(), &self.owner.url).await?;
        let unfinished = (queue.ready + queue.scheduled + queue.taken) as u64;
        let doubled = arrivals.repeated() + unfinished.saturating_sub(lost);
        let name =
            if is_failover { "delayed jobs with a failover, late by" } else { "delayed jobs, late by" };
        let measurement = Measurement::from_histogram(name, &latenesses_us);
        let counts = [("early", early), ("lost", lost), ("doubled", doubled)].into();
        Ok(Measurement { refused: early + lost + doubled, counts, ..measurement })
    }

    async fn enqueue_delayed(&self, times: DueTimes) -> Result<(), DrillError> {
        let mut client = self.connect().await?;
        let mut next = 0;
        while next < times.count {
            let end = times.count.min(next + JOBS_PER_ENQUEUE);
            client.enqueue(&job_list((next..end).map(|number| times.job(number)))).await?;
            next = end;
        }
        if unix_ms() < times.first_ms {
            return Ok(());
        }
        let count = times.count;
        Err(DrillError::failed(format!(
            "{count} jobs were not enqueued before the first one was due; use fewer with --delayed"
        )))
    }

    /// Returns the addresses of all brokers, starting with the queue's owner.
    async fn addresses(&self, client: &MetadataClient) -> Result<Vec<SocketAddr>, DrillError> {
        let mut addresses = vec![self.owner.address];
        for broker in client.call(&api::brokers()).await? {
            if broker.broker_id != self.owner.id {
                addresses.push(resolve(&broker.url()).await?);
            }
        }
        Ok(addresses)
    }

    /// Kills the queue's owner at the given time, then restarts it.
    async fn fail_over(
        &self,
        client: &MetadataClient,
        cluster: &mut DrillCluster,
        at_ms: u64,
    ) -> Result<(), DrillError> {
        sleep(Duration::from_millis(at_ms.saturating_sub(unix_ms()))).await;
        let name = broker_name(find_owner(client, &self.queue).await?.id);
        progress!("kill {name}");
        cluster.kill(&name).await?;
        cluster.start(&name).await?;
        cluster.wait_until_ready().await
    }
}

/// A worker that fails over to the next broker when its connection fails.
struct DelayedWorker {
    arrivals: Arc<Arrivals>,
    queue: String,
    /// Broker addresses. The first is the one currently in use.
    brokers: Vec<SocketAddr>,
    client: Option<JobClient>,
}

impl DelayedWorker {
    /// Takes jobs until all have arrived. Returns the lateness of each job in µs, and how many jobs
    /// arrived early.
    async fn run(mut self) -> Result<(Histogram<u64>, u64), DrillError> {
        let mut latenesses_us = latency_histogram();
        let mut early = 0;
        let take_path = routes::TAKE_JOBS.path_with(&[&self.queue]);
        let ack_path = routes::ACK_JOBS.path_with(&[&self.queue]);
        while !self.arrivals.has_ended() {
            // If a response is lost, a retry with the same lease id returns the same jobs.
            let lease = Uuid::new_v4();
            let take = TakeRequest {
                max_jobs: JOBS_PER_REQUEST,
                max_wait_ms: 500,
                lease_ms: LEASE_MS,
                lease: Some(lease),
            };
            let taken: Option<TakenJobs<DueJob>> = self.post(&take_path, &json(&take)).await?;
            let now_ms = unix_ms();
            let jobs = taken.map(|taken| taken.jobs).unwrap_or_default();
            if jobs.is_empty() {
                continue;
            }
            for job in jobs.iter().filter(|job| self.arrivals.add(job.body.number)) {
                match now_ms.checked_sub(job.body.at) {
                    Some(late_ms) => latenesses_us.saturating_record((late_ms * 1_000).max(1)),
                    None => early += 1,
                }
            }
            let ack = AckJobsRequest { lease, jobs: None, release: false, lease_ms: None };
            self.post::<AckJobsResponse>(&ack_path, &json(&ack)).await?;
        }
        Ok((latenesses_us, early))
    }

    /// Sends a request to each broker in turn until it succeeds. Returns `None` if the lease
    /// has expired.
    async fn post<T: DeserializeOwned>(&mut self, path: &str, body: &str) -> Result<Option<T>, DrillError> {
        let end = Instant::now() + DEADLINE;
        loop {
            match self.try_post(path, body).await {
                Ok(response) => return Ok(response),
                Err(error) if Instant::now() >= end => return Err(error),
                Err(_) => self.brokers.rotate_left(1),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// After an error, the next request opens a new connection.
    async fn try_post<T: DeserializeOwned>(
        &mut self,
        path: &str,
        body: &str,
    ) -> Result<Option<T>, DrillError> {
        let mut client = match (self.client.take(), self.brokers.first()) {
            (Some(client), _) => client,
            (None, Some(broker)) => JobClient::open(*broker, &self.queue).await?,
            (None, None) => return Err(DrillError::failed("the cluster has no brokers")),
        };
        let response = client.send(path, body).await?;
        let result = match response.status {
            200 => Some(serde_json::from_slice(response.body).map_err(DrillError::failed)?),
            409 => None,
            status => {
                let text = String::from_utf8_lossy(response.body.get(..300).unwrap_or(response.body));
                return Err(DrillError::failed(format!(
                    "request to {path} failed with HTTP status {status}: {text}"
                )));
            }
        };
        self.client = Some(client);
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use http_api::queues::EnqueueRequest;

    use super::*;

    const TIMES: DueTimes = DueTimes { first_ms: 1_000, duration_ms: 600, count: 3 };

    #[test]
    fn jobs_are_due_one_after_the_other() {
        let request: EnqueueRequest =
            serde_json::from_str(&job_list((0..3).map(|number| TIMES.job(number)))).unwrap();
        let due: Vec<_> = request.jobs.iter().map(|job| job.run_at).collect();
        assert_eq!(due, [Some(1_000), Some(1_200), Some(1_400)]);
        let body = request.jobs[2].body.decode().unwrap().unwrap();
        let job: DueJob = serde_json::from_slice(&body).unwrap();
        assert_eq!((job.number, job.at), (2, 1_400));
    }

    #[test]
    fn missing_and_repeated_jobs_are_counted() {
        let arrivals = Arrivals::new(TIMES);
        assert!(arrivals.add(0) && arrivals.add(2) && !arrivals.add(2));
        assert!(!arrivals.add(9), "a job of another benchmark");
        assert_eq!((arrivals.missing(), arrivals.repeated()), (1, 1));
    }
}
