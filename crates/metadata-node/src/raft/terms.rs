//! The recent leader terms, as seen by this node.

use http_api::raft::{RaftEvent, RaftEventKind, RaftTerm};

/// Returns the terms that had a leader, newest first. `events` must be ordered oldest first.
pub(super) fn terms<'a>(events: impl IntoIterator<Item = &'a RaftEvent>) -> Vec<RaftTerm> {
    let mut terms: Vec<RaftTerm> = Vec::new();
    let mut lost: Option<&RaftEvent> = None;
    for event in events {
        let leader_id = match event.kind {
            RaftEventKind::LeaderLost => {
                lost = lost.or(Some(event));
                continue;
            }
            RaftEventKind::TermCommitted => Some(event.node_id),
            RaftEventKind::LeaderFollowed => event.peer,
            _ => None,
        };
        let Some(leader_id) = leader_id else { continue };
        let lost = lost.take();
        // The leader was only unreachable for a while.
        if terms.last().is_some_and(|last| last.term == event.term) {
            continue;
        }
        terms.push(RaftTerm {
            term: event.term,
            leader_id,
            since: event.time_us / 1_000,
            gap_ms: lost.map(|lost| event.time_us.saturating_sub(lost.time_us) as f64 / 1_000.0),
            former_leader_id: lost.and_then(|lost| lost.peer),
            reason: lost.and_then(|lost| lost.reason.clone()),
        });
    }
    terms.reverse();
    terms
}

#[cfg(test)]
mod tests {
    use common::{NodeId, Term};

    use super::*;

    fn event(time_us: u64, term: u64, kind: RaftEventKind, peer: Option<u64>) -> RaftEvent {
        let reason = (kind == RaftEventKind::LeaderLost).then(|| "refused".to_owned());
        let node_id = NodeId(1);
        let peer = peer.map(NodeId);
        RaftEvent { id: time_us, time_us, node_id, term: Term(term), kind, peer, reason }
    }

    #[test]
    fn each_term_has_the_time_without_a_leader_before_it() {
        use RaftEventKind::{Elected, LeaderFollowed, LeaderLost, TermCommitted};
        let events = [
            event(1_000, 7, LeaderFollowed, Some(2)),
            event(5_000, 7, LeaderLost, Some(2)),
            event(9_000, 7, LeaderFollowed, Some(2)),
            event(20_000, 7, LeaderLost, Some(2)),
            event(34_000, 8, Elected, None),
            event(34_600, 8, TermCommitted, None),
        ];
        let first = RaftTerm {
            term: Term(7),
            leader_id: NodeId(2),
            since: 1,
            gap_ms: None,
            former_leader_id: None,
            reason: None,
        };
        let second = RaftTerm {
            term: Term(8),
            leader_id: NodeId(1),
            since: 34,
            gap_ms: Some(14.6),
            former_leader_id: Some(NodeId(2)),
            reason: Some("refused".to_owned()),
        };
        assert_eq!(terms(&events), [second, first]);
    }
}
