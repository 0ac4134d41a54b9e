//! [`TopicClient`]: the requests that the workloads of all [features](crate::features) share.

use std::{cell::RefCell, collections::BTreeMap, error::Error, time::Duration};

use common::{Offset, PartitionId};
use http_api::{
    Problem, Retry, TopicInfo,
    query::{Consistency, ReadQuery},
    topics::RestoreTopicRequest,
};
use kafka_client::{
    Cluster, ClusterOptions, ConnectionOptions, Consumer, ConsumerOptions, NewRecord, OffsetSpec, Producer,
    ProducerOptions, Record, RecordHeader, StartAt, TopicPartition,
};
use metadata_client::{Call, CallError, MetadataClient, api};
use tokio::time::timeout;

use crate::{
    cluster::{kafka_addresses, url},
    effects::Effect,
    plan::Plan,
    sleep_ms,
    workload::{History, Phase},
};

/// The pause after a failed attempt.
const RETRY_MS: u64 = 200;

/// The time limit for one attempt.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(4);

/// The time limit for the last phase. It expires before the simulation's own limit, so that a
/// failure is reported with its details.
const TIME_LIMIT_MS: u64 = 29_000;

/// The result of an attempt that can be repeated. In contrast, a `String` describes a violation.
pub(crate) type Attempt<T> = Result<T, Box<dyn Error>>;

/// A record whose parts are text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TextRecord {
    pub(crate) timestamp_ms: i64,
    pub(crate) key: String,
    pub(crate) value: Option<String>,
    pub(crate) headers: BTreeMap<String, String>,
}

impl From<Record<'_>> for TextRecord {
    fn from(record: Record<'_>) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let header = |header: RecordHeader<'_>| (text(header.key), text(header.value.unwrap_or_default()));
        Self {
            timestamp_ms: record.timestamp_ms,
            key: text(record.key.unwrap_or_default()),
            value: record.value.map(text),
            headers: record.headers.iter().map(header).collect(),
        }
    }
}

/// The result of reading a whole partition.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scan {
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) records: BTreeMap<Offset, TextRecord>,
}

/// The connections of one workload.
pub(crate) struct TopicClient {
    pub(crate) plan: Plan,
    pub(crate) metadata: MetadataClient,
    pub(crate) cluster: Cluster,
    pub(crate) history: History,
    pub(crate) producer: Producer,
    /// The reason for the latest retry.
    obstacle: RefCell<String>,
}

impl TopicClient {
    pub(crate) fn new(plan: &Plan, metadata: MetadataClient, history: History) -> Self {
        let connection = ConnectionOptions {
            connection_setup_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_secs(1),
            ..ConnectionOptions::default()
        };
        let options = ClusterOptions {
            connection,
            metadata_timeout: Duration::from_millis(300),
            metadata_max_age: Duration::from_secs(2),
            retry_backoff_max: Duration::from_millis(RETRY_MS),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::new(kafka_addresses(&plan.broker_ids().collect::<Vec<_>>()), options);
        let producer = Producer::new(cluster.clone(), ProducerOptions::default());
        Self { plan: plan.clone(), metadata, cluster, history, producer, obstacle: RefCell::default() }
    }

    /// Runs a workload and reports its result.
    pub(crate) async fn run(self, workload: impl AsyncFnOnce(&Self) -> Result<(), String>) {
        let deadline = async {
            self.history.wait_for(Phase::Last).await;
            sleep_ms(TIME_LIMIT_MS).await;
        };
        let result = tokio::select! {
            result = Box::pin(workload(&self)) => result,
            () = deadline => Err(format!("long after the repair, {}", self.obstacle.borrow())),
        };
        self.history.client_finished(result);
    }

    /// Sets the failure that is reported if the workload does not end in time.
    pub(crate) fn set_obstacle(&self, obstacle: String) {
        self.obstacle.replace(obstacle);
    }

    /// Sleeps for up to `longest_ms`. Returns `false` as soon as the faults have ended.
    pub(crate) async fn pause_during_faults(&self, longest_ms: u64) -> bool {
        let pause = Duration::from_millis(fastrand::u64(1..=longest_ms));
        timeout(pause, self.history.wait_for(Phase::Repaired)).await.is_err()
    }

    /// Repeats an attempt until it succeeds. `goal` completes the phrase "a client cannot".
    pub(crate) async fn retry<T>(&self, goal: &str, mut attempt: impl AsyncFnMut() -> Attempt<T>) -> T {
        loop {
            let error = match timeout(ATTEMPT, Box::pin(attempt())).await {
                Ok(Ok(result)) => return result,
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            tracing::info!("cannot {goal}: {error}");
            self.set_obstacle(format!("a client cannot {goal}: {error}"));
            sleep_ms(RETRY_MS).await;
        }
    }

    /// Repeats a request with the same idempotency key until the controller accepts or refuses it.
    pub(crate) async fn decide<T>(&self, call: Call<T>) -> Result<T, Box<Problem>> {
        let attempt = async || match self.metadata.call(&call).await {
            Err(CallError::Problem(problem)) if problem.code.retry() == Retry::Never => Ok(Err(problem)),
            result => Ok(Ok(result?)),
        };
        self.retry(&format!("{} {}", call.method, call.path), attempt).await
    }

    /// Sends a request to a random broker.
    pub(crate) async fn call_broker<T>(&self, call: &Call<T>) -> Attempt<T> {
        let broker = url(fastrand::u16(self.plan.broker_ids()));
        Ok(call.send_within(self.metadata.http(), &broker, ATTEMPT).await?)
    }

    pub(crate) async fn describe(&self, topic: &str) -> Attempt<TopicInfo> {
        // A plain read from a node that was removed from the quorum stays stale forever.
        let latest = api::topic(topic).query(&ReadQuery { consistency: Consistency::Linearizable });
        Ok(self.metadata.call(&latest).await?)
    }

    /// Deletes a topic, and undoes this after a while. Returns `false` if the deletion is refused.
    ///
    /// # Errors
    /// Returns an error if the undo is refused.
    pub(crate) async fn delete_and_undo(&self, topic: &str) -> Result<bool, String> {
        let id = self.retry("describe a topic", async || self.describe(topic).await).await.topic_id;
        if self.decide(api::delete_topic(topic)).await.is_err() {
            return Ok(false);
        }
        tracing::info!("{topic} is deleted");
        self.pause_during_faults(if fastrand::bool() { 20 } else { 1_500 }).await;
        // A controller that has received a snapshot cannot compare the defaults.
        let request = RestoreTopicRequest { topic_name: None, force: true };
        let undone = self.decide(api::restore_topic(id, &request)).await;
        undone.map_err(|problem| format!("the deletion of {topic} cannot be undone: {problem}"))?;
        tracing::info!("the deletion of {topic} is undone");
        Effect::DeletionsUndone.count(1);
        Ok(true)
    }

    /// Writes a record, and returns its offset. After an error, it may still be written.
    pub(crate) async fn write(&self, topic: &str, id: PartitionId, record: &TextRecord) -> Attempt<Offset> {
        let headers = record.headers.iter();
        let headers: Vec<_> = headers
            .map(|(key, value)| RecordHeader { key: key.as_bytes(), value: Some(value.as_bytes()) })
            .collect();
        let new = NewRecord {
            timestamp_ms: record.timestamp_ms,
            key: Some(record.key.as_bytes()),
            value: record.value.as_deref().map(str::as_bytes),
            headers: &headers,
        };
        self.set_obstacle(format!("a client cannot write to {topic}-{id}"));
        let ack = self.producer.send(topic, Some(id), &new).await?.acked().await?;
        tracing::debug!("{topic}-{id} has acknowledged {record:?} at {:?}", ack.offset);
        Ok(ack.offset.ok_or("the offset is unknown")?)
    }

    pub(crate) async fn offset(&self, partition: &TopicPartition, spec: OffsetSpec) -> Attempt<Offset> {
        let offsets = self.cluster.offsets([(partition.clone(), spec)]).await?;
        Ok(offsets.into_values().flatten().next().ok_or("the leader has returned no offset")?)
    }

    /// Reads a partition from its start to its high watermark.
    pub(crate) async fn scan(&self, topic: &str, id: PartitionId) -> Attempt<Scan> {
        let partition = TopicPartition::new(topic, id);
        let mut high_watermark = self.offset(&partition, OffsetSpec::Latest).await?;
        let start = self.offset(&partition, OffsetSpec::Earliest).await?;
        let mut scan = Scan { start, end: start, records: BTreeMap::new() };
        let mut consumer = Consumer::new(self.cluster.clone(), ConsumerOptions::default());
        consumer.assign([(partition, StartAt::Offset(start))]).await?;
        while scan.end < high_watermark {
            let fetched = consumer.next().await?;
            fetched.for_each_record(|record| {
                scan.records.insert(record.offset, record.into());
                true
            })?;
            scan.end = fetched.next;
            high_watermark = high_watermark.max(fetched.high_watermark);
        }
        tracing::info!("{topic}-{id} has {} records from {start} to {}", scan.records.len(), scan.end);
        Ok(scan)
    }
}
