//! Lists the groups of all coordinators.

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use auth::Permissions;
use common::{BrokerId, topic_name::CONSUMER_OFFSETS_TOPIC};
use coordinator::api::{ListGroups, ListedGroup};
use coordinator_runtime::routing::{COORDINATOR_TIMEOUT, check_metadata, retry_until};
use futures_util::future::try_join_all;
use http::{HeaderMap, Method};
use http_api::{
    ErrorCode, Problem,
    groups::{GroupListEntry, GroupSummary, GroupsQuery},
    headers,
};
use metadata_client::api;
use record_service::{Peers, problems};
use tokio::time::Instant;

use crate::{
    lag::total_lag,
    list_limits::{CONCURRENT_LISTS, ListLimits},
    requests::{add_load_error, requester},
    service::GroupService,
};

/// How long to retry while a coordinator changes or loads its state. `dmq cluster status` waits 5 s
/// for the list.
const RETRY_TIME: Duration = Duration::from_secs(3);

/// If the groups in a list have more memory than this, each user gets one list at a time.
const LARGE_LIST_BYTES: usize = 1 << 20;

/// Returns the requested page of the groups that the user may see.
pub async fn list_groups(
    service: &GroupService,
    query: &GroupsQuery,
    permissions: &Permissions,
    request_headers: &HeaderMap,
) -> Result<Vec<GroupListEntry>, Problem> {
    // The broker that forwarded the request is responsible for retrying it.
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    let retry_time = if is_forwarded { Duration::ZERO } else { RETRY_TIME };
    let ListLimits { of_users, was_large: [of_all, of_own], .. } = &service.group_lists;
    let was_large = if is_forwarded { of_own } else { of_all };
    let permits = if was_large.load(Ordering::Relaxed) { CONCURRENT_LISTS } else { 1 };
    let _permits = of_users.acquire((requester().owner, is_forwarded), permits).await;
    let attempt = || find_groups(service, query, permissions, request_headers);
    let mut groups = retry_until(Instant::now() + retry_time, attempt).await?;
    let bytes: usize = groups.iter().map(|group| size_of_val(group) + group.summary.group_id.len()).sum();
    // A short list of a user with few permissions must not reset this for all others.
    was_large.fetch_or(bytes > LARGE_LIST_BYTES, Ordering::Relaxed);
    keep_page(&mut groups, query, permissions);
    Ok(groups)
}

/// Sorts the groups, and keeps the visible ones that belong to the requested page.
fn keep_page(groups: &mut Vec<GroupListEntry>, query: &GroupsQuery, permissions: &Permissions) {
    groups.retain(|group| {
        let id = &group.summary.group_id;
        query.after.as_ref().is_none_or(|after| id > after) && permissions.sees_group(id)
    });
    groups.sort_by(|one, other| one.summary.group_id.cmp(&other.summary.group_id));
    groups.truncate(query.limit.unwrap_or(usize::MAX));
}

/// Returns the groups of all coordinators, or only those of this broker if another broker has
/// forwarded the request.
async fn find_groups(
    service: &GroupService,
    query: &GroupsQuery,
    permissions: &Permissions,
    request_headers: &HeaderMap,
) -> Result<Vec<GroupListEntry>, Problem> {
    check_metadata(&service.image)?;
    let broker_id = service.broker_id;
    let coordinators = if request_headers.contains_key(headers::FORWARDED_BY) {
        BTreeSet::from([broker_id])
    } else {
        let mut all = service.groups.topic().coordinators();
        all.retain(|id| !query.local || *id == broker_id);
        all
    };
    let lists = coordinators.into_iter().map(|id| async move {
        if id == broker_id {
            list_local(service, query, permissions).await
        } else {
            list_remote(service, id, query, request_headers).await
        }
    });
    Ok(try_join_all(lists).await?.into_iter().flatten().collect())
}

async fn list_local(
    service: &GroupService,
    query: &GroupsQuery,
    permissions: &Permissions,
) -> Result<Vec<GroupListEntry>, Problem> {
    let groups = service.groups.call_all(requester(), &ListGroups::default()).await;
    let groups = groups.map_err(|error| {
        let problem = Problem::new(ErrorCode::CoordinatorNotAvailable, error.to_string());
        add_load_error(service, None, problem)
    })?;
    // A suspended coordinator does not reply. Its groups must not appear to be deleted.
    if query.local && groups.len() < led_partitions(service) {
        let detail = "a coordinator on this broker is suspended, because its partition accepts no records";
        return Err(Problem::new(ErrorCode::CoordinatorNotAvailable, detail));
    }
    let entry = |group: ListedGroup| GroupListEntry {
        summary: GroupSummary {
            group_id: group.group_id.as_str().to_owned(),
            group_type: group.group_type.as_str().to_owned(),
            state: group.state.as_str().to_owned(),
            protocol_type: group.protocol_type,
            coordinator_id: service.broker_id,
        },
        members: None,
        lag: None,
        lag_ms: None,
        topics: Vec::new(),
    };
    let mut groups: Vec<GroupListEntry> = groups.into_iter().flatten().map(entry).collect();
    if query.lag {
        keep_page(&mut groups, query, permissions);
        total_lag::fill_in(service, permissions, query.topics, &mut groups).await;
    }
    Ok(groups)
}

/// Counts the partitions of `__consumer_offsets` that this broker leads according to the metadata.
fn led_partitions(service: &GroupService) -> usize {
    service.image.read(|state| {
        let Some(topic) = state.topic(CONSUMER_OFFSETS_TOPIC) else { return 0 };
        topic.partitions.iter().filter(|partition| partition.leader == Some(service.broker_id)).count()
    })
}

async fn list_remote(
    service: &GroupService,
    coordinator: BrokerId,
    query: &GroupsQuery,
    request_headers: &HeaderMap,
) -> Result<Vec<GroupListEntry>, Problem> {
    let call = api::groups(query);
    let request = Peers::request(Method::GET, &call.path, request_headers).timeout(COORDINATOR_TIMEOUT);
    let reply = service.records.peers.send(coordinator, request).await;
    let reply = reply
        .map_err(|error| problems::no_response(ErrorCode::CoordinatorNotAvailable, coordinator, &error))?;
    if reply.status.is_success() {
        let invalid = |error| {
            Problem::new(
                ErrorCode::Internal,
                format!("broker {coordinator} sent an invalid response: {error}"),
            )
        };
        return reply.json().map_err(invalid);
    }
    let failed = || {
        Problem::new(
            ErrorCode::CoordinatorNotAvailable,
            format!("cannot list the groups on broker {coordinator}"),
        )
    };
    Err(reply.json().unwrap_or_else(|_| failed()))
}
