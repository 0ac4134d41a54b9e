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
//! queue. All requests are idempotent, so brokers retry them after a failover. [`delay_topics`]
//! reads delay topics, and writes their records when they are due.

mod change;
mod convert;
mod delay_headers;
mod delay_topics;
mod delay_turns;
mod delayed_record;
mod delivery_hold;
mod due_records;
mod enqueue;
mod gateway;
mod holds;
mod inspect;
mod metrics;
mod owners;
mod pages;
mod placement;
mod problems;
mod queues;
mod redrive;
mod requests;
mod schedules;
mod settle;
mod take;
mod target_partitions;

use std::sync::Arc;

use axum::Extension;
use runtime::{
    http::{JsonBytesMax, RouteTable},
    routes,
};

pub use delay_topics::start_delay_topics;
pub use gateway::JobGateway;
pub(super) use holds::add_holds;
pub(super) use metrics::JobMetrics;
pub use owners::job_owner_rules;
pub(super) use problems::unknown_queue;

use crate::context::Context;

/// Maximum size of a JSON body in bytes, except for requests that enqueue jobs. This is enough for
/// 1,000 long ids.
const JSON_BYTES_MAX: usize = 512 << 10;

/// Returns the routes of job queues.
pub(super) fn routes() -> RouteTable<Arc<Context>> {
    RouteTable::<Arc<Context>>::default()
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
        .map_router(|router| router.layer(Extension(JsonBytesMax(JSON_BYTES_MAX))))
}
