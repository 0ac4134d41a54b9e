//! `dmq kv`: the key-value store, counters, locks and leader election.

mod changes;
mod command;
mod delete;
mod listing;
mod lock;
mod render;
mod report;
mod sender;
mod value;

pub(crate) use command::KvCommand;
