//! `dmq raft reset-term`: the recovery of a quorum that has stored a forged term.
//!
//! A term near the maximum leaves no higher terms for elections, and Raft never lowers a term. The
//! operator stops all nodes, and then each database gets the same new term:
//!
//! - The new term is higher than all terms in the log. So no leader can repeat a term in which
//!   entries were written, and votes in older terms no longer matter.
//! - Log entries with a forged term are renumbered. The new term depends only on the old one, so
//!   each entry has the same term on all nodes.
//!
//! New terms are derived from multiples of [`STEP`], so all nodes choose the same one
//! independently. They can differ only if terms were reset before while a node was away. In that
//! case, the operator must specify the term.

use std::collections::BTreeSet;

use common::{ClusterId, CollectTree, NodeId};

use super::machine::rewrite_terms;
use crate::store::{
    OpenError, OpenedDatabase, Store, StoreConfig, StoreError, TermRenumbering, VoteRecord, WriteOp,
};

/// The highest term that elections can reach.
const ELECTED_MAX: u64 = 1 << 50;
/// The number of distinct terms available for renumbered log entries.
const PERIOD: u64 = 1 << 40;
/// The distance between the base terms of consecutive resets.
const STEP: u64 = 2 * PERIOD;
/// The number of log rows that are read at once.
const ROWS: usize = 1000;

/// The result of a reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermChange {
    /// The vote's term before the reset.
    pub from: u64,
    /// The new term. It must be the same on all nodes.
    pub to: u64,
}

/// Why the terms of a database were not reset. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResetError {
    /// The database cannot be used, for example because its node is still running.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A database operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The snapshot cannot be read or written.
    #[error("cannot rewrite the snapshot: {0}")]
    Snapshot(#[from] std::io::Error),
    /// The requested term is not valid for this database.
    #[error(
        "term {requested} cannot be used: this node's log requires a term of at least {least}. Run the \
         command with `--term {least}` on all nodes"
    )]
    Term {
        requested: u64,
        /// The lowest term that this database can use.
        least: u64,
    },
    /// The log contains forged terms that cannot be put in order.
    #[error("the forged terms in this log cannot be renumbered: replace this node with a new one")]
    Disordered,
}

/// Chooses the new term from the terms in a database. This function is pure.
fn plan(
    vote: u64,
    stored: &BTreeSet<u64>,
    requested: Option<u64>,
) -> Result<(TermRenumbering, u64), ResetError> {
    let elected =
        stored.iter().chain([&vote]).copied().filter(|term| *term <= ELECTED_MAX).max().unwrap_or(0);
    let reset_to = |offset| TermRenumbering { above: ELECTED_MAX, offset, period: PERIOD };
    // An earlier run has already written this vote. Keep the term, so that the command is
    // idempotent.
    let is_done = (STEP + PERIOD..=ELECTED_MAX).contains(&vote) && (vote - PERIOD).is_multiple_of(STEP);
    let is_done = is_done && stored.iter().all(|term| *term < vote);
    let least = if is_done { vote } else { (elected / STEP + 1) * STEP + PERIOD };
    let term = requested.unwrap_or(least);
    if term < least || !(term - PERIOD).is_multiple_of(STEP) || term > ELECTED_MAX {
        return Err(ResetError::Term { requested: term, least });
    }
    let reset = reset_to(term - PERIOD);
    let renumbered: Vec<u64> = stored.iter().map(|term| reset.apply(*term)).collect();
    if renumbered.is_sorted_by(|earlier, later| earlier < later) {
        Ok((reset, term))
    } else {
        Err(ResetError::Disordered)
    }
}

/// Resets the terms in the database of a stopped node. Set `requested` to the term of the other
/// nodes if this node would choose a different term.
pub(crate) async fn reset_term(
    database: String,
    cluster_id: ClusterId,
    node_id: NodeId,
    requested: Option<u64>,
) -> Result<TermChange, ResetError> {
    let config = StoreConfig { must_exist: true, ..StoreConfig::new(database, cluster_id.clone(), node_id) };
    let (store, writer, opened) = Store::open(config, std::sync::Arc::new(())).await?;
    // The writer ends when the store is closed or dropped.
    let (written, reset) = tokio::join!(writer.run(), reset(store, opened, cluster_id, requested));
    let reset = reset?;
    written?;
    Ok(reset)
}

async fn reset(
    store: Store,
    opened: OpenedDatabase,
    cluster_id: ClusterId,
    requested: Option<u64>,
) -> Result<TermChange, ResetError> {
    let mut stored: BTreeSet<u64> =
        [opened.purged, opened.projected].into_iter().flatten().map(|at| at.term).collect_tree();
    let mut next = opened.first_index;
    loop {
        let rows = store.log(next, ROWS).await?;
        let Some(last) = rows.last() else { break };
        next = last.position.index + 1;
        stored.extend(rows.iter().map(|row| row.position.term));
    }
    let from = opened.vote.map_or(0, |vote| vote.term);
    let (reset, to) = plan(from, &stored, requested)?;
    rewrite_terms(&store, cluster_id, |term| reset.apply(term)).await?;
    let vote = VoteRecord { term: to, node: opened.raft_id, committed: false };
    // The vote is written last, so an interrupted run can be repeated as a whole.
    store.execute(|done| WriteOp::ResetTerms(reset, done)).await?;
    store.execute(|done| WriteOp::Vote(vote, done)).await?;
    store.close().await?;
    Ok(TermChange { from, to })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: u64 = STEP + PERIOD;
    const FORGED: u64 = i64::MAX as u64;

    fn planned(vote: u64, stored: &[u64], requested: Option<u64>) -> Result<(Vec<u64>, u64), ResetError> {
        let (reset, term) = plan(vote, &stored.iter().copied().collect(), requested)?;
        Ok((stored.iter().map(|term| reset.apply(*term)).collect(), term))
    }

    #[test]
    fn all_nodes_choose_the_same_term() {
        // With and without the forged term, with a shorter log, and after a leader was elected in
        // forged terms.
        for (vote, stored) in
            [(FORGED, &[1, 3][..]), (3, &[1, 3]), (FORGED, &[1]), (FORGED, &[1, 3, FORGED - 1, FORGED])]
        {
            let (renumbered, term) = planned(vote, stored, None).unwrap();
            assert_eq!(term, FIRST, "{vote} {stored:?}");
            assert!(renumbered.iter().all(|stored| *stored < term), "{renumbered:?}");
        }
        let (long, _) = planned(FORGED, &[1, FORGED - 1, FORGED], None).unwrap();
        let (short, _) = planned(FORGED - 1, &[1, FORGED - 1], None).unwrap();
        assert_eq!(long[..2], short, "an entry has the same term everywhere");
    }

    #[test]
    fn reset_can_be_repeated() {
        assert_eq!(planned(FIRST, &[1, 3], None).unwrap().1, FIRST);
        assert_eq!(planned(FIRST, &[1, STEP + 5], None).unwrap().1, FIRST);
        // After further elections, the reset chooses a higher term.
        let again = planned(FORGED, &[1, FIRST + 4], None).unwrap().1;
        assert_eq!(again, FIRST + STEP);
        // A node that was away during the first reset uses the term of the others.
        assert_eq!(planned(FORGED, &[1], Some(again)).unwrap().1, again);
    }

    #[test]
    fn unusable_term_is_refused() {
        for requested in [0, 7, FIRST - 1, FIRST + 1, FORGED] {
            let refused = planned(FORGED, &[1], Some(requested));
            assert!(
                matches!(refused, Err(ResetError::Term { least: FIRST, .. })),
                "{requested}: {refused:?}"
            );
        }
        // The remainders of these forged terms have another order.
        let disordered = planned(FORGED, &[(1 << 61) + 9, (1 << 62) + 5], None);
        assert!(matches!(disordered, Err(ResetError::Disordered)));
    }
}
