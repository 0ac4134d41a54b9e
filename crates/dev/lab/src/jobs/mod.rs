//! A job queue under a drill.
//!
//! | module | contents |
//! |---|---|
//! | [`history`] | the checker of all jobs. Pure |
//! | [`workload`] | the queue, its clients, and the end of the workload |
//! | [`producer`] | enqueues jobs |
//! | [`worker`] | takes jobs, finishes them, fails, and crashes |
//! | [`simulation`] | a light workload for simulations |

pub(crate) mod history;
mod producer;
pub(crate) mod simulation;
mod worker;
pub(crate) mod workload;
