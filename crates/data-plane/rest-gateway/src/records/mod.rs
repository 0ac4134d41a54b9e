//! Records over REST. REST and Kafka clients use the same topics.
//!
//! | request | file |
//! |---|---|
//! | `POST /api/v1/topics/{topic}/records` with JSON | [`produce`] |
//! | the same with an `Idempotency-Key` | `record_service::idempotent` |
//! | the same with `application/x-ndjson`, of any length | [`bulk`] |
//! | `POST /api/v1/transactions`: records for several topics | [`transaction`] |
//! | `GET /api/v1/topics/{topic}/partitions/{p}/records` | [`read`] |
//! | the same with `where` | `record_service::condition` |
//! | the limits of reads with `key`, `contains` or `where` | `record_service::search_budget` |
//! | `GET .../partitions/{p}/records/{offset}/trace`: the client that wrote a record | [`trace`] |
//! | `GET /api/v1/topics/{topic}/writers`: the clients that write to a topic | [`writers`] |
//! | `format=decoded`, `valueSchema`, and validation before a write | [`schemas`] |
//! | `GET /api/v1/topics/{topic}/stream`, server-sent events | [`stream`] |
//!
//! Every broker accepts every request. Writes use Kafka producers that all requests of a user
//! share (`record_service::user_clients`). They are idempotent and retry, so a leader failure does
//! not duplicate records. Reads are served by the partition leader. Other brokers forward the
//! request once. A circuit breaker rejects requests to leaders that keep failing. Transactions use
//! producers of their own (`record_service::transactional_producers`). All writes decode records
//! with `record_service::decoded_record`.

mod bulk;
mod import;
mod page_body;
mod produce;
mod read;
mod request_body;
mod schemas;
mod stream;
mod trace;
mod transaction;
mod writers;

pub(super) use import::{__path_import, import};
pub(super) use produce::{__path_produce, produce};
pub(super) use read::{__path_read, read};
pub(super) use request_body::process_bytes;
pub(super) use schemas::{page_decoder, schema_decoder};
pub(super) use stream::{__path_stream, stream};
pub(super) use trace::{__path_trace, describe_client, trace};
pub(super) use transaction::{__path_write_transaction, write_transaction};
pub(super) use writers::{__path_writers, writers};
