//! Checks that the simulation finds known bugs.

use std::{
    sync::{Mutex, PoisonError},
    time::Instant,
};

use common::Mutant;

use crate::{child::Runner, features::Feature, plan::Plan, report::Report, search::Search};

/// Each known bug must be found within this number of seeds.
const SEEDS_MAX: u64 = 1_000;

/// Tests the mutants one at a time.
///
/// # Errors
/// Returns an error if a mutant is not found, or if a seed also fails without it.
pub(crate) fn test(mutants: &[Mutant], first_seed: u64, jobs: usize) -> Result<(), String> {
    let mut problems = Vec::new();
    for &mutant in mutants {
        let runner = Runner { mutant: Some(mutant), log: None };
        let without_bug = Runner::default();
        let is_suitable = |plan: &Plan| can_find(plan, mutant);
        match find(first_seed, jobs, is_suitable, |plan| runner.run(plan), |plan| without_bug.run(plan)) {
            Ok(found) => println!("{mutant:?}: {found}"),
            Err(problem) => {
                eprintln!("{mutant:?}: {problem}");
                problems.push(format!("{mutant:?}: {problem}"));
            }
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
}

/// Whether a plan executes the buggy code and has a fault that can expose it. Other seeds count as
/// passed.
fn can_find(plan: &Plan, mutant: Mutant) -> bool {
    match mutant {
        // Skip plans with brokers, which would only slow these runs down.
        Mutant::AcknowledgeUnsavedEntries | Mutant::ReadWithoutQuorum => plan.brokers == 0,
        Mutant::ForgetStaticMembers => plan.rolling_update,
        Mutant::ForgetQueuedRequests => plan.brokers > 0 && plan.wakeup_delay_ms > 0,
        Mutant::LeadWhileUnsure => plan.has_bit_rot_at_end(),
        Mutant::ExpireSessions => plan.steady_brokers().next().is_some(),
        Mutant::AcknowledgeWithoutSync | Mutant::ReuseJournalEarly | Mutant::FreeJournalBeforeWrite => {
            plan.cuts_power_of_broker()
        }
        Mutant::LimitBatchesPerLeader => plan.holds_responses_of_broker(),
        Mutant::ForgetNextSchemaId => plan.has(Feature::Schemas),
        _ => plan.brokers > 0,
    }
}

/// Searches for a seed that violates an invariant in runs `with_bug`, but passes `without_bug`.
/// Returns a description of the failure.
fn find(
    first_seed: u64,
    jobs: usize,
    is_suitable: impl Fn(&Plan) -> bool + Send,
    with_bug: impl Fn(&Plan) -> Report + Sync,
    without_bug: impl Fn(&Plan) -> Report + Sync,
) -> Result<String, String> {
    let other_bug = Mutex::new(None);
    let run = |plan: &Plan, _deadline: Option<Instant>| {
        let mut report = with_bug(plan);
        let failure = report.failure.take().filter(|failure| failure.kind.is_violation());
        if failure.is_none() {
            return Some(report);
        }
        match without_bug(plan).failure {
            None => report.failure = failure,
            Some(other) => {
                let problem = format!("seed {} also fails without the mutant: {}", plan.seed, other.message);
                other_bug.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(problem);
            }
        }
        Some(report)
    };
    let search =
        Search { first_seed, seeds: SEEDS_MAX, time: None, repeats_first: false, keeps_going: false, jobs };
    let results = search.run(is_suitable, run);
    let other_bug = other_bug.into_inner().unwrap_or_else(PoisonError::into_inner);
    let found = results.failures.into_iter().find_map(|(seed, (_, report))| Some((seed, report.failure?)));
    match (found, other_bug) {
        (Some((seed, failure)), None) => {
            let seeds = seed.wrapping_sub(first_seed) + 1;
            Ok(format!("found after {seeds} seeds, by seed {seed}: {}", failure.message))
        }
        (None, None) => Err(format!("not found by {SEEDS_MAX} seeds")),
        (_, Some(problem)) => Err(problem),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{Failure, FailureKind};

    fn report(kind: Option<FailureKind>) -> Report {
        let failure = kind.map(|kind| Failure { kind, at_ms: 7, message: "lost".to_owned() });
        Report { failure, ..Report::default() }
    }

    #[test]
    fn many_seeds_can_find_each_mutant() {
        let plans: Vec<Plan> = (0..10_000).map(Plan::from_seed).collect();
        for mutant in Mutant::ALL {
            let suitable = plans.iter().filter(|plan| can_find(plan, mutant)).count();
            assert!(suitable > 500, "{mutant:?}: {suitable} of {} plans", plans.len());
        }
    }

    #[test]
    fn only_violations_that_need_the_mutant_count() {
        let with_bug = |plan: &Plan| {
            report(match plan.seed {
                11 => Some(FailureKind::Simulator),
                12 => Some(FailureKind::Vacuous),
                13 => Some(FailureKind::Inconsistent),
                _ => None,
            })
        };
        let found = find(10, 1, |plan| plan.seed != 10, with_bug, |_| report(None)).unwrap();
        assert_eq!(found, "found after 4 seeds, by seed 13: lost");
        let other = find(10, 1, |_| true, with_bug, |_| report(Some(FailureKind::Panic))).unwrap_err();
        assert_eq!(other, "seed 13 also fails without the mutant: lost");
        let none = find(20, 1, |_| true, with_bug, |_| report(None)).unwrap_err();
        assert_eq!(none, "not found by 1000 seeds");
    }
}
