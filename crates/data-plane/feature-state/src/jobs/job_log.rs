//! Summarizes the queues of a DistributedMQ cluster from the records of `__jobs`.
//!
//! A mirror knows only the Kafka addresses of its source, so it cannot ask the REST API. Unknown
//! records are errors.

use std::collections::BTreeMap;

use common::{Offset, TopicId, TopicName, topic_name::JOBS_TOPIC};
use jobs::{JobRecord, SourcePartition, StoredJob};
use kafka_client::{Cluster, ClusterError, ErrorCode, TopicPartition, cluster::Metadata};
use mirror::{
    MirrorError,
    check::is_distributed_mq,
    record_scan::{scan, unreadable},
};
use queues::codec;

/// A queue and its unfinished work.
#[derive(Debug, Default)]
pub(super) struct QueueSummary {
    /// `None` if the queue is deleted. Lower numbers belong to an earlier queue with this name.
    number: Option<u64>,
    /// The target, if the queue belongs to a delay topic.
    pub(super) deliver_to: Option<String>,
    /// The numbers of the waiting, running and dead jobs, by id.
    pub(super) jobs: BTreeMap<String, u64>,
    /// The numbers of the schedules, by name.
    pub(super) schedules: BTreeMap<String, u64>,
    /// The next offsets in the delay topic.
    positions: BTreeMap<SourcePartition, Offset>,
}

type Queues = BTreeMap<String, QueueSummary>;

/// Returns the queues by name.
pub(super) async fn read(cluster: &Cluster, known: &Metadata) -> Result<Queues, MirrorError> {
    let mut queues = Queues::new();
    let Some(topic) = known.topics.get(JOBS_TOPIC) else { return Ok(queues) };
    for id in topic.partition_ids() {
        let partition = TopicPartition::new(JOBS_TOPIC, id);
        let mut is_understood = true;
        let mut last_queue = None;
        scan(cluster, &partition, Offset(0), &mut |record| match codec::decode(
            record.key.unwrap_or_default(),
            record.value,
            &mut last_queue,
        ) {
            Ok(record) => apply(&mut queues, record),
            Err(_) => is_understood = false,
        })
        .await?;
        if !is_understood {
            return Err(unreadable(&partition, "it has records that this version does not know"));
        }
    }
    queues.retain(|_, queue| {
        queue.jobs.retain(|_, number| Some(*number) > queue.number);
        queue.schedules.retain(|_, number| Some(*number) > queue.number);
        queue.number.is_some()
    });
    Ok(queues)
}

fn apply(queues: &mut Queues, record: JobRecord) {
    match record {
        JobRecord::Queue(name, Some(stored)) => {
            let queue = summary(queues, &name);
            queue.number = Some(stored.number);
            queue.deliver_to = stored.settings.deliver_to.map(|target| target.to_string());
        }
        JobRecord::Queue(name, None) => summary(queues, &name).number = None,
        JobRecord::Job(key, stored) => {
            let number = match stored {
                Some(StoredJob::Active(job)) => Some(job.number),
                Some(StoredJob::Finished(_)) | None => None,
            };
            set(&mut summary(queues, &key.queue).jobs, key.id.to_string(), number);
        }
        JobRecord::Schedule(key, stored) => {
            set(&mut summary(queues, &key.queue).schedules, key.id.to_string(), stored.map(|it| it.number));
        }
        JobRecord::Position(name, source, next) => set(&mut summary(queues, &name).positions, source, next),
        JobRecord::Progress(..) | JobRecord::Chunk(..) => {}
    }
}

fn summary<'a>(queues: &'a mut Queues, name: &TopicName) -> &'a mut QueueSummary {
    queues.entry(name.to_string()).or_default()
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

/// Fails if this is a DistributedMQ cluster that hides its queues from the user.
pub(super) async fn check_visibility<'a>(
    cluster: &Cluster,
    known: &Metadata,
    mut topics: impl Iterator<Item = &'a str>,
) -> Result<(), MirrorError> {
    let known = &known.topics;
    let Some(topic) = topics.find(|topic| known.contains_key(*topic)) else {
        return Ok(());
    };
    if known.contains_key(JOBS_TOPIC) || !is_distributed_mq(cluster, topic).await? {
        return Ok(());
    }
    match cluster.look_up(JOBS_TOPIC).await {
        Err(ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(MirrorError::Request("the first queue has just been created".to_owned())),
    }
}

pub(super) async fn has_unread_records(
    cluster: &Cluster,
    known: &Metadata,
    topic: &str,
    queue: &QueueSummary,
) -> Result<bool, MirrorError> {
    let Some(found) = known.topics.get(topic) else { return Ok(false) };
    for id in found.partition_ids() {
        let partition = TopicPartition::new(topic, id);
        let source = SourcePartition { topic_id: TopicId(found.id), partition: id.0 };
        let next = queue.positions.get(&source).copied().unwrap_or_default();
        // The remaining offsets can be markers of transactions, or the end of an import.
        let mut has_records = false;
        scan(cluster, &partition, next, &mut |_| has_records = true).await?;
        if has_records {
            return Ok(true);
        }
    }
    Ok(false)
}
