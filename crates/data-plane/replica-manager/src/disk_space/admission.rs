//! Admits or refuses the writes that make topics grow. An admitted append costs one atomic update.

use std::{
    io,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use commit_log::Log;
use common::{BrokerId, TopicName};
use record_batch::Batch;
use replica::{Leader, LeaderResponse, Replica};

use super::{
    disks::SpaceRefusal,
    rules::{ReserveAccess, fits_new_replicas},
    sample::DiskSpace,
};
use crate::{
    Partition, PartitionError,
    partition::{
        disk_queues::Patience,
        state::{PartitionState, Running},
    },
};

/// Each urgent compaction starts a segment, also if it then fails. This is the least free space,
/// and the least average size of the segments, which bounds their number.
const URGENT_COMPACTION_BYTES_MIN: u64 = 512 << 10;

/// Refuses an append to a stalled disk for which too many batches already wait.
pub(crate) fn admit_to_memory(partition: &Partition) -> Result<(), PartitionError> {
    if !partition.disk().refuses_appends(Patience::Producer) {
        return Ok(());
    }
    Err(partition.stall_error().before_append())
}

/// Admits the records of a producer or an import to a leader's log.
pub(crate) fn admit_produced(
    partition: &Partition,
    log: &Log,
    leader: &Leader,
    bytes: usize,
) -> Result<(), PartitionError> {
    admit_to_memory(partition)?;
    let refuse = |broker: BrokerId, state: &str| {
        let reason = format!("the disk of broker {broker} is {state}; {}", explain::disk::REMEDY);
        Err(PartitionError::NothingAppended(reason))
    };
    if let Some(follower) = leader.needed_full_follower() {
        return refuse(follower, "full");
    }
    let me = partition.services.settings.broker_id;
    match admit(partition, log, bytes, ReserveAccess::None) {
        Ok(()) => Ok(()),
        Err(SpaceRefusal::AwaitsSample) => refuse(me, "almost full"),
        Err(SpaceRefusal::Full) => {
            partition.services.disks.withdrawals.add_full_leader(partition.name().id());
            refuse(me, "full")
        }
    }
}

/// Returns whether a follower may append its leader's records. If its disk is full, it leaves the
/// ISR, so that producers do not wait for it.
pub(crate) fn admit_replicated(
    partition: &Arc<Partition>,
    state: &mut PartitionState,
    response: &LeaderResponse,
    records: &[u8],
) -> bool {
    if records.is_empty() || !matches!(response, LeaderResponse::Records { .. }) {
        return true;
    }
    if partition.disk().refuses_appends(Patience::Follower) {
        return false;
    }
    let services = partition.services();
    let me = services.settings.broker_id;
    let metadata = &state.desired.metadata.partition;
    let others = metadata.isr.iter().filter(|id| **id != me).count();
    let is_needed = others < metadata.min_isr(state.desired.config.min_insync);
    // A replica of an internal topic shrinks only after it has received the tombstones.
    let access = if is_needed || partition.name().topic.is_internal() {
        ReserveAccess::Half
    } else {
        ReserveAccess::None
    };
    let Ok(running) = state.running() else { return true };
    let Err(refusal) = admit(partition, &running.log, records.len(), access) else { return true };
    if Batch::all(records).all(|batch| batch.is_ok_and(|batch| batch.header().attributes.is_control())) {
        return true;
    }
    let metadata = &state.desired.metadata.partition;
    if refusal == SpaceRefusal::Full && metadata.isr.contains(&me) && metadata.leader != Some(me) {
        services.disks.withdrawals.add(partition.name().id(), me, metadata, None);
        services.isr_proposals().add(partition);
    }
    false
}

/// Whether a replica that has left the ISR must not fetch yet. With all records, it would rejoin
/// while its disk is stalled, or get the leadership back before producers have found its successor.
pub(crate) fn must_stay_out(partition: &Partition) -> bool {
    let services = partition.services();
    (partition.disk().is_stalled() || services.disks.withdrawals.has_just_handed_over(partition.name().id()))
        && !partition.peek().desired.metadata.partition.isr.contains(&services.settings.broker_id)
}

fn admit(partition: &Partition, log: &Log, bytes: usize, access: ReserveAccess) -> Result<(), SpaceRefusal> {
    partition.disk().appended_bytes.fetch_add(bytes as u64, Relaxed);
    match partition.services.disks.of(log.dir()).map(|disk| disk.admit(bytes, access)) {
        // Consumers need the other topics to finish records that can then be deleted.
        Some(Err(refusal)) if partition.name().topic.stores_payloads() => Err(refusal),
        _ => Ok(()),
    }
}

/// Admits `bytes` of a client's data, which the leader's broker will append itself.
///
/// # Errors
/// Returns [`PartitionError::NothingAppended`] if the disk would refuse a producer.
pub fn admit_client_data(partition: &Partition, bytes: usize) -> Result<(), PartitionError> {
    match partition.peek().running() {
        Ok(Running { log, replica: Replica::Leader(leader), .. }) => {
            admit_produced(partition, log, leader, bytes)
        }
        _ => Ok(()),
    }
}

/// Whether the disk of this replica would accept producers if the replica were the leader.
pub fn accepts_producers(partition: &Partition) -> bool {
    !partition.disk().is_stalled()
        && partition
            .peek()
            .running()
            .is_ok_and(|running| !partition.services.disks.is_full(running.log.dir()))
}

/// Returns the maximum size of the next segment that compaction writes.
pub(crate) fn compaction_bytes_max(partition: &Partition) -> u64 {
    partition.peek().running().map_or(u64::MAX, |it| partition.services.disks.write_bytes_max(it.log.dir()))
}

/// Whether a log must be compacted regardless of its segment size and dirty ratio. Operators cannot
/// trim an internal topic, so nothing else returns its space to a full disk.
pub(crate) fn is_compaction_urgent(partition: &Partition, log: &Log) -> bool {
    let disks = &partition.services.disks;
    let average_bytes = || log.size_bytes() / log.segment_count().max(1) as u64;
    partition.name().topic.is_internal()
        && disks.is_full(log.dir())
        && average_bytes().min(disks.write_bytes_max(log.dir())) >= URGENT_COMPACTION_BYTES_MIN
}

/// Admits a new replica. `unopened` earlier ones have not created all their files yet. Blocks.
pub(crate) fn admit_new_replica(data_dir: &Path, topic: &TopicName, unopened: usize) -> io::Result<()> {
    match DiskSpace::read(data_dir) {
        Ok(disk) if !topic.is_internal() && !fits_new_replicas(disk, unopened as u64 + 1) => {
            Err(io::Error::new(
                io::ErrorKind::StorageFull,
                format!("the disk has too few bytes or inodes for a new replica; {}", explain::disk::REMEDY),
            ))
        }
        _ => Ok(()),
    }
}
