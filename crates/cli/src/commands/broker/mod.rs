//! `dmq broker`.

mod add;
mod command;
pub(crate) mod cordon;
mod local_process;
pub(crate) mod server;

pub(crate) use command::BrokerCommand;
pub(crate) use local_process::find_local_process;
