//! Metrics of share groups.

use std::{fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::ShareManager;

/// Counts the records that share groups are processing.
#[derive(Debug)]
pub struct ShareGroupCollector(pub Arc<ShareManager>);

impl Collector for ShareGroupCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (in_progress, dead) = self.0.partitions.count_records();
        let help = "Share group records whose dead letters have not been written yet";
        let metric = encoder.encode_descriptor("dmq_dead_letters_waiting", help, None, MetricType::Gauge)?;
        ConstGauge::new(dead).encode(metric)?;
        let name = "dmq_share_records_in_progress";
        let help = "Records that are held by share group members or are waiting for their dead letters \
             to be written";
        let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(in_progress).encode(metric)
    }
}
