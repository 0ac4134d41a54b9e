//! A per-topic counter with an unlabeled total, as in Kafka's JMX exporters.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use common::{TopicId, TopicName};
use metadata_cache::image::SharedImage;
use runtime::{
    metrics::{Counter, Scrape},
    worst_cases::{WorstCases, severity},
};

/// Maximum number of topics with their own time series. The busiest topics get one.
const TOPICS_MAX: usize = 1_000;

/// Counts events by topic. Clones share their values.
#[derive(Debug, Clone)]
pub(super) struct TopicCounter {
    total: Counter,
    topics: Arc<RwLock<BTreeMap<Box<str>, TopicCount>>>,
    /// The number of topics after the last removal of deleted ones.
    swept_len: Arc<AtomicUsize>,
    image: SharedImage,
}

#[derive(Debug, Default)]
struct TopicCount {
    current: AtomicU64,
    /// The value at the last scrape.
    scraped: AtomicU64,
}

impl TopicCounter {
    /// Creates a counter that starts at 0. The metadata image is used to detect which topics have
    /// been deleted.
    pub(super) fn new(image: &SharedImage) -> Self {
        Self {
            total: Counter::default(),
            topics: Arc::default(),
            swept_len: Arc::default(),
            image: Arc::clone(image),
        }
    }

    /// Adds `count` to the total and to the topic.
    pub(super) fn add(&self, topic: &str, count: u64) {
        self.total.inc_by(count);
        if let Some(counter) = self.topics.read().unwrap_or_else(PoisonError::into_inner).get(topic) {
            counter.current.fetch_add(count, Ordering::Relaxed);
            return;
        }
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        topics.entry(topic.into()).or_default().current.fetch_add(count, Ordering::Relaxed);
        let len = topics.len();
        drop(topics);
        // Without scrapes, nothing else removes deleted topics.
        if len > 2 * self.swept_len.load(Ordering::Relaxed).max(TOPICS_MAX) {
            self.remove_deleted_topics();
        }
    }

    /// Like [`add`](Self::add), for requests that have only the id of the topic.
    pub(super) fn add_by_id(&self, topic: TopicId, count: u64) {
        let name = self.image.read(|state| Some(state.topic_by_id(topic)?.topic_name.clone()));
        self.add(name.as_ref().map_or("", TopicName::as_str), count);
    }

    fn remove_deleted_topics(&self) {
        // Copy the names, so that counting does not wait for lookups in the metadata image.
        let counted: Vec<Box<str>> =
            self.topics.read().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect();
        let deleted: Vec<_> = self
            .image
            .read(|state| counted.into_iter().filter(|topic| state.topic(topic).is_none()).collect());
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        for topic in &deleted {
            topics.remove(topic);
        }
        self.swept_len.store(topics.len(), Ordering::Relaxed);
    }

    /// Writes the total and the busiest topics. Returns the number of omitted topics.
    pub(super) fn write(&self, scrape: &mut Scrape, name: &'static str, help: &'static str) -> usize {
        self.remove_deleted_topics();
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        let mut busiest = WorstCases::new(TOPICS_MAX);
        for (topic, count) in topics.iter() {
            let current = count.current.load(Ordering::Relaxed);
            let recent = current.saturating_sub(count.scraped.swap(current, Ordering::Relaxed));
            busiest.add([recent, current].map(severity), (Some(&**topic), current));
        }
        let (mut series, omitted) = busiest.finish();
        series.push((None, self.total.get()));
        let mut each =
            scrape.each(&series, |(topic, _)| topic.iter().map(|it| ("topic", (*it).to_owned())).collect());
        each.counter(name, help, |(_, count)| *count);
        omitted
    }
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, Topic};
    use http_api::{ClusterMetadata, Delta, DeltaSet};
    use metadata_cache::image::MetadataImage;
    use metadata_core::Event;

    use super::*;

    fn apply(image: &SharedImage, events: impl IntoIterator<Item = Event>) {
        let from_version = image.version();
        let mut version = from_version;
        let deltas = events.into_iter().map(|event| {
            version.0 += 1;
            Delta { version, event: Arc::new(event) }
        });
        let deltas: Vec<_> = deltas.collect();
        image
            .apply(ClusterMetadata::Deltas(DeltaSet {
                from_version,
                version,
                changed_at: None,
                timeline: None,
                deltas,
            }))
            .unwrap();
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
        let omitted = std::cell::Cell::new(0);
        let lines = || {
            let mut scrape = Scrape::default();
            omitted.set(counter.write(&mut scrape, "bytesin", "Bytes"));
            scrape
                .finish()
                .lines()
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
        let before = lines();
        for line in ["bytesin_total 1009", "bytesin_total{topic=\"t0\"} 7", "bytesin_total{topic=\"t1\"} 3"] {
            assert!(before.iter().any(|found| found == line), "{line}");
        }
        assert_eq!(before.len(), TOPICS_MAX + 1);
        assert_eq!(omitted.get(), 1);

        // An omitted topic is reported with its whole count when it becomes busy.
        assert!(!before.iter().any(|line| line.contains("t999")));
        counter.add("t999", 1);
        let last = "bytesin_total{topic=\"t999\"} 2".to_owned();
        assert!(lines().contains(&last));

        // Deleting a topic makes room for another one.
        let Topic { topic_name, topic_id, .. } = topic(0);
        apply(&image, [Event::TopicDeleted { topic_name, topic_id, restorable_until_ms: None }]);
        let after = lines();
        assert_eq!(omitted.get(), 0);
        assert!(after.contains(&last) && after.iter().any(|line| line == "bytesin_total 1010"));
        assert!(!after.iter().any(|line| line.contains("\"t0\"")));
        assert_eq!(after.len(), TOPICS_MAX + 1);
    }
}
