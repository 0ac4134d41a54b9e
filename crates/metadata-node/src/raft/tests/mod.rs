//! Quorums of several nodes in one process, with databases in memory. Tests that depend on time use
//! `testkit::with_network`, the others real sockets. Tests that kill processes are in the
//! crate `system-tests`.

mod crashes;
mod harness;
mod membership;
mod older_copies;
mod quorum;
mod recovery;
mod replacement;
mod snapshots;
mod starvation;
mod term_reset;
