//! The metrics `dmq_pool_*`, which cover all pools of a process.

use std::fmt;

use common::pool::PoolUsage;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::Budget;

type ReadUsage = Box<dyn Fn() -> PoolUsage + Send + Sync>;

/// Reports the pools of a process. Register only one, because all pools share metric names.
#[derive(Default)]
pub struct PoolCollector(Vec<(&'static str, ReadUsage)>);

impl PoolCollector {
    /// Adds a pool. `name` is the label `pool` of its metrics.
    pub fn add(&mut self, name: &'static str, usage: impl Fn() -> PoolUsage + Send + Sync + 'static) {
        self.0.push((name, Box::new(usage)));
    }

    /// Adds a budget under its own name.
    pub fn add_budget(&mut self, budget: &Budget) {
        let budget = budget.clone();
        self.add(budget.name, move || budget.lock().pool_usage());
    }
}

impl fmt::Debug for PoolCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

impl Collector for PoolCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let pools: Vec<_> = self.0.iter().map(|(name, usage)| ([("pool", *name)], usage())).collect();
        let mut gauge = |name, help, read: fn(&PoolUsage) -> usize| -> fmt::Result {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, usage) in &pools {
                let value = i64::try_from(read(usage)).unwrap_or(i64::MAX);
                ConstGauge::new(value).encode(family.encode_family(labels)?)?;
            }
            Ok(())
        };
        gauge("dmq_pool_bytes", "Reserved memory, by pool", |it| it.bytes)?;
        gauge("dmq_pool_max_bytes", "Size of a memory pool", |it| it.max_bytes)?;
        let help = "Memory of the user that holds the most of a pool";
        gauge("dmq_pool_largest_share_bytes", help, |it| it.largest_share_bytes)?;
        gauge("dmq_pool_waiting", "Requests that wait for memory, by pool", |it| it.waiting)?;
        let mut counter = |name, help, read: fn(&PoolUsage) -> u64| -> fmt::Result {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (labels, usage) in &pools {
                ConstCounter::new(read(usage)).encode(family.encode_family(labels)?)?;
            }
            Ok(())
        };
        counter("dmq_pool_waits", "Requests that had to wait for memory, by pool", |it| it.waits)?;
        counter("dmq_pool_refusals", "Requests that were refused for lack of memory, by pool", |it| {
            it.refusals
        })
    }
}
