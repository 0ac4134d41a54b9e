//! Quotas of REST clients. They share their buckets with the Kafka clients of the same user.
//!
//! If a quota is exhausted, requests are refused with 429 and `Retry-After`. Bodies of unbounded
//! size, such as streams and bulk requests, are throttled to the quota. Forwarded requests count
//! only at the first broker.

use std::{sync::Arc, time::Duration};

use access::quota::QuotaKey;
use axum::{
    body::{Body, Bytes, HttpBody as _},
    extract::{MatchedPath, Request, State},
    http::header,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use futures_util::StreamExt as _;
use http_api::{headers, paths};
use runtime::{
    ClientSession,
    http::ProblemResponse,
    quotas::{BROKER_CLIENT_IDS, exhausted, measure, percent_of_a_thread},
};
use tokio::time::sleep;

use super::context::Context;

/// Returns the quotas that apply to a route.
fn quota_keys(path: &str, is_read: bool) -> &'static [QuotaKey] {
    match path {
        // The responses contain the bodies of the jobs.
        paths::JOBS | paths::JOB if is_read => &[QuotaKey::RequestPercentage, QuotaKey::ConsumerByteRate],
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
        _ => &[],
    }
}

/// A middleware that limits clients to their quotas.
pub(super) async fn limit(State(context): State<Arc<Context>>, request: Request, next: Next) -> Response {
    if context.kafka.quotas().limited_keys().is_empty() {
        return next.run(request).await;
    }
    let path = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let (keys, is_stream) = (quota_keys(path, request.method().is_safe()), path == paths::STREAM);
    let Some(client) = Client::of(context, &request).filter(|_| !keys.is_empty()) else {
        return next.run(request).await;
    };
    for key in keys {
        let wait = client.charge(*key, 0.0);
        if !wait.is_zero() {
            return ProblemResponse::from(exhausted(*key, wait)).into_response();
        }
    }
    let request = if keys.contains(&QuotaKey::ProducerByteRate) {
        let is_bulk = request
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/x-ndjson"));
        request.map(|body| client.clone().charge_body(QuotaKey::ProducerByteRate, body, is_bulk))
    } else {
        request
    };
    let (response, spent) = measure(next.run(request)).await;
    client.charge(QuotaKey::RequestPercentage, percent_of_a_thread(spent));
    if keys.contains(&QuotaKey::ConsumerByteRate) {
        return response.map(|body| client.charge_body(QuotaKey::ConsumerByteRate, body, is_stream));
    }
    response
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

    fn charge(&self, key: QuotaKey, units: f64) -> Duration {
        self.context.kafka.quotas().charge(key, &self.session, &self.id, units)
    }

    /// Charges a body's data to the quota as it is transferred. With `pauses`, the transfer is
    /// throttled to the quota.
    fn charge_body(self, key: QuotaKey, body: Body, pauses: bool) -> Body {
        if let Some(bytes) = body.size_hint().exact().filter(|_| !pauses) {
            self.charge(key, bytes as f64);
            return body;
        }
        Body::from_stream(body.into_data_stream().then(move |chunk| {
            let bytes = chunk.as_ref().map_or(0, Bytes::len);
            let wait = self.charge(key, bytes as f64);
            async move {
                if pauses && !wait.is_zero() {
                    sleep(wait).await;
                }
                chunk
            }
        }))
    }
}
