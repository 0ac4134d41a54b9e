//! A consumer of a share group (KIP-932). The test chooses the reply to each record.

use std::{sync::Arc, time::Duration};

use common::Offset;
use kafka_client::{Cluster, ErrorCode, Record};
use lab_bench::share_consumer::{
    Acknowledgement, AcknowledgementMode, AcquiredRecords, ShareConsumer, ShareConsumerOptions, ShareError,
};
use testkit::DEADLINE;
use tokio::time::timeout;

/// A record that a consumer has acquired.
#[derive(Debug, Clone)]
pub(super) struct DeliveredRecord {
    source: Arc<AcquiredRecords>,
    pub(super) offset: i64,
    pub(super) delivery_count: i16,
    pub(super) value: String,
    pub(super) headers: Vec<(String, String)>,
}

pub(super) fn values(records: &[DeliveredRecord]) -> Vec<&str> {
    records.iter().map(|record| record.value.as_str()).collect()
}

/// Returns the values of records, and how often each was delivered.
pub(super) fn deliveries(records: &[DeliveredRecord]) -> Vec<(&str, i16)> {
    records.iter().map(|record| (record.value.as_str(), record.delivery_count)).collect()
}

/// A member of a share group that returns decoded records.
pub(super) struct TestConsumer {
    group_id: String,
    consumer: ShareConsumer,
}

impl TestConsumer {
    pub(super) fn new(kafka: &Cluster, group_id: &str, topics: &[&str]) -> Self {
        Self::with_options(kafka, ShareConsumerOptions::new(group_id), topics)
    }

    pub(super) fn with_options(kafka: &Cluster, options: ShareConsumerOptions, topics: &[&str]) -> Self {
        let group_id = options.group_id.clone();
        let options = ShareConsumerOptions { acknowledgement_mode: AcknowledgementMode::Explicit, ..options };
        let topics = topics.iter().map(|topic| (*topic).to_owned());
        Self { group_id, consumer: ShareConsumer::join(kafka.clone(), options, topics) }
    }

    /// Replaces the topics.
    pub(super) fn subscribe(&mut self, topics: &[&str]) {
        self.consumer.subscribe(topics.iter().map(|topic| (*topic).to_owned()));
    }

    /// Adds replies to the next request.
    pub(super) fn reply(&mut self, records: &[DeliveredRecord], reply: Acknowledgement) {
        for record in records {
            let offset = Offset(record.offset);
            self.consumer.acknowledge_range(&record.source, offset..=offset, reply);
        }
    }

    /// Sends all replies, which the group must accept. Waits for records, at most for this time.
    pub(super) async fn fetch(&mut self, wait: Duration) -> Vec<DeliveredRecord> {
        timeout(wait, self.next()).await.unwrap_or_default()
    }

    /// Waits for records.
    pub(super) async fn poll(&mut self) -> Vec<DeliveredRecord> {
        let received = timeout(DEADLINE, self.next()).await;
        received.unwrap_or_else(|_| panic!("a member of `{}` receives no records", self.group_id))
    }

    async fn next(&mut self) -> Vec<DeliveredRecord> {
        loop {
            match self.consumer.next().await {
                Ok(records) => return records.into_iter().flat_map(decode).collect(),
                // The topic was deleted, and the assignment still contains it.
                Err(ShareError::Partition { .. }) => {}
                Err(error) => panic!("a member of `{}`: {error}", self.group_id),
            }
        }
    }

    /// Waits until the consumer has received this number of records.
    pub(super) async fn receive(&mut self, count: usize) -> Vec<DeliveredRecord> {
        let mut records = Vec::new();
        while records.len() < count {
            records.extend(self.poll().await);
        }
        records
    }

    /// Fetches until a condition holds. There must be no records.
    pub(super) async fn receive_nothing_until(&mut self, condition: impl Future<Output = ()>) {
        tokio::select! {
            records = self.next() => panic!("{records:?}"),
            () = condition => {}
        }
    }

    /// Sends all replies without a fetch. Returns an error code for each topic.
    pub(super) async fn commit(&mut self) -> Vec<ErrorCode> {
        self.consumer.commit().await.into_values().collect()
    }

    /// Sends all replies and leaves the group.
    pub(super) async fn close(self) {
        self.consumer.close().await.unwrap();
    }
}

fn decode(records: AcquiredRecords) -> Vec<DeliveredRecord> {
    let source = Arc::new(records);
    let mut decoded = Vec::new();
    let visit = |record: Record<'_>, delivery_count| {
        let headers = record.headers.iter();
        decoded.push(DeliveredRecord {
            source: Arc::clone(&source),
            offset: record.offset.0,
            delivery_count,
            value: text(record.value),
            headers: headers.map(|header| (text(Some(header.key)), text(header.value))).collect(),
        });
    };
    source.for_each_record(visit).unwrap();
    decoded
}

fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8(bytes.unwrap().to_vec()).unwrap()
}
