//! The positions of all groups that this broker coordinates, for metrics and lists.

use std::time::Duration;

use coordinator::{
    GroupId,
    api::{GroupStats, PartitionOffset},
    share_records::SharedTopic,
};
use futures_util::{StreamExt as _, stream};
use http_api::groups::GroupOffset;
use shares::share_offsets;
use tokio::time::{Instant, timeout};

use crate::service::GroupService;

/// Number of groups whose details are requested at the same time.
pub(crate) const CONCURRENT_GROUPS: usize = 32;

/// The position of a group in a partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    /// The next offset to read, if it is known.
    pub(crate) offset: Option<i64>,
    /// The number of later records that a share group has finished.
    pub(crate) acknowledged: i64,
}

impl<'a> From<&'a GroupOffset> for Position<'a> {
    fn from(GroupOffset { topic, partition, offset, acknowledged, .. }: &'a GroupOffset) -> Self {
        Self { topic, partition: *partition, offset: *offset, acknowledged: acknowledged.unwrap_or(0) }
    }
}

impl<'a> From<&'a PartitionOffset> for Position<'a> {
    fn from(PartitionOffset { topic, partition, offset }: &'a PartitionOffset) -> Self {
        Self { topic: topic.as_str(), partition: *partition, offset: Some(offset.0), acknowledged: 0 }
    }
}

/// A group with its positions.
#[derive(Debug, Default)]
pub(crate) struct GroupProgress {
    pub(crate) id: GroupId,
    pub(crate) members: usize,
    /// The committed offsets, sorted. They stay compact, because there can be millions.
    pub(crate) committed: Vec<PartitionOffset>,
    /// The positions of a share group, or assigned partitions without an offset.
    pub(crate) others: Vec<GroupOffset>,
    /// The topics of a share group, until their positions are loaded.
    pub(crate) unloaded: Vec<SharedTopic>,
}

impl From<GroupStats> for GroupProgress {
    fn from(GroupStats { group_id, members, offsets, shared, .. }: GroupStats) -> Self {
        // A share group can still have offsets from before its conversion.
        let committed = if shared.is_empty() { offsets } else { Vec::new() };
        Self { id: group_id, members, committed, others: Vec::new(), unloaded: shared }
    }
}

impl GroupProgress {
    pub(crate) fn positions(&self) -> impl Iterator<Item = Position<'_>> {
        self.committed.iter().map(Position::from).chain(self.others.iter().map(Position::from))
    }
}

/// Loads the positions of share groups, which are not stored with committed offsets. After
/// `time_limit`, the remaining groups keep their `unloaded` topics.
pub(crate) async fn load_shared(service: &GroupService, groups: &mut [GroupProgress], time_limit: Duration) {
    let shared: Vec<_> = groups.iter_mut().filter(|group| !group.unloaded.is_empty()).collect();
    let load = stream::iter(shared).for_each_concurrent(CONCURRENT_GROUPS, |group| async move {
        // Do not wait for a new owner of the states, because that would delay the other groups.
        let progress =
            share_offsets::progress(&service.shares, group.id.as_str(), &group.unloaded, Instant::now());
        group.others = progress.await;
        group.unloaded.clear();
    });
    let _ = timeout(time_limit, load).await;
}
