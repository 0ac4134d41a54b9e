//! The metrics `dmq_pool_*`, which cover all pools of a process.

use std::fmt;

use common::pool::PoolUsage;

use super::Budget;
use crate::metrics::scrape::Scrape;

type ReadUsage = Box<dyn Fn() -> PoolUsage + Send + Sync>;

/// Reports the pools of a process. Use only one, because all pools share metric names.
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

    /// Returns the number of refusals of each pool, in a fixed order.
    pub fn refusals(&self) -> Vec<(&'static str, u64)> {
        self.0.iter().map(|(name, usage)| (*name, usage().refusals)).collect()
    }

    pub fn write_metrics(&self, scrape: &mut Scrape) {
        let pools: Vec<_> = self.0.iter().map(|(name, usage)| (*name, usage())).collect();
        let mut each = scrape.each(&pools, |(name, _)| vec![("pool", (*name).to_owned())]);
        each.gauge("dmq_pool_bytes", "Reserved memory, by pool", |(_, it)| it.bytes);
        each.gauge("dmq_pool_max_bytes", "Size of a memory pool", |(_, it)| it.max_bytes);
        each.gauge(
            "dmq_pool_largest_share_bytes",
            "Memory of the user that holds the most of a pool",
            |(_, it)| it.largest_share_bytes,
        );
        each.gauge("dmq_pool_waiting", "Requests that wait for memory, by pool", |(_, it)| it.waiting);
        each.counter("dmq_pool_waits", "Requests that had to wait for memory, by pool", |(_, it)| it.waits);
        each.counter(
            "dmq_pool_refusals",
            "Requests that were refused for lack of memory, by pool",
            |(_, it)| it.refusals,
        );
    }
}

impl fmt::Debug for PoolCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}
