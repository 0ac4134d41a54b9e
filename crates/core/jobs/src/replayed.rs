//! Replayed records and uploaded bodies that do not belong to a queue yet.

use std::collections::{BTreeMap, BTreeSet};

use common::{Now, Offset, TopicName};
use uuid::Uuid;

use crate::{
    BodyChunk, ChunkState, JobBody, JobId, JobKey, JobProgress, JobRecord, Schedule, SourcePartition,
    StoredJob,
};

/// How long the chunks of a body are kept if no job refers to the body, in ms. No upload takes
/// longer.
pub(crate) const UPLOAD_MS_MAX: i64 = 600_000;

/// The replayed state that does not belong to a queue yet. In the log, a queue's record can follow
/// the records of its jobs.
#[derive(Debug, Default)]
pub(crate) struct Loading {
    /// The jobs are boxed because inserting into a B-tree node moves the node's other values.
    pub(crate) jobs: BTreeMap<TopicName, BTreeMap<PrefixedId, Box<ReplayedJob>>>,
    pub(crate) schedules: BTreeMap<JobKey, Schedule>,
    pub(crate) positions: BTreeMap<(TopicName, SourcePartition), Offset>,
    /// Large bodies that no job refers to yet. Their uploads may still be in progress.
    pub(crate) uploads: BTreeMap<Uuid, Upload>,
}

/// The most recent records for a job.
#[derive(Debug)]
pub(crate) struct ReplayedJob {
    pub(crate) stored: StoredJob,
    /// Boxed because most jobs have none.
    pub(crate) progress: Option<Box<JobProgress>>,
}

/// The id of a job, with a copy of its first bytes. It sorts like the id.
///
/// Replaying a record requires a lookup among up to a million random ids. With the copy, few
/// comparisons have to read the text, which is rarely in the CPU cache.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PrefixedId {
    prefix: u128,
    pub(crate) id: JobId,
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
pub(crate) struct Upload {
    chunks: BTreeSet<u32>,
    /// The monotonic time at which the records are removed, in ms.
    pub(crate) ends_ms: i64,
}

impl Loading {
    /// Returns the next deadline on the monotonic clock, in ms.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        self.uploads.values().map(|upload| upload.ends_ms).min()
    }

    /// Registers a body whose records will follow.
    pub(crate) fn begin_upload(&mut self, upload: Uuid, chunks: u32, now: Now) {
        let ends_ms = now.monotonic_ms.saturating_add(UPLOAD_MS_MAX);
        self.uploads.insert(upload, Upload { chunks: (0..chunks).collect(), ends_ms });
    }

    /// Records that a job refers to this body.
    pub(crate) fn use_body(&mut self, body: &JobBody) {
        if let JobBody::Stored(stored) = body {
            self.uploads.remove(&stored.upload);
        }
    }

    /// Returns tombstones for the bodies that no job will ever refer to.
    pub(crate) fn take_abandoned(&mut self, now: Now) -> Vec<JobRecord> {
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

    pub(crate) fn replay_job(&mut self, key: JobKey, stored: Option<StoredJob>) {
        let jobs = self.jobs.entry(key.queue).or_default();
        let id = PrefixedId::new(key.id);
        match stored {
            Some(stored) => jobs.insert(id, Box::new(ReplayedJob { stored, progress: None })),
            None => jobs.remove(&id),
        };
    }

    pub(crate) fn replay_progress(&mut self, key: JobKey, progress: Option<JobProgress>) {
        let id = PrefixedId::new(key.id);
        if let Some(job) = self.jobs.get_mut(&key.queue).and_then(|jobs| jobs.get_mut(&id)) {
            job.progress = progress.map(Box::new);
        }
    }

    pub(crate) fn replay_chunk(&mut self, chunk: BodyChunk, state: ChunkState) {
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
