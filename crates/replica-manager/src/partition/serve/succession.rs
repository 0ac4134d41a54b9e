//! Detects when the controllers may have replaced a leader without its knowledge.
//!
//! A replaced leader that stays in the ISR is harmless: its successor commits nothing until it
//! fetches in the new epoch. Only a leader that leaves the ISR can miss commits. Its session then
//! has expired, it has asked to leave, or its replica is being moved.
//!
//! The leader must know about the move. `docs/guarantees.md` lists the cases in which it does not.

use crate::partition::Partition;

impl Partition {
    /// Whether another leader may have committed records that this one does not have.
    pub fn may_have_successor(&self) -> bool {
        let services = &self.services;
        if !services.has_session() || services.is_leaving() {
            return true;
        }
        let state = self.lock();
        let partition = &state.desired.metadata.partition;
        partition.reassignment.is_some() || state.asked_to_leave_in == Some(partition.partition_epoch)
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, Reassignment};

    use crate::partition::testing::{ME, leader_with};

    #[test]
    fn a_session_excludes_a_successor_until_the_broker_leaves() {
        let partition = leader_with(&SimDisk::new(), &[], &[1, 2]);
        assert!(!partition.may_have_successor());
        partition.services().begin_leaving();
        assert!(partition.may_have_successor());
    }

    /// The controllers completed a move, and the removed leader still returned the old offsets.
    #[test]
    fn a_move_can_replace_the_leader() {
        let partition = leader_with(&SimDisk::new(), &[], &[1, 2]);
        let mut desired = partition.lock().desired.clone();
        let (target, adding) = (vec![BrokerId(2), BrokerId(3)], vec![BrokerId(3)]);
        let reassignment = Reassignment { target, adding, removing: vec![ME] };
        desired.metadata.partition.replicas.push(BrokerId(3));
        desired.metadata.partition.reassignment = Some(Box::new(reassignment));
        partition.assign(desired);
        assert!(partition.may_have_successor());
    }

    #[test]
    fn a_leader_that_asks_to_leave_the_isr_can_be_replaced() {
        let partition = leader_with(&SimDisk::new(), &[], &[1, 2]);
        partition.lock().running().unwrap().rebuilding = true;
        assert!(partition.isr_proposal().is_some());
        partition.lock().running().unwrap().rebuilding = false;
        assert!(partition.may_have_successor(), "the controllers may have received the request");
        let mut desired = partition.lock().desired.clone();
        desired.metadata.partition.partition_epoch.0 += 1;
        partition.assign(desired);
        assert!(!partition.may_have_successor());
    }
}
