//! The `uniform` assignor for members with identical subscriptions. Each member has the same quota.

use std::collections::BTreeSet;

use common::{CollectTree, TopicId};

use super::super::GroupSpec;
use crate::assignment::Assignment;

/// Keeps the assignment of each member up to its quota, and gives the other partitions to members
/// below their quota.
pub(super) fn assign(topics: &[(TopicId, i32)], spec: &GroupSpec<'_>) -> Vec<Assignment> {
    let mut unassigned: BTreeSet<(TopicId, i32)> =
        topics.iter().flat_map(|(id, count)| (0..*count).map(|partition| (*id, partition))).collect_tree();
    let quota = unassigned.len() / spec.members.len();
    // The number of members that get one partition more than the quota.
    let mut larger = unassigned.len() % spec.members.len();
    let mut targets = Vec::with_capacity(spec.members.len());
    for member in &spec.members {
        let mut kept = Vec::new();
        for partition in member.target.iter().filter(|partition| unassigned.contains(partition)) {
            let is_one_more = kept.len() == quota;
            if kept.len() > quota || is_one_more && larger == 0 {
                break;
            }
            larger -= usize::from(is_one_more);
            kept.push(partition);
        }
        for partition in &kept {
            unassigned.remove(partition);
        }
        targets.push(kept);
    }
    let mut rest = unassigned.into_iter();
    for target in &mut targets {
        if target.len() < quota {
            let missing = quota - target.len();
            target.extend(rest.by_ref().take(missing));
        }
    }
    // The number of remaining partitions equals the number of members that can still get one more.
    for (target, partition) in targets.iter_mut().filter(|target| target.len() == quota).zip(rest) {
        target.push(partition);
    }
    targets.into_iter().map(|target| target.into_iter().collect()).collect()
}
