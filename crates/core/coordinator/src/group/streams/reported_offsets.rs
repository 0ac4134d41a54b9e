//! The task offsets that members report.

use std::collections::BTreeMap;

use common::pool::Charge;

use super::topology::TaskId;
use crate::{api::TaskOffset, context::Context};

/// A reported offset without the id of its subtopology.
const OFFSET_BYTES: usize = 128;

/// The offsets that a member has reported for its local state.
#[derive(Debug, Default)]
pub(super) struct ReportedOffsets {
    pub(super) by_task: BTreeMap<TaskId, i64>,
    memory: Option<Charge>,
}

impl ReportedOffsets {
    /// Replaces the offsets. They only improve the assignment, so they are dropped if memory is
    /// exhausted, and the heartbeat succeeds.
    pub(super) fn replace(&mut self, ctx: &Context<'_>, offsets: &[TaskOffset]) {
        let by_task = offsets.iter().map(|it| (TaskId::new(it.subtopology.clone(), it.partition), it.offset));
        let mut next = Self { by_task: by_task.collect(), memory: None };
        let known = self.memory.as_ref().map(|memory| (memory.owner(), memory.bytes()));
        let bytes = next.measure();
        *self = match (bytes > 0).then(|| ctx.claim(known, bytes)) {
            Some(Ok(owner)) => {
                next.memory = Some(ctx.memory.pool.charge(&owner, bytes));
                next
            }
            Some(Err(_)) | None => Self::default(),
        };
    }

    pub(super) fn to_list(&self) -> Vec<TaskOffset> {
        let entry = |(task, offset): (&TaskId, &i64)| TaskOffset {
            subtopology: task.subtopology.clone(),
            partition: task.partition,
            offset: *offset,
        };
        self.by_task.iter().map(entry).collect()
    }

    pub(super) fn measure(&self) -> usize {
        self.by_task.keys().map(|task| OFFSET_BYTES + task.subtopology.len()).sum()
    }
}
