//! Rebuilds the state from the records of the partition.

use std::collections::{BTreeMap, BTreeSet};

use common::{Offset, TopicName};
use uuid::Uuid;

use super::{
    BodyChunk, ChunkState, JobBody, JobKey, JobPhase, JobProgress, JobRecord, Jobs, JobsDecision, Schedule,
    SourcePartition, StoredJob,
    job::Job,
    owners::pool_owner,
    queue::{IndexEntries, Queue, REMEMBERED_MS},
};
use crate::{JobId, Now};

/// The minimum remaining lease time after a failover, in ms.
const LEASE_AFTER_FAILOVER_MS: i64 = 5_000;

/// How long the chunks of a body are kept if no job refers to the body, in ms. No upload takes
/// longer.
const UPLOAD_MS_MAX: i64 = 600_000;

/// The replayed state that does not belong to a queue yet. In the log, a queue's record can follow
/// the records of its jobs.
#[derive(Debug, Default)]
pub(super) struct Loading {
    /// The jobs are boxed because inserting into a B-tree node moves the node's other values.
    jobs: BTreeMap<TopicName, BTreeMap<PrefixedId, Box<ReplayedJob>>>,
    schedules: BTreeMap<JobKey, Schedule>,
    positions: BTreeMap<(TopicName, SourcePartition), Offset>,
    /// Large bodies that no job refers to yet. Their uploads may still be in progress.
    uploads: BTreeMap<Uuid, Upload>,
}

/// The most recent records for a job.
#[derive(Debug)]
struct ReplayedJob {
    stored: StoredJob,
    /// Boxed because most jobs have none.
    progress: Option<Box<JobProgress>>,
}

/// The id of a job, with a copy of its first bytes. It sorts like the id.
///
/// Replaying a record requires a lookup among up to a million random ids. With the copy, few
/// comparisons have to read the text, which is rarely in the CPU cache.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PrefixedId {
    prefix: u128,
    id: JobId,
}

impl PrefixedId {
    fn new(id: JobId) -> Self {
        let mut prefix = [0_u8; 16];
        for (copy, byte) in prefix.iter_mut().zip(id.as_str().bytes()) {
            *copy = byte;
        }
        Self { prefix: u128::from_be_bytes(prefix), id }
    }
}

/// The records of a large body that no job refers to yet.
#[derive(Debug, Default)]
struct Upload {
    chunks: BTreeSet<u32>,
    /// The monotonic time at which the records are removed, in ms.
    ends_ms: i64,
}

impl Loading {
    /// Returns the next deadline on the monotonic clock, in ms.
    pub(super) fn next_deadline(&self) -> Option<i64> {
        self.uploads.values().map(|upload| upload.ends_ms).min()
    }

    /// Registers a body whose records will follow.
    pub(super) fn begin_upload(&mut self, upload: Uuid, chunks: u32, now: Now) {
        let ends_ms = now.monotonic_ms.saturating_add(UPLOAD_MS_MAX);
        self.uploads.insert(upload, Upload { chunks: (0..chunks).collect(), ends_ms });
    }

    /// Records that a job refers to this body.
    pub(super) fn use_body(&mut self, body: &JobBody) {
        if let JobBody::Stored(stored) = body {
            self.uploads.remove(&stored.upload);
        }
    }

    /// Returns tombstones for the bodies that no job will ever refer to.
    pub(super) fn take_abandoned(&mut self, now: Now) -> Vec<JobRecord> {
        let ended = self.uploads.iter().filter(|(_, upload)| upload.ends_ms <= now.monotonic_ms);
        let ended: Vec<Uuid> = ended.map(|(id, _)| *id).collect();
        let mut records = Vec::new();
        for id in ended {
            let chunks = self.uploads.remove(&id).unwrap_or_default().chunks.into_iter();
            let chunks = chunks.map(|index| BodyChunk { upload: id, index });
            records.extend(chunks.map(|chunk| JobRecord::Chunk(chunk, ChunkState::Removed)));
        }
        records
    }

    fn replay_job(&mut self, key: JobKey, stored: Option<StoredJob>) {
        let jobs = self.jobs.entry(key.queue).or_default();
        let id = PrefixedId::new(key.id);
        match stored {
            Some(stored) => jobs.insert(id, Box::new(ReplayedJob { stored, progress: None })),
            None => jobs.remove(&id),
        };
    }

    fn replay_progress(&mut self, key: JobKey, progress: Option<JobProgress>) {
        let id = PrefixedId::new(key.id);
        if let Some(job) = self.jobs.get_mut(&key.queue).and_then(|jobs| jobs.get_mut(&id)) {
            job.progress = progress.map(Box::new);
        }
    }

    fn replay_chunk(&mut self, chunk: BodyChunk, state: ChunkState) {
        let chunks = &mut self.uploads.entry(chunk.upload).or_default().chunks;
        match state {
            ChunkState::Present => chunks.insert(chunk.index),
            ChunkState::Removed => chunks.remove(&chunk.index),
        };
        if chunks.is_empty() {
            self.uploads.remove(&chunk.upload);
        }
    }
}

impl Jobs {
    /// Applies a record from the partition. Call this for all records in order, then
    /// [`activate`](Self::activate).
    pub fn replay(&mut self, record: JobRecord) {
        let number = match &record {
            JobRecord::Queue(_, Some(stored)) => stored.number,
            JobRecord::Job(_, Some(stored)) => stored.number(),
            JobRecord::Schedule(_, Some(schedule)) => schedule.number,
            _ => 0,
        };
        self.context.next_number = self.context.next_number.max(number.saturating_add(1));
        let loading = &mut self.loading;
        match record {
            JobRecord::Queue(name, Some(stored)) => {
                self.queues.insert(name.clone(), Queue::new(name, stored));
            }
            JobRecord::Queue(name, None) => {
                self.queues.remove(&name);
            }
            JobRecord::Job(key, stored) => loading.replay_job(key, stored),
            JobRecord::Progress(key, progress) => loading.replay_progress(key, progress),
            JobRecord::Schedule(key, Some(schedule)) => {
                loading.schedules.insert(key, schedule);
            }
            JobRecord::Schedule(key, None) => {
                loading.schedules.remove(&key);
            }
            JobRecord::Position(name, partition, Some(position)) => {
                loading.positions.insert((name, partition), position);
            }
            JobRecord::Position(name, partition, None) => {
                loading.positions.remove(&(name, partition));
            }
            JobRecord::Chunk(chunk, state) => loading.replay_chunk(chunk, state),
        }
    }

    /// Starts serving requests after all records have been replayed.
    pub fn activate(&mut self, now: Now) -> JobsDecision {
        self.context.now = now;
        // The ids were stored by the clock of another broker, which may have been behind.
        self.ids_kept_until_ms = now.monotonic_ms.saturating_add(REMEMBERED_MS);
        for upload in self.loading.uploads.values_mut() {
            upload.ends_ms = now.monotonic_ms.saturating_add(UPLOAD_MS_MAX);
        }
        for queue in self.queues.values() {
            self.context.memory.add(&pool_owner(queue.owner.as_deref()), queue.memory_bytes());
        }
        let mut entries = IndexEntries::default();
        for (name, jobs) in std::mem::take(&mut self.loading.jobs) {
            for (PrefixedId { id, .. }, job) in jobs {
                self.restore(&name, id, *job, &mut entries);
            }
            if let Some(queue) = self.queues.get_mut(&name) {
                queue.build_indexes(&mut entries);
            }
        }
        self.context.timers.jobs = entries.timers.into_iter().collect();
        for (key, schedule) in std::mem::take(&mut self.loading.schedules) {
            match self.queues.get_mut(&key.queue) {
                Some(queue) if queue.number < schedule.number => {
                    queue.insert_schedule(&mut self.context, key.id, schedule);
                }
                _ => self.garbage.push_back(JobRecord::Schedule(key, None)),
            }
        }
        for ((name, partition), position) in std::mem::take(&mut self.loading.positions) {
            if let Some(queue) = self.queues.get_mut(&name) {
                queue.positions.insert(partition, position);
            }
        }
        self.context.take_decision()
    }

    /// Adds a replayed job to its queue. Jobs of deleted queues are removed from the log.
    fn restore(&mut self, name: &TopicName, id: JobId, replayed: ReplayedJob, entries: &mut IndexEntries) {
        let ReplayedJob { stored, progress } = replayed;
        if let StoredJob::Active(content) = &stored {
            self.loading.use_body(&content.body);
        }
        let queue = self.queues.get_mut(name).filter(|queue| queue.number < stored.number());
        match (queue, stored) {
            (Some(queue), StoredJob::Finished(finished)) => {
                queue.remember(&mut self.context, &id, finished);
            }
            (Some(queue), StoredJob::Active(content)) => {
                let mut job = Job::new(content);
                if let Some(progress) = progress {
                    (job.progress, job.has_progress_record) = (*progress, true);
                }
                if let JobPhase::Taken { ends_ms, length_ms } = &mut job.progress.phase {
                    let now_ms = self.context.now.unix_ms;
                    let left_ms = ends_ms.saturating_sub(now_ms).min(*length_ms);
                    *ends_ms = now_ms.saturating_add(left_ms.max(LEASE_AFTER_FAILOVER_MS));
                }
                queue.restore(&mut self.context, entries, id, job);
            }
            (None, StoredJob::Finished(_)) => {
                self.garbage.push_back(JobRecord::Job(JobKey { queue: name.clone(), id }, None));
            }
            (None, StoredJob::Active(content)) => {
                self.discard(JobKey { queue: name.clone(), id }, &content.body, progress.is_some());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_keep_their_order_with_a_prefix() {
        let ids =
            ["", "a", "a\0", "ab", "b", "ü", "0123456789abcdef", "0123456789abcdef0", "0123456789abcdef1"];
        let prefixed = |id: &str| PrefixedId::new(id.into());
        for one in ids {
            for other in ids {
                assert_eq!(prefixed(one).cmp(&prefixed(other)), one.cmp(other), "{one:?}, {other:?}");
            }
        }
    }
}
