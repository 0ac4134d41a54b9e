//! Writes the due records of a delay topic to its target, and finishes their jobs.
//!
//! A record waits while an earlier one with its key waits for a retry. In a compacted target, the
//! order decides whether a key is deleted, so it also waits until the earlier one is written.

use std::{collections::BTreeMap, time::Duration};

use access::{WorkOwner, quota::QuotaKey};
use bytes::Bytes;
use common::TopicName;
use futures_util::future::join_all;
use http_api::{ErrorCode, Problem};
use jobs::{AckJobs, FailJobs, JobBody, JobId, JobLease, OtherJobs, PartitionCounts, TakenJob};
use tokio::time::Instant;

use crate::{
    QueueService, delayed_record::DelayedRecord, owners, problems, requests,
    target_partitions::TargetPartitions,
};

/// Delay before retrying a record that the target did not accept, in ms.
const RETRY_MS: i64 = 5_000;

/// Duration of the lease of a delivery, in ms.
pub(crate) const LEASE_MS: i64 = 60_000;

/// A sequence starts no write after this time. Backups wait for running deliveries.
const SEQUENCE_TIME_MAX: Duration = Duration::from_millis(200);

const BLOCKED: &str = "an earlier record with the same key has not been delivered";

/// Delivers the records of one queue.
pub(crate) struct DueRecords<'a> {
    pub(crate) service: &'a QueueService,
    pub(crate) queue: &'a TopicName,
    pub(crate) target: &'a TopicName,
    pub(crate) owner: Option<&'a WorkOwner>,
    pub(crate) lease: JobLease,
    pub(crate) failures: TargetPartitions,
}

/// A job, and its body unless that cannot be read.
type LoadedJob<'a> = (&'a TakenJob, Result<Bytes, Problem>);

/// The consequence of a write for its job.
enum WriteResult {
    Written,
    /// The target may contain the record, and its leader remembers only the latest keys. So the job
    /// keeps the lease, and is part of each delivery until it is written.
    InDoubt(Problem),
    /// The job waits for [`RETRY_MS`], and then behind all that are due.
    Retried(String),
    Refused(String),
}

impl DueRecords<'_> {
    /// Writes records and finishes their jobs. Records that cannot be written are retried later.
    /// Jobs without a result keep the lease, so the next take returns them again.
    pub(crate) async fn deliver(&self, jobs: &[TakenJob]) -> Result<(), Problem> {
        let _delivery = self.service.records.delivery_hold.start_delivery().await;
        // The jobs by the delay until their next attempt, if there is one, and their error.
        let mut failed: BTreeMap<(Option<i64>, String), Vec<JobId>> = BTreeMap::new();
        let (blocked, ready): (Vec<_>, Vec<_>) = jobs.iter().partition(|job| job.blocked_until_ms.is_some());
        let sequences = self.load(ready).await.into_iter().map(|sequence| self.write_sequence(sequence));
        let mut written = Vec::new();
        let mut in_doubt = Vec::new();
        for (id, result) in join_all(sequences).await.into_iter().flatten() {
            match result {
                WriteResult::Written => written.push(id),
                WriteResult::InDoubt(problem) => in_doubt.push(problem),
                WriteResult::Retried(error) => failed.entry((Some(RETRY_MS), error)).or_default().push(id),
                WriteResult::Refused(error) => failed.entry((None, error)).or_default().push(id),
            }
        }
        if let Some(until_ms) = blocked.iter().filter_map(|job| job.blocked_until_ms).max() {
            let now_ms = self.service.partitions.services().wall_clock().now_for_timers().ms;
            let retry_in_ms = until_ms.saturating_sub(now_ms).clamp(0, RETRY_MS);
            let ids = blocked.iter().map(|job| job.id.clone());
            failed.entry((Some(retry_in_ms), BLOCKED.to_owned())).or_default().extend(ids);
        }
        let queue = self.queue;
        let lease = self.lease;
        if !written.is_empty() {
            let request =
                AckJobs { queue: queue.clone(), lease, jobs: Some(written), others: OtherJobs::Keep };
            requests::call(self.service, queue, request).await?;
        }
        for ((retry_in_ms, error), ids) in failed {
            let is_final = retry_in_ms.is_none();
            let request =
                FailJobs { queue: queue.clone(), lease, jobs: Some(ids), error, retry_in_ms, is_final };
            requests::call(self.service, queue, request).await?;
        }
        if !in_doubt.is_empty() {
            self.extend_lease().await?;
        }
        let is_stuck = in_doubt.len() == jobs.len();
        in_doubt.pop().filter(|_| is_stuck).map_or(Ok(()), Err)
    }

    /// Keeps the jobs without a result. The end of the lease would count as a failed attempt.
    pub(crate) async fn extend_lease(&self) -> Result<(), Problem> {
        let others = OtherJobs::Extend(LEASE_MS);
        let request =
            AckJobs { queue: self.queue.clone(), lease: self.lease, jobs: Some(Vec::new()), others };
        requests::call(self.service, self.queue, request).await.map(drop)
    }

    /// Reads all bodies first, so that small records do not overtake large ones. Returns the
    /// sequences that can be written concurrently, in the order in which they are due.
    async fn load<'j>(&self, mut jobs: Vec<&'j TakenJob>) -> Vec<Vec<LoadedJob<'j>>> {
        jobs.sort_by_key(|job| job.due);
        let bodies = join_all(jobs.iter().map(|job| self.body(&job.id, &job.body))).await;
        let target = self.service.image.read(|state| state.topic(self.target.as_str()).cloned());
        let records = &self.service.records;
        let is_compacted = target.is_none_or(|target| records.settings_of(&target).cleanup_policy.compact);
        let mut sequences = BTreeMap::<_, Vec<_>>::new();
        let mut first_of_key = BTreeMap::new();
        for (job, body) in jobs.into_iter().zip(bodies) {
            let key = job.order_key.filter(|_| is_compacted);
            let first = key.map_or(job.due, |key| *first_of_key.entry(key).or_insert(job.due));
            sequences.entry(first).or_default().push((job, body));
        }
        sequences.into_values().collect()
    }

    /// Writes one record after the other, up to the first that needs another attempt.
    async fn write_sequence(&self, sequence: Vec<LoadedJob<'_>>) -> Vec<(JobId, WriteResult)> {
        let deadline = Instant::now() + SEQUENCE_TIME_MAX;
        let mut results = Vec::new();
        let mut sequence = sequence.into_iter();
        while let Some((job, body)) = sequence.next() {
            let result = match async { self.write(job, &body?).await }.await {
                Ok(()) => WriteResult::Written,
                Err(problem) if is_refused(&problem) => WriteResult::Refused(problem.to_string()),
                // An error says nothing about earlier writes, such as those of the previous owner.
                Err(problem) if job.is_repeated || problem.code == ErrorCode::CommitUnknown => {
                    WriteResult::InDoubt(problem)
                }
                Err(problem) => WriteResult::Retried(problem.to_string()),
            };
            let is_blocking = matches!(result, WriteResult::InDoubt(_) | WriteResult::Retried(_));
            results.push((job.id.clone(), result));
            if is_blocking {
                let blocked =
                    |(job, _): LoadedJob<'_>| (job.id.clone(), WriteResult::Retried(BLOCKED.to_owned()));
                results.extend(sequence.by_ref().map(blocked));
            } else if Instant::now() >= deadline {
                break;
            }
        }
        results
    }

    async fn write(&self, job: &TakenJob, body: &[u8]) -> Result<(), Problem> {
        let delayed: DelayedRecord = serde_json::from_slice(body)
            .map_err(|error| Problem::new(ErrorCode::InvalidRecord, error.to_string()))?;
        let gateway = &self.service.records;
        let target = self.target.as_str();
        let (Some(mut record), None) = (delayed.record.clone(), &delayed.error) else {
            return Err(Problem::new(ErrorCode::InvalidRecord, delayed.error.unwrap_or_default()));
        };
        let topic = gateway.topic(target).await?;
        let partitions = topic.partitions.len();
        let target_id = topic.topic_id;
        let first = job.partitions.filter(|first| first.target_id == target_id);
        let first = first.unwrap_or(PartitionCounts { delay_topic: 0, target: partitions, target_id });
        record.partition = delayed.partition(first, partitions);
        let time_limit = |partition| self.failures.time_limit(partition);
        let key = delayed.idempotency_key;
        let owner = self.owner.map(WorkOwner::pool_owner).unwrap_or_default();
        let written =
            record_service::idempotent::write_copy(gateway, &topic, &record, key, &owner, &time_limit).await;
        let written = written.map(|written| written.partition);
        self.failures.update(&written);
        written
            .map(|_| owners::charge(&self.service.quotas, self.owner, QuotaKey::ProducerByteRate, body.len()))
    }

    async fn body(&self, id: &JobId, body: &JobBody) -> Result<Bytes, Problem> {
        let stored = match body {
            JobBody::Inline(bytes) => return Ok(bytes.clone()),
            JobBody::Stored(stored) => stored,
        };
        let queue = self.queue.as_str();
        let mut bytes = Vec::new();
        for index in 0..stored.offsets.len() {
            let part = self.service.queues.read_body(queue, stored, index).await;
            let part = part.map_err(|error| problems::unavailable(queue, error))?;
            let part =
                part.ok_or_else(|| Problem::new(ErrorCode::UnknownJob, format!("job `{id}` has ended")))?;
            bytes.extend_from_slice(&part);
        }
        Ok(bytes.into())
    }
}

/// Whether the target will never accept a record. Its job is then dead.
fn is_refused(problem: &Problem) -> bool {
    // The timestamp comes from this broker's clock, and the next attempt has a new one.
    let is_clock_wrong =
        record_service::problems::has_kafka_code(problem, kafka_wire::ErrorCode::INVALID_TIMESTAMP);
    matches!(problem.code, ErrorCode::InvalidRecord | ErrorCode::RecordTooLarge) && !is_clock_wrong
}
