//! Bounds on the terms and indexes received from other nodes.
//!
//! Raft stores each accepted term and index, and they only increase. A value near the maximum would
//! leave no room for higher ones, and the quorum could never elect a leader again. So a node
//! accepts a term only if elections can reach it from the terms that the node knows.

use std::sync::atomic::{AtomicU64, Ordering};

use super::wire::{AppendEntries, VoteRequest, WireLogId, WireVote};

/// The highest usable term. A node with a higher one refuses to start; see `dmq raft reset-term`.
pub(crate) const TERM_MAX: u64 = 1 << 62;
/// The highest log index.
const INDEX_MAX: u64 = 1 << 62;
/// The maximum distance between an accepted term and the highest known term. An election takes at
/// least 200 ms, so a node would have to miss days of continuous elections to be further behind.
const TERM_JUMP_MAX: u64 = 1_000_000;

/// A request or response contains a number that a correct node would never send.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OutOfBounds {
    #[error(
        "term {term} is too high: this node knows term {known} and accepts at most {bound}. If the terms of \
         the other nodes were reset, stop this node and run `dmq raft reset-term` on it, too"
    )]
    Term { term: u64, known: u64, bound: u64 },
    #[error("log index {0} is too high: the maximum is {INDEX_MAX}")]
    Index(u64),
    #[error("{0}")]
    Inconsistent(&'static str),
}

/// The highest stored term of this node.
#[derive(Debug, Default)]
pub(crate) struct KnownTerm(AtomicU64);

impl KnownTerm {
    pub(crate) fn new(term: u64) -> Self {
        Self(AtomicU64::new(term))
    }

    /// Records that `term` has been stored.
    pub(crate) fn raise(&self, term: u64) {
        self.0.fetch_max(term, Ordering::Relaxed);
    }

    /// Checks a term that another node sent, before Raft sees it.
    pub(crate) fn check(&self, term: u64) -> Result<(), OutOfBounds> {
        let known = self.0.load(Ordering::Relaxed);
        // A new node does not know any term yet, and can join a cluster of any age.
        let bound = if known == 0 { TERM_MAX } else { known.saturating_add(TERM_JUMP_MAX).min(TERM_MAX) };
        if term <= bound { Ok(()) } else { Err(OutOfBounds::Term { term, known, bound }) }
    }
}

/// Checks the vote of a node that appends entries, sends a snapshot or transfers leadership.
pub(crate) fn check_leader(known: &KnownTerm, vote: WireVote) -> Result<(), OutOfBounds> {
    known.check(vote.term)?;
    if vote.committed { Ok(()) } else { Err(OutOfBounds::Inconsistent("the sender is not the leader")) }
}

/// Checks a log position of a node that leads or requests votes in `term`.
pub(crate) fn check_position(term: u64, position: Option<WireLogId>) -> Result<(), OutOfBounds> {
    match position {
        Some(position) if position.index > INDEX_MAX => Err(OutOfBounds::Index(position.index)),
        Some(position) if position.term > term => {
            Err(OutOfBounds::Inconsistent("a log entry has a higher term than its sender"))
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_vote_request(known: &KnownTerm, request: &VoteRequest) -> Result<(), OutOfBounds> {
    known.check(request.vote.term)?;
    if request.vote.committed {
        return Err(OutOfBounds::Inconsistent("the vote in a vote request must not be committed"));
    }
    check_position(request.vote.term, request.last_log_id)
}

/// Checks entries. Raft relies on consecutive indexes and on terms that do not decrease.
pub(crate) fn check_append(known: &KnownTerm, request: &AppendEntries) -> Result<(), OutOfBounds> {
    check_leader(known, request.vote)?;
    check_position(request.vote.term, request.prev_log_id)?;
    check_position(request.vote.term, request.leader_commit)?;
    let mut last = request.prev_log_id;
    for entry in &request.entries {
        let position = WireLogId { term: entry.term, index: entry.index };
        check_position(request.vote.term, Some(position))?;
        if entry.index != last.map_or(0, |last| last.index + 1) {
            return Err(OutOfBounds::Inconsistent("the indexes of log entries are not consecutive"));
        }
        if last.is_some_and(|last| last.term > entry.term) {
            return Err(OutOfBounds::Inconsistent("the terms of log entries decrease"));
        }
        last = Some(position);
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::raft::wire::{WireEntry, WireKind};

    fn vote(term: u64, committed: bool) -> WireVote {
        WireVote { term, node: crate::store::RaftId(1), committed }
    }

    #[test]
    fn terms_that_elections_cannot_reach_are_refused() {
        let known = KnownTerm::new(7);
        for term in [0, 7, 8, 7 + TERM_JUMP_MAX] {
            assert_eq!(known.check(term), Ok(()), "{term}");
        }
        for term in [8 + TERM_JUMP_MAX, TERM_MAX, i64::MAX.unsigned_abs(), u64::MAX] {
            assert!(matches!(known.check(term), Err(OutOfBounds::Term { .. })), "{term}");
        }
        let new_node = KnownTerm::default();
        assert_eq!(new_node.check(TERM_MAX), Ok(()));
        assert!(new_node.check(TERM_MAX + 1).is_err());
        let last = KnownTerm::new(TERM_MAX);
        assert!(last.check(TERM_MAX + 1).is_err());
        known.raise(3);
        assert_eq!(known.check(7 + TERM_JUMP_MAX), Ok(()), "a known term never decreases");
    }

    #[test]
    fn positions_after_the_senders_term_are_refused() {
        let known = KnownTerm::new(7);
        let request = |term, index, committed| VoteRequest {
            vote: vote(8, committed),
            last_log_id: Some(WireLogId { term, index }),
            leadership_transfer: true,
        };
        assert_eq!(check_vote_request(&known, &request(7, 100, false)), Ok(()));
        for wrong in [request(9, 100, false), request(7, u64::MAX, false), request(7, 100, true)] {
            assert!(check_vote_request(&known, &wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn entries_with_gaps_or_decreasing_terms_are_refused() {
        let known = KnownTerm::new(7);
        let request = |positions: &[(u64, u64)]| AppendEntries {
            vote: vote(7, true),
            prev_log_id: Some(WireLogId { term: 3, index: 9 }),
            leader_commit: None,
            entries: positions
                .iter()
                .map(|(term, index)| WireEntry {
                    term: *term,
                    index: *index,
                    kind: WireKind::Blank,
                    payload: None,
                })
                .collect(),
        };
        for valid in [&[][..], &[(3, 10)], &[(3, 10), (7, 11)]] {
            assert_eq!(check_append(&known, &request(valid)), Ok(()), "{valid:?}");
        }
        for wrong in
            [&[(3, 9)][..], &[(3, 11)], &[(2, 10)], &[(8, 10)], &[(3, 10), (3, 12)], &[(4, 10), (3, 11)]]
        {
            assert!(check_append(&known, &request(wrong)).is_err(), "{wrong:?}");
        }
        let follower = AppendEntries { vote: vote(7, false), ..request(&[]) };
        assert!(check_append(&known, &follower).is_err());
    }
}
