//! Counts the partitions that rounds of maintenance visit.

use std::path::{Path, PathBuf};

use commit_log::disk::{
    Disk as _,
    sim::{Fault, SimDisk},
};
use common::{ClusterId, Offset, PartitionId, Topic};
use metadata_cache::image::MetadataImage;
use record_batch::BatchBuilder;
use replica::Acks;
use runtime::{metrics::Scrape, worst_cases::SERIES_MAX};

use super::*;
use crate::testing::{flush, leader};

const PARTITIONS: i32 = 1_200;

/// Returns the task of a broker whose partitions are idle.
fn idle_broker(disk: &SimDisk) -> MaintenanceTask {
    idle_broker_with(disk, PARTITIONS)
}

fn idle_broker_with(disk: &SimDisk, count: i32) -> MaintenanceTask {
    let model = leader(&SimDisk::new(), &[]);
    let desired = model.lock().desired.clone();
    let services = model.services();
    let partitions = Partitions::new(services.settings, services.config.clone(), Arc::new(disk.clone()));
    let metadata = |id| common::Partition { id: PartitionId(id), ..desired.metadata.partition.clone() };
    let topic = Topic {
        topic_name: model.name().topic.clone(),
        topic_id: model.name().topic_id,
        replication_factor: 1,
        configs: BTreeMap::new(),
        partitions: (0..count).map(metadata).collect(),
    };
    let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
    for id in (0..count).map(PartitionId) {
        let dir = PathBuf::from(id.to_string());
        disk.create_dir(&dir).unwrap();
        partitions.add(&image, &topic, &desired.config, id, dir.clone(), commit_log::LogFiles::Unknown);
        partitions.get_by_id(topic.topic_id, id).unwrap().open(&dir, Default::default());
    }
    let stored = HighWatermarks::read(Path::new(""), partitions.log_dirs());
    MaintenanceTask::new(&partitions, stored).run_round(false)
}

/// Appends to the partition that a sweep visits last.
fn append(task: &MaintenanceTask) -> Arc<Partition> {
    append_to(task.partitions.all().remove(0))
}

fn append_to(partition: Arc<Partition>) -> Arc<Partition> {
    let batch = BatchBuilder::default().record(1, None, None).build(Offset(0)).unwrap();
    drop(partition.produce(batch.into(), Acks::Leader).unwrap());
    partition
}

fn scrape(task: &MaintenanceTask) -> String {
    let mut scrape = Scrape::default();
    task.metrics.write_metrics(&mut scrape);
    scrape.finish()
}

#[test]
fn metrics_are_the_same_without_visits_to_idle_partitions() {
    let mut task = idle_broker_with(&SimDisk::new(), 2_300);
    let visits = |task: &MaintenanceTask| task.partitions.select_for_metrics(SERIES_MAX).0.len();
    for (count, removed) in [(2_299, 7), (2_298, 2_290)] {
        task.partitions.all().into_iter().skip(100).for_each(|partition| flush(&append_to(partition)));
        task = task.run_round(false).run_round(false);
        let (topic, id) = task.partitions.all()[removed].name().id();
        task.partitions.remove(topic, id);
        assert_eq!(visits(&task), SERIES_MAX);
        let summarized = scrape(&task);
        task.partitions.all().iter().for_each(|partition| drop(partition.lock()));
        assert_eq!(visits(&task), count);
        let sums =
            |text: &str| text.lines().filter(|line| !line.contains('{')).collect::<Vec<_>>().join("\n");
        assert_eq!(sums(&summarized), sums(&scrape(&task)));
        assert!(summarized.contains(&format!("atminisrpartitioncount {count}\n")));
        assert_eq!(summarized.matches("kafka_log_log_size{").count(), SERIES_MAX);
        assert!(!summarized.contains("partition=\"50\""), "larger logs have priority");
    }
}

#[test]
fn only_the_sweep_visits_idle_partitions() {
    let mut task = idle_broker(&SimDisk::new());
    scrape(&task);
    assert_eq!(task.partitions.tiers().problem(&task.partitions), None);
    let rounds = [(); 6].map(|()| task.select(false));
    assert!(rounds.iter().all(|ids| ids.len() == 200));
    assert_eq!(rounds.iter().flatten().collect::<BTreeSet<_>>().len(), task.partitions.count());
}

#[test]
fn a_partition_is_active_until_its_records_are_committed() {
    let mut task = idle_broker(&SimDisk::new());
    let partition = append(&task);
    let (topic, id) = partition.name().id();
    task = task.run_round(false);
    assert_eq!(task.partitions.active().len(), 1);
    flush(&partition);
    task = task.run_round(false).run_round(false);
    assert_eq!((task.partitions.active().len(), task.high_watermarks.get(topic, id).offset), (0, Offset(1)));
    assert_eq!(partition.peek().running().unwrap().log.options().tail_bytes, TAIL_BYTES_MAX);
    task.partitions.remove(topic, id);
    task = task.run_round(false);
    assert!(task.services.activity.active().is_empty() && task.high_watermarks.ids().next().is_none());
}

#[test]
fn a_partition_with_a_failed_disk_stays_active() {
    let disk = SimDisk::new();
    let task = idle_broker(&disk);
    let partition = append(&task);
    disk.fail_after(0, Fault::PowerCut);
    flush(&partition);
    let task = task.run_round(false).run_round(false);
    assert_eq!(task.partitions.active().len(), 1);
    crate::recovery::reopen::Reopener::new(&partition).reopen_if_fenced();
    let active = task.run_round(false).run_round(false).partitions.active();
    assert!(matches!(&active[..], [only] if only.storage_error().is_some()));
}

#[test]
fn a_round_queues_the_write_of_a_few_batches() {
    let task = idle_broker(&SimDisk::new());
    let partition = append(&task);
    assert!(!partition.lock().write_queued);
    task.run_round(false);
    assert!(partition.lock().write_queued);
}

#[test]
fn a_retention_check_reaches_idle_partitions_with_the_sweep() {
    let mut task = idle_broker(&SimDisk::new());
    for round in 1..=6 {
        task = task.run_round(round == 1);
        let checked = task.partitions.count() - task.unchecked.len();
        assert_eq!(checked, round * 200);
    }
}

#[test]
fn compaction_visits_a_partition_only_after_it_was_enabled() {
    let partitions = idle_broker(&SimDisk::new()).partitions;
    assert_eq!(partitions.compacted_or_tiered().len(), 0);
    let desired = leader(&SimDisk::new(), &[("cleanup.policy", "compact")]).lock().desired.clone();
    partitions.all()[0].assign(desired);
    assert_eq!(partitions.compacted_or_tiered().len(), 1);
}
