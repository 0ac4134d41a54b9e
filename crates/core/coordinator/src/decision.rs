//! The result of a request or a tick.

use common::Token;

use crate::{Record, Reply, Transaction};

/// Records to append and replies to send. Send the replies when all records that were appended so
/// far are committed.
#[derive(Debug, Default, PartialEq)]
pub struct Decision {
    /// Records to append in this order, as one batch. If there are none, the replies still wait for
    /// earlier records.
    pub records: Vec<Record>,
    /// The transaction that the batch belongs to.
    pub transaction: Option<Transaction>,
    /// Replies to this request and to earlier requests that were waiting.
    pub replies: Vec<(Token, Reply)>,
}

impl Decision {
    /// Whether the decision has neither records nor replies.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.replies.is_empty()
    }
}
