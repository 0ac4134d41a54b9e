//! [`Mutant`]: known bugs that a simulation injects into its cluster to check that they are
//! detected.
//!
//! Only the simulator calls [`Mutant::activate`]; `clippy.toml` forbids it everywhere else. In
//! packages, [`Mutant::is_active`] is a constant, so the compiler removes the code of the bugs.

use std::sync::OnceLock;

/// The mutant of this process.
static ACTIVE: OnceLock<Mutant> = OnceLock::new();

/// A known bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// A metadata node acknowledges Raft entries before they are durable.
    AcknowledgeUnsavedEntries,
    /// A linearizable read does not ask a quorum.
    ReadWithoutQuorum,
    /// A new controller does not give each broker a full session.
    ExpireSessions,
    /// A broker acknowledges records without syncing them.
    AcknowledgeWithoutSync,
    /// A leader uses a smaller ISR before the controller has committed it.
    ShrinkIsrEarly,
    /// A leader assumes that its followers still have what they confirmed in earlier epochs.
    TrustEarlierEpochs,
    /// A follower truncates its log to its high watermark when the leader changes.
    TruncateToHighWatermark,
    /// A replica that has discarded the end of its log leads without comparing it with another.
    LeadWhileUnsure,
    /// A producer limits its in-flight batches per leader rather than per partition.
    LimitBatchesPerLeader,
    /// A request that is queued while its connection closes gets no result.
    ForgetQueuedRequests,
    /// A coordinator does not store the new ids of static members that return in a rebalance.
    ForgetStaticMembers,
    /// A broker acknowledges the records of a group before it syncs the journal.
    AcknowledgeBeforeJournalSync,
    /// A journal file is reused before the segments with its records are synced.
    ReuseJournalEarly,
    /// Recovery replays journal entries from before a truncation.
    ReplayAcrossTruncation,
    /// A new owner of the schema registry continues after the highest id that still exists.
    ForgetNextSchemaId,
    /// A journal file is freed before the segments with its records are written.
    FreeJournalBeforeWrite,
    /// Batches are written to their segment after a truncation has removed them.
    WriteAfterTruncation,
}

impl Mutant {
    /// Whether this build contains mutants and fault points. The workspace's `Cargo.toml` enables
    /// debug assertions for this crate in each profile but `dist`.
    pub const ARE_COMPILED: bool = cfg!(debug_assertions);

    pub const ALL: [Self; 17] = [
        Self::AcknowledgeUnsavedEntries,
        Self::ReadWithoutQuorum,
        Self::ExpireSessions,
        Self::AcknowledgeWithoutSync,
        Self::ShrinkIsrEarly,
        Self::TrustEarlierEpochs,
        Self::TruncateToHighWatermark,
        Self::LeadWhileUnsure,
        Self::LimitBatchesPerLeader,
        Self::ForgetQueuedRequests,
        Self::ForgetStaticMembers,
        Self::AcknowledgeBeforeJournalSync,
        Self::ReuseJournalEarly,
        Self::ReplayAcrossTruncation,
        Self::ForgetNextSchemaId,
        Self::FreeJournalBeforeWrite,
        Self::WriteAfterTruncation,
    ];

    /// Adds the bug to this process. A process can have only one.
    pub fn activate(self) {
        ACTIVE.get_or_init(|| self);
    }

    /// Whether this process has the bug.
    #[inline]
    pub fn is_active(self) -> bool {
        Self::ARE_COMPILED && ACTIVE.get() == Some(&self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "tests the activation")]
    fn only_the_activated_mutant_is_active() {
        assert!(Mutant::ALL.iter().all(|mutant| !mutant.is_active()));
        Mutant::AcknowledgeUnsavedEntries.activate();
        assert_eq!(Mutant::AcknowledgeUnsavedEntries.is_active(), Mutant::ARE_COMPILED);
        assert!(!Mutant::ReadWithoutQuorum.is_active());
    }
}
