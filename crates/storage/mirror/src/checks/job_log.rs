//! Summarizes the queues of a DistributedMQ cluster from the records of `__jobs`.
//!
//! A mirror knows only the Kafka addresses of its source, so it cannot ask the REST API. The format
//! is defined in `coordinator-runtime/src/jobs/codec.rs`. Unknown records are errors.

use std::collections::BTreeMap;

use common::{Offset, topic_name::JOBS_TOPIC};
use kafka_client::{Cluster, TopicPartition, cluster::Metadata};
use serde::Deserialize;

use crate::{
    MirrorError,
    record_scan::{scan, unreadable},
};

const QUEUE: u16 = 0;
const JOB: u16 = 1;
const PROGRESS: u16 = 2;
const SCHEDULE: u16 = 3;
const POSITION: u16 = 4;
const CHUNK: u16 = 5;

/// The version with which each value begins.
const VALUE_VERSION: [u8; 2] = [0, 0];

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
    /// The next offsets in the delay topic, by `TOPIC ID/PARTITION`.
    pub(super) positions: BTreeMap<String, Offset>,
}

/// The relevant fields of all types of values.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ValueFields {
    number: Option<u64>,
    state: Option<String>,
    deliver_to: Option<String>,
    offset: Option<Offset>,
}

type Queues = BTreeMap<String, QueueSummary>;

/// Returns the queues by name.
pub(super) async fn read(cluster: &Cluster, known: &Metadata) -> Result<Queues, MirrorError> {
    let mut queues = Queues::new();
    let Some(topic) = known.topics.get(JOBS_TOPIC) else { return Ok(queues) };
    for id in topic.partition_ids() {
        let partition = TopicPartition::new(JOBS_TOPIC, id);
        let mut is_understood = true;
        scan(cluster, &partition, Offset(0), &mut |record| {
            is_understood &= apply(&mut queues, record.key.unwrap_or_default(), record.value).is_some();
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

/// Returns `None` if the record is malformed or unknown.
fn apply(queues: &mut Queues, key: &[u8], value: Option<&[u8]>) -> Option<()> {
    let (kind, text) = key.split_first_chunk()?;
    let kind = u16::from_be_bytes(*kind);
    if kind == PROGRESS || kind == CHUNK {
        return Some(());
    }
    let text = std::str::from_utf8(text).ok()?;
    let (name, id) = text.split_once('/').unwrap_or((text, ""));
    let fields = match value {
        Some(value) => Some(parse(value)?).filter(|fields| fields.state.as_deref() != Some("finished")),
        None => None,
    };
    let queue = queues.entry(name.to_owned()).or_default();
    match (kind, fields) {
        (QUEUE, Some(fields)) => {
            queue.number = Some(fields.number?);
            queue.deliver_to = fields.deliver_to;
        }
        (QUEUE, None) => queue.number = None,
        (JOB, Some(fields)) => _ = queue.jobs.insert(id.to_owned(), fields.number?),
        (JOB, None) => _ = queue.jobs.remove(id),
        (SCHEDULE, Some(fields)) => _ = queue.schedules.insert(id.to_owned(), fields.number?),
        (SCHEDULE, None) => _ = queue.schedules.remove(id),
        (POSITION, Some(fields)) => _ = queue.positions.insert(id.to_owned(), fields.offset?),
        (POSITION, None) => _ = queue.positions.remove(id),
        _ => return None,
    }
    Some(())
}

fn parse(value: &[u8]) -> Option<ValueFields> {
    let (length, rest) = value.strip_prefix(&VALUE_VERSION)?.split_first_chunk()?;
    serde_json::from_slice(rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?).ok()
}
