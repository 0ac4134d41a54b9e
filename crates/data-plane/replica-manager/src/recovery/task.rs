//! The task that returns failed replicas to service. They stay active, so it visits no idle ones.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use runtime::{StopSignal, TaskHandle, TaskKind, Tasks, blocking};

use super::reopen::Reopener;
use crate::{
    directories::ReplicaId,
    partition::{Partition, PartitionTable},
};

/// The pause between rounds.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RecoveryTask {
    partitions: PartitionTable,
    reopeners: BTreeMap<ReplicaId, Reopener>,
}

impl RecoveryTask {
    pub(crate) fn start(tasks: &Tasks, partitions: &PartitionTable) -> TaskHandle {
        let task = Self { partitions: partitions.clone(), reopeners: BTreeMap::new() };
        tasks.spawn(TaskKind::LogFlush, "partition.recovery", move |stop| task.run(stop))
    }

    async fn run(mut self, stop: StopSignal) {
        while stop.or(tokio::time::sleep(INTERVAL)).await.is_some() {
            self = blocking::run(move || self.run_round()).await;
        }
    }

    fn run_round(mut self) -> Self {
        let mut failed = self.partitions.active();
        failed.retain(|partition| partition.peek().needs_recovery());
        for partition in &failed {
            self.reopen(partition);
            request_isr_change(partition);
        }
        self.reopeners.retain(|_, it| it.is_pausing() || it.partition.peek().needs_recovery());
        self
    }

    fn reopen(&mut self, partition: &Arc<Partition>) {
        let id = partition.name().id();
        let known = self.reopeners.remove(&id).filter(|it| Arc::ptr_eq(&it.partition, partition));
        let mut reopener = known.unwrap_or_else(|| Reopener::new(partition));
        if let Some(dir) = reopener.take_due_open() {
            self.partitions.schedule_open(partition, dir);
        }
        reopener.reopen_if_fenced();
        self.reopeners.insert(id, reopener);
    }
}

/// The controllers can refuse the change, so each round repeats it.
fn request_isr_change(partition: &Arc<Partition>) {
    let services = partition.services();
    let mut state = partition.lock();
    if std::mem::take(&mut state.closed_by_panic) {
        services.role_changes.add(partition);
    }
    if state.isr_without(services.settings.broker_id).is_some() {
        services.isr_proposals.add(partition);
    }
}
