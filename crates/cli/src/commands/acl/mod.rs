//! `dmq acl`.

mod command;
mod would_refuse;

pub(crate) use command::{AclCommand, RuleArgs};
