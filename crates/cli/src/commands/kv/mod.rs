//! `dmq kv`: the key-value store, counters, locks and leader election.

mod changes;
mod command;
mod delete;
mod lock;
mod render;
mod report;
mod sender;

pub(crate) use command::KvCommand;
