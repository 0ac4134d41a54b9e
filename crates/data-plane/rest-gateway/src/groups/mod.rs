//! Consumer groups over REST, with one file for each request. `group_service` has the rules.
//!
//! Requests about a group are [forwarded](crate::forward) once to its coordinator.

mod ack;
mod blocked;
mod dead_letters;
mod delete;
mod describe;
mod finished;
mod list;
mod partitions;
mod poll;
mod redrive;
mod reset;
mod sender;

use std::sync::Arc;

use http_api::routes;
use http_server::{Endpoint, endpoint};

use crate::context::Context;

/// Returns the routes that carry a steady load.
pub(super) fn hot_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![endpoint(&routes::POLL_GROUP, poll::poll), endpoint(&routes::ACK_GROUP, ack::ack)]
}

/// Returns the other routes. Inline, so that the cold crate that starts a broker compiles them.
#[inline]
pub(super) fn cold_routes() -> Vec<Endpoint<Arc<Context>>> {
    vec![
        endpoint(&routes::LIST_GROUPS, list::list),
        endpoint(&routes::GET_GROUP, describe::describe),
        endpoint(&routes::DELETE_GROUP, delete::delete),
        endpoint(&routes::RESET_GROUP, reset::reset),
        endpoint(&routes::LEAD_GROUP_PARTITIONS, partitions::partitions),
        endpoint(&routes::LIST_DEAD_LETTERS, dead_letters::list_dead),
        endpoint(&routes::REDRIVE_DEAD_LETTERS, redrive::redrive),
        endpoint(&routes::LIST_BLOCKED_GROUPS, blocked::list_blocked),
        endpoint(&routes::LIST_FINISHED_RECORDS, finished::list_finished),
        endpoint(&routes::LIST_SHARE_STATES, finished::list_share_states),
    ]
}
