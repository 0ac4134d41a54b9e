//! Records from object storage.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::AbortedTransaction;
use common::Offset;
use record_batch::BatchHeader;

use crate::cache::{Cache, CacheKey};

/// Consecutive batches of a log object in memory. Their checksums have been verified.
#[derive(Debug)]
pub(crate) struct CachedBatches {
    /// The offset after the last record.
    pub(crate) end: Offset,
    pub(crate) batches: Bytes,
    /// The aborted transactions with records in the object.
    pub(crate) aborted: Vec<AbortedTransaction>,
}

/// Cached batches that contain a requested offset.
#[derive(Debug, Clone)]
pub struct TierRecords {
    pub(crate) cached: Arc<CachedBatches>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) key: CacheKey,
}

/// Batches that were copied from the cache.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopiedRecords {
    /// Whole batches, in order.
    pub batches: Bytes,
    /// The aborted transactions with records in the batches, sorted by first offset.
    pub aborted: Vec<AbortedTransaction>,
}

impl TierRecords {
    /// Copies batches, starting with the one that contains `from`: at most `bytes_max`, but at
    /// least one batch. The copy does not pin the cached memory.
    pub fn copy(&self, from: Offset, bytes_max: usize) -> CopiedRecords {
        let all = &self.cached.batches;
        let mut start = 0;
        let mut end = 0;
        let mut next = from;
        while let Some(rest) = all.get(end..).filter(|rest| !rest.is_empty()) {
            let Ok(header) = BatchHeader::parse(rest) else { break };
            let size = header.size_bytes().max(1);
            if header.next_offset() <= from {
                end += size;
                start = end;
                continue;
            }
            if end > start && end + size - start > bytes_max {
                break;
            }
            end += size;
            next = header.next_offset();
        }
        if next >= self.cached.end {
            self.cache.release(&self.key);
        }
        let overlaps = |it: &&AbortedTransaction| it.last >= from && it.first < next;
        let mut aborted: Vec<_> = self.cached.aborted.iter().filter(overlaps).copied().collect();
        aborted.sort_by_key(|transaction| transaction.first);
        CopiedRecords { batches: Bytes::copy_from_slice(all.get(start..end).unwrap_or_default()), aborted }
    }
}
