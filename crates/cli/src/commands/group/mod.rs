//! `dmq group`: list, describe, reset, delete and configure groups, and handle their dead letters.
//! Any broker can serve these requests, except those for settings, which the controllers store.

mod command;
mod copy;
mod dead;
mod delete_offsets;
mod render;
mod topic_argument;

pub(crate) use command::GroupCommand;
pub(super) use command::describe_group;
