//! Reads as a share group, without being a member.
//!
//! - On the broker that the client calls: [`poll`], [`wait_queue`] and [`ack`].
//! - On the leaders, which [`leader_requests`] reaches: [`leader`] and [`worker_table`].
//! - On the coordinator: [`start`].

pub(crate) mod ack;
pub(crate) mod leader;
pub(crate) mod leader_requests;
pub(crate) mod lease;
pub(crate) mod limits;
pub(crate) mod poll;
pub(crate) mod poll_reports;
pub(crate) mod sender;
pub(crate) mod start;
pub(crate) mod wait_queue;
pub(crate) mod worker_table;
