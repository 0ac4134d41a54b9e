//! Tests of the rules, and of replicas on a disk with given samples.

use std::{fs, os::unix::fs::MetadataExt as _, path::PathBuf, sync::Arc};

use bytes::Bytes;
use commit_log::disk::sim::SimDisk;
use common::{BrokerId, LeaderEpoch, Offset};
use futures_util::FutureExt as _;
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use replica::{Acks, LeaderResponse};

use super::{
    DiskSpace, MIN_FREE_BYTES_DEFAULT, ballast,
    disks::{DiskBudget, SpaceRefusal},
    rules::{ReserveAccess, SpaceLevel, SpaceVerdict, fits_new_replicas},
};
use crate::{
    Partition, PartitionError,
    replication::follow::{FetchOutcome, NextFetch},
    testing::{ME, leader, partition},
};

const MIB: u64 = 1 << 20;
const GB: u64 = 1_000_000_000;

/// Its reserve is 16 MiB and 256 inodes.
const DISK: DiskSpace = DiskSpace {
    total_bytes: 200 * MIB,
    free_bytes: 100 * MIB,
    total_inodes: 5_000,
    free_inodes: 4_000,
    device: 1,
};

fn decide(disk: DiskSpace) -> SpaceVerdict {
    SpaceVerdict::decide(disk, MIN_FREE_BYTES_DEFAULT)
}

fn with_free(free_bytes: u64) -> SpaceVerdict {
    decide(DiskSpace { free_bytes, ..DISK })
}

fn set_free(partition: &Partition, free_bytes: u64) {
    let disks = partition.services.disks.all.get_or_init(|| vec![Arc::new(DiskBudget::new(PathBuf::new()))]);
    disks[0].update(|| with_free(free_bytes));
}

fn batch(offset: Offset) -> Bytes {
    BatchBuilder::default().record(0, None, None).build(offset).unwrap().into()
}

#[test]
fn directories_on_one_disk_share_its_space() {
    let other = DiskSpace { device: 2, ..DISK };
    assert_eq!(DISK.share_among([DISK, other]), DISK);
    let half = DiskSpace { total_bytes: 100 * MIB, free_bytes: 50 * MIB, ..DISK };
    assert_eq!(DISK.share_among([DISK, other, DISK]), half);
}

#[test]
fn thresholds_follow_the_size_of_the_disk_and_the_setting() {
    let thresholds = |total_bytes, setting| {
        let bytes = SpaceVerdict::decide(DiskSpace { total_bytes, ..DISK }, setting).bytes;
        [bytes.warning, bytes.reserve, bytes.ballast]
    };
    assert_eq!(thresholds(100 * GB, 10 * GB), [5 * GB, 1 << 30, 32 * MIB]);
    assert_eq!(thresholds(4_000 * GB, 10 * GB), [10 * GB, 1 << 30, 32 * MIB]);
    assert_eq!(thresholds(4_000 * GB, GB), [GB, GB / 2, 32 * MIB]);
    assert_eq!(thresholds(64 * MIB, GB), [16 * MIB, 8 * MIB, 4 * MIB]);
    assert_eq!(thresholds(0, GB), [0; 3], "some file systems report no size");
    assert_eq!(thresholds(GB, 0), [0; 3]);
}

#[test]
fn inodes_count_like_bytes() {
    let verdict = |free_inodes| decide(DiskSpace { free_inodes, ..DISK });
    let levels = [512, 511, 255].map(|free| verdict(free).level());
    assert_eq!(levels, [SpaceLevel::Plenty, SpaceLevel::AlmostFull, SpaceLevel::Full]);
    assert_eq!(verdict(255).allowance(ReserveAccess::None), None);
    assert!(verdict(0).releases_ballast() && !verdict(255).restores_ballast());
    assert!(fits_new_replicas(DISK, 1_280) && !fits_new_replicas(DISK, 1_300));
    assert_eq!(decide(DiskSpace { total_inodes: 0, free_inodes: 0, ..DISK }).level(), SpaceLevel::Plenty);
}

#[test]
fn fast_producers_of_three_brokers_stop_at_the_reserve_of_their_shared_disk() {
    let brokers = [(); 3].map(|()| DiskBudget::new(PathBuf::new()));
    let mut free = 200 * MIB;
    while with_free(free).level() < SpaceLevel::Full {
        let sample = with_free(free);
        for broker in &brokers {
            broker.update(|| sample);
            while broker.admit(1 << 20, ReserveAccess::None).is_ok() {
                free -= MIB;
            }
            assert!(broker.sample_needed.notified().now_or_never().is_some());
        }
    }
    assert!(free >= 13 * MIB, "each broker exceeds the reserve by at most one batch, but {free} are left");
}

#[test]
fn appends_during_a_sample_count_against_its_allowance() {
    let disk = DiskBudget::new(PathBuf::new());
    disk.update(|| {
        disk.admit(50 << 20, ReserveAccess::None).unwrap();
        with_free(70 * MIB)
    });
    assert_eq!(disk.admit(1, ReserveAccess::None), Err(SpaceRefusal::AwaitsSample));
}

#[test]
fn the_ballast_occupies_blocks_and_inodes_until_it_is_released() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        ballast::restore(dir.path(), MIB, 4).unwrap();
    }
    assert!(dir.path().join("ballast/bytes").metadata().unwrap().blocks() * 512 >= MIB);
    assert_eq!(fs::read_dir(dir.path().join("ballast")).unwrap().count(), 5);
    assert_eq!([(); 2].map(|()| ballast::release(dir.path()).unwrap()), [true, false]);
    assert!(ballast::restore(&dir.path().join("missing"), MIB, 4).is_err());
}

#[test]
fn a_full_leader_refuses_only_producers_and_keeps_their_order() {
    let partition = leader(&SimDisk::new(), &[]);
    let send = |base_sequence| {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
        let batch = BatchBuilder::default().producer(stamp).record(0, None, None).build(Offset(0));
        partition.produce(batch.unwrap().into(), Acks::All)
    };
    set_free(&partition, 15 * MIB);
    assert!(matches!(send(0), Err(PartitionError::NothingAppended(why)) if why.contains("is full")));
    crate::LeaderLog::new(&partition, LeaderEpoch::default()).append(batch(Offset(0)), None).unwrap();
    set_free(&partition, 50 * MIB);
    assert!(send(1).is_err(), "it must not overtake the refused batch");
    assert!(send(0).is_ok() && send(1).is_ok());
}

#[test]
fn a_full_follower_leaves_the_isr_unless_it_is_needed_and_has_half_of_the_reserve() {
    let replicas = [BrokerId(2), ME, BrokerId(3)];
    for (in_sync, free, is_refused) in [(3, 17, false), (3, 15, true), (2, 15, false), (2, 7, true)] {
        let settings = std::iter::once(("min.insync.replicas".into(), "2".into())).collect();
        let follower = partition(&SimDisk::new(), &settings, &[], &replicas, &replicas[..in_sync]);
        set_free(&follower, free * MIB);
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
        let outcome = follower.apply_fetch(&position, &response, &batch(Offset(0))).unwrap();
        assert_eq!(outcome == FetchOutcome::NoSpace, is_refused, "{in_sync} in sync, {free} MiB");
        assert_eq!(follower.isr_proposal().is_some(), is_refused);
    }
}
