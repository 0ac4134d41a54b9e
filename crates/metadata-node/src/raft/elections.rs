//! [`ElectionLog`]: the recent elections, as seen by this node. An election takes only
//! milliseconds, so operators can only inspect it afterwards.

use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
};

use common::{NodeId, Term};
use http_api::raft::{RaftEvent, RaftEventKind, RaftTerm};
use runtime::{
    clock,
    spans::{self, Span},
};

use super::{LeaderHint, terms::terms};

/// The maximum number of retained events. A node without a majority adds several per second.
const EVENTS_MAX: usize = 2_000;

/// The maximum number of events attached to an election's trace span.
const SPAN_EVENTS_MAX: usize = 100;

/// The most recent events, as observed by this node.
#[derive(Debug)]
pub(crate) struct ElectionLog {
    node_id: NodeId,
    state: Mutex<LogState>,
}

#[derive(Debug, Default)]
struct LogState {
    events: VecDeque<RaftEvent>,
    last_id: u64,
    /// The last term in which this node was elected.
    elected: Term,
}

impl ElectionLog {
    pub(super) fn new(node_id: NodeId) -> Self {
        Self { node_id, state: Mutex::default() }
    }

    /// Adds an event. `peer` is the other node involved.
    pub(super) fn record(
        &self,
        kind: RaftEventKind,
        term: Term,
        peer: Option<NodeId>,
        reason: Option<String>,
    ) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.add(RaftEvent {
            id: 0,
            time_us: clock::unix_us(),
            node_id: self.node_id,
            term,
            kind,
            peer,
            reason,
        });
    }

    /// Records a change of the known leader. `leads` is true if this node was elected, even if it
    /// has not committed an entry yet.
    pub(super) fn record_leader(&self, before: &LeaderHint, now: &LeaderHint, leads: bool) {
        let is_newly_elected = {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            leads && std::mem::replace(&mut state.elected, now.term) != now.term
        };
        if is_newly_elected {
            self.record(RaftEventKind::Elected, now.term, None, None);
        }
        if now.is_self && !before.is_self {
            self.record(RaftEventKind::TermCommitted, now.term, None, None);
            if let Some(span) = spans::start_rare("election") {
                self.describe(span, now.term);
            }
        }
        let leader = |hint: &LeaderHint| hint.leader.as_ref().map(|leader| leader.id);
        match (leader(before), leader(now)) {
            (before, now) if before == now => {}
            (Some(lost), None) => self.record(RaftEventKind::LeaderLost, before.term, Some(lost), None),
            (_, Some(leader)) if leader != self.node_id => {
                self.record(RaftEventKind::LeaderFollowed, now.term, Some(leader), None);
            }
            _ => {}
        }
    }

    /// Adds the events since the previous leader to the span of the election that has just ended.
    fn describe(&self, mut span: Span, term: Term) {
        span.set_number("dmq.raft.term", term.0);
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |event: &&RaftEvent| {
            !matches!(event.kind, RaftEventKind::TermCommitted | RaftEventKind::LeaderFollowed)
        };
        // The newest event is the end of the election.
        let events = state.events.iter().rev().skip(1).take_while(is_recent).take(SPAN_EVENTS_MAX);
        let events: Vec<&RaftEvent> = events.collect();
        for event in events.into_iter().rev() {
            let peer = event.peer.map_or_else(String::new, |peer| format!(" (node {peer})"));
            span.add_event(format!("{:?}{peer}", event.kind), event.time_us);
        }
    }

    /// Returns all events after `id`, oldest first.
    pub(crate) fn since(&self, id: u64) -> Vec<RaftEvent> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.events.iter().filter(|event| event.id > id).cloned().collect()
    }

    /// Returns the recent terms that had a leader, newest first.
    pub(crate) fn terms(&self) -> Vec<RaftTerm> {
        terms(&self.state.lock().unwrap_or_else(PoisonError::into_inner).events)
    }
}

impl LogState {
    fn add(&mut self, event: RaftEvent) {
        // Two tasks can detect the loss of the same leader. The first one knows the reason.
        let is_repeated = |last: &RaftEvent| {
            event.kind == RaftEventKind::LeaderLost
                && (last.kind, last.term, last.peer) == (event.kind, event.term, event.peer)
        };
        if self.events.iter().rev().take(8).any(is_repeated) {
            return;
        }
        self.last_id += 1;
        self.events.push_back(RaftEvent { id: self.last_id, ..event });
        if self.events.len() > EVENTS_MAX {
            self.events.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::LeaderAddress;

    fn hint(term: u64, leader: Option<u64>, is_self: bool) -> LeaderHint {
        let leader = leader.map(|id| LeaderAddress { id: NodeId(id), url: "http://node:9091".into() });
        LeaderHint { leader, term: Term(term), is_self }
    }

    fn kinds(log: &ElectionLog, since: u64) -> Vec<(RaftEventKind, u64)> {
        log.since(since).into_iter().map(|event| (event.kind, event.term.0)).collect()
    }

    #[test]
    fn a_failover_is_recorded_once() {
        let log = ElectionLog::new(NodeId(1));
        let follower = hint(7, Some(2), false);
        let candidate = hint(7, None, false);
        log.record(RaftEventKind::LeaderLost, Term(7), Some(NodeId(2)), Some("refused".to_owned()));
        log.record_leader(&follower, &candidate, false);
        log.record_leader(&candidate, &hint(8, None, false), true);
        log.record_leader(&hint(8, None, false), &hint(8, Some(1), true), true);
        let expected =
            [(RaftEventKind::LeaderLost, 7), (RaftEventKind::Elected, 8), (RaftEventKind::TermCommitted, 8)];
        assert_eq!(kinds(&log, 0), expected);
        assert_eq!(kinds(&log, 2), expected[2..]);
        log.record_leader(&hint(8, Some(1), true), &hint(9, Some(3), false), false);
        assert_eq!(kinds(&log, 3), [(RaftEventKind::LeaderFollowed, 9)]);
    }

    #[test]
    fn only_the_last_events_are_kept() {
        let log = ElectionLog::new(NodeId(1));
        for term in 0..2 * EVENTS_MAX as u64 {
            log.record(RaftEventKind::VoteRequested, Term(term), None, None);
        }
        let events = log.since(0);
        assert_eq!((events.len(), events[0].id), (EVENTS_MAX, EVENTS_MAX as u64 + 1));
    }
}
