//! Resets the offsets of a group without members.

use std::collections::{BTreeMap, BTreeSet};

use access::{Operation, ResourceType};
use auth::Permissions;
use common::{Offset, PartitionId, TopicId, TopicName};
use coordinator::{
    GroupState, GroupType,
    api::{ConvertToShareGroup, OffsetCommit, OffsetCommitPartition, OffsetCommitTopic},
    share_records::SharedTopic,
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    ErrorCode, Problem,
    groups::{ResetGroupRequest, ResetPartition, ResetTo, ResetTopic},
};
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition};
use record_service::{LogBounds, problems};
use shares::share_offsets;
use tokio::time::Instant;

use crate::{
    requests::{self, committed_offsets, load_group, load_share_group},
    service::GroupService,
};

/// Resets a group that this broker coordinates, unless the request is a dry run.
pub async fn reset_group(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
    request: &ResetGroupRequest,
) -> Result<Vec<ResetPartition>, Problem> {
    let ResetPlan { partitions, is_share_group } = plan(service, permissions, group_id, request).await?;
    if !request.dry_run && is_share_group {
        reset_share_group(service, group_id, &partitions).await?;
    } else if !request.dry_run {
        commit(service, group_id, &partitions).await?;
    }
    Ok(partitions)
}

/// The new offsets of a group.
struct ResetPlan {
    partitions: Vec<ResetPartition>,
    is_share_group: bool,
}

/// Computes the new offset of each partition.
async fn plan(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
    request: &ResetGroupRequest,
) -> Result<ResetPlan, Problem> {
    let (state, mut committed, is_share_group) = match load_group(service, group_id).await {
        Ok((group, committed)) => {
            (group.state, committed_offsets(committed), group.group_type == GroupType::Share)
        }
        Err(problem) if problem.code == ErrorCode::UnknownGroup && request.topics.is_some() => {
            (GroupState::Empty, BTreeMap::new(), false)
        }
        Err(problem) => return Err(problem),
    };
    if state != GroupState::Empty {
        return Err(requests::not_empty(group_id));
    }
    if is_share_group {
        let group = load_share_group(service, group_id).await?;
        committed = share_offsets::next_offsets(&service.shares, group_id, &group.topics).await?;
    }
    let mut partitions: Vec<TopicPartition> = match &request.topics {
        None => committed.keys().cloned().collect(),
        Some(topics) => requested_partitions(service, topics)?,
    };
    // Without `topics`, the group can have offsets in topics that the user may not see.
    // The errors of the next steps name their topic.
    partitions.retain(|partition| permissions.sees(ResourceType::Topic, &partition.topic));
    for partition in &partitions {
        permissions.require_topic(Operation::Read, &partition.topic)?;
    }
    let bounds = service.records.log_bounds(IsolationLevel::ReadUncommitted, &partitions).await;
    let offsets_at_time = offsets_at_time(service, request.to, &partitions).await?;
    let mut planned = Vec::with_capacity(partitions.len());
    for partition in partitions {
        let from = committed.get(&partition).copied();
        let to = new_offset(request.to, &partition, from, &bounds, &offsets_at_time)?;
        let change = from.map(|from| to.saturating_sub(from));
        let topic = partition.topic;
        let partition = partition.partition.0;
        planned.push(ResetPartition { topic, partition, from, to, change });
    }
    Ok(ResetPlan { partitions: planned, is_share_group })
}

/// Returns the partitions in the request, or an error if one of them does not exist.
fn requested_partitions(
    service: &GroupService,
    topics: &[ResetTopic],
) -> Result<Vec<TopicPartition>, Problem> {
    let mut partitions = BTreeSet::new();
    let mut complete_topics = BTreeSet::new();
    for topic in topics {
        let name = topic.topic.as_str();
        let count = service.image.read(|state| state.topic(name).map(|topic| topic.partitions.len()));
        let count = count.ok_or_else(|| problems::unknown_topic(name))?;
        let ids = 0..i32::try_from(count).unwrap_or(i32::MAX);
        let partition = |id| TopicPartition::new(name, PartitionId(id));
        match &topic.partitions {
            // Add each complete topic only once, even if the request contains it several times.
            None if complete_topics.insert(name) => partitions.extend(ids.map(partition)),
            None => {}
            Some(requested) => {
                if let Some(id) = requested.iter().find(|id| !ids.contains(id)) {
                    return Err(problems::unknown_partition(name, PartitionId(*id), count));
                }
                partitions.extend(requested.iter().copied().map(partition));
            }
        }
    }
    Ok(partitions.into_iter().collect())
}

type OffsetsAtTime = BTreeMap<TopicPartition, Option<Offset>>;

/// For a reset to a time, returns the first offset at or after that time in each partition.
async fn offsets_at_time(
    service: &GroupService,
    to: ResetTo,
    partitions: &[TopicPartition],
) -> Result<OffsetsAtTime, Problem> {
    let ResetTo::Timestamp(time_ms) = to else { return Ok(OffsetsAtTime::new()) };
    let specs = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Timestamp(time_ms)));
    Ok(service
        .records
        .cluster()?
        .offsets_within(IsolationLevel::ReadUncommitted, specs, record_service::LEADER_TIMEOUT)
        .await)
}

fn new_offset(
    to: ResetTo,
    partition: &TopicPartition,
    from: Option<i64>,
    bounds: &LogBounds,
    offsets_at_time: &OffsetsAtTime,
) -> Result<i64, Problem> {
    let unreachable = || {
        let TopicPartition { topic, partition } = partition;
        let detail = format!("the leader of {topic}-{partition} is not responding");
        Problem::new(ErrorCode::LeaderUnreachable, detail)
    };
    let (start, end) = *bounds.get(partition).ok_or_else(unreachable)?;
    Ok(match to {
        ResetTo::Earliest => start,
        ResetTo::Latest => end,
        ResetTo::Timestamp(_) => {
            offsets_at_time.get(partition).ok_or_else(unreachable)?.map_or(end, |offset| offset.0)
        }
        ResetTo::Offset(offset) => offset.clamp(start, end),
        ResetTo::Shift(by) => from.unwrap_or(start).saturating_add(by).clamp(start, end),
    })
}

async fn commit(
    service: &GroupService,
    group_id: &str,
    partitions: &[ResetPartition],
) -> Result<(), Problem> {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitPartition>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(partition.topic.as_str()).or_default().push(OffsetCommitPartition {
            partition: partition.partition,
            offset: Offset(partition.to),
            leader_epoch: -1,
            metadata: String::new(),
        });
    }
    let topic = |(name, partitions): (&str, Vec<OffsetCommitPartition>)| {
        let topic_id = service.image.read(|state| state.topic(name).map(|topic| topic.topic_id));
        Some(OffsetCommitTopic { name: TopicName::new(name).ok()?, topic_id, partitions })
    };
    let commit = OffsetCommit {
        group_id: group_id.into(),
        member_id: "".into(),
        group_instance_id: None,
        generation_id_or_member_epoch: -1,
        supports_member_epochs: true,
        retention_time_ms: None,
        topics: topics.into_iter().filter_map(topic).collect(),
    };
    let committed = requests::change_group(service, group_id, commit).await?;
    let results = committed.into_iter().flat_map(|topic| topic.partitions).map(|partition| partition.result);
    results.collect::<Result<(), _>>().map_err(|error| requests::from_group_error(group_id, &error))
}

/// Resets the offsets of a share group. This invalidates all leases in these partitions.
async fn reset_share_group(
    service: &GroupService,
    group_id: &str,
    partitions: &[ResetPartition],
) -> Result<(), Problem> {
    let mut topics: BTreeMap<&str, SharedTopic> = BTreeMap::new();
    for partition in partitions {
        let topic = service.image.read(|state| state.topic(&partition.topic).cloned());
        let topic = topic.ok_or_else(|| problems::unknown_topic(&partition.topic))?;
        let topic_id = topic.topic_id;
        let name = topic.topic_name.clone();
        let none = SharedTopic { topic_id, name, partitions: Vec::new(), added: Vec::new() };
        topics.entry(&partition.topic).or_insert(none).partitions.push(partition.partition);
    }
    let deadline = Instant::now() + share_offsets::OWNER_TIMEOUT;
    let added: Vec<SharedTopic> = topics.values().cloned().collect();
    share_offsets::check_no_pending_letters(&service.shares, group_id, &added, deadline).await?;
    // Store the partition list first, so that every stored offset can later be found and deleted.
    let add = ConvertToShareGroup { group_id: group_id.into(), topics: added };
    requests::change_group(service, group_id, add).await?;
    let target = |partition: &ResetPartition| {
        let topic_id = topics.get(partition.topic.as_str())?.topic_id;
        Some((topic_id, PartitionId(partition.partition), Offset(partition.to)))
    };
    let targets: Vec<(TopicId, PartitionId, Offset)> = partitions.iter().filter_map(target).collect();
    let resets = stream::iter(targets).map(|(topic_id, id, offset)| async move {
        let reset = service
            .shares
            .reset_share_offset(group_id, topic_id, id, offset, deadline, &requests::requester())
            .await;
        reset.map_err(|code| {
            let detail =
                format!("the offsets of group `{group_id}` may or may not have been changed: {code}");
            Problem::new(ErrorCode::CommitUnknown, detail).with("groupId", group_id)
        })
    });
    resets.buffer_unordered(share_offsets::CONCURRENT_REQUESTS).try_collect().await
}
