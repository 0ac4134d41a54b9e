//! The work of job queues outside their coordinator: delay topics, and the holds that keep unread
//! records.
//!
//! A delayed record passes through `delay_topics` (read it), `delay_headers` (find its time),
//! [`requests`] (store it as a job, and take it when it is due) and `due_records` (write it).

mod delay_headers;
mod delay_holds;
mod delay_topics;
mod delay_turns;
mod delayed_record;
mod delivery_hold;
mod due_records;
pub mod holds;
mod owners;
mod placement;
pub mod problems;
pub mod requests;
mod service;
mod target_partitions;

pub use delay_topics::check_lease;
pub use owners::JobOwnerRules;
pub use service::QueueService;
