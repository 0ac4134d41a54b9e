//! `dmq audit`.

mod command;
mod timeline;

pub(crate) use command::AuditArgs;
