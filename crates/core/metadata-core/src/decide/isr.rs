//! ISR changes. Each one is a compare-and-set on the topic id, the leader epoch and the partition
//! epoch.
//!
//! Partition leaders request them (KIP-497). In addition, any member can remove itself, because its
//! disk has failed (Kafka: KIP-112, KIP-858) or its log is damaged. This starts a new leader epoch,
//! even if the leader stays the same. Leaders then ignore earlier and delayed messages of that
//! member, and it can delete its data.
//!
//! A replica that lacks committed records requests an empty ISR. It leaves the ISR even as the last
//! member. A replica outside the ISR sends the same request before it restarts with an empty log.
//! For a deleted topic, the change is rejected, but the broker's loss is recorded.
//!
//! A leader that may lack committed records, or cannot open its log, requests an ISR of one
//! eligible replica. That replica then leads, and the former leader stays eligible.

use common::{Broker, BrokerEpoch, BrokerId, BrokerStatus, Partition, limits::ISR_CHANGES_PER_COMMAND_MAX};

use super::{Decision, candidates, check_limit, partitions::Changes, with_best_leader};
use crate::{
    CommandOutcome, Event, Rejection, State,
    command::{IsrChange, IsrMember},
    election::{self, ElectionRules},
    outcome::PartitionResult,
};

/// Applies or rejects each change independently.
pub(super) fn alter(state: &State, sender: BrokerId, epoch: BrokerEpoch, changes: &[IsrChange]) -> Decision {
    let broker = state.current_broker(sender, epoch)?;
    check_limit("ISR changes in one request", changes.len(), ISR_CHANGES_PER_COMMAND_MAX)?;
    let mut changed = Changes::default();
    let results = changes.iter().map(|change| PartitionResult {
        topic_name: change.topic_name.clone(),
        partition: change.partition,
        result: alter_one(state, sender, change, &mut changed),
    });
    let results: Vec<_> = results.collect();
    let mut events = changed.into_events();
    let has_withdrawal = changes.iter().any(|change| change.new_isr.is_empty());
    let has_loss = (has_withdrawal && !events.is_empty())
        || changes.iter().any(|change| withdraws_deleted_replica(state, broker, change));
    if has_loss && broker.disk_lost_at != Some(epoch) {
        // Record the loss, so that an unclean election prefers another replica, and the other
        // brokers of a deleted topic cannot be removed.
        let broker = Broker { disk_lost_at: Some(epoch), ..broker.clone() };
        events.push(Event::BrokerRegistered { broker });
    }
    Ok((CommandOutcome::IsrChanges { results }, events))
}

/// Whether the change reports the loss of a replica on which a deleted topic relies.
fn withdraws_deleted_replica(state: &State, sender: &Broker, change: &IsrChange) -> bool {
    let deleted = state.deleted_topics().get(change.topic_id);
    change.new_isr.is_empty()
        && deleted.is_some_and(|it| it.complete_partition(change.partition, sender).is_some())
}

fn alter_one(
    state: &State,
    sender: BrokerId,
    change: &IsrChange,
    changed: &mut Changes,
) -> Result<Partition, Rejection> {
    let IsrChange { topic_name, partition: id, .. } = change;
    let (topic, current) = changed.current(state, topic_name, *id)?;
    if topic.topic_id != change.topic_id {
        let detail = format!(
            "topic `{topic_name}` has id {}, not {}: it was deleted and created again",
            topic.topic_id, change.topic_id
        );
        return Err(Rejection::FencedLeaderEpoch { detail });
    }
    let rules = ElectionRules::of(state, topic);
    if change.new_isr.is_empty() {
        check_epochs(current, change)?;
        let after = remove_incomplete_replica(state, current, rules, sender);
        let after = start_leader_epoch(current, after, sender);
        let partition = after.as_ref().unwrap_or(current).clone();
        changed.add(topic, after);
        return Ok(partition);
    }
    check_sender(current, sender, change)?;
    check_members(state, current, sender, change)?;
    let is_requested = |replica: &BrokerId| change.new_isr.iter().any(|member| member.broker_id == *replica);
    let isr: Vec<BrokerId> = current.replicas.iter().copied().filter(is_requested).collect();
    // The leader changes if it removes itself, or if it is demoted and a healthy member joins.
    let is_online = |id| state.brokers.is_online(id);
    let leader = candidates(state, &is_online).choose_leader(&isr, current.leader);
    let can_commit = leader == Some(sender) && isr.len() >= current.min_isr(rules.min_insync);
    let commit_point =
        change.commit_point.filter(|_| can_commit).map(Box::new).or_else(|| current.commit_point.clone());
    let eligible_leader_replicas = election::eligible_replicas(current, rules, &isr);
    let after = Partition { leader, isr, eligible_leader_replicas, commit_point, ..current.clone() };
    let mut after = election::finish_change(current, rules, after);
    // A sender that has handed over cannot lead, even if its successor is demoted.
    if !is_handover(current, sender, change) {
        after = after.map(|it| with_best_leader(state, rules, it));
    }
    let starts_leader_epoch = only_removes_sender(current, sender, change);
    if let Some(after) = after.as_mut().filter(|_| starts_leader_epoch) {
        after.leader_epoch = current.leader_epoch.next();
    }
    let partition = after.as_ref().unwrap_or(current).clone();
    changed.add(topic, after);
    Ok(partition)
}

/// Removes a replica that lacks committed records from the ISR, even as the last member, and from
/// the eligible replicas. Returns `None` if it was in neither.
fn remove_incomplete_replica(
    state: &State,
    current: &Partition,
    rules: ElectionRules,
    sender: BrokerId,
) -> Option<Partition> {
    let without = election::remove_lost_replica(current, rules, sender)?;
    let is_other_online = |id| id != sender && state.brokers.is_online(id);
    let without =
        election::update_leadership(&without, rules, candidates(state, &is_other_online)).unwrap_or(without);
    // Where the topic allows unclean elections, an incomplete leader is better than none.
    let is_online = |id| state.brokers.is_online(id);
    Some(election::update_leadership(&without, rules, candidates(state, &is_online)).unwrap_or(without))
}

/// Raises the leader epoch for a follower that requests an empty ISR. Otherwise, the leader could
/// add the follower to the ISR based on fetches from before its log was emptied.
fn start_leader_epoch(current: &Partition, after: Option<Partition>, sender: BrokerId) -> Option<Partition> {
    let follows = current.replicas.contains(&sender) && current.leader.is_some_and(|leader| leader != sender);
    if !follows {
        return after;
    }
    let partition_epoch = current.partition_epoch.next();
    let after = after.unwrap_or_else(|| Partition { partition_epoch, ..current.clone() });
    Some(Partition { leader_epoch: after.leader_epoch.max(current.leader_epoch.next()), ..after })
}

/// Whether the change only removes the sender from the ISR. The last member cannot remove itself
/// this way.
fn only_removes_sender(current: &Partition, sender: BrokerId, change: &IsrChange) -> bool {
    let stays = |id: &BrokerId| change.new_isr.iter().any(|member| member.broker_id == *id);
    let others = current.isr.len().saturating_sub(1);
    change.new_isr.len() == others
        && others > 0
        && current.isr.iter().all(|id| stays(id) == (*id != sender))
        && current.isr.contains(&sender)
}

/// Whether the leader passes its role to another replica that has all committed records.
fn is_handover(current: &Partition, sender: BrokerId, change: &IsrChange) -> bool {
    let [IsrMember { broker_id, .. }] = change.new_isr.as_slice() else { return false };
    current.leader == Some(sender) && current.eligible_leader_replicas.contains(broker_id)
}

/// Checks that the sender leads the partition or removes itself from the ISR, and knows the current
/// epochs.
fn check_sender(current: &Partition, sender: BrokerId, change: &IsrChange) -> Result<(), Rejection> {
    let IsrChange { topic_name, partition, .. } = change;
    if current.leader != Some(sender) && !only_removes_sender(current, sender, change) {
        let subject = format_args!("topic `{topic_name}` partition {partition}");
        let detail = match current.leader {
            Some(leader) => format!("{subject} is led by broker {leader}, not by broker {sender}"),
            None => format!("{subject} has no leader"),
        };
        return Err(Rejection::FencedLeaderEpoch { detail });
    }
    check_epochs(current, change)
}

/// Checks that the sender knows the current epochs of the partition.
fn check_epochs(current: &Partition, change: &IsrChange) -> Result<(), Rejection> {
    let IsrChange { topic_name, partition, leader_epoch, partition_epoch, .. } = change;
    if current.leader_epoch != *leader_epoch {
        let detail = format!(
            "topic `{topic_name}` partition {partition}: leader epoch {leader_epoch} is not the current epoch {}",
            current.leader_epoch
        );
        return Err(Rejection::FencedLeaderEpoch { detail });
    }
    if current.partition_epoch != *partition_epoch {
        let detail = format!(
            "topic `{topic_name}` partition {partition}: partition epoch {partition_epoch} is not the current epoch {}",
            current.partition_epoch
        );
        return Err(Rejection::InvalidUpdateVersion { detail });
    }
    Ok(())
}

/// Checks that the new members form a valid ISR. Each must be ONLINE (KIP-841). Its registration
/// must be the one that the leader saw catching up, because a later one may have lost its log
/// (KIP-903).
fn check_members(
    state: &State,
    current: &Partition,
    sender: BrokerId,
    change: &IsrChange,
) -> Result<(), Rejection> {
    let IsrChange { topic_name, partition, new_isr, .. } = change;
    let subject = format_args!("topic `{topic_name}` partition {partition}");
    let invalid = |what: String| Err(Rejection::InvalidIsr { detail: format!("{subject}: {what}") });
    let ineligible =
        |what: String| Err(Rejection::IneligibleReplica { detail: format!("{subject}: {what}") });
    if !new_isr.iter().any(|member| member.broker_id == sender)
        && !only_removes_sender(current, sender, change)
        && !is_handover(current, sender, change)
    {
        return invalid(format!("the new ISR does not contain the leader, broker {sender}"));
    }
    for (at, IsrMember { broker_id, broker_epoch }) in new_isr.iter().enumerate() {
        if !current.replicas.contains(broker_id) {
            return invalid(format!("the new ISR contains broker {broker_id}, which is not a replica"));
        }
        // All earlier members are known to be replicas, and a partition has few replicas, so the
        // search for duplicates is short.
        if new_isr.iter().take(at).any(|earlier| earlier.broker_id == *broker_id) {
            return invalid(format!("the new ISR contains broker {broker_id} twice"));
        }
        match state.broker(*broker_id) {
            Some(broker) if broker.broker_epoch != *broker_epoch => {
                let current = broker.broker_epoch;
                return ineligible(format!("broker {broker_id} has epoch {current}, not {broker_epoch}"));
            }
            Some(broker) if broker.status == BrokerStatus::Online => {}
            Some(broker) => return ineligible(format!("broker {broker_id} is {}", broker.status)),
            None => return ineligible(format!("broker {broker_id} is not registered")),
        }
    }
    Ok(())
}
