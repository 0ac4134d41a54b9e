//! Consumer groups over REST.
//!
//! | request | file |
//! |---|---|
//! | `GET /api/v1/groups` | [`list`], with [`total_lag`] |
//! | `GET /api/v1/groups/{group}` | [`describe`], with [`state_text`], [`lag`], [`workers`] |
//! | the same for a streams group | [`streams`] |
//! | `POST /api/v1/groups/{group}/offsets` | [`reset`] |
//! | `DELETE /api/v1/groups/{group}` | [`delete`] |
//! | `POST /api/v1/groups/{group}/poll` | [`poll`]; waiting polls queue in [`wait_queue`] |
//! | `POST /api/v1/groups/{group}/ack` | [`ack`]; the id of the lease is in [`lease`] |
//! | `POST /api/v1/groups/{group}/partitions` | [`partitions`]: requests of other brokers |
//! | `GET /api/v1/groups/{group}/dead`, `POST .../redrive` | [`dead_letters`], [`redrive`] |
//! | `GET /api/v1/groups/{group}/finished` | [`finished`] |
//! | `GET /api/v1/share-states` | [`finished`] |
//! | `GET /api/v1/storage/blocked-groups` | [`blocked`] |
//! | `GET /metrics` | [`metrics`] |
//!
//! Every broker accepts every request. Requests about a group are [forwarded](crate::forward) once
//! to its coordinator. Requests about records go to the [leaders](leader) of the partitions. The
//! first poll [starts](start) the group. [`poll_reports`] deletes idle groups.

mod ack;
mod blocked;
mod dead_letters;
mod delete;
mod describe;
mod finished;
mod lag;
mod lag_table;
mod leader;
mod lease;
mod limits;
mod list;
mod metrics;
mod partitions;
mod poll;
mod poll_reports;
mod progress;
mod redrive;
mod redrive_marks;
mod requests;
mod reset;
mod sender;
mod shared_offsets;
mod start;
mod state_text;
mod streams;
mod total_lag;
mod wait_queue;
mod workers;

pub(super) use ack::{__path_ack, ack};
pub(super) use blocked::{__path_list_blocked, list_blocked};
pub(super) use dead_letters::{__path_list_dead, list_dead};
pub(super) use delete::{__path_delete, delete};
pub(super) use describe::{__path_describe, DescribeQuery, describe};
pub(super) use finished::{__path_list_finished, __path_list_share_states, list_finished, list_share_states};
pub use list::ListLimits;
pub(super) use list::{__path_list, list};
pub(super) use metrics::{GroupMetrics, encode_family};
pub(super) use partitions::{__path_partitions, partitions};
pub(super) use poll::{__path_poll, poll};
pub use poll_reports::ReportedGroups;
pub(super) use redrive::{__path_redrive, redrive};
pub(super) use requests::{check_name, outcome_unknown, unknown_group};
pub(super) use reset::{__path_reset, reset};
pub(super) use wait_queue::WaitQueues;
pub use workers::WorkerTable;
