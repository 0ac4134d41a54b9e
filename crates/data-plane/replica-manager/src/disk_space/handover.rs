//! Takes leaders with a full disk, and all replicas that cannot use theirs, out of the ISR.
//!
//! A replica leaves only if `min.insync.replicas` other members accept producers. Otherwise,
//! leaving would help no producer, and a smaller ISR could not commit transaction markers.
//! A stalled leader can commit nothing, so it needs only one such member.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::full_replicas::note_space;
use crate::{HAS_SPACE_TIMESTAMP, Partition, Partitions, partition::state::Stage};

/// The pause between rounds. Producers that retry add their leaders to the next round.
const INTERVAL: Duration = Duration::from_secs(1);

/// The number of partitions whose followers are queried together.
const QUERIES_MAX: usize = 64;

pub(super) async fn run(partitions: Partitions) {
    let services = partitions.services();
    let find = |(topic_id, partition)| partitions.get_by_id(topic_id, partition);
    loop {
        sleep(INTERVAL).await;
        services.disks.full_replicas.review(&partitions);
        for partition in services.disks.withdrawals.take_expired().into_iter().filter_map(find) {
            // The withdrawal may have been sent in place of a leader's own proposal.
            services.isr_proposals().add(&partition);
        }
        let full = services.disks.withdrawals.take_full_leaders().into_iter().filter_map(find).collect();
        for (replicas, is_stalled) in [(full, false), (stalled_replicas(&partitions), true)] {
            for replicas in replicas.chunks(QUERIES_MAX) {
                join_all(replicas.iter().map(|it| hand_over(it, is_stalled))).await;
            }
        }
    }
}

/// Returns the members of an ISR that wait for a stalled disk. All disks share the threads that
/// create and open replicas, so this includes those that are not open, or not in the table yet.
/// Also returns the members whose directory could not be created.
fn stalled_replicas(partitions: &Partitions) -> Vec<Arc<Partition>> {
    let services = partitions.services();
    let mut stalled = Vec::new();
    let uncreated = services.disks.withdrawals.take_uncreated();
    let is_any_stalled = services.syncs.is_any_stalled();
    if !is_any_stalled && uncreated.is_empty() {
        return stalled;
    }
    let image = services.config.image();
    let mut defaults = services.config.topic_defaults();
    let is_stalled =
        |it: &Arc<Partition>| it.disk().is_stalled() || matches!(it.peek().stage, Stage::Opening);
    for topic in image.read(|state| state.topics().cloned().collect::<Vec<_>>()) {
        for member in topic.partitions.iter().filter(|it| it.isr.contains(&services.settings.broker_id)) {
            let known = partitions.get_by_id(topic.topic_id, member.id);
            if known.is_none() && uncreated.contains(&topic.topic_id) {
                services.disks.withdrawals.add_uncreated(topic.topic_id);
            } else if !is_any_stalled {
                continue;
            }
            let replica = known
                .or_else(|| partitions.unlisted(image, &topic, &defaults.shared_config(&topic), member.id));
            stalled.extend(replica.filter(is_stalled));
        }
    }
    stalled
}

async fn hand_over(partition: &Arc<Partition>, is_stalled: bool) {
    let services = partition.services();
    let me = services.settings.broker_id;
    if !is_stalled {
        // A demoted follower may have to join the ISR first.
        note_space(partition, me, true);
    }
    let desired = partition.peek().desired.clone();
    let metadata = &desired.metadata.partition;
    let leads = metadata.leader == Some(me);
    let needed = if leads && is_stalled { 1 } else { metadata.min_isr(desired.config.min_insync).max(1) };
    let Some(peers) = services.peers() else { return };
    let is_unopened = || matches!(partition.peek().stage, Stage::Opening);
    let has_reason = if is_stalled { services.syncs.is_any_stalled() || is_unopened() } else { leads };
    if !has_reason || !metadata.isr.contains(&me) || metadata.isr.len() <= needed {
        return;
    }
    let query = |id: &_| {
        let query = peers.offset(*id, partition.name(), metadata.leader_epoch, HAS_SPACE_TIMESTAMP);
        timeout(services.settings.session_timeout, query)
    };
    let queries: Vec<_> = metadata.isr.iter().filter(|id| **id != me).map(query).collect();
    let with_space = join_all(queries).await.iter().filter(|it| matches!(it, Ok(Some(_)))).count();
    if with_space >= needed {
        services.disks.withdrawals.add(partition.name().id(), me, metadata);
        services.isr_proposals().add(partition);
    }
}
