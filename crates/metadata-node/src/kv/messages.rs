//! The commands that a node forwards to the controller, and their results.

use common::{PrincipalName, SessionId};
use metadata_core::kv::{KvProposal, KvResult};
use serde::{Deserialize, Serialize};

use crate::raft::ProposeError;

/// A command that only the controller can process.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(crate) enum ForwardedCommand {
    /// A change of the store.
    Propose(KvProposal),
    /// The renewal of a session.
    Renew {
        session: SessionId,
        /// The user who sent the request.
        principal: Option<PrincipalName>,
    },
}

/// A node's response to a [`ForwardedCommand`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum ForwardedResult {
    /// The command was applied or rejected.
    Decided(KvResult),
    /// The session's time to live in ms after the renewal, or `None` if the session does not exist.
    Renewed(Option<u64>),
    /// The node is not the controller, and changed nothing.
    NotController,
    /// The command may have been applied.
    Unknown,
    /// Too many commands are waiting. Nothing changed.
    Overloaded {
        /// The number of waiting commands.
        waiting: usize,
    },
    /// The command is too large for the log. Nothing changed.
    TooLarge {
        /// The size of the command, in bytes.
        bytes: usize,
        bound: usize,
    },
    /// The node is shutting down, and changed nothing.
    ShuttingDown,
}

impl From<Result<KvResult, ProposeError>> for ForwardedResult {
    fn from(result: Result<KvResult, ProposeError>) -> Self {
        match result {
            Ok(result) => Self::Decided(result),
            // A leader without its database is about to step down.
            Err(ProposeError::NotController(_) | ProposeError::Storage(_)) => Self::NotController,
            Err(ProposeError::OutcomeUnknown { .. }) => Self::Unknown,
            Err(ProposeError::Overloaded { waiting }) => Self::Overloaded { waiting },
            Err(ProposeError::TooLarge { bytes, bound }) => Self::TooLarge { bytes, bound },
            Err(ProposeError::ShuttingDown) => Self::ShuttingDown,
        }
    }
}
