//! `GET /api/v1/groups`: lists all groups in the cluster.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use auth::Permissions;
use axum::{Json, extract::State, http::HeaderMap};
use common::{BrokerId, pool::Owner, topic_name::CONSUMER_OFFSETS_TOPIC};
use coordinator::api::{ListGroups, ListedGroup};
use futures_util::future::try_join_all;
use http_api::{
    ErrorCode, Problem,
    groups::{GroupListEntry, GroupSummary, GroupsQuery},
    headers, paths,
};
use http_server::{ProblemResponse, QueryParams};
use metadata_client::api;
use runtime::budget::KeyedSemaphore;
use tokio::{sync::Semaphore, time::Instant};

use super::{requests::requester, total_lag};
use crate::{context::Context, forward};

/// How long to retry while a coordinator changes or loads its state. `dmq cluster status` waits 5 s
/// for the list.
const RETRY_TIME: Duration = Duration::from_secs(3);

/// The number of lists that one user can have in progress, and that of all lists with lag.
const CONCURRENT_LISTS: u16 = 4;

/// If the groups in a list have more memory than this, each user gets one list at a time.
const LARGE_LIST_BYTES: usize = 1 << 20;

/// Limits the lists of groups in progress, because each has a copy of all group ids.
#[derive(Debug)]
pub struct ListLimits {
    /// Forwarded requests count separately, because the lists of other brokers wait for them.
    of_users: KeyedSemaphore<(Owner, bool)>,
    /// Whether a list has been large, without and with forwarding.
    was_large: [AtomicBool; 2],
    /// A list with lag also has a copy of all offsets.
    pub(super) with_lag: Semaphore,
}

impl Default for ListLimits {
    fn default() -> Self {
        Self {
            of_users: KeyedSemaphore::new(CONCURRENT_LISTS),
            was_large: Default::default(),
            with_lag: Semaphore::new(CONCURRENT_LISTS.into()),
        }
    }
}

/// List groups
///
/// Groups are sorted by id. Groups that the user may not see are omitted. The request fails if a
/// coordinator is not available. With `?lag=true`, it can take several seconds to query the leaders
/// of all partitions. Unknown values are omitted. Read long lists in pages, with `limit` and
/// `after`.
#[utoipa::path(
    get,
    path = paths::GROUPS,
    tag = "groups",
    operation_id = "listGroups",
    params(GroupsQuery),
    responses(
        (status = 200, body = Vec<GroupListEntry>),
        (status = 503, description = "A coordinator is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<GroupsQuery>,
    permissions: Permissions,
    request_headers: HeaderMap,
) -> Result<Json<Vec<GroupListEntry>>, ProblemResponse> {
    // The broker that forwarded the request is responsible for retrying it.
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    let retry_time = if is_forwarded { Duration::ZERO } else { RETRY_TIME };
    let ListLimits { of_users, was_large: [of_all, of_own], .. } = &context.group_lists;
    let was_large = if is_forwarded { of_own } else { of_all };
    let permits = if was_large.load(Ordering::Relaxed) { CONCURRENT_LISTS } else { 1 };
    let _permits = of_users.acquire((requester().owner, is_forwarded), permits).await;
    let attempt = || find_groups(&context, &query, &permissions, &request_headers);
    let mut groups = forward::retry_until(Instant::now() + retry_time, attempt).await?;
    let bytes: usize = groups.iter().map(|group| size_of_val(group) + group.summary.group_id.len()).sum();
    // A short list of a user with few permissions must not reset this for all others.
    was_large.fetch_or(bytes > LARGE_LIST_BYTES, Ordering::Relaxed);
    keep_page(&mut groups, &query, &permissions);
    Ok(Json(groups))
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
    context: &Context,
    query: &GroupsQuery,
    permissions: &Permissions,
    request_headers: &HeaderMap,
) -> Result<Vec<GroupListEntry>, Problem> {
    forward::check_metadata(context)?;
    let broker_id = context.broker_id;
    let coordinators = if request_headers.contains_key(headers::FORWARDED_BY) {
        BTreeSet::from([broker_id])
    } else {
        let mut all = context.groups.topic().coordinators();
        all.retain(|id| !query.local || *id == broker_id);
        all
    };
    let lists = coordinators.into_iter().map(|id| async move {
        if id == broker_id {
            list_local(context, query, permissions).await
        } else {
            list_remote(context, id, query, request_headers).await
        }
    });
    Ok(try_join_all(lists).await?.into_iter().flatten().collect())
}

async fn list_local(
    context: &Context,
    query: &GroupsQuery,
    permissions: &Permissions,
) -> Result<Vec<GroupListEntry>, Problem> {
    let groups = context.groups.call_all(requester(), &ListGroups::default()).await;
    let groups = groups.map_err(|error| {
        let problem = Problem::new(ErrorCode::CoordinatorNotAvailable, error.to_string());
        forward::add_load_error(context, None, problem)
    })?;
    // A suspended coordinator does not reply. Its groups must not appear to be deleted.
    if query.local && groups.len() < led_partitions(context) {
        let detail = "a coordinator on this broker is suspended, because its partition accepts no records";
        return Err(Problem::new(ErrorCode::CoordinatorNotAvailable, detail));
    }
    let entry = |group: ListedGroup| GroupListEntry {
        summary: GroupSummary {
            group_id: group.group_id.as_str().to_owned(),
            group_type: group.group_type.as_str().to_owned(),
            state: group.state.as_str().to_owned(),
            protocol_type: group.protocol_type,
            coordinator_id: context.broker_id,
        },
        members: None,
        lag: None,
        lag_ms: None,
        topics: Vec::new(),
    };
    let mut groups: Vec<GroupListEntry> = groups.into_iter().flatten().map(entry).collect();
    if query.lag {
        keep_page(&mut groups, query, permissions);
        total_lag::fill_in(context, permissions, query.topics, &mut groups).await;
    }
    Ok(groups)
}

/// Counts the partitions of `__consumer_offsets` that this broker leads according to the metadata.
fn led_partitions(context: &Context) -> usize {
    context.image.read(|state| {
        let Some(topic) = state.topic(CONSUMER_OFFSETS_TOPIC) else { return 0 };
        topic.partitions.iter().filter(|partition| partition.leader == Some(context.broker_id)).count()
    })
}

async fn list_remote(
    context: &Context,
    coordinator: BrokerId,
    query: &GroupsQuery,
    request_headers: &HeaderMap,
) -> Result<Vec<GroupListEntry>, Problem> {
    let call = api::groups(query);
    let reply = forward::get(context, coordinator, &call.path, request_headers).await?;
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
