//! `dmq metadata`.

mod command;
mod diff;
mod moment;
mod recover;

pub(crate) use command::{MetadataCommand, recent_changes};
