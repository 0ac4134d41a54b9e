//! The states of a transaction, with Kafka's names and numbers.

use std::fmt;

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verdict {
    /// Its records become readable.
    Commit,
    /// Its records are ignored.
    Abort,
}

/// The state of a transactional id. Kafka's states 6 and 7 exist only in memory and are never
/// written to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionStatus {
    /// There has been no transaction since the producer was initialized.
    Empty,
    /// The transaction has partitions.
    Ongoing,
    /// The transaction is committing. Markers must still be written to its partitions.
    PrepareCommit,
    /// The transaction is aborting. Markers must still be written to its partitions.
    PrepareAbort,
    /// The transaction has committed, and all markers are written.
    CompleteCommit,
    /// The transaction has aborted, and all markers are written.
    CompleteAbort,
}

impl TransactionStatus {
    /// All states, in the order of their numbers in the log.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// The number that represents the state in the log.
    pub fn number(self) -> i8 {
        match self {
            Self::Empty => 0,
            Self::Ongoing => 1,
            Self::PrepareCommit => 2,
            Self::PrepareAbort => 3,
            Self::CompleteCommit => 4,
            Self::CompleteAbort => 5,
        }
    }

    pub fn from_number(number: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.number() == number)
    }

    /// The name in Kafka's protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Parses a state name as Kafka spells it.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.as_str() == name)
    }
}

impl fmt::Display for TransactionStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
