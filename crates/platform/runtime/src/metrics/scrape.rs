//! [`Scrape`]: the response to one request for the metrics.

use std::{fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, text::encode_registry},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
    registry::{Metric, Registry, Unit},
};

/// The `Content-Type` of the text that [`Scrape::finish`] returns.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The names and values of the labels of one series.
pub type Labels = Vec<(&'static str, String)>;

/// The value of a series. Integers saturate at `i64::MAX`.
#[derive(Debug, Clone, Copy)]
pub enum MetricValue {
    /// The series is omitted, because 0 would be wrong.
    Unknown,
    Integer(i64),
    Float(f64),
}

/// OpenMetrics text in progress. Write each metric only once.
#[derive(Debug, Default)]
pub struct Scrape {
    text: String,
}

impl Scrape {
    /// Writes a gauge without labels, unless its value is `None`.
    pub fn gauge(&mut self, name: &'static str, help: &'static str, value: impl Into<MetricValue>) {
        self.write_value(name, help, MetricType::Gauge, value.into());
    }

    /// Writes a counter without labels. Its series gets the suffix `_total`.
    pub fn counter(&mut self, name: &'static str, help: &'static str, value: impl Into<MetricValue>) {
        self.write_value(name, help, MetricType::Counter, value.into());
    }

    /// Starts metrics with one series for each item. The caller limits the number of items.
    pub fn each<'a, T>(&'a mut self, items: &'a [T], labels: impl Fn(&T) -> Labels) -> LabeledItems<'a, T> {
        LabeledItems { scrape: self, items, labels: Arc::new(items.iter().map(labels).collect()) }
    }

    /// Writes a histogram or a family, unless the family is empty.
    pub fn recorded(&mut self, name: &'static str, help: &'static str, metric: &(impl Metric + Clone)) {
        self.write(MetricRow { name, help, unit: None, metric: Box::new(metric.clone()) });
    }

    /// Like [`Self::recorded`], and declares the unit. `name` ends with `_seconds`.
    pub fn durations(&mut self, name: &'static str, help: &'static str, metric: &(impl Metric + Clone)) {
        let name = name.trim_end_matches("_seconds");
        self.write(MetricRow { name, help, unit: Some(Unit::Seconds), metric: Box::new(metric.clone()) });
    }

    /// Returns the body of the response.
    pub fn finish(self) -> String {
        self.text + "# EOF\n"
    }

    fn write_value(&mut self, name: &'static str, help: &'static str, kind: MetricType, value: MetricValue) {
        if !matches!(value, MetricValue::Unknown) {
            let labels = Arc::new(vec![Labels::new()]);
            self.write_series(name, help, SeriesList { kind, labels, values: vec![value] });
        }
    }

    fn write_series(&mut self, name: &'static str, help: &'static str, series: SeriesList) {
        self.write(MetricRow { name, help, unit: None, metric: Box::new(series) });
    }

    fn write(&mut self, row: MetricRow) {
        if row.metric.is_empty() {
            return;
        }
        // The library provides its encoder only through a registry.
        let mut registry = Registry::default();
        registry.register_collector(Box::new(row));
        encode_registry(&mut self.text, &registry).expect("writing to a string cannot fail");
    }
}

/// Writes metrics whose series have the same labels. See [`Scrape::each`].
#[derive(Debug)]
pub struct LabeledItems<'a, T> {
    scrape: &'a mut Scrape,
    items: &'a [T],
    labels: Arc<Vec<Labels>>,
}

impl<T> LabeledItems<'_, T> {
    /// Writes a gauge. Items whose value is `None` have no series.
    pub fn gauge<V: Into<MetricValue>>(
        &mut self,
        name: &'static str,
        help: &'static str,
        value: impl Fn(&T) -> V,
    ) {
        self.write(name, help, MetricType::Gauge, &|item| value(item).into());
    }

    /// Like [`Self::gauge`], for a counter.
    pub fn counter<V: Into<MetricValue>>(
        &mut self,
        name: &'static str,
        help: &'static str,
        value: impl Fn(&T) -> V,
    ) {
        self.write(name, help, MetricType::Counter, &|item| value(item).into());
    }

    fn write(
        &mut self,
        name: &'static str,
        help: &'static str,
        kind: MetricType,
        value: &dyn Fn(&T) -> MetricValue,
    ) {
        let values = self.items.iter().map(value).collect();
        self.scrape.write_series(name, help, SeriesList { kind, labels: Arc::clone(&self.labels), values });
    }
}

#[derive(Debug)]
struct MetricRow {
    name: &'static str,
    help: &'static str,
    unit: Option<Unit>,
    metric: Box<dyn Metric>,
}

impl Collector for MetricRow {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let kind = self.metric.metric_type();
        self.metric.encode(encoder.encode_descriptor(self.name, self.help, self.unit.as_ref(), kind)?)
    }
}

#[derive(Debug)]
struct SeriesList {
    kind: MetricType,
    labels: Arc<Vec<Labels>>,
    values: Vec<MetricValue>,
}

impl EncodeMetric for SeriesList {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        // As a member of a family, a series without labels would get empty braces.
        let mut unlabeled = MetricValue::Unknown;
        for (labels, value) in self.labels.iter().zip(&self.values) {
            if labels.is_empty() {
                unlabeled = *value;
            } else {
                value.encode_as(self.kind, encoder.encode_family(labels)?)?;
            }
        }
        unlabeled.encode_as(self.kind, encoder)
    }

    fn metric_type(&self) -> MetricType {
        self.kind
    }
}

impl MetricValue {
    fn encode_as(self, kind: MetricType, encoder: MetricEncoder<'_>) -> fmt::Result {
        match (self, kind) {
            (Self::Unknown, _) => Ok(()),
            (Self::Integer(value), MetricType::Counter) => {
                ConstCounter::new(value.unsigned_abs()).encode(encoder)
            }
            (Self::Float(value), MetricType::Counter) => ConstCounter::new(value).encode(encoder),
            (Self::Integer(value), _) => ConstGauge::new(value).encode(encoder),
            (Self::Float(value), _) => ConstGauge::new(value).encode(encoder),
        }
    }
}

impl From<i64> for MetricValue {
    fn from(value: i64) -> Self {
        Self::Integer(value)
    }
}

impl From<i32> for MetricValue {
    fn from(value: i32) -> Self {
        Self::Integer(value.into())
    }
}

impl From<bool> for MetricValue {
    fn from(value: bool) -> Self {
        Self::Integer(value.into())
    }
}

impl From<u64> for MetricValue {
    fn from(value: u64) -> Self {
        Self::Integer(value.try_into().unwrap_or(i64::MAX))
    }
}

impl From<usize> for MetricValue {
    fn from(value: usize) -> Self {
        Self::Integer(value.try_into().unwrap_or(i64::MAX))
    }
}

impl From<f64> for MetricValue {
    fn from(value: f64) -> Self {
        Self::Float(value)
    }
}

impl<T: Into<MetricValue>> From<Option<T>> for MetricValue {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Unknown, Into::into)
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::{counter::Counter, family::Family, histogram::Histogram};

    use super::*;

    #[test]
    fn unknown_values_and_empty_families_are_omitted() {
        let mut scrape = Scrape::default();
        scrape.gauge("unknown", "Unknown", None::<i64>);
        scrape.recorded("empty", "Empty", &Family::<Labels, Counter>::default());
        let lags = [("a", Some(u64::MAX)), ("b", None)];
        scrape.each(&lags, |it| vec![("topic", it.0.to_owned())]).gauge("lag", "Lag", |it| it.1);
        let expected = "# HELP lag Lag\n# TYPE lag gauge\nlag{topic=\"a\"} 9223372036854775807\n# EOF\n";
        assert_eq!(scrape.finish(), expected);
    }

    #[test]
    fn durations_declare_their_unit() {
        let mut scrape = Scrape::default();
        scrape.durations("wait_seconds", "Waits", &Histogram::new([1.0]));
        assert!(scrape.finish().contains("# UNIT wait_seconds seconds\nwait_seconds_sum 0.0\n"));
    }
}
