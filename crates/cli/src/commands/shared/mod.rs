//! The parts that the commands of several nouns use.

pub(crate) mod balance;
pub(crate) mod cells;
pub(crate) mod clients;
pub(crate) mod configs;
pub(crate) mod effective_configs;
pub(crate) mod execution;
pub(crate) mod similar_names;
pub(super) mod source;
pub(crate) mod time;
