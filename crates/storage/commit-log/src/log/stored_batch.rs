//! Reads the first attempt of a retried batch ahead, so that their comparison needs no I/O.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use common::Offset;

use super::{Log, ReadPlan, state::JobContext};

/// Reads one batch, without access to the log.
#[derive(Debug)]
pub struct BatchRead {
    plan: ReadPlan,
    batch: StoredBatch,
}

/// The result of a [`BatchRead`], for [`Log::set_stored_batch`].
#[derive(Debug)]
pub struct StoredBatch {
    context: Arc<JobContext>,
    truncations: u64,
    offset: Offset,
    /// `None` if the batch cannot be read.
    bytes: Option<Bytes>,
}

impl BatchRead {
    pub fn run(self) -> Arc<StoredBatch> {
        Arc::new(StoredBatch { bytes: read(self.plan), ..self.batch })
    }
}

fn read(plan: ReadPlan) -> Option<Bytes> {
    // A large batch in memory has two pieces.
    Some(plan.read().ok()?.pieces.concat().into())
}

impl Log {
    /// Lets comparisons use `batch` while the caller keeps it, in place of any earlier one.
    pub fn set_stored_batch(&mut self, batch: Option<&Arc<StoredBatch>>) {
        self.stored_batch = batch.map_or_else(Weak::new, Arc::downgrade);
    }

    /// Plans to read the batch at `offset`. Returns `None` if a comparison with it needs no I/O.
    pub fn plan_batch_read(&self, offset: Offset) -> Option<Box<BatchRead>> {
        let plan = self.plan_read(offset, self.log_end(), 1).ok()?;
        if plan.is_ready() || self.stored_batch_at(offset).is_some() {
            return None;
        }
        let truncations = self.compaction.truncations;
        let batch = StoredBatch { context: Arc::clone(&self.context), truncations, offset, bytes: None };
        Some(Box::new(BatchRead { plan, batch }))
    }

    pub(super) fn read_batch(&self, offset: Offset) -> Option<Bytes> {
        let plan = self.plan_read(offset, self.log_end(), 1).ok()?;
        self.stored_batch_at(offset).map_or_else(|| read(plan), |stored| stored.bytes.clone())
    }

    fn stored_batch_at(&self, offset: Offset) -> Option<Arc<StoredBatch>> {
        self.stored_batch.upgrade().filter(|it| {
            Arc::ptr_eq(&it.context, &self.context)
                && (it.truncations, it.offset) == (self.compaction.truncations, offset)
        })
    }
}
