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
//! queue. All requests are idempotent, so brokers retry them after a failover. `queues`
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
use http_server::{JsonBytesMax, Resource, resource};

pub(super) use metrics::JobMetrics;

use crate::context::Context;

/// Maximum size of a JSON body in bytes, except for requests that enqueue jobs. This is enough for
/// 1,000 long ids.
const JSON_BYTES_MAX: usize = 512 << 10;

/// Returns the routes that each job passes.
pub(super) fn hot_routes() -> Vec<Resource<Arc<Context>>> {
    with_body_limit(vec![
        resource!(enqueue::post),
        resource!(enqueue::put),
        resource!(take::take),
        resource!(settle::ack),
    ])
}

/// Returns the other routes of job queues. Inline for the same reason as [`crate::router()`].
#[inline]
pub(super) fn cold_routes() -> Vec<Resource<Arc<Context>>> {
    with_body_limit(vec![
        resource!(queues::list),
        resource!(queues::describe, queues::put, queues::delete),
        resource!(inspect::list),
        resource!(inspect::describe, change::change, inspect::delete),
        resource!(inspect::body),
        resource!(settle::fail),
        resource!(redrive::redrive),
        resource!(schedules::list),
        resource!(schedules::put, schedules::delete),
    ])
}

fn with_body_limit(mut resources: Vec<Resource<Arc<Context>>>) -> Vec<Resource<Arc<Context>>> {
    for Resource { handlers, .. } in &mut resources {
        *handlers = std::mem::take(handlers).route_layer(Extension(JsonBytesMax(JSON_BYTES_MAX)));
    }
    resources
}
