//! Returns replicas to service after a crash, a failed disk or damage.
//!
//! - [`task`] visits the replicas that need it: [`reopen`] retries failed disks, and [`steps`]
//!   executes the decisions of [`replica::Completeness`].
//! - [`clean_stop`] stores the proof that spares a replica the comparison with another.
//! - [`scrub`] searches for bit rot, and [`repair`] replaces the damaged records.
//! - [`status`] explains why a replica is not usable yet.

pub(crate) mod clean_stop;
pub(crate) mod reopen;
pub(crate) mod repair;
pub(crate) mod scrub;
pub(crate) mod status;
pub(crate) mod steps;
pub(crate) mod task;
