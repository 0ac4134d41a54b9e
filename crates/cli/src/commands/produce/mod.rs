//! `dmq produce`: write lines of a file or of standard input as records.

mod command;
mod schemas;

pub(crate) use command::{ProduceCommand, separator_in_format};
