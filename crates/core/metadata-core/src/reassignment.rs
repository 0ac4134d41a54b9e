//! The rules for moving the replicas of a partition (KIP-455).
//!
//! During a move, `replicas` contains the original replicas, followed by the new ones. The
//! preferred leader therefore stays the same, and a canceled move restores the original state. The
//! move is complete when all new replicas are in sync. The same decision that adds the last one to
//! the ISR also completes the move.

use common::{BrokerId, Partition, Reassignment};

use crate::election::{ElectionRules, eligible_replicas, finish_change};

/// Starts a move to `target`. Returns `None` if nothing changes.
///
/// A move in progress is replaced. Replicas added only by that move are removed, even if they are
/// in sync.
pub(crate) fn start(
    partition: &Partition,
    rules: ElectionRules,
    target: &[BrokerId],
) -> Result<Option<Partition>, TooFewCopies> {
    let settled = settled(partition);
    let difference = |ids: &[BrokerId], others: &[BrokerId]| {
        ids.iter().copied().filter(|id| !others.contains(id)).collect::<Vec<_>>()
    };
    let adding = difference(target, settled);
    let removing = difference(settled, target);
    let replicas = [settled, &adding].concat();
    let reassignment = Reassignment { target: target.to_vec(), adding, removing };
    let reassignment = (target != settled).then(|| Box::new(reassignment));
    change_replicas(partition, rules, replicas, reassignment)
}

/// Cancels a move and restores the original replicas. Returns `None` if the partition is not
/// being reassigned.
pub(crate) fn cancel(partition: &Partition, rules: ElectionRules) -> Result<Option<Partition>, TooFewCopies> {
    if partition.reassignment.is_none() {
        return Ok(None);
    }
    change_replicas(partition, rules, settled(partition).to_vec(), None)
}

/// The change would remove a new replica on which acknowledged records rely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooFewCopies {
    /// The new replica.
    pub(crate) removed: BrokerId,
    /// The number of in-sync replicas that would remain.
    pub(crate) remaining: usize,
    /// The number of in-sync replicas that acknowledged writes need.
    pub(crate) min_isr: usize,
}

/// The replicas without those that a move is adding.
pub(crate) fn settled(partition: &Partition) -> &[BrokerId] {
    partition.replicas.get(..partition.settled_replicas()).unwrap_or_default()
}

fn change_replicas(
    partition: &Partition,
    rules: ElectionRules,
    replicas: Vec<BrokerId>,
    reassignment: Option<Box<Reassignment>>,
) -> Result<Option<Partition>, TooFewCopies> {
    let isr: Vec<_> = replicas.iter().copied().filter(|id| partition.isr.contains(id)).collect();
    let min_isr = partition.min_isr(rules.min_insync);
    // Eligible replicas cannot take the place of an in-sync one, because they may be down.
    for copies in [partition.isr.clone(), complete_copies(partition).collect()] {
        if let Some(&removed) = copies.iter().find(|id| !replicas.contains(id))
            && copies.iter().filter(|id| replicas.contains(id)).count() < min_isr
        {
            return Err(TooFewCopies { removed, remaining: isr.len(), min_isr });
        }
    }
    let mut after = Partition { replicas, reassignment, ..partition.clone() };
    after.eligible_leader_replicas = eligible_replicas(&after, rules, &isr);
    after.isr = isr;
    select_leader_from_isr(&mut after);
    Ok(finish_change(partition, rules, after))
}

/// Completes the move if all new replicas are in sync, and if the ISR stays large enough for
/// acknowledged writes without the old replicas.
pub(crate) fn complete(partition: &mut Partition, rules: ElectionRules) {
    let Some(reassignment) = partition.reassignment.as_deref() else { return };
    let in_sync = |id: &BrokerId| partition.isr.contains(id);
    let isr: Vec<_> = reassignment.target.iter().copied().filter(in_sync).collect();
    if isr.is_empty() || !reassignment.adding.iter().all(in_sync) {
        return;
    }
    let mut settled =
        Partition { replicas: reassignment.target.clone(), reassignment: None, ..partition.clone() };
    if isr.len() < settled.min_isr(rules.min_insync)
        && complete_copies(partition).any(|id| !settled.replicas.contains(&id))
    {
        return;
    }
    settled.eligible_leader_replicas = eligible_replicas(&settled, rules, &isr);
    settled.isr = isr;
    select_leader_from_isr(&mut settled);
    *partition = settled;
}

/// Returns the replicas that have all acknowledged records.
fn complete_copies(partition: &Partition) -> impl Iterator<Item = BrokerId> {
    partition.isr.iter().chain(&partition.eligible_leader_replicas).copied()
}

/// Selects a new leader if the current one is no longer in the ISR. While a partition has a leader,
/// all members of its ISR are ONLINE.
fn select_leader_from_isr(partition: &mut Partition) {
    if partition.leader.is_some_and(|leader| !partition.isr.contains(&leader)) {
        partition.leader = partition.isr.first().copied();
    }
}
