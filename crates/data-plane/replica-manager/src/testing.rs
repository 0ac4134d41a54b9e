//! Partitions on a simulated disk, for tests of this crate and of crates that use it.

use std::{path::Path, sync::Arc};

use commit_log::{
    OpenFiles,
    disk::{Disk, sim::SimDisk},
};
use common::{BrokerEpoch, BrokerId, ClusterId, MetadataVersion, PartitionId, TopicId, TopicName};
use http_api::{ClusterMetadata, Delta, DeltaSet};
use metadata_cache::{
    broker_config::{BrokerConfig, LiveConfig},
    image::MetadataImage,
};
use metadata_core::{Event, command::FEATURE_LEVEL_MAX};
use replica::PartitionMetadata;
use runtime::{TaskKind, Tasks, blocking};
use settings::{Configs, topic_config::TopicConfig};
use uuid::Uuid;

use crate::durability::flush::Flush;
use crate::partition::{Partition, PartitionName, PartitionSettings, Services, state::DesiredState};

/// The broker that owns the partitions.
pub const ME: BrokerId = BrokerId(1);

pub const EPOCH: BrokerEpoch = BrokerEpoch(7);

/// Creates a partition with one replica on this disk. `settings` are the settings of its topic.
#[cfg(test)]
pub(crate) fn leader(disk: &SimDisk, settings: &[(&str, &str)]) -> Arc<Partition> {
    let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    partition(disk, &settings, &[], &[ME], &[ME])
}

/// Creates a partition that this broker leads, with this ISR. All of its members are online.
#[cfg(test)]
pub(crate) fn leader_with(disk: &SimDisk, settings: &[(&str, &str)], isr: &[i32]) -> Arc<Partition> {
    let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let isr: Vec<BrokerId> = isr.iter().copied().map(BrokerId).collect();
    partition(disk, &settings, &[], &isr, &isr)
}

/// Does the work of the sync threads. Each call returns whether more is due.
#[cfg(test)]
pub(crate) trait SyncNow {
    fn write(&self) -> bool;
    fn flush(&self) -> bool;
    fn checkpoint(&self) -> bool;
}

#[cfg(test)]
impl SyncNow for Arc<Partition> {
    fn write(&self) -> bool {
        crate::durability::write_behind::write(self)
    }

    fn flush(&self) -> bool {
        Flush::run_next(self)
    }

    fn checkpoint(&self) -> bool {
        crate::durability::checkpoint::Checkpoint::run_next(self)
    }
}

/// Makes all records of the partition durable.
pub fn flush(partition: &Arc<Partition>) {
    while Flush::run_next(partition) {}
}

/// Creates a partition with one replica, and a task that makes its records durable.
pub fn flushing_leader(tasks: &Tasks) -> Arc<Partition> {
    let leader = partition(&SimDisk::new(), &Configs::new(), &[], &[ME], &[ME]);
    let queue = Arc::clone(&leader.disk().flushes);
    tasks.spawn(TaskKind::LogFlush, "partition.flush", |stop| async move {
        while let Some(partition) = queue.next_in_task(&stop).await {
            flush(&partition);
        }
    });
    leader
}

fn assert_unlocked() {
    let _scope = blocking::allow();
    assert!(blocking::is_allowed(), "the disk was called under the lock of a partition");
}

/// Creates a partition on this disk. `settings` are the settings of its topic, `started` those that
/// the broker was started with. The first replica is the leader.
pub fn partition(
    disk: &SimDisk,
    settings: &Configs,
    started: &[&str],
    replicas: &[BrokerId],
    isr: &[BrokerId],
) -> Arc<Partition> {
    let files = OpenFiles::new(Arc::new(disk.with_check(assert_unlocked)), 64);
    let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
    let event = Arc::new(Event::FeatureLevelChanged { level: FEATURE_LEVEL_MAX });
    let version = MetadataVersion(1);
    let deltas = vec![Delta { version, event }];
    let deltas =
        DeltaSet { from_version: MetadataVersion(0), version, changed_at: None, timeline: None, deltas };
    image.apply(ClusterMetadata::Deltas(deltas)).expect("an event");
    let started = BrokerConfig::parse(started.iter().copied()).expect("settings of brokers");
    let config = LiveConfig::new(ME, started, image);
    let services = Arc::new(Services::on(PartitionSettings::new(ME), config, files));
    services.wall_clock().confirm();
    let topic = TopicName::new("orders").expect("a topic name");
    let name = PartitionName { topic, topic_id: TopicId(Uuid::nil()), partition: PartitionId(0) };
    let partition = common::Partition {
        leader: replicas.first().copied(),
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        ..Default::default()
    };
    let online = replicas.iter().map(|id| (*id, EPOCH)).collect();
    let metadata = PartitionMetadata::new(partition, online);
    let config = Arc::new(TopicConfig::new(settings));
    let partition = Arc::new(Partition::new(name, DesiredState { metadata, config }, services));
    let dir = Path::new("orders-0");
    // If the test has broken the disk, the partition reports the error.
    let _ = disk.create_dir(dir);
    partition.open(dir, Default::default());
    partition
}

#[cfg(test)]
pub(crate) fn missing_range(partition: &Partition) -> Option<std::ops::Range<common::Offset>> {
    partition.lock().running().ok()?.log.missing().first().cloned()
}
