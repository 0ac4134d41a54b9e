//! A new replica receives the producers whose batches the leader has deleted.

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};

use super::support::{append, open, options, read_all};
use crate::{
    Log, ProducerSnapshot,
    disk::sim::{Fault, SimDisk},
};

/// Creates a log with four batches of two records each.
fn leader() -> Log {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let batches = [(1, 0), (2, 0), (2, 2), (3, 0)].map(|(id, base_sequence)| {
        let stamp = ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence };
        let mut builder = BatchBuilder::default().producer(stamp);
        Bytes::from(builder.record(1, None, None).record(1, None, None).build(Offset(0)).unwrap())
    });
    append(&mut log, &batches, LeaderEpoch(1)).unwrap();
    log
}

fn catch_up(follower: &mut Log, leader: &Log) {
    follower.append_replicated(&read_all(leader, follower.log_end(), usize::MAX).unwrap().into()).unwrap();
    assert_eq!(follower.producers(), leader.producers());
}

#[test]
fn a_follower_has_the_producers_of_its_leader_wherever_it_starts() {
    let mut leader = leader();
    for start in (1..=8).map(Offset) {
        leader.advance_start(start, 1).unwrap();
        let encoded = leader.producer_snapshot(start).encode();
        let (mut follower, _) = open(&SimDisk::new(), options()).unwrap();
        follower.reset_with_producers(start, &ProducerSnapshot::decode(&encoded).unwrap()).unwrap();
        catch_up(&mut follower, &leader);
        follower.reset_keeping_producers(start).unwrap();
        catch_up(&mut follower, &leader);
        assert!((1..encoded.len()).all(|len| ProducerSnapshot::decode(&encoded[..len]).is_none()));
    }
}

#[test]
fn received_producers_survive_a_power_cut_and_a_truncation() {
    let leader = leader();
    let snapshot = leader.producer_snapshot(Offset(4));
    for call in 0.. {
        let disk = SimDisk::new();
        let (mut follower, _) = open(&disk, options()).unwrap();
        disk.fail_after(call, Fault::PowerCut);
        let is_complete = follower.reset_with_producers(Offset(4), &snapshot).is_ok();
        disk.clear_fault();
        if !is_complete {
            drop(follower);
            disk.reboot(call);
            follower = open(&disk, options()).unwrap().0;
        }
        catch_up(&mut follower, &leader);
        // The recovery point moves above the offset of the truncation.
        follower.close().unwrap();
        let (mut follower, _) = open(&disk, options()).unwrap();
        follower.truncate(Offset(6)).unwrap();
        catch_up(&mut follower, &leader);
        if is_complete {
            break;
        }
    }
}
