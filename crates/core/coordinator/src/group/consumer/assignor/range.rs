//! The `range` assignor: each subscriber of a topic gets a range of adjacent partitions.
//!
//! The order of the members is the same for all topics. A member that has partition 3 of one topic
//! therefore also has partition 3 of another topic with the same number of partitions and
//! subscribers.
//!
//! If all members have the same subscription, they are sorted by their previous ranges, with new
//! members at the end. A member that joins or leaves then changes the range boundaries, but not
//! their order. Otherwise the members are sorted by name.

use super::GroupSpec;
use crate::assignment::Assignment;

pub(super) fn assign(spec: &GroupSpec<'_>) -> Vec<Assignment> {
    let mut order: Vec<(i32, &str, usize)> = Vec::with_capacity(spec.members.len());
    for (number, member) in spec.members.iter().enumerate() {
        let first = member.target.iter().map(|(_, partition)| partition).min().unwrap_or(i32::MAX);
        let begins = if spec.subscriptions.len() == 1 { first } else { 0 };
        // The instance id of a static member stays the same when the consumer restarts.
        let name = member.instance_id.map_or(member.member_id.as_str(), |id| id.as_str());
        order.push((begins, name, number));
    }
    order.sort_unstable();
    let mut position_of = vec![0; order.len()];
    for (position, (_, _, number)) in order.into_iter().enumerate() {
        if let Some(slot) = position_of.get_mut(number) {
            *slot = position;
        }
    }
    let mut targets = vec![Assignment::default(); spec.members.len()];
    for mut topic in spec.topics() {
        topic.readers.sort_unstable_by_key(|reader| position_of.get(*reader));
        let readers = i32::try_from(topic.readers.len()).unwrap_or(i32::MAX).max(1);
        let size = topic.partitions / readers;
        let larger = topic.partitions % readers;
        let mut partitions = 0..topic.partitions;
        for (position, reader) in (0_i32..).zip(&topic.readers) {
            let own = size + i32::from(position < larger);
            let Ok(own) = usize::try_from(own) else { continue };
            let Some(target) = targets.get_mut(*reader) else { continue };
            for partition in partitions.by_ref().take(own) {
                target.insert(topic.id, partition);
            }
        }
    }
    targets
}
