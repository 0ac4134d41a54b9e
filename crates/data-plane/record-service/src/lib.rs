//! Reads and writes the records of any partition from any broker.
//!
//! | task | modules |
//! |---|---|
//! | read a page of any partition | `pages` |
//! | read and search a local partition | [`local_read`], [`condition`], `search_budget` |
//! | convert batches to JSON | [`convert`], [`decoding`], [`leased`] |
//! | write with the producers of a user | `service`, `user_clients`, [`transactional_producers`] |
//! | write the records of a request | [`produce`], [`bulk`], [`transaction`], [`import`] |
//! | follow a topic | [`event_stream`] |
//! | write once, with an idempotency key | [`idempotent`] |
//! | send an HTTP request to another broker | `peers`, [`breaker`] |
//! | keep records that a feature still needs | [`holds`], `hold_requests` |
//! | remember the clients and their batches | `activity`, [`clients`], [`traces`] |
//! | measure their requests | [`usage`], `write_times` |
//! | report these clients | [`connections`], [`writers`], [`record_trace`] |

mod activity;
pub mod breaker;
mod buffer_share;
pub mod bulk;
pub mod clients;
pub mod condition;
pub mod connections;
pub mod convert;
pub mod decoded_record;
pub mod decoding;
mod delivery_hold;
pub mod event_stream;
mod hold_requests;
pub mod holds;
pub mod idempotent;
pub mod import;
pub mod leased;
mod limits;
pub mod local_read;
mod page_turns;
mod pages;
mod peers;
pub mod permissions;
pub mod problems;
pub mod produce;
pub mod record_trace;
mod search_budget;
mod service;
pub mod traces;
pub mod transaction;
pub mod transactional_producers;
pub mod usage;
mod user_clients;
mod write_times;
pub mod writers;

pub use activity::ClientActivity;
pub use hold_requests::HoldRequests;
pub use limits::DELIVERY_TIMEOUT;
pub use pages::{LEADER_TIMEOUT, LargeRecord, LogBounds, PageQuery, ReadError};
pub use peers::Peers;
pub use service::{Admissions, RecordService};
