//! Tests of single replicas on a disk that fails or is full.

use commit_log::disk::sim::{Fault, SimDisk};
use common::{BrokerId, LeaderEpoch, Offset};
use futures_util::FutureExt;
use record_batch::BatchBuilder;
use replica::{Acks, EpochEnd, FollowerFetch, IsrProposal, LeaderResponse};

use super::*;
use crate::{
    partition::PartitionError,
    replication::follow::{FetchOutcome, NextFetch},
    testing::{EPOCH, ME, SyncNow as _, leader, leader_with, partition},
};

fn produce(partition: &Arc<Partition>) -> Result<i64, PartitionError> {
    let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
    let produced = partition.produce(batch, Acks::All)?;
    partition.write();
    if let Some(Ok(Err(error))) = produced.ack.map(|mut ack| ack.try_recv()) {
        return Err(error);
    }
    Ok(produced.appended.base_offset.0)
}

#[test]
fn a_disk_that_was_full_is_used_again() {
    let disk = SimDisk::new();
    let partition = leader(&disk, &[]);
    assert_eq!(produce(&partition), Ok(0));
    partition.flush();
    disk.fail_after(0, Fault::Full);
    assert!(matches!(produce(&partition), Err(PartitionError::Storage(_))));
    partition.flush();
    assert!(matches!(produce(&partition), Err(PartitionError::NothingAppended(_))), "the log stays fenced");
    Reopener::new(&partition).reopen_if_fenced();
    assert_eq!(produce(&partition), Ok(2), "followers may have the batch whose write failed");
    partition.flush();
    let end = partition.lock().running().unwrap().replica.high_watermark();
    assert_eq!(end, Offset(3));
}

#[test]
fn a_replica_on_a_missing_disk_does_not_remain_eligible() {
    let partition = leader_with(&SimDisk::new(), &[], &[1, 2]);
    partition.record_missing();
    let remaining = |proposal: Option<IsrProposal>| proposal.map(|it| it.new_isr.len());
    assert_eq!(remaining(partition.isr_proposal()), Some(1), "it leaves the ISR");
    let assign = |leader| {
        let decided = &mut partition.lock().desired.metadata.partition;
        (decided.leader, decided.isr) = (leader, vec![BrokerId(2)]);
        decided.eligible_leader_replicas = vec![ME];
    };
    assign(Some(BrokerId(2)));
    assert_eq!(remaining(partition.isr_proposal()), Some(0), "it withdraws");
    assign(None);
    assert_eq!(partition.isr_proposal(), None, "the disk may return before the other broker");
}

#[test]
fn a_log_on_a_full_disk_serves_reads_until_there_is_space() {
    let disk = SimDisk::new();
    let killed = leader(&disk, &[]);
    assert_eq!(produce(&killed), Ok(0));
    killed.flush();
    drop(killed);
    disk.set_full(true);
    let partition = leader(&disk, &[]);
    assert_eq!(partition.high_watermark(), Some(Offset(1)), "acknowledged records can be read");
    assert!(produce(&partition).is_err());
    assert!(partition.storage_error().expect("the error is reported").contains("no storage space"));
    Reopener::new(&partition).reopen_if_fenced();
    assert!(produce(&partition).is_err());
    disk.set_full(false);
    Reopener::new(&partition).reopen_if_fenced();
    assert_eq!((produce(&partition), partition.storage_error()), (Ok(1), None));
}

#[test]
fn a_log_that_cannot_be_read_is_opened_again() {
    let disk = SimDisk::new();
    let killed = leader(&disk, &[]);
    assert_eq!(produce(&killed), Ok(0));
    killed.flush();
    drop(killed);
    disk.fail_after(0, Fault::PowerCut);
    let partition = leader(&disk, &[]);
    assert!(matches!(
        produce(&partition),
        Err(PartitionError::Storage(_) | PartitionError::NothingAppended(_))
    ));
    let mut reopener = Reopener::new(&partition);
    assert!(reopener.take_due_open().is_some());
    assert_eq!(reopener.take_due_open(), None, "the next attempt is later");
    disk.reboot(1);
    let dir = Reopener::new(&partition).take_due_open().expect("an attempt is due");
    partition.open(&dir, Default::default());
    assert_eq!((produce(&partition), partition.storage_error()), (Ok(1), None));
}

#[test]
fn a_removed_disk_is_not_an_empty_log() {
    let disk = SimDisk::new();
    disk.fail_after(0, Fault::PowerCut);
    let partition = leader(&disk, &[]);
    disk.reboot(1);
    let dir = Reopener::new(&partition).take_due_open().expect("an attempt is due");
    // The mount point is empty now.
    partition.open(&dir, Default::default());
    assert!(produce(&partition).is_err() && partition.storage_error().is_some());
}

#[test]
fn a_directory_that_disappears_before_the_first_open_is_not_created_again() {
    let partition = leader(&SimDisk::new(), &[]);
    assert_eq!(produce(&partition), Ok(0));
    partition.relocate(|_| ("unmounted/orders-0".into(), Ok(()))).expect("the log is open");
    assert!(produce(&partition).is_err() && partition.storage_error().is_some());
}

#[test]
fn pauses_between_attempts_grow_up_to_a_bound() {
    let mut retry = ReopenSchedule::default();
    let mut attempts = Vec::new();
    for now_ms in (0..200_000).step_by(1_000) {
        if retry.start(now_ms) {
            attempts.push(now_ms / 1_000);
        }
    }
    assert_eq!(attempts, [0, 2, 6, 14, 30, 60, 90, 120, 150, 180]);
}

#[test]
fn attempts_pause_while_the_disk_stays_full() {
    let disk = SimDisk::new();
    let partition = leader(&disk, &[]);
    disk.fail_after(0, Fault::Full);
    assert!(produce(&partition).is_err());
    partition.flush();
    disk.set_full(true);
    let mut reopener = Reopener::new(&partition);
    reopener.reopen_if_fenced();
    let calls = disk.calls();
    reopener.reopen_if_fenced();
    assert_eq!(disk.calls(), calls);
}

#[test]
fn a_replica_leaves_the_isr_when_its_disk_stays_broken() {
    let disk = SimDisk::new();
    let partition = leader_with(&disk, &[], &[1, 2, 3]);
    assert!(produce(&partition).is_ok());
    disk.fail_after(0, Fault::Full);
    assert!(produce(&partition).is_err());
    Reopener::new(&partition).reopen_if_fenced();
    assert_eq!(partition.storage_error(), None, "a sync is still pending");
    partition.flush();
    assert_eq!(
        (partition.isr_proposal(), partition.storage_error()),
        (None, None),
        "the disk may work again"
    );
    disk.set_full(true);
    Reopener::new(&partition).reopen_if_fenced();
    let proposal = partition.isr_proposal().expect("the replica leaves the ISR");
    let members: Vec<_> = proposal.new_isr.iter().map(|member| member.broker_id.0).collect();
    assert_eq!(members, [2, 3]);
    assert!(partition.storage_error().is_some());
}

#[test]
fn the_last_in_sync_replica_stays_in_the_isr() {
    let disk = SimDisk::new();
    let partition = leader(&disk, &[]);
    disk.fail_after(0, Fault::Full);
    assert!(produce(&partition).is_err());
    partition.flush();
    disk.fail_after(0, Fault::Broken);
    Reopener::new(&partition).reopen_if_fenced();
    assert!(partition.storage_error().is_some());
    assert_eq!(partition.isr_proposal(), None);
}

#[test]
fn a_follower_with_a_failed_disk_stops_fetching_and_leaves_the_isr() {
    let disk = SimDisk::new();
    let leader = BrokerId(2);
    let follower = partition(&disk, &Default::default(), &[], &[leader, ME], &[leader, ME]);
    let NextFetch::Fetch { position: asked, .. } = follower.next_fetch() else {
        panic!("the replica follows")
    };
    let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
    let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
    assert!(matches!(follower.apply_fetch(&asked, &response, &batch), Ok(FetchOutcome::Appended(_))));
    assert_eq!(follower.next_fetch(), NextFetch::AwaitFlush);
    follower.write();
    disk.fail_after(0, Fault::Broken);
    follower.flush();
    assert_eq!(follower.next_fetch(), NextFetch::Idle, "the leader must not consider it caught up");
    assert_eq!(follower.isr_proposal(), None, "the disk may work again");
    disk.fail_after(0, Fault::Full);
    Reopener::new(&follower).reopen_if_fenced();
    let proposal = follower.isr_proposal().expect("the replica leaves the ISR");
    assert_eq!(proposal.new_isr.iter().map(|member| member.broker_id).collect::<Vec<_>>(), [leader]);
    assert_eq!(follower.next_fetch(), NextFetch::Idle);
}

#[test]
fn a_leader_that_lost_records_steps_down() {
    let disk = SimDisk::new();
    let partition = leader_with(&disk, &[], &[1, 2]);
    assert_eq!(produce(&partition), Ok(0));
    partition.flush();
    assert_eq!(produce(&partition), Ok(1));
    // The sync fails, and the records that it should have stored are lost.
    disk.fail_after(0, Fault::Broken);
    partition.flush();
    disk.reboot(0);
    Reopener::new(&partition).reopen_if_fenced();
    assert!(
        partition
            .storage_error()
            .expect("the disk failed")
            .contains("another replica must become the leader")
    );
    assert!(partition.isr_proposal().is_some());
}

/// The request to leave the ISR took the place of the proposal, which was then never sent.
#[test]
fn a_leader_sends_its_pending_proposal_after_its_disk_has_recovered() {
    let disk = SimDisk::new();
    let replicas = [ME, BrokerId(2), BrokerId(3)];
    let partition = partition(&disk, &Default::default(), &[], &replicas, &replicas[..2]);
    let fetch = FollowerFetch {
        broker_id: BrokerId(3),
        broker_epoch: EPOCH,
        leader_epoch: LeaderEpoch(0),
        fetch_offset: Offset(0),
        last_fetched_epoch: None,
        log_start: Offset(0),
        high_watermark: Offset(0),
    };
    partition.accept_fetch(&fetch).unwrap();
    disk.set_full(true);
    assert!(produce(&partition).is_err());
    partition.flush();
    Reopener::new(&partition).reopen_if_fenced();
    let next_isr = || {
        let queued = partition.services.isr_proposals().take().now_or_never()?;
        let members = queued.first()?.isr_proposal()?.new_isr;
        Some(members.iter().map(|member| member.broker_id.0).collect::<Vec<_>>())
    };
    assert_eq!(next_isr(), Some(vec![2]));
    disk.set_full(false);
    Reopener::new(&partition).reopen_if_fenced();
    assert_eq!(next_isr(), Some(vec![1, 2, 3]));
}

/// The records that the leader had rejected counted as lost, so the replica waited for a restart.
#[test]
fn a_follower_recovers_from_a_disk_error_at_each_step_of_a_truncation() {
    let leader = BrokerId(2);
    for calls in 0.. {
        let disk = SimDisk::new();
        let follower = partition(&disk, &Default::default(), &[], &[leader, ME], &[leader, ME]);
        let fetch = |response: LeaderResponse, records: &[u8]| {
            let NextFetch::Fetch { position, .. } = follower.next_fetch() else {
                panic!("the replica does not follow after an error in call {calls}")
            };
            follower.apply_fetch(&position, &response, &records.to_vec().into())
        };
        for offset in 0..2 {
            let batch = BatchBuilder::default().record(0, None, None).build(Offset(offset)).unwrap();
            fetch(LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) }, &batch)
                .unwrap();
            while follower.flush() {}
        }
        let diverged = || LeaderResponse::Diverged(EpochEnd { epoch: LeaderEpoch(0), end: Offset(1) });
        disk.fail_after(calls, Fault::Broken);
        let truncated = fetch(diverged(), &[]);
        let was_reached = !disk.has_fault();
        disk.clear_fault();
        Reopener::new(&follower).reopen_if_fenced();
        assert_eq!(follower.storage_error(), None, "after an error in call {calls}");
        if truncated.is_err() {
            fetch(diverged(), &[]).unwrap();
        }
        assert_eq!(follower.lock().running().unwrap().log.log_end(), Offset(1));
        if !was_reached {
            return assert!(calls > 0);
        }
    }
}
