//! Selects seeds so that a short search has each kind of cluster, client and fault.

use std::collections::BTreeSet;

use crate::plan::Plan;

/// Each kind occurs in the plans of the seeds below this number.
const SAMPLE_SEEDS: u64 = 2_000;

/// Returns the `count` seeds from `first_seed`, and later seeds with the kinds that those lack.
pub(crate) fn seeds_with_all_kinds(first_seed: u64, count: u64) -> BTreeSet<u64> {
    let mut missing: BTreeSet<String> = (0..SAMPLE_SEEDS).flat_map(kinds).collect();
    let mut seeds = BTreeSet::new();
    for number in 0.. {
        if number >= count && missing.is_empty() {
            break;
        }
        let seed = first_seed.wrapping_add(number);
        let new_kinds = kinds(seed).iter().filter(|kind| missing.remove(*kind)).count();
        if number < count || new_kinds > 0 {
            seeds.insert(seed);
        }
    }
    seeds
}

/// Returns the names of the servers, clients and faults in the plan of a seed.
fn kinds(seed: u64) -> BTreeSet<String> {
    let plan = Plan::from_seed(seed);
    let options = [
        (plan.rest, "REST producers"),
        (plan.groups, "groups and transactions"),
        (plan.rolling_update, "rolling update of static members"),
        (plan.share_group, "share group"),
        (plan.jobs, "jobs"),
        (plan.keys, "keys"),
        (plan.intruder, "intruder"),
        (plan.operator && plan.brokers == 0, "transfers of leadership"),
        (plan.operator && plan.brokers > 0, "moves of replicas"),
        (plan.replaced_node.is_some(), "replaced node"),
        (plan.segment_ms.is_some() && plan.brokers > 0, "compaction"),
        (plan.steady_brokers().next().is_some(), "steady brokers"),
        (!plan.triggered_faults.is_empty(), "triggered faults"),
    ];
    let options = options.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name.to_owned());
    let faults = plan.faults.iter().map(|planned| format!("{:?}", std::mem::discriminant(&planned.fault)));
    let features = plan.features.iter().map(|feature| format!("{feature:?}"));
    options
        .chain(faults)
        .chain(features)
        .chain([format!("{} nodes, {} brokers", plan.nodes, plan.brokers)])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_seeds_have_each_kind_wherever_they_begin() {
        let all: BTreeSet<String> = (0..5 * SAMPLE_SEEDS).flat_map(kinds).collect();
        assert!(all.contains("groups and transactions") && all.contains("jobs"), "{all:?}");
        for (first_seed, count) in [(1, 0), (70_000, 30), (u64::MAX - 3, 30)] {
            let seeds = seeds_with_all_kinds(first_seed, count);
            assert!((0..count).all(|number| seeds.contains(&first_seed.wrapping_add(number))));
            assert!(seeds.len() <= 45, "{} seeds", seeds.len());
            assert_eq!(seeds.into_iter().flat_map(kinds).collect::<BTreeSet<_>>(), all);
        }
    }
}
