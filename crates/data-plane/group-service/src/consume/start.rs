//! Initializes a share group. The first poll determines its start offsets.
//!
//! The coordinator creates the group. An empty group of another type is converted and resumes from
//! its committed offsets. Those are deleted only after the new offsets are stored, so that a
//! failure in between loses nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use common::{BrokerId, CollectTree, Offset, PartitionId, Topic, TopicId, pool::Requester};
use coordinator::{
    GroupState, GroupType,
    api::{ConvertToShareGroup, DeleteConvertedOffsets, OffsetFetchTopic},
    share_records::SharedTopic,
};
use coordinator_runtime::routing::{COORDINATOR_TIMEOUT, not_available};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use http_api::{
    ErrorCode, Problem,
    group_reading::{GroupPartitionsRequest, GroupStart, PollStart},
    routes,
};
use kafka_client::{IsolationLevel, TopicPartition};
use record_service::{LogBounds, Peers, problems};
use tokio::time::Instant;

use crate::{
    consume::{
        limits,
        sender::{GroupSender, to_json},
    },
    requests::{self, committed_offsets, load_group, load_share_group},
    service::GroupService,
    streams,
};

/// The timeout for the coordinator, including the time to create the share group state topic.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of partitions that are initialized concurrently.
const CONCURRENT_STARTS: usize = 32;

/// Initializes a group's offsets in the given topics. Partitions in which it has already started
/// are unaffected.
///
/// # Errors
/// Returns GROUP_NOT_EMPTY if the group is a consumer group with members, or OFFSET_OUT_OF_RANGE if
/// its offset is outside the log.
pub(crate) async fn start(
    sender: &GroupSender,
    request: &GroupStart,
    requester: Requester,
) -> Result<(), Problem> {
    let GroupSender { service, group_id, headers, .. } = sender;
    // This may be the first group in the cluster.
    requests::ensure_topic(service).await?;
    let route = requests::route(service, group_id, headers.contains_key(http_api::headers::FORWARDED_BY))?;
    let deadline = Instant::now() + START_TIMEOUT;
    let requester = &requester;
    let send = |coordinator: BrokerId| async move {
        if coordinator != service.broker_id {
            return forward(sender, coordinator, request, deadline).await;
        }
        let started = Box::pin(start_at_coordinator(service, group_id, request, requester.clone())).await;
        started
            .map_err(|problem| requests::add_load_error(service, route.topic.partition_of(group_id), problem))
    };
    route.run(deadline, send).await
}

async fn forward(
    sender: &GroupSender,
    coordinator: BrokerId,
    start: &GroupStart,
    deadline: Instant,
) -> Result<(), Problem> {
    let path = routes::LEAD_GROUP_PARTITIONS.path_with(&[&sender.group_id]);
    let wait = deadline.saturating_duration_since(Instant::now());
    let mut request =
        Peers::request(Method::POST, &path, &sender.headers).timeout(COORDINATOR_TIMEOUT + wait);
    request.body = Some(to_json(&GroupPartitionsRequest::Start(start.clone())));
    let reply = sender.service.records.peers.send(coordinator, request).await;
    let reply = reply
        .map_err(|error| problems::no_response(ErrorCode::CoordinatorNotAvailable, coordinator, &error))?;
    if reply.status.is_success() {
        return Ok(());
    }
    Err(reply.json().unwrap_or_else(|_| not_available("the coordinator sent an invalid response".to_owned())))
}

async fn start_at_coordinator(
    service: &GroupService,
    group_id: &str,
    request: &GroupStart,
    requester: Requester,
) -> Result<(), Problem> {
    let topics = find_topics(service, &request.topics)?;
    limits::check_partition_count(topics.iter().map(|topic| topic.partitions.len()).sum())?;
    let partitions = topics.iter().flat_map(|topic| {
        ids(topic).map(|id| TopicPartition::new(topic.topic_name.as_str(), PartitionId(id)))
    });
    let partitions: Vec<TopicPartition> = partitions.collect();
    let committed = match load_group(service, group_id).await {
        Ok((group, _)) if group.group_type == GroupType::Streams => {
            return Err(streams::cannot_join(group_id));
        }
        Ok((group, _)) if group.group_type != GroupType::Share && group.state != GroupState::Empty => {
            return Err(requests::not_empty(group_id));
        }
        Ok((_, committed)) => committed_offsets(committed),
        Err(problem) if problem.code == ErrorCode::UnknownGroup => BTreeMap::new(),
        Err(problem) => return Err(problem),
    };
    let bounds = service.records.log_bounds(IsolationLevel::ReadCommitted, &partitions).await;
    for partition in &partitions {
        if let (Some(offset), Some(log)) = (committed.get(partition), bounds.get(partition))
            && *offset > log.1
        {
            return Err(out_of_range(group_id, partition, *offset, *log));
        }
    }
    let shared = |topic: &Arc<Topic>| SharedTopic {
        topic_id: topic.topic_id,
        name: topic.topic_name.clone(),
        partitions: ids(topic).collect(),
        added: Vec::new(),
    };
    let convert =
        ConvertToShareGroup { group_id: group_id.into(), topics: topics.iter().map(shared).collect() };
    let committed = committed_offsets(requests::call_group_for(requester, service, group_id, convert).await?);
    let added = added_partitions(service, group_id).await?;
    start_partitions(service, group_id, &topics, &bounds, &committed, request.start, &added).await?;
    // Partitions whose leader does not respond start later.
    let has_started = |topic: &Arc<Topic>, id: &i32| {
        bounds.contains_key(&TopicPartition::new(topic.topic_name.as_str(), PartitionId(*id)))
    };
    let started = topics.iter().map(|topic| OffsetFetchTopic {
        name: topic.topic_name.clone(),
        partitions: ids(topic).filter(|id| has_started(topic, id)).collect(),
    });
    if committed.is_empty() {
        return Ok(());
    }
    let delete = DeleteConvertedOffsets { group_id: group_id.into(), topics: started.collect() };
    requests::call_group(service, group_id, delete).await
}

fn find_topics(service: &GroupService, names: &[String]) -> Result<Vec<Arc<Topic>>, Problem> {
    let find = |name: &String| {
        let found = service.image.read(|state| state.topic(name).cloned());
        found.ok_or_else(|| problems::unknown_topic(name))
    };
    names.iter().map(find).collect()
}

fn ids(topic: &Topic) -> std::ops::Range<i32> {
    0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// Returns the partitions that were added to topics after the group had started in them. The group
/// must not miss their first records.
async fn added_partitions(
    service: &GroupService,
    group_id: &str,
) -> Result<BTreeSet<(TopicId, i32)>, Problem> {
    let topics = load_share_group(service, group_id).await?.topics;
    let added = |topic: SharedTopic| topic.added.into_iter().map(move |id| (topic.topic_id, id));
    Ok(topics.into_iter().flat_map(added).collect_tree())
}

/// Stores the start offsets of all partitions whose leaders respond.
async fn start_partitions(
    service: &GroupService,
    group_id: &str,
    topics: &[Arc<Topic>],
    bounds: &LogBounds,
    committed: &BTreeMap<TopicPartition, i64>,
    start: PollStart,
    added: &BTreeSet<(TopicId, i32)>,
) -> Result<(), Problem> {
    let mut starts = Vec::new();
    for topic in topics {
        for id in ids(topic).map(PartitionId) {
            let partition = TopicPartition::new(topic.topic_name.as_str(), id);
            let Some((first, end)) = bounds.get(&partition) else { continue };
            let offset = committed.get(&partition).copied().unwrap_or_else(|| match start {
                PollStart::Latest if !added.contains(&(topic.topic_id, id.0)) => *end,
                PollStart::Latest | PollStart::Earliest => *first,
            });
            starts.push((topic.topic_id, id, Offset(offset.max(0))));
        }
    }
    let stored = stream::iter(starts).map(|(topic_id, id, offset)| async move {
        let stored =
            service.shares.start_share_group(group_id, topic_id, id, offset, &requests::requester()).await;
        stored.map_err(|code| {
            if code == kafka_wire::ErrorCode::GROUP_MAX_SIZE_REACHED {
                let detail =
                    format!("cannot start group `{group_id}`: {}", share::StateError::MemoryExhausted);
                return Problem::new(ErrorCode::Overloaded, detail);
            }
            let detail = format!("cannot store the offsets of group `{group_id}`: {code}");
            Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
        })
    });
    stored.buffer_unordered(CONCURRENT_STARTS).try_collect().await
}

/// Returns the problem for a group whose position is beyond the log end offset. Either records were
/// lost or the offset was set explicitly.
fn out_of_range(group_id: &str, partition: &TopicPartition, offset: i64, log: (i64, i64)) -> Problem {
    let TopicPartition { topic, partition } = partition;
    let (start, end) = log;
    let detail = format!(
        "group `{group_id}` is at offset {offset} of {topic}-{partition}, which has offsets {start} to \
         {end}; reset the group"
    );
    Problem::new(ErrorCode::OffsetOutOfRange, detail)
        .with("topicName", topic.clone())
        .with("partition", partition.0)
        .with("value", offset)
        .with("logStartOffset", start)
        .with("logEndOffset", end)
}
