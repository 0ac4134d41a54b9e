//! The `simple` assignor: each partition gets at least one member, and each member at least one
//! partition.
//!
//! Members get equal numbers of partitions, and keep them if possible. If there are more members
//! than partitions, several members share a partition.

use std::collections::{BTreeMap, BTreeSet};

use common::TopicId;

use crate::assignment::Assignment;

/// A partition.
type Place = (TopicId, i32);

/// A member with the partitions that it subscribes to, and its previous assignment.
pub(super) struct ShareMemberSpec<'a> {
    pub(super) subscribed: BTreeSet<Place>,
    pub(super) current: &'a Assignment,
}

/// Returns the assignment of each member, in the order of `members`.
pub(super) fn assign(members: &[ShareMemberSpec<'_>]) -> Vec<Assignment> {
    let mut users: BTreeMap<Place, usize> = BTreeMap::new();
    for member in members {
        users.extend(member.subscribed.iter().map(|place| (*place, 0)));
    }
    let active = members.iter().filter(|member| !member.subscribed.is_empty()).count();
    if active == 0 {
        return vec![Assignment::default(); members.len()];
    }
    let mut assigned = keep(members, &mut users, active);
    // Give each unassigned partition to the subscriber with the fewest partitions.
    let unused: Vec<Place> =
        users.iter().filter(|(_, count)| **count == 0).map(|(place, _)| *place).collect();
    for place in unused {
        let subscribers = members.iter().zip(&mut assigned).filter(|(it, _)| it.subscribed.contains(&place));
        if let Some((_, target)) = subscribers.min_by_key(|(_, target)| target.len()) {
            target.insert(place);
            users.insert(place, 1);
        }
    }
    // Give each idle member the subscribed partition with the fewest members.
    for (member, target) in members.iter().zip(&mut assigned).filter(|(_, target)| target.is_empty()) {
        let least_used = member.subscribed.iter().min_by_key(|place| users.get(place).copied().unwrap_or(0));
        if let Some(place) = least_used {
            target.insert(*place);
            *users.entry(*place).or_default() += 1;
        }
    }
    assigned.into_iter().map(|places| places.into_iter().collect()).collect()
}

/// Returns the partitions that members keep from their previous assignments, and counts the members
/// of each partition in `users`.
///
/// No member keeps more than its fair share of partitions, and no partition more than its fair
/// share of members.
fn keep(
    members: &[ShareMemberSpec<'_>],
    users: &mut BTreeMap<Place, usize>,
    active: usize,
) -> Vec<BTreeSet<Place>> {
    let partitions = users.len();
    let mut of_member = Quota::new(partitions.max(active), active);
    let mut of_partition = Quota::new(partitions.max(active), partitions);
    let mut assigned = Vec::with_capacity(members.len());
    for member in members {
        let mut kept = BTreeSet::new();
        for place in member.current.iter().filter(|place| member.subscribed.contains(place)) {
            let count = users.entry(place).or_default();
            if of_member.has_room(kept.len()) && of_partition.has_room(*count) {
                of_member.take(kept.len());
                of_partition.take(*count);
                kept.insert(place);
                *count += 1;
            }
        }
        assigned.push(kept);
    }
    assigned
}

/// Divides a number of items as evenly as possible. Some parts get one more item than others.
struct Quota {
    each: usize,
    /// The number of parts that may have one extra item.
    larger: usize,
}

impl Quota {
    fn new(items: usize, parts: usize) -> Self {
        let parts = parts.max(1);
        Self { each: items / parts, larger: items % parts }
    }

    /// Whether a part that has `count` items can get another one.
    fn has_room(&self, count: usize) -> bool {
        count < self.each || count == self.each && self.larger > 0
    }

    fn take(&mut self, count: usize) {
        if count >= self.each {
            self.larger = self.larger.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    /// Assigns the partitions of one topic to members with these previous assignments.
    fn assign_topic(partitions: i32, current: &[Assignment]) -> Vec<Assignment> {
        let subscribed: BTreeSet<Place> =
            (0..partitions).map(|index| (TopicId(Uuid::nil()), index)).collect();
        let member = |current| ShareMemberSpec { subscribed: subscribed.clone(), current };
        assign(&current.iter().map(member).collect::<Vec<_>>())
    }

    #[test]
    fn each_partition_and_each_member_is_used_equally() {
        for partitions in 1..8 {
            let mut members = Vec::new();
            // Members join one after the other, and then leave again.
            for count in (1..=9).chain((1..9).rev()) {
                members.resize(count, Assignment::default());
                members = assign_topic(partitions, &members);
                let sizes: Vec<usize> = members.iter().map(|it| it.iter().count()).collect();
                let least = sizes.iter().min().unwrap();
                let most = sizes.iter().max().unwrap();
                assert!(*least >= 1 && most - least <= 1, "{partitions} partitions: {sizes:?}");
                let used: BTreeSet<Place> = members.iter().flat_map(Assignment::iter).collect();
                assert_eq!(used.len(), partitions as usize);
                assert_eq!(assign_topic(partitions, &members), members, "a repetition changes nothing");
            }
        }
    }

    #[test]
    fn members_without_partitions_get_none() {
        assert_eq!(assign_topic(0, &[Assignment::default()]), [Assignment::default()]);
    }
}
