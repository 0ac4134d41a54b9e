//! A model test: three replicas and the real `metadata-core`, with random message orders, crashes,
//! fencing and elections.
//!
//! `cluster` executes the steps, `checks` verifies the guarantees after each step, and `controller`
//! decides on leaders and ISRs. The long run is `PROPTEST_CASES=20000 cargo test -p replica
//! --release --test scenarios model`.

mod checks;
mod cluster;
mod controller;

use cluster::{Cluster, Step};
use common::DemotionCause;
use proptest::prelude::*;

static CAUSES: [Option<DemotionCause>; 5] = [
    None,
    None,
    Some(DemotionCause::SlowDisk),
    Some(DemotionCause::BrokenLink),
    Some(DemotionCause::UnreachableListener),
];

/// Random steps, weighted by their frequency.
fn steps() -> impl Strategy<Value = Vec<Step>> {
    let index = any::<u8>();
    let node = 0..3_u8;
    let step = prop_oneof![
        20 => (node.clone(), 1..4_u8).prop_map(|(node, records)| Step::Produce { node, records }),
        14 => node.clone().prop_map(|node| Step::Flush { node }),
        30 => node.clone().prop_map(|node| Step::Replicate { node }),
        6 => Just(Step::DeliverAll),
        10 => node.clone().prop_map(|node| Step::Fetch { node }),
        20 => (node.clone(), any::<bool>()).prop_map(|(node, at_once)| Step::Push { node, at_once }),
        20 => (node.clone(), any::<bool>()).prop_map(|(node, at_once)| Step::Confirm { node, at_once }),
        5 => node.clone().prop_map(|node| Step::Heartbeat { node }),
        20 => index.prop_map(|message| Step::Deliver { message }),
        4 => index.prop_map(|message| Step::Duplicate { message }),
        2 => index.prop_map(|message| Step::Lose { message }),
        8 => node.clone().prop_map(|node| Step::UpdateMetadata { node }),
        5 => (1..8_u8).prop_map(|seconds| Step::Wait { seconds }),
        3 => node.clone().prop_map(|node| Step::RetryProposal { node }),
        2 => (node.clone(), index).prop_map(|(node, kept)| Step::Crash { node, kept }),
        1 => (node.clone(), index, 0..6_u8).prop_map(|(node, kept, records)| Step::PowerFailure { node, kept, records }),
        5 => node.clone().prop_map(|node| Step::Start { node }),
        2 => node.clone().prop_map(|node| Step::FailDisk { node }),
        4 => node.clone().prop_map(|node| Step::LeaveIsr { node }),
        4 => node.clone().prop_map(|node| Step::Rebuild { node }),
        4 => (node.clone(), index).prop_map(|(node, kept)| Step::ReopenLog { node, kept }),
        2 => node.clone().prop_map(|node| Step::Fence { node }),
        5 => node.clone().prop_map(|node| Step::Unfence { node }),
        1 => node.clone().prop_map(|node| Step::Drain { node }),
        4 => (node.clone(), prop::sample::select(&CAUSES)).prop_map(|(node, cause)| Step::Demote { node, cause }),
        2 => Just(Step::ElectPreferred),
        1 => (node, 1..4_u8).prop_map(|(node, records)| Step::DeleteOld { node, records }),
    ];
    prop::collection::vec(step, 80..210)
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 20_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_acknowledged_record_is_lost(min_insync_replicas in 1..=3_usize, steps in steps()) {
        let mut cluster = Cluster::new(min_insync_replicas);
        for step in &steps {
            cluster.execute(*step);
            cluster.check();
        }
        cluster.heal();
    }
}
