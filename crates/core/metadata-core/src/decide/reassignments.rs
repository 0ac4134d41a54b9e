//! Commands that move replicas to other brokers, or cancel such moves (KIP-455).

use std::collections::BTreeSet;

use common::{
    BrokerId, Partition,
    limits::{REASSIGNMENTS_PER_COMMAND_MAX, REPLICATION_FACTOR_MAX},
};

use super::{
    Decision, check_limit,
    partitions::Changes,
    topics::{check_id, describe_cordon},
    with_best_leader,
};
use crate::{
    CommandOutcome, Rejection, State,
    command::ReplicaMove,
    election::ElectionRules,
    outcome::PartitionResult,
    reassignment::{self, TooFewCopies},
};

/// Starts, cancels or rejects each move independently.
pub(super) fn reassign(state: &State, moves: &[ReplicaMove]) -> Decision {
    check_limit("reassignments in one request", moves.len(), REASSIGNMENTS_PER_COMMAND_MAX)?;
    let mut changed = Changes::default();
    let results = moves.iter().map(|requested| PartitionResult {
        topic_name: requested.topic_name.clone(),
        partition: requested.partition,
        result: reassign_one(state, requested, &mut changed),
    });
    let results = results.collect();
    Ok((CommandOutcome::Reassignments { results }, changed.into_events()))
}

fn reassign_one(
    state: &State,
    requested: &ReplicaMove,
    changed: &mut Changes,
) -> Result<Partition, Rejection> {
    let ReplicaMove { topic_name, topic_id, partition: id, replicas } = requested;
    check_id(state, topic_name, *topic_id)?;
    let (topic, current) = changed.current(state, topic_name, *id)?;
    let rules = ElectionRules::of(state, topic);
    let after = match replicas {
        Some(target) => {
            check_target(state, requested, current, target)?;
            reassignment::start(current, rules, target)
        }
        None if current.reassignment.is_none() => {
            return Err(Rejection::NoReassignmentInProgress {
                topic_name: topic_name.clone(),
                partition: *id,
            });
        }
        None => reassignment::cancel(current, rules),
    };
    let after = after.map_err(|TooFewCopies { removed, remaining, min_isr }| {
        let reason = format!(
            "without its new replica on broker {removed}, the ISR would have the size {remaining}, but \
             acknowledged records need {min_isr}; wait until others are in sync, or move it to brokers that \
             include {removed}"
        );
        invalid(requested, &reason)
    })?;
    let after = after.map(|it| with_best_leader(state, rules, it));
    let partition = after.as_ref().unwrap_or(current).clone();
    changed.add(topic, after);
    Ok(partition)
}

/// Checks that the target consists of distinct registered brokers. An absent broker gets the data
/// when it returns. A cordoned broker can only keep the replica that it has.
fn check_target(
    state: &State,
    requested: &ReplicaMove,
    current: &Partition,
    target: &[BrokerId],
) -> Result<(), Rejection> {
    if target.is_empty() || target.len() > REPLICATION_FACTOR_MAX {
        let count = target.len();
        return Err(invalid(
            requested,
            &format!("the target has {count} replicas; it must have 1 to {REPLICATION_FACTOR_MAX}"),
        ));
    }
    let mut seen = BTreeSet::new();
    for replica in target {
        if !seen.insert(replica) {
            return Err(invalid(requested, &format!("the target contains broker {replica} twice")));
        }
        if state.broker(*replica).is_none() {
            return Err(invalid(requested, &format!("broker {replica} is not registered")));
        }
        if state.broker_configs().is_cordoned(*replica) && !current.replicas.contains(replica) {
            return Err(invalid(requested, &describe_cordon(*replica)));
        }
    }
    Ok(())
}

fn invalid(requested: &ReplicaMove, what: &str) -> Rejection {
    let ReplicaMove { topic_name, partition, .. } = requested;
    Rejection::InvalidAssignment { detail: format!("topic `{topic_name}` partition {partition}: {what}") }
}
