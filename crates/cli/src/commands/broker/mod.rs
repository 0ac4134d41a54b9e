//! `dmq broker`.

mod add;
mod command;
pub(crate) mod cordon;
pub(crate) mod server;

pub(crate) use command::{BrokerCommand, find_local_process};
