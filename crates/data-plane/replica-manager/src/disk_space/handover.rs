//! Takes leaders with a full disk, and all replicas that cannot use theirs, out of the ISR.
//!
//! A replica leaves only if `min.insync.replicas` other members accept producers. Otherwise,
//! leaving would help no producer, and a smaller ISR could not commit transaction markers.
//! A stalled leader can commit nothing, so it needs only one such member. For a leader that has no
//! open log, an eligible replica is enough.

use std::{sync::Arc, time::Duration};

use common::Topic;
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
/// Also returns the members that could not be created or opened.
fn stalled_replicas(partitions: &Partitions) -> Vec<Arc<Partition>> {
    let services = partitions.services();
    let mut stalled = Vec::new();
    let unopened = services.disks.withdrawals.take_unopened();
    let is_any_stalled = services.syncs.is_any_stalled();
    if !is_any_stalled && unopened.is_empty() {
        return stalled;
    }
    let image = services.config.image();
    let mut defaults = services.config.topic_defaults();
    let is_stalled = |it: &Arc<Partition>| it.disk().is_stalled() || is_unopened(it);
    let is_affected = |topic: &&Arc<Topic>| is_any_stalled || unopened.contains(&topic.topic_id);
    for topic in image.read(|state| state.topics().filter(is_affected).cloned().collect::<Vec<_>>()) {
        for member in topic.partitions.iter().filter(|it| it.isr.contains(&services.settings.broker_id)) {
            let known = partitions.get_by_id(topic.topic_id, member.id);
            if known.as_deref().is_none_or(has_failed_to_open) && unopened.contains(&topic.topic_id) {
                services.disks.withdrawals.add_unopened(topic.topic_id);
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

fn is_unopened(partition: &Partition) -> bool {
    has_failed_to_open(partition) || matches!(partition.peek().stage, Stage::Opening)
}

/// The replicas of a failed data directory do not count, because they are replaced.
fn has_failed_to_open(partition: &Partition) -> bool {
    let state = partition.peek();
    matches!(state.stage, Stage::Failed(_)) && state.data_dir_failure.is_none()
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
    let has_reason =
        if is_stalled { services.syncs.is_any_stalled() || is_unopened(partition) } else { leads };
    let needs_successor = leads && is_stalled && metadata.isr.len() == 1 && is_unopened(partition);
    let others = if needs_successor { &metadata.eligible_leader_replicas } else { &metadata.isr };
    let others: Vec<_> = others.iter().copied().filter(|id| *id != me).collect();
    if !has_reason || !metadata.isr.contains(&me) || others.len() < needed {
        return;
    }
    let query = |id| async move {
        let query = peers.offset(id, partition.name(), metadata.leader_epoch, HAS_SPACE_TIMESTAMP);
        timeout(services.settings.session_timeout, query).await.ok().flatten().map(|_| id)
    };
    let with_space: Vec<_> = join_all(others.into_iter().map(query)).await.into_iter().flatten().collect();
    if with_space.len() >= needed {
        let successor = with_space.first().copied().filter(|_| needs_successor);
        services.disks.withdrawals.add(partition.name().id(), me, metadata, successor);
        services.isr_proposals().add(partition);
    }
}
