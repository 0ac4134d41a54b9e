//! `dmq node`.

mod command;
mod logs;
mod profile;

pub(crate) use command::NodeCommand;
