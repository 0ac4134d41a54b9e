//! The evidence after which a restarted replica leads, waits or copies its log again.

use common::{BrokerEpoch, BrokerId, CommitPoint, LeaderEpoch, Offset, Partition};
use replica::{
    Completeness, FollowerFetch, IsrResult, Leader, LogComparison, LogExtent, PartitionMetadata,
    RecoveryStep, Replica, ReplicaLog as _, ReplicaSettings, StoredReplica, StoredWatermark,
};

use crate::support::MemoryLog;

const ME: BrokerId = BrokerId(1);
const WITNESS: BrokerId = BrokerId(2);
const THIRD: BrokerId = BrokerId(3);
const EPOCH: LeaderEpoch = LeaderEpoch(9);
const SETTINGS: ReplicaSettings = ReplicaSettings {
    min_insync_replicas: 2,
    replica_lag_time_max_ms: 10_000,
    session_timeout_ms: 3_000,
    committed_may_be_lost: false,
};

/// The first member of `isr` leads.
fn metadata(isr: &[BrokerId], eligible: &[BrokerId]) -> PartitionMetadata {
    let replicas = vec![ME, WITNESS, THIRD];
    let online = replicas.iter().map(|id| (*id, BrokerEpoch(1))).collect();
    let partition = Partition {
        leader: isr.first().copied(),
        leader_epoch: EPOCH,
        replicas,
        isr: isr.to_vec(),
        eligible_leader_replicas: eligible.to_vec(),
        ..Partition::default()
    };
    PartitionMetadata::new(partition, online)
}

struct Restarted {
    log: MemoryLog,
    metadata: PartitionMetadata,
    completeness: Completeness,
}

impl Restarted {
    fn elected(log: MemoryLog, stored: StoredReplica) -> Self {
        let metadata = metadata(&[ME], &[WITNESS]);
        let completeness = Completeness::at_open(ME, &SETTINGS, &metadata, stored, &log);
        let mut replica = Self { log, metadata, completeness };
        replica.assign(&[ME], &[WITNESS]);
        replica
    }

    fn after_crash(epochs: &[i32]) -> Self {
        Self::elected(MemoryLog::with_epochs(epochs), StoredReplica::default())
    }

    fn assign(&mut self, isr: &[BrokerId], eligible: &[BrokerId]) {
        self.metadata = metadata(isr, eligible);
        self.completeness.on_metadata(&SETTINGS, self.metadata.clone(), &self.log, 0);
    }

    fn compare(&mut self, fetch: FollowerFetch) -> Option<LogComparison> {
        let (role, _) = Replica::new(ME, SETTINGS, metadata(&[], &[]), &self.log, Offset(0), 0);
        self.completeness.on_fetch(&role, &self.metadata, &fetch, &self.log)
    }

    fn step(&self, fetched_in: Option<LeaderEpoch>) -> Option<RecoveryStep> {
        self.completeness.next_step(&SETTINGS, &self.metadata, fetched_in, &self.log)
    }

    fn withdraws(&self, fetched_in: Option<LeaderEpoch>) -> bool {
        self.completeness
            .proposal(&SETTINGS, &self.metadata, fetched_in)
            .is_some_and(|it| it.new_isr.is_empty())
    }
}

fn witness(epochs: &[i32], high_watermark: i64) -> FollowerFetch {
    FollowerFetch {
        broker_id: WITNESS,
        broker_epoch: BrokerEpoch(1),
        leader_epoch: EPOCH,
        fetch_offset: MemoryLog::with_epochs(epochs).log_end(),
        last_fetched_epoch: epochs.last().copied().map(LeaderEpoch),
        log_start: Offset(0),
        high_watermark: Offset(high_watermark),
    }
}

#[test]
fn only_the_extent_of_a_clean_stop_spares_the_comparison() {
    let closed_with = Some(LogExtent { start: Offset(0), end: Offset(2), last_epoch: Some(LeaderEpoch(1)) });
    let stored = StoredReplica { closed_with, ..StoredReplica::default() };
    let leads =
        |epochs: &[i32]| Restarted::elected(MemoryLog::with_epochs(epochs), stored).completeness.may_lead();
    assert_eq!([leads(&[0, 1]), leads(&[0, 0]), leads(&[0]), leads(&[])], [true, false, false, false]);
    let crashed = Restarted::after_crash(&[0, 1]);
    assert_eq!(crashed.step(None), Some(RecoveryStep::AwaitWitness { since_ms: 0, alone_since_ms: None }));
    assert_eq!(crashed.completeness.proof(&crashed.log), None, "a clean stop does not end the doubt");
}

#[test]
fn the_time_limit_counts_only_while_all_witnesses_are_down() {
    let mut replica = Restarted::after_crash(&[0]);
    let all = replica.metadata.online.clone();
    for (now_ms, down, alone_since_ms) in [
        (1, THIRD, None),
        (2, WITNESS, Some(2)),
        (3, WITNESS, Some(2)),
        (4, THIRD, None),
        (5, WITNESS, Some(5)),
    ] {
        replica.metadata.online = all.clone();
        replica.metadata.online.remove(&down);
        replica.completeness.on_metadata(&SETTINGS, replica.metadata.clone(), &replica.log, now_ms);
        assert_eq!(replica.step(None), Some(RecoveryStep::AwaitWitness { since_ms: 0, alone_since_ms }));
    }
}

#[test]
fn the_newer_log_leads_unless_it_lacks_committed_records() {
    let compare = |own: &[i32], fetch| Restarted::after_crash(own).compare(fetch);
    assert_eq!(compare(&[0, 0], witness(&[0, 0], 2)), Some(LogComparison::Complete));
    assert_eq!(compare(&[0], witness(&[0, 0], 0)), Some(LogComparison::Older));
    assert_eq!(compare(&[], witness(&[0], 0)), Some(LogComparison::Older));
    assert_eq!(compare(&[0, 0, 0], witness(&[0, 1], 0)), Some(LogComparison::Older));
    assert_eq!(compare(&[0, 1], witness(&[0, 0, 0], 1)), Some(LogComparison::Complete));
    assert_eq!(compare(&[0, 1], witness(&[0, 0, 0], 2)), Some(LogComparison::LacksCommitted));
    assert_eq!(compare(&[0], FollowerFetch { broker_id: THIRD, ..witness(&[0], 0) }), None);
}

#[test]
fn records_that_were_fetched_again_count_only_after_their_sync() {
    let mut replica = Restarted::after_crash(&[0]);
    replica.log.append((LeaderEpoch(0), 0));
    assert_eq!(replica.compare(witness(&[0, 0], 2)), None);
    replica.log.confirm();
    assert_eq!(replica.compare(witness(&[0, 0], 2)), Some(LogComparison::Complete));
}

/// Elects a leader with these records, of which its follower has the first `fetched`.
fn inherit(epochs: &[i32], fetched: usize) -> (Leader, MemoryLog) {
    let log = MemoryLog::with_epochs(epochs);
    let (mut leader, _) = Leader::new(ME, SETTINGS, metadata(&[ME, WITNESS], &[]), &log, Offset(0), 0);
    leader.on_fetch(&witness(&epochs[..fetched], 0), &log, 0).unwrap();
    (leader, log)
}

#[test]
fn a_restored_later_epoch_does_not_replace_records_that_were_committed_after_it() {
    let (leader, _) = inherit(&[0, 0, 0], 2);
    assert_eq!((leader.high_watermark(), leader.proposal()), (Offset(0), None));
    let (mut leader, log) = inherit(&[0, 0, 0], 3);
    let proposal = leader.proposal().unwrap().clone();
    assert_eq!(proposal.commit_point, Some(CommitPoint { end: Offset(3), epoch: LeaderEpoch(0) }));
    assert!(!leader.is_ready());
    let mut stored = metadata(&[ME, WITNESS], &[]).partition;
    stored.partition_epoch = stored.partition_epoch.next();
    stored.commit_point = proposal.commit_point.map(Box::new);
    assert!(leader.on_isr_result(&proposal, IsrResult::Committed(stored.clone()), &log, 0).became_ready);

    let compare = |own: &[i32]| {
        let mut restored = Restarted::after_crash(own);
        restored.metadata.partition.commit_point.clone_from(&stored.commit_point);
        restored.compare(witness(&[0, 0, 0], 0))
    };
    assert_eq!(compare(&[0, 1]), Some(LogComparison::LacksCommitted));
    assert_eq!(compare(&[0, 0, 0, 8]), Some(LogComparison::Complete));
}

#[test]
fn an_ordinary_failover_and_new_records_commit_without_the_controller() {
    let (leader, _) = inherit(&[0, 8], 2);
    assert!(leader.is_ready() && leader.proposal().is_none());
    let (mut leader, mut log) = inherit(&[0, 0], 2);
    log.append((EPOCH, 0));
    log.confirm();
    leader.on_fetch(&witness(&[0, 0, 9], 0), &log, 0).unwrap();
    assert_eq!(leader.high_watermark(), Offset(3));
}

#[test]
fn records_that_a_witness_has_deleted_are_deleted_before_the_replica_leads() {
    let mut replica = Restarted::after_crash(&[0, 0, 0]);
    let trimmed = FollowerFetch { log_start: Offset(1), ..witness(&[0, 0], 2) };
    assert_eq!(replica.compare(trimmed), None);
    assert_eq!(replica.step(None), Some(RecoveryStep::DeleteBefore(Offset(1))));
    replica.log.advance_start(Offset(1));
    assert_eq!(replica.compare(trimmed), Some(LogComparison::Complete));
}

#[test]
fn a_high_watermark_applies_only_to_the_records_that_it_was_stored_for() {
    let high_watermark = StoredWatermark::new(Offset(2), &MemoryLog::with_epochs(&[0, 1]));
    let offset = |epochs: &[i32]| high_watermark.offset_in(&MemoryLog::with_epochs(epochs)).0;
    assert_eq!([offset(&[0, 1, 2]), offset(&[0, 0, 0]), offset(&[0])], [2, 0, 0]);
    let stored = StoredReplica { high_watermark, closed_with: None };
    assert!(Restarted::elected(MemoryLog::with_epochs(&[0]), stored).withdraws(None));
}

#[test]
fn a_leader_withdraws_if_its_damage_keeps_a_witness_from_catching_up() {
    let withdraws = |fetch| {
        let mut replica = Restarted::after_crash(&[0; 5]);
        replica.log.damaged = vec![1, 3];
        replica.completeness.accept(&replica.log);
        let (role, _) = Replica::new(ME, SETTINGS, replica.metadata.clone(), &replica.log, Offset(2), 0);
        replica.completeness.on_fetch(&role, &replica.metadata, &fetch, &replica.log);
        replica.withdraws(None)
    };
    assert!(withdraws(witness(&[0; 3], 0)));
    assert!(!withdraws(witness(&[0; 2], 0)), "it first copies the intact record");
    assert!(!withdraws(witness(&[0; 4], 0)), "it can join the ISR and repair the damage");
    assert!(!withdraws(witness(&[0], 0)), "it has lost committed records");
    assert!(!withdraws(FollowerFetch { broker_id: THIRD, ..witness(&[0; 3], 0) }));
}

#[test]
fn the_first_leader_of_a_partition_needs_no_witness() {
    let Restarted { log, mut metadata, mut completeness } = Restarted::after_crash(&[]);
    assert!(!completeness.may_lead());
    metadata.partition.leader_epoch = LeaderEpoch(0);
    completeness.on_metadata(&SETTINGS, metadata, &log, 0);
    assert!(completeness.may_lead());
}

fn inconsistent() -> Restarted {
    let mut log = MemoryLog::with_epochs(&[0, 0]);
    log.is_inconsistent = true;
    Restarted::elected(log, StoredReplica::default())
}

#[test]
fn an_inconsistent_log_is_replaced_once_no_broker_counts_on_it() {
    let mut replica = inconsistent();
    assert!(replica.withdraws(None) && !replica.completeness.may_follow());
    replica.assign(&[], &[WITNESS]);
    assert_eq!(replica.step(None), None, "no leader has the records");
    replica.assign(&[WITNESS], &[]);
    assert!(replica.step(Some(EPOCH)).is_none() && replica.withdraws(Some(EPOCH)));
    assert_eq!(replica.step(None), Some(RecoveryStep::CopyAgain));
    replica.completeness.accept(&MemoryLog::default());
    let deletes = |isr: &[BrokerId]| {
        [false, true].map(|is_short| {
            replica.completeness.may_delete_old_copy(&SETTINGS, &metadata(isr, &[]), is_short)
        })
    };
    assert_eq!(deletes(&[WITNESS]), [false, false]);
    assert_eq!(deletes(&[WITNESS, THIRD]), [false, true]);
    assert_eq!(deletes(&[WITNESS, ME]), [true, true]);
    let mut pair = metadata(&[WITNESS], &[]);
    pair.partition.replicas.pop();
    assert!(replica.completeness.may_delete_old_copy(&SETTINGS, &pair, true), "no third copy can exist");
}

#[test]
fn the_last_replica_uses_an_inconsistent_log_only_after_an_unclean_election() {
    let mut replica = inconsistent();
    replica.assign(&[ME], &[]);
    assert!(replica.withdraws(None) && replica.step(None).is_none());
    replica.assign(&[], &[]);
    replica.assign(&[ME], &[]);
    assert!(!replica.withdraws(None));
    assert_eq!(replica.step(None), Some(RecoveryStep::UseAnyway));
}

#[test]
fn old_records_are_not_combined_with_compacted_ones() {
    let Restarted { completeness, log, .. } = Restarted::after_crash(&[0; 4]);
    let appends = |start, end, gaps| {
        completeness.clone().may_append(EPOCH, Offset(start)..Offset(end), &log, true, || gaps)
    };
    assert!(!appends(0, 9, true));
    assert!(appends(0, 9, false) && appends(4, 9, true));
    assert!(!appends(0, 4, true), "the high watermark of a new leader proves nothing");
    let mut caught_up = completeness.clone();
    assert!(caught_up.may_append(EPOCH, Offset(0)..Offset(4), &log, false, || false));
    assert!(caught_up.may_append(EPOCH, Offset(0)..Offset(9), &log, true, || true));
    let repairs = |start, compacted, gaps| {
        completeness.clone().may_repair(&(Offset(start)..Offset(start + 1)), Offset(compacted), gaps)
    };
    assert!(!repairs(2, 0, true));
    assert!(repairs(2, 0, false) && repairs(2, 3, true) && repairs(4, 0, true));
}

#[test]
fn a_first_copy_does_not_continue_with_the_compacted_records_of_another_leader() {
    let Restarted { mut completeness, log: empty, .. } = Restarted::after_crash(&[]);
    assert!(completeness.may_append(EPOCH, Offset(0)..Offset(9), &empty, true, || true));
    let appends = |completeness: &mut Completeness, epoch, end, log: &[i32], gaps| {
        let log = MemoryLog::with_epochs(log);
        completeness.may_append(LeaderEpoch(epoch), Offset(0)..Offset(end), &log, true, || gaps)
    };
    assert!(appends(&mut completeness, 9, 9, &[0; 4], true));
    assert!(appends(&mut completeness.clone(), 10, 9, &[0; 4], false));
    assert!(!appends(&mut completeness.clone(), 10, 9, &[0; 4], true));

    // Under load, a leader never responds without records.
    assert!(appends(&mut completeness, 9, 5, &[0, 0, 0, 0, 9], true));
    assert!(appends(&mut completeness, 10, 9, &[0, 0, 0, 0, 9], true));
}
