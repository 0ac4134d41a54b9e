//! Determines the age of segments whose batch headers have wrong timestamps. A task reads the
//! records of such a segment before retention decides whether to delete it.

use std::sync::Arc;

use runtime::{TaskKind, Tasks, blocking};

use super::{cleaner::Cleaner, retention::local_limits};
use crate::partition::{Partition, state::Running};

impl Cleaner {
    /// Starts the task that reads the records of old segments, one segment at a time.
    pub(super) fn start_age_checks(self: &Arc<Self>, tasks: &Tasks) {
        let cleaner = Arc::clone(self);
        tasks.spawn(TaskKind::Background, "partition.timestamps", move |stop| async move {
            while let Some(waiting) = stop.or(cleaner.age_checks.take()).await {
                for partition in waiting {
                    let cleaner = Arc::clone(&cleaner);
                    blocking::run(move || cleaner.check_age(&partition)).await;
                    if stop.is_requested() {
                        return;
                    }
                }
            }
        });
    }

    /// Reads the records of the first segment if its header timestamps cannot tell whether it has
    /// expired. Then applies retention. Blocks.
    fn check_age(&self, partition: &Arc<Partition>) {
        let Some(now_ms) = partition.services.now().wall.confirmed_ms() else { return };
        let check = {
            let mut state = partition.lock();
            let Some(limits) = local_limits(partition, &state.desired) else { return };
            let Ok(Running { log, .. }) = state.running() else { return };
            log.plan_age_check(&limits, now_ms)
        };
        let Some(check) = check else { return };
        match check.run() {
            Ok(checked) => {
                if let Ok(running) = partition.lock().running() {
                    running.log.complete_age_check(checked);
                }
                self.apply_retention(partition);
            }
            Err(error) => {
                let partition = partition.name();
                tracing::warn!(
                    event = "partition.age_unknown", %partition,
                    "cannot read timestamps: {error}",
                );
            }
        }
    }
}
