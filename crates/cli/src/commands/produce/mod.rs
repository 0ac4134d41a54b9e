//! `dmq produce`: write lines of a file or of standard input as records.

mod command;
mod encoder;
mod input;
mod placement;

pub(crate) use command::{ProduceCommand, RECORD_BYTES_MAX};
pub(crate) use input::separator_in_format;
pub(crate) use placement::repartition;
