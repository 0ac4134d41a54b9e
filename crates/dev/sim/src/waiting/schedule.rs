//! A schedule and its worker. Each occurrence enqueues one job, unless it passed during an outage.

use std::collections::BTreeMap;

use http_api::{
    queues::{AckJobsRequest, PutQueueRequest, ScheduleInfo, TakeRequest},
    routes,
};
use metadata_client::{Call, api::queues};
use runtime::clock::timestamp_ms;
use serde_json::json;

use crate::{effects::Effect, topic_client::TopicClient, workload::Phase};

const QUEUE: &str = "reports";
const BODY: &str = "send the report";
const EVERY_MS: i64 = 1_000;

/// Works until it has received all jobs up to the repair.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    let schedule: Call<ScheduleInfo> = Call::to(&routes::PUT_SCHEDULE, &[&QUEUE, &"report"])
        .json(&json!({"everyMs": EVERY_MS, "body": BODY}));
    let create = async || {
        let settings = PutQueueRequest { max_attempts: Some(100), ..PutQueueRequest::default() };
        client.call_broker(&queues::put(QUEUE, &settings)).await?;
        client.call_broker(&schedule).await
    };
    let first_ms = client.retry("create a schedule", create).await.next_at;
    let mut jobs = Occurrences::default();
    while !client.history.has_begun(Phase::Repaired) {
        work(client, &mut jobs).await?;
    }
    let repaired_ms = timestamp_ms();
    while let missing_ms = jobs.first_missing(first_ms)
        && missing_ms <= repaired_ms
    {
        client.set_obstacle(format!("the schedule has no job for {missing_ms}: {jobs:?}"));
        work(client, &mut jobs).await?;
    }
    Effect::ScheduledJobs.count(jobs.0.len());
    Ok(())
}

/// Takes the next jobs, and acknowledges them.
async fn work(client: &TopicClient, jobs: &mut Occurrences) -> Result<(), String> {
    let take =
        queues::take(QUEUE, &TakeRequest { max_jobs: 10, max_wait_ms: 2_000, lease_ms: 2_000, lease: None });
    let taken = client.retry("take scheduled jobs", async || client.call_broker(&take).await).await;
    let mut due_times = Vec::new();
    for job in &taken.jobs {
        let due_ms = job.id.strip_prefix("report@").and_then(|time| time.parse().ok());
        let due_ms = due_ms.filter(|_| json!(job.body) == BODY);
        let due_ms = due_ms.ok_or_else(|| format!("{job:?} differs from its schedule"))?;
        jobs.receive(due_ms, job.enqueued_at).map_err(|problem| format!("job {} {problem}", job.id))?;
        due_times.push(due_ms);
    }
    let Some(lease) = taken.lease else { return Ok(()) };
    let ack = queues::ack(QUEUE, &AckJobsRequest { lease, jobs: None, release: false, lease_ms: None });
    if client.call_broker(&ack).await.is_ok_and(|response| response.acknowledged == due_times.len()) {
        due_times.into_iter().for_each(|due_ms| jobs.finish(due_ms));
    }
    Ok(())
}

/// The jobs that the worker has received, by their due times.
#[derive(Debug, Default)]
struct Occurrences(BTreeMap<i64, Occurrence>);

#[derive(Debug)]
struct Occurrence {
    enqueued_ms: i64,
    is_finished: bool,
}

impl Occurrences {
    fn receive(&mut self, due_ms: i64, enqueued_ms: i64) -> Result<(), &'static str> {
        match self.0.insert(due_ms, Occurrence { enqueued_ms, is_finished: false }) {
            _ if enqueued_ms < due_ms => Err("was enqueued early"),
            Some(known) if known.enqueued_ms != enqueued_ms => Err("was enqueued twice"),
            Some(known) if known.is_finished => Err("has returned after its acknowledgement"),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, due_ms: i64) {
        self.0.entry(due_ms).and_modify(|job| job.is_finished = true);
    }

    /// Returns the first occurrence from `due_ms` on that lacks its job. A late job stands for all
    /// occurrences until it was enqueued.
    fn first_missing(&self, mut due_ms: i64) -> i64 {
        while let Some(job) = self.0.get(&due_ms) {
            due_ms += ((job.enqueued_ms - due_ms).max(0) / EVERY_MS + 1) * EVERY_MS;
        }
        due_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_early_and_repeated_occurrences_are_found() {
        let mut jobs = Occurrences::default();
        for (due_ms, enqueued_ms) in [(1_000, 3_500), (4_000, 4_000), (4_000, 4_000), (6_000, 6_000)] {
            jobs.receive(due_ms, enqueued_ms).unwrap();
        }
        assert_eq!(jobs.first_missing(1_000), 5_000);
        assert!(jobs.receive(7_000, 6_999).unwrap_err().contains("early"));
        assert!(jobs.receive(6_000, 6_001).unwrap_err().contains("twice"));
        jobs.finish(4_000);
        assert!(jobs.receive(4_000, 4_000).unwrap_err().contains("returned"));
    }
}
