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
    extract::{Request, State},
    http::{HeaderValue, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http_api::{headers, route::Work};
use http_server::{ProblemResponse, route_of, run_within_quotas};
use runtime::{
    budget::Class,
    connections::{begin_rating, current_client},
};

use super::context::Context;

/// A middleware that limits clients to their quotas.
pub(super) async fn limit(State(context): State<Arc<Context>>, request: Request, next: Next) -> Response {
    let route = route_of(request.extensions()).filter(|route| !route.cost.quotas.is_empty());
    let Some((route, client)) = route.zip(Client::of(context, &request)) else {
        return next.run(request).await;
    };
    // A client that reconnects to renew its session must not lose its locks.
    if route.cost.work != Work::KeepAlive
        && let Err(wait) = client.connect()
    {
        let problem = ProblemResponse::from(exhausted(QuotaKey::ConnectionCreationRate, wait));
        return ([(header::CONNECTION, HeaderValue::from_static("close"))], problem).into_response();
    }
    run_within_quotas(route, move |key, units| client.charge(key, units), request, next).await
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
