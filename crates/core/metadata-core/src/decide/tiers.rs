//! Pointers to partitions' records in object storage.
//!
//! Only the current leader can change the pointer of a partition, and only if it knows the current
//! pointer. A former leader's unpublished objects can therefore be deleted: no later pointer refers
//! to them.

use common::{BrokerEpoch, BrokerId, Offset, Partition, TierPointer};

use super::{Decision, deletions::effective_config, done, topics::existing};
use crate::{Event, Rejection, State, command::TierChange, evolve::position};

/// Replaces the pointer of a partition.
pub(super) fn publish(state: &State, sender: BrokerId, epoch: BrokerEpoch, change: &TierChange) -> Decision {
    state.current_broker(sender, epoch)?;
    let TierChange { topic_name, topic_id, partition: id, previous, next, .. } = change;
    let topic = existing(state, topic_name)?;
    let partition = position(*id).and_then(|position| topic.partitions.get(position));
    let partition = partition
        .ok_or_else(|| Rejection::UnknownPartition { topic_name: topic_name.clone(), partition: *id })?;
    if topic.topic_id != *topic_id
        || partition.leader != Some(sender)
        || partition.leader_epoch != change.leader_epoch
    {
        let detail = format!(
            "topic `{topic_name}` partition {id}: broker {sender} does not lead topic {topic_id} in leader \
             epoch {}",
            change.leader_epoch
        );
        return Err(Rejection::FencedLeaderEpoch { detail });
    }
    let current = partition.tier.as_deref();
    if current == Some(next) {
        return done(Vec::new());
    }
    if current != previous.as_ref() || !is_successor(current, next) {
        let detail = format!(
            "topic `{topic_name}` partition {id}: offsets {} to {} are not contiguous with the offsets \
             already published to the tier",
            next.start, next.end
        );
        return Err(Rejection::InvalidUpdateVersion { detail });
    }
    // The upload began before the topic became compacted. Its tombstones may be gone by now.
    let is_first = next.has_objects() && !current.is_some_and(TierPointer::has_objects);
    if is_first && effective_config(state, &topic.configs).cleanup_policy.compact {
        let detail =
            format!("topic `{topic_name}` is compacted, so it cannot have records in object storage");
        return Err(Rejection::InvalidUpdateVersion { detail });
    }
    let after = Partition {
        tier: Some(Box::new(*next)),
        tier_recovery: None,
        partition_epoch: partition.partition_epoch.next(),
        ..partition.clone()
    };
    let topic_name = topic_name.clone();
    let topic_id = *topic_id;
    done(vec![Event::PartitionsChanged { topic_name, topic_id, partitions: vec![after] }])
}

/// Whether `next` keeps deleted records deleted and loses no published record. A pointer without
/// objects starts the tier over.
fn is_successor(current: Option<&TierPointer>, next: &TierPointer) -> bool {
    let current = current.filter(|_| next.has_objects());
    let (start, end) = current.map_or((Offset(0), next.start), |current| (current.start, current.end));
    start <= next.start && next.start <= next.end && end <= next.end
}
