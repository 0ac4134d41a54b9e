//! The state of a leader, and the events that change it.

use std::collections::BTreeMap;

use common::{
    BrokerEpoch, BrokerId, CommitPoint, Impairment, LeaderEpoch, Offset, PartitionEpoch, TierPointer,
};

use super::isr::{IsrChange, IsrProposal};
use crate::{PartitionMetadata, Positions, ReplicaLog, ReplicaSettings, TierStart, tier_range::revives};

/// The work that the caller has to do after an event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use = "requests may be waiting for these effects"]
pub struct Effects {
    /// The new high watermark, if it advanced. Complete the requests that wait for it.
    pub high_watermark: Option<Offset>,
    /// All records that earlier leaders acknowledged are now known to be committed. See
    /// [`Leader::is_ready`].
    pub became_ready: bool,
    /// Send this proposal to the controller. Retry until there is a result, or until
    /// [`Leader::proposal`] returns a different one. Pass the result to [`Leader::on_isr_result`].
    pub proposal: Option<IsrProposal>,
}

/// A follower's progress, as observed from its fetches in the current leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerState {
    /// The registration that sent the last fetch. `None` if the follower has never fetched.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The follower has durably replicated all records below this offset. `None` if it has never
    /// fetched, or has not fetched since it left the ISR. Decreases only after a new registration.
    pub log_end: Option<Offset>,
    /// The end of the follower's log in its last fetch. Kept when the follower leaves the ISR; used
    /// for metrics only.
    pub reported_end: Option<Offset>,
    pub log_start: Offset,
    /// The latest time whose records the follower is known to have completely.
    pub caught_up_ms: Option<i64>,
    /// The time of the last fetch or heartbeat.
    pub fetched_ms: Option<i64>,
    /// The leader's log end at an earlier fetch, and the time of that fetch. It becomes
    /// `caught_up_ms` when the follower reaches the offset.
    pub(super) target: Option<(Offset, i64)>,
}

impl FollowerState {
    pub(super) fn unknown() -> Self {
        Self {
            broker_epoch: None,
            log_end: None,
            reported_end: None,
            log_start: Offset(0),
            caught_up_ms: None,
            fetched_ms: None,
            target: None,
        }
    }

    /// Clears everything except the broker epoch, the log start and the end offset used for
    /// metrics.
    pub(super) fn reset_progress(&mut self) {
        let Self { broker_epoch, reported_end, log_start, .. } = *self;
        *self = Self { broker_epoch, reported_end, log_start, ..Self::unknown() };
    }
}

/// The state of a leader during one leader epoch.
#[derive(Debug, Clone)]
pub struct Leader {
    pub(super) me: BrokerId,
    pub(super) settings: ReplicaSettings,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) partition_epoch: PartitionEpoch,
    /// The log end at the start of this epoch. Earlier leaders may have acknowledged all records
    /// below it.
    pub(super) epoch_start: Offset,
    /// The log end at the latest event.
    pub(super) evaluated_end: Offset,
    pub(super) replicas: Vec<BrokerId>,
    /// The controller's ISR in the newest metadata.
    pub(super) isr: Vec<BrokerId>,
    /// The replicas outside the ISR that the controller can elect (KIP-966).
    pub(super) eligible_leaders: Vec<BrokerId>,
    /// The brokers that can be in the ISR.
    pub(super) online: BTreeMap<BrokerId, BrokerEpoch>,
    pub(super) demoted: Box<[(BrokerId, Impairment)]>,
    /// The replicas whose disks are too full for the records of producers.
    pub(super) full: Vec<BrokerId>,
    pub(super) change: IsrChange,
    /// The state of each other replica. Each leader epoch starts with new states, so that progress
    /// from earlier epochs does not count. They are boxed, because a map has at least 11 slots.
    pub(super) followers: BTreeMap<BrokerId, Box<FollowerState>>,
    /// Never decreases. Can be below `epoch_start` at first.
    pub(super) high_watermark: Offset,
    /// The point that the controller has stored.
    pub(super) commit_point: Option<Box<CommitPoint>>,
    /// Whether this broker has a session with the controller.
    pub(super) in_session: bool,
    pub(super) tier: Option<Box<TierPointer>>,
    pub tier_start: TierStart,
}

impl Leader {
    /// Creates the leader after an election. `high_watermark` is the value that this replica knew
    /// as a follower or stored before a restart. It is clamped to the range of the log.
    ///
    /// # Panics
    /// If `me` is not the leader in `metadata`.
    pub fn new(
        me: BrokerId,
        settings: ReplicaSettings,
        metadata: PartitionMetadata,
        log: &impl ReplicaLog,
        high_watermark: Offset,
        now_ms: i64,
    ) -> (Self, Effects) {
        let PartitionMetadata { partition, online, demoted } = metadata;
        assert!(
            partition.leader == Some(me),
            "broker {me} is not the leader of the partition; the leader is {:?}",
            partition.leader
        );
        let mut leader = Self {
            me,
            settings,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            epoch_start: log.log_end(),
            evaluated_end: log.log_end(),
            replicas: partition.replicas,
            isr: partition.isr,
            eligible_leaders: partition.eligible_leader_replicas,
            online,
            demoted,
            full: Vec::new(),
            change: IsrChange::None { not_before_ms: None },
            followers: BTreeMap::new(),
            high_watermark: high_watermark.clamp(log.log_start(), log.log_end()),
            commit_point: partition.commit_point,
            in_session: true,
            tier: partition.tier,
            tier_start: TierStart::default(),
        };
        leader.update_followers(now_ms);
        let became_ready = leader.is_ready();
        let effects = leader.reevaluate(log, now_ms);
        (leader, Effects { became_ready: effects.became_ready || became_ready, ..effects })
    }

    /// Applies new metadata for the same leader epoch: a new ISR, new replicas, or a change in
    /// which brokers are ONLINE. Ignores older metadata.
    pub fn update(&mut self, metadata: PartitionMetadata, log: &impl ReplicaLog, now_ms: i64) -> Effects {
        let PartitionMetadata { partition, online, demoted } = metadata;
        if partition.leader_epoch != self.leader_epoch || partition.partition_epoch < self.partition_epoch {
            return Effects::default();
        }
        self.online = online;
        self.demoted = demoted;
        self.apply_partition(partition, now_ms);
        self.reevaluate(log, now_ms)
    }

    /// Applies new settings. They take effect with the next event.
    pub fn set_settings(&mut self, settings: ReplicaSettings) {
        self.settings = settings;
    }

    /// Handles a change to the leader's own log: an append, a sync or a new log start.
    pub fn on_log_change(&mut self, log: &impl ReplicaLog, now_ms: i64) -> Effects {
        self.high_watermark = self.high_watermark.max(log.log_start());
        self.reevaluate(log, now_ms)
    }

    /// Detects lagging replicas. Call this a few times per `replica_lag_time_max_ms`.
    pub fn tick(&mut self, log: &impl ReplicaLog, now_ms: i64) -> Effects {
        self.reevaluate(log, now_ms)
    }

    /// Records whether the disk of a replica is full. That can be the leader's own.
    pub fn set_full(&mut self, id: BrokerId, is_full: bool, log: &impl ReplicaLog, now_ms: i64) -> Effects {
        if self.full.contains(&id) == is_full {
            return Effects::default();
        }
        self.full.retain(|it| *it != id);
        self.full.extend(is_full.then_some(id));
        self.reevaluate(log, now_ms)
    }

    /// Whether any replica on an ONLINE broker has a full disk.
    pub fn has_full_replica(&self) -> bool {
        self.full.iter().any(|id| self.online.contains_key(id))
    }

    /// Sets whether this broker has a session with the controller. See [`Leader::is_cut_off`].
    pub fn set_in_session(&mut self, in_session: bool) {
        self.in_session = in_session;
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The log end at the start of the leader epoch.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// The partition epoch of the newest metadata.
    pub fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// All replicas. The preferred leader comes first.
    pub fn replicas(&self) -> &[BrokerId] {
        &self.replicas
    }

    /// The controller's ISR in the newest metadata.
    pub fn isr(&self) -> &[BrokerId] {
        &self.isr
    }

    pub fn followers(&self) -> impl Iterator<Item = (BrokerId, &FollowerState)> {
        self.followers.iter().map(|(id, state)| (*id, &**state))
    }

    /// The number of records that `follower` lacks, as of its last fetch. Also available for a
    /// follower that is offline. `None` if it has not fetched in this leader epoch.
    pub fn lag(&self, follower: BrokerId, log: &impl ReplicaLog) -> Option<i64> {
        let reported_end = self.followers.get(&follower)?.reported_end?;
        Some((log.log_end() - reported_end).max(0))
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    pub fn positions(&self, log: &impl ReplicaLog) -> Positions {
        Positions::of(log, self.high_watermark)
    }

    /// The lowest log start of all replicas that are ONLINE or can be elected. DeleteRecords
    /// returns it as the low watermark, so no clean election brings back the records below it.
    pub fn low_watermark(&self, log: &impl ReplicaLog) -> Offset {
        let counts = |id| self.online.contains_key(id) || self.eligible_leaders.contains(id);
        let counted = self.followers.iter().filter(|(id, _)| counts(*id));
        counted.map(|(_, follower)| follower.log_start).fold(log.log_start(), Offset::min)
    }

    /// Whether an election of `follower` would bring back records that this leader has deleted.
    pub fn would_revive(&self, follower: &FollowerState, log: &impl ReplicaLog) -> bool {
        revives(self.tier.as_deref(), follower.log_start, log.log_start())
    }

    /// Updates the high watermark and the ISR proposal after any state change.
    pub(super) fn reevaluate(&mut self, log: &impl ReplicaLog, now_ms: i64) -> Effects {
        self.evaluated_end = log.log_end();
        let was_ready = self.is_ready();
        let high_watermark = self.advance_high_watermark(log, now_ms);
        let proposal = self.propose_isr(log, now_ms);
        Effects { high_watermark, became_ready: !was_ready && self.is_ready(), proposal }
    }

    /// Creates and removes follower states to match `replicas`. New ISR members count as caught up,
    /// so they get the full `replica_lag_time_max_ms` to send a fetch.
    pub(super) fn update_followers(&mut self, now_ms: i64) {
        let me = self.me;
        let replicas = &self.replicas;
        self.followers.retain(|id, _| replicas.contains(id));
        for id in replicas.iter().filter(|id| **id != me) {
            let follower = self.followers.entry(*id).or_insert_with(|| Box::new(FollowerState::unknown()));
            if self.isr.contains(id) {
                follower.caught_up_ms.get_or_insert(now_ms);
            }
        }
    }
}
