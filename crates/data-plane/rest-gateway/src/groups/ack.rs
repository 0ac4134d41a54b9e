//! `POST /api/v1/groups/{group}/ack`: acknowledges, rejects, renews or releases polled records.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::Operation;
use auth::Permissions;
use axum::{
    Json,
    extract::{FromRequest, Request, State},
    response::{IntoResponse, Response},
};
use common::{BrokerId, PartitionId};
use futures_util::future::join_all;
use http_api::{
    ErrorCode, Problem,
    group_reading::{
        AckRefusal, AckRequest, AckResponse, GroupPartitionsRequest, POLL_RECORDS_MAX, REASON_BYTES_MAX,
        RefusedRecord, TopicPartitionOffset,
    },
    paths,
};
use http_server::{JsonBody, JsonBytesMax, NoQueryParams, PathParams, ProblemResponse};
use tokio::time::{Instant, sleep};

use super::{
    leader::lease_expired,
    lease::{Lease, LeasedPartition},
    limits::check_lease_ms,
    requests,
    sender::GroupSender,
};
use crate::{context::Context, forward::check_metadata};

/// Maximum request size in bytes. This is enough for 1,000 records from topics with long names.
const BODY_BYTES_MAX: usize = 512 * 1024;

/// How long to retry while the leader of a partition changes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Acknowledge records
///
/// Once the request succeeds, acknowledged records are never delivered again. You can acknowledge
/// records in any order and across several requests. A late acknowledgement is accepted until
/// another consumer has received the record. The request is safe to retry. `refused` lists the
/// records that were not acknowledged; a `LEASE_EXPIRED` problem has the same field.
#[utoipa::path(
    post,
    path = paths::GROUP_ACK,
    tag = "groups",
    operation_id = "ackGroup",
    params(("group" = String, Path, description = "The group's id")),
    request_body = AckRequest,
    responses(
        (status = 200, body = AckResponse),
        (status = 409, description = "The lease has expired, and other readers have the records", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "A leader is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn ack(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    mut request: Request,
) -> Result<Response, ProblemResponse> {
    requests::check_name(&group_id)?;
    request.extensions_mut().insert(JsonBytesMax(BODY_BYTES_MAX));
    let (received, body) = request.into_parts();
    let sender = GroupSender::new(context, group_id, permissions, &received);
    let request = Request::from_parts(received, body);
    let JsonBody(mut request): JsonBody<AckRequest> = JsonBody::from_request(request, &()).await?;
    check(&request)?;
    if keeps_records(&request) {
        // Finishing all records would leave none to release or extend.
        request.records.get_or_insert_default();
    }
    check_metadata(&sender.context)?;
    let lease: Lease = request.lease.parse()?;
    // Check permissions here, because the leaders trust this broker.
    for leased in &lease.partitions {
        let topic = sender.context.image.read(|state| state.topic_by_id(leased.topic_id).cloned());
        if let Some(topic) = topic {
            sender.permissions.require_topic(Operation::Read, topic.topic_name.as_str())?;
        }
    }
    Ok(Json(acknowledge(&sender, &request, lease).await?).into_response())
}

/// Whether the request releases records or extends their lease.
fn keeps_records(request: &AckRequest) -> bool {
    request.release || request.lease_ms.is_some()
}

pub(super) fn check(request: &AckRequest) -> Result<(), Problem> {
    let invalid =
        |field: &str, detail: String| Problem::new(ErrorCode::InvalidRequest, detail).with("field", field);
    if request.release && request.lease_ms.is_some() {
        let detail = "`release` and `leaseMs` cannot be combined; send only one of them".to_owned();
        return Err(invalid("release", detail));
    }
    if request.reject && request.records.is_none() && keeps_records(request) {
        let detail =
            "`reject` with `release` or `leaseMs` is ambiguous; list the rejected records in `records`";
        return Err(invalid("records", detail.to_owned()));
    }
    request.lease_ms.map_or(Ok(()), check_lease_ms)?;
    let count = request.records.as_ref().map_or(0, Vec::len);
    if count > POLL_RECORDS_MAX {
        let detail = format!("`records` has {count} items; the maximum is {POLL_RECORDS_MAX}");
        return Err(invalid("records", detail));
    }
    let length = request.error.as_ref().map_or(0, String::len);
    if length > REASON_BYTES_MAX {
        let detail = format!("`error` is {length} bytes long; the maximum is {REASON_BYTES_MAX}");
        return Err(invalid("error", detail));
    }
    if request.error.is_some() && !request.reject {
        return Err(invalid("error", "`error` can only be used with `\"reject\": true`".to_owned()));
    }
    Ok(())
}

/// Sends each leader the part of the lease that covers its partitions. Retries while leaders
/// change.
async fn acknowledge(
    sender: &GroupSender,
    request: &AckRequest,
    lease: Lease,
) -> Result<AckResponse, Problem> {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let refused = not_leased(&sender.context, &lease, request.records.as_deref().unwrap_or_default());
    let mut total = AckResponse { refused, ..AckResponse::default() };
    let id = lease.id;
    let mut remaining = lease.partitions;
    // Leases for topics that have since been deleted have no partitions.
    let mut is_expired = true;
    loop {
        let mut failed = Vec::new();
        let mut last_problem = None;
        let parts =
            by_leader(&sender.context, remaining).into_iter().map(|(leader, partitions)| async move {
                let part = Lease { id, partitions };
                (send(sender, leader, request, &part).await, part.partitions)
            });
        for (acknowledged, partitions) in join_all(parts).await {
            match acknowledged {
                Ok(response) => {
                    is_expired = false;
                    total.add(response);
                }
                Err(problem) if problem.code == ErrorCode::LeaseExpired => {
                    total.refused.extend(RefusedRecord::in_problem(&problem));
                }
                Err(problem) if problem.code == ErrorCode::LeaderUnreachable => {
                    failed.extend(partitions);
                    last_problem = Some(problem);
                }
                Err(problem) => return Err(problem),
            }
        }
        match last_problem {
            None if is_expired => return Err(lease_expired(&sender.group_id, &total.refused)),
            None => return Ok(total),
            Some(problem) if Instant::now() >= deadline => return Err(problem),
            Some(_) => sleep(RETRY_PAUSE).await,
        }
        remaining = failed;
    }
}

async fn send(
    sender: &GroupSender,
    leader: Option<BrokerId>,
    request: &AckRequest,
    lease: &Lease,
) -> Result<AckResponse, Problem> {
    let unreachable = |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail);
    let leader = leader.ok_or_else(|| unreachable("a partition has no leader".to_owned()))?;
    let request = AckRequest { lease: lease.to_string(), ..request.clone() };
    let response = sender.send(leader, &GroupPartitionsRequest::Acknowledge(request), LEADER_TIMEOUT).await?;
    serde_json::from_slice(&response)
        .map_err(|error| unreachable(format!("broker {leader} sent an invalid response: {error}")))
}

/// Returns the records in a request that are not part of the lease, including those of deleted
/// topics.
fn not_leased(context: &Context, lease: &Lease, records: &[TopicPartitionOffset]) -> Vec<RefusedRecord> {
    let mut leased: BTreeMap<(String, PartitionId), &LeasedPartition> = BTreeMap::new();
    if !records.is_empty() {
        context.image.read(|state| {
            for partition in &lease.partitions {
                if let Some(topic) = state.topic_by_id(partition.topic_id) {
                    leased.insert((topic.topic_name.to_string(), partition.partition), partition);
                }
            }
        });
    }
    let is_leased = |record: &TopicPartitionOffset| {
        let partition = leased.get(&(record.topic.clone(), record.partition));
        partition.is_some_and(|partition| partition.contains(record.offset))
    };
    let others = records.iter().filter(|record| !is_leased(record));
    let refused = others.map(|record| RefusedRecord {
        topic: record.topic.clone(),
        partition: record.partition,
        offset: record.offset,
        reason: AckRefusal::NotLeased,
    });
    refused.collect()
}

/// Groups partitions by their leaders. Omits deleted topics.
fn by_leader(
    context: &Context,
    partitions: Vec<LeasedPartition>,
) -> BTreeMap<Option<BrokerId>, Vec<LeasedPartition>> {
    let mut leaders: BTreeMap<Option<BrokerId>, Vec<LeasedPartition>> = BTreeMap::new();
    context.image.read(|state| {
        for leased in partitions {
            let Some(topic) = state.topic_by_id(leased.topic_id) else { continue };
            let index = usize::try_from(leased.partition.0).ok();
            let leader = index.and_then(|index| topic.partitions.get(index)?.leader);
            leaders.entry(leader).or_default().push(leased);
        }
    });
    leaders
}
