//! Quotas of REST clients. They share their buckets with the Kafka clients of the same user.
//!
//! If a quota is exhausted, requests are refused with 429 and `Retry-After`. Bodies of unbounded
//! size, such as streams and bulk requests, are throttled to the quota. Forwarded requests count
//! only at the first broker.
//!
//! A connection counts against `connection_creation_rate` with its first request for data. Health
//! checks, metrics and the requests of nodes therefore never do.

use std::{sync::Arc, time::Duration};

use access::quota::QuotaKey;
use auth::{
    ClientSession,
    quotas::{BROKER_CLIENT_IDS, exhausted},
};
use axum::{
    extract::{MatchedPath, Request, State},
    http::{HeaderValue, Method, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http_api::{headers, paths, schemas::paths::is_registry_path};
use http_server::{ProblemResponse, kv_quota_keys, run_within_quotas};
use runtime::{
    budget::Class,
    connections::{begin_rating, current_client},
};

use super::context::Context;

/// Returns the quotas that apply to a route.
fn quota_keys(path: &str, method: &Method) -> &'static [QuotaKey] {
    match path {
        // The responses contain the bodies of the jobs.
        paths::JOBS | paths::JOB if method.is_safe() => {
            &[QuotaKey::RequestPercentage, QuotaKey::ConsumerByteRate]
        }
        paths::RECORDS | paths::TRANSACTIONS | paths::JOBS | paths::JOB => {
            &[QuotaKey::RequestPercentage, QuotaKey::ProducerByteRate]
        }
        paths::PARTITION_RECORDS
        | paths::STREAM
        | paths::GROUP_POLL
        | paths::GROUP_PARTITIONS
        | paths::GROUP_DEAD
        | paths::TAKE_JOBS
        | paths::JOB_BODY => &[QuotaKey::RequestPercentage, QuotaKey::ConsumerByteRate],
        paths::CONNECTIONS
        | paths::RECORD_TRACE
        | paths::WRITERS
        | paths::GROUPS
        | paths::GROUP
        | paths::GROUP_OFFSETS
        | paths::GROUP_ACK
        | paths::GROUP_FINISHED
        | paths::GROUP_REDRIVE
        | paths::SHARE_STATES
        | paths::QUEUES
        | paths::QUEUE
        | paths::ACK_JOBS
        | paths::FAIL_JOBS
        | paths::REDRIVE_JOBS
        | paths::SCHEDULES
        | paths::SCHEDULE => &[QuotaKey::RequestPercentage],
        // A producer that has exhausted its byte rate must still get its schemas.
        _ if !path.is_empty() && is_registry_path(path) => &[QuotaKey::RequestPercentage],
        _ => kv_quota_keys(path, method),
    }
}

/// A middleware that limits clients to their quotas.
pub(super) async fn limit(State(context): State<Arc<Context>>, request: Request, next: Next) -> Response {
    let path = request.extensions().get::<MatchedPath>().cloned();
    let path = path.as_ref().map_or("", MatchedPath::as_str);
    let keys = quota_keys(path, request.method());
    let Some(client) = Client::of(context, &request).filter(|_| !keys.is_empty()) else {
        return next.run(request).await;
    };
    // A client that reconnects to renew its session must not lose its locks.
    if path != paths::KV_SESSION
        && let Err(wait) = client.connect()
    {
        let problem = ProblemResponse::from(exhausted(QuotaKey::ConnectionCreationRate, wait));
        return ([(header::CONNECTION, HeaderValue::from_static("close"))], problem).into_response();
    }
    run_within_quotas(path, keys, move |key, units| client.charge(key, units), request, next).await
}

/// The client whose quota is charged for a request.
#[derive(Clone)]
struct Client {
    context: Arc<Context>,
    session: Arc<ClientSession>,
    /// Empty, unless another broker has forwarded the request.
    id: String,
}

impl Client {
    fn of(context: Arc<Context>, request: &Request) -> Option<Self> {
        let session = request.extensions().get::<Arc<ClientSession>>().cloned()?;
        let is_forwarded = request.headers().contains_key(headers::FORWARDED_BY);
        let id = if is_forwarded { BROKER_CLIENT_IDS.to_owned() } else { String::new() };
        Some(Self { context, session, id })
    }

    /// Counts the connection, unless it has been counted or belongs to an administrator.
    fn connect(&self) -> Result<(), Duration> {
        if !begin_rating() || current_client().1 == Class::Administrator {
            return Ok(());
        }
        self.context.quotas.connect(&self.session, &self.id)
    }

    fn charge(&self, key: QuotaKey, units: f64) -> Duration {
        self.context.quotas.charge(key, &self.session, &self.id, units)
    }
}
