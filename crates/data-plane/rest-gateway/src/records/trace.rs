//! `GET /api/v1/topics/{topic}/partitions/{p}/records/{offset}/trace`: returns the client that
//! wrote a record, and when each replica confirmed it.
//!
//! The partition leader serves the request. Other brokers forward it once.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Uri},
    response::{IntoResponse as _, Response},
};
use common::{Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem, headers,
    records::{ClientInfo, RecordTrace, ReplicaConfirmation},
};
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use record_service::{RecordService, clients::ClientIdentity, problems};
use replica_manager::PartitionError;

use super::read::forward;
use crate::context::Context;

/// Find the client that wrote a record
///
/// Also returns when each replica confirmed the record. Leaders keep this information only for
/// recent batches and lose it when they restart.
#[utoipa::path(
    get,
    path = http_api::paths::RECORD_TRACE,
    tag = "records",
    operation_id = "traceRecord",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("partition" = i32, Path, description = "The partition"),
        ("offset" = i64, Path, description = "The offset of the record"),
    ),
    responses(
        (status = 200, description = "The client that wrote the record", body = RecordTrace),
        (status = 404, description = "The topic or partition does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 410, description = "The leader does not know the client", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The partition has no leader, or it does not respond", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn trace(
    State(context): State<Arc<Context>>,
    PathParams((topic, partition, offset)): PathParams<(String, PartitionId, Offset)>,
    _: NoQueryParams,
    uri: Uri,
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let gateway = &context.records;
    let topic = gateway.topic(&topic).await?;
    let leader = RecordService::leader(&topic, partition)?;
    if leader == gateway.broker_id {
        return Ok(Json(trace_local(&context, &topic, partition, offset)?).into_response());
    }
    if request_headers.contains_key(headers::FORWARDED_BY) {
        let detail = format!(
            "broker {leader} leads {}-{partition}, not broker {}",
            topic.topic_name, gateway.broker_id
        );
        return Err(Problem::new(ErrorCode::LeaderNotAvailable, detail).with("brokerId", leader.0).into());
    }
    Ok(forward(gateway, leader, &uri, &request_headers, 0).await?)
}

/// Converts a client identity to its API representation.
pub(crate) fn describe_client(writer: &ClientIdentity) -> ClientInfo {
    ClientInfo {
        client_id: writer.client_id.clone(),
        host: writer.address.to_string(),
        user: writer.user.clone(),
        software: writer.software.as_ref().map(ToString::to_string),
    }
}

fn trace_local(
    context: &Context,
    topic: &Topic,
    partition: PartitionId,
    offset: Offset,
) -> Result<RecordTrace, Problem> {
    let name = topic.topic_name.as_str();
    let problem = |error: PartitionError| problems::from_partition_error(&error, name, partition);
    let replica = context.records.partitions.get_by_id(topic.topic_id, partition);
    let replica = replica.ok_or_else(|| problem(PartitionError::Unknown))?;
    let Some(batch) = context.activity.trace(&replica, offset).map_err(problem)? else {
        let detail = format!(
            "broker {} does not know who wrote offset {offset} of {name}-{partition}: a broker tracks \
             only the most recent batches since it started",
            context.broker_id,
        );
        return Err(Problem::new(ErrorCode::TraceGone, detail)
            .with("topicName", name)
            .with("partition", partition.0)
            .with("offset", offset.0));
    };
    let times = replica.services().confirmations().find(replica.name(), offset, batch.arrived);
    let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let confirmed = times.confirmed.into_iter();
    let confirmed = confirmed.map(|(broker_id, time)| ReplicaConfirmation { broker_id, after_us: us(time) });
    Ok(RecordTrace {
        producer: describe_client(&batch.writer),
        received_at: batch.received_at_ms,
        broker_id: context.broker_id,
        leader_epoch: batch.leader_epoch,
        confirmed_by: confirmed.collect(),
        committed_after_us: times.committed.map(us),
    })
}
