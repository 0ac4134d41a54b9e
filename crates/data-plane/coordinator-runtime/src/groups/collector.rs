//! The metrics of group coordinators, computed on each request to `/metrics`. The metric name is
//! the same as in Kafka's JMX exporter.

use std::fmt;

use common::PartitionId;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::Groups;
use crate::host::Stage;

/// Exposes the metrics of a broker's group coordinators.
#[derive(Debug)]
pub struct GroupCollector(pub Groups);

impl Collector for GroupCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let name = "kafka_server_group_coordinator_metrics_num_partitions";
        let help = "Partitions of __consumer_offsets that this broker leads, by the state of their groups";
        encode_stages(&mut encoder, name, help, &self.0.stages())
    }
}

/// Encodes the number of coordinators in each state.
pub(crate) fn encode_stages(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    stages: &[(PartitionId, Stage)],
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for state in ["active", "loading", "failed"] {
        let count = stages.iter().filter(|(_, stage)| stage.label() == state).count();
        let gauge = ConstGauge::new(i64::try_from(count).unwrap_or(i64::MAX));
        gauge.encode(family.encode_family(&[("state", state)])?)?;
    }
    Ok(())
}
