//! Tests of replicas whose data directory fails.

use std::sync::Arc;

use commit_log::disk::sim::SimDisk;
use common::{BrokerId, Offset, Partition as Metadata, TierPointer};
use record_batch::BatchBuilder;
use replica::Acks;
use uuid::Uuid;

use crate::{
    partition::{Partition, state::Stage},
    replication::follow::NextFetch,
    testing::{ME, leader, partition},
};

fn produce(partition: &Arc<Partition>) {
    let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
    partition.produce(batch, Acks::All).unwrap();
}

/// The partition in the cluster metadata.
fn metadata(partition: &Partition) -> Metadata {
    partition.lock().desired.metadata.partition.clone()
}

#[test]
fn a_replica_is_replaced_after_its_leader_has_forgotten_its_fetches() {
    let leader = BrokerId(2);
    let follower = partition(&SimDisk::new(), &Default::default(), &[], &[leader, ME], &[leader, ME]);
    let members = |partition: &Partition| partition.isr_proposal().map(|it| it.new_isr.len());
    assert!(matches!(follower.next_fetch(), NextFetch::Fetch { .. }));
    follower.record_data_dir_failure("the disk was removed");
    assert!(!follower.close_if_replaceable(&metadata(&follower)), "producers wait for the replica");
    assert_eq!(members(&follower), Some(1), "it leaves the ISR");

    // The leader removes it earlier, but may still process its last fetch.
    follower.lock().desired.metadata.partition.isr = vec![leader];
    assert_eq!((follower.next_fetch(), members(&follower)), (NextFetch::Idle, Some(0)));
    assert!(!follower.close_if_replaceable(&metadata(&follower)));
    follower.lock().desired.metadata.partition.leader_epoch.0 += 1;
    assert_eq!(members(&follower), None);
    assert!(follower.close_if_replaceable(&metadata(&follower)));
    assert!(matches!(follower.lock().stage, Stage::Removed));
}

#[test]
fn the_only_replica_is_replaced_if_all_records_are_copied() {
    let partition = leader(&SimDisk::new(), &[("remote.storage.enable", "true")]);
    (0..2).for_each(|_| produce(&partition));
    partition.record_data_dir_failure("the disk was removed");
    let is_replaced_after_copy_to = |end| {
        let pointer = TierPointer { manifest: Uuid::from_u128(1), end, ..TierPointer::empty(Offset(0)) };
        partition.lock().desired.metadata.partition.tier = Some(Box::new(pointer));
        partition.close_if_replaceable(&metadata(&partition))
    };
    assert!(!is_replaced_after_copy_to(Offset(1)));
    assert!(is_replaced_after_copy_to(Offset(2)));
}
