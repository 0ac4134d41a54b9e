//! Job queues on the partitions of `__jobs`.
//!
//! - [`requests`]: [`JobQueues`] sends requests to the owner of a queue.
//! - [`bodies`]: large bodies, which are stored as separate records.
//! - [`machine`]: the `jobs` crate's queues as a replicated state machine. [`codec`]
//!   converts its records to bytes.

mod bodies;
pub mod codec;
mod machine;
mod requests;

pub use self::{bodies::INLINE_BYTES_MAX, requests::JobQueues};
