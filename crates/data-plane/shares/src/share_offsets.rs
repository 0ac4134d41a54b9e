//! The progress of share groups, in the same form as that of consumer groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{BrokerId, CollectTree, PartitionId, TopicId};
use coordinator::share_records::SharedTopic;
use coordinator_runtime::routing::not_available;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{ErrorCode, Problem, groups::GroupOffset, routes};
use kafka_client::TopicPartition;
use record_service::Peers;
use tokio::time::Instant;

use crate::ShareManager;

/// Number of partitions whose state is requested or changed at the same time.
pub const CONCURRENT_REQUESTS: usize = 32;

/// How long a request waits for the brokers that own the offsets. It is shorter than the timeout of
/// a forwarded request.
pub const OWNER_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the progress of a share group in these partitions. The offset is the first one that is
/// not acknowledged. It is absent if the group has not started or if the progress is unknown. Waits
/// until `deadline` for the brokers that own the offsets.
pub async fn progress(
    shares: &ShareManager,
    group_id: &str,
    topics: &[SharedTopic],
    deadline: Instant,
) -> Vec<GroupOffset> {
    let load = stream::iter(partitions(shares, topics)).map(|(topic, topic_id, partition)| async move {
        let id = PartitionId(partition);
        let progress = shares.share_progress(group_id, topic_id, id, deadline).await;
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
pub async fn next_offsets(
    shares: &ShareManager,
    group_id: &str,
    topics: &[SharedTopic],
) -> Result<BTreeMap<TopicPartition, i64>, Problem> {
    let load = stream::iter(partitions(shares, topics)).map(|(topic, topic_id, partition)| async move {
        let id = PartitionId(partition);
        let progress = shares.share_progress(group_id, topic_id, id, Instant::now()).await;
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
pub async fn check_no_pending_letters(
    shares: &ShareManager,
    group_id: &str,
    topics: &[SharedTopic],
    deadline: Instant,
) -> Result<(), Problem> {
    let checked = shares.check_no_pending_letters(group_id, topics, deadline).await;
    checked.map_err(|(code, detail)| match code {
        kafka_wire::ErrorCode::NON_EMPTY_GROUP => {
            Problem::new(ErrorCode::DeadLettersPending, detail).with("groupId", group_id)
        }
        _ => not_available(detail),
    })
}

/// Omits the progress that is kept for a deleted topic whose name is in use again.
pub(crate) fn partitions(shares: &ShareManager, topics: &[SharedTopic]) -> Vec<(String, TopicId, i32)> {
    let mut partitions = Vec::new();
    for topic in topics {
        let name = shares.image.current_name(topic.topic_id, &topic.name);
        if shares.image.is_name_reused(name.as_str(), topic.topic_id) {
            continue;
        }
        let ids = topic.partitions.iter();
        partitions.extend(ids.map(|id| (name.to_string(), topic.topic_id, *id)));
    }
    partitions
}

/// Returns the leaders of these partitions.
pub fn find_leaders<'a>(
    shares: &ShareManager,
    offsets: impl Iterator<Item = &'a GroupOffset>,
) -> BTreeSet<BrokerId> {
    shares.image.read(|state| {
        let leader = |offset: &GroupOffset| {
            state.topic(&offset.topic)?.partitions.get(usize::try_from(offset.partition).ok()?)?.leader
        };
        offsets.filter_map(leader).collect_tree()
    })
}

/// Returns a reason why a share group's dead letters are not written. Pending ones count as lag.
pub async fn find_blocking_reason(
    shares: &ShareManager,
    peers: &Peers,
    group_id: &str,
    offsets: &[GroupOffset],
) -> Option<String> {
    if let Some(reason) = shares.blocked_groups().remove(group_id) {
        return Some(reason);
    }
    let leaders = find_leaders(shares, offsets.iter().filter(|offset| offset.lag > Some(0)));
    let (responses, _) =
        peers.ask_all::<BTreeMap<String, String>>(leaders, routes::LIST_BLOCKED_GROUPS.path).await;
    responses.into_iter().find_map(|(_, mut reasons)| reasons.remove(group_id))
}
