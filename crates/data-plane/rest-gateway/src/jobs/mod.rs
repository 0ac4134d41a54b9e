//! Job queues over REST.
//!
//! Every broker accepts every request and [forwards](crate::forward) it once to the owner of the
//! queue. All requests are idempotent, so brokers retry them after a failover. `queues`
//! reads delay topics, and writes their records when they are due.

mod change;
mod enqueue;
mod inspect;
mod pages;
mod queues;
mod redrive;
mod schedules;
mod settle;
mod take;

use std::sync::Arc;

use http_api::routes;
use http_server::{Endpoint, endpoint};

use crate::context::Context;

/// Returns the routes that each job passes.
pub(super) fn hot_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![
        endpoint(&routes::ENQUEUE_JOBS, enqueue::post),
        endpoint(&routes::PUT_JOB, enqueue::put),
        endpoint(&routes::TAKE_JOBS, take::take),
        endpoint(&routes::ACK_JOBS, settle::ack),
    ]
}

/// Returns the other routes of job queues. Inline for the same reason as [`crate::router()`].
#[inline]
pub(super) fn cold_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![
        endpoint(&routes::LIST_QUEUES, queues::list),
        endpoint(&routes::DESCRIBE_QUEUE, queues::describe),
        endpoint(&routes::PUT_QUEUE, queues::put),
        endpoint(&routes::DELETE_QUEUE, queues::delete),
        endpoint(&routes::LIST_JOBS, inspect::list),
        endpoint(&routes::DESCRIBE_JOB, inspect::describe),
        endpoint(&routes::CHANGE_JOB, change::change),
        endpoint(&routes::DELETE_JOB, inspect::delete),
        endpoint(&routes::GET_JOB_BODY, inspect::body),
        endpoint(&routes::FAIL_JOBS, settle::fail),
        endpoint(&routes::REDRIVE_JOBS, redrive::redrive),
        endpoint(&routes::LIST_SCHEDULES, schedules::list),
        endpoint(&routes::PUT_SCHEDULE, schedules::put),
        endpoint(&routes::DELETE_SCHEDULE, schedules::delete),
    ]
}
