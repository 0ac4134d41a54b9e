//! The task of an owner. It loads the state and serves requests. If it cannot make a transition
//! durable, it loads the state again.

use std::time::Duration;

use common::BackOff;
use replica_manager::PartitionError;
use runtime::StopSignal;
use tokio::time::Instant;

use super::{
    load::{LoadError, load},
    owner::Owner,
    serve::Serving,
};
use crate::state_machine::StateMachine;

/// The back-off after failures.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(50), Duration::from_secs(5));

/// The back-off is reset after this long without a failure.
const STABLE_AFTER: Duration = Duration::from_secs(5);

impl<M: StateMachine> Owner<M> {
    /// Runs until the broker stops, or until the task is aborted because another broker has become
    /// the leader.
    pub(super) async fn run(mut self, stop: StopSignal) {
        let _ = stop.or(self.own()).await;
    }

    async fn own(&mut self) {
        let mut failures = 0;
        loop {
            let since = Instant::now();
            let partition = self.partition.name().clone();
            let machine = M::new(self.config.borrow_and_update().clone(), self.budget.clone());
            match load(&self.partition, self.epoch, machine).await {
                Ok((machine, records)) => {
                    let ms = runtime::clock::as_ms(since.elapsed());
                    let epoch = self.epoch;
                    tracing::info!(
                        event = "coordinator.loaded", %partition, %epoch, records, ms,
                        "loaded the state of a partition",
                    );
                    let served = Instant::now();
                    let error = Serving::new(self, machine).run().await;
                    tracing::warn!(
                        event = "coordinator.lost", %partition,
                        "reloading the state and discarding uncommitted changes: {error}",
                    );
                    if served.elapsed() > STABLE_AFTER {
                        failures = 0;
                    }
                }
                // Another broker leads, or may lead by now.
                Err(error @ LoadError::Partition(PartitionError::NotLeader)) => {
                    self.stage.fail(error.to_string())
                }
                Err(error) => {
                    tracing::error!(
                        event = "coordinator.not_loaded", %partition,
                        "cannot load the state of a partition; retrying: {error}",
                    );
                    self.stage.fail(error.to_string());
                }
            }
            self.discard_requests();
            failures += 1;
            tokio::time::sleep(BACK_OFF.pause(failures)).await;
        }
    }

    /// Rejects requests until the state is loaded again.
    fn discard_requests(&mut self) {
        self.stage.load();
        while self.queue.try_recv().is_ok() {}
    }
}
