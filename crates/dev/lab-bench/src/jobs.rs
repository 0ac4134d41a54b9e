//! Benchmarks of job queues over REST, as producers and workers see them. Requests go to the broker
//! that owns the queue.

mod delayed;

use std::{
    io,
    net::SocketAddr,
    time::{Duration, Instant},
};

use bench::{
    Measurement, Measurements, Measuring,
    http_load::{Connection, Response, resolve, write_request},
    measurement::{latency_histogram, record},
};
use clap::ValueEnum;
use common::BrokerId;
use drill::{DEADLINE, DrillCluster, DrillError, progress};
use hdrhistogram::Histogram;
use http_api::{
    queues::{AckJobsRequest, AckJobsResponse, PutQueueRequest, TakeRequest},
    routes,
};
use local_cluster::wait_for;
use metadata_client::{MetadataClient, api};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use tokio::task::JoinSet;
use uuid::Uuid;

/// Number of clients in all parts except the single-job part.
const CLIENTS: usize = 16;

/// Number of jobs per request in all parts except the single-job part.
const JOBS_PER_REQUEST: usize = 100;

/// Length of a body, in bytes.
const BODY_BYTES: usize = 200;

/// A part of the benchmark. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum JobsPart {
    /// 16 clients that enqueue, take and acknowledge 100 jobs with each request
    Batches,
    /// One client that enqueues, takes and acknowledges one job at a time
    Single,
    /// Delay between a job's due time and its arrival at a worker
    Delayed,
}

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct JobsOptions {
    /// Parts to measure; empty for all.
    pub parts: Vec<JobsPart>,
    /// Duration of each part. Delayed jobs are due during this time.
    pub duration: Duration,
    /// Number of delayed jobs.
    pub delayed: u64,
    /// Whether to kill the broker that owns the queue when half of the delayed jobs are due.
    pub failover: bool,
}

/// Measures job queues. `cluster` is the temporary cluster that `client` uses, if its processes may
/// be stopped.
///
/// # Errors
/// If no broker accepts the queue, a request fails, or the options are not supported by the
/// cluster.
pub fn measure<'a>(
    client: &'a MetadataClient,
    mut cluster: Option<&'a mut DrillCluster>,
    options: &'a JobsOptions,
) -> Measuring<'a> {
    Box::pin(async move {
        if options.failover && cluster.is_none() {
            return Err(DrillError::usage("a failover needs --ephemeral"));
        }
        let parts =
            if options.parts.is_empty() { JobsPart::value_variants() } else { options.parts.as_slice() };
        let mut bench = JobsBench::prepare(client, options).await?;
        let mut measurements = Vec::new();
        for part in parts {
            measurements.push(match part {
                JobsPart::Batches => bench.measure_batches().await?,
                JobsPart::Single => bench.measure_single().await?,
                JobsPart::Delayed => {
                    let cluster = cluster.as_deref_mut().filter(|_| options.failover);
                    let measurement = bench.measure_delayed(client, cluster).await?;
                    // Ownership of the queue may have moved to another broker.
                    bench.owner = find_owner(client, &bench.queue).await?;
                    measurement
                }
            });
        }
        api::queues::delete(&bench.queue).send(client.http(), &bench.owner.url).await?;
        Ok(Measurements { setting: format!("jobs of {BODY_BYTES} bytes in one queue"), measurements })
    })
}

/// A queue that is ready to be measured.
struct JobsBench {
    queue: String,
    owner: Owner,
    duration: Duration,
    delayed: u64,
}

/// The broker that owns the queue.
struct Owner {
    id: BrokerId,
    url: String,
    address: SocketAddr,
}

impl JobsBench {
    async fn prepare(client: &MetadataClient, options: &JobsOptions) -> Result<Self, DrillError> {
        let queue = format!("bench-{}", Uuid::new_v4().simple());
        let owner = find_owner(client, &queue).await?;
        Ok(Self { queue, owner, duration: options.duration, delayed: options.delayed.max(1) })
    }

    async fn connect(&self) -> Result<JobClient, DrillError> {
        Ok(JobClient::open(self.owner.address, &self.queue).await?)
    }

    async fn measure_batches(&self) -> Result<Measurement, DrillError> {
        progress!("measuring jobs in batches");
        let mut clients = JoinSet::new();
        let jobs = equal_jobs(JOBS_PER_REQUEST);
        let begun = Instant::now();
        for _ in 0..CLIENTS {
            let mut client = self.connect().await?;
            let jobs = jobs.clone();
            let duration = self.duration;
            clients.spawn(async move {
                let mut latencies_us = latency_histogram();
                let mut finished = 0;
                while begun.elapsed() < duration {
                    let round_begun = Instant::now();
                    finished += client.process(&jobs, JOBS_PER_REQUEST).await?;
                    record(&mut latencies_us, round_begun);
                }
                Ok::<_, DrillError>((latencies_us, finished))
            });
        }
        let (latencies_us, finished) = join(clients).await?;
        let per_second = finished as f64 / begun.elapsed().as_secs_f64().max(1e-9);
        let name = "16 clients, 100 jobs per request: enqueue, take, acknowledge";
        let measurement = Measurement::from_histogram(name, &latencies_us);
        Ok(Measurement { per_second: Some(per_second), ..measurement })
    }

    async fn measure_single(&self) -> Result<Measurement, DrillError> {
        progress!("measuring single jobs");
        let mut client = self.connect().await?;
        let job = equal_jobs(1);
        let mut latencies_us = latency_histogram();
        let begun = Instant::now();
        while begun.elapsed() < self.duration {
            let job_begun = Instant::now();
            client.process(&job, 1).await?;
            record(&mut latencies_us, job_begun);
        }
        let name = "1 job: enqueue, take, acknowledge";
        Ok(Measurement::from_histogram(name, &latencies_us))
    }
}

/// Returns the broker that owns a queue. Creates the queue if it does not exist.
async fn find_owner(client: &MetadataClient, queue: &str) -> Result<Owner, DrillError> {
    let brokers = client.call(&api::brokers()).await?;
    let put = api::queues::put(queue, &PutQueueRequest::default());
    // The first queue of a cluster creates the topic that stores the jobs.
    let found = wait_for("the queue exists", DEADLINE, async || {
        let mut problem = "no broker is registered".to_owned();
        for broker in &brokers {
            match put.send(client.http(), &broker.url()).await {
                Ok(found) => return Ok(found),
                Err(error) => problem = error.to_string(),
            }
        }
        Err(problem)
    });
    let id = found.await.map_err(DrillError::failed)?.broker_id;
    let owner = brokers.iter().find(|broker| broker.broker_id == id);
    let url = owner.ok_or_else(|| DrillError::failed("the broker with the queue is unknown"))?.url();
    let address = resolve(&url).await?;
    Ok(Owner { id, url, address })
}

/// Merges the histograms and the counts of all clients.
async fn join(
    mut clients: JoinSet<Result<(Histogram<u64>, u64), DrillError>>,
) -> Result<(Histogram<u64>, u64), DrillError> {
    let mut all_us = latency_histogram();
    let mut total = 0;
    while let Some(joined) = clients.join_next().await {
        let (one_us, count) = joined.map_err(DrillError::failed)??;
        all_us.add(&one_us).expect("all histograms have the same bounds");
        total += count;
    }
    Ok((all_us, total))
}

/// Returns the body of a request that enqueues jobs.
fn job_list(jobs: impl Iterator<Item = String>) -> String {
    format!(r#"{{"jobs":[{}]}}"#, jobs.collect::<Vec<_>>().join(","))
}

/// Returns the body of a request that enqueues jobs without an id.
fn equal_jobs(count: usize) -> String {
    let job = format!(r#"{{"body":"{}"}}"#, "x".repeat(BODY_BYTES));
    job_list(std::iter::repeat_n(job, count))
}

/// The part of the response to `take` that the benchmark needs.
#[derive(Debug, Deserialize)]
struct TakenJobs<B> {
    lease: Option<Uuid>,
    jobs: Vec<TakenJob<B>>,
}

#[derive(Debug, Deserialize)]
struct TakenJob<B> {
    body: B,
}

/// A client that acts as both producer and worker over one connection.
struct JobClient {
    connection: Connection,
    queue: String,
    request: Vec<u8>,
}

impl JobClient {
    async fn open(address: SocketAddr, queue: &str) -> io::Result<Self> {
        let connection = Connection::open(address).await?;
        Ok(Self { connection, queue: queue.to_owned(), request: Vec::new() })
    }

    /// Enqueues jobs, takes the same number, and acknowledges them. Returns the number of finished
    /// jobs.
    async fn process(&mut self, jobs: &str, count: usize) -> Result<u64, DrillError> {
        self.enqueue(jobs).await?;
        let taken: TakenJobs<IgnoredAny> = self.take(count).await?;
        self.acknowledge(taken.lease).await
    }

    async fn enqueue(&mut self, jobs: &str) -> Result<(), DrillError> {
        self.post::<IgnoredAny>(&routes::ENQUEUE_JOBS.path_with(&[&self.queue]), jobs).await.map(drop)
    }

    async fn take<B: DeserializeOwned>(&mut self, max_jobs: usize) -> Result<TakenJobs<B>, DrillError> {
        let request = TakeRequest { max_jobs, max_wait_ms: 500, ..TakeRequest::default() };
        self.post(&routes::TAKE_JOBS.path_with(&[&self.queue]), &json(&request)).await
    }

    async fn acknowledge(&mut self, lease: Option<Uuid>) -> Result<u64, DrillError> {
        let Some(lease) = lease else { return Ok(0) };
        let request = AckJobsRequest { lease, jobs: None, release: false, lease_ms: None };
        let acked: AckJobsResponse =
            self.post(&routes::ACK_JOBS.path_with(&[&self.queue]), &json(&request)).await?;
        Ok(acked.acknowledged as u64)
    }

    async fn send(&mut self, path: &str, body: &str) -> io::Result<Response<'_>> {
        self.request.clear();
        write_request(&mut self.request, "POST", path, body);
        self.connection.send(&self.request).await
    }

    async fn post<T: DeserializeOwned>(&mut self, path: &str, body: &str) -> Result<T, DrillError> {
        let response = self.send(path, body).await?;
        if response.status != 200 {
            let text = String::from_utf8_lossy(response.body.get(..300).unwrap_or(response.body));
            return Err(DrillError::failed(format!(
                "request to {path} failed with HTTP status {}: {text}",
                response.status
            )));
        }
        serde_json::from_slice(response.body).map_err(DrillError::failed)
    }
}

/// Serializes an API type. This cannot fail.
fn json(request: &impl Serialize) -> String {
    serde_json::to_string(request).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use http_api::queues::EnqueueRequest;

    use super::*;

    #[test]
    fn requests_have_the_format_of_the_api() {
        let request: EnqueueRequest = serde_json::from_str(&equal_jobs(3)).unwrap();
        assert_eq!(request.jobs.len(), 3);
    }
}
