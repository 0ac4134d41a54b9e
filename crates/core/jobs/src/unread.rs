//! Jobs that stand for records of a delay topic which the broker cannot read.

use common::Offset;

use crate::SourcePartition;

/// The progress of a queue in a partition of a current or former delay topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourcePosition {
    pub source: SourcePartition,
    pub next: Offset,
    /// The first offset of [`UnreadRecords`]. Their jobs have no topic id, which a restore would
    /// change, so they count for each topic in which the queue has passed their offset.
    pub first_unread: Option<Offset>,
}

/// The position of unread records. It is stored as the id of their job, and the topic keeps them as
/// long as that job exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnreadRecords {
    /// The partition of the delay topic.
    pub partition: i32,
    pub first: Offset,
}

impl UnreadRecords {
    pub fn job_id(self) -> String {
        format!("unread-{}-{}", self.partition, self.first)
    }

    /// Parses the id of such a job. The queue appends `~NUMBER` to an id that is in use.
    pub fn from_job_id(id: &str) -> Option<Self> {
        let (partition, first) = id.strip_prefix("unread-")?.split('~').next()?.split_once('-')?;
        Some(Self { partition: partition.parse().ok()?, first: Offset(first.parse().ok()?) })
    }
}
