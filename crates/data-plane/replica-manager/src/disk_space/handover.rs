//! Passes the leadership from a full replica to replicas that have space.
//!
//! A leader leaves the ISR only if `min.insync.replicas` followers accept producers. Otherwise,
//! leaving would help no producer, and a smaller ISR could not commit transaction markers.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::{HAS_SPACE_TIMESTAMP, Partition, Partitions};

/// The pause between rounds. Producers that retry add their leaders to the next round.
const INTERVAL: Duration = Duration::from_secs(1);

/// The number of partitions whose followers are queried together.
const QUERIES_MAX: usize = 64;

pub(super) async fn run(partitions: Partitions) {
    let services = partitions.services();
    let find = |(topic_id, partition)| partitions.get_by_id(topic_id, partition);
    loop {
        sleep(INTERVAL).await;
        for partition in services.disks.withdrawals.take_expired().into_iter().filter_map(find) {
            // The withdrawal may have been sent in place of a leader's own proposal.
            services.isr_proposals().add(&partition);
        }
        let leaders: Vec<_> =
            services.disks.withdrawals.take_full_leaders().into_iter().filter_map(find).collect();
        for leaders in leaders.chunks(QUERIES_MAX) {
            join_all(leaders.iter().cloned().map(hand_over)).await;
        }
    }
}

async fn hand_over(partition: Arc<Partition>) {
    let services = partition.services();
    let me = services.settings.broker_id;
    let desired = partition.peek().desired.clone();
    let metadata = &desired.metadata.partition;
    let needed = metadata.min_isr(desired.config.min_insync).max(1);
    let Some(peers) = services.peers() else { return };
    if metadata.leader != Some(me) || metadata.isr.len() <= needed {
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
        services.isr_proposals().add(&partition);
    }
}
