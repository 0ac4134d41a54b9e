//! A per-topic counter with an unlabeled total, as in Kafka's JMX exporters.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, PoisonError, RwLock},
};

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder},
    metrics::{MetricType, counter::Counter},
};

use cluster_link::image::SharedImage;

/// Maximum number of topics with their own time series. The first topics that are used get one.
/// Deleting a topic makes room for another.
const TOPICS_MAX: usize = 1_000;

/// Counts events by topic. Clones share their values.
#[derive(Debug, Clone)]
pub(super) struct TopicCounter {
    total: Counter,
    topics: Arc<RwLock<BTreeMap<Box<str>, Counter>>>,
    image: SharedImage,
}

impl TopicCounter {
    /// Creates a counter that starts at 0. The metadata image is used to detect which topics have
    /// been deleted.
    pub(super) fn new(image: &SharedImage) -> Self {
        Self { total: Counter::default(), topics: Arc::default(), image: Arc::clone(image) }
    }

    /// Adds `count` to the total and to the topic.
    pub(super) fn add(&self, topic: &str, count: u64) {
        self.total.inc_by(count);
        if let Some(counter) = self.topics.read().unwrap_or_else(PoisonError::into_inner).get(topic) {
            counter.inc_by(count);
            return;
        }
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        if topics.len() < TOPICS_MAX || topics.contains_key(topic) {
            topics.entry(topic.into()).or_default().inc_by(count);
        }
    }

    fn remove_deleted_topics(&self) {
        // Copy the names, so that counting does not wait for lookups in the metadata image.
        let counted: Vec<Box<str>> =
            self.topics.read().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect();
        let deleted: Vec<_> = self
            .image
            .read(|state| counted.into_iter().filter(|topic| state.topic(topic).is_none()).collect());
        if deleted.is_empty() {
            return;
        }
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        topics.retain(|topic, _| !deleted.contains(topic));
    }
}

impl EncodeMetric for TopicCounter {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        self.remove_deleted_topics();
        for (topic, counter) in self.topics.read().unwrap_or_else(PoisonError::into_inner).iter() {
            counter.encode(encoder.encode_family(&[("topic", &**topic)])?)?;
        }
        // A family without labels would write empty braces.
        self.total.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, Topic, TopicId, TopicName};
    use http_api::{ClusterMetadata, Delta, DeltaSet};
    use metadata_core::Event;
    use prometheus_client::{encoding::text::encode, registry::Registry};

    use super::*;
    use cluster_link::image::MetadataImage;

    /// Applies events to the image.
    fn apply(image: &SharedImage, events: impl IntoIterator<Item = Event>) {
        let from_version = image.version();
        let mut version = from_version;
        let deltas = events.into_iter().map(|event| {
            version.0 += 1;
            Delta { version, event: Arc::new(event) }
        });
        let deltas: Vec<_> = deltas.collect();
        image.apply(ClusterMetadata::Deltas(DeltaSet { from_version, version, deltas })).unwrap();
    }

    fn topic(number: usize) -> Topic {
        Topic {
            topic_name: TopicName::new(&format!("t{number}")).unwrap(),
            topic_id: TopicId(uuid::Uuid::from_u128(number as u128)),
            replication_factor: 1,
            configs: BTreeMap::new(),
            partitions: Vec::new(),
        }
    }

    #[test]
    fn total_has_no_label_and_includes_deleted_topics() {
        let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
        let created = |number| Event::TopicCreated { topic: Arc::new(topic(number)) };
        apply(&image, (0..=TOPICS_MAX).map(created));
        let counter = TopicCounter::new(&image);
        let mut registry = Registry::default();
        registry.register("bytesin", "Bytes", counter.clone());
        let lines = || {
            let mut text = String::new();
            encode(&mut text, &registry).unwrap();
            text.lines()
                .filter(|line| line.starts_with("bytesin_total"))
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        counter.add("t0", 2);
        counter.add("t1", 3);
        counter.add("t0", 5);
        for number in 2..=TOPICS_MAX {
            counter.add(&format!("t{number}"), 1);
        }
        let last = format!("bytesin_total{{topic=\"t{TOPICS_MAX}\"}} 1");
        let before = lines();
        for line in ["bytesin_total 1009", "bytesin_total{topic=\"t0\"} 7", "bytesin_total{topic=\"t1\"} 3"] {
            assert!(before.iter().any(|found| found == line), "{line}");
        }
        assert_eq!(before.len(), TOPICS_MAX + 1);
        assert!(!before.contains(&last));

        // Deleting a topic makes room for another one.
        let Topic { topic_name, topic_id, .. } = topic(0);
        apply(&image, [Event::TopicDeleted { topic_name, topic_id, restorable_until_ms: None }]);
        assert_eq!(lines().len(), TOPICS_MAX);
        counter.add(&format!("t{TOPICS_MAX}"), 1);
        let after = lines();
        assert!(after.contains(&last) && after.iter().any(|line| line == "bytesin_total 1010"));
        assert!(!after.iter().any(|line| line.contains("\"t0\"")));
        assert_eq!(after.len(), TOPICS_MAX + 1);
    }
}
