//! The guarantees that hold after each step.

use common::{BrokerEpoch, Offset};
use replica::{Replica, ReplicaLog};

use super::cluster::{Cluster, Node};
use crate::support::Record;

/// The records and positions that clients have observed so far.
#[derive(Default)]
pub(crate) struct ClientView {
    /// All records that a leader has reported as committed.
    committed: Vec<Record>,
    /// All records that were acknowledged to producers.
    pub(crate) acknowledged: Vec<(Offset, u64)>,
    /// The last high watermark of each broker process.
    high_watermarks: [(BrokerEpoch, Offset); 3],
}

impl ClientView {
    /// Records a new high watermark of the leader `nodes[index]`, and checks how many replicas have
    /// the committed records.
    pub(crate) fn on_commit(&mut self, index: usize, nodes: &[Node], min_insync_replicas: usize) {
        let high_watermark = nodes[index].replica.as_ref().unwrap().high_watermark();
        let (start, records) = nodes[index].log.all_records();
        let end = high_watermark.0 as usize;
        if end <= self.committed.len() {
            return;
        }
        assert!(start <= self.committed.len(), "the leader has deleted records that were not committed");
        self.committed.extend_from_slice(&records[self.committed.len()..end]);
        let last = self.committed.last().unwrap();
        let holders = nodes.iter().filter(|node| {
            node.log.confirmed() >= high_watermark
                && (node.log.all_records().0 >= end || node.log.all_records().1.get(end - 1) == Some(last))
        });
        let holders = holders.count();
        assert!(
            holders >= min_insync_replicas,
            "records below {high_watermark} are on {holders} disks; {min_insync_replicas} are required"
        );
    }

    /// Allows the high watermark of broker `index` to decrease, as after a restart.
    pub(crate) fn reset_high_watermark(&mut self, index: usize) {
        self.high_watermarks[index].1 = Offset(0);
    }
}

impl Cluster {
    pub(crate) fn check(&mut self) {
        for index in 0..3 {
            self.check_node(index);
        }
        self.check_isr();
    }

    /// A replica has all committed records below its high watermark, and the high watermark of a
    /// process never decreases.
    fn check_node(&mut self, index: usize) {
        let node = &self.nodes[index];
        let Some(replica) = &node.replica else { return };
        let positions = replica.positions(&node.log);
        let high_watermark = positions.high_watermark();
        let (start, records) = node.log.all_records();
        let end = high_watermark.0 as usize;
        assert!(
            end <= self.clients.committed.len(),
            "broker {index} has high watermark {high_watermark}, which no leader has committed"
        );
        assert_eq!(
            records[start..end],
            self.clients.committed[start..end],
            "broker {index} has different records than the committed ones"
        );
        let last = &mut self.clients.high_watermarks[index];
        let before = if last.0 == node.broker_epoch { last.1 } else { Offset(0) };
        assert!(
            before <= high_watermark,
            "the high watermark of broker {index} decreased from {before} to {high_watermark}"
        );
        *last = (node.broker_epoch, high_watermark);
        if let Replica::Leader(leader) = replica {
            self.check_leader(leader, node);
        }
    }

    /// The leader's responses to OffsetForLeaderEpoch include all acknowledged records.
    fn check_leader(&self, leader: &replica::Leader, node: &Node) {
        if leader.leader_epoch() < self.controller.partition().leader_epoch {
            return;
        }
        for (offset, value) in &self.clients.acknowledged {
            let (epoch, committed) = self.clients.committed[offset.0 as usize];
            assert_eq!(committed, *value, "the acknowledged record at {offset} is not the committed one");
            let end = leader.end_of_epoch(epoch, &node.log).unwrap();
            assert!(
                end.epoch != epoch || end.end > *offset,
                "epoch {epoch} ends at {end:?}, but offset {offset} was acknowledged"
            );
        }
    }

    /// Each replica that the controller can elect has all committed records on its disk, unless
    /// bit rot has destroyed some and the replica still refuses to lead.
    fn check_isr(&self) {
        let partition = self.controller.partition();
        for id in partition.isr.iter().chain(&partition.eligible_leader_replicas) {
            let Node { log, has_bit_rot: false, .. } = &self.nodes[usize::try_from(id.0).unwrap()] else {
                continue;
            };
            let (start, records) = log.all_records();
            let committed = &self.clients.committed;
            let confirmed = log.confirmed().0 as usize;
            assert!(
                confirmed >= committed.len(),
                "broker {id} can be elected with {confirmed} of {} committed records",
                committed.len()
            );
            assert_eq!(records[start..committed.len().max(start)], committed[start.min(committed.len())..]);
        }
    }
}
