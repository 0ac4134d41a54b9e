//! Invariants that must hold at all times, under any fault.

use std::collections::{BTreeMap, BTreeSet};

use common::BrokerId;
use metadata_node::simulation::NodeState;

/// The node states observed so far.
#[derive(Debug, Default)]
pub(crate) struct Invariants {
    /// The leader of each term.
    leaders: BTreeMap<u64, u16>,
    /// The metadata digest at each applied log index.
    digests: BTreeMap<u64, u64>,
    /// The brokers that must stay ONLINE, see [`Plan::steady_brokers`](crate::plan::Plan).
    steady_brokers: BTreeSet<BrokerId>,
    /// The lowest known index at which all of them were ONLINE.
    steady_since: Option<u64>,
}

impl Invariants {
    pub(crate) fn new(steady_brokers: impl Iterator<Item = u16>) -> Self {
        let steady_brokers = steady_brokers.map(|id| BrokerId(id.into())).collect();
        Self { steady_brokers, ..Self::default() }
    }

    /// Adds the current state of a node. Returns an event if the node has become the leader.
    ///
    /// # Errors
    /// - A term has two leaders.
    /// - Two nodes have applied different entries, or one node before and after a restart.
    /// - A broker is OFFLINE although it has no fault.
    pub(crate) fn observe(&mut self, node: u16, state: NodeState) -> Result<Option<String>, String> {
        let NodeState { term, is_leader, applied, digest, online_brokers, .. } = state;
        let expected = *self.digests.entry(applied).or_insert(digest);
        if expected != digest {
            return Err(format!(
                "node {node} has metadata at index {applied} that differs from another node"
            ));
        }
        self.check_brokers(applied, &online_brokers)?;
        if !is_leader {
            return Ok(None);
        }
        match self.leaders.insert(term, node) {
            None => Ok(Some(format!("node {node} leads term {term}"))),
            Some(leader) if leader == node => Ok(None),
            Some(leader) => Err(format!("nodes {leader} and {node} both lead term {term}")),
        }
    }

    /// Checks that the steady brokers stay ONLINE once they have all come ONLINE.
    fn check_brokers(&mut self, applied: u64, online: &[BrokerId]) -> Result<(), String> {
        match self.steady_brokers.iter().find(|broker| !online.contains(broker)) {
            Some(broker) if self.steady_since.is_some_and(|since| since < applied) => {
                Err(format!("broker {broker} has no fault, but it is not ONLINE at index {applied}"))
            }
            Some(_) => Ok(()),
            None => {
                let since = self.steady_since.get_or_insert(applied);
                *since = applied.min(*since);
                Ok(())
            }
        }
    }

    /// Returns the number of terms that had a leader.
    pub(crate) fn elections(&self) -> usize {
        self.leaders.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(term: u64, is_leader: bool, applied: u64, digest: u64) -> NodeState {
        NodeState { term, is_leader, applied, digest, ..NodeState::default() }
    }

    #[test]
    fn a_term_has_one_leader() {
        let mut invariants = Invariants::default();
        assert!(invariants.observe(1, state(1, true, 0, 0)).unwrap().is_some());
        assert!(invariants.observe(1, state(1, true, 0, 0)).unwrap().is_none());
        assert!(invariants.observe(2, state(2, true, 0, 0)).unwrap().is_some());
        assert!(invariants.observe(2, state(1, true, 0, 0)).is_err());
    }

    #[test]
    fn equal_indexes_have_equal_digests() {
        let mut invariants = Invariants::default();
        invariants.observe(1, state(1, false, 5, 77)).unwrap();
        invariants.observe(2, state(1, false, 5, 77)).unwrap();
        assert!(invariants.observe(3, state(1, false, 5, 78)).is_err());
    }

    #[test]
    fn steady_brokers_stay_online() {
        let mut invariants = Invariants::new([101, 102].into_iter());
        let mut observe = |applied: u64, online: &[i32]| {
            let online_brokers = online.iter().map(|id| BrokerId(*id)).collect();
            invariants.observe(1, NodeState { online_brokers, ..state(1, false, applied, applied) })
        };
        observe(1, &[101]).unwrap();
        observe(5, &[101, 102]).unwrap();
        // A node that is behind.
        observe(3, &[101]).unwrap();
        assert!(observe(6, &[101]).is_err());
    }
}
