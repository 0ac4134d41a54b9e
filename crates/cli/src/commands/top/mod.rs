//! `dmq top`: a live view of the cluster in the terminal.

mod command;
mod screens;

pub(crate) use command::TopCommand;
