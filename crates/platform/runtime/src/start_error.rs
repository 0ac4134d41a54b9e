//! Why a server did not start, with its exit code.

use crate::listen::BindError;

/// The reason why a server failed to start or stopped unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The options or `services.json` are invalid.
    #[error("{0}")]
    Configuration(String),
    /// The server must not run with this identity, storage or port. For example, another process
    /// uses them, or they belong to another cluster.
    #[error("{0}")]
    Refused(String),
    /// Any other error.
    #[error("{0}")]
    Failed(String),
}

impl StartError {
    /// The exit code of the process: 2 for an invalid configuration, 3 if the start was refused, 1
    /// for other errors.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Configuration(_) => 2,
            Self::Refused(_) => 3,
            Self::Failed(_) => 1,
        }
    }
}

impl From<BindError> for StartError {
    fn from(error: BindError) -> Self {
        match error {
            BindError::InUse { .. } => Self::Refused(error.to_string()),
            BindError::Resolve { .. } | BindError::Refused { .. } => Self::Failed(error.to_string()),
        }
    }
}
