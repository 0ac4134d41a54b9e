//! The throughput of a consumer that reads a topic from the start.

use drill::DrillError;
use kafka_client::{Consumer, ConsumerOptions, OffsetSpec};
use tokio::time::{Duration, Instant, timeout};

use super::{
    Bootstrap, DataReport, TopicOptions,
    broker_usage::UsageSampler,
    report::{Meter, Subject},
};
use crate::Measuring;

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct ConsumeOptions {
    pub topic: TopicOptions,
    /// Number of records to read.
    pub records: u64,
    /// Maximum size of a partition's data in a response.
    pub partition_bytes: usize,
    /// The measurement ends if no record arrives for this long.
    pub record_timeout: Duration,
}

/// Measures a consumer. The report includes a problem if the topic has fewer records than
/// requested.
///
/// # Errors
/// If the cluster cannot be used.
pub fn consume<'a>(bootstrap: &'a Bootstrap, options: &'a ConsumeOptions) -> Measuring<'a, DataReport> {
    Box::pin(async move {
        let cluster = bootstrap.connect();
        let topic = options.topic.prepare(&cluster).await?;
        let consumer = ConsumerOptions {
            partition_fetch_max_bytes: options.partition_bytes,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(cluster.clone(), consumer);
        consumer.assign(topic.all_partitions(OffsetSpec::Earliest)).await?;
        let usage = UsageSampler::start(&cluster);
        let mut meter = Meter::new();
        let mut left = options.records;
        while left > 0 {
            let Ok(fetched) = timeout(options.record_timeout, consumer.next()).await else { break };
            let fetched = fetched?;
            let at = Instant::now();
            let read = fetched.for_each_record(|record| {
                let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
                meter.add(at, length(record.key) + length(record.value), None);
                left -= 1;
                left > 0
            });
            read.map_err(DrillError::failed)?;
        }
        let subject = Subject { benchmark: "consume", setting: topic.describe() };
        let mut report = meter.report(subject, usage.finish());
        topic.delete_if_temporary(&cluster).await;
        if left > 0 {
            report.problem =
                Some(format!("only {} of {} records were received", options.records - left, options.records));
        }
        Ok(report)
    })
}
