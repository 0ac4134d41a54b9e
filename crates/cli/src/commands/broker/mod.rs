//! `dmq broker`.

mod add;
mod command;
pub(crate) mod cordon;
mod describe;
mod disks;
mod local_process;
mod log_level;
pub(crate) mod server;

pub(crate) use command::BrokerCommand;
pub(crate) use local_process::find_local_process;
