//! The replication rules, one test for each.

use common::{
    BrokerEpoch, BrokerId, Impairment, LeaderEpoch, Offset, Partition, PartitionEpoch, PartitionId,
    TierPointer,
};
use replica::{
    AckStatus, Acks, Effects, EpochEnd, FetchDecision, FetchError, Follower, FollowerFetch, Isolation,
    IsrResult, Leader, LeaderResponse, LogAction, PartitionMetadata, Positions, ProduceError, Replica,
    ReplicaLog, ReplicaSettings, RoleChange, WrongEpoch,
};

use crate::support::MemoryLog;

const SETTINGS: ReplicaSettings = ReplicaSettings {
    min_insync_replicas: 1,
    replica_lag_time_max_ms: 10_000,
    session_timeout_ms: 3_000,
    committed_may_be_lost: false,
};

fn metadata(leader: i32, leader_epoch: i32, partition_epoch: i32, isr: &[i32]) -> PartitionMetadata {
    let partition = Partition {
        id: PartitionId(0),
        leader: Some(BrokerId(leader)).filter(|id| id.0 > 0),
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(partition_epoch),
        replicas: [1, 2, 3].map(BrokerId).to_vec(),
        isr: isr.iter().copied().map(BrokerId).collect(),
        ..Partition::default()
    };
    let online = [1, 2, 3].map(|id| (BrokerId(id), BrokerEpoch(i64::from(id) + 10))).into();
    PartitionMetadata::new(partition, online)
}

/// Broker 1, elected in epoch 5 at time 0.
fn leader(isr: &[i32], log: &MemoryLog, high_watermark: i64) -> (Leader, Effects) {
    Leader::new(BrokerId(1), SETTINGS, metadata(1, 5, 0, isr), log, Offset(high_watermark), 0)
}

fn fetch(broker: i32, offset: i64, last: i32) -> FollowerFetch {
    FollowerFetch {
        broker_id: BrokerId(broker),
        broker_epoch: BrokerEpoch(i64::from(broker) + 10),
        leader_epoch: LeaderEpoch(5),
        fetch_offset: Offset(offset),
        last_fetched_epoch: Some(LeaderEpoch(last)).filter(|epoch| epoch.0 >= 0),
        log_start: Offset(0),
        high_watermark: Offset(0),
    }
}

fn send_fetch(leader: &mut Leader, fetch: &FollowerFetch, log: &MemoryLog, now_ms: i64) -> Effects {
    match leader.on_fetch(fetch, log, now_ms) {
        Ok(FetchDecision::Read { effects, .. }) => effects,
        other => panic!("{other:?}"),
    }
}

fn proposed_isr(effects: &Effects) -> Option<Vec<i32>> {
    let proposal = effects.proposal.as_ref()?;
    Some(proposal.new_isr.iter().map(|member| member.broker_id.0).collect())
}

#[test]
fn the_high_watermark_is_limited_to_the_range_of_the_log() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0, 0]);
    log.advance_start(Offset(2));
    assert_eq!(leader(&[1, 2], &log, 9).0.high_watermark(), Offset(4));
    assert_eq!(leader(&[1, 2], &log, 0).0.high_watermark(), Offset(2));
    let follower = |high_watermark| {
        Follower::new(SETTINGS, &metadata(2, 5, 0, &[2]), &log, Offset(high_watermark)).high_watermark()
    };
    assert_eq!([follower(9), follower(0), follower(3)], [Offset(4), Offset(2), Offset(3)]);
}

#[test]
fn a_slow_follower_is_in_the_isr_while_another_member_is_full() {
    for full in [1, 2].map(BrokerId) {
        let log = MemoryLog::with_epochs(&[4, 4]);
        let demoted = |epoch, isr| PartitionMetadata {
            demoted: [(BrokerId(3), Impairment::Slow)].into(),
            ..metadata(1, 5, epoch, isr)
        };
        let (mut leader, _) = Leader::new(BrokerId(1), SETTINGS, demoted(0, &[1, 2]), &log, Offset(2), 0);
        for follower in [2, 3] {
            assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(follower, 2, 4), &log, 0)), None);
        }
        let mut other = leader.clone();
        let blocked =
            PartitionMetadata { demoted: [(BrokerId(3), Impairment::Blocked)].into(), ..demoted(0, &[1, 2]) };
        assert_eq!(proposed_isr(&other.update(blocked, &log, 0)), None);
        assert_eq!(proposed_isr(&other.set_full(full, true, &log, 0)), None);
        assert_eq!(proposed_isr(&leader.set_full(full, true, &log, 0)), Some(vec![1, 2, 3]));
        assert_eq!(proposed_isr(&leader.update(demoted(1, &[1, 2, 3]), &log, 0)), None);
        assert_eq!(proposed_isr(&leader.set_full(full, false, &log, 0)), Some(vec![1, 2]));
    }
}

#[test]
fn a_single_replica_commits_confirmed_records() {
    let mut log = MemoryLog::with_epochs(&[0, 0]);
    let (mut leader, effects) = leader(&[1], &log, 0);
    assert_eq!(effects.high_watermark, Some(Offset(2)));
    assert!(effects.became_ready);
    log.append((LeaderEpoch(5), 1));
    assert_eq!(leader.on_log_change(&log, 0), Effects::default());
    log.confirm();
    assert_eq!(leader.on_log_change(&log, 0).high_watermark, Some(Offset(3)));
    assert_eq!(
        (leader.ack_status(Offset(2)), leader.ack_status(Offset(3))),
        (AckStatus::Committed, AckStatus::Waiting)
    );
}

#[test]
fn min_insync_replicas_is_limited_to_the_number_of_replicas() {
    let log = MemoryLog::with_epochs(&[0]);
    let settings = ReplicaSettings { min_insync_replicas: 2, ..SETTINGS };
    let mut alone = metadata(1, 5, 0, &[1]);
    alone.partition.replicas = vec![BrokerId(1)];
    let (leader, effects) = Leader::new(BrokerId(1), settings, alone, &log, Offset(0), 0);
    assert_eq!(effects.high_watermark, Some(Offset(1)));
    assert_eq!(leader.min_insync_replicas(), 1);
    assert_eq!(leader.check_produce(Acks::All, 0), Ok(()));
}

#[test]
fn a_small_isr_rejects_only_acks_all() {
    let log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    leader.set_settings(ReplicaSettings { min_insync_replicas: 2, ..SETTINGS });
    assert_eq!(leader.check_produce(Acks::None, 0), Ok(()));
    assert_eq!(leader.check_produce(Acks::Leader, 0), Ok(()));
    let result = leader.check_produce(Acks::All, 0);
    assert!(matches!(result, Err(ProduceError::NotEnoughReplicas(error)) if error.required == 2));
    assert_eq!(
        (leader.ack_status(Offset(0)), leader.ack_status(Offset(1))),
        (AckStatus::Committed, AckStatus::TooFewReplicas)
    );
}

#[test]
fn an_isr_member_blocks_commits_until_it_fetches_in_the_new_epoch() {
    let log = MemoryLog::with_epochs(&[0, 0]);
    let (mut leader, _) = leader(&[1, 2, 3], &log, 0);
    assert_eq!(send_fetch(&mut leader, &fetch(2, 2, 0), &log, 0).high_watermark, None);
    assert_eq!(send_fetch(&mut leader, &fetch(3, 1, 0), &log, 0).high_watermark, Some(Offset(1)));
    assert_eq!(send_fetch(&mut leader, &fetch(3, 2, 0), &log, 0).high_watermark, Some(Offset(2)));
}

#[test]
fn the_high_watermark_waits_for_a_follower_that_is_about_to_join() {
    let mut log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0)), Some(vec![1, 2]));
    // The proposal is rejected, so the follower is not in the ISR. But it can join at any time.
    let proposal = leader.proposal().cloned().unwrap();
    assert_eq!(leader.on_isr_result(&proposal, IsrResult::Rejected, &log, 0), Effects::default());
    log.append((LeaderEpoch(5), 1));
    log.confirm();
    assert_eq!(leader.on_log_change(&log, 0).high_watermark, None);
    assert_eq!(send_fetch(&mut leader, &fetch(2, 2, 5), &log, 10).high_watermark, Some(Offset(2)));
}

#[test]
fn a_follower_joins_only_with_all_records_from_before_the_election() {
    let log = MemoryLog::with_epochs(&[0, 0, 0]);
    let settings = ReplicaSettings { min_insync_replicas: 2, ..SETTINGS };
    let elected = metadata(1, 5, 0, &[1]);
    let (mut leader, _) = Leader::new(BrokerId(1), settings, elected, &log, Offset(1), 0);
    // The follower is at the high watermark, which does not move, and has all records that existed
    // at its previous fetch.
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 2, 0), &log, 0)), None);
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 3, 0), &log, 0)), Some(vec![1, 2]));
}

#[test]
fn a_removed_member_rejoins_only_with_all_records_from_before_the_election() {
    let log = MemoryLog::with_epochs(&[0, 0, 0]);
    let (mut leader, _) = leader(&[1, 2, 3], &log, 1);
    let effects = leader.update(metadata(1, 5, 1, &[1, 3]), &log, 0);
    assert_eq!(effects, Effects::default());
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 2, 0), &log, 0)), None);
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 3, 0), &log, 0)), Some(vec![1, 2, 3]));
}

#[test]
fn only_the_online_registration_can_join() {
    let log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    let new_registration = FollowerFetch { broker_epoch: BrokerEpoch(40), ..fetch(2, 1, 0) };
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &new_registration, &log, 0)), None);
    let mut newer = metadata(1, 5, 0, &[1]);
    newer.online.insert(BrokerId(2), BrokerEpoch(40));
    assert_eq!(proposed_isr(&leader.update(newer, &log, 0)), Some(vec![1, 2]));

    let (mut leader, _) = self::leader(&[1], &log, 0);
    let mut without_2 = metadata(1, 5, 0, &[1]);
    without_2.online.remove(&BrokerId(2));
    assert_eq!(leader.update(without_2, &log, 0), Effects::default());
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0)), None);
}

#[test]
fn an_isr_member_leaves_only_after_the_maximum_lag_time() {
    let mut log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1, 2, 3], &log, 1);
    log.append((LeaderEpoch(5), 1));
    log.confirm();
    // Broker 2 has all records that existed at its previous fetch. Broker 3 never fetches.
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 1, 0), &log, 4_000)), None);
    log.append((LeaderEpoch(5), 2));
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 2, 5), &log, 8_000)), None);
    assert_eq!(proposed_isr(&leader.tick(&log, 10_000)), None);
    assert_eq!(proposed_isr(&leader.tick(&log, 10_001)), Some(vec![1, 2]));
    let states: Vec<_> = leader.followers().map(|(_, state)| state.caught_up_ms).collect();
    assert_eq!(states, [Some(4_000), Some(0)]);
    assert_eq!([leader.lag(BrokerId(2), &log), leader.lag(BrokerId(3), &log)], [Some(1), None]);
}

/// Metrics report the lag of an offline follower until it fetches again.
#[test]
fn the_lag_of_a_removed_follower_stays_known() {
    let mut log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1, 2], &log, 1);
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0)), None);
    assert_eq!(leader.update(metadata(1, 5, 1, &[1]), &log, 0).proposal, None);
    log.append((LeaderEpoch(5), 1));
    assert_eq!(leader.lag(BrokerId(2), &log), Some(1));
}

#[test]
fn isr_changes_are_proposed_one_at_a_time_and_retried_after_a_rejection() {
    let log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    let first = send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0).proposal.unwrap();
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(3, 1, 0), &log, 0)), None);
    assert_eq!(proposed_isr(&leader.on_isr_result(&first, IsrResult::Rejected, &log, 5)), None);
    assert_eq!(proposed_isr(&leader.tick(&log, 1_004)), None);
    assert_eq!(proposed_isr(&leader.tick(&log, 1_005)), Some(vec![1, 2, 3]));
    // Another result for the first proposal arrives.
    let done = IsrResult::Committed(metadata(1, 5, 1, &[1, 2]).partition);
    assert_eq!(leader.on_isr_result(&first, done, &log, 1_006), Effects::default());
    assert_eq!(leader.isr(), [BrokerId(1)]);
}

#[test]
fn a_result_from_another_leader_epoch_leaves_the_isr_change_in_doubt() {
    let log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    let proposal = send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0).proposal.unwrap();
    let other = IsrResult::Committed(metadata(3, 6, 1, &[1, 2]).partition);
    assert_eq!(leader.on_isr_result(&proposal, other, &log, 0), Effects::default());
    assert_eq!((leader.proposal(), leader.isr()), (None, [BrokerId(1)].as_slice()));
    assert_eq!(proposed_isr(&leader.tick(&log, 5_000)), None);
}

#[test]
fn a_result_without_a_newer_partition_epoch_changes_nothing() {
    let log = MemoryLog::with_epochs(&[0]);
    let (mut leader, _) = leader(&[1], &log, 0);
    let proposal = send_fetch(&mut leader, &fetch(2, 1, 0), &log, 0).proposal.unwrap();
    let same = IsrResult::Committed(metadata(1, 5, 0, &[1, 2]).partition);
    assert_eq!(leader.on_isr_result(&proposal, same, &log, 0), Effects::default());
    assert_eq!(leader.isr(), [BrokerId(1)]);
    assert_eq!(proposed_isr(&leader.tick(&log, 1_000)), Some(vec![1, 2]), "after a pause");
}

#[test]
fn requests_with_another_leader_epoch_are_rejected() {
    let log = MemoryLog::with_epochs(&[]);
    let (leader, _) = leader(&[1], &log, 0);
    let requested = LeaderEpoch(4);
    let current = LeaderEpoch(5);
    assert_eq!(leader.check_epoch(Some(requested)), Err(WrongEpoch::Fenced { requested, current }));
    let requested = LeaderEpoch(6);
    assert_eq!(leader.check_epoch(Some(requested)), Err(WrongEpoch::Unknown { requested, current }));
    assert_eq!((leader.check_epoch(Some(current)), leader.check_epoch(None)), (Ok(()), Ok(())));
    assert_eq!(
        follower(0, &log).check_epoch(Some(requested)),
        Err(WrongEpoch::Unknown { requested, current })
    );
}

#[test]
fn older_metadata_is_ignored() {
    let log = MemoryLog::with_epochs(&[0]);
    let mut newer = metadata(1, 5, 4, &[1, 2]);
    newer.partition.partition_epoch = PartitionEpoch(4);
    let (mut replica, _) = Replica::new(BrokerId(1), SETTINGS, newer, &log, Offset(0), 0);
    let older = metadata(2, 4, 3, &[2]);
    let nothing = (RoleChange::None, Effects::default());
    assert_eq!(replica.update(BrokerId(1), SETTINGS, older, &log, 0), nothing);
    let same_epoch = metadata(1, 5, 3, &[1]);
    assert_eq!(replica.update(BrokerId(1), SETTINGS, same_epoch.clone(), &log, 0), nothing);
    let leader = replica.as_leader().unwrap();
    let mut same_epoch = same_epoch;
    same_epoch.online.remove(&BrokerId(3));
    assert_eq!(leader.update(same_epoch, &log, 0), Effects::default());
    let third = send_fetch(leader, &fetch(3, 1, 0), &log, 0);
    assert_eq!(proposed_isr(&third), Some(vec![1, 2, 3]), "broker 3 is still ONLINE");
    assert_eq!(leader.isr(), [1, 2].map(BrokerId));
    assert_eq!(leader.partition_epoch(), PartitionEpoch(4));
}

#[test]
fn a_new_leader_epoch_resets_the_progress_of_followers() {
    let log = MemoryLog::with_epochs(&[0]);
    let first = metadata(1, 5, 0, &[1, 2]);
    let (mut replica, _) = Replica::new(BrokerId(1), SETTINGS, first, &log, Offset(0), 0);
    let _ = send_fetch(replica.as_leader().unwrap(), &fetch(2, 1, 0), &log, 0);
    let (change, _) = replica.update(BrokerId(1), SETTINGS, metadata(1, 6, 1, &[1, 2]), &log, 0);
    assert_eq!(change, RoleChange::Elected);
    let leader = replica.as_leader().unwrap();
    assert!(leader.followers().all(|(_, state)| state.log_end.is_none()));
    assert!(leader.on_fetch(&fetch(2, 1, 0), &log, 0).is_err(), "the fetch has the previous epoch");
}

#[test]
fn the_role_follows_the_metadata() {
    let log = MemoryLog::with_epochs(&[0]);
    let me = BrokerId(1);
    let (mut replica, _) = Replica::new(me, SETTINGS, metadata(2, 5, 0, &[1, 2]), &log, Offset(1), 0);
    let mut update = |metadata| replica.update(me, SETTINGS, metadata, &log, 0).0;
    assert_eq!(update(metadata(2, 5, 1, &[2])), RoleChange::None);
    assert_eq!(update(metadata(0, 6, 2, &[2])), RoleChange::NewLeader);
    assert_eq!(update(metadata(1, 7, 3, &[1])), RoleChange::Elected);
    assert_eq!(update(metadata(1, 7, 4, &[1, 2])), RoleChange::None);
    assert_eq!(update(metadata(3, 8, 5, &[1, 3])), RoleChange::SteppedDown);
    assert_eq!(replica.high_watermark(), Offset(1), "committed records stay committed");
    assert_eq!(replica.leader_epoch(), LeaderEpoch(8));
}

#[test]
fn diverging_logs_are_detected_by_epoch_and_end_offset() {
    let log = MemoryLog::with_epochs(&[0, 0, 2, 2, 4]);
    let (mut leader, _) = leader(&[1, 2], &log, 0);
    let diverged = |leader: &mut Leader, offset, last| match leader.on_fetch(&fetch(2, offset, last), &log, 0)
    {
        Ok(FetchDecision::Diverged(end)) => Some((end.epoch.0, end.end.0)),
        Ok(FetchDecision::Read { .. }) => None,
        Err(error) => panic!("{error}"),
    };
    assert_eq!(diverged(&mut leader, 2, 0), None);
    assert_eq!(diverged(&mut leader, 3, 0), Some((0, 2)), "the epoch is shorter at the leader");
    assert_eq!(diverged(&mut leader, 2, 1), Some((0, 2)), "the leader does not have the epoch");
    assert_eq!(diverged(&mut leader, 3, 3), Some((2, 4)), "the same, and the follower's log is shorter");
    assert_eq!(diverged(&mut leader, 5, 4), None);
    assert_eq!(diverged(&mut leader, 6, 4), Some((4, 5)));
    assert_eq!(leader.followers().next().unwrap().1.log_end, Some(Offset(5)), "only matching logs count");
    let beyond = fetch(2, 6, -1);
    assert!(leader.on_fetch(&beyond, &log, 0).is_err(), "no epoch to compare, and beyond the log end");
}

#[test]
fn earlier_epochs_end_at_the_election_in_an_empty_log() {
    let (leader, _) = leader(&[1], &MemoryLog::with_epochs(&[]), 0);
    let end =
        |epoch| leader.end_of_epoch(LeaderEpoch(epoch), &MemoryLog::with_epochs(&[])).map(|end| end.end);
    assert_eq!([end(3), end(5), end(6)], [Some(Offset(0)), Some(Offset(0)), None]);
}

/// Broker 2, a follower of broker 1 in epoch 5.
fn follower(high_watermark: i64, log: &MemoryLog) -> Follower {
    Follower::new(SETTINGS, &metadata(1, 5, 0, &[1, 2]), log, Offset(high_watermark))
}

#[test]
fn a_follower_truncates_to_the_last_common_epoch() {
    let log = MemoryLog::with_epochs(&[0, 0, 1, 3, 3]);
    let mut follower = follower(1, &log);
    let mut truncate = |epoch, end| {
        let requested = follower.next_fetch(&log).unwrap();
        let end = EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) };
        follower.on_response(&requested, &LeaderResponse::Diverged(end), &log)
    };
    assert_eq!(truncate(3, 4), LogAction::Truncate { to: Offset(4) }, "the epoch is shorter at the leader");
    assert_eq!(
        truncate(2, 9),
        LogAction::Truncate { to: Offset(3) },
        "the follower does not have the epoch: it truncates to the end of the previous one"
    );
    assert_eq!(truncate(1, 9), LogAction::Truncate { to: Offset(3) }, "the epoch is longer at the leader");
    assert_eq!(truncate(0, 1), LogAction::Truncate { to: Offset(1) });
    assert_eq!(truncate(3, 5), LogAction::Ignore, "the logs do not diverge");
    assert_eq!(truncate(0, 0), LogAction::CommittedLost { to: Offset(0) });
}

/// The leader's log is an older copy. A follower has committed records beyond its end.
#[test]
fn a_fetch_shows_that_the_leader_lacks_committed_records() {
    let with_high_watermark =
        |high_watermark| FollowerFetch { high_watermark: Offset(high_watermark), ..fetch(2, 9, 4) };
    let mut log = MemoryLog::with_epochs(&[0, 0, 1, 1]);
    let (mut leader, _) = leader(&[1], &log, 3);
    assert!(leader.lacks_committed(&with_high_watermark(5)));
    assert!(!leader.lacks_committed(&with_high_watermark(4)), "the leader has the records");
    assert!(!leader.lacks_committed(&with_high_watermark(10)), "above the follower's log end");
    let previous_epoch = FollowerFetch { leader_epoch: LeaderEpoch(4), ..with_high_watermark(5) };
    assert!(!leader.lacks_committed(&previous_epoch), "the fetch has another leader epoch");
    let old_registration = FollowerFetch { broker_epoch: BrokerEpoch(3), ..with_high_watermark(5) };
    assert!(!leader.lacks_committed(&old_registration), "the registration is not ONLINE");

    log.append((LeaderEpoch(5), 1));
    log.confirm();
    let _ = leader.on_log_change(&log, 0);
    assert_eq!(leader.high_watermark(), Offset(5));
    assert!(
        !leader.lacks_committed(&with_high_watermark(7)),
        "records were committed in this epoch: either choice loses records"
    );
    leader.set_settings(ReplicaSettings { committed_may_be_lost: true, ..SETTINGS });
    assert!(!leader.lacks_committed(&with_high_watermark(7)));
}

#[test]
fn a_followers_high_watermark_decreases_only_by_truncation() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 1]);
    let mut follower = follower(3, &log);
    follower.set_settings(ReplicaSettings { committed_may_be_lost: true, ..SETTINGS });
    assert_eq!(follower.on_append(Offset(1), Offset(0), &log).high_watermark, None);
    assert_eq!(follower.high_watermark(), Offset(3), "a new leader can have a lower high watermark");
    let requested = follower.next_fetch(&log).unwrap();
    let end = EpochEnd { epoch: LeaderEpoch(0), end: Offset(2) };
    assert_eq!(
        follower.on_response(&requested, &LeaderResponse::Diverged(end), &log),
        LogAction::Truncate { to: Offset(2) }
    );
    assert_eq!(follower.high_watermark(), Offset(2), "reduced before the truncation");
    log.truncate(Offset(1));
    follower.on_truncate(&log);
    assert_eq!(follower.high_watermark(), Offset(1), "the log was truncated at a batch boundary");
    assert_eq!(follower.on_append(Offset(9), Offset(0), &log).high_watermark, None, "limited to the log end");
}

#[test]
fn the_high_watermark_never_falls_below_the_log_start() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    let mut follower = follower(0, &log);
    let progress = follower.on_append(Offset(2), Offset(3), &log);
    assert_eq!((progress.high_watermark, progress.log_start), (Some(Offset(2)), Some(Offset(2))));
    log.advance_start(Offset(3));
    assert_eq!(follower.on_append(Offset(2), Offset(0), &log).high_watermark, Some(Offset(3)));
    let (mut leader, _) = leader(&[1, 2], &MemoryLog::with_epochs(&[0, 0, 0]), 0);
    let _ = leader.on_log_change(&log, 0);
    assert_eq!(leader.positions(&log).log_start(), Offset(3));
}

#[test]
fn responses_to_outdated_fetches_are_ignored() {
    let mut log = MemoryLog::with_epochs(&[0]);
    let mut follower = follower(0, &log);
    let requested = follower.next_fetch(&log).unwrap();
    let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
    assert_eq!(follower.on_response(&requested, &response, &log), LogAction::Append);
    log.append((LeaderEpoch(5), 1));
    assert_eq!(follower.next_fetch(&log), None, "the new record is not confirmed");
    assert_eq!(follower.on_response(&requested, &response, &log), LogAction::Ignore, "the log has grown");
    log.truncate(Offset(1));
    assert!(follower.update(&metadata(1, 6, 1, &[1, 2])));
    assert_eq!(follower.on_response(&requested, &response, &log), LogAction::Ignore, "another leader epoch");
    assert!(!follower.update(&metadata(3, 7, 0, &[3])), "older metadata");
}

/// Only a reset brings the leader's producers, and removes those of the replaced record.
#[test]
fn a_follower_that_may_diverge_below_the_leaders_start_is_reset() {
    let mut log = MemoryLog::with_epochs(&[0, 1, 1]);
    log.advance_start(Offset(2));
    let (mut leader, _) = leader(&[1], &log, 3);
    let end = EpochEnd { epoch: LeaderEpoch(0), end: Offset(2) };
    let first = leader.on_fetch(&fetch(2, 3, 0), &log, 0);
    assert!(matches!(first, Ok(FetchDecision::Diverged(found)) if found == end));
    assert!(matches!(leader.on_fetch(&fetch(2, 2, 0), &log, 0), Err(FetchError::OutOfRange { .. })));
    let committed = FollowerFetch { high_watermark: Offset(2), ..fetch(2, 2, 0) };
    for matching in [fetch(2, 2, -1), fetch(2, 2, 1), committed] {
        assert!(matches!(leader.on_fetch(&matching, &log, 0), Ok(FetchDecision::Read { .. })));
    }
}

#[test]
fn a_follower_that_diverges_below_its_own_start_begins_like_a_new_replica() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    log.advance_start(Offset(2));
    let mut follower = follower(3, &log);
    follower.set_settings(ReplicaSettings { committed_may_be_lost: true, ..SETTINGS });
    let requested = follower.next_fetch(&log).unwrap();
    let response = LeaderResponse::Diverged(EpochEnd { epoch: LeaderEpoch(0), end: Offset(1) });
    assert_eq!(follower.on_response(&requested, &response, &log), LogAction::Reset { to: Offset(0) });
}

#[test]
fn a_follower_resets_only_if_it_is_too_far_behind_or_empty() {
    let log = MemoryLog::with_epochs(&[0, 0]);
    let out_of_range = |start| {
        let mut follower = follower(0, &log);
        let requested = follower.next_fetch(&log).unwrap();
        follower.on_response(&requested, &LeaderResponse::OutOfRange { log_start: Offset(start) }, &log)
    };
    assert_eq!(out_of_range(3), LogAction::Reset { to: Offset(3) });
    assert_eq!(out_of_range(2), LogAction::Reset { to: Offset(2) });
    assert_eq!(out_of_range(1), LogAction::Ignore);
    assert_eq!(out_of_range(0), LogAction::Ignore);
    let mut empty = MemoryLog::with_epochs(&[0, 0]);
    empty.advance_start(Offset(2));
    let mut follower = follower(0, &empty);
    let requested = follower.next_fetch(&empty).unwrap();
    assert_eq!(requested.last_fetched_epoch, None);
    let response = LeaderResponse::OutOfRange { log_start: Offset(1) };
    assert_eq!(
        follower.on_response(&requested, &response, &empty),
        LogAction::CommittedLost { to: Offset(1) }
    );
    follower.set_settings(ReplicaSettings { committed_may_be_lost: true, ..SETTINGS });
    assert_eq!(follower.on_response(&requested, &response, &empty), LogAction::Reset { to: Offset(1) });
}

#[test]
fn a_confirmation_has_the_end_and_the_epoch_of_the_durable_records() {
    let mut log = MemoryLog::with_epochs(&[3, 3]);
    let follower = Follower::new(SETTINGS, &metadata(2, 5, 0, &[1, 2]), &log, Offset(0));
    let durable = follower.next_fetch(&log).unwrap();
    log.append((LeaderEpoch(5), 0));
    assert_eq!(follower.confirmation(&log), Some(durable));
    log.disk_failed = true;
    assert_eq!(follower.confirmation(&log), None);
}

#[test]
fn heartbeats_keep_a_follower_in_sync_only_while_it_lacks_nothing() {
    let mut log = MemoryLog::default();
    let (mut leader, _) = leader(&[1, 2], &log, 0);
    leader.set_in_session(false);
    leader.on_heartbeat(BrokerId(2), BrokerEpoch(12), 0);
    assert!(leader.is_cut_off(0) && leader.needs_tick(&log), "the follower has not fetched in this epoch");
    let _ = send_fetch(&mut leader, &fetch(2, 0, -1), &log, 0);
    assert!(!leader.needs_tick(&log));
    leader.on_heartbeat(BrokerId(2), BrokerEpoch(11), 50_000);
    assert!(leader.is_cut_off(50_000), "the heartbeat is from another registration");
    log.append((LeaderEpoch(5), 0));
    for (now_ms, expected) in [(50_000, None), (60_000, None), (60_001, Some(vec![1]))] {
        leader.on_heartbeat(BrokerId(2), BrokerEpoch(12), now_ms);
        assert_eq!(proposed_isr(&leader.on_log_change(&log, now_ms)), expected);
        assert!(!leader.is_cut_off(now_ms));
    }
}

#[test]
fn a_follower_keeps_up_although_several_transfers_are_always_in_flight() {
    for (isr, step_ms, keeps_up) in [(&[1, 2][..], 1_000, true), (&[1], 10, true), (&[1], 1_000, false)] {
        let mut log = MemoryLog::default();
        let (mut leader, _) = leader(isr, &log, 0);
        for step in 0..40 {
            log.append((LeaderEpoch(5), 0));
            log.confirm();
            let _ = send_fetch(&mut leader, &fetch(2, (step - 2).max(0), -1), &log, step * step_ms);
        }
        let members = leader.proposal().map_or(isr.len(), |proposal| proposal.new_isr.len());
        assert_eq!(members == 2, keeps_up, "{isr:?}, {step_ms} ms");
    }
}

#[test]
fn a_delayed_fetch_does_not_reduce_the_followers_progress() {
    let log = MemoryLog::with_epochs(&[0, 0]);
    let (mut leader, _) = leader(&[1, 2], &log, 0);
    assert_eq!(send_fetch(&mut leader, &fetch(2, 2, 0), &log, 0).high_watermark, Some(Offset(2)));
    assert_eq!(send_fetch(&mut leader, &fetch(2, 0, -1), &log, 0), Effects::default());
    assert_eq!(leader.followers().next().unwrap().1.log_end, Some(Offset(2)));
    // A new registration belongs to a new process. Its log ends at its fetch offset.
    let new_registration = FollowerFetch { broker_epoch: BrokerEpoch(40), ..fetch(2, 0, -1) };
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &new_registration, &log, 0)), Some(vec![1]));
}

#[test]
fn the_low_watermark_is_the_lowest_log_start_of_online_replicas() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    let (mut leader, _) = leader(&[1, 2], &log, 3);
    log.advance_start(Offset(2));
    let _ = leader.on_log_change(&log, 0);
    assert_eq!(leader.low_watermark(&log), Offset(0));
    for (broker, start) in [(2, 1), (3, 2)] {
        let deleted = FollowerFetch { log_start: Offset(start), ..fetch(broker, 3, 0) };
        let _ = send_fetch(&mut leader, &deleted, &log, 0);
    }
    assert_eq!(leader.low_watermark(&log), Offset(1));
    let mut without_2 = metadata(1, 5, 0, &[1, 2]);
    without_2.online.remove(&BrokerId(2));
    let _ = leader.update(without_2, &log, 0);
    assert_eq!(leader.low_watermark(&log), Offset(2));
}

#[test]
fn the_low_watermark_includes_offline_replicas_that_can_be_elected() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    let (mut leader, _) = leader(&[1, 2], &log, 3);
    let mut alone = metadata(1, 5, 1, &[1]);
    alone.online.retain(|id, _| *id == BrokerId(1));
    alone.partition.eligible_leader_replicas = vec![BrokerId(2)];
    let _ = leader.update(alone, &log, 0);
    log.advance_start(Offset(2));
    assert_eq!(leader.low_watermark(&log), Offset(0));
}

#[test]
fn a_follower_joins_the_isr_after_it_has_deleted_the_same_records() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    log.advance_start(Offset(2));
    let (mut leader, _) = leader(&[1], &log, 3);
    let tiered = leader.clone();
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &fetch(2, 3, 0), &log, 0)), None);
    let deleted = FollowerFetch { log_start: Offset(2), ..fetch(2, 3, 0) };
    assert_eq!(proposed_isr(&send_fetch(&mut leader, &deleted, &log, 0)), Some(vec![1, 2]));
    let joins_with = |pointer| {
        let mut leader = tiered.clone();
        let mut metadata = metadata(1, 5, 1, &[1]);
        metadata.partition.tier = Some(Box::new(pointer));
        let _ = leader.update(metadata, &log, 0);
        send_fetch(&mut leader, &fetch(2, 3, 0), &log, 0).proposal.is_some()
    };
    let empty = TierPointer::empty(Offset(1));
    assert!(!joins_with(empty), "only the log of the leader shows the trim");
    assert!(joins_with(TierPointer::empty(Offset(2))));
    assert!(joins_with(TierPointer { manifest: uuid::Uuid::max(), end: Offset(2), ..empty }));
}

#[test]
fn read_committed_ends_at_the_first_open_transaction() {
    let mut log = MemoryLog::with_epochs(&[0, 0, 0]);
    let readable = |log: &MemoryLog, isolation| Positions::of(log, Offset(2)).readable(isolation);
    assert_eq!(readable(&log, Isolation::ReadCommitted), Offset(2));
    log.open_transaction = Some(Offset(1));
    assert_eq!(readable(&log, Isolation::ReadCommitted), Offset(1));
    assert_eq!(readable(&log, Isolation::ReadUncommitted), Offset(2));
    log.open_transaction = Some(Offset(0));
    log.advance_start(Offset(1));
    assert_eq!(readable(&log, Isolation::ReadCommitted), Offset(1), "the transaction's start was deleted");
}

#[test]
#[should_panic(expected = "positions out of order: log start 0, high watermark 3, log end 2")]
fn positions_out_of_order_cause_a_panic() {
    let _ = Positions::of(&MemoryLog::with_epochs(&[0, 0]), Offset(3));
}

#[test]
fn the_latest_offset_is_unknown_until_earlier_records_are_committed() {
    let log = MemoryLog::with_epochs(&[0, 0]);
    let (mut leader, effects) = leader(&[1, 2], &log, 1);
    assert!(!effects.became_ready);
    let error = leader.latest_offset(Isolation::ReadUncommitted, &log).unwrap_err();
    assert_eq!((error.high_watermark, error.epoch_start), (Offset(1), Offset(2)));
    assert!(send_fetch(&mut leader, &fetch(2, 2, 0), &log, 0).became_ready);
    assert_eq!(leader.latest_offset(Isolation::ReadUncommitted, &log), Ok(Offset(2)));
    assert_eq!(log.log_end(), Offset(2));
}
