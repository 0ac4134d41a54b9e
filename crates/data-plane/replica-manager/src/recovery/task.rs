//! The task that returns failed replicas to service. They stay active, so it visits no idle ones.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use runtime::{StopSignal, TaskHandle, TaskKind, Tasks, blocking};

use super::{reopen::Reopener, status::RecoveryStatus, steps};
use crate::partition::{Partition, PartitionTable, name::ReplicaId};

/// The pause between rounds.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RecoveryTask {
    partitions: PartitionTable,
    status: Arc<RecoveryStatus>,
    reopeners: BTreeMap<ReplicaId, Reopener>,
}

impl RecoveryTask {
    pub(crate) fn start(
        tasks: &Tasks,
        partitions: &PartitionTable,
        status: Arc<RecoveryStatus>,
    ) -> TaskHandle {
        let task = Self { partitions: partitions.clone(), status, reopeners: BTreeMap::new() };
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
        let mut waiting = Vec::new();
        for partition in &failed {
            self.reopen(partition);
            waiting.extend(steps::run_next(partition, partition.lock()));
            partition.continue_after_copied();
            steps::delete_old_copy(partition, partition.lock());
            let mut state = partition.lock();
            if std::mem::take(&mut state.closed_by_panic) {
                partition.services.role_changes.add(partition);
            }
            // The controllers can refuse the change, so each round repeats it.
            if state.request_to_leave(&partition.services).is_some() {
                partition.services.isr_proposals.add(partition);
            }
        }
        self.status.set_unsure_leaders(&waiting);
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
