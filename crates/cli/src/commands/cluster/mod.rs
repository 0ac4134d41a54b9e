//! `dmq cluster`.

mod bundle;
mod command;
mod file;
mod init;
mod restart;
pub(crate) mod status;
mod upgrade;

pub(crate) use command::ClusterCommand;
