//! Metrics of the job queues on this broker. No other broker reports them, so sums over all brokers
//! are correct.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use coordinator::jobs::{ListQueues, QueueDescription};
use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, registry::Registry};
use tokio::time::timeout;

use crate::{context::Context, groups::encode_family};

/// How long to wait for the owners of the queues.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// Registers the metrics for `/metrics`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.clone()));
    }

    /// Updates the metrics before they are encoded. They are omitted if an owner does not respond.
    pub(crate) async fn refresh(&self, context: &Context) {
        let queues = timeout(OWNER_TIMEOUT, context.jobs.queues.call_available(&ListQueues)).await;
        let queues = queues.unwrap_or_default();
        let snapshot = QueueSnapshot {
            queues: queues.into_iter().flatten().collect(),
            taken_ms: context.partitions.services().wall_clock().now().ms,
        };
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
    }
}

impl Collector for JobMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let snapshot = self.snapshot.lock().unwrap_or_else(PoisonError::into_inner);
        let counts = snapshot.queues.iter().flat_map(|queue| {
            let counts = queue.counts;
            let states = [
                ("ready", counts.ready),
                ("scheduled", counts.scheduled),
                ("taken", counts.taken),
                ("dead", counts.dead),
            ];
            states.map(|(state, count)| {
                ([("queue", queue.name.to_string()), ("state", state.to_owned())], count as u64)
            })
        });
        let help = "Jobs in a queue, by state; reported by the broker that owns the queue";
        encode_family(&mut encoder, "dmq_jobs", help, counts)?;
        let ages = snapshot.queues.iter().map(|queue| {
            let age_ms =
                queue.ready_since_ms.map_or(0, |since_ms| snapshot.taken_ms.saturating_sub(since_ms)).max(0);
            ([("queue", queue.name.to_string())], age_ms as f64 / 1_000.0)
        });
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
    fn each_state_of_a_queue_has_a_series() {
        let queue = QueueDescription {
            name: TopicName::new("mail").unwrap(),
            settings: QueueSettings::default(),
            counts: JobCounts { ready: 3, dead: 1, ..JobCounts::default() },
            waiting_workers: 0,
            ready_since_ms: Some(1_000),
            enqueued: 0,
            done: 0,
            failed: 0,
        };
        let snapshot = QueueSnapshot { queues: vec![queue], taken_ms: 3_500 };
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
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in:\n{text}");
        }
    }
}
