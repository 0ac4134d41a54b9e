//! Job queues over REST.
//!
//! | request | file |
//! |---|---|
//! | `GET /api/v1/queues`; `GET`, `PUT` and `DELETE /api/v1/queues/{queue}` | [`queues`] |
//! | `POST .../jobs`, `PUT .../jobs/{id}` | [`enqueue`] |
//! | `PATCH .../jobs/{id}` | [`change`] |
//! | `POST .../take` | [`take`] |
//! | `POST .../ack`, `POST .../fail` | [`settle`] |
//! | `GET .../jobs`, `GET` and `DELETE .../jobs/{id}`, `GET .../jobs/{id}/body` | [`inspect`] |
//! | `POST .../redrive` | [`redrive`] |
//! | `.../schedules` | [`schedules`] |
//! | `GET /metrics` | [`metrics`] |
//!
//! Every broker accepts every request and [forwards](crate::forward) it once to the owner of the
//! queue. All requests are idempotent, so brokers retry them after a failover. `queue_service`
//! reads delay topics, and writes their records when they are due.

mod change;
mod convert;
mod enqueue;
mod inspect;
mod metrics;
mod pages;
mod queues;
mod redrive;
mod schedules;
mod settle;
mod take;

use std::sync::Arc;

use axum::Extension;
use http_server::JsonBytesMax;
use utoipa_axum::{router::OpenApiRouter, routes};

pub(super) use metrics::JobMetrics;

use crate::context::Context;

/// Maximum size of a JSON body in bytes, except for requests that enqueue jobs. This is enough for
/// 1,000 long ids.
const JSON_BYTES_MAX: usize = 512 << 10;

/// Returns the routes of job queues.
pub(super) fn routes() -> OpenApiRouter<Arc<Context>> {
    OpenApiRouter::default()
        .routes(routes!(queues::list))
        .routes(routes!(queues::describe, queues::put, queues::delete))
        .routes(routes!(enqueue::post, inspect::list))
        .routes(routes!(enqueue::put, inspect::describe, change::change, inspect::delete))
        .routes(routes!(inspect::body))
        .routes(routes!(take::take))
        .routes(routes!(settle::ack))
        .routes(routes!(settle::fail))
        .routes(routes!(redrive::redrive))
        .routes(routes!(schedules::list))
        .routes(routes!(schedules::put, schedules::delete))
        .layer(Extension(JsonBytesMax(JSON_BYTES_MAX)))
}
