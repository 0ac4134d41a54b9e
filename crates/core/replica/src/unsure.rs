//! A replica whose recovery has discarded the end of its log, which may have been committed.
//!
//! All replicas that can be elected had the committed records. One that has lost some of them is
//! therefore shorter than each of the others, and one comparison of log ends reveals it. Other
//! replicas prove nothing: their logs can be longer and still lack committed records.

use common::{BrokerId, LeaderEpoch, Mutant, Partition};

use crate::{FollowerFetch, IsrMember, IsrProposal, PartitionMetadata, ReplicaLog, ReplicaSettings};

/// The state of a replica until it is known to have all committed records, or no longer needs them.
/// It follows like any other replica, but does not lead.
#[derive(Debug, Clone)]
pub struct UnsureReplica {
    me: BrokerId,
    was_outside_isr: bool,
    election: Option<PendingElection>,
}

/// An election that this replica has won, but not acted on.
#[derive(Debug, Clone)]
struct PendingElection {
    epoch: LeaderEpoch,
    since_ms: i64,
    longer: Option<IsrMember>,
}

/// How the log of an unsure replica compares with that of another replica that can be elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogComparison {
    /// The log has all committed records. The replica is no longer unsure.
    Complete,
    /// The other log is longer. Send the [`handover`](UnsureReplica::handover).
    Shorter,
}

impl UnsureReplica {
    /// Creates the state for broker `me`. Call [`update`](Self::update) before the first fetch.
    pub fn new(me: BrokerId) -> Self {
        Self { me, was_outside_isr: false, election: None }
    }

    /// Applies metadata that includes the registration of this process. Returns `None` if the
    /// replica is no longer unsure.
    #[must_use]
    pub fn update(
        mut self,
        settings: &ReplicaSettings,
        metadata: &PartitionMetadata,
        now_ms: i64,
    ) -> Option<Self> {
        let Partition { leader, leader_epoch, isr, restored_in, .. } = &metadata.partition;
        self.was_outside_isr |= !isr.contains(&self.me);
        // After its registration, a broker shares an ISR only if it has caught up. A registration
        // does not change the ISRs of deleted topics.
        let has_caught_up =
            isr.len() > 1 && isr.contains(&self.me) && (restored_in.is_none() || self.was_outside_isr);
        if has_caught_up || !metadata.relies_on(self.me) || Mutant::LeadWhileUnsure.is_active() {
            return None;
        }
        self.election.take_if(|election| election.epoch != *leader_epoch);
        if *leader == Some(self.me) {
            if settings.committed_may_be_lost || self.witnesses(metadata).next().is_none() {
                return None;
            }
            self.election.get_or_insert(PendingElection {
                epoch: *leader_epoch,
                since_ms: now_ms,
                longer: None,
            });
        }
        Some(self)
    }

    /// Returns the metadata for the [`Replica`](crate::Replica), in which it is never the leader.
    /// It thus serves no clients, and makes no follower truncate.
    pub fn without_leadership(&self, mut metadata: PartitionMetadata) -> PartitionMetadata {
        metadata.partition.leader.take_if(|leader| *leader == self.me);
        metadata
    }

    /// The replicas whose fetch ends the wait.
    pub fn witnesses(&self, metadata: &PartitionMetadata) -> impl Iterator<Item = BrokerId> {
        metadata.partition.replicas.iter().copied().filter(|id| *id != self.me && metadata.relies_on(*id))
    }

    /// The time since which this replica would lead if it were sure.
    pub fn elected_ms(&self) -> Option<i64> {
        self.election.as_ref().map(|election| election.since_ms)
    }

    /// Compares the log with that of a follower. Returns `None` if the fetch shows nothing new.
    pub fn on_fetch(
        &mut self,
        metadata: &PartitionMetadata,
        fetch: &FollowerFetch,
        log: &impl ReplicaLog,
    ) -> Option<LogComparison> {
        let FollowerFetch { broker_id, broker_epoch, .. } = *fetch;
        // Another process of that broker may have another disk.
        let counts = self.witnesses(metadata).any(|id| id == broker_id)
            && metadata.online.get(&broker_id) == Some(&broker_epoch)
            && self.handover(metadata).is_none();
        let election =
            self.election.as_mut().filter(|election| counts && election.epoch == fetch.leader_epoch)?;
        if fetch.fetch_offset <= log.log_end() {
            return Some(LogComparison::Complete);
        }
        election.longer = Some(IsrMember { broker_id, broker_epoch });
        Some(LogComparison::Shorter)
    }

    /// Returns the proposal that makes another replica the leader, if a longer log is available.
    /// Each handover leads to a longer log or a smaller ISR, so handovers end.
    pub fn handover(&self, metadata: &PartitionMetadata) -> Option<IsrProposal> {
        let longer = self.election.as_ref()?.longer?;
        let Partition { leader_epoch, partition_epoch, .. } = metadata.partition;
        if metadata.partition.isr.contains(&longer.broker_id) {
            return metadata.isr_without(self.me);
        }
        let is_available = metadata.relies_on(longer.broker_id)
            && metadata.online.get(&longer.broker_id) == Some(&longer.broker_epoch);
        is_available.then(|| IsrProposal { leader_epoch, partition_epoch, new_isr: vec![longer] })
    }
}
