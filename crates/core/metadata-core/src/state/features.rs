//! The feature level of the cluster.

use crate::command::FEATURE_LEVEL_INITIAL;

/// The feature level of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Features {
    /// At least [`FEATURE_LEVEL_INITIAL`]. It never decreases.
    pub(crate) level: u16,
}

impl Default for Features {
    fn default() -> Self {
        Self { level: FEATURE_LEVEL_INITIAL }
    }
}
