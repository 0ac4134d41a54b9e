//! The metrics of transaction coordinators, computed on each request to `/metrics`.

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter},
};
use runtime::metrics::encode_gauge;

use super::Transactions;
use crate::groups::encode_stages;

/// Exposes the metrics of a broker's transaction coordinators.
#[derive(Debug)]
pub struct TransactionCollector(pub Transactions);

impl Collector for TransactionCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help =
            "Partitions of __transaction_state that this broker leads, by the state of their coordinator";
        encode_stages(&mut encoder, "dmq_transaction_coordinators", help, &self.0.stages())?;
        let help = "Partitions that still lack the marker of a transaction; reported by its coordinator";
        encode_gauge(&mut encoder, "dmq_transaction_markers_pending", help, self.0.pending_markers())?;
        let help = "Idle transactional ids that were removed before their expiry to free memory";
        let metric =
            encoder.encode_descriptor("dmq_transactional_ids_evicted", help, None, MetricType::Counter)?;
        ConstCounter::new(self.0.evictions()).encode(metric)
    }
}
