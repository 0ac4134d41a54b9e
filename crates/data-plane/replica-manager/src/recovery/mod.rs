//! Opens logs, and handles damaged logs and failed disks.

pub(crate) mod older_copy;
pub(crate) mod rebuild_check;
pub(crate) mod reopen;
pub(crate) mod repair;
pub(crate) mod scrub;
pub(crate) mod status;
pub(crate) mod task;
pub(crate) mod unsure;
