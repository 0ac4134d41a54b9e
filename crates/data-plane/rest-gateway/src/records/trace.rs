//! `GET /api/v1/topics/{topic}/partitions/{p}/records/{offset}/trace`: returns the client that
//! wrote a record, and when each replica confirmed it.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Uri},
    response::{IntoResponse as _, Response},
};
use common::{Offset, PartitionId};
use http_api::{ErrorCode, Problem, headers};
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use record_service::{RecordService, record_trace::trace_local};

use super::read::forward;
use crate::context::Context;

/// Handles `TRACE_RECORD`.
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
        return Ok(Json(trace_local(gateway, &context.activity, &topic, partition, offset)?).into_response());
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
