//! Describes the state of a group in a sentence.

use coordinator::{GroupState, GroupType, api::GroupDescription};
use explain::text::{duration, names};

/// Describes what the group is doing, for how long, and which members it waits for.
pub(crate) fn describe(group: &GroupDescription) -> String {
    let age = duration(group.state_age_ms.max(0).unsigned_abs());
    let waiting = waiting_for(group);
    match group.state {
        GroupState::Empty => format!("no members for {age}"),
        GroupState::Stable => format!("stable for {age}"),
        GroupState::PreparingRebalance => format!("rebalancing for {age}{waiting} to join"),
        GroupState::CompletingRebalance => {
            format!("rebalancing for {age}{waiting} to send or fetch assignments")
        }
        GroupState::Assigning => format!("computing a new assignment for {age}"),
        GroupState::Reconciling if group.group_type == GroupType::Streams => {
            format!("moving tasks for {age}{waiting} to revoke tasks")
        }
        GroupState::Reconciling => format!("moving partitions for {age}{waiting} to revoke partitions"),
        GroupState::NotReady => format!("not ready for {age}"),
        GroupState::Dead => "the group does not exist".to_owned(),
    }
}

fn waiting_for(group: &GroupDescription) -> String {
    match group.waiting_for.as_slice() {
        [] => ", waiting for members".to_owned(),
        [one] => format!(", waiting for member {one}"),
        all => format!(", waiting for members {}", names(all)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(state: GroupState, state_age_ms: i64, waiting_for: &[&str]) -> GroupDescription {
        GroupDescription {
            group_type: GroupType::Classic,
            state,
            state_age_ms,
            protocol_type: String::new(),
            protocol_name: String::new(),
            generation_id: 0,
            leader: None,
            members: Vec::new(),
            waiting_for: waiting_for.iter().map(|id| (*id).into()).collect(),
        }
    }

    #[test]
    fn description_names_the_members_that_the_group_waits_for() {
        let describe = |state, ms, waiting: &[&str]| super::describe(&group(state, ms, waiting));
        assert_eq!(
            describe(GroupState::PreparingRebalance, 2_140, &["x"]),
            "rebalancing for 2.1 s, waiting for member x to join"
        );
        assert_eq!(
            describe(GroupState::PreparingRebalance, 50, &["a", "b", "c", "d", "e"]),
            "rebalancing for 0.0 s, waiting for members a, b, c and 2 more to join"
        );
        assert_eq!(describe(GroupState::Stable, 7_200_000, &[]), "stable for 2 h");
        assert_eq!(describe(GroupState::Empty, 600_000, &[]), "no members for 10 min");
    }
}
