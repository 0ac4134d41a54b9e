//! The cluster metadata of a partition, and the settings of its replicas.

use std::collections::BTreeMap;

use common::{BrokerEpoch, BrokerId, Impairment, LeaderEpoch, Partition};

use crate::{IsrMember, IsrProposal};

/// A partition in the cluster metadata, and the brokers that can join its ISR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// Leader, ISR and epochs.
    pub partition: Partition,
    /// The replicas that are ONLINE, including this broker's own, with the epochs of their
    /// registrations. Only these replicas can join the ISR (KIP-841, KIP-903). A change here
    /// matters even if `partition` stays the same.
    pub online: BTreeMap<BrokerId, BrokerEpoch>,
    /// The replicas on demoted brokers. They are in the ISR only while it needs them.
    pub demoted: Box<[(BrokerId, Impairment)]>,
}

impl PartitionMetadata {
    /// Creates the metadata for a partition without demoted replicas.
    pub fn new(partition: Partition, online: BTreeMap<BrokerId, BrokerEpoch>) -> Self {
        Self { partition, online, demoted: Box::default() }
    }

    /// Returns a proposal for `me` to leave the ISR because its disk failed. Producers then no
    /// longer wait for it, and another replica leads.
    ///
    /// `None` if `me` is the last member, because committed records are read from it. Also `None`
    /// if another member is not ONLINE, because the controller would reject the proposal. The
    /// leader counts `me` until it receives the change, so the change is safe at any time.
    pub fn isr_without(&self, me: BrokerId) -> Option<IsrProposal> {
        let partition = &self.partition;
        if !partition.isr.contains(&me) || partition.isr.len() < 2 {
            return None;
        }
        let member = |id: &BrokerId| {
            let broker_epoch = *self.online.get(id)?;
            Some(IsrMember { broker_id: *id, broker_epoch })
        };
        let others = partition.isr.iter().filter(|id| **id != me);
        Some(self.proposal(others.map(member).collect::<Option<_>>()?))
    }

    /// Returns the proposal with which a leader passes its role to an eligible replica. `None` if
    /// that replica is not ONLINE.
    pub fn handover_to(&self, broker_id: BrokerId) -> Option<IsrProposal> {
        let broker_epoch = *self.online.get(&broker_id)?;
        Some(self.proposal(vec![IsrMember { broker_id, broker_epoch }]))
    }

    pub(crate) fn proposal(&self, new_isr: Vec<IsrMember>) -> IsrProposal {
        let Partition { leader_epoch, partition_epoch, .. } = self.partition;
        IsrProposal { leader_epoch, partition_epoch, new_isr, commit_point: None }
    }

    /// Returns a proposal for `me` to leave the ISR, even as the last member, because it lacks
    /// committed records. `None` if the controller does not rely on `me`.
    pub fn withdrawal(&self, me: BrokerId) -> Option<IsrProposal> {
        self.relies_on(me).then(|| self.proposal(Vec::new()))
    }

    /// Returns the request after which `me` [may reset](Self::may_reset) its log. `None` if it
    /// already may, or if no leader has the committed records.
    pub fn reset_request(&self, me: BrokerId, last_fetch_epoch: Option<LeaderEpoch>) -> Option<IsrProposal> {
        let is_needed = self.partition.leader.is_some() && !self.may_reset(me, last_fetch_epoch);
        is_needed.then(|| self.proposal(Vec::new()))
    }

    /// Whether the controller relies on the records of `replica`: it can elect `replica` as leader.
    pub fn relies_on(&self, replica: BrokerId) -> bool {
        let Partition { isr, eligible_leader_replicas, .. } = &self.partition;
        isr.contains(&replica) || eligible_leader_replicas.contains(&replica)
    }

    /// Whether `me` can delete its records and refetch them, because no other broker relies on them
    /// now or will later. `last_fetch_epoch` is the leader epoch of its last fetch.
    ///
    /// A leader adds a replica to the ISR only for fetches in its own leader epoch, and `me` has
    /// not fetched in the current one. A member that leaves the ISR voluntarily ensures this,
    /// because its withdrawal starts a new leader epoch.
    pub fn may_reset(&self, me: BrokerId, last_fetch_epoch: Option<LeaderEpoch>) -> bool {
        let Partition { leader, leader_epoch, .. } = self.partition;
        leader.is_some_and(|leader| leader != me)
            && last_fetch_epoch.is_none_or(|last_fetch_epoch| last_fetch_epoch < leader_epoch)
            && !self.relies_on(me)
    }
}

/// Settings of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaSettings {
    /// `min.insync.replicas`. A value above the number of replicas means all replicas.
    pub min_insync_replicas: usize,
    /// `replica.lag.time.max.ms`: an ISR member that has not caught up for longer than this is
    /// removed.
    pub replica_lag_time_max_ms: i64,
    /// The controller fences a broker that sends no heartbeat for this long. A leader without a
    /// session accepts records only while the whole ISR has fetched within this time.
    pub session_timeout_ms: i64,
    /// Whether a leader can lack committed records: `unclean.leader.election.enable` is set, or the
    /// flush policy does not wait for the disk. If `false`, a follower never truncates records that
    /// it knows to be committed.
    pub committed_may_be_lost: bool,
}
