//! The drills of `dmq-lab drill`.

use drill::{Drill, RecordLoad, with_fault_proxies};
use local_cluster::ClusterSpec;

use crate::{
    drills::{
        backups, cut_over, exactly_once, jobs,
        noisy_neighbor::{self, NeighborOptions},
        rebalance_storm::{self, StormOptions},
        share_group,
        soak::{self, SoakOptions},
        tiers,
        upgrade::{self, UpgradeOptions},
    },
    object_store::ObjectStore,
};

/// The options of individual drills.
#[derive(Debug, Clone, Copy, Default)]
pub struct LabOptions {
    pub(crate) storm: StormOptions,
    pub(crate) soak: SoakOptions,
    pub(crate) neighbor: NeighborOptions,
    pub(crate) upgrade: UpgradeOptions,
}

/// Returns the drills of `dmq`, followed by those of the lab.
pub fn catalogue(lab: LabOptions) -> Vec<Drill> {
    let mut drills = drill::catalogue();
    drills.extend([
        Drill::new(
            "rebalance-storm",
            "Start, stop and crash members of consumer groups (`--churns`) while brokers are \
             killed (`--kills`) (temporary clusters only)",
            move |run, _| Box::pin(rebalance_storm::storm(run, lab.storm)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(for_rebalance_storm),
        Drill::new(
            "exactly-once",
            "Copy records in transactions while brokers are killed, paused and disconnected, \
             `--times` times in one run; each record must be copied exactly once, in order \
             (temporary clusters only)",
            |run, options| Box::pin(exactly_once::copy(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run()
        .temporary_cluster(for_exactly_once),
        Drill::new(
            "share-group",
            "Kill, pause and restart brokers while workers of a share group accept, return and \
             reject records, `--times` times in one run; each record must be finished once",
            |run, options| Box::pin(share_group::share(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run(),
        Drill::new(
            "jobs",
            "Kill brokers while jobs are enqueued and finished, `--times` times in one run; no \
             job may be lost, and no finished job may run again",
            |run, options| Box::pin(jobs::work(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run(),
        Drill::new(
            "kill-uploader",
            "Kill brokers while they copy records to object storage, `--times` times in one run; \
             no record may be lost, and no unpublished object may remain (temporary clusters \
             only)",
            |run, options| Box::pin(tiers::kill_uploaders(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run()
        .temporary_cluster(with_object_store),
        Drill::new(
            "store-outage",
            "Make the object store unavailable; clients must continue, and no record may be \
             deleted before it is copied (temporary clusters only)",
            |run, _| Box::pin(tiers::interrupt_storage(run)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_object_store),
        Drill::new(
            "disk-lost",
            "Delete the disks of brokers, `--times` times in one run; they must recover all \
             records from other brokers and the object store (temporary clusters only)",
            |run, options| Box::pin(tiers::lose_disks(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run()
        .temporary_cluster(with_object_store),
        Drill::new(
            "backup-under-load",
            "Kill brokers during backups, `--times` times in one run; then restore a complete \
             backup and compare all records",
            |run, options| Box::pin(backups::back_up(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run(),
        Drill::new(
            "restore-and-compare",
            "Restore a backup `--times` times while brokers are killed, and compare all records",
            |run, options| Box::pin(backups::restore_and_compare(run, options.times)),
        )
        .records(RecordLoad::LIGHT)
        .single_run(),
        Drill::new(
            "cut-over-and-back",
            "Mirror records to another cluster, write to it, and switch back; no record may be \
             lost, duplicated or changed (temporary clusters only)",
            |run, _| Box::pin(cut_over::move_and_return(run)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(|_| ()),
        Drill::new(
            "soak",
            "Three random faults at a time for `--seconds`: kills, pauses, broken networks, wrong \
             clocks, moves (temporary clusters only)",
            move |run, _| Box::pin(soak::soak(run, lab.soak)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(for_soak),
        Drill::new(
            "noisy-neighbor",
            "One user sends the worst requests and fills all pools for `--seconds`; another user \
             must not notice (temporary clusters only)",
            move |run, options| Box::pin(noisy_neighbor::attack(run, lab.neighbor, options.pause)),
        )
        .temporary_cluster(noisy_neighbor::configure)
        .workload_pause(noisy_neighbor::BACKGROUND_PAUSE),
        Drill::new(
            "upgrade",
            "Start a cluster on an earlier release (`--old`), upgrade one process at a time, and \
             raise the feature level (temporary clusters only)",
            move |run, _| Box::pin(upgrade::upgrade(run, lab.upgrade)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_short_group_sessions),
    ]);
    drills
}

fn with_short_group_sessions(spec: &mut ClusterSpec) {
    spec.settings.extend(rebalance_storm::broker_settings());
}

fn with_object_store(spec: &mut ClusterSpec) {
    let address = ObjectStore::of_cluster(&spec.directory).address();
    spec.settings.push(format!("remote.storage.url={address}"));
    // Brokers copy records at this interval.
    spec.settings.push("log.retention.check.interval.ms=500".to_owned());
}

fn for_rebalance_storm(spec: &mut ClusterSpec) {
    with_short_group_sessions(spec);
    spec.broker = Some(rebalance_storm::broker_timings());
}

fn for_exactly_once(spec: &mut ClusterSpec) {
    with_short_group_sessions(spec);
    with_fault_proxies(spec);
}

fn for_soak(spec: &mut ClusterSpec) {
    with_fault_proxies(spec);
    spec.skewed_clocks = true;
}
