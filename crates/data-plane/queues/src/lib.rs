//! The job queues of a broker. `store` keeps them on `__jobs`. `delay_holds` keeps unread records.
//!
//! A delayed record passes through `delay_topics` (read it), `delay_headers` (find its time),
//! [`requests`] (store it as a job, and take it when it is due) and `due_records` (write it).

pub mod api;
mod delay_headers;
mod delay_holds;
mod delay_topics;
mod delay_turns;
mod delayed_record;
mod due_records;
mod metrics;
mod owners;
mod placement;
pub mod problems;
pub mod requests;
mod service;
mod start;
mod store;
mod target_partitions;

pub use delay_topics::check_lease;
pub use metrics::JobMetrics;
pub use owners::JobOwnerRules;
pub use service::QueueService;
pub use store::{INLINE_BYTES_MAX, JobQueues, codec};
