//! Runs a user's command only while this process holds a lease: a job, a lock or a leadership.
//!
//! ```text
//! dmq (holder) --- instructions --> supervisor --> command --> its children
//!              <-- report ---------
//! ```
//!
//! The supervisor is a second instance of this program. It outlives a holder that is killed, and
//! enforces the end of the lease while the holder is paused. As a subreaper
//! (`PR_SET_CHILD_SUBREAPER`), it adopts orphans. So it also finds the processes that have left the
//! command's process group, as `timeout` and `setsid` do.

mod error_output;
mod holder;
pub mod job_worker;
pub mod key_holder;
mod messages;
mod process_tree;
pub mod supervisor;
