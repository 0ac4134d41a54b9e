//! The metrics of budgets.

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::{
    Budget,
    ledger::{Amounts, Ledger},
};

/// Reports the budgets of a process. Register only one, because all budgets share metric names.
#[derive(Debug)]
pub struct BudgetCollector(pub Vec<Budget>);

impl Collector for BudgetCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut gauge = |name, help, read: fn(&Ledger) -> usize| -> fmt::Result {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for budget in &self.0 {
                let value = i64::try_from(read(&budget.lock())).unwrap_or(i64::MAX);
                ConstGauge::new(value).encode(family.encode_family(&[("pool", budget.name)])?)?;
            }
            Ok(())
        };
        gauge("dmq_pool_bytes", "Reserved memory, by pool", |it| it.usage.used.total())?;
        gauge("dmq_pool_max_bytes", "Size of a memory pool", |it| it.usage.bytes_max)?;
        gauge("dmq_pool_largest_share_bytes", "Memory of the user that holds the most of a pool", |it| {
            it.usage.owners.values().map(Amounts::total).max().unwrap_or(0)
        })?;
        gauge("dmq_pool_waiting", "Requests that wait for memory, by pool", Ledger::waiter_count)?;
        let help = "Requests that had to wait for memory, by pool";
        let mut family = encoder.encode_descriptor("dmq_pool_waits", help, None, MetricType::Counter)?;
        for budget in &self.0 {
            let waits = budget.lock().waits;
            ConstCounter::new(waits).encode(family.encode_family(&[("pool", budget.name)])?)?;
        }
        Ok(())
    }
}
