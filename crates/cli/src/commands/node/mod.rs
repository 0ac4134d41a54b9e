//! `dmq node`.

mod command;
mod profile;

pub(crate) use command::NodeCommand;
