//! The role of a replica, and how new metadata changes it.

use common::{BrokerId, LeaderEpoch, Offset, PartitionEpoch};

use crate::{
    Effects, Follower, Leader, PartitionMetadata, Positions, ReplicaLog, ReplicaSettings, WrongEpoch,
};

/// A replica of a partition, in its current role.
#[derive(Debug, Clone)]
pub enum Replica {
    /// Leads the partition.
    Leader(Box<Leader>),
    /// Follows the leader, or waits for one.
    Follower(Follower),
}

/// How new metadata changed the role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleChange {
    /// The role and the leader epoch are unchanged.
    None,
    /// The replica became the leader for a new epoch. It may also have led in the previous one.
    Elected,
    /// The replica no longer leads. Pending acknowledgements have to be canceled.
    SteppedDown,
    /// The replica still follows, but the leader or its epoch changed.
    NewLeader,
}

impl Replica {
    /// Creates the replica of broker `me` in the role that the metadata assigns. `high_watermark`
    /// is the value that was stored before a restart, or 0.
    pub fn new(
        me: BrokerId,
        settings: ReplicaSettings,
        metadata: PartitionMetadata,
        log: &impl ReplicaLog,
        high_watermark: Offset,
        now_ms: i64,
    ) -> (Self, Effects) {
        if metadata.partition.leader == Some(me) {
            let (leader, effects) = Leader::new(me, settings, metadata, log, high_watermark, now_ms);
            (Self::Leader(Box::new(leader)), effects)
        } else {
            let follower = Follower::new(settings, &metadata, log, high_watermark);
            (Self::Follower(follower), Effects::default())
        }
    }

    /// Applies new metadata and settings. Ignores older metadata.
    pub fn update(
        &mut self,
        me: BrokerId,
        settings: ReplicaSettings,
        metadata: PartitionMetadata,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> (RoleChange, Effects) {
        if metadata.partition.partition_epoch < self.partition_epoch() {
            return (RoleChange::None, Effects::default());
        }
        let leads = metadata.partition.leader == Some(me);
        let change = match self {
            Self::Leader(leader) if leads && metadata.partition.leader_epoch == leader.leader_epoch() => {
                leader.set_settings(settings);
                return (RoleChange::None, leader.update(metadata, log, now_ms));
            }
            Self::Follower(follower) if !leads => {
                follower.set_settings(settings);
                let change =
                    if follower.update(&metadata) { RoleChange::NewLeader } else { RoleChange::None };
                return (change, Effects::default());
            }
            _ if leads => RoleChange::Elected,
            _ => RoleChange::SteppedDown,
        };
        let (replica, effects) = Self::new(me, settings, metadata, log, self.high_watermark(), now_ms);
        *self = replica;
        (change, effects)
    }

    /// Whether [`update`](Self::update) with this metadata returns [`RoleChange::Elected`].
    pub fn is_elected_by(&self, me: BrokerId, metadata: &PartitionMetadata) -> bool {
        let partition = &metadata.partition;
        let leads_already = matches!(self, Self::Leader(it) if it.leader_epoch() == partition.leader_epoch);
        partition.leader == Some(me) && partition.partition_epoch >= self.partition_epoch() && !leads_already
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        match self {
            Self::Leader(leader) => leader.leader_epoch(),
            Self::Follower(follower) => follower.leader_epoch(),
        }
    }

    /// The partition epoch of the newest metadata.
    pub fn partition_epoch(&self) -> PartitionEpoch {
        match self {
            Self::Leader(leader) => leader.partition_epoch(),
            Self::Follower(follower) => follower.partition_epoch(),
        }
    }

    pub fn high_watermark(&self) -> Offset {
        match self {
            Self::Leader(leader) => leader.high_watermark(),
            Self::Follower(follower) => follower.high_watermark(),
        }
    }

    pub fn positions(&self, log: &impl ReplicaLog) -> Positions {
        Positions::of(log, self.high_watermark())
    }

    /// Checks the leader epoch in a request. `None` is always valid.
    pub fn check_epoch(&self, requested: Option<LeaderEpoch>) -> Result<(), WrongEpoch> {
        WrongEpoch::check(requested, self.leader_epoch())
    }

    /// The leader state. `None` if this replica does not lead.
    pub fn as_leader(&mut self) -> Option<&mut Leader> {
        match self {
            Self::Leader(leader) => Some(leader),
            Self::Follower(_) => None,
        }
    }

    /// The follower state. `None` if this replica leads.
    pub fn as_follower(&mut self) -> Option<&mut Follower> {
        match self {
            Self::Leader(_) => None,
            Self::Follower(follower) => Some(follower),
        }
    }
}
