//! Opens logs, and handles damaged logs and failed disks.

pub(crate) mod full_or_failed_disk;
pub(crate) mod older_copy;
pub(crate) mod rebuild_check;
pub(crate) mod relocation;
pub(crate) mod repair;
pub(crate) mod scrub;
pub(crate) mod unsure;
