//! The rules for partition leaders and ISRs. They depend on the partition, the settings of its
//! topic, and the ONLINE brokers.
//!
//! Only replicas with all acknowledged records can be elected: members of the ISR, and eligible
//! replicas, which left the ISR when it was too small for the high watermark to advance (KIP-966).
//! The last members stay in the ISR when their brokers stop, so that the metadata still records
//! which replicas can lead. Any other replica is elected only uncleanly, if the topic's settings or
//! an operator allow it.

use std::collections::BTreeMap;

use common::{
    Broker, BrokerId, DemotionCause, Impairment, MinInsyncReplicas, Partition, Topic,
    demotion::{is_dispensable, members_needed},
};
use settings::{
    broker_config::LOG_CLEANUP_PAUSED,
    topic_config::{min_insync_replicas, unclean_leader_election_enable},
};

use crate::{State, reassignment, state::Brokers};

/// The settings of a topic that affect elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ElectionRules {
    pub(crate) min_insync: MinInsyncReplicas,
    /// Whether a replica that may lack acknowledged records can lead if no other replica can.
    pub(crate) unclean: bool,
}

/// The candidate brokers in an election.
#[derive(Clone, Copy)]
pub(crate) struct ElectionCandidates<'a> {
    pub(crate) brokers: &'a Brokers,
    /// Whether a broker is ONLINE at the time of the election, which can differ from the current
    /// state.
    pub(crate) is_online: &'a dyn Fn(BrokerId) -> bool,
}

impl ElectionCandidates<'_> {
    /// Returns the ONLINE member of `isr` that is least impaired. Among equals, `current` stays,
    /// and otherwise the first one leads. A member that cannot fetch precedes all others, because
    /// it would block any other leader.
    pub(crate) fn choose_leader(self, isr: &[BrokerId], current: Option<BrokerId>) -> Option<BrokerId> {
        let online = isr.iter().copied().filter(|id| (self.is_online)(*id));
        online.min_by_key(|id| (!self.cannot_fetch(*id), self.brokers.impairment(*id), Some(*id) != current))
    }

    fn cannot_fetch(self, id: BrokerId) -> bool {
        self.brokers.get(id).and_then(Broker::demoted_for) == Some(DemotionCause::CannotFetch)
    }

    /// Returns an eligible replica that can commit records, if no member of `isr` can. A leader
    /// that its followers cannot reach may have removed them, or they may have restarted.
    fn substitute(self, partition: &Partition, isr: &[BrokerId]) -> Option<BrokerId> {
        if isr.iter().any(|id| self.can_commit(*id)) {
            return None;
        }
        self.choose_leader(&partition.eligible_leader_replicas, None).filter(|id| self.can_commit(*id))
    }

    /// Whether a broker could commit records as the leader.
    fn can_commit(self, id: BrokerId) -> bool {
        self.brokers.impairment(id) < Some(Impairment::Blocked) || self.cannot_fetch(id)
    }
}

impl ElectionRules {
    pub(crate) fn of(state: &State, topic: &Topic) -> Self {
        Self::new(&topic.configs, state.broker_configs.cluster_wide())
    }

    /// Derives the rules from a topic's settings and the cluster-wide broker settings.
    pub(crate) fn new(topic: &BTreeMap<String, String>, cluster_wide: &BTreeMap<String, String>) -> Self {
        // Both settings have the same name for topics and for brokers.
        let effective = |name| if topic.contains_key(name) { topic } else { cluster_wide };
        // After a recovery, the setting may be outdated, and the first broker to return would lead.
        let is_paused =
            || LOG_CLEANUP_PAUSED.read(cluster_wide.get(LOG_CLEANUP_PAUSED.name()).map(String::as_str));
        Self {
            min_insync: min_insync_replicas(effective("min.insync.replicas")),
            unclean: unclean_leader_election_enable(effective("unclean.leader.election.enable"))
                && !is_paused(),
        }
    }

    /// The same rules without unclean elections.
    pub(crate) fn clean(self) -> Self {
        Self { unclean: false, ..self }
    }
}

/// Updates the leader and the ISR for the current set of ONLINE brokers. Returns `None` if nothing
/// changes.
///
/// - Members that are not ONLINE leave the ISR, unless it would be empty. In that case, the first
///   eligible ONLINE replica becomes the ISR. Without one, the ISR stays as it is, unless the topic
///   allows unclean elections. An eligible replica also replaces members that are all blocked.
/// - The leader is [chosen](ElectionCandidates::choose_leader) from the ISR, which has the order of
///   `replicas`. Without an ONLINE member, the partition has no leader.
///
/// Fencing, draining, registration and the return of a broker all use this rule.
pub(crate) fn update_leadership(
    partition: &Partition,
    rules: ElectionRules,
    candidates: ElectionCandidates<'_>,
) -> Option<Partition> {
    let ElectionCandidates { is_online, .. } = candidates;
    let all_online = partition.isr.iter().all(|member| is_online(*member));
    let is_best = |leader| candidates.choose_leader(&partition.isr, Some(leader)) == Some(leader);
    if all_online
        && partition.leader.is_some_and(is_best)
        && candidates.substitute(partition, &partition.isr).is_none()
    {
        return None;
    }
    let mut isr: Vec<_> = partition.isr.iter().copied().filter(|id| is_online(*id)).collect();
    if let Some(eligible) = candidates.substitute(partition, &isr) {
        isr = vec![eligible];
    }
    if isr.is_empty() {
        isr.extend(candidates.choose_leader(&partition.eligible_leader_replicas, None));
    }
    if isr.is_empty() {
        if rules.unclean
            && let Some(elected) = elect_uncleanly(partition, rules, candidates)
        {
            return Some(elected);
        }
        isr.clone_from(&partition.isr);
    }
    with_leader_and_isr(partition, rules, candidates.choose_leader(&isr, partition.leader), isr)
}

/// Takes the leadership from a demoted broker, and removes the demoted members that the ISR can do
/// without. Returns `None` if nothing changes.
pub(crate) fn avoid_impaired(
    partition: &Partition,
    rules: ElectionRules,
    candidates: ElectionCandidates<'_>,
) -> Option<Partition> {
    let impairment_of = |id| candidates.brokers.impairment(id);
    if partition.is_offline() || partition.isr.iter().all(|id| impairment_of(*id).is_none()) {
        return None;
    }
    let min_isr = partition.min_isr(rules.min_insync);
    let stays = |id: &BrokerId| {
        // A blocked member stores no second copy. It joins again if it can follow this leader.
        let is_blocked = impairment_of(*id) == Some(Impairment::Blocked);
        let needed = if is_blocked { min_isr } else { members_needed(min_isr) };
        !is_dispensable(*id, &partition.isr, needed, impairment_of)
    };
    let mut isr: Vec<_> = partition.isr.iter().copied().filter(stays).collect();
    if let Some(eligible) = candidates.substitute(partition, &isr) {
        isr = vec![eligible];
    }
    with_leader_and_isr(partition, rules, candidates.choose_leader(&isr, partition.leader), isr)
}

/// Moves leadership to the preferred replica. Returns `None` if that replica already leads, is out
/// of sync, is demoted, or is not ONLINE.
pub(crate) fn elect_preferred_leader(
    partition: &Partition,
    rules: ElectionRules,
    candidates: ElectionCandidates<'_>,
) -> Option<Partition> {
    let preferred = *partition.replicas.first()?;
    let is_best = candidates.choose_leader(&partition.isr, Some(preferred)) == Some(preferred);
    if is_best && candidates.brokers.impairment(preferred).is_none() {
        with_leader_and_isr(partition, rules, Some(preferred), partition.isr.clone())
    } else {
        None
    }
}

/// Elects an ONLINE replica even if it lacks acknowledged records. Returns `None` if no replica is
/// ONLINE.
///
/// Replicas are preferred in the order of `replicas`. Those that have lost a disk come last,
/// ordered from the oldest loss to the most recent. Replicas that are being added by a reassignment
/// cannot be elected.
pub(crate) fn elect_uncleanly(
    partition: &Partition,
    rules: ElectionRules,
    candidates: ElectionCandidates<'_>,
) -> Option<Partition> {
    let settled = partition.replicas.iter().copied().take(partition.settled_replicas());
    let disk_lost_at = |id: &BrokerId| candidates.brokers.get(*id).and_then(|broker| broker.disk_lost_at);
    let leader = settled
        .filter(|id| (candidates.is_online)(*id))
        .min_by_key(|id| (disk_lost_at(id), candidates.brokers.impairment(*id)))?;
    // The logs of the former eligible replicas may diverge from the new leader's log.
    let after = Partition {
        leader: Some(leader),
        isr: vec![leader],
        eligible_leader_replicas: Vec::new(),
        commit_point: None,
        ..partition.clone()
    };
    finish_change(partition, rules, after)
}

/// Removes a replica that has lost its data from the ISR, even as the last member, and from the
/// eligible replicas. Returns `None` if it was in neither.
pub(crate) fn remove_lost_replica(
    partition: &Partition,
    rules: ElectionRules,
    broker: BrokerId,
) -> Option<Partition> {
    let mut without = partition.clone();
    without.isr.retain(|member| *member != broker);
    without.eligible_leader_replicas.retain(|replica| *replica != broker);
    without.leader = partition.leader.filter(|leader| *leader != broker);
    let isr = without.isr.clone();
    without.eligible_leader_replicas = eligible_replicas(&without, rules, &isr);
    finish_change(partition, rules, without)
}

/// Changes the leader and the ISR, and everything that depends on them. Returns `None` if nothing
/// changes.
pub(crate) fn with_leader_and_isr(
    partition: &Partition,
    rules: ElectionRules,
    leader: Option<BrokerId>,
    isr: Vec<BrokerId>,
) -> Option<Partition> {
    let eligible_leader_replicas = eligible_replicas(partition, rules, &isr);
    finish_change(partition, rules, Partition { leader, isr, eligible_leader_replicas, ..partition.clone() })
}

/// Returns the eligible replicas for a new ISR. While the ISR is too small for the high watermark
/// to advance, these are the current ISR members and eligible replicas that are not in the new ISR.
pub(crate) fn eligible_replicas(
    partition: &Partition,
    rules: ElectionRules,
    isr: &[BrokerId],
) -> Vec<BrokerId> {
    if isr.len() >= partition.min_isr(rules.min_insync) {
        return Vec::new();
    }
    let has_all =
        |id: &BrokerId| partition.isr.contains(id) || partition.eligible_leader_replicas.contains(id);
    partition.replicas.iter().copied().filter(|id| !isr.contains(id) && has_all(id)).collect()
}

/// Completes a change: finishes a reassignment if possible, and raises the epochs. Returns `None`
/// if nothing has changed.
pub(crate) fn finish_change(
    before: &Partition,
    rules: ElectionRules,
    mut after: Partition,
) -> Option<Partition> {
    reassignment::complete(&mut after, rules);
    if after == *before {
        return None;
    }
    if after.leader != before.leader {
        after.leader_epoch = before.leader_epoch.next();
    }
    after.partition_epoch = before.partition_epoch.next();
    Some(after)
}
