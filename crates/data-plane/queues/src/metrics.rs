//! Metrics of the job queues on this broker. No other broker reports them, so sums over all brokers
//! are correct.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use jobs::{ListQueues, QueueDescription};
use runtime::{
    metrics::Scrape,
    worst_cases::{self, severity},
};
use tokio::time::timeout;

use crate::QueueService;

/// How long to wait for the owners of the queues.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of queues with their own time series.
const QUEUES_MAX: usize = 500;

/// The values of the label `state`, in the order of [`count_jobs`].
const STATES: [&str; 4] = ["ready", "scheduled", "taken", "dead"];

/// Queue metrics as of the last refresh.
#[derive(Debug, Default)]
pub struct JobMetrics {
    snapshot: Mutex<QueueSnapshot>,
}

#[derive(Debug, Default)]
struct QueueSnapshot {
    queues: Vec<QueueDescription>,
    /// When the snapshot was taken, in Unix milliseconds.
    taken_ms: i64,
}

impl JobMetrics {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner).write_metrics(scrape);
    }

    /// Updates the metrics before they are written. They are omitted if an owner does not respond.
    pub async fn refresh(&self, service: &QueueService) {
        let queues = timeout(OWNER_TIMEOUT, service.queues.call_available(&ListQueues::ALL)).await;
        let queues = queues.unwrap_or_default();
        let snapshot = QueueSnapshot {
            queues: queues.into_iter().flatten().collect(),
            taken_ms: service.partitions.services().wall_clock().now().ms,
        };
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
    }
}

fn count_jobs(queue: &QueueDescription) -> [u64; 4] {
    let counts = queue.counts;
    [counts.ready, counts.scheduled, counts.taken, counts.dead].map(|count| count as u64)
}

impl QueueSnapshot {
    fn write_metrics(&self, scrape: &mut Scrape) {
        let mut totals = STATES.map(|state| (state, 0_u64));
        for queue in &self.queues {
            for ((_, total), count) in totals.iter_mut().zip(count_jobs(queue)) {
                *total += count;
            }
        }
        let mut each = scrape.each(&totals, |(state, _)| vec![("state", (*state).to_owned())]);
        each.gauge("dmq_broker_jobs", "Jobs in all queues that this broker owns, by state", |(_, total)| {
            *total
        });
        let wait_ms = |queue: &QueueDescription| {
            queue.ready_since_ms.map_or(0, |since_ms| self.taken_ms.saturating_sub(since_ms)).max(0)
        };
        let (queues, omitted) = worst_cases::select(&self.queues, QUEUES_MAX, |queue| {
            let [ready, scheduled, taken, dead] = count_jobs(queue).map(severity);
            [wait_ms(queue), ready, scheduled, taken, dead]
        });
        scrape.gauge("dmq_omitted_queues", "Job queues that have no series because of the limit", omitted);
        let mut counts = Vec::new();
        for queue in &queues {
            counts.extend(
                STATES.into_iter().zip(count_jobs(queue)).map(|(state, count)| (queue, state, count)),
            );
        }
        let mut each = scrape.each(&counts, |(queue, state, _)| {
            vec![("queue", queue.name.to_string()), ("state", (*state).to_owned())]
        });
        each.gauge(
            "dmq_jobs",
            "Jobs in a queue, by state; reported by the broker that owns the queue",
            |(_, _, count)| *count,
        );
        let mut each = scrape.each(&queues, |queue| vec![("queue", queue.name.to_string())]);
        each.gauge(
            "dmq_job_wait_seconds",
            "How long the oldest ready job in a queue has been waiting, or 0",
            |queue| wait_ms(queue) as f64 / 1_000.0,
        );
    }
}

#[cfg(test)]
mod tests {
    use common::TopicName;
    use jobs::{JobCounts, QueueSettings};

    use super::*;

    #[test]
    fn each_state_of_the_worst_queues_has_a_series() {
        let queue = QueueDescription {
            name: TopicName::new("mail").unwrap(),
            settings: QueueSettings::default(),
            owner: None,
            pause_reason: None,
            counts: JobCounts { ready: 3, dead: 1, ..JobCounts::default() },
            leases: 0,
            waiting_workers: 0,
            ready_since_ms: Some(1_000),
            enqueued: 0,
            done: 0,
            failed: 0,
        };
        let harmless = (0..600).map(|number| QueueDescription {
            name: TopicName::new(&format!("a{number}")).unwrap(),
            counts: JobCounts { taken: 1, ..JobCounts::default() },
            ready_since_ms: None,
            ..queue.clone()
        });
        let queues = harmless.chain([queue.clone()]).collect();
        let snapshot = QueueSnapshot { queues, taken_ms: 3_500 };
        let mut scrape = Scrape::default();
        snapshot.write_metrics(&mut scrape);
        let text = scrape.finish();
        for line in [
            r#"dmq_jobs{queue="mail",state="ready"} 3"#,
            r#"dmq_jobs{queue="mail",state="taken"} 0"#,
            r#"dmq_jobs{queue="mail",state="dead"} 1"#,
            r#"dmq_job_wait_seconds{queue="mail"} 2.5"#,
            r#"dmq_broker_jobs{state="taken"} 600"#,
            "dmq_omitted_queues 101",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in:\n{text}");
        }
    }
}
