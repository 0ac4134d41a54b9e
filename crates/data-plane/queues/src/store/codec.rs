//! Converts the records of `__jobs` between bytes and the `jobs` crate's types.
//!
//! A key consists of the record type number and a string. A value consists of a version, the length
//! of a JSON object, the object itself, and the job's body. Fields can be added to the object
//! without a new version.

use std::sync::Arc;

use access::WorkOwner;
use bytes::Bytes;
use common::{Offset, TopicId, TopicName, pool::Owner};
use coordinator_runtime::{EncodedRecord, ReplayError};
use jobs::{
    BodyChunk, ChunkState, CronExpression, FinishedJob, JobBody, JobContent, JobFailure, JobId, JobKey,
    JobLease, JobPhase, JobProgress, JobRecord, JobResult, PartitionCounts, QueueSettings, Recurrence,
    Schedule, SourcePartition, StoredBody, StoredJob, StoredQueue,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

/// The version in which values are written. Higher versions belong to newer brokers.
const VALUE_VERSION: u16 = 0;

const QUEUE: u16 = 0;
const JOB: u16 = 1;
const PROGRESS: u16 = 2;
const SCHEDULE: u16 = 3;
const POSITION: u16 = 4;
const CHUNK: u16 = 5;

/// The prefixes with which serialized [`JobValue`] objects begin.
const ACTIVE_START: &[u8] = br#"{"state":"active","#;
const FINISHED_START: &[u8] = br#"{"state":"finished","#;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct QueueValue {
    number: u64,
    max_attempts: u32,
    first_retry_ms: i64,
    max_retry_ms: i64,
    aging_ms: i64,
    strict: bool,
    paused: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deliver_to: Option<TopicName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<Arc<WorkOwner>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state")]
enum JobValue {
    Active(ContentValue),
    Finished(FinishedValue),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContentValue {
    number: u64,
    priority: u8,
    enqueued_ms: i64,
    run_at_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_attempts: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order_key: Option<u64>,
    /// Absent if the body follows the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stored: Option<StoredBodyValue>,
    #[serde(default)]
    owner: Owner,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredBodyValue {
    upload: Uuid,
    size_bytes: u64,
    digest: u64,
    offsets: Vec<Offset>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FinishedValue {
    number: u64,
    result: ResultValue,
    finished_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease: Option<Uuid>,
    #[serde(default)]
    owner: Owner,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ResultValue {
    Done,
    Cancelled,
    Expired,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProgressValue {
    phase: PhaseValue,
    run_at_ms: i64,
    attempt: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease_ends_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failed_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<Arc<str>>,
    /// The numbers of partitions of the delay topic and of its target, and the id of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partitions: Option<(usize, usize, TopicId)>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum PhaseValue {
    Waiting,
    Taken,
    Dead,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ScheduleValue {
    number: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    every_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cron: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timezone: Option<String>,
    priority: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_attempts: Option<u32>,
    next_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<Arc<WorkOwner>>,
}

#[derive(Serialize, Deserialize)]
struct PositionValue {
    offset: Offset,
}

/// Encodes a record. A chunk of a large body has no value here; see `chunk_key`.
pub fn encode(record: JobRecord) -> EncodedRecord {
    let name = |key: &JobKey| format!("{}/{}", key.queue, key.id);
    match record {
        JobRecord::Queue(queue, stored) => {
            (key(QUEUE, queue.as_str()), stored.map(|stored| value(&QueueValue::from(stored), &[])))
        }
        JobRecord::Job(job, stored) => (key(JOB, &name(&job)), stored.map(encode_job)),
        JobRecord::Progress(job, progress) => {
            (key(PROGRESS, &name(&job)), progress.map(|progress| value(&ProgressValue::from(progress), &[])))
        }
        JobRecord::Schedule(schedule, stored) => {
            let encoded = stored.map(|stored| {
                let body = stored.body.clone();
                value(&ScheduleValue::from(stored), &body)
            });
            (key(SCHEDULE, &name(&schedule)), encoded)
        }
        JobRecord::Position(queue, SourcePartition { topic_id, partition }, offset) => {
            let text = format!("{queue}/{}/{partition}", topic_id.0);
            (key(POSITION, &text), offset.map(|offset| value(&PositionValue { offset }, &[])))
        }
        JobRecord::Chunk(chunk, _) => (chunk_key(chunk), None),
    }
}

/// Encodes the key for a chunk of a large body. The record's value is the chunk's data.
pub(super) fn chunk_key(chunk: BodyChunk) -> Vec<u8> {
    key(CHUNK, &format!("{}/{}", chunk.upload, chunk.index))
}

fn encode_job(stored: StoredJob) -> Vec<u8> {
    match stored {
        StoredJob::Active(content) => {
            let body = match &content.body {
                JobBody::Inline(bytes) => bytes.clone(),
                JobBody::Stored(_) => Bytes::new(),
            };
            value(&JobValue::Active(content.into()), &body)
        }
        StoredJob::Finished(finished) => value(&JobValue::Finished(finished.into()), &[]),
    }
}

fn key(record_type: u16, text: &str) -> Vec<u8> {
    [record_type.to_be_bytes().as_slice(), text.as_bytes()].concat()
}

fn value(object: &impl Serialize, body: &[u8]) -> Vec<u8> {
    // These types have string keys, so they can always be serialized.
    let json = serde_json::to_vec(object).unwrap_or_default();
    let length = u32::try_from(json.len()).unwrap_or(u32::MAX);
    [VALUE_VERSION.to_be_bytes().as_slice(), length.to_be_bytes().as_slice(), &json, body].concat()
}

/// Decodes a record. `last_queue` caches the queue of the previous job, so that its name is not
/// validated and allocated again for each record.
pub fn decode(
    key: &[u8],
    value: Option<&[u8]>,
    last_queue: &mut Option<TopicName>,
) -> Result<JobRecord, ReplayError> {
    let malformed = || ReplayError::Malformed("the record key is malformed".to_owned());
    let (number, text) = key.split_first_chunk::<2>().ok_or_else(malformed)?;
    let text = std::str::from_utf8(text).map_err(|_| malformed())?;
    let mut job_key = || decode_job_key(text, last_queue);
    match u16::from_be_bytes(*number) {
        QUEUE => {
            let queue = TopicName::new(text).map_err(|_| malformed())?;
            let stored = value.map(parse::<QueueValue>).transpose()?;
            Ok(JobRecord::Queue(queue, stored.map(|(stored, _)| stored.into())))
        }
        JOB => {
            let stored = value.map(parse_job).transpose()?;
            let stored = stored.map(|(stored, body)| decode_job(stored, body));
            Ok(JobRecord::Job(job_key().ok_or_else(malformed)?, stored))
        }
        PROGRESS => {
            let progress = value.map(parse::<ProgressValue>).transpose()?;
            let progress = progress.map(|(progress, _)| progress.into());
            Ok(JobRecord::Progress(job_key().ok_or_else(malformed)?, progress))
        }
        SCHEDULE => {
            let schedule = value.map(parse::<ScheduleValue>).transpose()?;
            let schedule = schedule.map(|(schedule, body)| decode_schedule(schedule, body)).transpose()?;
            Ok(JobRecord::Schedule(job_key().ok_or_else(malformed)?, schedule))
        }
        POSITION => {
            let (queue, source) = decode_source(text).ok_or_else(malformed)?;
            let position = value.map(parse::<PositionValue>).transpose()?;
            Ok(JobRecord::Position(queue, source, position.map(|(position, _)| position.offset)))
        }
        CHUNK => {
            let (upload, index) = text.split_once('/').ok_or_else(malformed)?;
            let upload = upload.parse().map_err(|_| malformed())?;
            let chunk = BodyChunk { upload, index: index.parse().map_err(|_| malformed())? };
            let state = if value.is_some() { ChunkState::Present } else { ChunkState::Removed };
            Ok(JobRecord::Chunk(chunk, state))
        }
        number => Err(ReplayError::FromNewerBroker(format!("record type {number} is unknown"))),
    }
}

fn decode_job_key(text: &str, last_queue: &mut Option<TopicName>) -> Option<JobKey> {
    if let Some(queue) = last_queue.as_ref()
        && let Some(id) = text.strip_prefix(queue.as_str()).and_then(|rest| rest.strip_prefix('/'))
    {
        return Some(JobKey { queue: queue.clone(), id: JobId::from(id) });
    }
    let (queue, id) = text.split_once('/')?;
    let queue = TopicName::new(queue).ok()?;
    *last_queue = Some(queue.clone());
    Some(JobKey { queue, id: JobId::from(id) })
}

/// Splits a job's value into the JSON object and the body. Where possible, this bypasses the
/// deserializer of [`JobValue`], which copies all fields before it finds the tag.
fn parse_job(value: &[u8]) -> Result<(JobValue, &[u8]), ReplayError> {
    let object = value.get(size_of::<u16>() + size_of::<u32>()..).unwrap_or_default();
    if object.starts_with(ACTIVE_START) {
        parse::<ContentValue>(value).map(|(content, body)| (JobValue::Active(content), body))
    } else if object.starts_with(FINISHED_START) {
        parse::<FinishedValue>(value).map(|(finished, body)| (JobValue::Finished(finished), body))
    } else {
        parse(value)
    }
}

/// Splits a value into the object and the body.
fn parse<T: DeserializeOwned>(value: &[u8]) -> Result<(T, &[u8]), ReplayError> {
    let malformed = |detail: &str| ReplayError::Malformed(format!("the value is malformed: {detail}"));
    let (version, rest) = value.split_first_chunk::<2>().ok_or_else(|| malformed("it has no version"))?;
    let version = u16::from_be_bytes(*version);
    if version > VALUE_VERSION {
        return Err(ReplayError::FromNewerBroker(format!("unknown record value version {version}")));
    }
    let (length, rest) = rest.split_first_chunk::<4>().ok_or_else(|| malformed("it has no length"))?;
    let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    let (json, body) = rest.split_at_checked(length).ok_or_else(|| malformed("it is too short"))?;
    let object = serde_json::from_slice(json).map_err(|error| malformed(&error.to_string()))?;
    Ok((object, body))
}

fn decode_source(text: &str) -> Option<(TopicName, SourcePartition)> {
    let (queue, rest) = text.split_once('/')?;
    let (topic_id, partition) = rest.split_once('/')?;
    let topic_id = TopicId(topic_id.parse().ok()?);
    Some((TopicName::new(queue).ok()?, SourcePartition { topic_id, partition: partition.parse().ok()? }))
}

fn decode_job(stored: JobValue, body: &[u8]) -> StoredJob {
    match stored {
        JobValue::Active(content) => StoredJob::Active(JobContent {
            number: content.number,
            body: match content.stored {
                Some(stored) => JobBody::Stored(StoredBody {
                    upload: stored.upload,
                    size_bytes: stored.size_bytes,
                    digest: stored.digest,
                    offsets: stored.offsets.into(),
                }),
                None => JobBody::Inline(Bytes::copy_from_slice(body)),
            },
            priority: content.priority,
            enqueued_ms: content.enqueued_ms,
            run_at_ms: content.run_at_ms,
            expires_ms: content.expires_ms,
            max_attempts: content.max_attempts,
            order_key: content.order_key,
            owner: content.owner,
        }),
        JobValue::Finished(finished) => StoredJob::Finished(FinishedJob {
            number: finished.number,
            result: match finished.result {
                ResultValue::Done => JobResult::Done,
                ResultValue::Cancelled => JobResult::Cancelled,
                ResultValue::Expired => JobResult::Expired,
            },
            finished_ms: finished.finished_ms,
            digest: finished.digest,
            lease: finished.lease.map(JobLease),
            owner: finished.owner,
        }),
    }
}

fn decode_schedule(schedule: ScheduleValue, body: &[u8]) -> Result<Schedule, ReplayError> {
    let malformed = |detail: String| ReplayError::Malformed(format!("the schedule is malformed: {detail}"));
    let recurrence = match (schedule.every_ms, schedule.cron) {
        (Some(ms), _) => Recurrence::Every(ms),
        (None, Some(text)) => {
            let expression =
                text.parse::<CronExpression>().and_then(|it| it.in_time_zone(schedule.timezone.as_deref()));
            Recurrence::Cron(expression.map_err(|error| malformed(error.to_string()))?)
        }
        (None, None) => return Err(malformed("it has neither an interval nor a cron expression".to_owned())),
    };
    Ok(Schedule {
        number: schedule.number,
        recurrence,
        body: Bytes::copy_from_slice(body),
        priority: schedule.priority,
        max_attempts: schedule.max_attempts,
        next_ms: schedule.next_ms,
        owner: schedule.owner,
    })
}

impl From<StoredQueue> for QueueValue {
    fn from(StoredQueue { number, settings, owner }: StoredQueue) -> Self {
        Self {
            number,
            max_attempts: settings.max_attempts,
            first_retry_ms: settings.first_retry_ms,
            max_retry_ms: settings.max_retry_ms,
            aging_ms: settings.aging_ms,
            strict: settings.is_strict,
            paused: settings.is_paused,
            deliver_to: settings.deliver_to,
            owner,
        }
    }
}

impl From<QueueValue> for StoredQueue {
    fn from(value: QueueValue) -> Self {
        let settings = QueueSettings {
            max_attempts: value.max_attempts,
            first_retry_ms: value.first_retry_ms,
            max_retry_ms: value.max_retry_ms,
            aging_ms: value.aging_ms,
            is_strict: value.strict,
            is_paused: value.paused,
            deliver_to: value.deliver_to,
        };
        Self { number: value.number, settings, owner: value.owner }
    }
}

impl From<JobContent> for ContentValue {
    fn from(content: JobContent) -> Self {
        let stored = match content.body {
            JobBody::Inline(_) => None,
            JobBody::Stored(StoredBody { upload, size_bytes, digest, offsets }) => {
                Some(StoredBodyValue { upload, size_bytes, digest, offsets: offsets.to_vec() })
            }
        };
        Self {
            number: content.number,
            priority: content.priority,
            enqueued_ms: content.enqueued_ms,
            run_at_ms: content.run_at_ms,
            expires_ms: content.expires_ms,
            max_attempts: content.max_attempts,
            order_key: content.order_key,
            stored,
            owner: content.owner,
        }
    }
}

impl From<FinishedJob> for FinishedValue {
    fn from(finished: FinishedJob) -> Self {
        let result = match finished.result {
            JobResult::Done => ResultValue::Done,
            JobResult::Cancelled => ResultValue::Cancelled,
            JobResult::Expired => ResultValue::Expired,
        };
        let lease = finished.lease.map(|lease| lease.0);
        Self {
            number: finished.number,
            result,
            finished_ms: finished.finished_ms,
            digest: finished.digest,
            lease,
            owner: finished.owner,
        }
    }
}

impl From<JobProgress> for ProgressValue {
    fn from(progress: JobProgress) -> Self {
        let (phase, lease_ends_ms, lease_ms) = match progress.phase {
            JobPhase::Waiting => (PhaseValue::Waiting, None, None),
            JobPhase::Taken { ends_ms, length_ms } => (PhaseValue::Taken, Some(ends_ms), Some(length_ms)),
            JobPhase::Dead => (PhaseValue::Dead, None, None),
        };
        let (failed_ms, error) = progress.failure.map(|failure| (failure.at_ms, failure.error)).unzip();
        Self {
            phase,
            run_at_ms: progress.run_at_ms,
            attempt: progress.attempt,
            lease: progress.lease.map(|lease| lease.0),
            lease_ends_ms,
            lease_ms,
            failed_ms,
            error,
            partitions: progress.partitions.map(|it| (it.delay_topic, it.target, it.target_id)),
        }
    }
}

impl From<ProgressValue> for JobProgress {
    fn from(value: ProgressValue) -> Self {
        let phase = match value.phase {
            PhaseValue::Waiting => JobPhase::Waiting,
            PhaseValue::Taken => JobPhase::Taken {
                ends_ms: value.lease_ends_ms.unwrap_or(0),
                length_ms: value.lease_ms.unwrap_or(i64::MAX),
            },
            PhaseValue::Dead => JobPhase::Dead,
        };
        let failure = value.failed_ms.zip(value.error).map(|(at_ms, error)| JobFailure { at_ms, error });
        Self {
            phase,
            run_at_ms: value.run_at_ms,
            attempt: value.attempt,
            lease: value.lease.map(JobLease),
            failure,
            partitions: value.partitions.map(|(delay_topic, target, target_id)| PartitionCounts {
                delay_topic,
                target,
                target_id,
            }),
        }
    }
}

impl From<Schedule> for ScheduleValue {
    fn from(schedule: Schedule) -> Self {
        let (every_ms, cron) = match &schedule.recurrence {
            Recurrence::Every(ms) => (Some(*ms), None),
            Recurrence::Cron(expression) => (None, Some(expression.to_string())),
        };
        Self {
            number: schedule.number,
            every_ms,
            cron,
            timezone: schedule.recurrence.time_zone(),
            priority: schedule.priority,
            max_attempts: schedule.max_attempts,
            next_ms: schedule.next_ms,
            owner: schedule.owner,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn queue() -> TopicName {
        TopicName::new("mail").unwrap()
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<JobRecord, ReplayError> {
        super::decode(key, value, &mut None)
    }

    fn weekdays_in_tokyo() -> Recurrence {
        let expression: CronExpression = "0 9 * * 1-5".parse().unwrap();
        Recurrence::Cron(expression.in_time_zone(Some("Asia/Tokyo")).unwrap())
    }

    fn samples() -> Vec<JobRecord> {
        let key = JobKey { queue: queue(), id: "a/b ü".into() };
        let upload = Uuid::from_u128(7);
        let owner = Arc::new(WorkOwner {
            principal: "User:eve".parse().unwrap(),
            address: [10, 0, 0, 7].into(),
            roles: vec!["Role:staff".parse().unwrap()],
            has_stored_login: true,
        });
        let content = |body| JobContent {
            owner: owner.pool_owner(),
            number: 3,
            body,
            priority: 9,
            enqueued_ms: 1,
            run_at_ms: 2,
            expires_ms: Some(5),
            order_key: Some(u64::MAX),
            max_attempts: None,
        };
        let stored = StoredBody { upload, size_bytes: 9, digest: u64::MAX, offsets: Arc::from([Offset(4)]) };
        let finished = FinishedJob {
            number: 3,
            result: JobResult::Cancelled,
            finished_ms: 8,
            digest: Some(7),
            lease: Some(JobLease(upload)),
            owner: owner.pool_owner(),
        };
        let progress = |phase, failure| JobProgress {
            phase,
            run_at_ms: 6,
            attempt: 2,
            lease: None,
            failure,
            partitions: Some(PartitionCounts { delay_topic: 1, target: 2, target_id: TopicId(upload) }),
        };
        let failure = JobFailure { at_ms: 4, error: "no disk space".into() };
        let schedule = |recurrence| Schedule {
            number: 4,
            recurrence,
            body: Bytes::from_static(&[0, 255]),
            priority: 1,
            max_attempts: Some(1),
            next_ms: 60_000,
            owner: Some(Arc::clone(&owner)),
        };
        let settings = QueueSettings { deliver_to: Some(queue()), ..QueueSettings::default() };
        let source = SourcePartition { topic_id: TopicId(upload), partition: 2 };
        vec![
            JobRecord::Queue(
                queue(),
                Some(StoredQueue { number: 1, settings, owner: Some(Arc::clone(&owner)) }),
            ),
            JobRecord::Job(key.clone(), Some(StoredJob::Active(content(JobBody::Stored(stored))))),
            JobRecord::Job(
                key.clone(),
                Some(StoredJob::Active(content(JobBody::Inline(Bytes::from_static(b"\0{}"))))),
            ),
            JobRecord::Job(key.clone(), Some(StoredJob::Finished(finished))),
            JobRecord::Job(key.clone(), None),
            JobRecord::Progress(
                key.clone(),
                Some(progress(JobPhase::Taken { ends_ms: 9, length_ms: 3 }, None)),
            ),
            JobRecord::Progress(key.clone(), Some(progress(JobPhase::Dead, Some(failure)))),
            JobRecord::Schedule(key.clone(), Some(schedule(Recurrence::Every(60_000)))),
            JobRecord::Schedule(key, Some(schedule(weekdays_in_tokyo()))),
            JobRecord::Position(queue(), source, Some(Offset(7))),
            JobRecord::Chunk(BodyChunk { upload, index: 3 }, ChunkState::Removed),
        ]
    }

    #[test]
    fn encoded_records_can_be_decoded() {
        for record in samples() {
            let (key, value) = encode(record.clone());
            assert_eq!(decode(&key, value.as_deref()).unwrap(), record);
        }
        let chunk = BodyChunk { upload: Uuid::from_u128(7), index: 3 };
        let decoded = decode(&chunk_key(chunk), Some(b"data")).unwrap();
        assert_eq!(decoded, JobRecord::Chunk(chunk, ChunkState::Present));
    }

    #[test]
    fn the_state_of_a_job_is_written_first_and_found_anywhere() {
        for record in samples() {
            let JobRecord::Job(_, Some(stored)) = &record else { continue };
            let start = if matches!(stored, StoredJob::Active(_)) { ACTIVE_START } else { FINISHED_START };
            let (key, Some(encoded)) = encode(record.clone()) else { panic!("{record:?} has no value") };
            assert!(encoded[6..].starts_with(start), "{record:?}");
            let (mut object, body) = parse::<BTreeMap<String, serde_json::Value>>(&encoded).unwrap();
            object.insert("addedLater".to_owned(), true.into());
            assert_eq!(decode(&key, Some(&value(&object, body))).unwrap(), record);
        }
    }

    #[test]
    fn records_without_an_owner_belong_to_the_cluster() {
        for record in samples() {
            let (key, Some(encoded)) = encode(record) else { continue };
            let (mut object, body) = parse::<BTreeMap<String, serde_json::Value>>(&encoded).unwrap();
            object.remove("owner");
            let decoded = decode(&key, Some(&value(&object, body))).unwrap();
            assert!(!format!("{decoded:?}").contains("User:eve"), "{decoded:?}");
        }
    }

    #[test]
    fn the_previous_queue_is_reused_only_for_the_same_name() {
        let mut last_queue = None;
        for name in ["mail", "mail", "mail2", "mai", "mail"] {
            let job = JobKey { queue: TopicName::new(name).unwrap(), id: "a/b".into() };
            let record = JobRecord::Job(job, None);
            let (key, _) = encode(record.clone());
            assert_eq!(super::decode(&key, None, &mut last_queue).unwrap(), record);
            assert_eq!(last_queue.as_ref().map(TopicName::as_str), Some(name));
        }
    }

    #[test]
    fn damaged_records_are_errors() {
        for record in samples() {
            let (key, Some(value)) = encode(record) else { continue };
            for length in 0..value.len().min(20) {
                assert!(matches!(decode(&key, Some(&value[..length])), Err(ReplayError::Malformed(_))));
            }
            let newer = [&[0, 1][..], &value[2..]].concat();
            assert!(matches!(decode(&key, Some(&newer)), Err(ReplayError::FromNewerBroker(_))));
        }
        assert!(matches!(decode(&[0, 99, 1], None), Err(ReplayError::FromNewerBroker(_))));
        for key in [&[][..], &[0], &[0, 1, b'a'], &[0, 5, b'/'], &[0, 0, 255]] {
            assert!(matches!(decode(key, None), Err(ReplayError::Malformed(_))), "{key:?}");
        }
    }
}
