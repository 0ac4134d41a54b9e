//! Rebuilds a compacted log that lost records to bit rot.
//!
//! Missing records of a compacted log cannot be restored one by one. Another replica may still have
//! records that were deleted here, and the records around the gap were compacted without the
//! missing ones. The replica therefore leaves the ISR, empties its log and fetches everything from
//! the leader. If too few other replicas are in sync, it stays in the ISR and serves the readable
//! records.
//!
//! A log must not be emptied while the controllers or a leader may rely on its records, see
//! [`PartitionMetadata::may_reset`](replica::PartitionMetadata::may_reset). Until the replica has
//! left the ISR, it keeps fetching, because producers wait for it. It then stops fetching until its
//! log has been emptied.

use std::sync::Arc;

use replica::Replica;

use super::repair::lacks_start;
use crate::partition::{
    Partition,
    state::{DesiredState, LogView, PartitionState, Running},
};

impl Partition {
    /// Takes the next step to rebuild a compacted log that lacks records. Blocks.
    pub(in crate::partition) fn rebuild_if_damaged(self: &Arc<Self>) {
        let me = self.services.settings.broker_id;
        let mut state = self.lock();
        let is_compacted = state.is_compacted();
        let fetched_in = state.fetched_in;
        let Ok(Running { log, rebuilding, .. }) = state.running() else { return };
        let rebuilding = *rebuilding;
        let missing = log.missing().to_vec();
        let lacks_records = is_compacted && !missing.is_empty();
        let DesiredState { metadata, config } = &state.desired;
        let settings = self.services.replica_settings(config, metadata);
        let can_leave = lacks_records && metadata.is_dispensable(me, &settings);
        if rebuilding && lacks_records && metadata.may_reset(me, fetched_in) {
            self.empty_log(&mut state);
        } else if rebuilding != can_leave {
            if let Ok(running) = state.running() {
                running.rebuilding = !rebuilding;
            }
            if !rebuilding {
                tracing::error!(
                    event = "partition.renewing", partition = %self.name(), ?missing,
                    "records of a compacted log are damaged: this replica leaves the ISR and is rebuilt",
                );
            }
        } else {
            return;
        }
        drop(state);
        self.wake_readers();
    }

    /// Describes the damage to the log, or returns `None` if it is intact.
    pub fn describe_damage(&self) -> Option<String> {
        let mut state = self.peek();
        let is_compacted = state.is_compacted();
        let Running { log, rebuilding, .. } = state.running().ok()?;
        let first = log.missing().first()?;
        let action = match (is_compacted, rebuilding) {
            (false, _) => "fetching them from another replica",
            (true, true) => "this replica leaves the ISR and is rebuilt",
            (true, false) => "this replica will be rebuilt once enough others are in sync",
        };
        let (start, end) = (first.start, first.end.0 - 1);
        let advice =
            if lacks_start(log) { "; if no replica has them, skip them with `dmq topic trim`" } else { "" };
        Some(format!("records at offsets {start} to {end} are damaged on disk: {action}{advice}"))
    }

    fn empty_log(self: &Arc<Self>, state: &mut PartitionState) {
        let Ok(Running { log, replica: Replica::Follower(follower), rebuilding, .. }) = state.running()
        else {
            return;
        };
        let emptied = log.reset_keeping_producers(log.log_start());
        follower.on_truncate(&LogView(log));
        *rebuilding = false;
        match self.finish_change(state, emptied) {
            Ok(()) => {
                tracing::info!(
                    event = "partition.renewed", partition = %self.name(),
                    "emptied the log to fetch all records again",
                );
                self.services.integrity.repaired();
            }
            Err(error) => {
                tracing::error!(event = "partition.not_renewed", partition = %self.name(), "{error}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, Offset, PartitionEpoch};
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::partition::{
        NextFetch,
        state::DesiredState,
        testing::{ME, leader_with},
    };

    const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "1024")];

    /// A leader with this ISR whose compacted log has a damaged first batch.
    fn damaged(settings: &[(&str, &str)], isr: &[i32]) -> Arc<Partition> {
        let disk = SimDisk::new();
        let partition = leader_with(&disk, settings, isr);
        for n in 0..20 {
            let batch =
                BatchBuilder::default().record(n, Some(b"k"), Some(&[7; 200])).build(Offset(0)).unwrap();
            partition.produce(batch.into(), Acks::All).unwrap();
        }
        while partition.flush() {}
        let first = Path::new("orders-0").join("00000000000000000000.log");
        disk.damage(&first, |bytes| bytes[100] ^= 1).unwrap();
        partition.scrub(Offset(0), 500).unwrap();
        assert!(
            partition
                .describe_damage()
                .expect("the damage is reported")
                .contains("offsets 0 to 0 are damaged")
        );
        assert_eq!(partition.missing_range(), None, "a compacted log is not repaired");
        partition
    }

    /// Applies metadata with this leader, ISR and eligible replicas.
    fn assign(partition: &Arc<Partition>, leader: i32, isr: &[i32], eligible: &[i32]) {
        let DesiredState { mut metadata, config } = partition.lock().desired.clone();
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
        let decided = &mut metadata.partition;
        if decided.leader != Some(BrokerId(leader)) {
            decided.leader_epoch.0 += 1;
        }
        decided.partition_epoch = PartitionEpoch(decided.partition_epoch.0 + 1);
        (decided.leader, decided.isr) = (Some(BrokerId(leader)), ids(isr));
        decided.eligible_leader_replicas = ids(eligible);
        partition.assign(DesiredState { metadata, config });
    }

    fn log_end(partition: &Partition) -> Offset {
        partition.lock().running().unwrap().log.log_end()
    }

    fn fetches(partition: &Partition) -> bool {
        matches!(partition.next_fetch(), NextFetch::Fetch { .. })
    }

    #[test]
    fn a_damaged_replica_leaves_the_isr_before_it_is_emptied() {
        let partition = damaged(COMPACTED, &[1, 2, 3]);
        partition.rebuild_if_damaged();
        let proposal = partition.isr_proposal().expect("the replica leaves the ISR");
        assert_eq!(proposal.new_isr.iter().map(|member| member.broker_id.0).collect::<Vec<_>>(), [2, 3]);
        partition.rebuild_if_damaged();
        assert_eq!(log_end(&partition), Offset(20), "the replica is still in the ISR");

        assign(&partition, 2, &[2, 3], &[]);
        assert_eq!((log_end(&partition), partition.next_fetch()), (Offset(20), NextFetch::Idle));
        partition.rebuild_if_damaged();
        assert_eq!((log_end(&partition), partition.describe_damage()), (Offset(0), None));
        let NextFetch::Fetch { position, .. } = partition.next_fetch() else {
            panic!("the replica fetches again")
        };
        assert_eq!((position.fetch_offset, position.leader), (Offset(0), BrokerId(2)));
    }

    #[test]
    fn a_replica_keeps_its_log_while_it_can_be_elected() {
        let partition = damaged(COMPACTED, &[1, 2, 3]);
        partition.rebuild_if_damaged();
        assign(&partition, 2, &[2], &[1]);
        partition.rebuild_if_damaged();
        assert_eq!(log_end(&partition), Offset(20));
        assert!(fetches(&partition), "the replica returns to the ISR");

        let partition = damaged(COMPACTED, &[1, 2, 3]);
        partition.rebuild_if_damaged();
        assign(&partition, 2, &[1, 2, 3], &[]);
        assert!(fetches(&partition), "producers wait for the replica");
        partition.rebuild_if_damaged();
        assert!(
            partition.isr_proposal().is_some() && log_end(&partition) == Offset(20),
            "the replica has not left the ISR yet"
        );
    }

    /// The leader may still process an earlier fetch, and add the replica to the ISR because of it.
    #[test]
    fn a_replica_keeps_its_log_while_the_leader_may_count_on_earlier_fetches() {
        let partition = damaged(COMPACTED, &[1, 2, 3]);
        assign(&partition, 2, &[1, 2, 3], &[]);
        partition.rebuild_if_damaged();
        assert!(fetches(&partition));
        assign(&partition, 2, &[2, 3], &[]);
        partition.rebuild_if_damaged();
        assert_eq!(log_end(&partition), Offset(20));
        assert!(fetches(&partition), "the replica returns to the ISR, then leaves it by its own request");
        assign(&partition, 2, &[1, 2, 3], &[]);
        partition.rebuild_if_damaged();
        assign(&partition, 3, &[2, 3], &[]);
        partition.rebuild_if_damaged();
        assert_eq!(log_end(&partition), Offset(0));
    }

    #[test]
    fn a_replica_stays_in_the_isr_when_too_few_others_are_in_sync() {
        let alone = damaged(COMPACTED, &[1]);
        alone.rebuild_if_damaged();
        assert_eq!((alone.isr_proposal(), ME.0), (None, 1));
        assert!(alone.describe_damage().unwrap().contains("once enough others are in sync"));
        let least = [COMPACTED, &[("min.insync.replicas", "2")]].concat();
        let partition = damaged(&least, &[1, 2]);
        partition.rebuild_if_damaged();
        assert_eq!(partition.isr_proposal(), None, "producers need the replica");
    }
}
