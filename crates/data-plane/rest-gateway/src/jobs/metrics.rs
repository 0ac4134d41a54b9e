//! Metrics of the job queues on this broker. No other broker reports them, so sums over all brokers
//! are correct.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use coordinator::jobs::{ListQueues, QueueDescription};
use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, registry::Registry};
use runtime::{
    metrics::encode_gauge,
    worst_cases::{self, severity},
};
use tokio::time::timeout;

use crate::{context::Context, groups::encode_family};

/// How long to wait for the owners of the queues.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of queues with their own time series.
const QUEUES_MAX: usize = 500;

/// The values of the label `state`, in the order of [`count_jobs`].
const STATES: [&str; 4] = ["ready", "scheduled", "taken", "dead"];

/// Queue metrics as of the last scrape. Clones share their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct JobMetrics {
    snapshot: Arc<Mutex<QueueSnapshot>>,
}

#[derive(Debug, Default)]
struct QueueSnapshot {
    queues: Vec<QueueDescription>,
    /// When the snapshot was taken, in Unix milliseconds.
    taken_ms: i64,
}

impl JobMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.clone()));
    }

    /// Updates the metrics before they are encoded. They are omitted if an owner does not respond.
    pub(crate) async fn refresh(&self, context: &Context) {
        let queues = timeout(OWNER_TIMEOUT, context.jobs.queues.call_available(&ListQueues::ALL)).await;
        let queues = queues.unwrap_or_default();
        let snapshot = QueueSnapshot {
            queues: queues.into_iter().flatten().collect(),
            taken_ms: context.partitions.services().wall_clock().now().ms,
        };
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
    }
}

fn count_jobs(queue: &QueueDescription) -> [u64; 4] {
    let counts = queue.counts;
    [counts.ready, counts.scheduled, counts.taken, counts.dead].map(|count| count as u64)
}

impl Collector for JobMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let snapshot = self.snapshot.lock().unwrap_or_else(PoisonError::into_inner);
        let totals = STATES.into_iter().enumerate().map(|(index, state)| {
            let counts = snapshot.queues.iter().filter_map(|queue| count_jobs(queue).get(index).copied());
            ([("state", state)], counts.sum::<u64>())
        });
        let help = "Jobs in all queues that this broker owns, by state";
        encode_family(&mut encoder, "dmq_broker_jobs", help, totals)?;
        let wait_ms = |queue: &QueueDescription| {
            queue.ready_since_ms.map_or(0, |since_ms| snapshot.taken_ms.saturating_sub(since_ms)).max(0)
        };
        let (queues, omitted) = worst_cases::select(&snapshot.queues, QUEUES_MAX, |queue| {
            let [ready, scheduled, taken, dead] = count_jobs(queue).map(severity);
            [wait_ms(queue), ready, scheduled, taken, dead]
        });
        let help = "Job queues that have no series because of the limit";
        encode_gauge(&mut encoder, "dmq_omitted_queues", help, omitted)?;
        let counts = queues.iter().flat_map(|queue| {
            let labels = STATES.map(|state| [("queue", queue.name.as_str()), ("state", state)]);
            labels.into_iter().zip(count_jobs(queue))
        });
        let help = "Jobs in a queue, by state; reported by the broker that owns the queue";
        encode_family(&mut encoder, "dmq_jobs", help, counts)?;
        let ages =
            queues.iter().map(|queue| ([("queue", queue.name.as_str())], wait_ms(queue) as f64 / 1_000.0));
        let help = "How long the oldest ready job in a queue has been waiting, or 0";
        encode_family(&mut encoder, "dmq_job_wait_seconds", help, ages)
    }
}

#[cfg(test)]
mod tests {
    use common::TopicName;
    use coordinator::jobs::{JobCounts, QueueSettings};
    use prometheus_client::encoding::text::encode;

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
        let metrics = JobMetrics { snapshot: Arc::new(Mutex::new(snapshot)) };
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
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
