//! The limits that several kinds of record requests share.

use std::time::Duration;

/// How long to keep retrying a write before its outcome is reported as unknown.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of the batches that are read for one page, in bytes.
pub(crate) const READ_BYTES_MAX: usize = 1 << 20;
