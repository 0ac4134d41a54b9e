//! Prometheus metrics.
//!
//! Metrics are not registered. For each request to `/metrics`, each component writes its rows to a
//! [`Scrape`]. A row has the name, the help text and the value of one metric. Values that follow
//! from the state are computed in the row. Only events need a [`Counter`] or a [`Histogram`].

mod process;
pub(crate) mod scrape;

pub use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram};

pub use self::{
    process::{ProcessMetrics, scrape_process},
    scrape::{CONTENT_TYPE, LabeledItems, Labels, MetricValue, Scrape},
};
