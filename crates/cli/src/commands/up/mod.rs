//! Arguments and output of `dmq up` and `dmq down`.

mod command;
mod down;
mod render;

pub(crate) use command::UpCommand;
pub(crate) use down::{DownCommand, find_connected};
pub(crate) use render::LineFormatter;
