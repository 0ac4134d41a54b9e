//! Records over REST. REST and Kafka clients use the same topics.
//!
//! | request | file |
//! |---|---|
//! | `POST /api/v1/topics/{topic}/records` with JSON | [`produce`] |
//! | the same with an `Idempotency-Key` | [`idempotent`] |
//! | the same with `application/x-ndjson`, of any length | [`bulk`] |
//! | `POST /api/v1/transactions`: records for several topics | [`transaction`] |
//! | `GET /api/v1/topics/{topic}/partitions/{p}/records` | [`read`] |
//! | the same with `where` | [`condition`] |
//! | the limits of reads with `key`, `contains` or `where` | [`search_budget`] |
//! | `GET .../partitions/{p}/records/{offset}/trace`: the client that wrote a record | [`trace`] |
//! | `GET /api/v1/topics/{topic}/writers`: the clients that write to a topic | [`writers`] |
//! | `GET /api/v1/topics/{topic}/stream`, server-sent events | [`stream`] |
//!
//! Every broker accepts every request. Writes use Kafka producers that all requests of a user
//! share ([`user_clients`]). They are idempotent and retry, so a leader failure does not duplicate
//! records. Reads are served by the partition leader. Other brokers forward the request once. A
//! [circuit breaker](crate::breaker) rejects requests to leaders that keep failing. Transactions
//! use producers of their own ([`transactional_producers`]). All writes decode records with
//! [`decoded_record`].

mod buffer_share;
mod bulk;
mod condition;
mod convert;
mod decoded_record;
mod gateway;
mod idempotent;
mod import;
mod large_record;
mod leased;
mod page_body;
mod page_turns;
pub(super) mod problems;
mod produce;
mod read;
mod request_body;
mod search_budget;
mod stream;
mod trace;
mod transaction;
mod transactional_producers;
mod user_clients;
mod writers;

pub use gateway::RecordGateway;
pub(super) use idempotent::{DELIVERY_TIMEOUT, write_copy};
pub(super) use import::{__path_import, import};
pub(super) use large_record::{LargeRecord, RecordPart};
pub(super) use leased::{ConversionError, LeasedRange, RecordMemory, convert_leased};
pub(super) use problems::offset_after_undecodable;
pub(super) use produce::{__path_produce, ProblemLimit, produce};
pub(super) use read::{__path_read, EXPECTED_TOPIC_ID, read, replaced_topic};
pub(super) use request_body::process_bytes;
pub(super) use stream::{__path_stream, stream};
pub(super) use trace::{__path_trace, describe_client, trace};
pub(super) use transaction::{__path_write_transaction, write_transaction};
pub(super) use writers::{__path_writers, writers};
