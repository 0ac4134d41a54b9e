//! Lists all groups, and reads and writes their offsets without joining them. Backups use this.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{CollectTree, Offset, PartitionId, topic_name::CONSUMER_OFFSETS_TOPIC};
use futures_util::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use kafka_wire::{
    ErrorCode,
    messages::{
        ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
        list_groups::ListedGroup,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_fetch::{OffsetFetchRequestGroup, OffsetFetchResponseGroup},
    },
};
use tokio::time::Instant;

use super::{
    membership::GroupIdentity,
    offsets::{COMMIT_BY_NAME, FETCH_BY_NAME, commit_code, fetch_code},
};
use crate::{
    cluster::{Cluster, ClusterError, Metadata},
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
};

/// How long a complete listing waits for the election of coordinators.
const ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Keeps the responses small, even if each group reads thousands of partitions.
const GROUPS_PER_REQUEST: usize = 200;

const CONCURRENT_REQUESTS: usize = 16;

/// A group's committed offset for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The metadata string that the client committed with the offset.
    pub metadata: String,
}

/// A group's committed offsets, by partition.
pub type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;

impl Cluster {
    /// Returns the ids of all groups that commit offsets.
    ///
    /// # Errors
    /// See [`all_groups`](Self::all_groups).
    pub async fn group_ids(&self) -> Result<BTreeSet<String>, ClusterError> {
        Ok(select_ids(self.all_groups().await?, false))
    }

    /// Returns the ids of all share groups.
    ///
    /// # Errors
    /// See [`all_groups`](Self::all_groups).
    pub async fn share_group_ids(&self) -> Result<BTreeSet<String>, ClusterError> {
        Ok(select_ids(self.all_groups().await?, true))
    }

    /// Returns the ids of the share groups, or of the other groups, that have a coordinator.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond.
    pub async fn available_group_ids(&self, is_share: bool) -> Result<BTreeSet<String>, ClusterError> {
        Ok(select_ids(self.groups().await?, is_share))
    }

    /// Like [`groups`](Self::groups), but fails instead of omitting groups without a coordinator.
    /// It can detect them only if the user may describe `__consumer_offsets`.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond, or a partition of that topic has no leader.
    pub async fn all_groups(&self) -> Result<Vec<ListedGroup>, ClusterError> {
        let mut retries = self.retries();
        let mut first_gap = None;
        loop {
            let listing = Box::pin(async {
                let (groups, before) = self.list_groups().await?;
                Ok((groups, find_gap(&before, &self.refresh_all().await?)))
            });
            match listing.await {
                Ok((groups, None)) => return Ok(groups),
                Ok((_, Some(reason))) => {
                    let waited = first_gap.get_or_insert_with(Instant::now).elapsed();
                    if waited >= ELECTION_WAIT || !retries.wait().await {
                        return Err(ClusterError::Refused {
                            action: "listing all groups".to_owned(),
                            code: ErrorCode::COORDINATOR_NOT_AVAILABLE,
                            message: Some(reason),
                        });
                    }
                }
                Err(error) => retries.wait_after(error).await?,
            }
        }
    }

    /// Returns the groups that have a coordinator. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond.
    pub async fn groups(&self) -> Result<Vec<ListedGroup>, ClusterError> {
        let mut retries = self.retries();
        loop {
            match self.list_groups().await {
                Err(error) => retries.wait_after(error).await?,
                Ok((groups, _)) => return Ok(groups),
            }
        }
    }

    /// Also returns the metadata whose brokers were asked.
    async fn list_groups(&self) -> Result<(Vec<ListedGroup>, Metadata), ClusterError> {
        let mut groups = Vec::new();
        let metadata = self.refresh_all().await?;
        for &broker in metadata.brokers.keys() {
            let request = ListGroupsRequest { states_filter: Vec::new(), types_filter: Vec::new() };
            let response = self.connection(broker).await?.call(&request).await?;
            if !response.error_code.is_none() {
                let action = format!("listing the groups of broker {broker}");
                return Err(ClusterError::Refused { action, code: response.error_code, message: None });
            }
            groups.extend(response.groups);
        }
        Ok((groups, metadata))
    }

    /// Returns all of a group's committed offsets, excluding those in open transactions.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn committed_offsets(&self, group_id: &str) -> Result<CommittedOffsets, ClusterError> {
        let request = fetch_request([group_id.to_owned()]);
        let action = format!("reading the offsets of group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let response = link.call_with_retries(&action, &request, FETCH_BY_NAME, fetch_code).await?;
        Ok(response.groups.into_iter().flat_map(offsets_of).collect_tree())
    }

    /// Like [`committed_offsets`](Self::committed_offsets), but with few requests for many groups
    /// (KIP-699, KIP-709).
    ///
    /// # Errors
    /// Returns an error if a coordinator does not respond or refuses.
    pub async fn committed_offsets_of(
        &self,
        mut group_ids: BTreeSet<String>,
    ) -> Result<BTreeMap<String, CommittedOffsets>, ClusterError> {
        let chunks: Vec<Vec<String>> =
            Vec::from_iter(group_ids.clone()).chunks(GROUPS_PER_REQUEST).map(<[_]>::to_vec).collect();
        let reads = stream::iter(chunks).map(|ids| self.try_committed_offsets(ids));
        let groups = reads.buffer_unordered(CONCURRENT_REQUESTS).concat().await;
        let requested = groups.into_iter().filter(|group| group_ids.remove(&group.group_id));
        let mut offsets: BTreeMap<_, _> =
            requested.map(|it| (it.group_id.clone(), offsets_of(it))).collect_tree();
        // These requests retry, and explain each refusal.
        let reads = stream::iter(group_ids).map(|id| async move {
            let committed = self.committed_offsets(&id).await?;
            Ok::<_, ClusterError>((id, committed))
        });
        offsets.extend(reads.buffer_unordered(CONCURRENT_REQUESTS).try_collect::<Vec<_>>().await?);
        Ok(offsets)
    }

    /// Omits the groups for which anything fails.
    async fn try_committed_offsets(&self, group_ids: Vec<String>) -> Vec<OffsetFetchResponseGroup> {
        let reads = self.coordinators(group_ids).await.into_iter().map(|(broker, ids)| async move {
            let connection = self.connection(broker).await.ok()?;
            let request = fetch_request(ids);
            connection.start(&request, FETCH_BY_NAME, Duration::ZERO).await.ok()?.response().await.ok()
        });
        let groups = join_all(reads).await.into_iter().flatten().flat_map(|response| response.groups);
        let is_complete = |group: &OffsetFetchResponseGroup| {
            let mut partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
            group.error_code.is_none() && partitions.all(|partition| partition.error_code.is_none())
        };
        groups.filter(is_complete).collect()
    }

    /// Sets the committed offsets of a group that has no members.
    ///
    /// # Errors
    /// Returns [`ClusterError::Refused`] with `UNKNOWN_MEMBER_ID` if the group has members.
    pub async fn set_committed_offsets(
        &self,
        group_id: &str,
        offsets: &CommittedOffsets,
    ) -> Result<(), ClusterError> {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for (partition, committed) in offsets {
            topics.entry(&partition.topic).or_default().push(OffsetCommitRequestPartition {
                partition_index: partition.partition.0,
                committed_offset: committed.offset.0,
                committed_metadata: Some(committed.metadata.clone()),
                ..OffsetCommitRequestPartition::default()
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| OffsetCommitRequestTopic {
            name: name.to_owned(),
            partitions,
            ..OffsetCommitRequestTopic::default()
        });
        let request = OffsetCommitRequest {
            group_id: group_id.to_owned(),
            generation_id_or_member_epoch: GroupIdentity::NONE.epoch,
            topics: topics.collect(),
            ..OffsetCommitRequest::default()
        };
        let action = format!("setting the offsets of group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let result = link.call_with_retries(&action, &request, COMMIT_BY_NAME, commit_code).await;
        result.map(drop).map_err(ClusterError::explain_lack_of_memory)
    }
}

fn fetch_request(group_ids: impl IntoIterator<Item = String>) -> OffsetFetchRequest {
    let group = |group_id| OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
    OffsetFetchRequest { groups: group_ids.into_iter().map(group).collect(), ..OffsetFetchRequest::default() }
}

fn offsets_of(group: OffsetFetchResponseGroup) -> CommittedOffsets {
    let mut offsets = CommittedOffsets::new();
    for topic in group.topics {
        for result in topic.partitions.into_iter().filter(|result| result.committed_offset >= 0) {
            let partition = TopicPartition::new(topic.name.clone(), PartitionId(result.partition_index));
            let offset = Offset(result.committed_offset);
            let metadata = result.metadata.unwrap_or_default();
            offsets.insert(partition, CommittedOffset { offset, metadata });
        }
    }
    offsets
}

fn select_ids(mut groups: Vec<ListedGroup>, is_share: bool) -> BTreeSet<String> {
    groups.retain(|group| group.group_type.eq_ignore_ascii_case("share") == is_share);
    groups.into_iter().map(|group| group.group_id).collect_tree()
}

/// Returns why a listing may lack groups, given the metadata before and after it.
fn find_gap(before: &Metadata, after: &Metadata) -> Option<String> {
    let Some(topic) = after.topics.get(CONSUMER_OFFSETS_TOPIC) else {
        // The topic does not exist yet, or the user may not describe it.
        return (before.brokers != after.brokers).then(|| "the brokers keep changing; try again".to_owned());
    };
    topic.partition_ids().find_map(|id| {
        let leader = before.leader(CONSUMER_OFFSETS_TOPIC, id);
        let problem = if leader != after.leader(CONSUMER_OFFSETS_TOPIC, id) {
            "has changed its leader; try again"
        } else if leader.is_some_and(|leader| before.brokers.contains_key(&leader.broker)) {
            return None;
        } else {
            "has no leader, so its groups would be missing; start its brokers and try again"
        };
        Some(format!("partition {CONSUMER_OFFSETS_TOPIC}-{id} {problem}"))
    })
}

impl ClusterError {
    /// Whether a group refused new offsets because it has members.
    pub fn is_group_in_use(&self) -> bool {
        matches!(self, Self::Refused { code: ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::NON_EMPTY_GROUP, .. })
    }

    /// Whether a group refused new offsets because its coordinator has no memory for them.
    pub fn is_lack_of_memory(&self) -> bool {
        let codes = [ErrorCode::INVALID_COMMIT_OFFSET_SIZE, ErrorCode::GROUP_MAX_SIZE_REACHED];
        matches!(self, Self::Refused { code, .. } if codes.contains(code))
    }

    /// Adds the cause and the remedy, which the names of these error codes do not suggest.
    pub(super) fn explain_lack_of_memory(mut self) -> Self {
        if self.is_lack_of_memory()
            && let Self::Refused { message, .. } = &mut self
        {
            let text = "the coordinator has no memory for them; raise \
                        `group.coordinator.memory.max.bytes`, or delete unused groups";
            *message = Some(text.to_owned());
        }
        self
    }
}
