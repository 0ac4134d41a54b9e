//! Determines the age of segments whose batch headers have wrong timestamps. A task reads the
//! records of such a segment before retention decides whether to delete it.

use std::sync::Arc;

use runtime::{TaskKind, Tasks, blocking};

use crate::{
    Partitions,
    partition::{Partition, state::Running},
};

/// Starts the task that reads the records of old segments, one segment at a time.
pub(crate) fn start(tasks: &Tasks, partitions: &Partitions) {
    let services = Arc::clone(partitions.services());
    tasks.spawn(TaskKind::Background, "partition.timestamps", move |stop| async move {
        while let Some(waiting) = stop.or(services.age_checks.take()).await {
            for partition in waiting {
                blocking::run(move || partition.check_age()).await;
                if stop.is_requested() {
                    return;
                }
            }
        }
    });
}

impl Partition {
    /// Reads the records of the first segment if its header timestamps cannot tell whether it has
    /// expired. Then applies retention. Blocks.
    fn check_age(self: &Arc<Self>) {
        let Some(now_ms) = self.services.now().wall.confirmed_ms() else { return };
        let check = {
            let mut state = self.lock();
            let Ok(Running { log, retention: Some(retention), .. }) = state.running() else { return };
            log.plan_age_check(retention, now_ms)
        };
        let Ok(Some(check)) = check else { return };
        match check.run() {
            Ok(checked) => {
                if let Ok(running) = self.lock().running() {
                    running.log.complete_age_check(checked);
                }
                self.apply_retention();
            }
            Err(error) => {
                let partition = self.name();
                tracing::warn!(
                    event = "partition.age_unknown", %partition,
                    "cannot read timestamps: {error}",
                );
            }
        }
    }

    /// Corrects the timestamps that were recorded while the wall clock was wrong. See
    /// [`commit_log::Log::clock_corrected`].
    pub(crate) fn correct_clock(&self, now_ms: i64) {
        if let Ok(running) = self.lock().running() {
            running.log.clock_corrected(now_ms);
        }
    }
}
