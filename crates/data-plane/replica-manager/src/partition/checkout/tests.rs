//! Events during a checkout. A simulation has no threads, so it cannot show them.

use std::{thread, time::Duration};

use commit_log::disk::sim::SimDisk;
use record_batch::{BatchBuilder, ProducerId};
use replica::{Acks, EpochEnd, FollowerFetch, IsrResult, LeaderResponse};

use super::*;
use crate::{
    ProducedBatch,
    replication::follow::NextFetch,
    testing::{EPOCH, ME, flush, leader, leader_with, partition},
};

const OTHER: BrokerId = BrokerId(2);

fn produce(partition: &Arc<Partition>, base_sequence: i32) -> Result<ProducedBatch, PartitionError> {
    let mut builder =
        BatchBuilder::default().producer(ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence });
    partition.produce(builder.record(0, None, None).build(Offset(0)).unwrap().into(), Acks::All)
}

fn elect(partition: &Arc<Partition>, leader: BrokerId) {
    let mut desired = partition.lock().desired.clone();
    let metadata = &mut desired.metadata.partition;
    metadata.leader = Some(leader);
    metadata.leader_epoch.0 += 1;
    metadata.partition_epoch.0 += 1;
    partition.assign(desired);
}

fn during_checkout<T>(partition: &Arc<Partition>, event: impl FnOnce() -> T) -> T {
    partition.check_out(partition.lock(), |_| event()).unwrap()
}

#[test]
fn an_election_at_any_call_of_a_truncation_takes_effect_after_it() {
    for calls in 0.. {
        let disk = SimDisk::new();
        let replica = leader_with(&disk, &[], &[1, 2]);
        (0..3).for_each(|sequence| drop(produce(&replica, sequence).unwrap()));
        flush(&replica);
        elect(&replica, OTHER);
        let NextFetch::Fetch { position, .. } = replica.next_fetch() else { panic!("the replica follows") };
        let other = Arc::clone(&replica);
        disk.interrupt_after(calls, move || {
            assert_eq!((other.followed_leader(), other.next_fetch()), (Some(OTHER), NextFetch::Idle));
            elect(&other, ME);
            assert_eq!(produce(&other, 1).unwrap_err(), PartitionError::NotLeader);
        });
        let diverged = LeaderResponse::Diverged(EpochEnd { epoch: LeaderEpoch(0), end: Offset(1) });
        replica.apply_fetch(&position, &diverged, &Default::default()).unwrap();
        if disk.cancel_interruption() {
            return assert!(calls > 5);
        }
        let produced = produce(&replica, 1).unwrap();
        assert_eq!((produced.appended.base_offset, produced.leader_epoch), (Offset(1), LeaderEpoch(2)));
    }
}

#[test]
fn a_leader_keeps_its_role_until_another_is_elected() {
    let replica = leader_with(&SimDisk::new(), &[], &[1, 2]);
    let mut ack = produce(&replica, 0).unwrap().ack.unwrap();
    during_checkout(&replica, || {
        assert_eq!(replica.leader_epoch(), Some((LeaderEpoch(0), true)));
        assert!(ack.try_recv().is_err());
        elect(&replica, OTHER);
        assert_eq!((replica.leader_epoch(), ack.try_recv()), (None, Ok(Err(PartitionError::NotLeader))));
    });
    assert_eq!(replica.followed_leader(), Some(OTHER));
}

#[test]
fn a_refused_batch_is_not_overtaken() {
    let replica = leader(&SimDisk::new(), &[]);
    assert!(during_checkout(&replica, || produce(&replica, 0)).is_err());
    assert_eq!([1, 0, 1].map(|sequence| produce(&replica, sequence).is_ok()), [false, true, true]);
}

#[test]
fn a_batch_that_got_no_guard_is_not_overtaken() {
    let replica = leader(&SimDisk::new(), &[]);
    let stamp = |base_sequence| ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
    let guard = |sequence| replica.transaction_guard(stamp(sequence), commit_log::TransactionVersion::V1);
    assert!(during_checkout(&replica, || guard(0)).is_err());
    let mut builder = BatchBuilder::default().producer(stamp(1)).transactional();
    let batch = builder.record(0, None, None).build(Offset(0)).unwrap().into();
    let prepared = crate::ClientBatch::new(&replica, &batch).prepare().unwrap();
    assert!(replica.produce_prepared(prepared, Acks::All, guard(1).unwrap().as_ref()).is_err());
}

#[test]
fn long_work_needs_a_probe_but_is_not_a_stall() {
    let replica = leader(&SimDisk::new(), &[]);
    let disk = replica.disk();
    during_checkout(&replica, || {
        assert!((0..100).all(|_| disk.check_progress().is_none() && disk.needs_probe(false)));
    });
    assert!(!disk.needs_probe(false));
}

#[test]
fn an_isr_change_is_proposed_until_its_result_arrives() {
    let replica = partition(&SimDisk::new(), &Default::default(), &[], &[ME, OTHER], &[ME]);
    let fetch = FollowerFetch {
        broker_id: OTHER,
        broker_epoch: EPOCH,
        leader_epoch: LeaderEpoch(0),
        fetch_offset: Offset(0),
        last_fetched_epoch: None,
        log_start: Offset(0),
        high_watermark: Offset(0),
    };
    replica.accept_fetch(&fetch).unwrap();
    during_checkout(&replica, || {
        replica.complete_isr_proposal(&replica.isr_proposal().unwrap(), IsrResult::Rejected);
        assert_eq!(replica.isr_proposal(), None);
    });
    assert_eq!(replica.isr_proposal(), None);
}

#[test]
fn a_removal_and_a_shutdown_wait_for_the_log() {
    for is_removal in [false, true] {
        let replica = leader(&SimDisk::new(), &[]);
        let other = Arc::clone(&replica);
        let closing = during_checkout(&replica, || {
            let closing = thread::spawn(move || {
                if is_removal { other.close_removed().is_some() } else { other.take_log().is_some() }
            });
            thread::sleep(Duration::from_millis(20));
            closing
        });
        assert!(closing.join().unwrap());
    }
}

#[test]
fn a_panic_closes_the_partition() {
    let replica = leader(&SimDisk::new(), &[]);
    assert!(catch_unwind(AssertUnwindSafe(|| during_checkout(&replica, || panic!("halfway")))).is_err());
    assert!(replica.lock_with_log().storage_error().unwrap().contains("panicked"));
}

#[test]
fn unsynced_records_are_deleted_while_producers_continue() {
    let disk = SimDisk::new();
    let replica = leader(&disk, &[("flush.policy", "os")]);
    produce(&replica, 0).unwrap();
    crate::durability::write_behind::write(&replica);
    let other = Arc::clone(&replica);
    disk.interrupt_after(0, move || drop(produce(&other, 1).unwrap()));
    assert_eq!(replica.delete_records(None), Ok((Offset(1), Offset(1))));
    assert!(!disk.cancel_interruption());
}

#[test]
fn a_repeated_deletion_succeeds_only_when_the_start_is_stored() {
    let disk = SimDisk::new();
    let replica = leader(&disk, &[]);
    produce(&replica, 0).unwrap();
    crate::testing::flush(&replica);
    let _unfinished = replica.lock().running().unwrap().log.plan_log_start(Offset(1)).unwrap();
    assert_eq!(replica.delete_records(Some(Offset(1))), Ok((Offset(1), Offset(1))));
    assert_eq!(leader(&disk, &[]).lock().running().unwrap().log.log_start(), Offset(1));
}
