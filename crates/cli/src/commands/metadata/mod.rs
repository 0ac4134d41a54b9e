//! `dmq metadata`.

mod command;
mod diff;
mod recover;

pub(crate) use command::{MetadataCommand, Moment};
