//! Reads and writes the records of any partition from any broker.
//!
//! | task | modules |
//! |---|---|
//! | read a page of any partition | `pages` |
//! | read and search a local partition | [`local_read`], [`condition`], `search_budget` |
//! | convert batches to JSON | [`convert`], [`decoding`], [`leased`] |
//! | write with the producers of a user | `service`, `user_clients`, [`transactional_producers`] |
//! | write once, with an idempotency key | [`idempotent`] |
//! | send an HTTP request to another broker | `peers`, [`breaker`] |
//! | remember the clients and their batches | `activity`, [`clients`], [`traces`] |

mod activity;
pub mod breaker;
mod buffer_share;
pub mod clients;
pub mod condition;
pub mod convert;
pub mod decoded_record;
pub mod decoding;
pub mod idempotent;
pub mod leased;
pub mod local_read;
mod page_turns;
mod pages;
mod peers;
pub mod problems;
mod search_budget;
mod service;
pub mod traces;
pub mod transactional_producers;
mod user_clients;

pub use activity::ClientActivity;
pub use pages::{LEADER_TIMEOUT, LargeRecord, LogBounds, PageQuery, ReadError};
pub use peers::Peers;
pub use service::{Admissions, DELIVERY_TIMEOUT, RecordService};
