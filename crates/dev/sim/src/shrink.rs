//! Finds the smallest plan that still fails.

use crate::{
    plan::Plan,
    report::{Failure, Report},
};

/// Removes everything from `plan` that is not necessary for a failure of the same kind. `run`
/// executes a plan.
pub(crate) fn shrink(plan: Plan, failure: &Failure, run: impl Fn(&Plan) -> Report) -> Plan {
    let fails = |plan: &Plan| run(plan).failure.is_some_and(|found| found.kind == failure.kind);
    let mut smallest = plan;
    let replace = |candidate: Plan, smallest: &mut Plan| {
        let is_smaller = candidate != *smallest && fails(&candidate);
        if is_smaller {
            *smallest = candidate;
        }
        is_smaller
    };
    let mut shorter = smallest.clone();
    shorter.duration_ms = shorter.duration_ms.min(failure.at_ms + 1);
    shorter.faults.retain(|fault| fault.at_ms <= failure.at_ms);
    replace(shorter, &mut smallest);
    let mut length = smallest.faults.len();
    while length > 0 {
        let mut start = 0;
        while start < smallest.faults.len() {
            let mut candidate = smallest.clone();
            let end = smallest.faults.len().min(start + length);
            candidate.faults.drain(start..end);
            if !replace(candidate, &mut smallest) {
                start = end;
            }
        }
        length /= 2;
    }
    for position in (0..smallest.triggered_faults.len()).rev() {
        let mut candidate = smallest.clone();
        candidate.triggered_faults.remove(position);
        replace(candidate, &mut smallest);
    }
    for feature in smallest.features.clone() {
        let mut candidate = smallest.clone();
        candidate.features.remove(&feature);
        replace(candidate, &mut smallest);
    }
    let changes: [fn(&mut Plan); 15] = [
        |plan| plan.fault_points.clear(),
        |plan| plan.intruder = false,
        |plan| plan.operator = false,
        |plan| plan.replaced_node = None,
        |plan| plan.segment_ms = None,
        |plan| plan.keys = false,
        |plan| plan.jobs = false,
        |plan| plan.rest = false,
        |plan| plan.rolling_update = false,
        |plan| plan.groups = false,
        |plan| plan.share_group = false,
        |plan| {
            plan.brokers = 0;
            (plan.rest, plan.groups, plan.share_group, plan.jobs) = (false, false, false, false);
        },
        |plan| plan.writers = 1,
        |plan| plan.readers = 1,
        |plan| (plan.nodes, plan.replaced_node) = (3, plan.replaced_node.map(|id| id.min(3))),
    ];
    for change in changes {
        let mut candidate = smallest.clone();
        change(&mut candidate);
        replace(candidate, &mut smallest);
    }
    smallest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::FailureKind;

    fn failed(at_ms: u64) -> Failure {
        Failure { kind: FailureKind::Inconsistent, at_ms, message: String::new() }
    }

    #[test]
    fn only_the_necessary_faults_remain() {
        let plan = (0..).map(Plan::from_seed).find(|plan| plan.faults.len() >= 10).unwrap();
        let plan = Plan { keys: true, jobs: true, ..plan };
        let necessary = [plan.faults[2], plan.faults[7]];
        let run = |plan: &Plan| {
            let fails = necessary.iter().all(|fault| plan.faults.contains(fault)) && plan.writers > 0;
            Report { failure: fails.then(|| failed(0)), ..Report::of_simulator(String::new()) }
        };
        let last_ms = plan.faults[9].at_ms;
        let smallest = shrink(plan, &failed(last_ms), run);
        assert_eq!(smallest.faults, necessary);
        assert_eq!(smallest.triggered_faults, []);
        assert!(!smallest.keys && !smallest.jobs);
        assert_eq!((smallest.writers, smallest.readers, smallest.nodes), (1, 1, 3));
        assert_eq!(smallest.duration_ms, last_ms + 1);
    }
}
