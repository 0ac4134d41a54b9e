//! Lists, describes, resets and deletes groups, and reads records for clients that are not members.

mod consume;
mod dead_letters;
mod delete;
mod describe;
mod lag;
mod list;
mod list_limits;
mod members;
pub mod requests;
mod reset;
mod service;
mod state_text;
mod streams;

pub use self::{
    consume::sender::GroupSender,
    dead_letters::list_dead_letters,
    delete::delete_group,
    describe::{describe_group, list_finished_records},
    lag::metrics::GroupMetrics,
    list::list_groups,
    reset::reset_group,
    service::GroupService,
};
