//! Describes a group with its members, offsets and lag.

use std::{collections::BTreeMap, time::Duration};

use access::ResourceType;
use auth::Permissions;
use coordinator::{
    GroupType,
    api::{DescribeGroup, FetchedTopic, GroupDescription, ListDepartures},
};
use explain::groups::GroupEvidence;
use http_api::{
    Problem,
    group_reading::FinishedRecords,
    groups::{Departure, GroupInfo, GroupMember, GroupOffset, GroupSummary, MemberSilence},
};
use runtime::clock;
use shares::{
    finished::finished_records,
    share_offsets::{self, find_blocking_reason},
};
use tokio::time::Instant;

use crate::{
    lag::{evidence, lag_table, workers},
    members::{to_members, to_share_members},
    requests::{call_group, load_group, load_share_group},
    service::GroupService,
    state_text, streams,
};

/// Maximum number of partitions for which the time lag is exact. Very large groups report a lower
/// bound for the remaining partitions.
const TIME_LAG_PARTITIONS_MAX: usize = 1_000;

/// How long to wait for the offsets of a share group. On timeout, its lag is unknown.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Clients send a heartbeat every 3 s by default.
const SILENCE_MS_MIN: i64 = 15_000;

/// Replaces the reason why dead letters are blocked, which can name any topic of the group.
const REASON_HIDDEN: &str = "the reason is shown only to users with Describe on all topics of the group";

/// Describes a group that this broker coordinates. Omits topics that the user may not see.
pub async fn describe_group(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
) -> Result<GroupInfo, Problem> {
    let (mut info, evidence) = inspect_group(service, permissions, group_id).await?;
    let blocked = if info.summary.group_type == GroupType::Share.as_str() {
        find_blocking_reason(&service.shares, &service.records.peers, group_id, &info.offsets).await
    } else {
        None
    };
    info.explanation = Some(match blocked {
        Some(reason) if sees_all_topics(service, permissions, group_id).await => {
            explain::groups::explain_blocked(group_id, &reason)
        }
        Some(_) => explain::groups::explain_blocked(group_id, REASON_HIDDEN),
        None => explain::groups::explain(&info, &evidence, clock::unix_ms()),
    });
    Ok(info)
}

/// Returns the description of a group without an explanation, and the evidence for one.
pub(crate) async fn inspect_group(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
) -> Result<(GroupInfo, GroupEvidence), Problem> {
    let (group, mut offsets) = load_group(service, group_id).await?;
    offsets.retain(|topic| permissions.sees(ResourceType::Topic, topic.name.as_str()));
    let deadline = Instant::now() + PROGRESS_TIMEOUT;
    let progress = load_progress(service, permissions, group_id, &group, offsets, deadline);
    let (mut members, offsets) = progress.await?;
    let statuses = if group.group_type == GroupType::Streams {
        streams::load_details(service, permissions, group_id, &mut members).await?
    } else {
        Vec::new()
    };
    let (departures, silences) =
        call_group(service, group_id, ListDepartures { group_id: group_id.into() }).await?;
    for (id, for_ms, timeout_ms) in silences.into_iter().filter(|(_, ms, _)| *ms >= SILENCE_MS_MIN) {
        let silence = MemberSilence {
            for_ms: for_ms.unsigned_abs(),
            session_timeout_ms: timeout_ms.unsigned_abs().into(),
        };
        members.iter_mut().filter(|it| it.member_id == id.as_str()).for_each(|it| it.silence = Some(silence));
    }
    let departures = departures.into_iter().map(to_departure).collect();
    let info = GroupInfo { statuses, departures, ..info(service, group_id, group, members, offsets).await };
    let evidence = evidence::collect(service, permissions, &info).await;
    Ok((info, evidence))
}

fn to_departure(departure: coordinator::Departure) -> Departure {
    let coordinator::Departure { client_id, reason, ago_ms, stayed_ms, rebalance_timeout_ms } = departure;
    Departure {
        client_id,
        reason,
        ago_ms,
        stayed_ms,
        poll_interval_ms: rebalance_timeout_ms.unsigned_abs().into(),
    }
}

/// Returns the members of a group that this broker coordinates, and its partitions, with the lag
/// not yet filled in. Omits topics that the user may not see. Waits until `deadline` for a share
/// group's offsets.
async fn load_progress(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
    group: &GroupDescription,
    committed: Vec<FetchedTopic>,
    deadline: Instant,
) -> Result<(Vec<GroupMember>, Vec<GroupOffset>), Problem> {
    if group.group_type != GroupType::Share {
        let members = to_members(group.members.clone(), permissions);
        let offsets = merge_partitions(committed, &members);
        return Ok((members, offsets));
    }
    let mut shared = load_share_group(service, group_id).await?;
    shared.topics.retain(|topic| permissions.sees(ResourceType::Topic, topic.name.as_str()));
    let offsets = share_offsets::progress(&service.shares, group_id, &shared.topics, deadline).await;
    Ok((to_share_members(service, shared.members, permissions), offsets))
}

async fn info(
    service: &GroupService,
    group_id: &str,
    group: GroupDescription,
    members: Vec<GroupMember>,
    mut offsets: Vec<GroupOffset>,
) -> GroupInfo {
    let state_text = state_text::describe(&group);
    lag_table::fill_in(service, &mut offsets, TIME_LAG_PARTITIONS_MAX).await;
    let is_shared = group.group_type == GroupType::Share;
    let workers = if is_shared { workers::measure(service, group_id, &offsets).await } else { None };
    GroupInfo {
        summary: GroupSummary {
            group_id: group_id.to_owned(),
            group_type: group.group_type.as_str().to_owned(),
            state: group.state.as_str().to_owned(),
            protocol_type: group.protocol_type,
            coordinator_id: service.broker_id,
        },
        state_text,
        state_ms: group.state_age_ms.max(0).unsigned_abs(),
        protocol: group.protocol_name,
        generation: group.generation_id,
        leader: group.leader.map(|id| id.as_str().to_owned()),
        members,
        lag: offsets.iter().filter_map(|offset| offset.lag).sum(),
        offsets,
        workers,
        statuses: Vec::new(),
        departures: Vec::new(),
        explanation: None,
    }
}

/// Whether the user may see each topic that a share group reads.
async fn sees_all_topics(service: &GroupService, permissions: &Permissions, group_id: &str) -> bool {
    permissions.is_unlimited()
        || load_share_group(service, group_id).await.is_ok_and(|group| {
            let mut names = group.topics.iter().map(|it| service.image.current_name(it.topic_id, &it.name));
            names.all(|name| permissions.sees(ResourceType::Topic, name.as_str()))
        })
}

/// Merges committed offsets and assignments into one list of partitions, in order.
fn merge_partitions(committed: Vec<FetchedTopic>, members: &[GroupMember]) -> Vec<GroupOffset> {
    let mut partitions: BTreeMap<(String, i32), GroupOffset> = BTreeMap::new();
    let new_offset =
        |topic: &str, partition| GroupOffset { topic: topic.to_owned(), partition, ..GroupOffset::default() };
    for topic in committed {
        for fetched in topic.partitions {
            let Ok(Some(value)) = fetched.result else { continue };
            let name = topic.name.as_str();
            let offset = partitions
                .entry((name.to_owned(), fetched.partition))
                .or_insert_with(|| new_offset(name, fetched.partition));
            offset.offset = Some(value.offset.0);
            offset.metadata = value.metadata;
            offset.committed_at = Some(value.commit_timestamp_ms);
            offset.unchanged_since = fetched.unchanged_since_ms;
            if value.skipped.count > 0 {
                (offset.skipped, offset.skipped_at) = (Some(value.skipped.count), Some(value.skipped.at_ms));
            }
        }
    }
    for member in members {
        for topic in &member.assignment {
            for partition in &topic.partitions {
                let offset = partitions
                    .entry((topic.topic.clone(), *partition))
                    .or_insert_with(|| new_offset(&topic.topic, *partition));
                offset.member_id = Some(member.member_id.clone());
            }
        }
    }
    partitions.into_values().collect()
}

/// Returns the finished records of a group that this broker coordinates.
pub async fn list_finished_records(
    service: &GroupService,
    group_id: &str,
) -> Result<Vec<FinishedRecords>, Problem> {
    let group = call_group(service, group_id, DescribeGroup { group_id: group_id.into() }).await?;
    if group.group_type != GroupType::Share {
        return Ok(Vec::new());
    }
    finished_records(&service.shares, group_id, &load_share_group(service, group_id).await?.topics).await
}
