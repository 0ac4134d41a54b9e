//! Tests many seeds on all cores.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use crate::{
    effects::EffectCounts,
    plan::{Plan, PlanKind},
    report::{Failure, FailureKind, Report},
    speed::Speed,
};

/// The seeds of a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Search {
    pub(crate) first_seed: u64,
    /// The number of consecutive seeds.
    pub(crate) seeds: u64,
    /// Runs that are still going after this time are interrupted, and neither pass nor fail.
    pub(crate) time: Option<Duration>,
    /// Whether the first plan runs twice, to detect runs that cannot be reproduced.
    pub(crate) repeats_first: bool,
    /// Whether the search continues after a failure.
    pub(crate) keeps_going: bool,
    /// The number of concurrent runs.
    pub(crate) jobs: usize,
}

/// The results of a search.
#[derive(Debug, Default)]
pub(crate) struct SearchResults {
    /// The number of seeds that have passed or failed.
    pub(crate) runs: u64,
    pub(crate) interrupted_runs: u64,
    pub(crate) speeds: BTreeMap<PlanKind, Speed>,
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    pub(crate) records: usize,
    pub(crate) records_during_faults: usize,
    pub(crate) elections: usize,
    /// The rare situations that the runs have reached.
    pub(crate) reached: BTreeSet<String>,
    pub(crate) effects: EffectCounts,
    /// The failed runs by their seed.
    pub(crate) failures: BTreeMap<u64, (Plan, Report)>,
    /// The event hash of each seed.
    hashes: BTreeMap<u64, u64>,
}

impl SearchResults {
    fn add(&mut self, plan: Plan, mut report: Report) {
        let is_complete =
            report.failure.as_ref().is_none_or(|failure| failure.kind != FailureKind::Simulator);
        if is_complete && let Some(first) = self.hashes.insert(plan.seed, report.hash) {
            if first == report.hash {
                return;
            }
            let message = format!("two runs have different events: {first:016x} and {:016x}", report.hash);
            report.failure = Some(Failure { kind: FailureKind::NotReproducible, at_ms: 0, message });
            self.failures.insert(plan.seed, (plan, report));
            return;
        }
        self.runs += 1;
        self.speeds.entry(plan.kind()).or_default().add(&report);
        self.writes += report.writes;
        self.reads += report.reads;
        self.records += report.records;
        self.records_during_faults += report.records_during_faults;
        self.elections += report.elections;
        self.reached.extend(report.reached.iter().cloned());
        for (effect, count) in &report.effects {
            *self.effects.entry(*effect).or_default() += count;
        }
        if report.failure.is_some() {
            self.failures.insert(plan.seed, (plan, report));
        }
    }
}

impl Search {
    /// Tests the plans for which `is_selected` is true.
    ///
    /// `run` executes a plan. At the deadline, it interrupts the run and returns `None`.
    pub(crate) fn run(
        self,
        is_selected: impl Fn(&Plan) -> bool + Send,
        run: impl Fn(&Plan, Option<Instant>) -> Option<Report> + Sync,
    ) -> SearchResults {
        let seeds = (0..self.seeds).map(|number| self.first_seed.wrapping_add(number));
        let plans = seeds.map(Plan::from_seed).filter(is_selected).enumerate();
        let copies = |position| if position == 0 && self.repeats_first { 2 } else { 1 };
        let plans = Mutex::new(plans.flat_map(|(position, plan)| iter::repeat_n(plan, copies(position))));
        let next_plan = || plans.lock().unwrap_or_else(PoisonError::into_inner).next();
        let results = Mutex::new(SearchResults::default());
        let lock = || results.lock().unwrap_or_else(PoisonError::into_inner);
        let deadline = self.time.map(|time| Instant::now() + time);
        let has_time = || deadline.is_none_or(|deadline| Instant::now() < deadline);
        let test_plans = || {
            while has_time() && (self.keeps_going || lock().failures.is_empty()) {
                let Some(plan) = next_plan() else { return };
                let Some(report) = run(&plan, deadline) else { return lock().interrupted_runs += 1 };
                lock().add(plan, report);
            }
        };
        thread::scope(|scope| {
            for _ in 0..self.jobs.max(1) {
                scope.spawn(test_plans);
            }
        });
        results.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const SEARCH: Search =
        Search { first_seed: 10, seeds: 5, time: None, repeats_first: false, keeps_going: false, jobs: 1 };

    /// A report without a failure.
    fn passed(hash: u64) -> Report {
        Report { hash, ..Report::default() }
    }

    fn failed(kind: FailureKind) -> Report {
        Report { failure: Some(Failure { kind, at_ms: 7, message: String::new() }), ..passed(1) }
    }

    #[test]
    fn the_first_selected_seed_runs_twice_and_an_interrupted_run_does_not_count() {
        let seeds = Mutex::new(Vec::new());
        let run = |plan: &Plan, _: Option<Instant>| {
            seeds.lock().unwrap().push(plan.seed);
            (plan.seed < 13).then(|| passed(plan.seed))
        };
        let results = Search { repeats_first: true, ..SEARCH }.run(|plan| plan.seed != 10, run);
        assert!(results.failures.is_empty());
        assert_eq!((results.runs, results.interrupted_runs), (2, 1));
        assert_eq!(seeds.into_inner().unwrap(), [11, 11, 12, 13]);
    }

    #[test]
    fn runs_with_different_events_are_a_failure() {
        let hashes = AtomicU64::new(0);
        let run = |_: &Plan, _: Option<Instant>| Some(passed(hashes.fetch_add(1, Ordering::Relaxed)));
        let mut results = Search { repeats_first: true, ..SEARCH }.run(|_| true, run);
        let (_, report) = results.failures.remove(&10).unwrap();
        assert_eq!(report.failure.unwrap().kind, FailureKind::NotReproducible);
    }

    #[test]
    fn a_search_ends_at_the_first_failure_unless_it_keeps_going() {
        let run = |plan: &Plan, _: Option<Instant>| {
            Some(if [12, 13, 15].contains(&plan.seed) { failed(FailureKind::Panic) } else { passed(1) })
        };
        let results = SEARCH.run(|_| true, run);
        assert_eq!((results.runs, results.failures.into_keys().collect::<Vec<_>>()), (3, vec![12]));
        let results = Search { keeps_going: true, ..SEARCH }.run(|_| true, run);
        assert_eq!((results.runs, results.failures.into_keys().collect::<Vec<_>>()), (5, vec![12, 13]));
    }
}
