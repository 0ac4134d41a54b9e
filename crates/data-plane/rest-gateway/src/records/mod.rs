//! Records over REST. REST and Kafka clients use the same topics.
//!
//! | request | file |
//! |---|---|
//! | `POST /api/v1/topics/{topic}/records` with JSON | [`produce`] |
//! | the same with `application/x-ndjson`, of any length | [`bulk`] |
//! | `POST /api/v1/transactions`: records for several topics | [`transaction`] |
//! | `GET /api/v1/topics/{topic}/partitions/{p}/records` | [`read`] |
//! | `GET .../partitions/{p}/records/{offset}/trace`: the client that wrote a record | [`trace`] |
//! | `GET /api/v1/topics/{topic}/writers`: the clients that write to a topic | [`writers`] |
//! | `GET /api/v1/topics/{topic}/stream`, server-sent events | [`stream`] |
//!
//! Every broker accepts every request, and forwards a read once to the partition leader.
//! `record_service` has the rules, and `schemas` encodes and validates records.

mod bulk;
mod import;
mod page_body;
mod produce;
mod read;
mod request_body;
mod stream;
mod trace;
mod transaction;
mod writers;

use std::sync::Arc;

use http_api::routes;
use http_server::{Endpoint, endpoint};

pub(super) use request_body::process_bytes;

use crate::context::Context;

/// Returns the routes that carry a steady load.
pub(super) fn hot_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![
        endpoint(&routes::READ_RECORDS, read::read),
        endpoint(&routes::STREAM_RECORDS, stream::stream),
        endpoint(&routes::PRODUCE, produce::produce),
        endpoint(&routes::IMPORT_RECORDS, import::import),
    ]
}

/// Returns the other routes. Inline, so that the cold crate that starts a broker compiles them.
#[inline]
pub(super) fn cold_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![
        endpoint(&routes::TRACE_RECORD, trace::trace),
        endpoint(&routes::LIST_WRITERS, writers::writers),
        endpoint(&routes::WRITE_TRANSACTION, transaction::write_transaction),
    ]
}
