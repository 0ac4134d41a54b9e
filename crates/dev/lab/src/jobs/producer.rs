//! A producer: enqueues jobs with and without delays, with priorities, and some that always fail.

use std::{sync::Arc, time::Duration};

use http_api::{
    queues::{JobOutcome, PRIORITY_MAX},
    routes,
};
use metadata_client::Call;
use runtime::clock::unix_ms;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    history::{FAILING_PREFIX, JobAction, JobEvent},
    workload::WorkloadState,
};

const JOBS_PER_REQUEST: usize = 5;

/// Maximum delay of a job, in ms.
const DELAY_MS_MAX: u64 = 1_500;

/// The attempt limit for jobs that always fail.
const FAILING_ATTEMPTS: u32 = 2;

/// One in this many jobs always fails.
const FAILING_RATE: u32 = 20;

/// A new job, and the time before which it must not run, in ms since 1970.
struct PlannedJob {
    id: String,
    due_ms: u64,
    request: Value,
}

/// Enqueues jobs until the workload ends, with `pause` between two requests.
pub(super) async fn produce(state: Arc<WorkloadState>, number: usize, pause: Duration) {
    let client = format!("producer {number}");
    let mut random = fastrand::Rng::new();
    for round in 1_u64.. {
        sleep(pause).await;
        if state.is_draining() {
            return;
        }
        let begun = Instant::now();
        let now_ms = unix_ms();
        let plan =
            |position: usize| PlannedJob::new(&format!("{number}-{round}-{position}"), now_ms, &mut random);
        let jobs: Vec<PlannedJob> = (1..=JOBS_PER_REQUEST).map(plan).collect();
        let requests: Vec<&Value> = jobs.iter().map(|job| &job.request).collect();
        let enqueue: Call<Vec<JobOutcome>> =
            Call::to(&routes::ENQUEUE_JOBS, &[&state.target]).json(&json!({"jobs": requests}));
        let outcomes = match state.rest.call(enqueue).await {
            Ok(outcomes) => outcomes,
            Err(error) => {
                state.report(&client, &error);
                continue;
            }
        };
        let ended = Instant::now();
        for (PlannedJob { id, due_ms, .. }, outcome) in jobs.into_iter().zip(outcomes) {
            match outcome {
                JobOutcome::Accepted(_) => {
                    let client = client.clone();
                    let action = JobAction::Enqueue { due_ms };
                    state.history().add(&id, JobEvent { client, action, begun, ended });
                }
                JobOutcome::Problem { problem } => state.report(&client, &problem),
            }
        }
    }
}

impl PlannedJob {
    fn new(suffix: &str, now_ms: u64, random: &mut fastrand::Rng) -> Self {
        let always_fails = random.u32(0..FAILING_RATE) == 0;
        let prefix = if always_fails { FAILING_PREFIX } else { "" };
        let id = format!("{prefix}{suffix}");
        let mut request = json!({"id": id, "body": suffix, "priority": random.u8(0..=PRIORITY_MAX)});
        let delay_ms = random.u64(1..=DELAY_MS_MAX);
        let delay = match random.u8(0..4) {
            0 => Some(("delayMs", delay_ms)),
            1 => Some(("runAt", now_ms + delay_ms)),
            _ => None,
        };
        if let Some(fields) = request.as_object_mut() {
            fields.extend(delay.map(|(name, ms)| (name.to_owned(), ms.into())));
            fields.extend(always_fails.then(|| ("maxAttempts".to_owned(), FAILING_ATTEMPTS.into())));
        }
        let due_ms = if delay.is_some() { now_ms + delay_ms } else { now_ms };
        Self { id, due_ms, request }
    }
}
