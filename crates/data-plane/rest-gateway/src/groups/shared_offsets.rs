//! The progress and the members of share groups, in the same form as those of consumer groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use access::ResourceType;
use auth::Permissions;
use common::{BrokerId, CollectTree, PartitionId, TopicId};
use coordinator::{
    api::{ShareGroupDescribe, ShareGroupDescription, ShareMemberDescription},
    share_records::SharedTopic,
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    ErrorCode, Problem,
    groups::{AssignedTopic, GroupMember, GroupOffset},
};
use kafka_client::TopicPartition;
use tokio::time::Instant;

use super::requests::call_group;
use crate::{context::Context, forward::not_available};

/// Number of partitions whose state is requested or changed at the same time.
pub(super) const CONCURRENT_REQUESTS: usize = 32;

/// How long a request waits for the brokers that own the offsets. It is shorter than the timeout of
/// a forwarded request.
pub(super) const OWNER_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the members of a share group and the partitions that it has consumed.
pub(super) async fn load_share_group(
    context: &Context,
    group_id: &str,
) -> Result<ShareGroupDescription, Problem> {
    let mut group = call_group(context, group_id, ShareGroupDescribe { group_id: group_id.into() }).await?;
    for topic in &mut group.topics {
        topic.name = context.image.current_name(topic.topic_id, &topic.name);
    }
    Ok(group)
}

/// Returns the progress of a share group in these partitions. The offset is the first one that is
/// not acknowledged. It is absent if the group has not started or if the progress is unknown. Waits
/// until `deadline` for the brokers that own the offsets.
pub(super) async fn progress(
    context: &Context,
    group_id: &str,
    topics: &[SharedTopic],
    deadline: Instant,
) -> Vec<GroupOffset> {
    let load = stream::iter(partitions(context, topics)).map(|(topic, topic_id, partition)| async move {
        let id = PartitionId(partition);
        let progress = context.shares.share_progress(group_id, topic_id, id, deadline).await;
        let progress = progress.ok().flatten().filter(|progress| progress.start.is_some());
        GroupOffset {
            topic,
            partition,
            offset: progress.and_then(|progress| progress.start).map(|start| start.0),
            acknowledged: progress.map(|progress| progress.finished),
            ..GroupOffset::default()
        }
    });
    load.buffered(CONCURRENT_REQUESTS).collect().await
}

/// Returns the offsets at which a share group continues.
///
/// # Errors
/// Returns COORDINATOR_NOT_AVAILABLE if a broker that owns some of the offsets does not respond.
pub(super) async fn next_offsets(
    context: &Context,
    group_id: &str,
    topics: &[SharedTopic],
) -> Result<BTreeMap<TopicPartition, i64>, Problem> {
    let load = stream::iter(partitions(context, topics)).map(|(topic, topic_id, partition)| async move {
        let id = PartitionId(partition);
        let progress = context.shares.share_progress(group_id, topic_id, id, Instant::now()).await;
        let progress = progress.map_err(|code| {
            not_available(format!("the offsets of group `{group_id}` are not available: {code}"))
        })?;
        let start = progress.and_then(|progress| progress.start);
        Ok::<_, Problem>(start.map(|start| (TopicPartition::new(topic, id), start.0)))
    });
    let loaded: Vec<Option<(TopicPartition, i64)>> = load.buffered(CONCURRENT_REQUESTS).try_collect().await?;
    Ok(loaded.into_iter().flatten().collect_tree())
}

/// Checks that a reset or deletion of these partitions' states loses no dead letter.
pub(super) async fn check_no_pending_letters(
    context: &Context,
    group_id: &str,
    topics: &[SharedTopic],
    deadline: Instant,
) -> Result<(), Problem> {
    let checked = context.shares.check_no_pending_letters(group_id, topics, deadline).await;
    checked.map_err(|(code, detail)| match code {
        kafka_wire::ErrorCode::NON_EMPTY_GROUP => {
            Problem::new(ErrorCode::DeadLettersPending, detail).with("groupId", group_id)
        }
        _ => not_available(detail),
    })
}

/// Omits the progress that is kept for a deleted topic whose name is in use again.
pub(super) fn partitions(context: &Context, topics: &[SharedTopic]) -> Vec<(String, TopicId, i32)> {
    let mut partitions = Vec::new();
    for topic in topics {
        let name = context.image.current_name(topic.topic_id, &topic.name);
        if context.image.is_name_reused(name.as_str(), topic.topic_id) {
            continue;
        }
        let ids = topic.partitions.iter();
        partitions.extend(ids.map(|id| (name.to_string(), topic.topic_id, *id)));
    }
    partitions
}

/// Returns the leaders of these partitions.
pub(super) fn find_leaders<'a>(
    context: &Context,
    offsets: impl Iterator<Item = &'a GroupOffset>,
) -> BTreeSet<BrokerId> {
    context.image.read(|state| {
        let leader = |offset: &GroupOffset| {
            state.topic(&offset.topic)?.partitions.get(usize::try_from(offset.partition).ok()?)?.leader
        };
        offsets.filter_map(leader).collect_tree()
    })
}

/// Converts the members of a share group. Omits topics that the user may not see.
pub(super) fn to_members(
    context: &Context,
    members: Vec<ShareMemberDescription>,
    permissions: &Permissions,
) -> Vec<GroupMember> {
    let members = members.into_iter().map(|member| {
        let mut assigned: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic in member.assignment {
            let name = context
                .image
                .read(|state| state.topic_by_id(topic.topic_id).map(|topic| topic.topic_name.to_string()));
            if let Some(name) = name.filter(|name| permissions.sees(ResourceType::Topic, name)) {
                assigned.entry(name).or_default().extend(topic.partitions);
            }
        }
        GroupMember {
            member_id: member.member_id.as_str().to_owned(),
            instance_id: None,
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assigned
                .into_iter()
                .map(|(topic, partitions)| AssignedTopic { topic, partitions })
                .collect(),
            streams: None,
        }
    });
    members.collect()
}
